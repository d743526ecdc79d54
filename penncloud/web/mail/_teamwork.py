"""The forms and the API for a conversation's assignee and internal notes."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Annotated, Any, Final

import msgspec
from msgspec import Meta

from penncloud.platform.i18n import tr
from penncloud.services.base.records import AccountKey
from penncloud.services.base.rights import Edit
from penncloud.services.cloud import Cloud
from penncloud.services.mail.assignments import BadAssignment, assign, assignee_of
from penncloud.services.mail.conversations.members import thread_around
from penncloud.services.mail.mailbox.cells import MAX_UID, THREADS
from penncloud.services.mail.mailbox.mailbox import MailboxMessage, Overview
from penncloud.services.mail.sharing import notes
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess
from penncloud.web.core.api import Call, Endpoints
from penncloud.web.core.application import see_other
from penncloud.web.core.endpoints import Body, IdempotencyKey, Name, Refusal
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._layout import MailPages
from penncloud.web.mail._mailbox_api import MAILBOX, NOT_FOUND, READ_ONLY, open_mailbox
from penncloud.web.mail._places import MailboxRouter, place_of

api = Endpoints("mail")

_MESSAGE: Final = MAILBOX + "/folders/{folder}/messages/{uid}"
_MISSING: Final = NOT_FOUND[0], NOT_FOUND[2]
_Uid = Annotated[int, Meta(ge=1, le=MAX_UID)]


async def teamwork_values(
    cloud: Cloud, access: MailboxAccess, overview: Overview, thread: Sequence[MailboxMessage]
) -> dict[str, Any] | None:
    """Return the values of `teamwork.html`, or None if the conversation has no use for it."""
    is_team = access.is_shared or bool(overview.delegates)
    if not is_team and not overview.was_delegated:
        return None
    found = await notes.notes_on(access.mailbox, thread[0].entry.thread)
    is_archive = access.group is not None and access.group.is_list
    if not found and (is_archive or not is_team):
        return None
    editors, assignee = await access.editors() if access.can_edit else [], assignee_of(thread)
    identified = await cloud.people.identify([assignee, *(each.author for each in found)])
    people = await cloud.people.get_many(editors)
    people[identified[assignee].name] = identified[assignee]
    return {
        "notes": found,
        "editors": editors,
        "assignee": identified[assignee].name,
        "authors": identified,
        "people": people,
        "max_chars": notes.MAX_NOTE_CHARS,
    }


class TeamworkPages(MailPages):
    """Each form names its conversation by `thread`, because a colleague may have moved the messages."""

    def mount(self, places: MailboxRouter) -> None:
        errors = {BadAssignment: 409, notes.BadNote: 409}
        places.route("/assign", methods=["POST"], errors=errors)(self.assign)
        places.route("/notes", methods=["POST"], errors=errors)(self.add_note)
        places.route("/notes/delete", methods=["POST"])(self.delete_note)

    async def assign(self, request: WebRequest) -> bytes:
        message, typed = await self._message(request), request.form().text("user", "")
        user = self._cloud.renamed.parse(typed) if typed else ""
        await assign(self._cloud, place_of(request).access, message, user)
        return self._back(request, message)

    async def add_note(self, request: WebRequest) -> bytes:
        message, form, user = await self._message(request), request.form(), request.login.name
        text = form.text("text", "")
        # A form that is sent twice adds one note.
        id_ = hashlib.sha256(f"{user} {form.text('after', '')} {text}".encode()).hexdigest()[:16]
        await notes.add_note(self._editable(request), message.entry.thread, user, text, id_)
        return self._back(request, message)

    async def delete_note(self, request: WebRequest) -> bytes:
        message, id_ = await self._message(request), request.form().text("id")
        mailbox, user = self._editable(request), request.login.name
        await notes.delete_note(mailbox, message.entry.thread, id_, user)
        return self._back(request, message)

    async def _message(self, request: WebRequest) -> MailboxMessage:
        """Return the message that the page shows, or else another one of its conversation."""
        form, mailbox = request.form(), self._mailbox(request)
        shown, thread = form.text("message", ""), form.text("thread")
        places = await mailbox.row.keys(THREADS.under(thread)) if notes.is_id(thread) else []
        for folder_id, uid in sorted(places, key=lambda each: f"{each[0]}/{each[1]}" != shown):
            for message in await mailbox.get_many(folder_id, [uid]):
                return message
        raise WebError(404, tr("This conversation has been deleted."))

    def _back(self, request: WebRequest, message: MailboxMessage) -> bytes:
        url = place_of(request).url
        return see_other(request, f"{url}/{message.folder}/{message.uid}#teamwork")


class NoteInfo(msgspec.Struct):
    """An internal note. It is never sent."""

    id: str
    author: AccountKey
    time: datetime
    text: str


class Teamwork(msgspec.Struct):
    """The assignee of a conversation, and its internal notes, the oldest first."""

    assignee: AccountKey | None
    notes: list[NoteInfo]


class NewAssignee(Body, frozen=True):
    """The new assignee, who must be able to answer mail in the mailbox. Null removes the assignee."""

    user: Name | None


class NewNote(Body, frozen=True):
    text: Annotated[str, Meta(min_length=1, max_length=notes.MAX_NOTE_CHARS)]


@api.route("GET", _MESSAGE + "/teamwork", *_MISSING)
async def get_teamwork(call: Call, owner: Name, folder: Name, uid: _Uid) -> Teamwork:
    """Get the assignee and the internal notes of a message's conversation."""
    mailbox = (await open_mailbox(call, owner)).mailbox
    message = await mailbox.get(folder, uid)
    found = await notes.notes_on(mailbox, message.entry.thread)
    assignee = assignee_of(await thread_around(mailbox, message))
    people = await call.cloud.people.identify([assignee, *(each.author for each in found)])
    infos = [_note_info(each, people[each.author].name) for each in found]
    return Teamwork(people[assignee].name or None, infos)


