"""A client, and a workload that checks that no id is issued twice."""

import socket

from ha.client import Client, DefiniteError
from ha.promise import Verdict, Violation, Workload


class Ids(Client):
    def next_id(self, key):
        try:
            connection = socket.create_connection((self.target.address, self.target.port), self.target.timeout_s)
        except OSError as error:
            raise DefiniteError(error) from error
        with connection:
            connection.sendall(b"?")
            return int(connection.recv(20))


class UniqueIds(Workload):
    returns = {"next_id": int}

    def set_up(self):
        assert "next_id" in self.methods and self.ready_within_s > 0
        yield "next_id", self.key

    def turn(self):
        call = yield "next_id", self.random.choice(self.keys)
        if call.outcome != "ok":
            yield 0.05

    def finish(self):
        yield "next_id", self.key

    @staticmethod
    def check(history):
        issued = [call for call in history if call.outcome == "ok"]
        first, violations = {}, []
        for call in issued:
            if first.setdefault(call.result, call) is not call:
                violations.append(Violation(f"the id {call.result} was issued twice", [first[call.result], call]))
        return Verdict(issued, violations, "" if any(call.is_final for call in issued) else "no final id")
