"""Stored records and jobs of the OpenID provider. Times are Unix seconds."""

from __future__ import annotations

from typing import Annotated, Final
from urllib.parse import urljoin

import msgspec

from penncloud.platform.stored import Stored
from penncloud.services.applications import redirects
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.base.jobs.queue import MARGIN_S, JobKind
from penncloud.services.base.records import TEXT, Identity, RowKind, digest, json_of
from penncloud.services.base.strictness import EITHER, INTERSECTION, NESTED


class Client(Stored, frozen=True, omit_defaults=True):
    """A registered application (OAuth client).

    A removed application is kept until its users' logouts have been sent to it.
    """

    id: str
    secret_hash: str  # empty for a public client, so that no secret matches
    settings: Annotated[ClientSettings, NESTED]
    groups: Annotated[tuple[Identity, ...], INTERSECTION] = ()
    needs_review: bool = False  # some logins may have lost their right
    is_removed: Annotated[bool, EITHER] = False

    @property
    def name(self) -> str:
        return self.settings.name

    @property
    def is_public(self) -> bool:
        """Whether it runs on users' devices, and therefore has no secret (RFC 6749, 2.1)."""
        return not self.secret_hash

    @property
    def url(self) -> str:
        """The link on the home page. It is empty for a native app, which has no site."""
        uris = filter(redirects.is_web_url, self.settings.redirect_uris)
        sites = (x for x in uris if not (self.is_public and redirects.without_loopback_port(x)))
        return self.settings.home_url or next((urljoin(each, "/") for each in sites), "")

    def has_redirect_uri(self, uri: str) -> bool:
        return redirects.is_registered(uri, self.settings.redirect_uris, is_public=self.is_public)

    def needs_consent(self, redirect_uri: str) -> bool:
        """Return whether nothing proves that a request comes from this client, so that the user is asked."""
        return self.is_public and redirects.is_on_device(redirect_uri)

    def has_post_logout_redirect_uri(self, uri: str) -> bool:
        registered = self.settings.post_logout_redirect_uris
        return redirects.is_registered(uri, registered, is_public=self.is_public)

    def runs_scripts_at(self, origin: str) -> bool:
        """Return whether this is a public client with a redirect URI at the value of an `Origin` header."""
        # The web view of an app has an origin such as `capacitor://localhost`, which is registered whole.
        uris = self.settings.redirect_uris
        sites = (redirects.site_of(x) if redirects.is_web_url(x) else x for x in uris)
        return self.is_public and redirects.is_registered(origin, sites, is_public=True)


class FormerClient(Stored, frozen=True):
    """A removed application whose usernames are kept. `name` is case-folded."""

    name: str
    sites: tuple[str, ...]
    removed: float


class SigningKey(Stored, frozen=True):
    id: str
    created: float
    pem: str


class KnownUser(Stored, frozen=True):
    """The account behind a username or an address in an application.

    `name` is empty if the account was deleted, and for an address.
    """

    subject: str
    name: str = ""


class Logout(Stored, frozen=True):
    subject: str
    created: float


class Code(Stored, frozen=True):
    hash: str
    redirect_uri: str  # empty if the request had none
    challenge: str
    nonce: str


class TokenHashes(Stored, frozen=True, omit_defaults=True):
    access: dict[str, float] = {}  # with the expiry of each
    refresh: tuple[str, ...] = ()  # several, if the previous one was sent again
    previous: str = ""
    rotated: float = 0.0  # the first use of `previous`
    family: str = ""  # of the secret that all refresh tokens of the login share; empty if unknown


class Login(Stored, frozen=True, omit_defaults=True):
    """A user's login to an application, from the authorization code to the last token refresh."""

    subject: str
    epoch: str  # see `Standing`
    session_id: str  # in the cloud; empty once an offline login has outlasted it
    sid: str  # the application's name for that session
    scopes: tuple[str, ...]
    auth_time: int
    used: float
    code: Code | None
    is_redeemed: bool = False
    tokens: TokenHashes = TokenHashes()
    is_plain_oauth: bool = False  # the application did not ask for `openid`, and gets no ID token
    username: str = ""  # reserved at the login; empty if it was the account's first name

    @property
    def is_offline(self) -> bool:
        return "offline_access" in self.scopes and bool(self.tokens.refresh)

    def without_tokens(self) -> Login:
        """Return a copy of this login that gives no access.

        The application is still notified when the login ends.
        """
        return msgspec.structs.replace(self, code=None, tokens=TokenHashes())


PROVIDER_ROW: Final = RowKind("applications", "The applications to which users log in.")
CLIENTS: Final = PROVIDER_ROW.columns(
    "client/ID", json_of(Client), "addresses, groups, and the SHA-256 of the secret"
)
FORMER_CLIENTS: Final = PROVIDER_ROW.columns(
    "former/ID", json_of(FormerClient), "a removed application whose usernames are kept"
)
REVISION: Final = PROVIDER_ROW.column(
    "changed", TEXT, "the application that was changed last; its version keeps the names unique"
)
FAILURES: Final = PROVIDER_ROW.columns(
    "failure/ID", TEXT, "why the application has not taken the latest logout"
)
KEYS: Final = PROVIDER_ROW.column(
    "keys", json_of(tuple[SigningKey, ...]), "the private keys that sign, the newest last"
)

CLIENT_ROWS: Final = RowKind("application/{id}", "What one application knows, or has to be told.")
KNOWN_USERS: Final = CLIENT_ROWS.columns(
    "user/NAME", json_of(KnownUser), "who has logged in under a username", key=digest(32)
)
LOGOUTS: Final = CLIENT_ROWS.columns("logout/SID", json_of(Logout), "a logout that waits")

LOGIN_ROWS: Final = RowKind("application-logins/{owner}", "A user's logins to applications.")
LOGINS: Final = LOGIN_ROWS.columns(
    "login/CLIENT/ID",
    json_of(Login),
    "a login, with the SHA-256 of its code and tokens",
    key=(TEXT, TEXT),
)
LAST_USES: Final = LOGIN_ROWS.columns("last/CLIENT", json_of(float), "the time of the latest login")

REVIEW_LOGINS: Final = JobKind(
    "applications-logins", "Removes a user's ended logins to applications.", delay_s=900.0
)
TELL_CLIENT: Final = JobKind(
    "applications-logouts", "Tells an application who has been logged out.", delay_s=2 * MARGIN_S
)
