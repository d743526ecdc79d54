"""Assigns a conversation in a shared mailbox to one of the users who work in it.

An assignment is a label, `@NAME`. So lists, the search, the export and mail clients show it like any other,
and the view of the label lists a user's conversations. Its keyword has the user's identity, so that the next
owner of a name does not get them. It does not follow a message to another mailbox.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.notifications import Notification
from penncloud.services.base.records import Identity, name_of
from penncloud.services.base.rights import Edit
from penncloud.services.common import Common
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.profiles import former_member
from penncloud.services.mail.mailbox.cells import THREADS, MessageFlags
from penncloud.services.mail.mailbox.labels import (
    COLOURS,
    MAX_LABEL_CHARS,
    MAX_LABELS,
    BadLabel,
    Label,
    labels_among,
)
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.notifications import TEAMWORK, teamwork_key
from penncloud.services.mail.settings.mail_settings import MailSettings, change_settings
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess
from penncloud.services.mail.sharing.teamwork import ASSIGNED_TO, without_assignee


class BadAssignment(PennCloudError):
    """The conversation cannot be assigned. The message says why."""


def assignee_of(conversation: Iterable[MailboxMessage | MessageFlags]) -> Identity:
    """Return the user to whom the messages of a conversation are assigned, or ""."""
    keywords = {flag.lower() for each in conversation for flag in each.flags}
    assignment = min((each for each in keywords if each.startswith(ASSIGNED_TO)), default="")
    return Identity(assignment.removeprefix(ASSIGNED_TO))


async def assign(common: Common, access: MailboxAccess, message: MailboxMessage, user: str) -> None:
    """Assign a message's conversation to `user`, or unassign it if `user` is "". Raises BadAssignment."""
    mailbox, thread = access.require(Edit), message.entry.thread
    new = await find_identity(common.table, user)
    keywords = {await _label_for(common, access, new)} if user else set()
    if user:  # Delivery then gives replies the label of their conversation.
        await change_settings(mailbox, _with_assignments)
    by_folder: dict[str, list[int]] = {}
    for folder_id, uid in await mailbox.row.keys(THREADS.under(thread)):
        by_folder.setdefault(folder_id, []).append(uid)
    before: list[MessageFlags] = []  # Members' own replies lack the label.
    for folder_id, uids in by_folder.items():
        before += await mailbox.flags_of(folder_id, uids)
        await mailbox.editor.change_flags(folder_id, uids, lambda x: without_assignee(x) | keywords)
    key, former = teamwork_key(access.owner, thread), assignee_of(before)
    if former == new:
        return
    if former and await common.accounts.exists(name_of(former)):
        await common.notifications.withdraw(name_of(former), key)
    if user not in ("", access.user):
        key += f"/{int(mailbox.row.now())}"  # A cleared key does not notify again.
        place = "/mail" if user == access.owner else f"/mail/@{access.name}"
        notification = Notification(
            key=key,
            kind=TEAMWORK.name,
            title=tr("{name} assigned a conversation to you", name=account_name(access.user)),
            # The subject would stay in the user's data after their access has ended.
            text=common.renamed.address(access.owner),
            url=f"{place}/{message.folder}/{message.uid}",
            actor=access.user,
        )
        await common.notifications.add(user, notification)


def _with_assignments(settings: MailSettings) -> MailSettings:
    if settings.sorting.has_assigned:
        return settings
    return replace(settings, sorting=replace(settings.sorting, has_assigned=True))


async def _label_for(common: Common, access: MailboxAccess, assignee: Identity) -> str:
    """Create the label of an assignee if it is missing, and return its keyword."""
    user = name_of(assignee)
    if user not in await access.editors():
        raise BadAssignment(
            tr("{name} cannot answer mail in this mailbox", name=account_name(user))
        )
    mailbox, keyword = access.require(Edit), ASSIGNED_TO + assignee
    name = f"@{common.renamed.username(user)}"[:MAX_LABEL_CHARS]
    for each in await mailbox.labels():
        if each.name == name and each.keyword != keyword and each.keyword.startswith(ASSIGNED_TO):
            with suppress(BadLabel):  # The name has had several owners.
                await mailbox.label_list.change(each.keyword, former_member(name))
    await mailbox.label_list.include([Label(keyword, name, sum(user.encode()) % COLOURS)])
    if not labels_among(await mailbox.labels(), [keyword]):
        raise BadAssignment(tr("a mailbox can have at most {limit} labels", limit=MAX_LABELS))
    return keyword
