"""The page "New document" of a channel."""

from __future__ import annotations

from penncloud.services.base.rights import Edit
from penncloud.services.cooperation import CannotCreateDocument
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.web.chat._frame import frame_values
from penncloud.web.chat._pages import ERRORS, ChatPages
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.request import WebRequest


class _NewDocument(ChatPages):
    async def show(self, request: WebRequest, name: str, problem: str = "") -> bytes:
        access = await (await self._open(request, name)).require(Edit)
        return self._context.page(
            request,
            "chat/new_document.html",
            problem=problem,
            entered=request.form().text("title", "") if problem else "",
            request_id=self._context.environment.entropy(16).hex(),
            **await frame_values(self._context, request, access) | {"is_place": False},
        )

    async def create(self, request: WebRequest, name: str) -> bytes:
        access, form = await self._open(request, name), request.form()
        try:
            document = await self._cloud.chat.documents.create(
                access, form.text("title", ""), form.text("id")
            )
        except (CannotCreateDocument, QuotaExceeded) as error:
            return await self.show(request, name, sentence(error))
        return see_other(request, document.path)


def mount(app: Application, context: WebContext) -> None:
    pages = _NewDocument(context)
    app.route("/chat/c/<name>/document", errors=ERRORS)(pages.show)
    app.route("/chat/c/<name>/document", methods=["POST"], errors=ERRORS)(pages.create)
