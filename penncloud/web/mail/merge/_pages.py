"""The pages on which a user prepares, previews, sends and follows a mail merge."""

from __future__ import annotations

import re
from typing import Any, Final

from attrs import evolve, frozen

from penncloud.platform.i18n import tr, translate
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.formats.tables.sources import TableFile
from penncloud.services.mail.mailbox.folders import DRAFTS
from penncloud.services.mail.mailbox.mailbox import MailboxMessage, find_status
from penncloud.services.mail.merge.merges import STATUS_LABELS, Merges, Source, reasons
from penncloud.services.mail.merge.records import ACCEPTABLE, BadMerge
from penncloud.services.mail.merge.sender import KEPT_DAYS
from penncloud.services.mail.merge.tables import MAX_ROWS
from penncloud.services.mail.message import html, plain_text
from penncloud.services.mail.sending.sending import REFUSALS
from penncloud.services.mail.sending.templates import list_templates
from penncloud.services.mail.sharing.shared_mailboxes import ListedMailbox
from penncloud.web.core.application import see_other, send_download
from penncloud.web.core.context import WebContext
from penncloud.web.core.encodings import TextUpload
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import disposition
from penncloud.web.core.tables import answered_forms
from penncloud.web.core.time_zones import time_zone
from penncloud.web.mail._frames import Frames
from penncloud.web.mail.merge._sources import DOCX, EmptyFields, Sources

_MESSAGE: Final = re.compile(r"([^/]+)/([\w-]+)/([0-9]{1,10})")
_LISTED_DRAFTS: Final = 50
_PAGE: Final = 50


async def _drafts(listed: ListedMailbox) -> list[MailboxMessage]:
    if not find_status(listed.overview.folders, DRAFTS).messages:
        return []
    drafts, _ = await listed.access.mailbox.page(DRAFTS, limit=_LISTED_DRAFTS)
    return [each for each in drafts if not each.is_deleted]


