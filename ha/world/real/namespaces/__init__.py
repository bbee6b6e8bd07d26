"""A network stack for every node, without root: namespaces, a bridge, and a switch that disturbs links.

* `fabric`: the nodes, their addresses and their power
* `switch`, `links`, `frames`: the process that carries disturbed links, what it does to a frame, and its replies
* `connections`: lists what listens on a node, and breaks its TCP connections
* `enclosure`: the zygote's part
* `access`, `link_disturbances`, `forwarder`: the supervisor's sockets, evidence and ports on loopback
* `syscalls`, `netlink`: entering the namespaces, and requests to the kernel
* `refusals`, `probe`: whether this machine allows all that, and how to allow it
"""
