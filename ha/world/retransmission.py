"""What `PacketLoss` does to a TCP connection, where there are no packets: in a simulation and on loopback.

Data arrives whole and in order, but late. A lost packet is sent again after the retransmission timeout, which doubles
with each further loss. If a later packet of the connection gets through first, its acknowledgement reveals the loss,
and the lost one follows after one more round trip (RFC 8985). So only the last packet of a write counts. Lost
acknowledgements and the congestion window are not modelled: a heavy loss slows a real connection more.
"""

from __future__ import annotations

from collections.abc import Iterable
from math import prod
from random import Random

from ha.world.disturbances import PacketLoss

_TIMEOUT_S = 0.2
_HANDSHAKE_TIMEOUT_S = 1.0
_TIMEOUT_MAX_S = 120.0
"""Linux's TCP_RTO_MIN, TCP_TIMEOUT_INIT and TCP_RTO_MAX."""


def retransmission_s(losses: Iterable[PacketLoss], random: Random, *, is_handshake: bool = False) -> float:
    """Draw how much later the last packet of some data arrives. 0: it is not lost."""
    share = 1 - prod(1 - loss.share for loss in losses)
    late_s, timeout_s = 0.0, _HANDSHAKE_TIMEOUT_S if is_handshake else _TIMEOUT_S
    while share and random.random() < share:
        late_s, timeout_s = late_s + timeout_s, min(2 * timeout_s, _TIMEOUT_MAX_S)
    return late_s
