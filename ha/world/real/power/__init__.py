"""Power cuts for programs of other projects.

Writes are not intercepted. Any state that a file had since its last sync is one that a power cut may leave. So the
program's listener copies a file when it is opened for writing, and when it is synced (`ledger`). For a large and busy
file that would cost too much: it is copied only when the cut begins. From then on the program runs a little longer, but
no sync returns: the *stall*. It is killed, and the copies are written back (`supply`, `loss`).

Files change in place, so links, modes, sockets and inode numbers need no model. What was not observed is kept.
Rejected: a copy of the whole directory (it needs a pause, and misses older writes), and relying on the blocks that ext4
has not written (that misses overwrites, and depends on other programs of the machine).
"""
