"""Forgotten passwords: a link by mail to the recovery address, or from an administrator."""

from __future__ import annotations

from penncloud.platform.i18n import message_of, tr
from penncloud.services.identity.accounts import InvalidLink
from penncloud.services.identity.credentials import ResetLink
from penncloud.services.identity.passwords import MIN_CHARACTERS, BadPassword
from penncloud.web.account._login import LoginSteps
from penncloud.web.core.application import see_other
from penncloud.web.core.request import WebRequest


class RecoveryPages(LoginSteps):
    def forgot_form(self, request: WebRequest, problem: str = "") -> bytes:
        return self._context.page(request, "account/forgot.html", problem, 410, is_sent=False)

    async def forgot(self, request: WebRequest) -> bytes:
        """Send a link to the recovery address. The response does not tell whether there is one."""
        name = self._user_name(request.form().text("name", ""))
        cloud_url = self._context.config.lb_url
        await self._joining.recovery.request_link(name, request.client_address, cloud_url)
        return self._context.page(request, "account/forgot.html", is_sent=True)

    async def reset_form(self, request: WebRequest) -> bytes:
        name, token = request.query.text("name", ""), request.query.text("token", "")
        try:
            link, _ = await self._cloud.accounts.check_reset_token(name, token)
        except InvalidLink as error:
            return self.forgot_form(request, message_of(error))
        return await self._reset_page(request, link, name, token)

    async def reset(self, request: WebRequest) -> bytes:
        """Set a new password with a reset link, and log in."""
        form = request.form()
        name, token, new = form.text("name", ""), form.text("token", ""), form.text("new", "")
        try:
            link, _ = await self._cloud.accounts.check_reset_token(name, token)
            if new != form.text("again", ""):
                raise BadPassword(tr("The passwords don't match."))
            account = await self._joining.recovery.choose_password(
                name, token, new, request.client_address, revokes=bool(form.text("revoke", ""))
            )
        except InvalidLink as error:
            return self.forgot_form(request, message_of(error))
        except BadPassword as error:
            return await self._reset_page(request, link, name, token, message_of(error))
        if account.disabled:
            return see_other(request, "/login")
        return await self._continue_login(request, account)

    async def _reset_page(
        self, request: WebRequest, link: ResetLink, name: str, token: str, problem: str = ""
    ) -> bytes:
        return self._context.page(
            request,
            "account/reset.html",
            name=name,
            token=token,
            link=link,
            revokes=bool(problem and request.form().text("revoke", "")),
            is_invited=await self._joining.recovery.is_invited(name),
            problem=problem,
            min_characters=MIN_CHARACTERS,
        )
