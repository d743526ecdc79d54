"""Mailbox pages: folders, and single messages with their conversation."""

from __future__ import annotations

import re
from collections.abc import Hashable, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from sys import getsizeof
from typing import Any
from urllib.parse import quote

from attrs import frozen

from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import RowCache, valid_until
from penncloud.services.base.rights import Manage
from penncloud.services.formats.addresses import NamedAddress, parse_address_list
from penncloud.services.mail.addresses.local_addresses import claimed_local_sender
from penncloud.services.mail.bulk_changes import select_view
from penncloud.services.mail.conversations.lists import Conversation, NotGroupedYet
from penncloud.services.mail.conversations.members import THREAD_NEIGHBOURS, thread_around
from penncloud.services.mail.mailbox.apart import NEWSLETTERS, NOTIFICATIONS, is_apart
from penncloud.services.mail.mailbox.cells import added_fields, is_unread, position_of
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX, JUNK, TRASH
from penncloud.services.mail.mailbox.labels import labels_among
from penncloud.services.mail.mailbox.listings import shown_overview
from penncloud.services.mail.mailbox.mailbox import FolderStatus, MailboxMessage, Overview
from penncloud.services.mail.mailbox.views import Position, is_view
from penncloud.services.mail.maintenance.cleanup import EXPIRE_DAYS
from penncloud.services.mail.message import mime
from penncloud.services.mail.message.summary import shown_snippet
from penncloud.services.mail.sending.templates import is_written_as_template
from penncloud.services.mail.settings.mail_settings import allows_images, set_allows_images
from penncloud.services.mail.storage.bodies import NoSuchMessage
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import parse_number
from penncloud.web.core.languages import reader
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._attachments import set_download_headers
from penncloud.web.mail._changes import MESSAGES_PER_PAGE
from penncloud.web.mail._correspondents import Correspondents
from penncloud.web.mail._frames import MAX_FILLING_BYTES, Frames
from penncloud.web.mail._invitations import review_event
from penncloud.web.mail._layout import known_rows
from penncloud.web.mail._messages import MessageNotFound, MessagePages, ParsedMessage, moved_address
from penncloud.web.mail._places import place_of
from penncloud.web.mail._printing import Printout, printed_messages
from penncloud.web.mail._recipient_names import recipient_names
from penncloud.web.mail._replies import offers_reply_to_all
from penncloud.web.mail._senders import answering_owner
from penncloud.web.mail._teamwork import teamwork_values
from penncloud.web.mail._template_filters import shown_messages
from penncloud.web.mail._thread_drafts import draft_url, latest_draft, message_to_answer
from penncloud.web.mail._views import ViewPages

# New messages in one response. More notifications at the same time would not be read.
_MAX_ANNOUNCED = 5
# Messages of a conversation on each side of the open one. A link leads to the next.
_SHOWN_NEIGHBOURS = THREAD_NEIGHBOURS - 1
# Unread messages of a conversation whose texts are loaded with it.
MAX_EXPANDED = 10
_KEPT_LISTS_BYTES = 16 * 1024 * 1024
# Memory for a folder with its counters and its link.
_FOLDER_BYTES = 1000
_POSITION = re.compile("[0-9a-f]{12}/[0-9a-f]{16}")


@frozen
class _Page:
    """One page of a mail list with `total` messages. Unless `is_complete` is set, some may be missing."""

    items: Sequence[MailboxMessage | Conversation]
    older: str
    total: int
    are_grouped: bool
    is_complete: bool = True


@frozen
class _Rows:
    """One rendered page of a mail list. `older` is the cursor of the next page."""

    count: int
    html: Sequence[str]
    older: str
    are_grouped: bool


