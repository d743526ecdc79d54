"""Pages to write, save and send messages. Attachments are stored while they arrive."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Final, Literal

import msgspec
from attrs import evolve
from twisted.logger import Logger

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.editor import (
    OutdatedRevision,
    ReplacedMeanwhile,
    StoredVersion,
)
from penncloud.services.mail.mailbox.folders import DRAFTS, INBOX, TRASH
from penncloud.services.mail.message import mime, plain_text
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.message.html import embedded_images
from penncloud.services.mail.message.typed_addresses import one_line
from penncloud.services.mail.sending.outbox import max_attachment_bytes
from penncloud.services.mail.sending.sending import REFUSALS, InvalidMessage
from penncloud.services.mail.settings.mail_settings import change_settings
from penncloud.services.mail.settings.signatures import read_with_signatures
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import CONTENT_SECURITY_POLICY, download_type
from penncloud.web.core.time_zones import later_time, time_zone
from penncloud.web.mail import _prefill as prefill
from penncloud.web.mail import _replies as replies
from penncloud.web.mail._attachments import set_download_headers
from penncloud.web.mail._draft import TOKEN, Draft, DraftForm
from penncloud.web.mail._draft_merging import UNSAVED, Merged
from penncloud.web.mail._layout import go_to
from penncloud.web.mail._messages import MessageNotFound, MessagePages, ParsedMessage
from penncloud.web.mail._outgoing import Composer
from penncloud.web.mail._places import place_of
from penncloud.web.mail._prefill import OriginalText, StoredAttachment, stored_attachments
from penncloud.web.mail._recipients import draft_recipients, read_recipients
from penncloud.web.mail._saved_drafts import BeingSent, DraftGone, SavedDrafts, draft_id
from penncloud.web.mail._senders import Senders
from penncloud.web.mail._thread_drafts import (
    answered_url,
    draft_url,
    find_latest_draft,
    find_message_to_answer,
)

# Time in which sending a message can be undone.
UNDO_S: Final = 10.0
_MAX_SAVE_ATTEMPTS: Final = 5
_FOLDER_ID: Final = re.compile(r"[\w-]+")
_PROBLEMS: Final = (*REFUSALS, ReplacedMeanwhile)
_NOTICES: Final = {
    "changes": tr("This draft was changed elsewhere. It now has those changes, too."),
    "both": tr(
        "This draft was also changed elsewhere. Both versions are kept: delete what you do not need."
    ),
    "lost": tr("Some attachments were deleted elsewhere. Add them again if you need them."),
}
_How = Literal["reply", "reply-all", "forward", "edit", "resume"]


class ComposePages(MessagePages):
    """Routes for writing and sending mail."""

    _log = Logger()

    @property
    def _composer(self) -> Composer:
        return Composer(self._context, self._messages)

    def _drafts(self, request: WebRequest) -> SavedDrafts:
        return SavedDrafts(
            self._context, self._messages, self._editable(request), request.login.id[:16]
        )

    def _senders(self, request: WebRequest) -> Senders:
        return Senders(self._cloud.mail.addresses, place_of(request).access)

    # -- forms -----------------------------------------------------------------------------------

    async def compose(self, request: WebRequest) -> bytes:
        """Show an empty form, or the saved draft with the token in `draft`.

        `folder` and `uid` name a message of the mailing list to which the user writes.
        """
        token = request.query.text("draft", "")
        page = await self._saved_page(request, token or request.query.text("saved", ""))
        if page is not None:
            return page
        if token:
            raise WebError(404, tr("This draft has been sent or deleted."))
        to, subject = (one_line(request.query.text(name, "")) for name in ("to", "subject"))
        draft = Draft(to=to, subject=subject, text=request.query.text("text", ""))
        if uid := request.query.integer("uid", 0, 0, MAX_UID):
            folder_id = request.query.text("folder", INBOX)
            original = await self._messages.open(self._mailbox(request), folder_id, uid)
            draft.sender = (await self._senders(request).for_message(original)).subscribed
        # A list server would read a signature after the given text as further commands.
        return await self._form(request, draft, [], adds_signature=not draft.text)

    async def resume(self, request: WebRequest, uid: int) -> bytes:
        """Show the form with a saved draft.

        If it has been saved again since the list was loaded, the Message-ID in `id` finds the new version.
        """
        try:
            return await self.page_from(request, "resume", DRAFTS, uid)
        except WebError:
            mailbox = self._mailbox(request)
            uids = await mailbox.find(DRAFTS, request.query.text("id", ""))
            if not uids:
                raise
        return await self.page_from(request, "resume", DRAFTS, max(uids))

    async def _saved_page(self, request: WebRequest, token: str) -> bytes | None:
        """Show the draft with this token, if there is one.

        A page that is reloaded saves its draft at the same time, so the version that was found may be gone.
        """
        for _ in range(2):
            uid = await self._find_draft(request, token)
            if uid is None:
                break
            with suppress(MessageNotFound):
                return await self._prefilled_page(request, "resume", DRAFTS, uid)
        return None

    async def page_from(self, request: WebRequest, how: _How, folder_id: str, uid: int) -> bytes:
        """Show the compose form, prefilled from an existing message, as for a reply or a forward.

        The parameter `saved` is the token of the draft that this form may have become. With `last`, the form
        answers the last message of the conversation instead.
        """
        token = request.query.text("saved", "")
        try:
            page = await self._saved_page(request, token)
            if page is None and request.query.text("last", "") and folder_id != DRAFTS:
                opened = await self._messages.find(self._mailbox(request), folder_id, uid)
                last = await find_message_to_answer(place_of(request), opened)
                folder_id, uid = last.folder, last.uid
            return page or await self._prefilled_page(request, how, folder_id, uid)
        except MessageNotFound:
            page = await self._saved_page(request, token)
            if page is None:
                raise
            return page

    async def _prefilled_page(
        self, request: WebRequest, how: _How, folder_id: str, uid: int
    ) -> bytes:
        place = place_of(request)
        if folder_id == DRAFTS:
            how = "resume"  # The form would replace the draft by a reply to it.
        original = await self._messages.open(self._mailbox(request), folder_id, uid)
        is_new = how in ("reply", "reply-all", "forward")
        # The page that asks may be older than the draft of its conversation.
        resumes = is_new and _is_inline(request) and not request.query.text("saved", "")
        if resumes and (begun := await find_latest_draft(place, original.message)):
            return see_other(request, f"{draft_url(place, begun)}&inline=1")
        plain, is_cut = await self._messages.text(original)
        text = OriginalText(plain, await self._messages.editable_html(original))
        senders = self._senders(request)
        own = await senders.for_message(original)
        attachments = await self._attachments(original)
        if how in ("reply", "reply-all"):
            to_all = how == "reply-all"
            draft = prefill.reply(original, text, own, time_zone(request), to_all=to_all)
            shown = embedded_images(draft.html)
            attachments = [each for each in attachments if each.content_id in shown]
        elif how == "forward":
            draft = prefill.forward(original, text, own, time_zone(request))
        elif is_cut:
            raise WebError(413, tr("This message is too long to be edited here."))
        else:
            draft = (prefill.edit if how == "edit" else prefill.resume)(original, text, own.all)
        unusable_sender = replies.unusable_sender(original, own) if is_new else ""
        if how == "resume":
            authors = [each.address for each in replies.addresses(original, "from")[:1]]
            draft.sender = await senders.usable(authors, own.all) or draft.sender
            if authors and not draft.sender:
                unusable_sender = authors[0]
            seen = evolve(draft, keep=[each.key for each in attachments])
            draft.base = await self._drafts(request).base_of(seen, uid)
        draft.folder, draft.uid = folder_id, str(uid)
        answered = ""
        if draft.kind != "new":
            message_id = draft.in_reply_to or draft.forwarded
            answered = await answered_url(place, original.message, message_id)
        return await self._form(
            request,
            draft,
            attachments,
            own=own.all,
            adds_signature=is_new,
            answered=answered,
            unusable_sender=unusable_sender,
        )

    async def _form(
        self,
        request: WebRequest,
        draft: Draft,
        attachments: Sequence[StoredAttachment],
        problem: str = "",
        own: Sequence[str] = (),
        *,
        adds_signature: bool = False,
        keeps_formatting: bool = False,
        answered: str = "",
        unusable_sender: str = "",
    ) -> bytes:
        if not draft.token:
            draft.token = self._context.environment.entropy(16).hex()
            draft.base = UNSAVED
        draft.window = draft.window or self._context.environment.entropy(16).hex()
        owner, local_addresses = place_of(request).owner, self._cloud.mail.addresses
        settings, signatures = await read_with_signatures(self._mailbox(request))
        if adds_signature:
            prefill.add_signature(draft, signatures.of(self._sender(request, draft)))
        if draft.folder != DRAFTS and not (draft.is_plain or keeps_formatting):
            draft.is_plain = settings.writes_plain_text
        # Browsers without scripts send no HTML.
        if not (draft.is_plain or draft.html):
            draft.html = plain_text.to_html(draft.text)
        # Plain text has no images. They become attachments, except in replies.
        images = set() if draft.is_plain else embedded_images(draft.html)
        if draft.is_plain and draft.kind == "reply" and draft.folder != DRAFTS:
            attachments = []
        # Scripts show images in the text from memory.
        policy = CONTENT_SECURITY_POLICY.replace("img-src", "img-src blob:")
        # Other pages show the form in a frame: below a conversation, or in a docked window.
        is_inline = _is_inline(request)
        if is_inline:
            policy = policy.replace("frame-ancestors 'none'", "frame-ancestors 'self'")
            request.setHeader(b"x-frame-options", b"SAMEORIGIN")
        request.setHeader(b"content-security-policy", policy.encode())
        senders = list(own or await local_addresses.sender_addresses(owner))
        if place_of(request).access.delegate:
            senders = await self._delegated_senders(request, senders)
            if draft.sender and draft.sender not in senders:
                unusable_sender = draft.sender
                draft.sender = ""
        if draft.sender and draft.sender not in senders:
            senders.append(draft.sender)
        is_unlocked = problem or not draft.to or request.query.text("recipients", "") == "edit"
        place = place_of(request)
        frame = {"place": place, "mail_url": place.url} if is_inline else await self._frame(request)
        return self._context.page(
            request,
            "mail/compose.html",
            draft=draft,
            attachments=[each for each in attachments if each.content_id not in images],
            images=[each for each in attachments if each.content_id in images],
            reply_to=draft.kept_fields.addresses("reply-to"),
            problem=problem,
            notice=_NOTICES.get(request.query.text("merged", ""), ""),
            unsaved_base=UNSAVED,
            problem_status=422,
            answered_url=answered,
            unusable_sender=unusable_sender,
            is_form=True,
            is_inline=is_inline,
            is_locked=draft.kind == "reply" and not is_unlocked,
            senders=senders,
            main_signature=signatures.main,
            signatures={
                each: signature
                for each in senders
                if (signature := signatures.of(each)) != signatures.main
            },
            max_bytes=max_attachment_bytes(self._context.cluster.max_message_bytes),
            **frame,
        )

    async def _delegated_senders(self, request: WebRequest, owners: Sequence[str]) -> list[str]:
        """Return those of the owner's addresses that a delegate may use."""
        outbox, user = self._cloud.mail.outbox, request.login.name
        return [each for each in owners if await outbox.delegating_owner(user, each)]

    async def windows(self, request: WebRequest) -> bytes:
        """Return the HTML that pages outside Mail need to show compose windows."""
        return self._context.page(request, "mail/windows.html")

    async def image(self, request: WebRequest) -> bytes:
        """Return an image in the text of a draft or of the original message, for the editor."""
        query, draft = request.query, Draft(keep=[request.query.text("key")])
        draft.token, draft.folder = query.text("token"), query.text("folder", "")
        draft.uid = str(query.integer("uid", 0, 0, MAX_UID) or "")
        try:
            (stored,) = await self._stored_attachments(request, draft)
        except InvalidMessage as error:
            raise WebError(404, tr("This image has been deleted.")) from error
        content_type = stored.part.part.content_type
        set_download_headers(request, stored.name, download_type(content_type))
        environment = self._context.environment
        return await environment.run_in_thread(mime.content, stored.part.message, stored.part.part)

    # -- changes ---------------------------------------------------------------------------------

    async def send(self, request: WebRequest, is_later: bool = False) -> bytes:
        """Send or schedule the message."""
        form, draft = await self._read(request)
        user, mail = request.login.name, self._cloud.mail
        now, zone = self._context.environment.now(), time_zone(request)
        stored: list[StoredAttachment] = []
        drafts = self._drafts(request)
        is_repeated = mail.scheduling.complete_earlier if is_later else mail.outbox.was_sent
        is_new = False
        try:
            version = await drafts.find(draft)
            recipients = await read_recipients(self._context, [draft.to], [draft.cc], [draft.bcc])
            # If the browser has not received the first response, the draft is already deleted.
            if await is_repeated(user, draft.send_token):
                uids = version.uids if drafts.has_seen(draft, version) else []
            elif merged := await drafts.merge_unseen(draft, version):
                return await self._show_merged(request, draft, merged)
            else:
                uids = version.uids
                stored = await self._stored_attachments(request, draft, version)
                message = await self._composer.message(user, draft, form, stored)
                sent = user, draft.send_token, self._sender(request, draft), recipients, message
                async with drafts.sending(draft, version):
                    if is_later:
                        send_at = later_time(draft.later, draft.later_at, zone, now)
                        is_new = await mail.scheduling.schedule(
                            *sent, send_at=send_at, requester=request.login
                        )
                    else:
                        is_new = await mail.sending.send(*sent, delay_s=UNDO_S)
        except _PROBLEMS as error:
            # Another attempt may have overtaken this one, and deleted the draft with its files.
            if await is_repeated(user, draft.send_token):
                return await self._go_on_after_repeating(request, draft, is_later)
            return await self._error_response(request, draft, stored, error)
        try:
            await drafts.delete_sent(draft, uids)
            await self._cloud.mail.suggestions.add(
                user, (*recipients.to, *recipients.cc, *recipients.bcc)
            )
        except PennCloudError as error:
            self._log.warn("could not clean up after sending: {error}", error=str(error))
        go_on = self._go_on_after_sending if is_new else self._go_on_after_repeating
        return await go_on(request, draft, is_later)

    async def _go_on_after_repeating(
        self, request: WebRequest, draft: Draft, is_later: bool
    ) -> bytes:
        """Confirm a repeated request. Refuse it if the first request chose another sending time."""
        earlier = await self._cloud.mail.scheduling.earlier_time(
            request.login.name, draft.send_token
        )
        if earlier is None:
            is_same, problem = not is_later, tr("the message has already been sent")
        else:
            now, zone = self._context.environment.now(), time_zone(request)
            is_same = is_later and earlier == later_time(draft.later, draft.later_at, zone, now)
            problem = tr(
                "the message has already been scheduled. To send it now or change it, open it in Scheduled"
            )
        if is_same:
            return await self._go_on_after_sending(request, draft, is_later)
        return await self._error_response(request, draft, [], DraftGone(problem))

    async def _go_on_after_sending(
        self, request: WebRequest, draft: Draft, is_later: bool
    ) -> bytes:
        if is_later:
            folder_id = await self._cloud.mail.scheduling.folder_id(request.login.name)
            return go_to(request, f"/mail/{folder_id}")
        # Back to the message that was answered, or to the inbox. The page offers to undo sending.
        has_folder = draft.folder != DRAFTS and _FOLDER_ID.fullmatch(draft.folder)
        path = place_of(request).folder_path(draft.folder if has_folder else INBOX)
        return go_to(request, f"{path}?sent={draft.send_token}")

    async def undo(self, request: WebRequest) -> bytes:
        """Cancel a message that was just sent, and show it as a draft again."""
        user, token = request.login.name, request.form().text("token", "")
        message_id = self._draft_id(self._context.environment.entropy(16).hex())
        uid = await self._cloud.mail.drafts.undo_send(
            self._cloud.mail.outbox, user, token, message_id, self._editable(request)
        )
        if uid is None:
            return see_other(request, "/mail/delegates#withheld")
        return see_other(request, f"{place_of(request).url}/drafts/{uid}")

    async def save(self, request: WebRequest) -> bytes:
        """Save the draft, or delete it if it is empty.

        Changes from elsewhere are merged. A form that `shows_merged` gets them first, and then saves again.
        """
        return await self._save(request, *await self._read(request))

    async def _save(
        self, request: WebRequest, form: DraftForm, typed: Draft, attempt: int = 1
    ) -> bytes:
        draft = typed
        drafts, url = self._drafts(request), place_of(request).url
        stored: list[StoredAttachment] = []
        try:
            version = await drafts.find(draft)
            merged = await drafts.merge_unseen(draft, version)
            if merged and draft.shows_merged:
                return await self._show_merged(request, draft, merged)
            if merged:
                # No open form has seen the result.
                draft = evolve(merged.draft, window="", changed_ms=None)
            draft, has_lost_files = await self._without_missing(request, draft, version)
            stored = await self._stored_attachments(request, draft, version)
            has_new_files = bool(draft.cloud) or await form.has_uploads()
            message = await self._composer.message(request.login.name, draft, form, stored)
            uid = await self._store(request, draft, message, version)
        except OutdatedRevision as error:
            return json_response(request, {"newer_ms": error.stored.changed_ms})
        except DraftGone as error:
            if new := await drafts.as_new_draft(typed):
                await self._save(request, form, new)
            return await self._error_response(request, draft, stored, error)
        except _PROBLEMS as error:
            # A closed page cannot repeat a save that another one has overtaken.
            can_repeat = typed.is_leaving and not form.has_read_files
            if can_repeat and isinstance(error, ReplacedMeanwhile) and attempt < _MAX_SAVE_ATTEMPTS:
                return await self._save(request, form, typed, attempt + 1)
            return await self._error_response(request, draft, stored, error)
        if request.wants_page:
            query = f"?merged={_notice_key(merged)}" if merged else ""
            return see_other(request, f"{url}/drafts/{uid}{query}" if uid else f"{url}/compose")
        answer: dict[str, object] = {} if uid else {"is_empty": True}
        if uid and has_new_files:
            stored = await self._attachments(
                await self._messages.open(self._mailbox(request), DRAFTS, uid)
            )
            answer |= _keys_of(stored, message.html)
        if has_lost_files:
            answer["has_lost_files"] = True
        if merged:
            answer["notice"] = _NOTICES[_notice_key(merged)]
            # The stored draft follows from what the form has, which no UID names.
            answer["base"] = await drafts.base_of(typed, 0)
        elif draft.shows_merged or draft.is_leaving:
            seen = evolve(draft, keep=[each.key for each in stored])
            answer["base"] = await drafts.base_of(seen, uid) if uid else UNSAVED
        return json_response(request, answer)

    async def _without_missing(
        self, request: WebRequest, draft: Draft, version: StoredVersion
    ) -> tuple[Draft, bool]:
        """Return a form that `skips_missing` without its deleted files, and whether it had any."""
        if not draft.skips_missing:
            return draft, False
        user, mailbox = request.login.name, self._mailbox(request)
        rest = await self._composer.without_missing(user, mailbox, draft, version.uid)
        return rest, len(rest.keep + rest.cloud) < len(draft.keep + draft.cloud)

    async def _store(
        self, request: WebRequest, draft: Draft, message: OutgoingMessage, version: StoredVersion
    ) -> int | None:
        """Replace a version of the draft. Return the new UID, or None if the message is empty."""
        mailbox, revision = self._editable(request), self._drafts(request).revision_of(draft)
        message = evolve(
            message,
            sender=NamedAddress("", self._sender(request, draft)),
            to=await draft_recipients(self._context, draft.to),
            cc=await draft_recipients(self._context, draft.cc),
            bcc=await draft_recipients(self._context, draft.bcc),
            message_id=self._draft_id(draft.token),
        )
        if await self._is_empty(request, message):
            version.check_revision(revision)
            await mailbox.editor.delete(DRAFTS, {*version.uids, *draft.opened_uids})
            return None
        pieces = compose(message, self._context.environment.entropy(12).hex())
        expected = version if draft.base else None
        uid = await self._cloud.mail.drafts.save(mailbox, pieces, revision, expected)
        await mailbox.editor.delete(DRAFTS, set(draft.opened_uids) - {uid})
        if draft.is_autosaved:
            await self._drafts(request).undo_if_ended(draft, uid)
        return uid

    async def compare(self, request: WebRequest) -> bytes:
        """Report whether a form's draft was changed or deleted elsewhere. Nothing is stored."""
        _, draft = await self._read(request)
        drafts = self._drafts(request)
        try:
            merged = await drafts.merge_unseen(draft, await drafts.find(draft))
        except DraftGone as error:
            return json_response(request, {"is_gone": True, "reason": sentence(error)})
        except _PROBLEMS:
            merged = None  # The next save reports it.
        if merged:
            return await self._show_merged(request, draft, merged)
        return json_response(request, {})

    async def convert(self, request: WebRequest) -> bytes:
        """Convert a draft from HTML to plain text or back, and remember the user's choice."""
        _, draft = await self._read(request)
        is_plain = bool(draft.html)
        if place_of(request).access.has_settings:
            await change_settings(
                self._editable(request),
                lambda settings: msgspec.structs.replace(settings, writes_plain_text=is_plain),
            )
        convert = plain_text.from_html if is_plain else plain_text.to_html
        text = draft.html or draft.text
        converted = await self._context.environment.run_in_thread(convert, text)
        return json_response(request, {"text": converted})

    async def discard(self, request: WebRequest) -> bytes:
        """Move the draft to the trash. If it was not saved, return to the original message."""
        _, draft = await self._read(request)
        drafts = self._drafts(request)
        try:
            version = await drafts.find(draft)
            with suppress(DraftGone):
                if merged := await drafts.merge_unseen(draft, version):
                    return await self._show_merged(request, draft, merged)
        except _PROBLEMS as error:
            return await self._error_response(request, draft, [], error)
        uids = {*version.uids, *draft.opened_uids}
        moved = await self._editable(request).editor.move(DRAFTS, uids, TRASH)
        if moved:
            await drafts.record_discarding(draft)
            # This page has an undo button.
            new_uids = "-".join(map(str, moved.values()))
            return go_to(request, f"{place_of(request).url}/drafts?to={TRASH}&moved={new_uids}")
        has_original = draft.uid and _FOLDER_ID.fullmatch(draft.folder)
        original = f"/{draft.folder}/{draft.uid}" if has_original else ""
        return go_to(request, place_of(request).url + original)

    async def _read(self, request: WebRequest) -> tuple[DraftForm, Draft]:
        form = DraftForm(request)
        draft = await form.read_fields()
        request.check_csrf(draft.csrf)
        return form, draft

    def _sender(self, request: WebRequest, draft: Draft) -> str:
        return draft.sender or self._context.cloud.renamed.address(place_of(request).owner)

    async def _show_merged(self, request: WebRequest, typed: Draft, merged: Merged) -> bytes:
        """Respond with the draft merged with concurrent changes, instead of the requested action."""
        draft, notice = merged.draft, _NOTICES[_notice_key(merged)]
        if typed.shows_merged:
            return json_response(request, {"merged": merged.changes_to(typed) | {"notice": notice}})
        problem = tr("This draft was changed elsewhere. Check it, and then try again.")
        if not request.wants_page:
            raise WebError(409, problem)
        kept = [each for each in merged.attachments if each.key in draft.keep]
        return await self._form(request, draft, kept, problem)

    async def _error_response(
        self,
        request: WebRequest,
        draft: Draft,
        stored: Sequence[StoredAttachment],
        problem: Exception,
    ) -> bytes:
        if not request.wants_page:
            # Scripts repeat a request after 503.
            statuses: dict[type, int] = {DraftGone: 410, ReplacedMeanwhile: 503, BeingSent: 503}
            raise WebError(statuses.get(type(problem), 422), sentence(problem))
        if isinstance(problem, DraftGone):
            draft = evolve(draft, token="")  # The author can go on with it as a new message.
        elif draft.keep and not stored:
            # A form without the files would remove them from the draft.
            with suppress(InvalidMessage):
                stored = await self._stored_attachments(request, draft)
        return await self._form(request, draft, stored, sentence(problem))

    async def _is_empty(self, request: WebRequest, message: OutgoingMessage) -> bool:
        """Return whether a draft contains at most the signature."""
        has_recipients = message.to or message.cc or message.bcc
        has_files = message.images is not None or message.attachments is not None
        if has_recipients or message.subject or has_files:
            return False
        if not (words := message.text.split()):
            return True
        _, signatures = await read_with_signatures(self._mailbox(request))
        return words == signatures.of(message.sender.address).text.split()

    # -- saved drafts ----------------------------------------------------------------------------

    def _draft_id(self, token: str) -> str:
        return draft_id(token, self._context.cluster.domain)

    async def _find_draft(self, request: WebRequest, token: str) -> int | None:
        if not TOKEN.fullmatch(token):
            return None
        return max(await self._mailbox(request).find(DRAFTS, self._draft_id(token)), default=None)

    async def _stored_attachments(
        self, request: WebRequest, draft: Draft, version: StoredVersion | None = None
    ) -> list[StoredAttachment]:
        if version:
            saved = max(version.uids, default=None)
        else:
            saved = await self._find_draft(request, draft.token)
        try:
            return await self._composer.stored_attachments(self._mailbox(request), draft, saved)
        except InvalidMessage as error:
            if version and await self._find_draft(request, draft.token) != saved:
                raise ReplacedMeanwhile from error
            raise

    async def _attachments(self, message: ParsedMessage) -> list[StoredAttachment]:
        return await self._context.environment.run_in_thread(stored_attachments, message)


def _is_inline(request: WebRequest) -> bool:
    return request.query.text("inline", "") == "1"


def _notice_key(merged: Merged) -> str:
    return "both" if merged.has_both else "changes"


def _keys_of(stored: Sequence[StoredAttachment], html: str) -> dict[str, object]:
    """Return the identifiers of a draft's attachments and inline images, for the compose form.

    New attachments come last. The images are keyed by Content-ID.
    """
    images = embedded_images(html)
    return {
        "attachments": [each.key for each in stored if each.content_id not in images],
        "images": {each.content_id: each.key for each in stored if each.content_id in images},
    }
