"""Records the steps of the mail log, and deletes them with their age, their owner or their message."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import product
from typing import Any, Final, TypedDict, Unpack

from attrs import frozen

from penncloud.platform.cache import Cache
from penncloud.platform.connections.connection_table import client_key
from penncloud.services.base.audit.writer import DEADLINE_S
from penncloud.services.base.concurrency import gather, gather_limited
from penncloud.services.common import Common
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.cells import PLACES
from penncloud.services.mail.mailbox.mailbox import OpenMailbox
from penncloud.services.mail.mailbox.row import MailboxRow
from penncloud.services.mail.mailbox.threads import find_threaded
from penncloud.services.mail.message.headers import Headers, parse_headers
from penncloud.services.mail.message.summary import HEAD_BYTES, message_id_of
from penncloud.services.mail.queue.items import Item, Recipient
from penncloud.services.mail.storage.bodies import Bodies, NoSuchMessage
from penncloud.services.mail.trace.redaction import redact_reply
from penncloud.services.mail.trace.steps import MAX_DETAIL_CHARS, MAX_NAME_CHARS, Event, Keys, Step
from penncloud.services.mail.trace.storage import (
    HOUR_S,
    MAX_REFUSALS,
    MAX_STEPS,
    REFUSED_ROW,
    TRACE_ROW,
    StepRow,
    hour_of,
)
from penncloud.services.mail.trace.writer import StepWriter

# For each process, and each user or network, so that one client cannot replace the refusals of the others.
MAX_REFUSALS_PER_HOUR: Final = 200
_CLIENTS_BYTES: Final = 2_000_000
_BYTES_PER_CLIENT: Final = 100
_CONCURRENT_READS: Final = 8


class Details(TypedDict, total=False):
    """Fields of `Step`."""

    mailbox: str
    user: str
    via: str
    remote: str
    folder: str
    item: str


@frozen
class Traced:
    """Identifies a message in its steps, see `Step`. `subject` only serves to redact replies."""

    id: str = ""
    message_id: str = ""
    sender: str = ""
    author: str = ""
    subject: str = ""

    @staticmethod
    def of(entry: NewEntry) -> Traced:
        summary, sender = entry.summary, entry.return_path or ""
        author = summary.sender.rpartition("<")[2].rstrip(">")
        is_other = "@" in author and author != sender
        message_id = summary.message_id or _bare_message_id(summary.headers)
        return Traced(entry.id, message_id, sender, author if is_other else "")

    @staticmethod
    def from_head(body_id: str, head: bytes, sender: str) -> Traced:
        headers = parse_headers(head)[0]
        message_id = message_id_of(headers) or _bare_message_id(headers)
        author = "".join(each.address for each in headers.addresses("from", 1))
        return Traced(body_id, message_id, "", author, headers.text("subject")).sent_by(sender)

    def sent_by(self, sender: str) -> Traced:
        """Return a message that has no sender yet with this one."""
        author = "" if self.author == sender else self.author
        return Traced(self.id, self.message_id, sender, author, self.subject)


class MessageTrace:
    """The mail log of one process. Recording a step does no I/O and never fails."""

    def __init__(
        self,
        common: Common,
        bodies: Bodies,
        *,
        max_steps: int = MAX_STEPS,
        max_refusals: int = MAX_REFUSALS,
    ) -> None:
        self._bodies = bodies
        self._common = common
        self._now = common.environment.now
        self._server = common.role.id or "command"
        self.keys = Keys(common.cluster.domains)
        self.accepted, self.refused = self.rows = [
            StepRow(kind.open(common.table).with_deadline(DEADLINE_S), self.keys, limit)
            for kind, limit in ((TRACE_ROW, max_steps), (REFUSED_ROW, max_refusals))
        ]
        self._steps, self._refusals = self._writers = [StepWriter(common, x) for x in self.rows]
        self._refusal_counts: Cache[tuple[int, str], int] = Cache("refusals", _CLIENTS_BYTES)

    def start(self, name: str = "") -> None:
        """Store steps in the background from now on.

        With a `name` that no other running process has, the log reports a crash of this one.
        """
        for each in self._writers:
            each.start(name)

    async def stop(self) -> None:
        await gather(each.stop() for each in self._writers)

    async def flush(self) -> None:
        """Store the steps of this process, waiting only a moment."""
        await gather(each.flush() for each in self._writers if each.has_unwritten)

    @property
    def pending(self) -> int:
        """Number of this process's steps that are not in the store yet."""
        return sum(each.pending for each in self._writers)

    def record(
        self,
        event: Event,
        message: Traced,
        recipient: str,
        detail: str = "",
        **details: Unpack[Details],
    ) -> None:
        """Record a step of an accepted message. `detail` is English, and quotes nothing from the message."""
        self._steps.add(self._step(event, message, recipient, detail, details))

    def record_refusal(
        self,
        event: Event,
        message: Traced,
        recipients: Sequence[str],
        detail: str,
        **details: Unpack[Details],
    ) -> None:
        """Record that a message of the client `remote`, or of `user`, was not accepted."""
        source = details.get("user") or client_key(details.get("remote", ""))
        key = hour_of(self._now()), source
        count = self._refusal_counts.get(key) or 0
        for recipient in recipients or [""]:
            count += 1
            if count > MAX_REFUSALS_PER_HOUR:
                self._refusals.leave_out("refusal_limit")
            else:
                self._refusals.add(self._step(event, message, recipient, detail, details))
        self._refusal_counts.put(key, count, size_bytes=_BYTES_PER_CLIENT)

    def record_queued(self, event: Event, message: Traced, item: Item, detail: str = "") -> None:
        """Record a step for all recipients of a queue item."""
        for each in item.recipients:
            self.record(event, message, each.address, detail, **_details_of(item))

    def record_attempt(
        self, event: Event, message: Traced, item: Item, results: Sequence[Recipient]
    ) -> None:
        for each in results:
            details = _details_of(item)
            details["remote"] = each.remote
            reply = redact_reply(_with_status(each), message.subject)
            if event == "failed" and each.status == "4.4.7":
                reply = f"{reply} (given up after attempt {item.attempts + 1})"
            self.record(event, message, each.address, reply, **details)

    async def identify(self, body_id: str, sender: str) -> Traced:
        """Read the header of a stored message. Raises Unavailable."""
        try:
            head = await self._bodies.read_all(body_id, HEAD_BYTES)
        except NoSuchMessage:
            head = b""
        return Traced.from_head(body_id, head, sender)

    def _step(
        self, event: Event, message: Traced, recipient: str, detail: str, details: Details
    ) -> Step:
        sender, author, recipient = map(_storable, (message.sender, message.author, recipient))
        return Step(
            at=self._now(),
            event=event,
            server=self._server,
            id=message.id,
            message_id=_storable(message.message_id),
            sender=sender,
            author=author,
            recipient=recipient,
            domains=self.keys.own_domains(sender, author, recipient, details.get("via", "")),
            detail=_storable(str(detail), MAX_DETAIL_CHARS),
            **details,
        )

    async def expire(self, key: str) -> float | None:
        """Delete old steps, and return the time of the next run (the `TRACE_EXPIRY` job)."""
        timeline = await self._common.jobs.retention.timeline()
        times = [time for each in self.rows if (time := await each.expire(timeline)) is not None]
        return max(min(times), timeline.now + HOUR_S) if times else None

    async def forget(self, owner: str) -> None:
        """Delete the steps that name a user or group, under any of its names. Raises Unavailable."""
        await self.flush()
        for name in (await self._common.settings.read_renamed()).all_names(owner):
            for each, key in product(self.rows, sorted(self.keys.of_owner(name))):
                await each.erase(key)

    async def purge(self, mailbox: OpenMailbox) -> None:
        """Delete the steps of the messages that are no longer stored. Raises Unavailable."""
        await self.flush()
        await self.accepted.purge(partial(self._of_stored_messages, mailbox))

    async def _of_stored_messages(self, mailbox: OpenMailbox, steps: Sequence[Step]) -> list[Step]:
        ids = sorted({each.id for each in steps if each.id})
        results = await gather_limited(_CONCURRENT_READS, map(self._is_stored, ids))
        stored = {id_ for id_, is_stored in zip(ids, results, strict=True) if is_stored}
        # A mail client stores its own copy of what it has sent, which has another id.
        sent = {(x.id, x.user, x.message_id) for x in steps if x.user and x.id not in stored}
        for id_, user, message_id in sent:
            if message_id and await _has_copy(mailbox(user).row, message_id):
                stored.add(id_)
        return [each for each in steps if each.id in stored]

    async def _is_stored(self, body_id: str) -> bool:
        try:
            await self._bodies.find(body_id)
        except NoSuchMessage:
            return False
        return True


