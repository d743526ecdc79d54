"""Admin page "Invite people": a pasted list or a CSV file, its preview, and the result with the links."""

from __future__ import annotations

import base64
import hashlib
import re
from functools import partial
from typing import Final

from attrs import frozen

from penncloud.platform.i18n.catalogues import ENGLISH
from penncloud.platform.i18n.locales import names_of
from penncloud.services.formats.csv_tables import NotATable, decode_table
from penncloud.services.identity.accounts import BadName, NameTaken
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.joining.imports import ImportOptions, ImportReport
from penncloud.services.joining.people_lists import MAX_LIST_BYTES, BadList
from penncloud.web.admin._layout import AdminPages
from penncloud.web.core import single_use
from penncloud.web.core.encodings import TextUpload
from penncloud.web.core.errors import sentence
from penncloud.web.core.forms import Form, parse_multipart
from penncloud.web.core.request import WebRequest

# A list can grow when it is converted to UTF-8, and the form can have a file besides.
MAX_BODY_BYTES: Final = 4 * MAX_LIST_BYTES


@frozen
class _Entered:
    text: str = ""
    groups: str = ""
    sends_mail: bool = True
    invites_again: bool = False
    admits_guests: bool = False
    keeps_guests: bool = False
    changes_addresses: bool = False

    @property
    def options(self) -> ImportOptions:
        groups = [
            each for each in re.split(r"[,;\uff0c\uff1b\u3001]", self.groups[:1000]) if each.strip()
        ]
        return ImportOptions(
            groups,
            self.sends_mail,
            self.invites_again,
            is_request=True,
            admits_guests=self.admits_guests,
            keeps_guests=self.keeps_guests,
            changes_addresses=self.changes_addresses,
        )

    @property
    def digest(self) -> str:
        """A hash of the form. It differs if the form was changed after its preview."""
        return hashlib.sha256(repr(self).encode()).hexdigest()


class ImportPages(AdminPages):
    tab = "users"

    def form(self, request: WebRequest) -> bytes:
        entered = _Entered(groups=request.query.text("groups", ""))
        return self._page(request, "import", entered=entered, report=None)

    async def submit(self, request: WebRequest) -> bytes:
        """Import a list of users if exactly this form has been previewed, otherwise show the preview."""
        parts = parse_multipart(request.getHeader("content-type") or "", request.data)
        fields = {name: values[-1] for name, values in parts.items()}
        file = fields.pop("file", b"")
        texts = {name: value.decode(errors="replace") for name, value in fields.items()}
        request.check_csrf(texts.get("csrf", ""))
        # A file replaces the pasted list.
        form = Form({name: [text] for name, text in texts.items() if name != "list"})
        upload = await TextUpload.read(self._context, form, file)
        if upload.needs_question:
            return upload.ask(self._context, request, "/admin/import")

        def with_text(text: str) -> _Entered:
            text = re.sub(r"\r{0,2}\n|\r", "\n", text)
            return _Entered(
                text=text,
                groups=texts.get("groups", ""),
                sends_mail="mail" in texts,
                invites_again="again" in texts,
                admits_guests=texts.get("guests") == "on",
                keeps_guests=texts.get("guests") == "keep",
                changes_addresses="change_addresses" in texts,
            )

        imports = self._cloud.feature(JoiningFeature).imports
        entered = with_text(texts.get("list", ""))
        try:
            if upload.data:
                in_thread = self._context.environment.run_in_thread
                entered = with_text(await in_thread(decode_table, upload.data, upload.codec))
            if texts.get("previewed") != entered.digest:
                report = await imports.preview(entered.text, entered.options)
                return await self._report_page(request, entered, report, is_done=False)
            run = partial(self._run, request, entered)
            if form_id := texts.get(single_use.FIELD):
                page: bytes = await single_use.respond_single_use(
                    self._context, request, form_id, run
                )
                return page
            return await run()
        except (BadList, NotATable, BadName, NameTaken) as error:
            return self._page(request, "import", sentence(error), entered=entered, report=None)

    async def _run(self, request: WebRequest, entered: _Entered) -> bytes:
        report = await self._cloud.feature(JoiningFeature).imports.run(
            request.login.name, entered.text, entered.options, self._context.config.lb_url
        )
        return await self._report_page(request, entered, report, is_done=True)

    async def _report_page(
        self, request: WebRequest, entered: _Entered, report: ImportReport, *, is_done: bool
    ) -> bytes:
        # The links are not stored, so the page itself has to contain their file.
        links = base64.b64encode(report.as_csv()).decode() if is_done else ""
        language = await self._cloud.settings.language() or ENGLISH
        return await self._long_page(
            request,
            "import",
            entered=entered,
            report=report,
            is_done=is_done,
            links=links,
            mail_language=language,
            mail_language_name=names_of(language)[0],
        )
