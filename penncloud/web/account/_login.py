"""Steps of a login in the browser: password, second factor, session."""

from __future__ import annotations

import math
from typing import Final
from urllib.parse import urlencode

from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.two_factor import PENDING_LOGIN_S
from penncloud.web.account._devices import describe_device
from penncloud.web.core.application import see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import SESSION_COOKIE, VISITOR_COOKIE, WebRequest

# Identifies devices on which the account has logged in before, see `Authenticator`. Kept after logging out.
DEVICE_COOKIE: Final = "penncloud_device"
# The maximum in browsers. Each login renews it.
_DEVICE_S: Final = 400 * 86400.0
# `NAME:TOKEN` of a client that has proved the password, but not the second factor.
PENDING_LOGIN_COOKIE: Final = "penncloud_login"


def login_page(
    context: WebContext, request: WebRequest, target: str, name: str = "", problem: str = ""
) -> bytes:
    return context.page(
        request,
        "account/login.html",
        target=target,
        name=name,
        problem=problem,
        can_sign_up=context.config.sign_up == "open",
    )


async def verify_password(
    context: WebContext, request: WebRequest, name: str, password: str
) -> Account | None:
    """Return the account if this is its password, else None. Raises TooManyAttempts."""
    device = request.cookie(DEVICE_COOKIE)
    return await context.cloud.authenticator.log_in(name, password, request.client_address, device)


async def continue_login(
    context: WebContext, request: WebRequest, account: Account, target: str = "/"
) -> bytes:
    """Log in a user whose password is right, or ask for the second factor first. Then open `target`."""
    authenticator = context.cloud.authenticator
    trusted = request.cookie(trusted_cookie(account.name))
    if account.two_factor and not await authenticator.two_factor.is_trusted_device(
        account.name, trusted
    ):
        token = await authenticator.two_factor.create_pending_login(account)
        request.set_cookie(PENDING_LOGIN_COOKIE, f"{account.name}:{token}", PENDING_LOGIN_S)
        return see_other(request, f"/login/code?{urlencode({'next': target})}")
    return await finish_login(context, request, account, target)


async def finish_login(
    context: WebContext, request: WebRequest, account: Account, target: str
) -> bytes:
    """Log in a user who has proved all factors, and open `target`."""
    if not await begin_session(context, request, account):
        return see_other(request, f"/login?{urlencode({'next': target})}")
    return see_other(request, target)


async def begin_session(context: WebContext, request: WebRequest, account: Account) -> bool:
    """Start a session. Return False if the account was changed since it was read."""
    device = await context.cloud.authenticator.device_token(
        account.name, request.cookie(DEVICE_COOKIE), has_second_factor=account.two_factor
    )
    session = await context.cloud.sessions.start(
        account,
        device=describe_device(request.getHeader("user-agent") or ""),
        address=request.client_address,
    )
    if session is None:
        return False
    request.set_cookie(SESSION_COOKIE, session.cookie, context.cloud.sessions.lifetime_s)
    request.set_cookie(DEVICE_COOKIE, device, _DEVICE_S)
    for used in (VISITOR_COOKIE, PENDING_LOGIN_COOKIE):
        if request.cookie(used):
            request.set_cookie(used, "", 0)
    return True


async def find_pending_account(context: WebContext, request: WebRequest) -> Account | None:
    """Return the account whose password the client has proved within the last minutes, or None."""
    name, _, token = request.cookie(PENDING_LOGIN_COOKIE).partition(":")
    if not await context.cloud.authenticator.two_factor.is_pending_login(name, token):
        return None
    return await context.cloud.accounts.get(name)


def trusted_cookie(name: str) -> str:
    """Return the name of the cookie for "Don't ask again on this device", which depends on the account."""
    return f"penncloud_trusted_{name}"


def wait_text(error: TooManyAttempts) -> str:
    minutes = math.ceil(error.wait_s / 60)
    if minutes > 120:
        wait = f"{math.ceil(minutes / 60)} hours"
    else:
        wait = "1 minute" if minutes == 1 else f"{minutes} minutes"
    return f"Too many attempts. Please try again in {wait}."
