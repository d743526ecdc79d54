"""Steps of a login in the browser: password, second factor, session."""

from __future__ import annotations

from typing import Final
from urllib.parse import urlencode

from penncloud.platform.i18n import tr, trc
from penncloud.services.identity.accounts import Account, get_account
from penncloud.services.identity.logins.device_labels import describe_device
from penncloud.services.identity.logins.two_factor import PENDING_LOGIN_S
from penncloud.services.identity.logins.ways import Credentials, Proof
from penncloud.services.joining.feature import JoiningFeature
from penncloud.web.account._returning import APPLICATION_COOKIE
from penncloud.web.core.application import see_other
from penncloud.web.core.context import Pages
from penncloud.web.core.request import SESSION_COOKIE, VISITOR_COOKIE, WebRequest

# Identifies devices on which the account has logged in before, see `Authenticator`. Kept after logging out.
DEVICE_COOKIE: Final = "penncloud_device"
# The maximum in browsers. Each login renews it.
_DEVICE_S: Final = 400 * 86400.0
# `NAME:TOKEN` of a client that has proved the password, but not the second factor.
PENDING_LOGIN_COOKIE: Final = "penncloud_login"
# Signed token: the user has entered the password again in this session, or logged in at the provider again.
_CONFIRMED_COOKIE: Final = "penncloud_confirmed"
# Time to install an authenticator app.
_CONFIRMED_S: Final = 1800.0


class LoginSteps(Pages):
    """Base class of the pages that check a password or log a user in."""

    @property
    def _joining(self) -> JoiningFeature:
        return self._cloud.feature(JoiningFeature)

    @property
    def _provider_name(self) -> str:
        """The name of the OpenID Connect provider for users, or "" if there is none."""
        config = self._context.config
        if not config.oidc_issuer.strip():
            return ""
        return config.oidc_name or trc("after “log in with”", "your organization")

    def _login_page(
        self, request: WebRequest, target: str, problem: str = "", status: int = 403, name: str = ""
    ) -> bytes:
        return self._context.page(
            request,
            "account/login.html",
            problem,
            status,
            target=target,
            provider=self._provider_name,
            name=name,
            can_sign_up=self._cloud.settings.seems_open(is_private=request.is_private),
            has_guests=self._cloud.settings.seems_to_have_guests,
        )

    async def _log_in_with(
        self, request: WebRequest, credentials: Credentials[Proof], target: str
    ) -> bytes | None:
        """Log in with any login method, and go to `target`. Return None if no account matches.

        Raises TooManyAttempts, LoginRefused.
        """
        device = request.cookie(DEVICE_COOKIE)
        proof = await self._cloud.authenticator.check(credentials, request.login_address, device)
        if proof is None:
            return None
        if proof.has_second_factor:
            return await self._finish_login(request, proof.account, target)
        return await self._continue_login(request, proof.account, target)

    async def _verify_password(
        self, request: WebRequest, name: str, password: str
    ) -> Account | None:
        """Return the account if this is its password, else None. Raises TooManyAttempts."""
        device = request.cookie(DEVICE_COOKIE)
        return await self._cloud.authenticator.log_in(name, password, request.login_address, device)

    async def _own_account(self, request: WebRequest) -> Account:
        return await get_account(self._cloud.table, request.login.name)

    async def _set_confirmed(self, request: WebRequest) -> None:
        tokens = self._cloud.authenticator.tokens
        token = await tokens.create("confirm", request.login.id, _CONFIRMED_S)
        request.set_cookie(_CONFIRMED_COOKIE, token, _CONFIRMED_S)

    async def _is_confirmed(self, request: WebRequest) -> bool:
        """Return whether the user has recently re-authenticated in this session."""
        tokens = self._cloud.authenticator.tokens
        return await tokens.read("confirm", request.cookie(_CONFIRMED_COOKIE)) == request.login.id

    async def _continue_login(
        self, request: WebRequest, account: Account, target: str = "/"
    ) -> bytes:
        """Log in a user whose password is right, or ask for the second factor first. Then open `target`."""
        two_factor = self._cloud.authenticator.two_factor
        trusted = request.cookie(trusted_cookie(account.name))
        if account.two_factor and not await two_factor.is_trusted_device(account.name, trusted):
            token = await two_factor.create_pending_login(account)
            request.set_cookie(PENDING_LOGIN_COOKIE, f"{account.name}:{token}", PENDING_LOGIN_S)
            return see_other(request, f"/login/code?{urlencode({'next': target})}")
        return await self._finish_login(request, account, target)

    async def _finish_login(self, request: WebRequest, account: Account, target: str) -> bytes:
        """Log in a user who has proved all factors, and open `target`."""
        if account.has_lapsed(self._context.environment.now()):
            provider = self._provider_name
            return self._login_page(
                request,
                target,
                tr("Your access has expired. Please log in with {provider}.", provider=provider)
                if provider
                else tr("Your access has expired. Please ask an administrator."),
            )
        if not await self._begin_session(request, account):
            return see_other(request, f"/login?{urlencode({'next': target})}")
        return see_other(request, target)

    async def _begin_session(self, request: WebRequest, account: Account) -> bool:
        """Start a session. Return False if the account was changed since it was read."""
        browser = describe_device(request.getHeader("user-agent") or "")
        address = request.client_address
        session = await self._cloud.sessions.start(account, device=browser, address=address)
        if session is None:
            return False
        device = await self._cloud.authenticator.device_token(
            account.name,
            request.cookie(DEVICE_COOKIE),
            address=request.login_address,
            has_second_factor=account.two_factor,
        )
        await self._cloud.authenticator.logins.browser_logged_in(account.name, address, browser)
        request.set_cookie(SESSION_COOKIE, session.cookie, self._cloud.sessions.lifetime_s)
        request.set_cookie(DEVICE_COOKIE, device, _DEVICE_S)
        for used in (VISITOR_COOKIE, PENDING_LOGIN_COOKIE, APPLICATION_COOKIE):
            if request.cookie(used):
                request.set_cookie(used, "", 0)
        return True

    async def _find_pending_account(self, request: WebRequest) -> Account | None:
        """Return the account whose password the client has proved within the last minutes, or None."""
        name, _, token = request.cookie(PENDING_LOGIN_COOKIE).partition(":")
        if not await self._cloud.authenticator.two_factor.is_pending_login(name, token):
            return None
        return await self._cloud.accounts.get(name)


def trusted_cookie(name: str) -> str:
    """Return the name of the cookie for "Don't ask again on this device", which depends on the account."""
    return f"penncloud_trusted_{name}"
