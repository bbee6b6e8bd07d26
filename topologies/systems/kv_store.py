"""A replicated key-value store with one bug. The tutorial "Find a bug in a replicated store" finds and fixes it.

    python3 kv_store.py --listen 10.0.0.1:8000 --peers 10.0.0.1,10.0.0.2,10.0.0.3 --data DIRECTORY

It elects a leader as Raft does. It has no log: the leader sends its whole state to the followers, which is good enough
for a few keys. A state is committed when a majority has it on disk. Followers forward requests to the leader.
"""

from __future__ import annotations

import argparse
import json
import os
import random
import threading
import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import asdict, dataclass, field
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

HEARTBEAT_S = 0.1
TIMEOUT_S = 0.8
ELECTION_S = (1.0, 2.0)


@dataclass(frozen=True, order=True)
class State:
    """All keys, as the leader of `term` left them. A later state compares greater."""

    term: int = 0
    index: int = 0
    data: dict[str, str] = field(default_factory=dict, compare=False)


class Node:
    """One replica. Every method runs with the lock of `changed` held."""

    def __init__(self, address: str, port: int, peers: list[str], file: Path) -> None:
        self.address, self.port, self.file = address, port, file
        self.peers = [peer for peer in peers if peer != address]
        self.majority = (len(self.peers) + 1) // 2 + 1
        self.directory = os.open(file.parent, os.O_RDONLY)
        self.changed = threading.Condition()
        term, vote, state = json.loads(file.read_text()) if file.exists() else (0, "", {})
        self.term, self.vote, self.state = int(term), str(vote), State(**state)
        self.become_follower()
        self.postpone_election()

    def read(self, key: str) -> str | None:
        return self.committed().data.get(key)

    def write(self, key: str, value: str) -> None:
        self.commit(self.state.data | {key: value})

    def commit(self, data: dict[str, str]) -> None:
        """Replicate a new state, and wait until a majority has it. After a TimeoutError it may still be committed."""
        state = State(self.term, self.state.index + 1, data)
        self.save(self.term, self.vote, state)
        self.changed.wait_for(lambda: self.term != state.term or self.committed() >= state, TIMEOUT_S)
        if self.term != state.term or self.committed() < state:
            raise TimeoutError("no majority")

    def committed(self) -> State:
        """On the leader: the latest state that a majority has acknowledged."""
        return sorted([self.state, *self.acknowledged.values()])[-self.majority]

    def is_leader(self) -> bool:
        """A new leader serves once it has committed the state that it inherited."""
        return self.leader == self.address and self.committed().term == self.term

    def save(self, term: int, vote: str, state: State) -> None:
        """Change what must survive a crash: first on disk, then in memory."""
        try:
            with self.file.with_suffix(".new").open("w") as new:
                new.write(json.dumps([term, vote, asdict(state)]))
                new.flush()
                os.fsync(new.fileno())
            Path(new.name).replace(self.file)
            os.fsync(self.directory)
        except OSError as error:
            print(f"cannot save: {error}", flush=True)
            os._exit(1)
        self.term, self.vote, self.state = term, vote, state
        self.changed.notify_all()

    def become_follower(self) -> None:
        self.leader = ""
        self.votes: set[str] = set()
        self.acknowledged = dict.fromkeys(self.peers, State())

    def postpone_election(self) -> None:
        self.election_at = time.monotonic() + random.uniform(*ELECTION_S)

    def observe_term(self, term: int) -> None:
        if term > self.term:
            self.become_follower()
            self.save(term, "", self.state)

    def elect(self) -> None:
        """Become a candidate when the leader is silent, and the leader with the votes of a majority."""
        self.changed.wait(self.election_at - time.monotonic())
        if self.leader == self.address:
            self.postpone_election()
        elif len(self.votes) >= self.majority:
            self.leader = self.address
            print(f"leader of term {self.term}", flush=True)
            with suppress(TimeoutError):  # the heartbeats go on sending it
                self.commit(self.state.data)
        elif time.monotonic() >= self.election_at:
            self.become_follower()
            self.postpone_election()
            self.save(self.term + 1, self.address, self.state)
            self.votes = {self.address}

    def send(self, peer: str) -> None:
        """Send our state to a peer, as the leader or as a candidate. Then wait for a change or the next heartbeat."""
        term, state, leads = self.term, self.state, self.leader == self.address
        if leads or (self.votes and not self.leader):
            message = json.dumps([self.address, term, leads, asdict(state)]).encode()
            status, body = self.request(peer, "POST", "/peer", message)
            peer_term, accepted = json.loads(body) if status == 200 else (0, False)
            self.observe_term(peer_term)
            if accepted and self.term == term:
                if leads:
                    self.acknowledged[peer] = state
                else:
                    self.votes.add(peer)
                self.changed.notify_all()
        self.changed.wait_for(lambda: (self.term, self.state) != (term, state), HEARTBEAT_S)

    def receive(self, sender: str, term: int, state: State, *, leads: bool) -> bool:
        """Accept the state of a leader, or vote for a candidate that has everything that we have."""
        self.observe_term(term)
        if term < self.term:
            return False
        if leads:
            self.leader = sender
            if state > self.state:
                self.save(term, self.vote, state)
        elif self.vote in ("", sender) and state >= self.state:
            self.save(term, sender, self.state)
        else:
            return False
        self.postpone_election()
        return True

    def request(self, peer: str, method: str, path: str, body: bytes) -> tuple[int, bytes]:
        """Send one request to a peer. Releases the lock meanwhile, so anything may have changed afterwards."""
        self.changed.release()
        try:
            with closing(HTTPConnection(peer, self.port, timeout=TIMEOUT_S)) as connection:
                connection.request(method, path, body, {"Peer": self.address})
                response = connection.getresponse()
                return response.status, response.read()
        except (OSError, HTTPException) as error:
            return 503, f"{peer}: {error}".encode()
        finally:
            self.changed.acquire()

    def respond(self, method: str, path: str, body: bytes, *, is_from_peer: bool) -> tuple[int, bytes]:
        if path in ("/health", "/status"):
            return 200, json.dumps({"is_leader": self.is_leader(), "term": self.term}).encode()
        if (method, path) == ("POST", "/peer"):
            sender, term, leads, state = json.loads(body)
            accepted = self.receive(sender, term, State(**state), leads=leads)
            return 200, json.dumps([self.term, accepted]).encode()
        if method == "POST" or not path.startswith("/kv/"):
            return 400, b"unknown request"
        if not self.is_leader():
            can_forward = self.leader in self.peers and not is_from_peer
            return self.request(self.leader, method, path, body) if can_forward else (503, b"no leader")
        key = path.removeprefix("/kv/")
        if method == "PUT":
            self.write(key, body.decode())
            return 200, b""
        value = self.read(key)
        return (404, b"") if value is None else (200, value.encode())

    def repeat(self, step: Callable[..., None], *arguments: str) -> None:
        with self.changed:
            while True:
                step(*arguments)


class Handler(BaseHTTPRequestHandler):
    node: Node

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            with self.node.changed:
                status, body = self.node.respond(self.command, self.path, body, is_from_peer="Peer" in self.headers)
        except TimeoutError as error:
            status, body = 503, str(error).encode()
        with suppress(ConnectionError):  # the client has given up
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    do_PUT = do_POST = do_GET  # noqa: N815  (the names of http.server)


def main() -> None:
    parser = argparse.ArgumentParser(description="A replicated key-value store.")
    parser.add_argument("--listen", required=True, help="ADDRESS:PORT; all nodes use the same port")
    parser.add_argument("--peers", required=True, help="the addresses of all nodes, separated by commas")
    parser.add_argument("--data", required=True, type=Path, help="an existing directory")
    options = parser.parse_args()
    address, _, port = options.listen.rpartition(":")
    node = Handler.node = Node(address, int(port), options.peers.split(","), options.data / "state.json")
    for task in [(node.elect,), *((node.send, peer) for peer in node.peers)]:
        threading.Thread(target=node.repeat, args=task, daemon=True).start()
    ThreadingHTTPServer.request_queue_size = 128
    ThreadingHTTPServer((address, int(port)), Handler).serve_forever()


if __name__ == "__main__":
    main()
