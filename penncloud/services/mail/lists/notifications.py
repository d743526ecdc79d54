"""Notifies a mailing list's managers of posts that are held for approval."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.notifications import (
    Kind,
    Notification,
    Settings,
    Source,
    SourceNotifications,
)
from penncloud.services.common import Common
from penncloud.services.cooperation import NoticeSender
from penncloud.services.mail.lists.rows import POSTS, HoldReason, MailingList, Post, find_list

HELD: Final = Kind("held_post", tr("Posts awaiting your approval"))
REASONS: Final[Mapping[HoldReason, str]] = {
    "not_allowed": tr("This sender may not post without approval."),
    "unproven": tr("The sender is not verified, and may be forged."),
    "not_addressed": tr("The list is not among the visible recipients."),
    "automatic": tr("It comes from an automated sender or another list."),
    "junk": tr("It looks like junk."),
    "too_many": tr("There have been unusually many posts."),
    "restored": tr("It is from a backup, and may have been sent already."),
}


def _key(name: str, post: Post) -> str:
    return f"lists/{name}/{post.id}"


async def clear_announcements(found: MailingList, post: Post) -> None:
    for user in await found.moderators():
        await found.common.notifications.clear(user, _key(found.name, post))


async def announce(found: MailingList, post: Post) -> None:
    """Notify the managers of a held post, and its author if that is a local user. This is idempotent."""
    key = _key(found.name, post)
    title = tr("A post to {list} is awaiting approval", list=found.name)
    # The reason is first, so that a long subject cannot push a warning out of sight.
    text = tr(
        "{warning} From {sender}: {subject}",
        warning=REASONS[post.reason or "not_allowed"],
        sender=post.sender,
        subject=post.subject or tr("(no subject)"),
    )
    url = f"/account/groups/{found.name}/list/held/{post.id}"
    for user in await found.moderators():
        await found.common.notifications.add(user, Notification(key, HELD.name, title, text, url))
    is_new = post.reason != "restored" and not post.is_announced
    if post.own_author and is_new and not await found.has_author_left(post):
        text = tr(
            "Your post “{subject}” will be sent once a manager approves it.", subject=post.subject
        )
        cause = MailCause(tuple(await found.moderators()), url)
        await found.common.offered(NoticeSender).send(
            post.own_author, title, text, key, cause=cause
        )


@frozen
class HeldPosts(Source):
    name = "lists"
    kinds = (HELD,)

    _common: Common

    async def current(
        self, user: str, stored: Sequence[Notification], settings: Settings
    ) -> SourceNotifications:
        held: set[str] = set()
        rows: list[bytes] = []
        for name in sorted({each.key.split("/")[1] for each in stored}):
            found = await find_list(self._common, name)
            if found and found.group.is_list and user in await found.moderators():
                posts = await found.row.values(POSTS)
                held.update(_key(name, each) for each in posts if each.stage == "held")
                rows.append(found.row.name)
        current = [each for each in stored if each.key in held]
        return SourceNotifications(current, len(current), rows)
