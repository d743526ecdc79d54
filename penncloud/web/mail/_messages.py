"""Parses messages of a mailbox, and converts their text for display."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import wraps
from io import BytesIO
from typing import Any
from urllib.parse import quote as quote_url
from weakref import WeakKeyDictionary
from zipfile import ZipFile, ZipInfo

from attrs import define, evolve, frozen
from markupsafe import escape
from twisted.internet.defer import DeferredSemaphore

from penncloud.platform.i18n import tr, trc
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.base.rights import Read
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.links import linked_html
from penncloud.services.formats.media_types import media_type
from penncloud.services.formats.zip_format import safe_name
from penncloud.services.mail.conversations.copies import contains, group_copies
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.mailbox.former_places import present_place
from penncloud.services.mail.mailbox.mailbox import Mailbox, MailboxMessage, NoSuchEntry
from penncloud.services.mail.message import contents, html, mime, plain_text
from penncloud.services.mail.message.contents import Budget, Contents, Item
from penncloud.services.mail.message.headers import Headers, parse_date
from penncloud.services.mail.message.invitation import Invitation, calendar_text, parse_invitation
from penncloud.services.mail.message.quotations import attribution_lines
from penncloud.services.mail.sending.templates import Template, read_template
from penncloud.services.mail.settings.signatures import Signature
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.files import icon as file_icon
from penncloud.web.mail._layout import MailPages
from penncloud.web.mail._places import place_of

# Messages that are read and parsed at the same time, and bytes that are read of each.
_CONCURRENT_PARSERS = 3
MAX_PARSED_BYTES = 64 * 1024 * 1024
# Characters of text that a page shows.
MAX_TEXT_CHARS = 500_000
# Dates that ZIP archives can contain, 1980 to 2107, in Unix seconds.
_ZIP_DATES = (315_532_800, 4_354_819_199)
# Later dates of attached messages are shown as they are written.
_LATEST_DATE_S = 2**32
# A line like "On 2 May 2026, Ada wrote:", in a language that `attribution_lines` does not know.
_INTRODUCTION = re.compile(r"(?=.*[0-9@]).{1,500}[:\uff1a]\s*+")
# Addresses of one header field.
_MAX_ADDRESSES = 100
_SHOW_QUOTE = tr("Show quoted text")
_PLAIN_STYLE = "white-space:pre-wrap;unicode-bidi:plaintext"

_Handler = Callable[..., Awaitable[bytes | None]]

# All pages and endpoints of a frontend share the limit of parsers.
_slots: WeakKeyDictionary[Cloud, DeferredSemaphore] = WeakKeyDictionary()


@frozen
class ParsedMessage:
    """A parsed message. `raw` is the stored message, which has no Return-Path field.

    `structure` has its parts as they are declared, and `contents` as they are shown.
    """

    message: MailboxMessage
    raw: bytes
    structure: mime.Structure
    subject: str
    addresses: Mapping[str, list[NamedAddress]]  # by the header's name in lower case
    contents: Contents

    def shown_parts(self) -> dict[int, Contents]:
        """Return the contents of the messages or parts enclosed in a mail, by MIME part number.

        The mail's own contents have the number -1.
        """
        enclosed = (pair for each in self.contents.walk() for pair in each.enclosed)
        return {-1: self.contents} | {item.part.number: inner for item, inner in enclosed}


@frozen
class Attachment:
    """An attachment as it is listed. `kind` is its icon."""

    number: int
    name: str
    size: int
    kind: str


@frozen
class MessageView:
    """What the page of a mail displays: its text, attachments, invitation and enclosed messages.

    `text` is empty if the page has a frame with HTML instead.

    `quote` is the quoted message at the end of the text. `attachments` do not include the images that the
    HTML contains. `has_remote_images` includes those of `enclosed`.
    """

    shows_html: bool
    html_size: int  # characters of the HTML and bytes of the images in it
    text: str
    quote: str
    is_cut: bool
    has_remote_images: bool
    attachments: list[Attachment]
    invitation: Invitation | None
    enclosed: list[EnclosedView]
    is_signed: bool
    is_encrypted: bool


@frozen
class EnclosedView:
    """An attachment that is shown below the text. Only messages have a subject, date and addresses."""

    number: int
    label: str
    subject: str
    date: str
    sent: float | None  # `date` in Unix seconds
    addresses: Mapping[str, list[NamedAddress]]
    view: MessageView


class MessageNotFound(WebError):
    """The folder does not contain this message."""

    def __init__(self) -> None:
        super().__init__(404, tr("This message has been moved or deleted."))


class Messages:
    """Reads and parses messages, a few at a time. Parsing runs in threads."""

    def __init__(self, cloud: Cloud) -> None:
        self._environment = cloud.environment
        self._mail = cloud.mail
        self._slots = _slots.setdefault(cloud, DeferredSemaphore(_CONCURRENT_PARSERS))

    async def find(self, mailbox: Mailbox[Read], folder_id: str, uid: int) -> MailboxMessage:
        """Return a message's entry in the mailbox. Raises MessageNotFound."""
        if uid > MAX_UID:
            raise MessageNotFound
        try:
            return await mailbox.get(folder_id, uid)
        except NoSuchEntry as error:
            raise MessageNotFound from error

    async def parse(self, message: MailboxMessage, raw: bytes) -> ParsedMessage:
        """Parse a message that is in no folder."""
        return await self._environment.run_in_thread(_parse, message, raw)

    async def open(self, mailbox: Mailbox[Read], folder_id: str, uid: int) -> ParsedMessage:
        """Read and parse a message. Raises MessageNotFound."""
        message = await self.find(mailbox, folder_id, uid)
        try:
            async with self._slots:
                raw = await self._mail.bodies.read_all(message.entry.id, MAX_PARSED_BYTES)
                return await self._environment.run_in_thread(_parse, message, raw)
        except NoSuchMessage as error:
            raise MessageNotFound from error

    async def template(
        self, mailbox: Mailbox[Read], folder_id: str, uid: int, signatures: Sequence[Signature]
    ) -> Template:
        """Read a message as a template. Raises MessageNotFound, UnusableTemplate."""
        if uid > MAX_UID:
            raise MessageNotFound
        try:
            async with self._slots:
                return await read_template(mailbox, folder_id, uid, signatures)
        except (NoSuchEntry, NoSuchMessage) as error:
            raise MessageNotFound from error

    async def without_copies(
        self, mailbox: Mailbox[Read], thread: Sequence[MailboxMessage], opened: ParsedMessage
    ) -> dict[MailboxMessage, list[MailboxMessage]]:
        """Deduplicate a thread: return the messages to show, in order, each with its hidden duplicates.

        The opened message is always shown. If it lacks some content of the sent copy, that copy is shown too.
        """
        shown: dict[MailboxMessage, list[MailboxMessage]] = {each: [] for each in thread}
        for group in group_copies(thread, opened.message):
            others = [each for each in group if each != opened.message]
            if opened.message in group and await self._contains(mailbox, opened, group[0]):
                shown[opened.message] = hidden = others
            else:
                shown[others[0]] = hidden = others[1:]
            for each in hidden:
                del shown[each]
        return shown

    async def _contains(
        self, mailbox: Mailbox[Read], copy: ParsedMessage, original: MailboxMessage
    ) -> bool:
        if copy.message.entry.id == original.entry.id:
            return True
        with suppress(MessageNotFound), skipping_lost():
            parsed = await self.open(mailbox, original.folder, original.uid)
            return await self._environment.run_in_thread(contains, copy.contents, parsed.contents)
        return False

    async def content(self, item: Item) -> bytes:
        """Return a part's decoded content."""
        return await self._environment.run_in_thread(item.content)

    async def archive(self, parsed: ParsedMessage) -> bytes:
        """Return a ZIP archive of the attachments in `MessageView`."""
        return await self._environment.run_in_thread(_archive, parsed)

    async def text(self, parsed: ParsedMessage) -> tuple[str, bool]:
        """Return the message's text, and whether it was cut. HTML is converted if there is no other text."""
        return await self._environment.run_in_thread(_text, parsed.contents, MAX_TEXT_CHARS)

    async def editable_html(self, parsed: ParsedMessage) -> str:
        """Return the message's text as HTML that users can edit and quote."""
        return await self._environment.run_in_thread(_editable_html, parsed)

    async def view(self, parsed: ParsedMessage, *, as_text: bool) -> MessageView:
        """Return the contents of the message's page. `as_text`: show text even if there is HTML."""
        return await self._environment.run_in_thread(_Viewer(as_text).view, parsed.contents)

    async def safe_html(self, shown: Contents, *, with_remote_images: bool) -> html.SafeHtml:
        """Return the text of a message, or of something enclosed in it, as sanitised HTML."""
        safe = await self._environment.run_in_thread(_safe_html, shown, with_remote_images)
        summary = html.QUOTE_SUMMARY.replace(_SHOW_QUOTE, escape(_SHOW_QUOTE))
        return evolve(safe, body=safe.body.replace(html.QUOTE_SUMMARY, summary))


