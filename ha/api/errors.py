"""The exceptions of the Python API."""

from __future__ import annotations


class Error(Exception):
    """There is no result: a cluster did not start, for example, or it stopped. The base of the other exceptions."""


class BadInputError(Error, ValueError):
    """A file, an option, a fault or a step is wrong. The command prints the same message and exits with 2."""


class NotAttestedError(Error):
    """There is no evidence that a fault, or its undo, took effect."""


class StepFailedError(Error):
    """A step failed or timed out. The message contains its reason and its output."""


class NotHealthyError(Error, TimeoutError):
    """A cluster did not become healthy in time. The message contains its status."""
