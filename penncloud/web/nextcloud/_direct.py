"""Temporary download URLs for files. Phone apps pass them to a video player, which cannot log in."""

from __future__ import annotations

from functools import partial
from typing import Final

from penncloud.services.files.home.latest import with_edits
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.services.formats import base64url
from penncloud.services.identity.logins.login_tokens import LoginTokens, TokenEnded
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.errors import error_body
from penncloud.web.files import send_content
from penncloud.web.nextcloud._ids import find_number
from penncloud.web.nextcloud._ocs import fields, ocs_route

_URL: Final = "/remote.php/direct"
_LIFETIME_S: Final = 8 * 3600
_MAX_LIFETIME_S: Final = 24 * 3600


def mount_direct(app: Application, context: WebContext) -> None:
    files = context.cloud.files
    tokens = LoginTokens(context.cloud.authenticator, context.environment, "direct")

    @ocs_route(app, "/apps/dav/api/v1/direct", methods=["POST"], errors={NoSuchEntry: 404})
    async def create(request: WebRequest) -> dict[str, str]:
        sent = fields(request)
        number = sent.text("fileId")
        lifetime_s = sent.integer("expirationTime", _LIFETIME_S, 1, _MAX_LIFETIME_S)
        _, entry = await find_number(files, request.login.name, number)
        if entry.is_folder:
            raise WebError(400, "Only a file can have a direct address.")
        if not entry.can_download:
            raise WebError(403, "The owner does not allow downloads of this file.")
        assert request.password_login is not None
        token = await tokens.create(request.password_login, number, lifetime_s)
        return {"url": f"{request.base_url}{_URL}/{base64url.encode(token.encode())}"}

    @app.route(
        f"{_URL}/<token>",
        access="open",
        error_body=error_body,
        errors={NoSuchEntry: 404, TokenEnded: 404},
    )
    async def download(request: WebRequest, token: str) -> None:
        try:
            text = base64url.decode(token).decode()
        except ValueError as error:
            raise TokenEnded from error
        delegation = await tokens.read(text)
        request.rights.hold(partial(tokens.confirm, delegation))
        _, entry = await find_number(files, delegation.user, delegation.value)
        home = files.home(delegation.user)
        await send_content(request, home, await with_edits(home, entry), view=False)
