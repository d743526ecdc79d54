"""The page on which users resume the shares and public links that a revocation has paused."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.identity.given_access import PAUSED_PAGE
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import Pages, WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.request import WebRequest

# A form has a limited number of fields.
_SHOWN: Final = 1000


def mount(app: Application, context: WebContext) -> None:
    page = _PausedPage(context)
    app.route(PAUSED_PAGE)(page.show)
    app.route(PAUSED_PAGE, methods=["POST"])(page.resume)


class _PausedPage(Pages):
    async def show(self, request: WebRequest, problem: str = "") -> bytes:
        paused = await self._cloud.given_access.paused(request.login.name)
        return self._context.page(
            request,
            "account/paused.html",
            problem,
            paused=paused[:_SHOWN],
            done=tr("Access resumed") if request.query.text("done", "") else "",
        )

    async def resume(self, request: WebRequest) -> bytes:
        """Resume the share or link whose button was clicked, or else all that the page has listed."""
        form = request.form()
        try:
            ids = frozenset(form.all("resume") or form.all("listed"))
            await self._cloud.given_access.resume(request.login.name, ids)
        except CannotShare as error:
            return await self.show(request, sentence(error))
        return see_other(request, f"{PAUSED_PAGE}?done=1")
