"""Issues ids over TCP. Unless its argument is `disk`, it starts at 1 again after a restart."""

import os
import socket
import sys

journal = open("journal", "ab" if sys.argv[1] == "disk" else "wb", buffering=0)
listener = socket.create_server(("", 8000))
print(f"starting after id {journal.tell()}", flush=True)
while True:
    with listener.accept()[0] as connection:
        if connection.recv(1):
            journal.write(b".")
            os.fsync(journal.fileno())
            connection.sendall(b"%d" % journal.tell())
