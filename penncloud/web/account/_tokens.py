"""The section of the settings in which users create and revoke their API tokens."""

from __future__ import annotations

import contextlib
from typing import Any, Final

from penncloud.platform.i18n import tr
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.logins.api_tokens import (
    ADMIN_SCOPE,
    DEFAULT_DAYS,
    MAX_DAYS,
    NoSuchToken,
    TokenRefused,
)
from penncloud.web.account._login import LoginSteps
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import sentence, wait_text
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest

_REACHES: Final = {
    "account": tr("See your quota and used space, change your profile, and find people"),
    "files": tr("Manage your shares and links"),
    "mail": tr("Read, sort and send mail, also in shared mailboxes"),
    "chat": tr("Read and write in your channels, and manage them"),
    "calls": tr("Create links for calls"),
    "calendars": tr("See, change and share your calendars, and find rooms"),
    "contacts": tr("See and change your contacts"),
    "forms": tr("Create and respond to forms, and see their responses"),
    "notifications": tr("See and clear your notifications, and change their settings"),
    "push": tr("List, test and remove your devices that get push notifications"),
    "groups": tr("See your groups, and change the members of those that you manage"),
    "forwarding": tr("Change your mail forwarding and filters"),
    "tokens": tr("Create and revoke your tokens"),
    "admin": tr("Everything that an administrator can do"),
}


class TokenPage(LoginSteps):
    async def show(
        self, request: WebRequest, problem: str = "", status: int = 400, new_token: str = ""
    ) -> bytes:
        return await self._context.settings_page(
            request,
            "account/tokens.html",
            problem,
            status,
            entered=request.form() if problem else Form({}),
            new_token=new_token,
            done=tr("Token revoked.") if request.query.text("done", "") else "",
        )

    async def read_values(self, request: WebRequest) -> dict[str, Any]:
        tokens = self._cloud.api_tokens
        scopes = [each for each in tokens.scopes if each != ADMIN_SCOPE or request.login.is_admin]
        account = await self._own_account(request)
        return {
            "tokens": await tokens.all(request.login.name),
            "scopes": {
                each: self._explain(each) for each in scopes if self._cloud.parts.is_on(each)
            },
            "entered": Form({}),
            "now": self._context.environment.now(),
            "new_token": "",
            "default_days": str(DEFAULT_DAYS),
            "has_password": account.has_password,
            "provider": self._provider_name if account.is_linked else "",
            "is_confirmed": await self._has_passed_provider(request),
        }

    async def create(self, request: WebRequest) -> bytes:
        """Create an API token and show it once.

        The token outlives the session, so the user must re-authenticate.
        """
        form, name = request.form(), request.login.name
        days = form.integer("days", DEFAULT_DAYS, 0, MAX_DAYS) or None
        try:
            if not await self._has_passed_provider(request):
                if not (await self._own_account(request)).has_password:
                    return await self.show(request, tr("Please confirm who you are first."), 403)
                if not await self._verify_password(request, name, form.text("password", "")):
                    return await self.show(request, tr("The current password is incorrect."), 403)
            token, _ = await self._cloud.api_tokens.create(
                name,
                form.text("label", ""),
                form.all("scope"),
                days,
                actor=name,
                requester=request.login,
            )
        except TooManyAttempts as error:
            return await self.show(request, wait_text(error), 429)
        except TokenRefused as error:
            return await self.show(request, sentence(error))
        return await self.show(request, new_token=token)

    async def revoke(self, request: WebRequest) -> bytes:
        name = request.login.name
        with contextlib.suppress(NoSuchToken):
            await self._cloud.api_tokens.revoke(name, request.form().text("id"), actor=name)
        return see_other(request, "/account/tokens?done=revoked")

    async def _has_passed_provider(self, request: WebRequest) -> bool:
        return await self._is_confirmed(request) and (await self._own_account(request)).is_linked

    def _explain(self, scope: str) -> str:
        """Describe what a scope gives access to.

        A feature's scope is described by its endpoints' subjects.
        """
        subjects = (each.subject for each in self._context.endpoints if each.scope == scope)
        text = _REACHES.get(scope) or ", ".join(dict.fromkeys(subjects)).capitalize()
        return text or tr("Nothing yet: it has no routes in the API")
