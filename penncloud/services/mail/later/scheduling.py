"""Scheduled sending: messages that are sent at a later time.

A message waits in its author's own mailbox, also if it is from the address of a group. It is sent only if it
has a `_Plan`, which mail clients cannot write, and is still in the folder Scheduled at its time. Its
keyword `SCHEDULED` only tells it from other mail that somebody has moved there.

The job first claims the plan, and from then on the user cannot cancel. Then it sends with a token that
follows from the message, so a repetition sends nothing. Then it deletes the message, and last the plan.
Whatever else ends a plan is first noted in it, so that the job can complete the move to Drafts.

While a reply from a group's address waits, the answered message in the group's mailbox has a keyword. The
plan notes it before it is set, and is deleted only after it has been removed.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing, suppress
from email.utils import formatdate
from functools import partial
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Wording, account_name, message_of, tr, trn, wording_of
from penncloud.platform.stored import Stored
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.records import AccountKey, json_of
from penncloud.services.base.rights import Manage
from penncloud.services.common import Common
from penncloud.services.formats.addresses import parse_address
from penncloud.services.identity.accounts import find_unrevoked, revocation_id
from penncloud.services.identity.bindings import Bindings
from penncloud.services.identity.logins.requesters import AccessChanged, Requester, account_for
from penncloud.services.mail.mailbox.cells import (
    DELETED,
    DRAFT,
    MAILBOX_ROWS,
    MESSAGES,
    PLACES,
    SCHEDULED,
    SEEN,
    Entry,
    StoredMessage,
)
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage, OpenMailbox
from penncloud.services.mail.mailbox.row import LATER, MAX_AHEAD_S, waiting_folders
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.message.headers import Headers, select_fields
from penncloud.services.mail.message.summary import HEAD_BYTES, parse_head
from penncloud.services.mail.sending.delayed import DISABLED, REVOKED, changed_hands
from penncloud.services.mail.sending.drafts import AlreadySent, Drafts
from penncloud.services.mail.sending.notices import Notices
from penncloud.services.mail.sending.outbox import Outbox, Submission, sent_mark
from penncloud.services.mail.sending.sending import REFUSALS, InvalidMessage, Recipients, Sending
from penncloud.services.mail.sending.sent_copies import bcc_text
from penncloud.services.mail.sharing.teamwork import mark_scheduled_reply, scheduled_reply_keyword
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.services.mail.trace.recorder import Traced
from penncloud.store.table import Conflict, SubOperation

MAX_SCHEDULED: Final = 200
# The outbox remembers a token for two days. After this time, a repetition might send a second message.
_CLAIM_S: Final = 86_400.0
_REVOCATION_PAUSE_S: Final = 30.0
_RESTORED: Final = tr(
    "the cloud was restored from a backup. You may have sent or canceled the message before that"
)
_UNCONFIRMED: Final = tr(
    "sending was interrupted for more than a day. Look in Sent before you send it"
)


class _Reply(Stored, frozen=True):
    """The message in a group's mailbox that a scheduled message answers, and its keyword for that."""

    group: AccountKey
    message_id: str
    keyword: str


class _Plan(Stored, frozen=True, omit_defaults=True):
    """The envelope of a scheduled message. Times are Unix seconds."""

    send_at: float
    sender: str
    recipients: tuple[str, ...]
    # The account's `revocation_id`. The plan is not sent if that has changed.
    revocation: bytes
    claimed: float | None = None  # when the job began to send it
    end: str | None = None  # why it returns to Drafts; empty if the user has cancelled it
    end_wording: Wording | None = None
    reply: _Reply | None = None
    bindings: Bindings = ()  # of the recipients


_PLANS: Final = MAILBOX_ROWS.columns(
    "scheduled/ID", json_of(_Plan), "when and to whom the message with this id is sent"
)


class NotScheduled(PennCloudError):
    """The message is not scheduled for sending."""

    def __init__(self) -> None:
        super().__init__(tr("this message is not scheduled any more"))


