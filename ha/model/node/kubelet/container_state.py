"""The state of a container that a pod worker keeps across restarts."""

from __future__ import annotations

from dataclasses import dataclass

import trio

from ha.http import HttpError
from ha.model.kube.errors import ApiError
from ha.model.node.images import UnknownImageError
from ha.model.node.kubelet.inputs import InputError, MountError
from ha.model.node.kubelet.pods import ImagePullError
from ha.model.node.kubelet.probes import ProbeResults
from ha.model.node.runtime import ContainerStartError

WAITING_REASONS: dict[type[Exception], str] = {
    MountError: "ContainerCreating",
    ContainerStartError: "CreateContainerError",
    **dict.fromkeys((ImagePullError, UnknownImageError), "ErrImagePull"),
    **dict.fromkeys((ApiError, HttpError, InputError, OSError), "CreateContainerConfigError"),
}
"""The reason in the status of a container that did not start, by error. The first match applies."""


@dataclass(slots=True)
class RestartBackoff:
    """Delays the restarts of one container (``CrashLoopBackOff``). Times are seconds on one clock.

    The first restart is immediate. Each further delay doubles, from `base_s` up to `max_s`. A container that ran for
    twice `max_s` (upstream: 10 minutes) starts over.
    """

    base_s: float
    max_s: float
    delay_s: float = 0.0
    """The delay before the next start, measured from the last exit."""
    _restarts: int = 0
    _last_id: str = ""

    def reset(self, container_id: str) -> None:
        """Start over after an attempt that was stopped on purpose, as for a new manifest."""
        self.delay_s, self._restarts, self._last_id = 0.0, 0, container_id

    def record_exit(self, container_id: str, ran_s: float) -> bool:
        """Update the delay after an attempt that ran for `ran_s`. Return False if the attempt was already recorded."""
        if container_id == self._last_id:
            return False
        self._last_id = container_id
        if ran_s >= 2 * self.max_s:
            self._restarts = 0
        exponent = min(self._restarts - 1, 32)
        self.delay_s = 0.0 if self._restarts == 0 else min(self.base_s * 2.0**exponent, self.max_s)
        self._restarts += 1
        return True


@dataclass(slots=True)
class ContainerState:
    """The state of one container, across its attempts."""

    backoff: RestartBackoff
    first_attempt: int
    start_error: tuple[str, str] | None = None
    """Reason and message of the last start, if it failed."""
    retry_at_s: float = 0.0
    probed_id: str = ""
    probe_results: ProbeResults | None = None
    probe_scope: trio.CancelScope | None = None
    awaits_hook: bool = False
    """Whether the hook ``postStart`` must run for this attempt."""
    image: str = ""
    """The image with which this kubelet has started the last attempt."""
    message: str = ""
    """The last termination message."""
