"""Two-factor authentication in the browser: second step of the login, passkeys, and settings."""

from __future__ import annotations

import math
from typing import Final

from penncloud.platform.i18n import message_of, tr
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.logins.device_labels import describe_device, device_label
from penncloud.services.identity.logins.passkeys import InvalidPasskey, NewPasskey, PasskeyResponse
from penncloud.services.identity.logins.two_factor import TRUSTED_DEVICE_S, TwoFactor, WrongCode
from penncloud.web.account._login import DEVICE_COOKIE, LoginSteps, trusted_cookie
from penncloud.web.core.application import see_other
from penncloud.web.core.errors import WebError, wait_text
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import local_path

_SETTINGS: Final = "/account/two-factor"
# Confirmations on the page of the settings.
_DONE: Final = {
    "app": tr("Authenticator app added."),
    "app-deleted": tr("Authenticator app removed."),
    "passkey": tr("Passkey created."),
    "passkey-deleted": tr("Passkey deleted."),
    "off": tr("Two-factor authentication is off."),
}


class LoginPages(LoginSteps):
    """Pages for the second step of a login, and for logging in with a passkey."""

    async def code_form(self, request: WebRequest) -> bytes:
        target = local_path(request.query.text("next", "/"))
        account = await self._find_pending_account(request)
        if account is None:
            return see_other(request, "/login")
        return await self._code_page(request, account, target)

    async def verify_code(self, request: WebRequest) -> bytes:
        form = request.form()
        target = local_path(form.text("next", "/"))
        account = await self._find_pending_account(request)
        if account is None:
            return self._login_page(request, target, tr("That took too long. Please log in again."))
        authenticator = self._cloud.authenticator
        try:
            is_right = await authenticator.verify_code(
                account.name,
                form.text("code", ""),
                request.client_address,
                request.cookie(DEVICE_COOKIE),
            )
        except TooManyAttempts as error:
            request.setHeader("retry-after", str(math.ceil(error.wait_s)))
            return await self._code_page(request, account, target, wait_text(error), 429)
        if not is_right:
            problem = tr("This code is wrong or was already used. Please enter the next one.")
            return await self._code_page(request, account, target, problem)
        if form.text("trust", ""):
            token = await authenticator.two_factor.trust_device(account)
            request.set_cookie(trusted_cookie(account.name), token, TRUSTED_DEVICE_S)
        return await self._finish_login(request, account, target)

    async def passkey_options(self, request: WebRequest) -> bytes:
        request.setHeader(b"content-type", b"application/json")
        return (await self._cloud.passkeys.login_options(_origin(request), request.csrf)).encode()

    async def log_in_with_passkey(self, request: WebRequest) -> bytes:
        form = request.form()
        target = local_path(form.text("next", "/"))
        pending = await self._find_pending_account(request)
        credentials = PasskeyResponse(
            form.text("credential"), _origin(request), request.csrf, pending.name if pending else ""
        )
        try:
            response = await self._log_in_with(request, credentials, target)
        except InvalidPasskey as error:
            return self._login_page(request, target, message_of(error))
        if response is None:
            return self._login_page(
                request, target, tr("The passkey was not accepted. Please try again.")
            )
        return response

    async def _code_page(
        self,
        request: WebRequest,
        account: Account,
        target: str,
        problem: str = "",
        status: int = 403,
    ) -> bytes:
        factors = await self._cloud.authenticator.two_factor.get(account.name)
        return self._context.page(
            request,
            "account/code.html",
            problem,
            status,
            target=target,
            has_app=bool(factors.app_secret),
            has_passkeys=bool(factors.passkeys),
        )


