"""Routes to save, insert and edit mail templates. They are listed and deleted like other messages.

An edit of a template is a draft until it is saved. That draft has the header `_EDITED`, whose value is the
template's FOLDER/UID, or "new". It gives the compose form the button "Save template" instead of "Send".
"""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import Sequence
from functools import partial
from typing import Final
from urllib.parse import quote

from attrs import evolve

from penncloud.services.base.concurrency import gather
from penncloud.services.base.rights import Edit
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.mailbox.cells import MAX_UID
from penncloud.services.mail.mailbox.editor import ReplacedMeanwhile, StoredVersion
from penncloud.services.mail.mailbox.folders import DRAFTS, BadFolder, templates_folder
from penncloud.services.mail.mailbox.withheld import PrivateLink
from penncloud.services.mail.message import plain_text
from penncloud.services.mail.message.compose import BadHeader
from penncloud.services.mail.message.contents import Item
from penncloud.services.mail.message.draft_headers import kept_headers
from penncloud.services.mail.message.headers import Headers
from penncloud.services.mail.message.html import embedded_images
from penncloud.services.mail.sending import templates
from penncloud.services.mail.sending.outbox import TooLarge
from penncloud.services.mail.sending.sending import InvalidMessage
from penncloud.services.mail.sending.templates import Template, UnusableTemplate
from penncloud.services.mail.settings.signatures import Signature, read_with_signatures
from penncloud.services.mail.sharing.shared_mailboxes import MailboxAccess
from penncloud.web.core.application import json_response
from penncloud.web.core.request import WebRequest
from penncloud.web.mail import _prefill as prefill
from penncloud.web.mail._compose import ComposePages
from penncloud.web.mail._draft import Draft, DraftForm
from penncloud.web.mail._layout import go_to
from penncloud.web.mail._places import MailboxLocation, MailboxRouter, place_of
from penncloud.web.mail._recipients import draft_recipients
from penncloud.web.mail._saved_drafts import DraftGone

_EDITED: Final = "x-replaces-template"
_PLACE: Final = re.compile(r"([\w-]+)/([0-9]{1,9})")
_ERRORS: Final = {
    UnusableTemplate: 422,
    InvalidMessage: 422,
    BadHeader: 422,
    PrivateLink: 422,
    TooLarge: 422,
    QuotaExceeded: 422,
    BadFolder: 409,
    ReplacedMeanwhile: 503,
}


