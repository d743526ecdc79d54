"""A real storage server that is killed, stopped, or has a disk that fails."""

from __future__ import annotations

import signal
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from twisted.internet import reactor
from twisted.internet.defer import Deferred
from twisted.internet.endpoints import TCP4ClientEndpoint, connectProtocol
from twisted.internet.protocol import Protocol, connectionDone
from twisted.internet.task import deferLater
from twisted.python.failure import Failure
from twisted.trial.unittest import TestCase

from penncloud.store.wire.messages import (
    AppendCell,
    Busy,
    Cells,
    Malformed,
    Moved,
    Mutate,
    Ok,
    Reply,
    Request,
    RequestId,
    Scan,
    Unknown,
)
from penncloud.store.wire.replies import ReplyDecoder
from penncloud.store.wire.requests import encode_request
from tests.disasters import disaster
from tests.processes.ports import free_ports
from tests.processes.role_process import RoleProcess

# Enough rows for all tablets.
ROWS = [b"row-%d" % index for index in range(10)]
APPENDS = 100


class Pipeline(Protocol):
    """Sends all requests without waiting for replies.

    answers: the replies so far.
    reached: fires after `stop_after` replies.
    closed: fires when the connection is closed.
    """

    def __init__(self, requests: Sequence[tuple[Request, ...]], stop_after: int = 0) -> None:
        self._requests = requests
        self._stop_after = stop_after
        self._decoder = ReplyDecoder()
        self.answers: list[Reply | Malformed] = []
        self.reached: Deferred[None] = Deferred()
        self.closed: Deferred[None] = Deferred()

    def connectionMade(self) -> None:
        transport: Any = self.transport
        for request in self._requests:
            transport.write(b"".join(map(encode_request, request)))

    def dataReceived(self, data: bytes) -> None:
        self.answers += self._decoder.feed(data)
        if self._stop_after and len(self.answers) >= self._stop_after and not self.reached.called:
            self.reached.callback(None)
        if len(self.answers) == len(self._requests):
            transport: Any = self.transport
            transport.loseConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.closed.callback(None)


def appends() -> dict[RequestId, Request]:
    """Return appends by request id. The value is the number in the id."""
    return {
        RequestId(b"load", seq): Mutate(ROWS[seq % len(ROWS)], (AppendCell(b"log/", b"%d" % seq),))
        for seq in range(1, len(ROWS) * APPENDS + 1)
    }