@frozen
class MergePages:
    _context: WebContext
    _merges: Merges

    async def show_start(self, request: WebRequest, problem: str = "") -> bytes:
        user, mail = request.login.name, self._context.cloud.mail
        mailboxes: list[dict[str, Any]] = []
        senders = await mail.addresses.sender_addresses(user)
        for listed in await mail.shared.all(user):
            access = listed.access
            folders = [each.folder for each in listed.overview.folders]
            templates, _ = await list_templates(access.mailbox, folders)
            drafts = await _drafts(listed)
            mailboxes.append({"owner": access.owner, "templates": templates, "drafts": drafts})
        return self._context.page(
            request,
            "mail/merge_start.html",
            problem,
            422,
            typed=request.form() if problem else request.query,
            mailboxes=mailboxes,
            senders=senders,
            forms=await answered_forms(self._context, request),
            merges=await self._merges.all(user),
            kept_days=KEPT_DAYS,
        )

    async def prepare(self, request: WebRequest) -> bytes:
        fields, sources = request.form(), self._sources(request)
        try:
            message = _MESSAGE.fullmatch(fields.text("message", ""))
            if message is None:
                raise BadMerge(tr("choose a draft or a template"))
            source = Source(
                self._context.cloud.renamed.key(message[1]), message[2], int(message[3])
            )
            file = await sources.file(_link_in(fields), fields.text("encoding", ""))
            if question := await self._ask_for_encoding(request, file):
                return question
            table = await sources.table(file, fields.text("sheet", "").strip())
            heading = fields.text("address_column", "").strip()
            merge = await sources.prepare(source, table, fields.text("sender", ""), heading)
        except (BadMerge, UpgradePending) as error:
            return await self.show_start(request, sentence(error))
        return see_other(request, f"/mail/merges/{merge.id}")

    async def show(
        self, request: WebRequest, merge_id: str, problem: str = "", done: str = ""
    ) -> bytes:
        user, query = request.login.name, request.query
        merge = await self._merges.get(user, merge_id)
        index = min(query.integer("row", 0, 0, MAX_ROWS), merge.row_count - 1)
        row = await self._merges.one_row(user, merge, index)
        start, is_filtered = query.integer("start", 0, 0, MAX_ROWS), bool(query.text("check", ""))
        if is_filtered:
            rows = await self._merges.rows_to_check(user, merge, start, _PAGE + 1)
        else:
            rows = dict(enumerate(await self._merges.rows(user, merge, start, _PAGE + 1), start))
        return self._context.page(
            request,
            "mail/merge.html",
            problem,
            409,
            done=done,
            merge=merge,
            index=index,
            row=row,
            message=await self._merges.messages.filled(user, merge, row),
            rows=list(rows.items())[:_PAGE],
            start=start,
            next_start=max(rows) if len(rows) > _PAGE else None,
            is_filtered=is_filtered,
            statuses=STATUS_LABELS,
            reasons=reasons,
            nonce=self._context.environment.entropy(16).hex(),
        )

    async def show_text(self, request: WebRequest, merge_id: str) -> bytes:
        """Return the formatted text of one row's message, for the frame of the preview."""
        user, messages = request.login.name, self._merges.messages
        merge = await self._merges.get(user, merge_id)
        row = await self._merges.one_row(user, merge, request.query.integer("row", 0, 0, MAX_ROWS))
        message = await messages.filled(user, merge, row)
        images = {}
        for number, file in enumerate(message.files):
            if file.content_id:
                data = b"".join([each async for each in messages.pieces(user, merge, number)])
                images[file.content_id] = file.content_type, data
        source = message.html or plain_text.to_html(message.text)
        safe = await self._context.environment.run_in_thread(html.sanitise, [source], images)
        return Frames(self._context).respond(request, safe, shows_images=False)

    async def act(self, request: WebRequest, merge_id: str) -> bytes:
        user, fields = request.login.name, request.form()
        try:
            match fields.text("action"):
                case "test":
                    index = request.query.integer("row", 0, 0, MAX_ROWS)
                    address = await self._merges.send_test(
                        user, merge_id, index, fields.text("nonce")
                    )
                    done = tr("A test email was sent to {address}.", address=address)
                    return await self.show(request, merge_id, done=done)
                case "send":
                    accepted = [each for each in ACCEPTABLE if each in fields.all("accept")]
                    await self._merges.start(user, merge_id, accepted, request.login)
                case "stop":
                    await self._merges.stop(user, merge_id)
                case "delete":
                    await self._merges.delete(user, merge_id)
                    return see_other(request, "/mail/merges")
                case _:
                    raise WebError(400, tr("Invalid form data."))
        except (BadMerge, *REFUSALS) as error:
            return await self.show(request, merge_id, sentence(error))
        return see_other(request, f"/mail/merges/{merge_id}")

    async def download_results(self, request: WebRequest, merge_id: str) -> None:
        merge = await self._merges.get(request.login.name, merge_id)
        pieces = self._merges.as_csv(request.login.name, merge)
        name = f"{translate(tr('Mail merge'))}.csv"
        await send_download(request, name, "text/csv; charset=utf-8", pieces)

    async def show_letters(
        self, request: WebRequest, problem: str = "", *, has_empty: bool = False
    ) -> bytes:
        return self._context.page(
            request,
            "mail/merge_letters.html",
            problem,
            422,
            typed=request.form() if problem else request.query,
            forms=await answered_forms(self._context, request),
            has_empty=has_empty,
        )

    async def download_letters(self, request: WebRequest) -> bytes:
        fields, sources = request.form(), self._sources(request)
        try:
            file = await sources.file(_link_in(fields), fields.text("encoding", ""))
            if question := await self._ask_for_encoding(request, file):
                return question
            table = await sources.table(file, fields.text("sheet", "").strip())
            letters = await sources.letters(
                fields.text("document", "").strip(), table, allows_empty="accept" in fields.fields
            )
        except BadMerge as error:
            has_empty = isinstance(error, EmptyFields)
            return await self.show_letters(request, sentence(error), has_empty=has_empty)
        request.setHeader("content-type", DOCX)
        name = f"{translate(tr('Letters'))}.docx"
        request.setHeader("content-disposition", disposition("attachment", name))
        return letters

    async def _ask_for_encoding(self, request: WebRequest, file: TableFile) -> bytes | None:
        """Return the page "Check the encoding", unless the file's encoding is known."""
        if file.codec:
            return None
        upload = await TextUpload.read(self._context, request.form(), file.data)
        if not upload.needs_question:
            return None
        # The file is read from its link again, so the page does not hold it.
        return evolve(upload, data=b"").ask(self._context, request, request.path.decode())

    def _sources(self, request: WebRequest) -> Sources:
        return Sources(self._context, request.login.name, time_zone(request))


def _link_in(fields: Form) -> str:
    return fields.text("responses", "") or fields.text("link", "").strip()
