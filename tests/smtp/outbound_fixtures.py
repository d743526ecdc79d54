"""A fake relay, and the base classes of the tests of the relay and the queue."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from typing import Any

from attrs import evolve
from msgspec.structs import replace
from prometheus_client import CollectorRegistry
from twisted.internet.defer import Deferred, succeed
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Smtp
from penncloud.platform.dns.lookups import DnsClient, configured_resolver
from penncloud.services.mail.authentication.dkim_keys import DkimKeys
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.queue.items import Queue
from penncloud.smtp.client import Content, Reply, Transaction
from penncloud.smtp.dsn import StatusNotifier
from penncloud.smtp.mx import MailRouter
from penncloud.smtp.queue_runner import QueueRunner
from penncloud.smtp.relay import Relay
from penncloud.smtp.signer import Signer
from penncloud.store.table import prefix_stop
from tests.harness.memory_table import WRITES, Request
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld
from tests.smtp.fake_servers import NameServer, ScriptedMailServer, reactor

TAKEN = Reply(250, "2.0.0", "taken")
UNKNOWN = Reply(550, "5.1.1", "no such user")
LATER = Reply(451, "4.7.1", "come back later")


def transaction_to(
    *recipients: str,
    sender: str = "alice@penncloud",
    content: bytes = b"Subject: s\r\n\r\nx\r\n",
    chunk_size: int = 3,
) -> Transaction:
    async def read() -> AsyncGenerator[bytes]:
        for start in range(0, len(content), chunk_size):
            yield content[start : start + chunk_size]

    return Transaction(sender, recipients, lambda _: succeed(Content(len(content), read)))


class RelayCase(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = MailWorld(reactor)
        self.names = NameServer()
        self.zone = self.names.zone
        self.config = Smtp(
            hostname="mx.penncloud",
            private_mx_networks=["127.0.0.0/8"],
        )
        self.dns = DnsClient(configured_resolver(reactor, self.names.address))
        self.servers: list[ScriptedMailServer] = []
        self.port = 0

    async def tearDown(self) -> None:  # type: ignore[override]
        for server in self.servers:
            await server.stop()
        await self.names.stop()

    def serve(self, host: str, **script: Any) -> ScriptedMailServer:
        """Start a mail server at another address of the loopback network, on a port shared by all."""
        server = ScriptedMailServer(script)
        self.port = server.listen(host, self.port)
        self.servers.append(server)
        return server

    def router(self, **config: Any) -> MailRouter:
        return MailRouter(self.world.environment, replace(self.config, **config), self.dns)

    async def send(self, domain: str, transaction: Transaction, **config: Any) -> dict[str, Reply]:
        used = replace(self.config, relay_port=self.port, **config)
        return await Relay(self.world.environment, used, self.dns, self.world.table).send(
            domain, transaction
        )

    def codes(self, replies: dict[str, Reply]) -> dict[str, tuple[int, str]]:
        return {recipient: (reply.code, reply.status) for recipient, reply in replies.items()}


class FakeRelay:
    """Accepts messages, or gives the replies in `replies`. With a list in `held`, each attempt waits."""

    def __init__(self) -> None:
        self.replies: dict[str, Reply] = {}
        self.attempts: list[tuple[str, Transaction]] = []
        self.error: type[Exception] | None = None  # raised by each attempt
        self.held: list[Deferred[None]] | None = None
        self.at_once = self.most_at_once = 0

    async def send(self, domain: str, transaction: Transaction) -> dict[str, Reply]:
        self.attempts.append((domain, transaction))
        if self.error:
            raise self.error
        self.at_once += 1
        self.most_at_once = max(self.most_at_once, self.at_once)
        try:
            if self.held is not None:
                waiting: Deferred[None] = Deferred()
                self.held.append(waiting)
                await waiting
        finally:
            self.at_once -= 1
        return {
            recipient: evolve(self.replies.get(recipient, TAKEN), host="mx.x.org")
            for recipient in transaction.recipients
        }


class RunnerCase(TestCase):
    def setUp(self, **settings: Any) -> None:
        self.world = MailWorld(**settings)
        self.relay = FakeRelay()
        self.runners: list[QueueRunner] = []
        self.zone = Zone({})
        self.keys = DkimKeys(
            self.world.table, self.world.environment, DnsClient(self.zone), "penncloud"
        )

    def runner(
        self, node: str = "smtp-1", relay: FakeRelay | None = None, table: Any = None
    ) -> QueueRunner:
        world = self.world
        queue = Queue(table or world.table, world.environment, node, 1)
        used: Any = relay or self.relay
        runner = QueueRunner(
            world.environment,
            queue,
            world.bodies,
            world.outbox_of(queue),
            world.mail.delayed,
            Signer(world.environment, [self.keys]),
            used,
            StatusNotifier(world.environment, world.local_delivery, world.outbox, "mx.penncloud"),
            CollectorRegistry(),
            world.cloud.jobs.retention,
            Smtp(),
        )
        runner.start()
        self.runners.append(runner)
        self.addCleanup(self.end, runner)
        return runner

    def end(self, runner: QueueRunner) -> None:
        stopping = Deferred.fromCoroutine(runner.stop())
        self.pass_time(11)
        self.successResultOf(stopping)

    def pass_time(self, seconds: float, step_s: float = 1.0) -> None:
        while seconds > 0:
            self.world.clock.advance(min(step_s, seconds))
            seconds -= step_s

    async def submit_and_die(self, *recipients: str) -> None:
        """The frontend fails as soon as the submission is in the queue."""

        def die(request: Request, _: object) -> None:
            if request.row.startswith(b"queue/"):
                raise ZeroDivisionError

        dying = self.world.table.after(WRITES, die)
        with self.assertRaises(ZeroDivisionError):
            await self.send(*recipients)
        dying.stop()

    async def send(self, *recipients: str, token: str = "t") -> None:
        await self.world.outbox.send(token, self.world.submission(*recipients))

    def inbox(self, name: str = "alice") -> list[MailboxMessage]:
        found = Deferred.fromCoroutine(self.world.local_delivery.mailbox(name).page("inbox"))
        return self.successResultOf(found)[0]

    async def remaining_columns(self) -> list[bytes]:
        return [
            cell.col
            for row in self.world.rows(b"queue/")
            for prefix in (b"due/", b"item/")
            for cell in (await self.world.table.scan(row, prefix, prefix_stop(prefix))).cells
        ]

    def raw(self, received: MailboxMessage) -> bytes:
        reading = Deferred.fromCoroutine(self.world.bodies.read_all(received.entry.id, 10_000_000))
        return bytes(self.successResultOf(reading))
