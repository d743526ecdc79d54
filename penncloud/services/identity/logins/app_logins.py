"""Browser-based login for apps: an app gets an app password without seeing the account password.

1. The app starts a login (`start`), opens a page in the browser, and begins to poll.
2. The user logs in there and grants access (`grant`), which creates the app password.
3. The app gets the username and the app password (`poll`).

Until access is granted, nothing is stored: both tokens are signed and contain the id of the login. The app
password is derived from this id and the key of the cluster, so it is never stored either, only its hash.
"""

from __future__ import annotations

from typing import Final

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.idempotency import DAY_AND_ID, IdempotencyMarks
from penncloud.services.base.random_codes import new_random_code
from penncloud.services.base.records import TEXT, RowKind
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.formats import base64url
from penncloud.services.identity.logins.app_passwords import (
    MAX_LABEL_CHARACTERS,
    AppPasswords,
    NewAppPassword,
)
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.requesters import Requester
from penncloud.store.table import Conflict, Table

LIFETIME_S: Final = 1200.0
APP_LOGIN_ROW: Final = RowKind(
    "app-logins", "Logins of apps that a user has granted in the browser."
)
_GRANTED: Final = APP_LOGIN_ROW.columns("DAY/ID", TEXT, "the username", key=DAY_AND_ID)


class InvalidLogin(PennCloudError):
    """An app's login request has expired, or has already been granted."""


@frozen
class AppLogin:
    """A login that an app has started. The page with `page_token` asks the user to grant access."""

    poll_token: str
    page_token: str


class AppLogins:
    """Starts, grants and polls the browser-based logins of apps. Every method raises Unavailable."""

    def __init__(
        self,
        table: Table,
        environment: Environment,
        tokens: SignedTokens,
        credential_issuer: CredentialIssuer,
    ) -> None:
        self._row = APP_LOGIN_ROW.open(table)
        self._entropy = environment.entropy
        self._tokens = tokens
        self._credential_issuer = credential_issuer
        self._app_passwords = AppPasswords(table, environment)
        self._granted = IdempotencyMarks(self._row, _GRANTED, environment.now)

    async def start(self, app: str) -> AppLogin:
        """Start a login. `app` is shown to the user, and is the label of the app password."""
        login_id = self._entropy(16).hex()
        page = f"{login_id} {' '.join(app.split())[:MAX_LABEL_CHARACTERS]}"
        return AppLogin(
            await self._tokens.create("app-poll", login_id, LIFETIME_S),
            await self._tokens.create("app-page", base64url.encode(page.encode()), LIFETIME_S),
        )

    async def app(self, page_token: str) -> str:
        """Return the name of the app that has started the login. Raises InvalidLogin."""
        return (await self._read_page(page_token))[1]

    async def grant(self, page_token: str, user: str, requester: Requester) -> None:
        """Create the app password for `user`. Raises InvalidLogin, TooManyPasswords."""
        login_id, app = await self._read_page(page_token)
        await self._granted.delete_expired()
        if await self._granted.get(login_id) is not None:
            raise InvalidLogin(tr("This app has already been connected."))
        # The app gets the password as soon as there is a mark, so the password must exist before.
        password = await self._password(login_id)
        await self._credential_issuer.add(
            self._app_passwords, user, NewAppPassword(app, password), requester
        )
        try:
            await self._row.mutate(self._granted.put(login_id, user))
        except Conflict as conflict:
            raise InvalidLogin(tr("This app has already been connected.")) from conflict

    async def poll(self, poll_token: str) -> tuple[str, str] | None:
        """Return the username and the app password, or None if access has not been granted."""
        login_id = await self._tokens.read("app-poll", poll_token)
        granted = None if login_id is None else await self._granted.get(login_id)
        if login_id is None or granted is None:
            return None
        return granted, await self._password(login_id)

    async def _read_page(self, page_token: str) -> tuple[str, str]:
        """Decode a page token into the login's id and the app's name."""
        page = await self._tokens.read("app-page", page_token)
        if page is None:
            raise InvalidLogin(tr("This link has expired. Please start again in the app."))
        login_id, _, app = base64url.decode(page).decode().partition(" ")
        return login_id, app

    async def _password(self, login_id: str) -> str:
        signature = base64url.decode(await self._tokens.sign(f"app-password {login_id}"))
        return new_random_code(lambda size: signature[:size])


async def delete_app_logins(table: Table, user: str) -> None:
    """Delete the markers that record which app logins a user has granted."""
    row = APP_LOGIN_ROW.open(table)
    async for each in row.scan(_GRANTED):
        if each.value == user:
            await row.delete(each.column)
