"""Measures how long writes fail after the leader is killed.

Sixteen writers have one write in flight each. After a failure or a timeout they retry at another
server at once. All keys belong to one leader (PennCloud: to one tablet). The result is the longest
time between two successful writes.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from itertools import count, islice, pairwise

import mmh3

from bench.kv.load import key_of
from bench.kv.systems import Etcd, PennCloud, System, SystemUnavailable
from bench.kv.wires import EtcdWire, PennCloudWire

_WRITERS = 16
_ATTEMPT_S = 1.0
_BEFORE_S = 2.0
_AFTER_S = 8.0
_VALUE = b"x" * 100
_PAUSE_S = 0.005


class _Writer:
    """Writes one key continuously and appends the times of successes to `ends`."""

    def __init__(self, system: System, number: int, ends: list[float]) -> None:
        self._system = system
        self._key = _key(system, number)
        self._number = number
        self._ends = ends
        self._turn = number
        self.over = False

    async def work(self) -> None:
        loop = asyncio.get_running_loop()
        kind = EtcdWire if isinstance(self._system, Etcd) else PennCloudWire
        while not self.over:
            with contextlib.suppress(OSError, TimeoutError):
                async with asyncio.timeout(_ATTEMPT_S):
                    host, port = await self._where()
                    transport, wire = await loop.create_connection(kind, host, port)
                if isinstance(wire, PennCloudWire):
                    wire.name(b"w%d.%d." % (self._number, time.monotonic_ns()))
                try:
                    while not self.over and await self._write(wire):
                        self._ends.append(time.monotonic())
                finally:
                    transport.abort()
            await asyncio.sleep(_PAUSE_S)

    async def _write(self, wire: EtcdWire | PennCloudWire) -> bool:
        done: asyncio.Future[bool] = asyncio.get_running_loop().create_future()
        wire.put(self._key, _VALUE, lambda ok: None if done.done() else done.set_result(ok))
        async with asyncio.timeout(_ATTEMPT_S):
            return await done

    async def _where(self) -> tuple[str, int]:
        """Return the address of the server to write to.

        The next etcd member in turn, or the primary according to PennCloud's coordinators.
        """
        system = self._system
        if isinstance(system, Etcd):
            self._turn += 1
            ports = list(system.clients.values())
            return "127.0.0.1", ports[self._turn % len(ports)]
        assert isinstance(system, PennCloud)
        self._turn += 1
        coordinators = system.coordinators()
        host, _, port = coordinators[self._turn % len(coordinators)].rpartition(":")
        reader, writer = await asyncio.wait_for(
            asyncio.open_connection(host, int(port)), _ATTEMPT_S
        )
        try:
            writer.write(b"WHERE;%b;v\r\n" % self._key)
            line = await asyncio.wait_for(reader.readline(), _ATTEMPT_S)
        finally:
            writer.close()
        address = line.decode().strip().rpartition(";")[2]
        host, _, port = address.rpartition(":")
        if not line.startswith(b"+AT;") or not port.isdecimal():
            raise OSError("the tablet has no primary")
        return host, int(port)


def _key(system: System, number: int) -> bytes:
    """Return a key of the first tablet, if there are up to 1,024."""
    if isinstance(system, Etcd):
        return key_of(number)
    keys = (key for key in map(key_of, count()) if mmh3.hash(key, 0, signed=False) < 2**22)
    return next(islice(keys, number, None))


async def _gap_s(system: System) -> float:
    ends: list[float] = []
    writers = [_Writer(system, number, ends) for number in range(_WRITERS)]
    working = [asyncio.create_task(writer.work()) for writer in writers]
    await asyncio.sleep(_BEFORE_S)
    leader = await asyncio.to_thread(system.leader)
    if not ends or not leader:
        raise SystemUnavailable(f"{system.name} accepts no writes")
    system.servers[leader].kill()
    killed = time.monotonic()
    await asyncio.sleep(_AFTER_S)
    for writer in writers:
        writer.over = True
    await asyncio.gather(*working)
    after = [end for end in sorted(ends) if end > killed - 0.5]
    if not after or after[-1] < killed:
        raise SystemUnavailable(
            f"{system.name} accepts no writes within {_AFTER_S:g} s of the kill"
        )
    return max(b - a for a, b in pairwise(after))


def gap_s(system: System) -> float:
    """Return the gap in seconds. Raises SystemUnavailable if writes fail before the kill or do not resume."""
    return asyncio.run(_gap_s(system))