class MessagePages(MailPages):
    """Base class of the pages that parse messages."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._messages = Messages(context.cloud)


async def moved_address(request: WebRequest, folder_id: str, uid: int) -> str | None:
    """Return the request's URL with the new folder and UID of a moved message, or None."""
    place = place_of(request)
    found = await present_place(place.access.mailbox.row, folder_id, uid)
    if found is None:
        return None
    path, mark, query = quote_url(request.uri, safe="/?&=%+").partition("?")
    rest = path.split("/")[place.url.count("/") + 3 :]
    return "/".join([place.url, *map(str, found), *rest]) + mark + query


def following_moves(handler: _Handler) -> _Handler:
    """Wrap a message's route so that it redirects if the message has been moved."""

    @wraps(handler)
    async def respond(request: WebRequest, folder_id: str, uid: int, **values: Any) -> bytes | None:
        try:
            return await handler(request, folder_id=folder_id, uid=uid, **values)
        except MessageNotFound:
            if address := await moved_address(request, folder_id, uid):
                return see_other(request, address)
            raise

    return respond


def _parse(message: MailboxMessage, raw: bytes) -> ParsedMessage:
    structure = mime.parse(raw)
    headers = structure.headers
    # The files of a draft stay as the user has attached them, also a winmail.dat.
    budget = Budget(copied_bytes=0) if message.folder == DRAFTS else Budget()
    found = contents.read(raw, structure, budget)
    return ParsedMessage(
        message=message,
        raw=raw,
        structure=structure,
        subject=headers.text("subject"),
        addresses=_addresses(headers),
        contents=found,
    )