class StorageProcessTests(TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()
        self.coordinator_port = free_ports(2)
        self.storage_port = self.coordinator_port + 1
        self.processes: list[RoleProcess] = []
        self.addCleanup(lambda: Deferred.fromCoroutine(self.end_all()))

    async def end_all(self) -> None:
        for process in self.processes:
            await process.signal(signal.SIGKILL)

    def start(
        self, name: str, port: int, options: dict[str, object], file_limit_bytes: int = 0
    ) -> RoleProcess:
        common = {
            "id": f"{name}-1",
            "port": port,
            "data-dir": self.directory / f"{name}-1",
            "cluster-coordinators": f"127.0.0.1:{self.coordinator_port}",
        }
        process = RoleProcess(reactor, name, {**common, **options}, file_limit_bytes)
        self.processes.append(process)
        return process

    def coordinator(self) -> RoleProcess:
        return self.start("coordinator", self.coordinator_port, {"expect-storage": 1})

    def storage(self, file_limit_bytes: int = 0) -> RoleProcess:
        return self.start("storage", self.storage_port, {}, file_limit_bytes)

    async def pipeline(
        self, requests: Sequence[tuple[Request, ...]], stop_after: int = 0
    ) -> Pipeline:
        endpoint = TCP4ClientEndpoint(reactor, "127.0.0.1", self.storage_port)
        pipeline: Pipeline = await connectProtocol(endpoint, Pipeline(requests, stop_after))
        return pipeline

    async def request(self, requests: Sequence[tuple[Request, ...]]) -> list[Reply | Malformed]:
        """Return the replies. Repeats requests with temporary errors, as a client does."""
        answers: dict[int, Reply | Malformed] = {}
        for _ in range(1000):
            missing = [index for index in range(len(requests)) if index not in answers]
            if not missing:
                break
            pipeline = await self.pipeline([requests[index] for index in missing])
            await pipeline.closed
            for index, answer in zip(missing, pipeline.answers, strict=False):
                if not isinstance(answer, Busy | Moved | Unknown):
                    answers[index] = answer
            if len(answers) < len(requests):
                await deferLater(reactor, 0.1)
        return [answers[index] for index in range(len(requests))]

    async def start_cluster(self) -> RoleProcess:
        self.coordinator()
        storage = self.storage()
        await storage.wait_for_output("primary tablets: 1")
        return storage

    async def restart(self) -> RoleProcess:
        """Start the storage server again, and wait until it is the primary of its tablets."""
        storage = self.storage()
        await storage.wait_for_output("primary tablets: 1")
        return storage

    async def check(self, confirmed: dict[RequestId, int]) -> None:
        """Repeat all appends. Each value is stored once, with the version of the first confirmation."""
        load = appends()
        answers = await self.request([(name, request) for name, request in load.items()])
        for name, answer in zip(load, answers, strict=True):
            assert isinstance(answer, Ok), answer
            self.assertEqual(confirmed.get(name, answer.version), answer.version)
            confirmed[name] = answer.version
        pages = await self.request([(Scan(row, b"", b"", 1000),) for row in ROWS])
        found: dict[int, int] = {}
        for page in pages:
            assert isinstance(page, Cells), page
            for cell in page.cells:
                self.assertNotIn(int(cell.value), found, "executed twice")
                found[int(cell.value)] = cell.version
        self.assertEqual(found, {name.seq: version for name, version in confirmed.items()})

    @disaster
    async def test_kill_during_writes(self) -> None:
        """Confirmed writes survive SIGKILL, and repeated requests are executed once."""
        storage = await self.start_cluster()
        load = list(appends().items())
        confirmed: dict[RequestId, int] = {}
        for stop_after in (150, 400, 700):
            pipeline = await self.pipeline(load, stop_after)
            await pipeline.reached
            await storage.signal(signal.SIGKILL)
            await pipeline.closed
            for (name, _), answer in zip(load, pipeline.answers, strict=False):
                assert isinstance(answer, Ok), answer
                self.assertEqual(confirmed.setdefault(name, answer.version), answer.version)
            self.assertGreaterEqual(len(confirmed), stop_after)
            storage = await self.restart()
        await self.check(confirmed)

    async def test_stop_during_writes(self) -> None:
        """After SIGTERM, accepted requests are completed, and others are refused."""
        storage = await self.start_cluster()
        load = list(appends().items())
        pipeline = await self.pipeline(load, 100)
        await pipeline.reached
        # twistd ends with the signal that it has received, after an orderly shutdown.
        self.assertEqual(await storage.signal(signal.SIGTERM), -signal.SIGTERM)
        self.assertIn("Server Shut Down", storage.output)
        await pipeline.closed
        confirmed = {
            name: answer.version
            for (name, _), answer in zip(load, pipeline.answers, strict=False)
            if isinstance(answer, Ok)
        }
        others = {type(answer) for answer in pipeline.answers} - {Ok}
        self.assertLessEqual(others, {Busy})
        await self.restart()
        await self.check(confirmed)

    async def test_disk_error(self) -> None:
        """The server ends after a failed write, because the state of the disk is unknown."""
        storage = await self.start_cluster()
        await storage.signal(signal.SIGTERM)
        limited = self.storage(file_limit_bytes=300_000)
        await limited.wait_for_output("because its disk has failed")
        self.assertEqual(await limited.ended, 1)
        await self.restart()