class TemplatePages(ComposePages):
    """Routes for templates."""

    def mount(self, places: MailboxRouter) -> None:
        get = partial(places.route, errors=_ERRORS)
        get("/compose/templates", is_personal=True)(self.choices)
        get("/compose/template", is_for_readers=False)(self.form)
        get("/compose/edit-template", is_for_readers=False, defaults={"is_edit": True})(self.form)
        get("/<folder_id>/<int:uid>/template")(self.contents)
        post = partial(
            get,
            methods=["POST"],
            streamed=True,
            csrf_in_body=True,
            max_body_bytes=self._context.cluster.max_message_bytes,
        )
        post("/save-as-template")(self.save_as)
        post("/save-template")(self.finish_edit)

    async def choices(self, request: WebRequest) -> bytes:
        """Return the HTML that lists the templates of all the user's mailboxes, and where to save one."""
        mailboxes = await self._cloud.mail.shared.all(request.login.name)
        folders = [[each.folder for each in listed.overview.folders] for listed in mailboxes]
        lists = await gather(
            templates.list_templates(listed.access.mailbox, own)
            for listed, own in zip(mailboxes, folders, strict=True)
        )
        return self._context.page(
            request,
            "mail/template_choices.html",
            mailboxes=[
                (MailboxLocation(listed.access), *found)
                for listed, found in zip(mailboxes, lists, strict=True)
            ],
        )

    async def contents(self, request: WebRequest, folder_id: str, uid: int) -> bytes:
        """Return what a script inserts into the message that is being written, as JSON."""
        signatures = await self._signatures(request)
        template = await self._messages.template(self._mailbox(request), folder_id, uid, signatures)
        url = f"{place_of(request).url}/{quote(folder_id)}/{uid}/attachments"

        def described(items: Sequence[Item]) -> list[dict[str, str]]:
            return [
                {
                    "url": f"{url}/{each.part.number}",
                    "name": each.part.download_name,
                    "type": each.part.content_type,
                    "content_id": each.part.content_id,
                }
                for each in items
            ]

        answer = {
            "subject": template.subject,
            "text": template.text,
            "html": template.html or plain_text.to_html(template.text),
            "images": described(template.images),
            "attachments": described(template.attachments),
        }
        return json_response(request, answer)

    async def form(self, request: WebRequest, is_edit: bool = False) -> bytes:
        """Show a new message from the template at `folder` and `uid`.

        With `is_edit`, the form changes that template. It creates one if there is no `uid`, or if that
        message is real mail.
        """
        query = request.query
        if page := await self._saved_page(request, query.text("saved", "")):
            return page
        uid = query.integer("uid", 0, 0, MAX_UID)
        if is_edit and not uid:
            return await self._form(request, Draft(kept_headers=_marked(b"", "new")), [])
        folder_id = query.text("folder")
        original = await self._messages.open(self._mailbox(request), folder_id, uid)
        template = await self._context.environment.run_in_thread(
            templates.as_template, original.contents, await self._signatures(request)
        )
        own = (await self._senders(request).for_message(original)).all
        draft = prefill.edit(original, prefill.OriginalText(template.text, template.html), own)
        draft.folder, draft.uid = folder_id, str(uid)
        # The Reply-To of somebody else's message is not the user's choice.
        headers = _unmarked(original.structure.headers) if draft.sender or is_edit else b""
        is_replaced = templates.is_written_as_template(original.message, original.structure.headers)
        edited = f"{folder_id}/{uid}" if is_replaced else "new"
        draft.kept_headers = _marked(headers, edited if is_edit else "")
        files = await self._context.environment.run_in_thread(_stored_files, template)
        if not is_edit:
            _, signatures = await read_with_signatures(self._mailbox(request))
            _sign_below(draft, signatures.of(self._sender(request, draft)))
        return await self._form(request, draft, files, own=own, keeps_formatting=is_edit)

    async def save_as(self, request: WebRequest) -> bytes:
        """Save a copy of the form's draft as a template in the mailbox of `owner`. The draft stays."""
        form, draft = await self._read(request)
        user = request.login.name
        owner = self._cloud.renamed.key(request.query.text("owner", user))
        target = await self._cloud.mail.shared.open(owner, user)
        version = await self._drafts(request).find(draft)
        key = f"{draft.token} {draft.subject}"
        await self._store_template(request, target, form, draft, version, key=key)
        return json_response(request, {})

    async def finish_edit(self, request: WebRequest) -> bytes:
        """Replace the template that the form edits, and delete the draft of the edit."""
        form, draft = await self._read(request)
        place, mailbox, drafts = place_of(request), self._editable(request), self._drafts(request)
        version = await drafts.find(draft)
        is_repeated = await templates.has_template(mailbox, self._template_id(draft.send_token))
        if not is_repeated:
            try:
                if merged := await drafts.merge_unseen(draft, version):
                    return await self._show_merged(request, draft, merged)
            except DraftGone as error:
                return await self._error_response(request, draft, [], error)
            await self._store_template(
                request, place.access, form, draft, version, key=draft.send_token
            )
        was_changed = False
        if old := _PLACE.fullmatch(draft.kept_fields.text(_EDITED)):
            was_changed = not await templates.delete_replaced(mailbox, old[1], int(old[2]))
        if not is_repeated or drafts.has_seen(draft, version):
            await mailbox.editor.delete(DRAFTS, {*version.uids, *draft.opened_uids})
            await drafts.record_discarding(draft)
        folder = templates_folder(each.folder for each in await mailbox.folders())
        outcome = "added" if was_changed and not is_repeated else "saved"
        path = f"{place.folder_path(folder.id)}?template={outcome}" if folder else place.url
        return go_to(request, path)

    async def _store_template(
        self,
        request: WebRequest,
        target: MailboxAccess,
        form: DraftForm,
        draft: Draft,
        version: StoredVersion,
        *,
        key: str,
    ) -> None:
        mailbox = target.require(Edit)
        stored = await self._stored_attachments(request, draft, version)
        signatures = await self._signatures(request)
        text, body = await self._context.environment.run_in_thread(
            templates.own_text, draft.text, draft.html, draft.kind, signatures
        )
        quoted_images = embedded_images(draft.html) - embedded_images(body)
        files = [each for each in stored if each.content_id not in quoted_images]
        own = evolve(draft, text=text, html=body)
        is_same_mailbox = target.owner == place_of(request).owner
        sender = draft.sender if is_same_mailbox else ""
        message = evolve(
            await self._composer.message(request.login.name, own, form, files),
            sender=NamedAddress("", sender or self._cloud.renamed.address(target.owner)),
            to=await draft_recipients(self._context, draft.to),
            cc=await draft_recipients(self._context, draft.cc),
            bcc=await draft_recipients(self._context, draft.bcc),
            kept_headers=_unmarked(draft.kept_fields),
            message_id=self._template_id(key),
        )
        await templates.save_template(self._cloud.mail.drafts, mailbox, message)

    async def _signatures(self, request: WebRequest) -> list[Signature]:
        own = self._cloud.mail.shared.own(request.login.name).mailbox
        return await templates.known_signatures(self._mailbox(request), own)

    def _template_id(self, key: str) -> str:
        return templates.template_id(key, self._context.cluster.domain)


def _stored_files(template: Template) -> list[prefill.StoredAttachment]:
    return [prefill.stored_attachment(each) for each in (*template.images, *template.attachments)]


def _sign_below(draft: Draft, signature: Signature) -> None:
    if signature.text:
        draft.text += f"\n\n{signature.text}"
    if signature.html and draft.html:
        draft.html += f"<div><br></div>{signature.html}"


def _unmarked(headers: Headers) -> bytes:
    """Return the headers that a template keeps, which exclude the mark of an edit."""
    fields = tuple(each for each in headers.fields if each[0] != _EDITED)
    return kept_headers(Headers(fields, headers.charset))


def _marked(headers: bytes, edited: str) -> str:
    """Return `Draft.kept_headers` for a form that edits the template `edited`, if that is not empty."""
    mark = f"{_EDITED}: {edited}\r\n" if edited else ""
    return b64encode(headers + mark.encode()).decode()