@frozen
class Scheduling:
    """Schedules, cancels and sends users' scheduled messages. Every method raises Unavailable."""

    _common: Common
    _mailbox: OpenMailbox
    _sending: Sending
    _outbox: Outbox
    _drafts: Drafts
    _notices: Notices

    # -- for users -------------------------------------------------------------------------------

    async def schedule(
        self,
        user: str,
        token: str,
        sender: str,
        recipients: Recipients,
        message: OutgoingMessage,
        *,
        send_at: float,
        requester: Requester,
    ) -> bool:
        """Store a message to be sent at `send_at`. The daily limit of recipients applies at that time.

        This is like `Sending.send`, for a later time.
        A message with this token counts as sent from now on.
        Also raises AccessChanged, BadFolder, PrivateLink.
        """
        mailbox, environment = self._mailbox(user), self._common.environment
        if await self.complete_earlier(user, token):
            return False
        if send_at > environment.now() + MAX_AHEAD_S:
            raise InvalidMessage(tr("a message can be scheduled at most a year ahead"))
        if len(await mailbox.row.keys(_PLANS)) >= MAX_SCHEDULED:
            raise InvalidMessage(
                tr("you can have at most {limit} scheduled messages", limit=MAX_SCHEDULED)
            )
        message = await self._sending.addressed(user, sender, recipients, message)
        await self._outbox.check_recipients(user, recipients.addresses)
        message_id = f"<{environment.entropy(16).hex()}@{self._common.cluster.domain}>"
        message = evolve(message, bcc=recipients.bcc, date=send_at, message_id=message_id)
        addresses = tuple(map(str, recipients.addresses))
        revocation = await revocation_id(self._common.table, user)
        bindings = await self._common.references.bind(addresses)
        plan = _Plan(send_at, message.sender.address, addresses, revocation, bindings=bindings)
        folder = await mailbox.folder_list.for_purpose("scheduled")
        content = self._drafts.limited(user, compose(message, environment.entropy(12).hex()))
        async with mailbox.storing(content) as stored:
            await mailbox.additions.withholding.refuse_private(stored.id)
            entry = evolve(
                stored,
                token=sent_mark(user, token),
                flags=frozenset({SEEN, SCHEDULED}),
                date=send_at,
            )
            await self._common.jobs.expect_change(LATER, user)
            time_mark = mailbox.additions.delivered.put(_time_mark(user, token), str(send_at))
            is_new = await mailbox.additions.add(
                folder.id, entry, _PLANS[entry.id].put(plan), *time_mark
            )
            if not is_new:
                await mailbox.references.release_unused("inbox", entry.id)
        traced, detail = Traced(entry.id, message_id, plan.sender), f"For {formatdate(send_at)}"
        for each in addresses if is_new else ():
            self._outbox.trace.record("scheduled", traced, each, detail, user=user)
        try:
            await account_for(self._common.table, user, requester)
        except AccessChanged:  # The revocation may have missed the plan.
            await self._end(mailbox, entry.id, REVOKED)
            raise
        finally:
            await self._common.jobs.schedule(LATER, user)
        if is_new:
            await self._show_reply(mailbox, entry.id, plan)
        return bool(is_new)

    async def complete_earlier(self, user: str, token: str) -> bool:
        """Detect a retry of a request that has already stored its message, and schedule the sending job.

        Return whether a request with this token has stored its message.
        The earlier request may have failed between these two steps.
        """
        if is_repeated := await self._outbox.was_sent(user, token):
            await self._common.jobs.schedule(LATER, user)
        return is_repeated

    async def earlier_time(self, user: str, token: str) -> float | None:
        """Return the time for which the message with this token was scheduled, if it was."""
        marked = await self._mailbox(user).additions.delivered.get(_time_mark(user, token))
        return float(marked) if marked else None

    async def folder_id(self, user: str) -> str:
        """Return the folder that lists the user's scheduled messages."""
        return (await self._mailbox(user).folder_list.for_purpose("scheduled")).id

    async def cancel(self, mailbox: Mailbox[Manage], message: MailboxMessage) -> int | None:
        """Turn a scheduled message into a draft. Return its UID, or None if gone. Raises AlreadySent."""
        id_ = message.entry.id
        await self._common.jobs.expect_change(LATER, mailbox.name)
        with suppress(NotScheduled):
            await self._change_waiting(mailbox, id_, end="")
        await self._to_drafts(mailbox, message)
        if plan := await mailbox.row.get(_PLANS[id_]):
            await self._mark_reply(plan.reply, is_set=False)
        await mailbox.row.even_if_closed.delete(_PLANS[id_])
        return max(await mailbox.row.keys(PLACES.under(id_).under("i").under(DRAFTS)), default=None)

    async def send_now(self, mailbox: Mailbox[Manage], message: MailboxMessage) -> None:
        """Let the job send a scheduled message at once. Raises NotScheduled."""
        await self._common.jobs.expect_change(LATER, mailbox.name)
        with suppress(AlreadySent):
            await self._change_waiting(mailbox, message.entry.id, send_at=0.0)
        await self._common.jobs.schedule(LATER, mailbox.name)

    @retry_on_conflict
    async def _change_waiting(self, mailbox: Mailbox[Manage], id_: str, **fields: object) -> None:
        slot = await mailbox.row.read(_PLANS[id_])
        plan = slot.value
        if plan is None and await self._outbox.was_sent(mailbox.name, _token(id_)):
            raise AlreadySent
        if plan is not None and plan.claimed is not None:
            raise AlreadySent
        if plan is None or plan.end is not None:
            raise NotScheduled
        await mailbox.row.write(slot.replace(replace(plan, **fields)))

    # -- replies from a group's mailbox ----------------------------------------------------------

    async def follow_leaving_group(self, user: str) -> None:
        if await self._mailbox(user).row.has_any(_PLANS):
            await self._common.jobs.schedule(LATER, user)

    async def _show_reply(self, mailbox: Mailbox[Manage], id_: str, plan: _Plan) -> None:
        """Tell a group's members about a waiting reply, as long as its author may send as the group."""
        group = await self._outbox.shared_mailbox_for(mailbox.name, plan.sender)
        if not group:
            await self._mark_reply(plan.reply, is_set=False)
            return
        reply = plan.reply or await self._note_reply(mailbox, id_, group, plan.send_at)
        await self._mark_reply(reply, is_set=True)
        now = await mailbox.row.get(_PLANS[id_])
        if now is None or now.end is not None:  # It was canceled meanwhile.
            await self._mark_reply(reply, is_set=False)

    async def _note_reply(
        self, mailbox: Mailbox[Manage], id_: str, group: str, send_at: float
    ) -> _Reply | None:
        """Store in a plan what its message answers. Return None if it is no reply, or no longer waits."""
        with suppress(AlreadySent, NotScheduled, NoSuchMessage):
            for answered in (await _headers(mailbox, id_)).message_ids("in-reply-to", 1):
                reply = _Reply(group, answered, scheduled_reply_keyword(mailbox.name, send_at))
                await self._change_waiting(mailbox, id_, reply=reply)
                return reply
        return None

    async def _mark_reply(self, reply: _Reply | None, *, is_set: bool) -> None:
        if reply is not None:
            shared = self._mailbox(reply.group)
            await mark_scheduled_reply(shared, reply.message_id, reply.keyword, is_set=is_set)

    # -- when the cause has ended ----------------------------------------------------------------

    async def revoke(self, user: str) -> int:
        """Return all scheduled messages of a user to Drafts. Return their number."""
        return await self._end_all(user, REVOKED)

    async def follow_disabling(self, user: str) -> None:
        await self._end_all(user, DISABLED)

    async def follow_ended_delegation(self, user: str) -> None:
        """Return to Drafts what a user has scheduled from addresses that they can no longer use."""
        mailbox = self._mailbox(user)
        for each in [x async for x in mailbox.row.scan(_PLANS) if x.value.end is None]:
            try:
                await self._sending.checked_sender(user, each.value.sender)
            except InvalidMessage as error:
                await self._end(mailbox, each.key, message_of(error))
                await self._common.jobs.schedule(LATER, user)

    async def envelopes(self, user: str) -> list[tuple[str, tuple[str, ...], Bindings]]:
        """Return the id, the recipients and their bindings for each message that waits to be sent."""
        plans = [x async for x in self._mailbox(user).row.scan(_PLANS) if x.value.end is None]
        return [(each.key, each.value.recipients, each.value.bindings) for each in plans]

    async def end_for(self, user: str, id_: str, address: str) -> None:
        """Return a scheduled message to Drafts, because the owner of a recipient's address is gone."""
        await self._end(self._mailbox(user), id_, changed_hands(address))
        await self._common.jobs.schedule(LATER, user)

    async def count(self, user: str) -> int:
        """Return the number of a user's messages that wait to be sent."""
        return sum(each.end is None for each in await self._mailbox(user).row.values(_PLANS))

    async def consequences(self, action: Action) -> list[Consequence]:
        """Describe the scheduled messages that are not sent if a user is disabled or deleted."""
        if action.is_group:
            return []
        count = await self.count(action.name)
        text = trn(
            "{count} scheduled message is not sent.",
            "{count} scheduled messages are not sent.",
            count,
        )
        return (
            [Consequence("loss", "scheduled_mail", account_name(action.name), text)]
            if count
            else []
        )

    async def repair_restored(self, user: str) -> None:
        """Cancel all scheduled sends after a restore: each may have been sent or cancelled since then."""
        await self._end_all(user, _RESTORED)

    async def _end_all(self, user: str, reason: str) -> int:
        mailbox = self._mailbox(user)
        plans = [each async for each in mailbox.row.scan(_PLANS)]
        ended = [x.key for x in plans if x.value.end is None]
        for id_ in ended:
            await self._end(mailbox, id_, reason)
        if ended:
            await self._common.jobs.schedule(LATER, user)
        return len(ended)

    @retry_on_conflict
    async def _end(self, mailbox: Mailbox[Manage], id_: str, reason: str) -> None:
        slot = await mailbox.row.read(_PLANS[id_])
        if slot.value is not None and slot.value.end is None:
            ended = replace(slot.value, end=str(reason), end_wording=wording_of(reason))
            await mailbox.row.even_if_closed.mutate(slot.replace(ended))
            await self._mark_reply(ended.reply, is_set=False)

    # -- the job ---------------------------------------------------------------------------------

    async def send_due(self, user: str) -> float | None:
        """Send the messages whose time has come. Return the time of the next one.

        If one fails, the others are still sent, and the first error is raised.
        """
        mailbox = self._mailbox(user)
        waiting = {
            message.entry.id: message
            for folder in await waiting_folders(mailbox.row)
            if folder.purpose == "scheduled"
            async for message in mailbox.all(folder.id)
        }
        # A plan is written with its message and deleted after it, so the plans are read second.
        plans = {each.key: each.value async for each in mailbox.row.scan(_PLANS)}
        for id_, message in waiting.items():
            # It is from a backup, or was elsewhere at its time.
            if id_ not in plans and message.is_scheduled and DELETED not in message.flags:
                await self._to_drafts(mailbox, message)
        times: list[float] = []
        errors: list[PennCloudError] = []
        for id_, plan in sorted(plans.items(), key=lambda each: each[1].send_at):
            is_early = plan.end is None and plan.send_at > mailbox.row.now()
            # A message outside the folder keeps its plan, because the user can undo the move.
            if is_early and (id_ in waiting or await mailbox.references.has("inbox", id_)):
                times.append(plan.send_at)
                if id_ in waiting and DELETED not in waiting[id_].flags:
                    await self._show_reply(mailbox, id_, plan)
                else:
                    await self._mark_reply(plan.reply, is_set=False)
                continue
            if id_ not in waiting and await _is_in_scheduled(mailbox, id_):
                times.append(mailbox.row.now())  # It has arrived after the folder was read.
                continue
            try:
                if not await self._complete(mailbox, id_, waiting.get(id_)):
                    times.append(mailbox.row.now() + _REVOCATION_PAUSE_S)
            except Conflict:  # The user has just changed it.
                times.append(mailbox.row.now())
            except PennCloudError as error:
                errors.append(error)
        if errors:
            raise errors[0]
        return min(times, default=None)

    async def _complete(
        self, mailbox: Mailbox[Manage], id_: str, message: MailboxMessage | None
    ) -> bool:
        """Send a scheduled message or return it to Drafts, and delete its schedule record.

        Return False while the account's credentials are being revoked.
        """
        user, now = mailbox.name, mailbox.row.now()
        account = await find_unrevoked(self._common.table, user)
        if account is None:
            return False
        slot = await mailbox.row.read(_PLANS[id_])
        if (plan := slot.value) is None:
            return True
        if message is not None:
            if await self._outbox.was_sent(user, _token(id_)):
                await mailbox.editor.delete(message.folder, [message.uid])
            elif plan.end is not None:
                if plan.end and not account.disabled:
                    await self._tell(user, message.entry, plan)
                await self._to_drafts(mailbox, message)
            elif account.disabled or account.has_lapsed(now):
                return await self._fail(mailbox, message, DISABLED)
            elif plan.revocation != await revocation_id(self._common.table, user):
                return await self._fail(mailbox, message, REVOKED)
            elif plan.claimed is not None and plan.claimed < now - _CLAIM_S:
                return await self._fail(mailbox, message, _UNCONFIRMED)
            elif ended := await self._ended_recipients(plan, message):
                return await self._fail(mailbox, message, changed_hands(min(ended)))
            elif (kept := await _if_kept(mailbox, message)) is not None:
                claimed = replace(plan, claimed=plan.claimed or now)
                await mailbox.row.write([kept, *slot.replace(claimed)])
                try:
                    await self._send(mailbox, id_, plan)
                except REFUSALS as error:
                    return await self._fail(mailbox, message, message_of(error))
                await mailbox.editor.delete(message.folder, [message.uid])
        await self._mark_reply(plan.reply, is_set=False)
        await mailbox.row.even_if_closed.delete(_PLANS[id_])
        return True

    async def _ended_recipients(self, plan: _Plan, message: MailboxMessage) -> set[str]:
        made_s = message.entry.added or 0.0
        return await self._common.references.ended(plan.recipients, plan.bindings, made_s)

    async def _fail(self, mailbox: Mailbox[Manage], message: MailboxMessage, reason: str) -> bool:
        await self._end(mailbox, message.entry.id, reason)
        return await self._complete(mailbox, message.entry.id, message)

    async def _send(self, mailbox: Mailbox[Manage], id_: str, plan: _Plan) -> None:
        def write(_: str) -> AsyncIterator[bytes]:
            return _as_sent(mailbox, id_)

        user = mailbox.name
        sender = await self._sending.checked_sender(user, plan.sender)
        recipients = tuple(map(parse_address, plan.recipients))
        with suppress(NoSuchMessage):  # The user has deleted it at the last moment.
            bcc = bcc_text(await _headers(mailbox, id_))
            submission = Submission(user, sender, recipients, write, bcc=bcc)
            await self._outbox.send(_token(id_), submission)

    async def _to_drafts(self, mailbox: Mailbox[Manage], message: MailboxMessage) -> None:
        rewrite = partial(_as_draft, mailbox.row.now())
        await mailbox.editor.move(message.folder, [message.uid], DRAFTS, rewrite=rewrite)
        traced = Traced(message.entry.id, message.entry.message_id)
        self._outbox.trace.record("canceled", traced, "", "Returned to Drafts", user=mailbox.name)

    async def _tell(self, user: str, entry: Entry, plan: _Plan) -> None:
        subject = entry.subject or tr("(no subject)")
        text = tr(
            "The cloud has stopped your scheduled message “{subject}” to {recipients}.\n\n"
            "The reason: {reason}.\n\nThe message is in your folder Drafts.\n",
            subject=subject,
            recipients=_some(plan.recipients),
            reason=plan.end_wording or plan.end,
        )
        address = self._common.renamed.address(user)
        await self._notices.send(
            address,
            tr("Not sent: {subject}", subject=subject),
            text,
            _token(entry.id),
            cause=MailCause((user,)),
        )


