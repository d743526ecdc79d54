"""Nextcloud's browser-based login flow, which gives each app its own app password.

Desktop clients open the page in the user's browser and poll for the result. Phone apps show the page
themselves and recognize the result by its URL, which begins with `nc://login/`.
"""

from __future__ import annotations

import re
from typing import Any, Final
from urllib.parse import urlencode

from penncloud.platform.i18n import message_of, tr
from penncloud.services.identity.logins.app_logins import AppLogins, InvalidLogin
from penncloud.services.identity.logins.app_passwords import (
    NewAppPassword,
    SentAppPassword,
    TooManyPasswords,
)
from penncloud.services.identity.logins.ways import Client
from penncloud.services.identity.renamed_users import shown_name
from penncloud.web.core.application import Application, json_response, see_other
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.core.security import CONTENT_SECURITY_POLICY
from penncloud.web.nextcloud._ocs import json_error, ocs_route

_PAGE: Final = "/connect"
_PHONE_PAGE: Final = "/index.php/login/flow"
# Older clients and phones send, for example, "Mozilla/5.0 (Android) Nextcloud-android/3.30.0".
_USER_AGENT: Final = re.compile(r"Mozilla/5\.0 \(([\w ]+)[^)]*\) ([\w-]+)/")
# Without this, browsers do not follow the redirect to the app after the form was sent.
_PHONE_POLICY: Final = CONTENT_SECURITY_POLICY.replace(
    "form-action 'self'", "form-action 'self' nc:"
)


def app_name(user_agent: str) -> str:
    """Return a client's display name: the name it reports, or else its operating system."""
    match = _USER_AGENT.match(user_agent)
    if match is None:
        return user_agent.strip() or "App"
    kind = "Desktop" if match[2] == "mirall" else "Phone"
    return f"{kind} app on {match[1]}"


def _app_label(name: str) -> str:
    """Return a result of `app_name` as a translatable message."""
    kind, _, device = name.partition(" app on ")
    labels = {
        "Desktop": tr("Desktop app on {device}", device=device),
        "Phone": tr("Phone app on {device}", device=device),
    }
    return labels.get(kind, name) if device else name


class LoginPages:
    def __init__(self, context: WebContext) -> None:
        authenticator = context.cloud.authenticator
        self._context = context
        self._app_passwords = authenticator.app_passwords
        self._credential_issuer = context.cloud.credential_issuer
        self._logins = AppLogins(
            context.table, context.environment, authenticator.tokens, self._credential_issuer
        )

    def mount(self, app: Application) -> None:
        options: Any = {"methods": ["POST"], "access": "open", "error_body": json_error}
        app.route("/index.php/login/v2", **options)(self.start)
        app.route("/index.php/login/v2/poll", **options)(self.poll)
        app.route(_PAGE)(self.page)
        app.route(_PAGE, methods=["POST"])(self.grant)
        app.route(_PHONE_PAGE)(self.phone_page)
        app.route(_PHONE_PAGE, methods=["POST"])(self.grant_phone)
        ocs_route(app, "/core/getapppassword")(self.create_password)
        ocs_route(app, "/core/apppassword", methods=["DELETE"])(self.delete_password)

    async def start(self, request: WebRequest) -> bytes:
        """Start the login of a desktop client."""
        login = await self._logins.start(app_name(request.getHeader("user-agent") or ""))
        url = request.base_url
        poll = {"token": login.poll_token, "endpoint": f"{url}/index.php/login/v2/poll"}
        page = f"{url}{_PAGE}?{urlencode({'app': login.page_token})}"
        return json_response(request, {"poll": poll, "login": page})

    async def poll(self, request: WebRequest) -> bytes:
        """Return the app password, or 404 as long as the user has not granted access."""
        token = request.form().text("token", "") or request.query.text("token", "")
        found = await self._logins.poll(token)
        if found is None:
            raise WebError(404, "The user has not granted access yet.")  # not translated
        name, password = found
        result = {
            "server": request.base_url,
            "loginName": shown_name(name),
            "appPassword": password,
        }
        return json_response(request, result)

    async def page(self, request: WebRequest) -> bytes:
        """Ask the user whether the client may have access."""
        token = request.query.text("app", "")
        try:
            app = await self._logins.app(token)
        except InvalidLogin as error:
            return self._page(request, problem=message_of(error))
        return self._page(request, app=_app_label(app), action=_PAGE, token=token)

    async def grant(self, request: WebRequest) -> bytes:
        try:
            await self._logins.grant(
                request.form().text("app", ""), request.login.name, request.login
            )
        except (InvalidLogin, TooManyPasswords) as error:
            return self._page(request, problem=message_of(error))
        return self._page(request, is_connected=True)

    def phone_page(self, request: WebRequest) -> bytes:
        request.setHeader("content-security-policy", _PHONE_POLICY)
        app = app_name(request.getHeader("user-agent") or "")
        return self._page(request, app=_app_label(app), action=_PHONE_PAGE)

    async def grant_phone(self, request: WebRequest) -> bytes:
        """Create an app password, and pass it to the phone app in the redirect URL."""
        name = request.login.name
        app = app_name(request.getHeader("user-agent") or "")
        try:
            password = await self._credential_issuer.add(
                self._app_passwords, name, NewAppPassword(app), request.login
            )
        except TooManyPasswords as error:
            return self._page(request, problem=message_of(error))
        server, username = request.base_url, shown_name(name)
        return see_other(request, f"nc://login/server:{server}&user:{username}&password:{password}")

    async def create_password(self, request: WebRequest) -> dict[str, str]:
        """Give an app password to a client that has logged in with the password of the account."""
        _, password = request.basic_credentials or ("", "")
        name, address = request.login.name, request.client_address
        if await self._app_passwords.check(SentAppPassword(name, password), Client(address)):
            raise WebError(403, "This client already has an app password.")  # not translated
        app = app_name(request.getHeader("user-agent") or "")
        try:
            return {
                "apppassword": await self._credential_issuer.add(
                    self._app_passwords, name, NewAppPassword(app), request.login
                )
            }
        except TooManyPasswords as error:
            raise WebError(403, str(error)) from error

    async def delete_password(self, request: WebRequest) -> list[str]:
        """Delete a client's app password, after the user has removed the account from that client."""
        _, password = request.basic_credentials or ("", "")
        if not await self._app_passwords.revoke_used(request.login.name, password):
            raise WebError(403, "This client does not use an app password.")  # not translated
        return []

    def _page(self, request: WebRequest, **values: Any) -> bytes:
        common: dict[str, Any] = {"app": "", "action": "", "token": "", "is_connected": False}
        return self._context.page(request, "account/connect_app.html", **common | values)