def _addresses(headers: Headers) -> dict[str, list[NamedAddress]]:
    names = ("from", "sender", "reply-to", "to", "cc", "bcc")
    return {name: headers.addresses(name, _MAX_ADDRESSES) for name in names}


def _text(shown: Contents, remaining: int) -> tuple[str, bool]:
    texts: list[str] = []
    is_cut = False
    for item in shown.plain:
        text, was_cut = item.text(html.MAX_HTML_CHARS if item.is_html and remaining else remaining)
        if item.is_html:
            text = html.as_text(text)
        texts.append(text[:remaining])
        is_cut = is_cut or was_cut or len(text) > remaining
        remaining = max(0, remaining - len(text))
    return "\n".join(texts), is_cut


def _editable_html(parsed: ParsedMessage) -> str:
    sources: list[str] = []
    for item in parsed.contents.formatted:
        text = item.text(html.MAX_HTML_CHARS)[0]
        sources.append(text if item.is_html else plain_text.to_html(text))
    return html.clean(sources)[0].strip()


@define
class _Viewer:
    """Prepares a mail and the messages enclosed in it for display, within one limit on text length."""

    _as_text: bool
    _remaining_chars: int = MAX_TEXT_CHARS

    def view(self, shown: Contents) -> MessageView:
        shows_html = shown.has_html and not self._as_text
        sources = _html_sources(shown) if shows_html else []
        text, is_cut = ("", False) if shows_html else _text(shown, self._remaining_chars)
        self._remaining_chars = max(0, self._remaining_chars - len(text))
        text, quote = _split_quote(text)
        images = _embedded_images(shown, sources).values()
        embedded = [item.part.number for item in images]
        enclosed = [self._enclosed(item.part, inner) for item, inner in shown.enclosed]
        return MessageView(
            shows_html=shows_html,
            html_size=sum(map(len, sources)) + sum(item.size for item in images),
            text=text,
            quote=quote,
            is_cut=is_cut or shown.is_cut,
            has_remote_images=any(map(html.has_remote_images, sources))
            or any(each.view.has_remote_images for each in enclosed),
            attachments=[
                Attachment(
                    item.part.number,
                    item.part.download_name,
                    item.size,
                    file_icon(item.part.download_name, is_folder=False),
                )
                for item in shown.attachments
                if item.part.number not in embedded
            ],
            invitation=parse_invitation(calendar_text(shown)),
            enclosed=enclosed,
            is_signed=shown.is_signed,
            is_encrypted=shown.is_encrypted,
        )

    def _enclosed(self, part: mime.Part, inner: Contents) -> EnclosedView:
        headers = inner.headers
        is_report = part.content_type.startswith("message/")
        label = trc("noun", "Report") if is_report else part.download_name
        date = headers.text("date")[:100]
        sent = parse_date(date)
        return EnclosedView(
            number=part.number,
            label=tr("Attached message") if headers.fields else label,
            subject=headers.text("subject"),
            date=date,
            sent=sent if sent is not None and 0 <= sent <= _LATEST_DATE_S else None,
            addresses=_addresses(headers),
            view=self.view(inner),
        )