class SettingsPages(LoginSteps):
    """Settings pages for a user's second factors. The user must re-enter the password first."""

    @property
    def _two_factor(self) -> TwoFactor:
        return self._cloud.authenticator.two_factor

    async def settings(self, request: WebRequest) -> bytes:
        if not await self._is_confirmed(request):
            return await self._password_page(request)
        return await self._settings_page(request)

    async def confirm_password(self, request: WebRequest) -> bytes:
        login = request.login
        try:
            account = await self._verify_password(
                request, login.name, request.form().text("password", "")
            )
        except TooManyAttempts as error:
            return await self._password_page(request, wait_text(error), 429)
        if account is None:
            return await self._password_page(request, tr("The current password is incorrect."))
        await self._set_confirmed(request)
        return see_other(request, _SETTINGS)

    async def app_form(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        return self._app_page(request, self._two_factor.new_app_secret())

    async def set_up_app(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        form = request.form()
        secret = form.text("secret")
        try:
            codes = await self._cloud.credential_issuer.set_up_app(
                request.login, secret, form.text("code", "")
            )
        except WrongCode as error:
            return self._app_page(request, secret, message_of(error))
        return self._added(request, "app", codes)

    async def remove_app(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        await self._two_factor.remove_app(request.login.name, request.login)
        return see_other(request, f"{_SETTINGS}?done=app-deleted")

    async def passkey_options(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        options = await self._cloud.passkeys.creation_options(
            request.login.name, _origin(request), request.csrf, self._cloud.settings.appearance.name
        )
        request.setHeader(b"content-type", b"application/json")
        return options.encode()

    async def create_passkey(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        form = request.form()
        login = request.login
        new = NewPasskey(
            form.text("label", ""), form.text("credential"), _origin(request), login.csrf
        )
        try:
            codes = await self._cloud.credential_issuer.add(
                self._cloud.passkeys, login.name, new, login
            )
        except InvalidPasskey as error:
            return await self._settings_page(request, problem=message_of(error))
        return self._added(request, "passkey", codes)

    async def remove_passkey(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        await self._two_factor.remove_passkey(
            request.login.name, request.form().text("id"), request.login
        )
        return see_other(request, f"{_SETTINGS}?done=passkey-deleted")

    async def create_recovery_codes(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        codes = await self._cloud.credential_issuer.create_recovery_codes(request.login)
        return self._context.page(request, "account/recovery_codes.html", codes=codes)

    async def turn_off(self, request: WebRequest) -> bytes:
        await self._require_confirmation(request)
        await self._two_factor.turn_off(request.login.name, request.login)
        return see_other(request, f"{_SETTINGS}?done=off")

    async def _require_confirmation(self, request: WebRequest) -> None:
        """Raise a WebError that leads to the password prompt, unless the user has just re-authenticated."""
        if await self._is_confirmed(request):
            return
        if not request.wants_page:
            raise WebError(403, tr("Please reload the page and enter your password again."))
        raise WebError(303, tr("Please enter your password again."), {"location": _SETTINGS})

    def _added(self, request: WebRequest, done: str, codes: list[str]) -> bytes:
        """Show the recovery codes if there are new ones. They are not shown again."""
        if codes:
            return self._context.page(request, "account/recovery_codes.html", codes=codes)
        return see_other(request, f"{_SETTINGS}?done={done}")

    async def _password_page(
        self, request: WebRequest, problem: str = "", status: int = 403
    ) -> bytes:
        return self._context.page(
            request,
            "account/confirm_password.html",
            problem,
            status,
            account=await self._own_account(request),
            provider=self._provider_name,
        )

    def _app_page(self, request: WebRequest, secret: str, problem: str = "") -> bytes:
        import segno
        from pyotp import TOTP

        user = self._context.cloud.renamed.address(request.login.name)
        # Apps divide the label at these characters.
        issuer = self._cloud.settings.appearance.name.replace(":", "").replace("/", "-")
        uri = TOTP(secret).provisioning_uri(user, issuer_name=issuer)
        return self._context.page(
            request,
            "account/authenticator_app.html",
            problem=problem,
            secret=secret,
            qr_code=segno.make(uri).svg_data_uri(scale=5, light="white"),
        )

    async def _settings_page(self, request: WebRequest, problem: str = "") -> bytes:
        return self._context.page(
            request,
            "account/two_factor.html",
            problem=problem,
            done=_DONE.get(request.query.text("done", ""), ""),
            factors=await self._two_factor.get(request.login.name),
            device=device_label(describe_device(request.getHeader("user-agent") or "")),
        )


def _origin(request: WebRequest) -> str:
    """Return the origin of the page that sent the request. `WebRequest.check_origin` has checked it."""
    origin = request.getHeader("origin")
    if origin is None:
        raise WebError(400, tr("Your browser did not send the Origin header."))
    return origin
