"""Accounts for a post that a list has accepted and does not send. Each function is idempotent."""

from __future__ import annotations

from contextlib import suppress

from attrs import evolve

from penncloud.platform.i18n import tr
from penncloud.services.base.mail_causes import MailCause, undelivered
from penncloud.services.cooperation import NoticeSender
from penncloud.services.formats.addresses import BadAddress
from penncloud.services.mail.delivery.local_delivery import LocalDelivery, RecipientsLeft
from penncloud.services.mail.lists.rows import MailingList, Post
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.folders import TRASH
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.compose import BadHeader
from penncloud.services.mail.message.summary import HEAD_BYTES, summarize
from penncloud.services.mail.queue.items import submission_id
from penncloud.services.mail.storage.bodies import NoSuchMessage


async def hand_to_moderators(found: MailingList, delivery: LocalDelivery, post: Post) -> None:
    """Put an expired post into the Trash of the list's moderators, and notify them."""
    moderators = await found.moderators()
    with suppress(NoSuchMessage, RecipientsLeft):
        await _put_into_trash(found, delivery, post, moderators)
    title = tr("A post to {list} was not sent in time", list=found.name)
    text = tr(
        "It is in your Trash. From {sender}: {subject}",
        sender=post.sender,
        subject=post.subject or tr("(no subject)"),
    )
    notification = undelivered(f"list-{found.name}-{post.id}", title, text, f"/mail/{TRASH}")
    for user in moderators:
        await found.common.notifications.add(user, notification)


async def _put_into_trash(
    found: MailingList, delivery: LocalDelivery, post: Post, users: list[str]
) -> None:
    bodies = delivery.bodies
    head = await bodies.read_all(post.id, HEAD_BYTES)
    summary = await found.common.environment.run_in_thread(summarize, head, post.size)
    token = f"expired-{submission_id(found.name, post.id)}"
    entry = NewEntry(token, post.id, evolve(summary, is_external=not post.own_author), "")
    await bodies.collect_later(post.id)  # A user who leaves meanwhile keeps an unused reference.
    for user in users:
        if not await bodies.share(post.id, found.reference, mailbox_reference("inbox", user)):
            return  # An earlier attempt has finished, and released the post.
    await delivery.deliver(users, entry, TRASH)


async def tell_author(found: MailingList, post: Post) -> None:
    """Tell the author that a post was discarded or has expired. An unproven address gets nothing."""
    author = post.own_author or post.verified_author
    if not author or post.reason == "restored":  # That post may have been sent before the restore.
        return
    if await found.has_author_left(post):
        return
    subject = post.subject or tr("(no subject)")
    if not post.has_expired:
        text = tr("A manager has declined your post “{subject}”.", subject=subject)
    elif post.copy:
        text = tr("Your post “{subject}” has not reached all subscribers.", subject=subject)
    else:
        text = tr(
            "Your post “{subject}” has waited for two weeks, and will not be sent.", subject=subject
        )
    title = tr("Your post to {list} was not sent", list=found.name)
    cause = MailCause(tuple(await found.moderators()), f"/account/groups/{found.name}/list")
    with suppress(BadAddress, BadHeader):
        await found.common.offered(NoticeSender).send(
            author, title, text, f"unsent {found.name} {post.id}", cause=cause
        )