def _token(id_: str) -> str:
    return f"scheduled {id_}"


def _time_mark(user: str, token: str) -> str:
    return f"time-{sent_mark(user, token)}"


async def _headers(mailbox: Mailbox[Manage], id_: str) -> Headers:
    return parse_head(await mailbox.bodies.read_all(id_, HEAD_BYTES)).headers


def _some(addresses: Sequence[str]) -> str:
    return ", ".join(addresses[:5]) + (", …" if addresses[5:] else "")


async def _is_in_scheduled(mailbox: Mailbox[Manage], id_: str) -> bool:
    folders = {x.id for x in await waiting_folders(mailbox.row) if x.purpose == "scheduled"}
    return any(each in folders for _, each, _ in await mailbox.row.keys(PLACES.under(id_)))


async def _if_kept(mailbox: Mailbox[Manage], message: MailboxMessage) -> SubOperation | None:
    """Return a store condition that a message is unchanged, or None if it is gone or marked as deleted."""
    slot = await mailbox.row.read(MESSAGES[message.folder, message.uid])
    return None if slot.value is None or DELETED in slot.value[0] else slot.if_unchanged()


def _as_draft(now: float, flags: frozenset[str], entry: Entry) -> StoredMessage:
    return flags - {SCHEDULED} | {DRAFT}, replace(entry, date=now, first_date=entry.date)


async def _as_sent(mailbox: Mailbox[Manage], id_: str) -> AsyncIterator[bytes]:
    """Yield a message from `compose` with the current date, and without the `Bcc` header."""
    async with aclosing(mailbox.bodies.read(id_)) as pieces:
        head = b""
        async for piece in pieces:
            head += piece
            if b"\r\n\r\n" in head:
                break
        header, _, rest = head.partition(b"\r\n\r\n")
        others = select_fields(header + b"\r\n", frozenset({"date", "bcc"}), excluded=True)
        yield f"Date: {formatdate(mailbox.row.now())}\r\n".encode() + others + rest
        async for piece in pieces:
            yield piece
