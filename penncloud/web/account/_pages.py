"""Accounts in the browser: sign-up, login and forgotten passwords."""

from __future__ import annotations

import math
from typing import Final

from twisted.logger import Logger

from penncloud.platform.i18n import message_of, tr
from penncloud.rpc.registration import SERVING_TARGET
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import BadName, InvalidLink, NameTaken
from penncloud.services.identity.credentials import ResetLink
from penncloud.services.identity.invitations import InvalidInvitation
from penncloud.services.identity.logins.typed_passwords import TypedPassword
from penncloud.services.identity.logins.ways import KeeperUnavailable, LoginRefused
from penncloud.services.identity.passwords import MIN_CHARACTERS, BadPassword
from penncloud.services.ldap.feature import LdapFeature
from penncloud.store.table import StorageFailed, Unavailable
from penncloud.web.account._login import LoginSteps
from penncloud.web.account._returning import remember_application, target_of
from penncloud.web.core.application import json_response, see_other
from penncloud.web.core.errors import WebError, wait_text
from penncloud.web.core.request import SESSION_COOKIE, WebRequest
from penncloud.web.core.security import local_path, needs_new_login

_PROBE_DEADLINE_S: Final = 2.0
_log = Logger()


class AccountPages(LoginSteps):
    def session(self, request: WebRequest) -> bytes:
        """Return the user name as JSON. Scripts and programs use this to check the login."""
        return json_response(request, {"name": request.login.name})

    async def healthz(self, request: WebRequest) -> bytes:
        """Liveness check: respond while the reactor runs, even if the store is unavailable."""
        request.setHeader(b"content-type", b"text/plain; charset=utf-8")
        if request.uri == SERVING_TARGET:
            try:
                await self._cloud.migrations.version(_PROBE_DEADLINE_S)
            except Unavailable, StorageFailed:
                # Not status 503, which the graphs would show as a failed request of a user.
                return b"the store does not answer\n"
        return b"ok\n"

    async def login_form(self, request: WebRequest) -> bytes:
        target = local_path(request.query.text("next", "/"))
        if request.session is not None and not needs_new_login(target):
            return see_other(request, target)
        await self._cloud.settings.refresh()
        remember_application(request, target)
        return self._login_page(request, target)

    async def log_in(self, request: WebRequest) -> bytes:
        form = request.form()
        typed, renamed = form.text("name", ""), self._cloud.renamed
        name = renamed.parse_new(
            typed
        )  # The page shows it again, and must not tell the account's key.
        target = local_path(form.text("next", "/"))
        meant = await self._cloud.authenticator.account_name(renamed.parse_accepted(typed))
        credentials = TypedPassword(meant, form.text("password", ""))
        try:
            response = await self._log_in_with(request, credentials, target)
        except TooManyAttempts as error:
            request.setHeader("retry-after", str(math.ceil(error.wait_s)))
            return self._login_page(request, target, wait_text(error), 429, name)
        except LoginRefused as error:
            return self._login_page(request, target, message_of(error), name=name)
        except KeeperUnavailable as error:
            _log.warn("responded with status 503: {error}", error=str(error))
            return self._login_page(request, target, error.for_users, 503, name)
        if response is None:
            return self._login_page(request, target, await self._why_login_failed(), name=name)
        return response

    async def _why_login_failed(self) -> str:
        """Return the same text for every name, so that it tells nothing about an account."""
        if await self._cloud.backup_plans.is_access_closed():
            return tr(
                "Incorrect username or password, or your account is still closed after a restore from a"
                " backup. Ask your administrator to reopen it."
            )
        return tr("Incorrect username or password.")

    async def log_out(self, request: WebRequest) -> bytes:
        await self._cloud.sessions.end(request.login)
        request.set_cookie(SESSION_COOKIE, "", 0)
        return see_other(request, "/guest/login" if request.login.is_guest else "/login")

    async def sign_up_form(self, request: WebRequest) -> bytes:
        if request.session is not None:
            return see_other(request, local_path(request.query.text("next", "/")))
        return await self._sign_up_page(request, request.query.text("invitation", ""))

    async def sign_up(self, request: WebRequest) -> bytes:
        form = request.form()
        invitation = form.text("invitation", "")
        name = self._cloud.renamed.parse_new(form.text("name", ""))
        # After a lost response, the invitation is used up, and `_sign_up_again` logs the visitor in.
        was_created = await self._cloud.accounts.was_created_with(name, request.visitor_token)
        if not was_created and not await self._can_sign_up(request, invitation):
            request.setResponseCode(403)
            return await self._sign_up_page(request, invitation)
        password = form.text("password", "")
        if password != form.text("again", ""):
            return await self._sign_up_page(
                request, invitation, name, tr("The passwords don't match.")
            )
        try:
            account = await self._joining.sign_ups.with_password(
                name,
                password,
                invitation,
                request.client_address,
                request.visitor_token,
                is_private=request.is_private,
            )
        except NameTaken as error:
            return await self._sign_up_again(request, invitation, name, password, error)
        except (BadName, BadPassword, InvalidInvitation) as error:
            return await self._sign_up_page(request, invitation, name, message_of(error))
        except TooManyAttempts as error:
            raise WebError(
                429, tr("Too many new accounts from your IP address. Please try again later.")
            ) from error
        await self._begin_session(request, account)
        return see_other(request, _sign_up_target(request))

    async def _can_sign_up(self, request: WebRequest, invitation: str) -> bool:
        return await self._joining.sign_ups.is_possible(invitation, is_private=request.is_private)

    async def _sign_up_again(
        self,
        request: WebRequest,
        invitation: str,
        name: str,
        password: str,
        taken: NameTaken,
    ) -> bytes:
        """Respond to a sign-up with an existing name.

        If this browser has created the account, but did not receive the response, it is logged in.
        """
        if not await self._cloud.accounts.was_created_with(name, request.visitor_token):
            return await self._sign_up_page(request, invitation, name, str(taken))
        account = await self._verify_password(request, name, password)
        if account is None:
            text = tr(
                "You have already created this account. Please log in with the password that you "
                "chose."
            )
            return await self._sign_up_page(request, invitation, name, text)
        return await self._continue_login(request, account, _sign_up_target(request))

    async def _sign_up_page(
        self, request: WebRequest, invitation: str, name: str = "", problem: str = ""
    ) -> bytes:
        target = _sign_up_target(request)
        if not await self._can_sign_up(request, invitation):
            return self._context.page(
                request,
                "account/signup_closed.html",
                has_invitation=bool(invitation),
                target=target,
            )
        return self._context.page(
            request,
            "account/signup.html",
            invitation=invitation,
            target=target,
            name=name,
            problem=problem,
            min_characters=MIN_CHARACTERS,
        )


