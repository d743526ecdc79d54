"""The pages on which editors handle requests: one response with its decision, and the form's spreadsheet."""

from __future__ import annotations

from typing import Final

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.migrations import UpgradePending
from penncloud.services.base.rights import Edit
from penncloud.services.cooperation import CannotWriteSheet, SheetIsBusy
from penncloud.services.forms.answers import AnswerChanged
from penncloud.services.forms.decisions import MAX_COMMENT_CHARS
from penncloud.services.forms.feature import FormsFeature
from penncloud.services.forms.forms import Access
from penncloud.services.forms.questions import BadForm
from penncloud.services.forms.rows import Verdict
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.forms import uid_of
from penncloud.web.core.request import WebRequest
from penncloud.web.core.time_zones import time_zone
from penncloud.web.forms._pages import form_page, path_of, sheet_url
from penncloud.web.forms._results import open_answers

_VERDICTS: Final[dict[str, Verdict]] = {
    "approve": "approved",
    "reject": "rejected",
    "reopen": "reopened",
}
_MAX_VERSION: Final = 2**62


@frozen
class RequestPages:
    _context: WebContext
    _feature: FormsFeature

    async def show_answer(
        self,
        request: WebRequest,
        address: str,
        answer_id: str,
        problem: str = "",
        comment: str = "",
    ) -> bytes:
        access = await open_answers(self._feature.forms, request.login.name, address)
        answer = await self._feature.answers.get(access, answer_id)
        return form_page(
            self._context,
            request,
            "response.html",
            access,
            problem,
            status=409,
            answer=answer,
            people=await self._feature.answers.people_of([answer]),
            comment=comment,
            max_comment_chars=MAX_COMMENT_CHARS,
        )

    async def decide(self, request: WebRequest, address: str, answer_id: str) -> bytes:
        access, fields = await self._open(request, address), request.form()
        fields.require("version")
        verdict, comment = _VERDICTS.get(fields.text("action")), fields.text("comment", "")
        if verdict is None:
            raise WebError(400, tr("Invalid form data."))
        version = fields.integer("version", 0, 0, _MAX_VERSION)
        try:
            await self._feature.decisions.decide(access, answer_id, version, verdict, comment)
        except (AnswerChanged, BadForm) as error:
            return await self.show_answer(request, address, answer_id, sentence(error), comment)
        return see_other(request, f"{path_of(access)}/answers/{answer_id}")

    async def show_sheet(self, request: WebRequest, address: str, problem: str = "") -> bytes:
        access = await self._open(request, address)
        flow = await self._feature.flows.find(access)
        people = await self._context.cloud.people.identify([flow.user] if flow else [])
        return form_page(
            self._context,
            request,
            "sheet.html",
            access,
            problem,
            flow=flow,
            people=people,
            sheet_url=sheet_url(flow) if flow else "",
        )

    async def change_sheet(self, request: WebRequest, address: str) -> bytes:
        access, fields = await self._open(request, address), request.form()
        if "stop" in fields.fields:
            await self._feature.flows.stop(access)
        else:
            link, token = fields.text("link", "").strip(), uid_of(fields).replace("-", "")
            try:
                await self._feature.flows.start(access, link, time_zone(request), token)
            except (BadForm, CannotWriteSheet, SheetIsBusy, UpgradePending) as error:
                return await self.show_sheet(request, address, sentence(error))
        return see_other(request, f"{path_of(access)}/sheet")

    async def _open(self, request: WebRequest, address: str) -> Access[Edit]:
        return (await self._feature.forms.open(request.login.name, address)).require(Edit)
