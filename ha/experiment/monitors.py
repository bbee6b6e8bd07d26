"""The former place of `ha.cluster.monitors`."""

from ha.aliases import aliases

__getattr__ = aliases(__name__, {"ha.cluster.monitors": ["Findings", "RareState", "Sighting", "monitored"]})