class MailboxPages(MessagePages):
    """Routes for reading mail."""

    def __init__(self, context: WebContext) -> None:
        super().__init__(context)
        self._views = ViewPages(context)
        self._frames = Frames(context)
        self._lists: RowCache[Hashable, dict[str, Any]] = RowCache(
            "mailbox_pages",
            self._cloud.table,
            _KEPT_LISTS_BYTES,
            self._cloud.environment.now,
            _list_bytes,
        )

    async def folder(self, request: WebRequest, folder_id: str = INBOX) -> bytes:
        if is_view(folder_id):
            return await self._views.view(request, folder_id)
        before = request.query.text("before", "")
        if before and not _POSITION.fullmatch(before):
            raise WebError(400, tr("Invalid message position."))
        sent = request.query.text("sent", "")
        place = place_of(request)
        key = (
            request.login.name,
            place.owner,
            place.access.can_edit,
            folder_id,
            before,
            reader(),
        )
        listed = await self._lists.get(key, partial(self._list, request, folder_id, before))
        span = request.query.text("span", "")
        return self._context.page(
            request,
            "mail/list.html",
            **listed | {"place": place},
            before=before,
            known_rows=known_rows(request),
            moved_span=span if re.fullmatch("[0-9]+-[0-9]+", span) else "",
            sent=sent,
            template_outcome=request.query.text("template", ""),
            can_undo=bool(sent)
            and await self._cloud.mail.outbox.is_waiting(request.login.name, sent),
            moved=[uid for uid in request.query.text("moved", "").split("-") if uid.isdecimal()],
            moved_to=request.query.text("to", ""),
            expire_days=EXPIRE_DAYS if folder_id in (JUNK, TRASH) else None,
        )

    async def _list(self, request: WebRequest, list_id: str, before: str) -> dict[str, Any]:
        """Return the values for `list.html` that depend on the stored mail."""
        overview = await shown_overview(self._mailbox(request))
        category = list_id if list_id in (NEWSLETTERS, NOTIFICATIONS) else ""
        folder = _find(overview.folders, INBOX if category else list_id)
        frame = await self._frame(request, overview)
        # Drafts are opened one by one, for editing.
        are_grouped = frame["are_conversations_on"] and list_id != DRAFTS
        if view := overview.inbox_view if list_id == INBOX else category:
            page = await self._view_page(request, overview, view, before, are_grouped=are_grouped)
            selection = select_view(view, overview.folders)
        else:
            page = await self._folder_page(
                request, overview, folder, before, are_grouped=are_grouped
            )
            selection = {"folder": list_id, "last_uid": folder.last_uid}
        if (labelled := await self._with_labels_of(request, overview, page.items)) is not overview:
            frame = await self._frame(request, labelled)
        known = await Correspondents.of(self._cloud, chain(*map(shown_messages, page.items)))
        render: Any = self._context.templates.globals["message_rows"]
        html = render(page.items, frame["mail_url"], known, frame["labels"])
        return frame | {
            "has_reading_pane": frame["is_pane_on"] and list_id != DRAFTS,
            "folder": folder,
            "view_id": list_id,
            "delegates": overview.delegates,
            "selection": selection,
            "total": page.total,
            "rows": _Rows(len(html), html, page.older, page.are_grouped),
            "is_complete": page.is_complete,
            "is_being_grouped": are_grouped and not page.are_grouped,
        }

    async def _folder_page(
        self,
        request: WebRequest,
        overview: Overview,
        folder: FolderStatus,
        before: str,
        *,
        are_grouped: bool,
    ) -> _Page:
        """Return a page of a folder: conversations if requested and already grouped, else messages."""
        mailbox, limit = self._mailbox(request), MESSAGES_PER_PAGE
        if are_grouped:
            with suppress(NotGroupedYet):
                conversations = self._cloud.mail.conversations(mailbox)
                found, older = await conversations.page(
                    overview.folders, folder.folder.id, before=before, limit=limit
                )
                return _Page(found, older, folder.messages, are_grouped=True)
        messages, more = await mailbox.page(folder.folder.id, before=before, limit=limit)
        older = messages[-1].position if more and messages else ""
        return _Page(messages, older, folder.messages, are_grouped=False)

    async def _view_page(
        self, request: WebRequest, overview: Overview, view: str, before: str, *, are_grouped: bool
    ) -> _Page:
        """Return a page of one inbox category, with the same pagination cursors as `_folder_page`."""
        time, _, uid = before.partition("/")
        start = Position(int(time, 16), int(uid, 16), INBOX) if before else None
        rows = await self._views.rows(request, overview, view, start, are_grouped=are_grouped)
        if not rows.is_complete:
            valid_until(0)
        older = position_of(rows.older.date_ms, rows.older.uid) if rows.older else ""
        return _Page(rows.items, older, rows.total, rows.are_grouped, rows.is_complete)

    async def switch_view(self, request: WebRequest, folder_id: str) -> bytes:
        """Turn the user's conversation view on if the `conversations` field is not empty, else off."""
        own = self._cloud.mail.shared.own(request.login.name).require(Manage)
        await own.folder_list.set_conversations(
            are_shown=bool(request.form().text("conversations", ""))
        )
        return see_other(request, place_of(request).folder_path(quote(folder_id, safe="")))

    async def new_messages(self, request: WebRequest) -> bytes:
        """Return the unread messages that were delivered to the inbox after the UID `after`, as JSON."""
        mailbox = self._mailbox(request)
        overview = await mailbox.overview()
        last_uid = _find(overview.folders, INBOX).last_uid
        after = parse_number(request.query.text("after", str(last_uid)))
        if after is None:
            raise WebError(400, tr("Invalid message position."))
        first = max(after, last_uid - _MAX_ANNOUNCED) + 1
        new = [
            MailboxMessage(INBOX, known.uid, entry, known.flags)
            async for known, entry in mailbox.messages(INBOX, range(first, last_uid + 1))
            # Messages that were moved or imported are not new.
            if is_unread(known.flags)
            and entry.added is None
            and not is_apart(known.flags, overview.inbox_view)
        ]
        correspondents = await Correspondents.of(self._cloud, new)
        messages = [
            {
                "url": f"/mail/{INBOX}/{each.uid}",
                "sender": correspondents.sender(each.entry).label,
                "subject": each.entry.subject or tr("(no subject)"),
                "snippet": shown_snippet(each.entry.own_text),
            }
            for each in new
        ]
        return json_response(request, {"last_uid": last_uid, "messages": messages})

    async def message(self, request: WebRequest, folder_id: str, uid: int) -> bytes | None:
        """Show a message, or the list if the message is no longer in this mailbox."""
        if request.query.text("view", "") == "print":
            await self._print(request, folder_id, uid)
            return None
        if request.query.text("alone", ""):
            return await self._message_alone(request, folder_id, uid)
        place, mailbox = place_of(request), self._mailbox(request)
        try:
            overview, parsed = await both(
                shown_overview(mailbox), self._messages.open(self._mailbox(request), folder_id, uid)
            )
        except MessageNotFound:
            moved = await moved_address(request, folder_id, uid)
            return see_other(request, moved or place.folder_path(folder_id))
        thread = await thread_around(mailbox, parsed.message)
        position = thread.index(parsed.message)
        earlier, later = thread[:position][::-1], thread[position + 1 :]
        near = thread[max(0, position - _SHOWN_NEIGHBOURS) : position + 1 + _SHOWN_NEIGHBOURS]
        copies = await self._messages.without_copies(mailbox, near, parsed)
        draft = latest_draft(thread) if place.access.can_edit else None
        listed = {each for each in copies if each.folder != TRASH and each != draft}
        overview = await self._with_labels_of(request, overview, thread)
        frame = await self._frame(request, overview)
        # The buttons of a conversation change all its messages in this folder.
        changed = thread if frame["are_conversations_on"] else [parsed.message]
        flags = {flag for each in changed if each.folder == folder_id for flag in each.flags}
        return self._context.page(
            request,
            "mail/message.html",
            **frame,
            has_reading_pane=frame["is_pane_on"],
            message_labels=labels_among(frame["labels"], flags),
            folder=_find(overview.folders, folder_id),
            correspondents=await Correspondents.of(self._cloud, (parsed.message, *thread)),
            **await self._message_values(request, parsed),
            is_alone=False,
            is_editable_template=is_written_as_template(parsed.message, parsed.structure.headers),
            draft_url=draft_url(place, draft) if draft else "",
            earlier=[each for each in earlier[::-1] if each in listed],
            later=[each for each in later if each in listed],
            to_answer=message_to_answer(parsed.message, [x for x in later if x in listed]),
            copies=copies,
            teamwork=await teamwork_values(self._cloud, place.access, overview, thread),
            folders_by_id={each.folder.id: each.folder for each in overview.folders},
            unread=[each for each in thread if each.unread and each.folder == folder_id],
            max_expanded=MAX_EXPANDED,
            next_earlier=earlier[_SHOWN_NEIGHBOURS:],
            next_later=later[_SHOWN_NEIGHBOURS:],
        )

    async def _message_alone(self, request: WebRequest, folder_id: str, uid: int) -> bytes:
        """Return the HTML of a message for a conversation that is already shown."""
        place = place_of(request)
        parsed = await self._messages.open(self._mailbox(request), folder_id, uid)
        return self._context.page(
            request,
            "mail/one_message.html",
            place=place,
            mail_url=place.url,
            correspondents=await Correspondents.of(self._cloud, [parsed.message]),
            is_alone=True,
            **await self._message_values(request, parsed),
        )

    async def _message_values(self, request: WebRequest, parsed: ParsedMessage) -> dict[str, Any]:
        """Return the template values for displaying one mail in `one_message.html`."""
        place, mailbox = place_of(request), self._mailbox(request)
        as_text = request.query.text("view", "") == "text"
        view = await self._messages.view(parsed, as_text=as_text)
        image_sender = self._image_sender(parsed.message) if view.has_remote_images else ""
        always_shows_images = await allows_images(mailbox, image_sender)
        shows_images = always_shows_images or request.query.text("images", "") == "1"
        filling = None
        is_for_script = bool(request.getHeader("x-fragment"))
        if is_for_script and view.shows_html and view.html_size <= MAX_FILLING_BYTES:
            safe = await self._messages.safe_html(parsed.contents, with_remote_images=shows_images)
            filling = self._frames.filling(safe, shows_images=shows_images)
        return {
            "message": parsed.message,
            "sender": parsed.addresses["from"],
            "to": parsed.addresses["to"],
            "cc": parsed.addresses["cc"],
            "bcc": parsed.addresses["bcc"],
            "recipient_names": await recipient_names(
                self._cloud,
                request.login.name,
                [each for name in ("to", "cc", "bcc") for each in parsed.addresses[name]],
            ),
            "actual_sender": _actual_sender(parsed),
            "reply_to": parsed.addresses["reply-to"],
            "headers": parsed.structure.headers,
            "offers_reply_to_all": offers_reply_to_all(
                parsed, self._cloud.renamed.address(answering_owner(place.access))
            ),
            "subject": parsed.subject,
            "view": view,
            "review": await review_event(self._cloud, request, parsed),
            "was_saved": request.query.text("saved", "") == "1",
            "has_html": any(each.has_html for each in parsed.contents.walk()),
            "as_text": as_text,
            "image_sender": image_sender,
            "always_shows_images": always_shows_images,
            "shows_images": shows_images,
            "filling": filling,
            "delivery": await self._cloud.mail.delivery_status.shown(
                request.login.name, parsed.message
            ),
        }

    async def _print(self, request: WebRequest, folder_id: str, uid: int) -> None:
        """Send the conversation of a message as one document. `?images=1` applies only to this message."""
        mailbox = self._mailbox(request)
        parsed = await self._messages.open(mailbox, folder_id, uid)
        message = parsed.message
        thread = await thread_around(mailbox, message)
        shown = await self._messages.without_copies(mailbox, thread, parsed)
        messages, is_cut = printed_messages(list(shown), message)
        wants_images = request.query.text("images", "") == "1"
        with_images = [
            (wants_images and each == message)
            or await allows_images(mailbox, self._image_sender(each))
            for each in messages
        ]
        printout = Printout(self._context, self._messages, request)
        await printout.begin(
            message.entry.subject, has_remote_images=any(with_images), is_cut=is_cut
        )
        for each, shows_images in zip(messages, with_images, strict=True):
            with suppress(MessageNotFound):
                parsed = await self._messages.open(mailbox, each.folder, each.uid)
                await printout.add(parsed, with_remote_images=shows_images)
        request.finish()

    async def html(self, request: WebRequest, folder_id: str, uid: int) -> bytes:
        """Return the HTML text of a message as a document for the frame in its page.

        The browser loads images from other servers with `?images=1`, or if the user always allows them for
        this sender. `?part=N` selects an attachment that is shown below the text.
        """
        parsed = await self._messages.open(self._mailbox(request), folder_id, uid)
        mailbox, sender = self._mailbox(request), self._image_sender(parsed.message)
        shows_images = request.query.text("images", "") == "1" or await allows_images(
            mailbox, sender
        )
        shown = parsed.shown_parts().get(request.query.integer("part", -1, 0, mime.MAX_PARTS))
        if shown is None:
            raise WebError(404, tr("The message has no such attachment."))
        safe = await self._messages.safe_html(shown, with_remote_images=shows_images)
        return self._frames.respond(request, safe, shows_images=shows_images)

    async def images(self, request: WebRequest, folder_id: str, uid: int) -> bytes:
        """Always load remote images in this sender's messages, or with `show=ask`, ask each time again."""
        place = place_of(request)
        sender = self._image_sender(
            await self._messages.find(self._mailbox(request), folder_id, uid)
        )
        if not sender:
            raise WebError(400, tr("The sender of this message is not verified."))
        is_allowed = request.form().text("show", "") != "ask"
        await set_allows_images(self._editable(request), sender, is_allowed=is_allowed)
        return see_other(request, f"{place.url}/{folder_id}/{uid}")

    def _image_sender(self, message: MailboxMessage) -> str:
        """Return the address whose images the user can always allow, or "" if it is probably forged."""
        domains = self._context.cluster.domains
        if message.folder == JUNK or claimed_local_sender(message.entry, domains=domains):
            return ""
        return next(
            (each.address.lower() for each in parse_address_list(message.entry.sender, 1)), ""
        )

    async def raw(self, request: WebRequest, folder_id: str, uid: int) -> bytes | None:
        """Send the original message as a download."""
        message = await self._messages.find(self._mailbox(request), folder_id, uid)
        entry, bodies = message.entry, self._cloud.mail.bodies
        first = added_fields(entry)
        try:
            size = (await bodies.find(entry.id)).size
        except NoSuchMessage as error:
            raise MessageNotFound from error
        name = mime.clean_name(entry.subject) or translate(trc("name of a file", "message"))
        set_download_headers(request, f"{name}.eml", "message/rfc822")
        request.setHeader(b"content-length", b"%d" % (len(first) + size))
        if request.method == b"HEAD":
            return b""
        if first:
            await request.send(first)
        await request.send_all(bodies.read(entry.id))
        return None


def _actual_sender(parsed: ParsedMessage) -> list[NamedAddress]:
    """Return who has sent a message on behalf of its author. Mailing lists name themselves in `Sender`."""
    if parsed.structure.headers.raw("list-id"):
        return []
    authors = {each.address.lower() for each in parsed.addresses["from"]}
    return [each for each in parsed.addresses["sender"][:1] if each.address.lower() not in authors]


def _list_bytes(values: dict[str, Any]) -> int:
    folders = [each for shown in values["mailboxes"] for each in shown.folders]
    return (
        sum(map(getsizeof, values["rows"].html))
        + _FOLDER_BYTES * len(values["labels"])
        + sum(_FOLDER_BYTES + getsizeof(x.unseen_deleted) for x in folders)
    )


def _find(folders: list[FolderStatus], folder_id: str) -> FolderStatus:
    for each in folders:
        if each.folder.id == folder_id:
            return each
    raise WebError(404, tr("There is no such folder."))