async def _has_copy(row: MailboxRow[Any], message_id: str) -> bool:
    known = (await find_threaded(row, [message_id])).get(message_id)
    return known is not None and await row.has_any(PLACES.under(known.id))


def _bare_message_id(headers: Headers) -> str:
    """Return a Message-ID that lacks its angle brackets, as some programs write it."""
    return headers.text("message-id").strip()


def _with_status(result: Recipient) -> str:
    """Return a reply with its enhanced status code (RFC 3463), by which providers list their errors."""
    code, _, text = result.reply.partition(" ")
    # Replies without one get X.0.0, and 4.4.7 is ours.
    is_from_server = not result.status.endswith(".0.0") and result.status != "4.4.7"
    if code.isdecimal() and result.status.startswith(code[0]) and is_from_server:
        return f"{code} {result.status} {text}"
    return result.reply


def _details_of(item: Item) -> Details:
    """Return who is behind a queue item. Only the author's own items have a `user`, see `status`."""
    if item.forward:
        return {"item": item.id, "via": item.forward.via[-1]}
    return {"item": item.id, "user": item.user, "mailbox": item.group}


def _storable(text: str, max_chars: int = MAX_NAME_CHARS) -> str:
    """Cut a stranger's text, and replace the surrogates in it, which JSON cannot have."""
    text = text[:max_chars]
    return text if text.isascii() else text.encode(errors="replace").decode()
