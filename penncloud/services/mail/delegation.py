"""Lets a user give a colleague (a *delegate*) access to their mailbox until a date.

The cell `DELEGATES` in the owner's mailbox is the grant. `find_delegate` checks it and both accounts at each
use, so access does not depend on the job `DELEGATION`. The job completes what a crash has interrupted,
removes expired grants, and returns the `withheld` mail when no delegate is left.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import aclosing, suppress
from typing import Final

from attrs import evolve, frozen
from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.access_rules import AccessRule, Difference
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.legacy import NEW_FORMATS
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import Record
from penncloud.services.base.revocable import Revocable, revocable_key
from penncloud.services.base.rights import Manage
from penncloud.services.common import Common
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.quotas import add_to_used
from penncloud.services.mail.later.scheduling import Scheduling
from penncloud.services.mail.mailbox.cells import MAILBOX_ROWS, SHARED
from penncloud.services.mail.mailbox.delegates import (
    DELEGATE_ACTIONS,
    DELEGATES,
    Delegate,
    DelegateAction,
)
from penncloud.services.mail.mailbox.folders import INBOX, purpose_of
from penncloud.services.mail.mailbox.mailbox import (
    Mailbox,
    MailboxMessage,
    NoSuchEntry,
    OpenMailbox,
)
from penncloud.services.mail.mailbox.row import LATER, MAX_AHEAD_S, MailboxClosed, waiting_folders
from penncloud.services.mail.mailbox.subscriptions import UNSUBSCRIBED
from penncloud.services.mail.mailbox.withheld import (
    PIECES,
    WITHHELD,
    WithheldMessage,
    may_be_private,
    read_withheld,
)
from penncloud.services.mail.notifications import TEAMWORK, teamwork_key
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.store.table import Conflict, Unavailable

DELEGATION: Final = JobKind(
    "mail-delegation",
    "Removes expired delegates of a mailbox, and returns the mail that was withheld from them.",
    is_per_owner=True,
)
MAX_DELEGATES: Final = 10
KEEP_ACTIONS_DAYS: Final = 90
PAGE: Final = "/mail/delegates"
_KIND: Final = "mail_delegates"  # of `Revocable`
_DAY_S: Final = 86_400.0
_MAX_SEARCHES: Final = 20
# In a mailbox with more messages, the job searches for private mail, so that the request need not wait.
MAX_SEARCHED_AT_ONCE: Final = 200
_SHOWN_PIECES: Final = 4


class BadDelegation(PennCloudError):
    """The user or the date cannot be chosen. The message says why."""


@frozen
class Delegation:
    """Adds and removes the delegates of users' mailboxes. Every method raises Unavailable."""

    _common: Common
    _mailbox: OpenMailbox
    _scheduling: Scheduling

    async def delegates(self, owner: str) -> list[Delegate]:
        row = self._mailbox(owner).row
        return [each for each in await row.get(DELEGATES) or () if each.until > row.now()]

    async def actions(
        self, owner: str, before: int | None, limit: int
    ) -> tuple[list[DelegateAction], int | None]:
        """Return a page of what delegates have done, the latest first, and the `before` of the next page."""
        row = self._mailbox(owner).row
        page = await row.page(DELEGATE_ACTIONS.before(before), limit, reverse=True)
        return page.values(), page[-1].key if page.more else None

    async def grant(self, owner: str, user: str, until: float, requester: Requester) -> Delegate:
        """Add a delegate, or change the end. Raises BadDelegation, UpgradePending, AccessChanged.

        Access to a large mailbox begins later, when the job has withheld the private mail.
        """
        common, mailbox = self._common, self._mailbox(owner)
        await common.migrations.require_finalized(NEW_FORMATS)
        new = await self._checked(owner, user, until)
        await _check_scheduled(mailbox)

        def add(old: list[Delegate]) -> list[Delegate]:
            others = [each for each in old if each.user != user]
            if len(others) >= MAX_DELEGATES:
                raise BadDelegation(
                    tr("you can have at most {limit} delegates", limit=MAX_DELEGATES)
                )
            same = (x for x in old if x.identity == new.identity and x.until > new.since)
            return [*others, replace(next(same, new), until=until)]

        await common.jobs.expect_change(DELEGATION, owner)
        await self._mailbox(user).row.write([SHARED[owner].mark()])
        await self._change(mailbox, add)
        try:  # A revocation of the requester's credentials may have missed the new delegate.
            await account_for(common.table, owner, requester)
        except PennCloudError:
            await self._end(owner, lambda each: each.user == user)
            raise
        await common.audit.record(owner, "delegate mail", f"{owner} to {user}")
        title = tr("{name} can read and answer your mail", name=account_name(user))
        await common.credential_issuer.announce(owner, title, PAGE)
        if sum(each.messages for each in await mailbox.folders()) <= MAX_SEARCHED_AT_ONCE:
            await self._admit(mailbox)
        await common.jobs.schedule(DELEGATION, owner)
        return next((each for each in await self.delegates(owner) if each.user == user), new)

    async def _checked(self, owner: str, user: str, until: float) -> Delegate:
        now, account = self._common.environment.now(), await self._common.accounts.get(user)
        if account is None or account.is_suspended(now):
            raise BadDelegation(tr("there is no active user {name}", name=account_name(user)))
        if user == owner:
            raise BadDelegation(tr("you cannot be your own delegate"))
        if not now < until <= now + MAX_AHEAD_S + _DAY_S:
            raise BadDelegation(tr("choose a last day between today and a year from now"))
        return Delegate(account.identity, max(now, account.created), until)

    async def _tell_delegate(self, owner: str, delegate: Delegate) -> None:
        notification = Notification(
            key=teamwork_key(owner, f"delegated/{int(delegate.since)}"),
            kind=TEAMWORK.name,
            title=tr("You can read and answer the mail of {name}", name=account_name(owner)),
            text="",
            url=f"/mail/@{self._common.renamed.username(owner)}",
            actor=owner,
        )
        # That of an earlier delegation was only hidden, and would be shown again.
        await self._common.notifications.withdraw(delegate.user, teamwork_key(owner, "delegated"))
        await self._common.notifications.add(delegate.user, notification)

    # -- the end of access -------------------------------------------------------------------------

    async def remove(self, owner: str, user: str) -> bool:
        """End the access of a user. Return whether they were a delegate."""
        if not await self._end(owner, lambda each: each.user == user):
            return False
        await self._common.audit.record(owner, "stop delegating mail", f"{owner} to {user}")
        await self._return_withheld(self._mailbox(owner))
        return True

    async def revocable(self, owner: str) -> list[Revocable]:
        return [
            Revocable(_KIND, x.user, tr("Mail delegate {name}", name=account_name(x.user)), PAGE)
            for x in await self.delegates(owner)
        ]

    async def revoke(self, owner: str, kept: Collection[str]) -> int:
        """Remove the delegates that are not `kept`, because an intruder may have added them."""
        return await self._end(owner, lambda each: revocable_key(_KIND, each.user) not in kept)

    async def end_all_of(self, user: str) -> None:
        """End the access of a user to the mail of others, and that of others to the user's mail."""
        mailbox = self._mailbox(user)
        for owner in await mailbox.row.keys(SHARED):
            await self._end(owner, lambda each: each.user == user)
        await self._end(user, lambda _: True)
        with suppress(MailboxClosed):
            await self._return_withheld(mailbox)

    async def consequences(self, action: Action) -> list[Consequence]:
        """Describe the delegations that end if a user is disabled or deleted."""
        if action.is_group:
            return []
        user = action.name
        ended = [(user, each.user) for each in await self.delegates(user)]
        for owner in await self._mailbox(user).row.keys(SHARED):
            ended += [(owner, user) for each in await self.delegates(owner) if each.user == user]
        return [_lost_access(owner, delegate) for owner, delegate in ended]

    async def _end(self, owner: str, is_ended: Callable[[Delegate], bool]) -> int:
        mailbox = self._mailbox(owner)
        ended = list(filter(is_ended, await mailbox.row.get(DELEGATES) or ()))
        if not ended:
            return 0
        with suppress(MailboxClosed):
            await self._change(mailbox, lambda old: [each for each in old if not is_ended(each)])
        await self._common.jobs.schedule(DELEGATION, owner)
        for each in ended:
            await self._scheduling.follow_ended_delegation(each.user)
            row = self._mailbox(each.user).row.even_if_closed
            await row.mutate([SHARED[owner].delete(), UNSUBSCRIBED[owner].delete()])
        return len(ended)

    @retry_on_conflict
    async def _change(
        self, mailbox: Mailbox[Manage], change: Callable[[list[Delegate]], list[Delegate]]
    ) -> None:
        # An empty list stays, so that no condition on the cell holds again after a change.
        slot = await mailbox.row.read(DELEGATES)
        await mailbox.row.write(slot.replace(change(slot.value or [])))

    # -- the job -----------------------------------------------------------------------------------

    async def run_job(self, owner: str) -> float | None:
        mailbox = self._mailbox(owner)
        if await mailbox.row.get(DELEGATES) is None or not await mailbox.row.is_in_use():
            return None
        now = mailbox.row.now()
        await self._end(owner, lambda each: each.until <= now)
        await self._admit(mailbox)
        await self._return_withheld(mailbox)
        has_actions = await _delete_old_actions(mailbox)
        ends = [each.until for each in await mailbox.row.get(DELEGATES) or ()]
        return min([*ends, now + _DAY_S]) if ends or has_actions else None

    # -- private mail ------------------------------------------------------------------------------

    async def withheld(self, owner: str, after: str, limit: int) -> list[WithheldMessage]:
        """Return a page of the owner's withheld messages, which begins after an id."""
        return (await self._mailbox(owner).row.page(WITHHELD.after(after or None), limit)).values()

    async def read_withheld(self, owner: str, id_: str) -> tuple[WithheldMessage, bytes]:
        """Return a withheld message with the beginning of its content. Raises NoSuchEntry."""
        row = self._mailbox(owner).row
        message = await row.get(WITHHELD[id_])
        if message is None:
            raise NoSuchEntry(tr("this message has been deleted"))
        return message, b"".join((await row.page(PIECES.under(id_), _SHOWN_PIECES)).values())

    async def _admit(self, mailbox: Mailbox[Manage]) -> None:
        """Give access to the new delegates and tell them, after the private mail has been withheld."""
        waiting = [x for x in await mailbox.row.get(DELEGATES) or () if not x.is_ready]
        if not waiting:
            return
        await _withhold_all(mailbox)
        await self._change(
            mailbox, lambda old: [replace(x, is_ready=True) if x in waiting else x for x in old]
        )
        for each in waiting:
            await self._tell_delegate(mailbox.name, each)

    async def follow_transfer(self, owner: str) -> None:
        """Withhold the private messages among those that an owner has inherited."""
        if await self.delegates(owner):
            await _withhold_all(self._mailbox(owner))

    async def _return_withheld(self, mailbox: Mailbox[Manage]) -> None:
        delegates = await mailbox.row.read(DELEGATES)
        if delegates.value != []:
            return
        async for each in mailbox.row.scan(WITHHELD):
            await _put_back(mailbox, each)
        with suppress(Conflict):  # A new delegate has been added.
            async for piece in mailbox.row.scan(PIECES, max_value=0):
                unused = WITHHELD[piece.key[0]].if_missing()
                await mailbox.row.write([delegates.if_unchanged(), unused, piece.delete()])