def _split_quote(text: str) -> tuple[str, str]:
    """Split the quoted message off the end of a reply, with the line "... wrote:" above it."""
    lines = text.rstrip().split("\n")
    start = len(lines)
    while start and (not lines[start - 1].strip() or lines[start - 1].startswith(">")):
        start -= 1
    if start == len(lines):
        return text, ""
    above = [each.strip() for each in lines[:start]]
    if count := attribution_lines(above):
        start -= count
    elif above and _INTRODUCTION.fullmatch(above[-1]):
        start -= 1
    reply = "\n".join(lines[:start])
    return (reply.rstrip(), "\n".join(lines[start:]).strip("\n")) if reply.strip() else (text, "")


def preview_type(part: mime.Part) -> str | None:
    """Return the content type with which browsers may show an attachment, or None. It cannot run scripts."""
    for content_type in (part.content_type, media_type(part.download_name)):
        if content_type in html.SHOWN_IMAGES:
            return content_type
    return None


def _archive(parsed: ParsedMessage) -> bytes:
    result = BytesIO()
    names: set[str] = set()
    date_s = min(max(_ZIP_DATES[0], parsed.message.entry.date), _ZIP_DATES[1])
    date = datetime.fromtimestamp(date_s, UTC).timetuple()[:6]
    with ZipFile(result, "w") as archive:
        listed = _Viewer(as_text=False).view(parsed.contents).attachments
        items = {item.part.number: item for item in parsed.contents.attachments}
        for each in listed:
            name = safe_name(each.name)
            while name.casefold() in names:
                name = f"{each.number + 1}-{name}"
            names.add(name.casefold())
            archive.writestr(ZipInfo(name, date), items[each.number].content())
    return result.getvalue()


def _safe_html(shown: Contents, with_remote_images: bool) -> html.SafeHtml:
    sources = _html_sources(shown)
    images = {
        content_id: (item.part.content_type, item.content())
        for content_id, item in _embedded_images(shown, sources).items()
    }
    return html.sanitise(sources, images, with_remote_images=with_remote_images)


def _embedded_images(shown: Contents, sources: list[str]) -> dict[str, Item]:
    """Return the images that are shown in the HTML, by Content-ID. Larger ones are only attachments."""
    wanted = set[str]().union(*map(html.embedded_images, sources))
    remaining_bytes = html.MAX_INLINE_BYTES
    found: dict[str, Item] = {}
    for item in shown.items:
        if item.part.content_id in wanted and item.part.content_type in html.SHOWN_IMAGES:
            size = item.size
            if size <= remaining_bytes:
                remaining_bytes -= size
                found.setdefault(item.part.content_id, item)
    return found


def _html_sources(shown: Contents) -> list[str]:
    """Return each body part of a mail as HTML, converting those that are plain text."""
    sources: list[str] = []
    for item in shown.formatted:
        text = item.text(html.MAX_HTML_CHARS)[0]
        if not item.is_html:
            text = f'<div style="{_PLAIN_STYLE}" dir="auto">{linked_html(text)}</div>'
        sources.append(text)
    return sources
