"""The page on which users create and revoke their API tokens."""

from __future__ import annotations

import contextlib
from typing import Final

from attrs import frozen

from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.api_tokens import ADMIN_SCOPE, MAX_DAYS, NoSuchToken, TokenRefused
from penncloud.web.account._login import verify_password, wait_text
from penncloud.web.core.application import Application, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import sentence
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_PAGE: Final = "/account/tokens"


@frozen
class _TokenPage:
    _context: WebContext

    async def show(self, request: WebRequest) -> bytes:
        return await self._page(request)

    async def create(self, request: WebRequest) -> bytes:
        """Show a new token. It outlasts the session, so it needs the password again."""
        form, name = request.form(), request.login.name
        days = form.integer("days", 0, 0, MAX_DAYS) or None
        try:
            if not await verify_password(self._context, request, name, form.text("password", "")):
                return await self._refuse(request, 403, "The current password is incorrect.")
            token, _ = await self._context.cloud.api_tokens.create(
                name, form.text("label", ""), form.all("scope"), days, actor=name
            )
        except TooManyAttempts as error:
            return await self._refuse(request, 429, wait_text(error))
        except TokenRefused as error:
            return await self._refuse(request, 400, sentence(error))
        return await self._page(request, new_token=token)

    async def revoke(self, request: WebRequest) -> bytes:
        name = request.login.name
        with contextlib.suppress(NoSuchToken):
            await self._context.cloud.api_tokens.revoke(name, request.form().text("id"), actor=name)
        return see_other(request, f"{_PAGE}?done=revoked")

    async def _refuse(self, request: WebRequest, status: int, problem: str) -> bytes:
        request.setResponseCode(status)
        return await self._page(request, problem=problem)

    async def _page(self, request: WebRequest, problem: str = "", new_token: str = "") -> bytes:
        context, tokens = self._context, self._context.cloud.api_tokens
        scopes = [each for each in tokens.scopes if each != ADMIN_SCOPE or request.login.is_admin]
        return context.page(
            request,
            "account/tokens.html",
            tokens=await tokens.all(request.login.name),
            scopes={each: subjects for each in scopes if (subjects := self._subjects(each))},
            entered=request.form() if problem else Form({}),
            now=context.environment.now(),
            problem=problem,
            new_token=new_token,
            done="Token revoked." if request.query.text("done", "") else "",
        )

    def _subjects(self, scope: str) -> str:
        """Return what the endpoints of a scope are about, such as "Shares, links"."""
        subjects = (each.subject for each in self._context.endpoints if each.scope == scope)
        return ", ".join(dict.fromkeys(subjects)).capitalize()


def mount(app: Application, context: WebContext) -> None:
    page = _TokenPage(context)
    app.route(_PAGE)(page.show)
    app.route(_PAGE, methods=["POST"])(page.create)
    app.route(f"{_PAGE}/revoke", methods=["POST"])(page.revoke)