def _lost_access(owner: str, delegate: str) -> Consequence:
    text = tr(
        "{delegate} can no longer read and answer the mail of {name}.",
        delegate=account_name(delegate),
        name=account_name(owner),
    )
    return Consequence("loss", "delegate", f"{account_name(owner)}/{account_name(delegate)}", text)


async def _withhold_all(mailbox: Mailbox[Manage]) -> None:
    """Withhold the private messages in all folders, also those that are being moved between them."""
    searched: dict[str, int] = {}
    for _ in range(_MAX_SEARCHES):
        folders = [x for x in await mailbox.folders() if x.last_uid > searched.get(x.folder.id, 0)]
        if not folders:
            return
        for status in folders:
            id_ = status.folder.id
            async for message in mailbox.all(id_, searched.get(id_, 0) + 1):
                if may_be_private(message.entry, mailbox.row.now()):
                    with suppress(NoSuchMessage):
                        await _withhold_if_private(mailbox, message)
            searched[id_] = status.last_uid
    raise Unavailable("the mailbox keeps changing")


async def _withhold_if_private(mailbox: Mailbox[Manage], message: MailboxMessage) -> None:
    entry, withholding = message.entry, mailbox.additions.withholding
    if not await withholding.is_private(entry.id):
        return
    withheld = WithheldMessage(message.folder, sorted(message.flags), entry)
    stored = await withholding.store(withheld, f"{message.folder}/{message.uid}")
    await mailbox.editor.take_out(message.folder, message.uid, stored, *add_to_used(entry.size))


