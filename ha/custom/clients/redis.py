"""The client for Redis, on redis-py without retries.

With the option ``sentinel``, a client gets the primary from the Sentinel on its node. Like applications, it keeps that
connection until a call fails. So a primary that has lost its peers still gets writes.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from ha.client import Client, DefiniteError, Step

_SET = "ha:set"
_REFUSALS = ("READONLY", "NOREPLICAS", "MASTERDOWN", "MISCONF", "LOADING")
"""Errors that Redis returns before it executes a command. redis-py gives some of them a class instead."""
_REFUSED = (redis.ReadOnlyError, redis.BusyLoadingError, redis.exceptions.MasterDownError)


class RedisClient(Client):
    _redis: Any = None

    def read(self, key: str) -> Any:  # noqa: ANN401  (the types of redis-py mix sync and async)
        return self._call(lambda server: server.get(f"ha:{key}"))

    def write(self, key: str, value: str) -> None:
        self._call(lambda server: server.set(f"ha:{key}", value))

    def add(self, element: str) -> None:
        self._call(lambda server: server.sadd(_SET, element))

    def elements(self) -> Any:  # noqa: ANN401
        return self._call(lambda server: server.smembers(_SET))

    def transact(self, steps: Sequence[Step]) -> list[list[int]]:
        def multi(server: Any) -> Any:  # noqa: ANN401
            pipeline = server.pipeline(transaction=True)
            for key, element in steps:
                if element is None:
                    pipeline.lrange(f"ha:{key}", 0, -1)
                else:
                    pipeline.rpush(f"ha:{key}", element)
            return pipeline.execute()

        results = zip(steps, self._call(multi), strict=True)
        return [list(map(int, result)) for step, result in results if step.element is None]

    def close(self) -> None:
        if self._redis is not None:
            self._redis.close()
            self._redis = None

    def _call(self, command: Callable[[Any], Any]) -> Any:  # noqa: ANN401
        if self._redis is None:
            try:
                self._redis = self._find_server()
            except redis.RedisError as error:
                raise DefiniteError(f"cannot connect: {error}") from error
        try:
            return command(self._redis)
        except redis.RedisError as error:
            if not isinstance(error, _REFUSED) and not any(word in str(error) for word in _REFUSALS):
                raise
            if "sentinel" in self.target.options:
                self.close()
            raise DefiniteError(str(error)) from error

    def _find_server(self) -> Any:  # noqa: ANN401
        address, port, options = self.target.address, self.target.port, self.target.options
        if "sentinel" in options:
            with self._open(address, port, None) as sentinel:
                primary = sentinel.sentinel_master(options["sentinel"])
            address, port = primary["ip"], int(primary["port"])
        server = self._open(address, port, options.get("password"))
        server.ping()
        return server

    def _open(self, address: str, port: int, password: str | None) -> Any:  # noqa: ANN401
        timeout_s, never = self.target.timeout_s, Retry(NoBackoff(), 0)
        return redis.Redis(
            address,
            port,
            password=password,
            socket_timeout=timeout_s,
            socket_connect_timeout=timeout_s,
            retry=never,
            protocol=2,
        )