@api.route(
    "PUT", _MESSAGE + "/assignee", *_MISSING, READ_ONLY, Refusal(409, "bad_assignee", BadAssignment)
)
async def assign_conversation(
    call: Call, owner: Name, folder: Name, uid: _Uid, body: NewAssignee
) -> Teamwork:
    """Assign a message's conversation, and notify the assignee."""
    access = await open_mailbox(call, owner)
    message = await access.require(Edit).get(folder, uid)
    await assign(call.cloud, access, message, call.name(body.user) if body.user else "")
    return await get_teamwork(call, owner, folder, uid)


@api.route(
    "POST",
    _MESSAGE + "/notes",
    *_MISSING,
    READ_ONLY,
    Refusal(409, "bad_note", notes.BadNote),
    status=201,
)
async def add_internal_note(
    call: Call,
    owner: Name,
    folder: Name,
    uid: _Uid,
    body: NewNote,
    *,
    idempotency_key: IdempotencyKey = "",
) -> NoteInfo:
    """Add an internal note to a message's conversation."""
    mailbox = (await open_mailbox(call, owner)).require(Edit)
    thread = (await mailbox.get(folder, uid)).entry.thread
    key = call.uid(idempotency_key) or call.context.environment.entropy(16).hex()
    id_ = hashlib.sha256(key.encode()).hexdigest()[:16]
    return _note_info(await notes.add_note(mailbox, thread, call.user, body.text, id_), call.user)


@api.route("DELETE", _MESSAGE + "/notes/{id}", *_MISSING, READ_ONLY)
async def delete_internal_note(call: Call, owner: Name, folder: Name, uid: _Uid, id: Name) -> None:
    """Delete one of your notes, or any note in your own mailbox."""
    mailbox = (await open_mailbox(call, owner)).require(Edit)
    await notes.delete_note(mailbox, (await mailbox.get(folder, uid)).entry.thread, id, call.user)


def _note_info(note: notes.InternalNote, author: str) -> NoteInfo:
    return NoteInfo(note.id, author, datetime.fromtimestamp(int(note.time), UTC), note.text)