async def _check_scheduled(mailbox: Mailbox[Manage]) -> None:
    """Raise BadDelegation if a scheduled message would be withheld, and thus not be sent."""
    for folder in await waiting_folders(mailbox.row):
        if folder.purpose != "scheduled":
            continue
        async for each in mailbox.all(folder.id):
            with suppress(NoSuchMessage):
                if await mailbox.additions.withholding.is_private(each.entry.id):
                    raise BadDelegation(
                        tr(
                            "your scheduled message “{subject}” has a private link."
                            " Send or cancel it first",
                            subject=each.entry.subject,
                        )
                    )


async def _put_back(mailbox: Mailbox[Manage], record: Record[str, WithheldMessage]) -> None:
    message, entry = record.value, record.value.entry
    folders = {x.folder.id for x in await mailbox.folders() if x.folder.is_selectable}
    async with (
        aclosing(read_withheld(mailbox.row, record.key)) as content,
        mailbox.storing(content, entry.reference) as stored,
    ):
        new = evolve(
            stored,
            token=f"withheld-{record.key}",
            summary=evolve(stored.summary, is_external=entry.is_external),
            return_path=entry.return_path,
            flags=frozenset(message.flags),
            date=entry.first_date or entry.date,
            junk_reason=entry.junk_reason,
            delivered_to={mailbox.name: entry.delivered_to},
            original=entry,
        )
        folder_id = message.folder if message.folder in folders else INBOX
        removal = *record.replace(None), *add_to_used(-entry.size)
        if await mailbox.additions.add(folder_id, new, *removal) is None:
            await mailbox.references.release_unused(entry.reference, new.id)
    if purpose_of(folder_id):  # Its time may have come.
        await mailbox.row.jobs.schedule(LATER, mailbox.name)


async def _delete_old_actions(mailbox: Mailbox[Manage]) -> bool:
    """Delete the expired part of the log. Return whether some of it is left."""
    row = mailbox.row
    async for each in row.scan(DELEGATE_ACTIONS):
        if each.value.time > row.now() - KEEP_ACTIONS_DAYS * _DAY_S:
            return True
        await row.even_if_closed.delete(each.column)
    return False


async def _restored(cell: Difference[Sequence[Delegate]]) -> list[Delegate]:
    """Restore only the delegates who still have access, with the earlier of the two ends."""
    ends = {each.identity: each.until for each in cell.present or ()}
    restored = []
    for each in cell.saved:
        until, name = ends.get(each.identity, 0.0), f"{cell.owner}/{each.user}"
        if until >= each.until or each.until <= cell.comparison.now:
            restored.append(each)
            continue
        text = f"The access of {each.user} to the mail of {cell.owner} is not extended or renewed."
        if not cell.comparison.keeps_closed("delegate", name, text, each.user):
            restored.append(each)
        elif until:
            restored.append(replace(each, until=until))
    return restored


ACCESS_RULE: Final = AccessRule(MAILBOX_ROWS, "folders/delegates", _restored)
