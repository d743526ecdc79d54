"""Notifications about comments. Their keys are `files/comment/DOCUMENT/THREAD/COMMENT/KIND`.

Those of `documents.mentions` have the same kind as mentions in comments, and are checked here, too.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.notifications import Kind, Notification, shortened
from penncloud.services.base.rights import Edit
from penncloud.services.files.documents.access import Document, User, open_by_id
from penncloud.services.files.documents.comments.people import (
    READS_AT_ONCE,
    mentioned_names,
    present_users,
    readers_among,
)
from penncloud.services.files.documents.comments.rows import THREADS, Comment, Thread
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import FilesError
from penncloud.services.identity.rows import is_guest

COMMENTS: Final = Kind("comment", tr("Comments on your documents, and replies to your comments"))
MENTIONS: Final = Kind("comment_mention", tr("Mentions of you in documents and comments"))
MAX_NOTIFIED: Final = 100


async def notify(
    trees: Trees, document: Document[Edit], thread: Thread, comment: Comment
) -> list[str]:
    """Notify users, once, of a comment or a resolved thread. Return mentioned users who lack access."""
    common, author = trees.storage.common, comment.author
    mentioned = common.renamed.keys(mentioned_names(comment.text))
    named, writers = list(mentioned), []
    if not comment.is_edited:
        earlier = thread.events[: thread.events.index(comment)]
        writers = [each.author for each in earlier if not each.author.is_guest]
        named += [document.address.owner] if comment.text else []
        named += common.renamed.keys([x for each in earlier for x in mentioned_names(each.text)])
    names = list(dict.fromkeys([*mentioned, *(each.name for each in writers), *named]))
    present = await present_users(trees.table, names[:MAX_NOTIFIED]) - {author}
    users = sorted(each.name for each in present if each in writers or each.name in named)
    readers = await readers_among(trees, document.address, users)
    person: str
    if author.is_guest:
        actor, person = (
            "",
            tr("{name} (visitor)", name=author.name) if author.name else tr("A visitor"),
        )
    else:
        actor, person = author.name, (await common.people.get(author.name)).label

    async def add(user: str) -> None:
        kind = MENTIONS if user in mentioned else COMMENTS
        key = f"files/comment/{document.id}/{thread.id}/{comment.id}/{kind.name}"
        title, url = _title(kind, thread, comment, person), _url(document.address, thread)
        # The text is added when it is shown, so a deleted comment leaves no copy.
        await common.notifications.add(
            user, Notification(key=key, kind=kind.name, title=title, text="", url=url, actor=actor)
        )

    await gather_limited(READS_AT_ONCE, map(add, readers))
    return [each for each in users if each in mentioned and each not in readers]


def _title(kind: Kind, thread: Thread, comment: Comment, person: str) -> str:
    if kind is MENTIONS:
        return tr("{person} mentioned you in a comment", person=person)
    if comment == thread.resolution:
        return tr("{person} resolved a comment", person=person)
    if comment.id == thread.id:
        return tr("{person} commented on your document", person=person)
    return tr("{person} replied to a comment", person=person)


def _url(address: Address, thread: Thread) -> str:
    return f"/file/edit?id={address.id}#comment-{thread.id}"


def mentions_prefix(document_id: str) -> str:
    return f"files/mention/{document_id}/"


def mention_url(address: Address) -> str:
    return f"/file/edit?id={address.id}#mention"


async def current_comments(
    trees: Trees, user: str, stored: Sequence[Notification]
) -> list[Notification]:
    """Return the notifications whose comments the user can still read, with their current texts."""
    by_document = defaultdict(list)
    for each in stored:
        if each.kind in (COMMENTS.name, MENTIONS.name):
            by_document[each.key.split("/")[2]].append(each)
    reads = (_current_in(trees, user, *each) for each in by_document.items())
    found = await gather_limited(READS_AT_ONCE, reads) if by_document else []
    return [each for some in found for each in some]


async def _current_in(
    trees: Trees, user: str, document_id: str, stored: Sequence[Notification]
) -> list[Notification]:
    try:
        document = await open_by_id(trees, User(user), document_id)
    except FilesError:
        return []
    ids = sorted({each.key.split("/")[3] for each in stored})
    threads = filter(None, await document.row.get_many([THREADS[each] for each in ids]))
    events = {f"{thread.id}/{x.id}": (thread, x) for thread in threads for x in thread.events}
    found = []
    for each in stored:
        if each.key.startswith(mentions_prefix(document_id)):
            url = mention_url(document.address)
            found.append(shortened(replace(each, text=document.title, url=url)))
        elif event := events.get("/".join(each.key.split("/")[3:5])):
            thread, comment = event
            mentioned = trees.storage.common.renamed.keys(mentioned_names(comment.text))
            if each.kind == COMMENTS.name or user in mentioned:
                text = f"{document.title}: {comment.text or thread.comments[0].text}"
                guests = filter(is_guest, mentioned_names(text))
                for name, person in (await trees.storage.common.people.get_many(guests)).items():
                    text = text.replace(name, person.label)
                url = _url(document.address, thread)
                found.append(shortened(replace(each, text=text, url=url)))
    return found
