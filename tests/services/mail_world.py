"""The mail services with an in-memory table, some users and a simulated clock."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Callable
from typing import Any

from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.task import Clock

from penncloud.platform.environment import Environment
from penncloud.services.base.addresses import NamedAddress, parse_address
from penncloud.services.identity.accounts import Account, Accounts
from penncloud.services.mail.bodies import Bodies
from penncloud.services.mail.compose import OutgoingMessage, compose
from penncloud.services.mail.garbage_collector import GarbageCollector
from penncloud.services.mail.local_delivery import LocalDelivery
from penncloud.services.mail.outbox import Outbox, Submission
from penncloud.services.mail.queue import Queue
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable
from tests.services.unreliable_table import UnreliableTable

START_S = 1_700_000_000.0


class Users(Accounts):
    """Accounts with these names, without passwords. Reading them fails when the table is unavailable."""

    def __init__(self, table: MemoryTable, environment: Environment, *names: str) -> None:
        super().__init__(table, environment)
        self.table = table
        self.existing = set(names)
        self.disabled: set[str] = set()

    async def get(self, name: str) -> Account | None:
        await self.table.get(b"user/" + name.encode(), b"account")
        if name not in self.existing:
            return None
        return Account("", START_S, disabled=name in self.disabled, name=name)

    async def administrators(self) -> list[Account]:
        return [Account("", START_S, administrator=True, name="admin")]


def same_thread(f: Callable[..., Any], *args: Any, **kwargs: Any) -> Deferred[Any]:
    return maybeDeferred(f, *args, **kwargs)


class MailWorld:
    """All mail services of one server, `http-1`."""

    def __init__(
        self,
        reactor: Any = None,
        domain: str = "penncloud",
        table: UnreliableTable | None = None,
    ) -> None:
        self.clock = Clock() if reactor is None else reactor
        self.offset_s = START_S
        self.table = UnreliableTable() if table is None else table
        seeded = random.Random(1)
        self.environment = Environment(
            reactor=self.clock,
            now=lambda: self.offset_s + self.clock.seconds(),
            random=random.Random(2),
            entropy=seeded.randbytes,
            run_in_thread=same_thread,
        )
        self.bodies = Bodies(self.table, self.environment)
        self.users = Users(self.table, self.environment, "alice", "bob", "carol", "admin")
        self.local_delivery = LocalDelivery(
            self.table,
            self.bodies,
            self.environment,
            self.users,
            domain,
            cloud_on(self.table).quotas,
        )
        self.queue = self.queue_of("http-1")
        self.outbox = self.outbox_of(self.queue)

    def queue_of(self, node: str, incarnation: int = 1) -> Queue:
        return Queue(self.table, self.environment, node, incarnation)

    def outbox_of(self, queue: Queue) -> Outbox:
        return Outbox(self.environment, self.bodies, self.local_delivery, queue)

    def garbage_collector(self) -> GarbageCollector:
        return GarbageCollector(
            self.table, self.environment, self.bodies, self.local_delivery, self.queue
        )

    def rows(self, prefix: bytes) -> list[bytes]:
        """Return the rows that contain cells."""
        return sorted(r for r, cells in self.table.rows().items() if cells and r.startswith(prefix))

    def message(self, text: str = "hello\n", subject: str = "hi", **more: Any) -> OutgoingMessage:
        return OutgoingMessage(
            sender=NamedAddress("", "alice@penncloud"),
            to=more.pop("to", (NamedAddress("", "bob@penncloud"),)),
            subject=subject,
            text=text,
            date=START_S,
            message_id=more.pop("message_id", "<m1@penncloud>"),
            **more,
        )

    def submission(self, *recipients: str, message: OutgoingMessage | None = None) -> Submission:
        def write(message_id: str) -> AsyncIterator[bytes]:
            return compose(message or self.message(message_id=f"<{message_id}@penncloud>"), "b")

        return Submission(
            "alice", "alice@penncloud", tuple(parse_address(r) for r in recipients), write
        )
