"""Workloads on mail and files. Like frontends, each client uses the services directly."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing

from penncloud.platform.config import Cluster, Role
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.blobs import Blobs
from penncloud.services.base.rights import Edit
from penncloud.services.cloud import Cloud
from penncloud.services.files.tree.entries import ROOT, Entry
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.formats.addresses import Address
from penncloud.services.mail.addresses.destinations import Destination, LocalRecipient
from penncloud.services.mail.mailbox.folders import INBOX
from penncloud.services.mail.mailbox.mailbox import Mailbox
from penncloud.services.mail.storage.bodies import Bodies
from penncloud.smtp.inbound_delivery import Envelope, InboundDelivery
from penncloud.store.table import Unavailable
from tests.harness.checkers.history import Outcome
from tests.harness.checkers.workload import Access, User, Workload, must_succeed
from tests.harness.checkers.workloads import Registers
from tests.harness.clouds import cloud_on

# Sizes of messages and files. Some are larger than the cells that the store writes separately.
_SIZES = (100, 3000, 20_000, 150_000)
_WEIGHTS = (40, 40, 15, 5)
_DOMAIN = "penncloud"


class Mail(Workload):
    """Mail from other servers, which repeat a delivery until it is confirmed.

    Each confirmed message is in the mailbox once, and each other message at most once. All are complete.
    """

    name = "mail"

    _ATTEMPTS = 3

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._names = [f"{prefix}reader{n}" for n in range(rng.choice((1, 3)))]
        self._delivery: InboundDelivery | None = None
        self._found: dict[str, Counter[str]] = {}

    def _services(self, access: Access) -> InboundDelivery:
        if self._delivery is None:
            environment, table = access.environment, access.table
            mail = Cloud(table, environment, Cluster(domain=_DOMAIN), Role(id="mx")).mail
            local_delivery, outbox = mail.delivery, mail.outbox
            self._delivery = InboundDelivery(
                environment, local_delivery, outbox, "mx", DnsClient(None), is_private=True
            )
        return self._delivery

    def mailbox(self, access: Access, name: str) -> Mailbox:
        return self._services(access).local_delivery.mailbox(name)

    async def step(self, user: User) -> None:
        name, subject = user.rng.choice(self._names), user.unique_value().decode()
        await self.invoke(user, name, "send", (subject,), self.send(user, [name], subject))

    async def send(self, user: User, names: Sequence[str], subject: str) -> None:
        message = _message(subject, *user.rng.choices(_SIZES, _WEIGHTS))
        delivery = self._services(user.access)
        # A trusted client, so that nothing is looked up in the DNS.
        envelope = Envelope(
            None,
            {Address(name, _DOMAIN): Destination([LocalRecipient(name)]) for name in names},
            "127.0.0.1",
            "mx",
            "ESMTP",
        )
        for attempt in range(1, self._ATTEMPTS + 1):
            incoming = await delivery.begin(envelope)
            try:
                await incoming.write(message)
                await incoming.deliver()
            except Unavailable:
                await incoming.abort()
                if attempt == self._ATTEMPTS:
                    raise
            else:
                incoming.confirm()
                return

    async def settle(self, user: User) -> None:
        for name in self._names:
            reading = self.subjects(user.access, name, INBOX)
            self._found[name] = await must_succeed(f"read {name}", reading)

    async def subjects(self, access: Access, name: str, folder_id: str) -> Counter[str]:
        """Return how often each subject is in a folder, and report damaged messages."""
        bodies = Bodies(access.table, access.environment)
        found: Counter[str] = Counter()
        async for _, entry in self.mailbox(access, name).entries(folder_id):
            found[entry.subject] += 1
            content = await _join(bodies.read(entry.id))
            text_bytes = len(content.partition(b"\r\n\r\n")[2])
            if not content.endswith(_message(entry.subject, text_bytes)):
                self.report(f"{entry.subject} in the mailbox {name} is damaged")
        return found

    def check(self) -> list[str]:
        sent = {
            (operation.key, operation.arguments[0]): operation
            for operation in self.history.operations
        }
        for (name, subject), operation in sent.items():
            count = self._found.get(name, Counter()).pop(subject, 0)
            if count > 1 or (count == 0 and operation.outcome is Outcome.DONE):
                self.report(f"{operation} is in the mailbox {count} times")
        for name, others in self._found.items():
            for subject in others:
                self.report(f"{subject} was never sent to {name}")
        return self.violations


class Files(Registers):
    """Files of one user. Reading and replacing their contents must be linearizable."""

    name = "files"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._user = f"{prefix}author"
        self._keys = [f"{n}.txt" for n in range(rng.choice((1, 3, 8)))]

    def _tree(self, access: Access) -> Tree[Edit]:
        return cloud_on(access.table, access.environment).files.as_owner(self._user)

    async def step(self, user: User) -> None:
        key = user.rng.choice(self._keys)
        if user.rng.random() < self._reads:
            await self._get(user, key, user.deadline_s)
        else:
            value = user.unique_value()
            writing = self._write(user, key, value, user.deadline_s)
            await self.invoke(user, key, "put", (value,), writing)

    async def _write(self, user: User, key: str, value: bytes, deadline_s: float) -> None:
        await write_file(user, self._tree(user.access), key, value)

    async def _read(self, user: User, key: str, deadline_s: float) -> bytes | None:
        tree = self._tree(user.access)
        entry = await tree.find(ROOT, key)
        return None if entry is None else await read_file(self, tree, entry)

    async def settle(self, user: User) -> None:
        # Delete replaced contents immediately. No user reads them any more.
        tree = self._tree(user.access)
        collecting = Blobs(user.access.table, user.access.environment).collect(
            tree.writable_row(), grace_s=0, expire_s=0
        )
        await must_succeed("delete unused data", collecting)
        await super().settle(user)


async def write_file(user: User, tree: Tree[Edit], name: str, value: bytes) -> None:
    """Store a file of a random size, whose lines are all `value`."""
    upload = await Uploads(tree).start(ROOT, name, overwrite=True)
    try:
        await upload.write(_repeat(value + b"\n", *user.rng.choices(_SIZES, _WEIGHTS)))
        await upload.finish()
    except Unavailable:
        await upload.abort()
        raise


async def read_file(workload: Workload, tree: Tree[Edit], entry: Entry) -> bytes:
    """Return the value of `write_file`, and report a damaged file."""
    content = await _join(tree.read(entry))
    value = content.partition(b"\n")[0]
    if content != _repeat(value + b"\n", len(content)):
        workload.report(f"{entry.name} with {len(content)} bytes is damaged")
    return value


def _message(subject: str, text_bytes: int) -> bytes:
    header = f"Message-ID: <{subject}@example.org>\r\nSubject: {subject}\r\n\r\n"
    return header.encode() + _repeat(f"{subject}\r\n".encode(), text_bytes)


def _repeat(line: bytes, size_bytes: int) -> bytes:
    """Return a text of this size or a little more, in which all lines are equal."""
    return line * -(-size_bytes // len(line))


async def _join(content: AsyncGenerator[bytes]) -> bytes:
    async with aclosing(content) as pieces:
        return b"".join([piece async for piece in pieces])