def _sign_up_target(request: WebRequest) -> str:
    fields = request.form() if request.method == b"POST" else request.query
    return target_of(request, fields.text("next", ""))


class RecoveryPages(LoginSteps):
    """Pages for resetting a password, with a link from a recovery mail or from an administrator."""

    def forgot_form(self, request: WebRequest, problem: str = "") -> bytes:
        return self._context.page(request, "account/forgot.html", problem, 410, is_sent=False)

    async def forgot(self, request: WebRequest) -> bytes:
        """Mail a reset link to the recovery address. The response doesn't reveal whether it exists."""
        name = self._cloud.renamed.parse_accepted(request.form().text("name", ""))
        cloud_url = self._context.config.lb_url
        await self._joining.recovery.request_link(name, request.client_address, cloud_url)
        directory = await self._cloud.feature(LdapFeature).admin.state()
        return self._context.page(
            request, "account/forgot.html", is_sent=True, has_directory=directory.setup is not None
        )

    async def reset_form(self, request: WebRequest) -> bytes:
        name, token = (
            self._cloud.renamed.key(request.query.text("name", "")),
            request.query.text("token", ""),
        )
        try:
            link, _ = await self._cloud.accounts.check_reset_token(name, token)
        except InvalidLink as error:
            return self.forgot_form(request, message_of(error))
        return await self._reset_page(request, link, name, token)

    async def reset(self, request: WebRequest) -> bytes:
        """Set a new password with a reset link, and log in."""
        form = request.form()
        name = self._cloud.renamed.key(form.text("name", ""))
        token, new = form.text("token", ""), form.text("new", "")
        try:
            link, _ = await self._cloud.accounts.check_reset_token(name, token)
            if new != form.text("again", ""):
                raise BadPassword(tr("The passwords don't match."))
            account = await self._joining.recovery.choose_password(
                name, token, new, request.client_address
            )
        except InvalidLink as error:
            return self.forgot_form(request, message_of(error))
        except BadPassword as error:
            return await self._reset_page(request, link, name, token, message_of(error))
        if account.disabled:
            return see_other(request, "/login")
        return await self._continue_login(request, account, target_of(request))

    async def _reset_page(
        self, request: WebRequest, link: ResetLink, name: str, token: str, problem: str = ""
    ) -> bytes:
        return self._context.page(
            request,
            "account/reset.html",
            name=self._cloud.renamed.username(name),
            token=token,
            link=link,
            is_invited=await self._joining.recovery.is_invited(name),
            problem=problem,
            min_characters=MIN_CHARACTERS,
        )
