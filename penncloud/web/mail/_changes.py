"""Moving, deleting and marking messages.

Forms send the UIDs of messages in one folder. Scripts use `change`, which can change many messages and does
not load the list again. With the field `conversations`, a UID stands for the messages of its thread up to
that UID, as in `BulkChange`.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from penncloud.platform.i18n import account_name, message_of, tr
from penncloud.services.base.rights import Edit
from penncloud.services.base.text_index.query import BadQuery
from penncloud.services.mail.bulk_changes import (
    MARKS,
    MARKS_OF_ONE,
    BulkChange,
    BulkChanges,
    OtherMailbox,
    are_all_gone,
)
from penncloud.services.mail.conversations.members import with_threads
from penncloud.services.mail.mailbox.cells import FLAGGED, MAX_UID, UNDO
from penncloud.services.mail.mailbox.folder_labels import folder_label
from penncloud.services.mail.mailbox.folders import TRASH, NoSuchFolder
from penncloud.services.mail.mailbox.labels import BadLabel
from penncloud.services.mail.mailbox.marks import marked
from penncloud.services.mail.sharing.exchange import MailFolder
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import parse_number
from penncloud.web.core.offline import is_from_outbox
from penncloud.web.core.request import WebRequest
from penncloud.web.mail._layout import MailPages
from penncloud.web.mail._places import MailboxLocation, place_of

# Messages on a page of a list. One form changes at most as many.
MESSAGES_PER_PAGE: Final = 50

# How long one request changes messages.
_SECONDS: Final = 1.0


class ChangePages(MailPages):
    async def move(self, request: WebRequest, folder_id: str) -> bytes:
        """Move messages to the folder `to` or `other`, and show the list with an undo button."""
        form = request.form()
        target = form.text("to", "") or form.text("other", "")
        if target in ("", folder_id):
            raise WebError(400, tr("Messages cannot be moved to this folder."))
        other, target_id = await self._target(request, target)
        source = MailFolder(self._editable(request), folder_id)
        chosen, is_undo = selected(request), bool(form.text("undo", ""))
        uids = await self._with_threads(request, folder_id, chosen)
        try:
            moved = await self._cloud.mail.shared.exchange.move(
                source,
                uids,
                MailFolder(other.access.require(Edit), target_id),
                UNDO if is_undo else "",
                adapts_flags=True,
            )
        except NoSuchFolder as error:
            raise WebError(404, tr("There is no such folder.")) from error
        if is_undo:
            return see_other(request, other.folder_path(target_id))
        new_uids = "-".join(str(new) for old, new in moved.items() if old in chosen)
        done = f"?to={target}&moved={new_uids}" if moved else ""
        if moved.keys() - set(chosen):
            done += f"&span={min(moved.values())}-{max(moved.values())}"
        return see_other(request, place_of(request).folder_path(folder_id) + done)

    async def _target(self, request: WebRequest, text: str) -> tuple[MailboxLocation, str]:
        """Parse a move's destination, `FOLDER` or `OWNER/FOLDER`, into its mailbox and folder id.

        The user must be allowed to edit that mailbox. See `MailboxLocation.target`.
        """
        owner, _, folder_id = text.rpartition("/")
        if not owner:
            return place_of(request), folder_id
        if owner == place_of(request).owner:
            raise WebError(400, tr("Messages cannot be moved to this folder."))
        access = await self._cloud.mail.shared.open(owner, request.login.name)
        access.require(Edit)
        return MailboxLocation(access), folder_id

    async def _with_threads(
        self, request: WebRequest, folder_id: str, uids: list[int]
    ) -> list[int]:
        """Expand the selected UIDs to their conversations, if the form has the `conversations` field.

        That field is the last UID to include, or FIRST-LAST to undo a move.
        """
        text = request.form().text("conversations", "")
        if not text:
            return uids
        first, _, last = text.rpartition("-")
        span = range(_uid(first or "0"), _uid(last) + 1)
        return await with_threads(self._mailbox(request), folder_id, uids, span)

    async def delete(self, request: WebRequest) -> bytes:
        """Permanently delete messages in the trash, after a confirmation."""
        form, chosen = request.form(), selected(request)
        uids = await self._with_threads(request, TRASH, chosen)
        if uids and not form.text("confirmed", ""):
            return await self._page(
                request,
                "mail/delete.html",
                uids=chosen,
                count=len(uids),
                conversations=form.text("conversations", ""),
            )
        await self._editable(request).editor.delete(TRASH, uids)
        return see_other(request, place_of(request).folder_path(TRASH))

    async def mark(self, request: WebRequest, folder_id: str) -> bytes:
        """Mark messages as read, unread, starred or not starred. With `answer=none`, no list follows."""
        form = request.form()
        flag, is_set = MARKS.get(form.text("as", ""), ("", False))
        if not flag:
            raise WebError(400, tr("Messages cannot be marked like this."))
        uids = selected(request)
        if form.text("as") not in MARKS_OF_ONE:
            uids = await self._with_threads(request, folder_id, uids)
        await self._editable(request).editor.change_flags(
            folder_id, uids, lambda old: marked(old, flag, is_set=is_set)
        )
        if form.text("answer", "") == "none":
            return json_response(request, {})
        return see_other(request, place_of(request).folder_path(folder_id))

    async def change(self, request: WebRequest) -> bytes:
        """Start, continue or undo an action on many messages, such as a move, and report its progress.

        The request is a `BulkChange`. The returned notice contains the next change to send.
        """
        change = request.json(BulkChange)
        is_move = change.action == "move"
        if is_move != bool(change.target) or (is_move and change.target == change.folder):
            raise WebError(400, tr("Messages cannot be moved to this folder."))
        is_selected = change.id or change.messages or change.folder or change.query
        if not is_selected and change.action != "delete-label":
            raise WebError(400, tr("No messages are selected."))
        mailbox = self._editable(request)
        other, target_id = await self._target(request, change.target)
        is_other = other.owner != mailbox.name
        mail = self._cloud.mail
        elsewhere = (
            OtherMailbox(other.access.require(Edit), mail.shared.exchange) if is_other else None
        )
        changes = BulkChanges(mailbox, elsewhere)
        try:
            is_new = not change.id
            is_selection = bool(change.messages)
            if is_new:
                change = await changes.start(change)
            # The browser gets the id of a long change before it begins, so that it can continue and undo all
            # of it if this server fails.
            if change.messages or not is_new:
                change = await changes.run(change, _SECONDS)
            # An outbox sends each request once, and does not continue it.
            while is_selection and is_from_outbox(request) and not change.is_complete:
                change = await changes.run(change, _SECONDS)
        except NoSuchFolder as error:
            raise WebError(404, tr("There is no such folder.")) from error
        except BadLabel as error:
            raise WebError(404, sentence(error)) from error
        except BadQuery as error:
            raise WebError(400, message_of(error)) from error
        undo = replace(
            change, is_undo=True, is_complete=False, total=change.done, done=0, next_uid=0
        )
        following = undo if change.is_complete else change
        if change.label:
            name = next((x.title for x in await mailbox.labels() if x.keyword == change.label), "")
            return self._context.page(
                request, "mail/labelled.html", change=change, next=following, name=name
            )
        folders = await other.access.mailbox.folders()
        name = next((folder_label(x.folder) for x in folders if x.folder.id == target_id), "")
        return self._context.page(
            request,
            "mail/changed.html",
            change=change,
            are_gone=are_all_gone(change),
            next=following,
            target=tr("{folder} of {owner}", folder=name, owner=account_name(other.owner))
            if is_other
            else name,
        )

    async def star(self, request: WebRequest, folder_id: str) -> bytes:
        """Star or unstar one message or conversation in a list, whichever rows are selected."""
        form = request.form()
        star, unstar = form.text("star", ""), form.text("unstar", "")
        uids = [_uid(star or unstar)]
        if not star:
            uids = await self._with_threads(request, folder_id, uids)
        await self._editable(request).editor.change_flags(
            folder_id, uids, lambda old: marked(old, FLAGGED, is_set=bool(star))
        )
        return see_other(request, place_of(request).folder_path(folder_id))


def selected(request: WebRequest) -> list[int]:
    """Return the UIDs of the messages that are selected in a form.

    Messages that do not exist any more are ignored later.
    """
    uids = request.form().all("uid")
    if len(uids) > MESSAGES_PER_PAGE:
        raise WebError(400, tr("Too many messages."))
    return list(map(_uid, uids))


def _uid(text: str) -> int:
    uid = parse_number(text)
    if uid is None or uid > MAX_UID:
        raise WebError(400, tr("Invalid selection."))
    return uid
