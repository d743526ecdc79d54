"""The mail services with an in-memory table, some users and a simulated clock."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

from argon2 import PasswordHasher
from msgspec.structs import replace
from twisted.internet.defer import Deferred, maybeDeferred
from twisted.internet.task import Clock

from penncloud.platform.config import Cluster, Http, Role
from penncloud.platform.environment import Environment
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.identity.accounts import Account
from penncloud.services.mail.mailbox.row import MAINTENANCE
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.queue.items import Queue
from penncloud.services.mail.sending.outbox import Outbox, Submission
from tests.harness.jobs import count_jumps_as_time, run_due_jobs
from tests.harness.memory_directory import MemoryDirectory
from tests.services.unreliable_table import UnreliableTable

START_S = 1_700_000_000.0
PASSWORD = "correct horse"
USERS = ("alice", "bob", "carol", "admin")


def same_thread(f: Callable[..., Any], *args: Any, **kwargs: Any) -> Deferred[Any]:
    return maybeDeferred(f, *args, **kwargs)


class MailWorld:
    """All mail services of one server, `http-1`. `settings` are those of `restart`."""

    def __init__(
        self,
        reactor: Any = None,
        domain: str = "penncloud",
        table: UnreliableTable | None = None,
        users: Sequence[str] = USERS,
        directory: MemoryDirectory | None = None,
        *,
        environment: Environment | None = None,
        **settings: Any,
    ) -> None:
        self._directory = directory
        self.clock = Clock() if reactor is None else reactor
        self.offset_s = START_S
        self.table = UnreliableTable() if table is None else table
        seeded = random.Random(1)
        self.environment = environment or Environment(
            reactor=self.clock,
            now=lambda: self.offset_s + self.clock.seconds(),
            random=random.Random(2),
            entropy=seeded.randbytes,
            run_in_thread=same_thread,
        )
        self._cluster = Cluster(domain=domain)
        self.restart(**settings)
        for name in users:
            creating = self.accounts.create(name, PASSWORD, reserved_names=True)
            assert isinstance(Deferred.fromCoroutine(creating).result, Account)

    def restart(self, **settings: Any) -> None:
        """Build the services again on the same table, with the settings of `server`."""
        self.cloud = self.server("http-1", **settings)
        self.mail, self.accounts = self.cloud.mail, self.cloud.accounts
        self.bodies, self.local_delivery = self.mail.bodies, self.mail.delivery
        self.queue, self.outbox = self.mail.queue, self.mail.outbox

    def server(self, node: str, daily_limit: int = 0, **settings: Any) -> Cloud:
        """Return the services of another server, or of one that was restarted."""
        hasher = PasswordHasher(time_cost=1, memory_cost=8, parallelism=1)
        cluster = replace(self._cluster, **settings)
        return Cloud(
            self.table,
            self.environment,
            cluster,
            Http(id=node, max_recipients_per_day=daily_limit) if daily_limit else Role(id=node),
            hasher=hasher,
            directory=self._directory,
        )

    def queue_of(self, node: str, incarnation: int = 1) -> Queue:
        return Queue(self.table, self.environment, node, incarnation)

    def outbox_of(self, queue: Queue, **limits: int) -> Outbox:
        return Outbox(
            self.environment,
            self.bodies,
            self.local_delivery,
            queue,
            self.mail.sender_names,
            **limits,
        )

    async def run_jobs(self, after_s: float = MAINTENANCE.delay_s) -> list[tuple[str, str]]:
        """Let time pass, and run the jobs that are due then."""
        count_jumps_as_time(self.cloud.jobs, self.table, self.environment)
        self.offset_s += after_s
        return await run_due_jobs(self.cloud.jobs, self.table, self.environment)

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
