"""The former place of `ha.selftest.monitors`."""

from ha.aliases import aliases

__getattr__ = aliases(__name__, {"ha.selftest.monitors": ["Findings", "RareState", "Sighting", "monitored"]})
