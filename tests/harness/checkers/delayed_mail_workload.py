"""The workload on mail that is sent later or snoozed."""

from __future__ import annotations

import contextlib
import random
from collections import Counter
from collections.abc import Collection, Sequence
from functools import partial
from typing import Final

from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.identity.accounts import NameTaken
from penncloud.services.mail.later.scheduling import NotScheduled
from penncloud.services.mail.later.snoozing import snooze
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX, SENT
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage
from penncloud.services.mail.mailbox.row import LATER, waiting_folders
from penncloud.services.mail.message.compose import OutgoingMessage
from penncloud.services.mail.queue.items import SHARDS, LeaseLost
from penncloud.services.mail.sending.drafts import AlreadySent
from penncloud.services.mail.sending.sending import InvalidMessage, Recipients
from penncloud.store.table import Unavailable
from tests.harness.checkers.history import Operation, Outcome
from tests.harness.checkers.service_workloads import Mail
from tests.harness.checkers.workload import User, Workload, must_end, must_succeed
from tests.harness.clouds import cloud_on

# With the short ones, users meet the job at work.
_DELAYS_S: Final = (0.0, 0.3, 1.0, 3.0, 8.0)


class DelayedMail(Workload):
    """Users schedule, cancel and reschedule messages, and snooze others. Needs `BackgroundJobs`.

    Each confirmed message arrives once, unless somebody cancels it: then it is a draft and never arrives.
    Each snoozed message is back in the inbox once.

    The users of a program share an account, whose job runs in any program. The key of an operation is the
    subject of its message, and the result False means that it was refused.
    """

    name = "delayed-mail"

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        super().__init__(rng, prefix)
        self._prefix = prefix
        self._mail = Mail(rng, prefix)
        self._author = self._recipient = ""
        self._has_accounts = False
        self._cloud: Cloud

    def start(self, user: User) -> None:
        self._cloud = cloud_on(user.access.table, user.access.environment)
        self._author = f"{self._prefix}delayer{user.rng.getrandbits(32):08x}"
        self._recipient = f"{self._author}-to"

    @property
    def _mailbox(self) -> Mailbox:
        return self._cloud.mail.mailbox(self._author)

    def _soon(self, user: User) -> float:
        return user.access.environment.now() + user.rng.choice(_DELAYS_S)

    async def step(self, user: User) -> None:
        if not self._has_accounts:
            await self.invoke(user, "", "create", (), self._create_accounts())
            return
        actions = self._schedule, self._change_scheduled, self._receive, self._snooze
        await self.invoke(user, "", "step", (), user.rng.choices(actions, (3, 3, 1, 2))[0](user))

    async def read(self, user: User) -> None:
        await self.invoke(user, "", "resume", (), self._resume(user.rng.randrange(SHARDS)))

    async def _create_accounts(self) -> None:
        for name in self._author, self._recipient:
            with contextlib.suppress(NameTaken):
                await self._cloud.accounts.create_without_password(name)
        self._has_accounts = True

    async def _schedule(self, user: User) -> None:
        subject = user.unique_value().decode()
        await self.invoke(user, subject, "schedule", (), self._submit(subject, self._soon(user)))

    async def _submit(self, subject: str, send_at: float) -> bool:
        to = NamedAddress("", f"{self._recipient}@{self._cloud.mail.addresses.domain}")
        recipients = Recipients((to,), (), (), (parse_address(to.address),))
        message = OutgoingMessage(NamedAddress("", ""), (), subject, subject, send_at, "")
        form = self._author, subject, "", recipients, message
        submit = partial(
            self._cloud.mail.scheduling.schedule, *form, send_at=send_at, requester=SYSTEM
        )
        try:
            await submit()
        except InvalidMessage:  # Too many are waiting.
            return False
        except Unavailable as error:
            try:
                await submit()  # The user sends the form again.
            except InvalidMessage:
                raise error from None
        return True

    async def _change_scheduled(self, user: User) -> None:
        if waiting := await self._waiting("scheduled"):
            message, kind = (
                user.rng.choice(waiting),
                user.rng.choice(("cancel", "cancel", "hasten")),
            )
            changing = self._change(kind, message)
            change = await self.invoke(user, message.entry.subject, kind, (), changing)
            # To choose another time, users cancel a message and schedule a new one.
            if kind == "cancel" and change.result is True and user.rng.random() < 0.5:
                await self._schedule(user)

    async def _change(self, kind: str, message: MailboxMessage) -> bool:
        scheduling = self._cloud.mail.scheduling
        change = scheduling.cancel if kind == "cancel" else scheduling.send_now
        try:
            await change(self._mailbox, message)
        except AlreadySent, NotScheduled:
            return False
        return True

    async def _receive(self, user: User) -> None:
        subject = user.unique_value().decode()
        await self.invoke(
            user, subject, "receive", (), self._mail.send(user, [self._author], subject)
        )

    async def _snooze(self, user: User) -> None:
        async def move(message: MailboxMessage) -> bool:
            done = await snooze(self._mailbox, [(message.folder, message.uid)], self._soon(user))
            return bool(done.count)

        newest, _ = await self._mailbox.page(INBOX, limit=3)
        if messages := [*newest, *await self._waiting("snoozed")]:
            message = user.rng.choice(messages)
            await self.invoke(user, message.entry.subject, "snooze", (), move(message))

    async def _waiting(self, *purposes: str) -> list[MailboxMessage]:
        folders = [x for x in await waiting_folders(self._mailbox.row) if x.purpose in purposes]
        return [each for folder in folders async for each in self._mailbox.all(folder.id)]

    async def _resume(self, shard: int) -> None:
        """Complete interrupted deliveries, in place of the mail servers that this cluster lacks."""
        mail = self._cloud.mail
        for item, version in (await mail.queue.due(shard, 100))[0]:
            if item.user == self._author and (claimed := await mail.queue.claim(item, version)):
                with contextlib.suppress(LeaseLost):
                    await mail.outbox.process(claimed)

    # -- the end ---------------------------------------------------------------------------------

    async def settle(self, user: User) -> None:
        if not self._has_accounts:
            return
        # After an unconfirmed change, the job may run minutes later. All other mail must need no help.
        unsure = {x.key for x in self.history.operations if x.outcome is Outcome.UNKNOWN}
        await must_end(user, partial(self._unfinished, unsure))
        await must_succeed("request the job", self._cloud.jobs.schedule(LATER, self._author))
        await must_end(user, partial(self._unfinished, ()))
        reading = self.history.begin(user.name, user.now_s(), "", "get", self._author)
        self.history.done(reading, await must_succeed("read the mailboxes", self._places()))

    async def _unfinished(self, ignored: Collection[str]) -> list[str]:
        for shard in range(SHARDS):
            await self._resume(shard)
        subjects = [x.entry.subject for x in await self._waiting("scheduled", "snoozed")]
        queued = [x.id async for x in self._cloud.mail.queue.all() if x.user == self._author]
        return [f"{each} still waits" for each in (*subjects, *queued) if each not in ignored]

    async def _places(self) -> dict[str, list[str]]:
        """Return where each subject is: in folders of the author, or `arrived` at the recipient."""
        folders = {each: self._mailbox.all(each) for each in (INBOX, SENT, DRAFTS)}
        folders["arrived"] = self._cloud.mail.mailbox(self._recipient).all(INBOX)
        places: dict[str, list[str]] = {}
        for place, messages in folders.items():
            async for each in messages:
                places.setdefault(each.entry.subject, []).append(place)
        return places

    def check(self) -> list[str]:
        by_subject = self.history.by_key()
        latest = {x.arguments: x.result for x in by_subject.pop("", ()) if x.kind == "get"}
        places = {key: value for each in latest.values() for key, value in (each or {}).items()}
        for subject in sorted({*by_subject, *places}):
            operations, found = by_subject.get(subject, []), places.get(subject, [])
            if Counter(found) not in map(Counter, _allowed_places(operations)):
                self.report(f"{subject} is in {found} after: {'; '.join(map(str, operations))}")
        return self.violations


def _allowed_places(operations: Sequence[Operation]) -> list[list[str]]:
    """Return each end that a message can have after these operations."""
    possible = {x.kind for x in operations if x.result is not False}
    certain = {x.kind for x in operations if x.result is not False and x.outcome is Outcome.DONE}
    ends: list[list[str]] = [] if certain else [[]]
    if "receive" in possible:
        ends.append([INBOX])
    if "schedule" in possible and "cancel" not in certain:
        ends.append([SENT, "arrived"])
    if "cancel" in possible:
        ends.append([DRAFTS])
    return ends
