"""Templates: ordinary messages in the folder Templates, where Thunderbird keeps its own.

A template's name is its subject. It has no signature, because each message gets that of its sender. Whoever
can read a mailbox can use its templates, and whoever can edit it can change them.

Users also file real mail in this folder, so unread counts and conversations treat it like any other.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.rights import Edit, Read
from penncloud.services.formats.collation import name_order
from penncloud.services.mail.mailbox.cells import SEEN
from penncloud.services.mail.mailbox.folders import (
    TEMPLATES_NAME,
    Folder,
    FolderExists,
    templates_folder,
)
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage
from penncloud.services.mail.message import contents, html, mime, plain_text, reusable_text
from penncloud.services.mail.message.compose import MAX_SUBJECT_CHARS, OutgoingMessage, compose
from penncloud.services.mail.message.contents import Contents, Item
from penncloud.services.mail.message.headers import Headers
from penncloud.services.mail.sending.drafts import Drafts
from penncloud.services.mail.settings.signatures import Signature, read_with_signatures

# The newest templates of a mailbox that `list_templates` returns.
MAX_LISTED: Final = 200
_MAX_BYTES: Final = 64 * 1024 * 1024
_ID_PREFIX: Final = "<template-"


class UnusableTemplate(PennCloudError):
    """A message cannot serve as a template. The error says why."""


@frozen
class Template:
    """The subject, text and files that a template adds to a message.

    `html` is sanitised, and empty for plain text. It refers to `images` by their Content-IDs.
    """

    subject: str
    text: str
    html: str
    images: Sequence[Item]
    attachments: Sequence[Item]
    headers: Headers


async def list_templates(
    mailbox: Mailbox[Read], folders: Sequence[Folder]
) -> tuple[list[MailboxMessage], bool]:
    """Return the templates of a mailbox with these folders by name, and whether it has more."""
    folder = templates_folder(folders)
    if folder is None:
        return [], False
    messages, has_more = await mailbox.page(folder.id, limit=MAX_LISTED)
    order = name_order()
    existing = (each for each in messages if not each.is_deleted)
    return sorted(existing, key=lambda each: order(each.entry.subject)), has_more


async def known_signatures(*mailboxes: Mailbox[Read]) -> list[Signature]:
    """Return all signatures of these mailboxes, which are those to remove from a template."""
    found: list[Signature] = []
    for mailbox in {each.name: each for each in mailboxes}.values():
        _, signatures = await read_with_signatures(mailbox)
        found += [signatures.main, *signatures.by_address.values()]
    return found


async def read_template(
    mailbox: Mailbox[Read], folder_id: str, uid: int, signatures: Sequence[Signature] | None
) -> Template:
    """Read a message with `as_template`. Raises NoSuchEntry, NoSuchMessage, UnusableTemplate."""
    message = await mailbox.get(folder_id, uid)
    raw = await mailbox.bodies.read_all(message.entry.id, _MAX_BYTES)
    return await mailbox.environment.run_in_thread(
        lambda: as_template(contents.read(raw, mime.parse(raw), contents.Budget()), signatures)
    )


def as_template(message: Contents, signatures: Sequence[Signature] | None) -> Template:
    """Return the template that a parsed message is. With None, it keeps its signature.

    Raises UnusableTemplate.
    """
    if message.is_encrypted:
        raise UnusableTemplate(tr("this template is encrypted; use it in your mail app"))
    texts = [each.text(html.MAX_HTML_CHARS) for each in message.formatted]
    is_cut = message.is_cut or any(was_cut for _, was_cut in texts)
    if message.has_html:
        sources = [
            text if item.is_html else plain_text.to_html(text)
            for item, (text, _) in zip(message.formatted, texts, strict=True)
        ]
        if signatures is not None:
            sources = list(map(reusable_text.without_marked_signature, sources))
        body, has_lost_end = html.clean(sources)
        body = body.strip()
        text = plain_text.from_html(body)
        is_cut = is_cut or has_lost_end
    else:
        text, body = "\n".join(text for text, _ in texts), ""
    if signatures is not None:
        text, body = _without_signature(text, body, signatures)
    if is_cut:
        raise UnusableTemplate(tr("This message is too long to be edited here."))
    shown = html.embedded_images(body)
    # The logo of a removed signature is no attachment.
    embedded = set[str]().union(*(html.embedded_images(source) for source, _ in texts))
    return Template(
        subject=message.headers.text("subject")[:MAX_SUBJECT_CHARS],
        text=text,
        html=body,
        images=[each for each in message.attachments if each.part.content_id in shown],
        attachments=[each for each in message.attachments if each.part.content_id not in embedded],
        headers=message.headers,
    )


def own_text(text: str, body: str, kind: str, signatures: Sequence[Signature]) -> tuple[str, str]:
    """Return the text and HTML of a draft without its signature and the message that it quotes.

    `kind` is "new", "reply" or "forward". `body` is HTML, or empty. Raises UnusableTemplate.
    """
    body, is_cut = html.clean([body])
    if is_cut:
        raise UnusableTemplate(tr("the text of the message is too long"))
    if kind != "new":
        text = reusable_text.text_without_quotation(text)
        body = reusable_text.html_without_quotation(body, is_reply=kind == "reply")
    return _without_signature(text, body, signatures)


def _without_signature(text: str, body: str, signatures: Sequence[Signature]) -> tuple[str, str]:
    if not body:
        return reusable_text.text_without_signature(text, (x.text for x in signatures)), ""
    body = reusable_text.html_without_signature(body, (each.html for each in signatures))
    return plain_text.from_html(body), body


def template_id(key: str, domain: str) -> str:
    """Return a Message-ID for a template. Saving with the same `key` again replaces that template."""
    return f"{_ID_PREFIX}{hashlib.sha256(key.encode()).hexdigest()[:32]}@{domain}>"


def is_written_as_template(message: MailboxMessage, headers: Headers) -> bool:
    """Whether PennCloud or Thunderbird saved a message as a template. An edit must not replace real mail."""
    if message.entry.return_path is not None:
        return False
    is_ours = headers.text("message-id").startswith(_ID_PREFIX)
    return is_ours or headers.raw("x-mozilla-draft-info") is not None


async def has_template(mailbox: Mailbox[Read], message_id: str) -> bool:
    folder = await _find_folder(mailbox)
    return folder is not None and bool(await mailbox.find(folder.id, message_id))


async def save_template(drafts: Drafts, mailbox: Mailbox[Edit], message: OutgoingMessage) -> None:
    """Store a message as a template, in place of an earlier one with its Message-ID.

    It belongs to no conversation, and is read. Raises UnusableTemplate, BadFolder and the errors of
    `Drafts.save`.
    """
    if not message.subject.strip():
        raise UnusableTemplate(tr("a template needs a subject, which is also its name"))
    folder = await _folder_for_saving(mailbox)
    alone = evolve(message, in_reply_to="", references=(), forwarded="")
    content = compose(alone, mailbox.environment.entropy(12).hex())
    async with mailbox.storing(drafts.limited(mailbox.name, content)) as new_entry:
        await mailbox.editor.replace(folder.id, evolve(new_entry, flags=frozenset({SEEN})))


async def delete_replaced(mailbox: Mailbox[Edit], folder_id: str, uid: int) -> bool:
    """Delete the template that an edit began with. Return False if it was changed or deleted meanwhile."""
    folder = await _find_folder(mailbox)
    if folder is None or folder.id != folder_id:
        return False
    found = await mailbox.get_many(folder_id, [uid])
    await mailbox.editor.delete(folder_id, [uid])
    return any(not each.is_deleted for each in found)


async def _find_folder(mailbox: Mailbox[Read]) -> Folder | None:
    return templates_folder(each.folder for each in await mailbox.folders())


async def _folder_for_saving(mailbox: Mailbox[Edit]) -> Folder:
    if folder := await _find_folder(mailbox):
        return folder
    with suppress(FolderExists):
        return await mailbox.folder_list.create(TEMPLATES_NAME)
    # Another request has just created it.
    return await _find_folder(mailbox) or await mailbox.folder_list.create(TEMPLATES_NAME)
