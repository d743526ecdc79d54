"""Assigns a conversation in a shared mailbox to one of the users who work in it.

An assignment is a label, `@NAME`. So lists, the search, the export and mail clients show it like any other,
and the view of the label lists a user's conversations.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.notifications import Notification
from penncloud.services.base.rights import Edit
from penncloud.services.common import Common
from penncloud.services.mail.mailbox.cells import THREADS
from penncloud.services.mail.mailbox.labels import (
    COLOURS,
    MAX_LABEL_CHARS,
    MAX_LABELS,
    Label,
    labels_among,
)
from penncloud.services.mail.mailbox.mailbox import MailboxMessage
from penncloud.services.mail.notifications import TEAMWORK, teamwork_key
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess

_ASSIGNED_TO: Final = "assigned-to-"


class BadAssignment(PennCloudError):
    """The conversation cannot be assigned. The message says why."""


def assignee_of(conversation: Iterable[MailboxMessage]) -> str:
    """Return the user to whom the messages of a conversation are assigned, or ""."""
    keywords = {
        flag.lower() for each in conversation for flag in each.flags if _is_assignment(flag)
    }
    return min(keywords, default="").removeprefix(_ASSIGNED_TO)


async def assign(common: Common, access: MailboxAccess, message: MailboxMessage, user: str) -> None:
    """Assign a message's conversation to `user`, or unassign it if `user` is "". Raises BadAssignment."""
    mailbox, thread = access.require(Edit), message.entry.thread
    keywords = {await _label_for(common, access, user)} if user else set()
    by_folder: dict[str, list[int]] = {}
    for folder_id, uid in await mailbox.row.keys(THREADS.under(thread)):
        by_folder.setdefault(folder_id, []).append(uid)

    def change(flags: frozenset[str]) -> frozenset[str]:
        return frozenset(each for each in flags if not _is_assignment(each)) | keywords

    for folder_id, uids in by_folder.items():
        await mailbox.editor.change_flags(folder_id, uids, change)
    key, former = teamwork_key(access.owner, thread), assignee_of([message])
    if former not in ("", user) and await common.accounts.exists(former):
        await common.notifications.withdraw(former, key)
    if user not in ("", access.user, former):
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


async def _label_for(common: Common, access: MailboxAccess, user: str) -> str:
    """Create the label of an assignee if it is missing, and return its keyword."""
    if user not in await access.editors():
        raise BadAssignment(
            tr("{name} cannot answer mail in this mailbox", name=account_name(user))
        )
    mailbox, keyword = access.require(Edit), _ASSIGNED_TO + user
    name = f"@{common.renamed.username(user)}"[:MAX_LABEL_CHARS]
    await mailbox.label_list.include([Label(keyword, name, sum(user.encode()) % COLOURS)])
    if not labels_among(await mailbox.labels(), [keyword]):
        raise BadAssignment(tr("a mailbox can have at most {limit} labels", limit=MAX_LABELS))
    return keyword


def _is_assignment(flag: str) -> bool:
    return flag.lower().startswith(_ASSIGNED_TO)
