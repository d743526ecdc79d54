"""Connects an account with the authorization code flow and PKCE (RFC 6749, 4.1; RFC 7636).

A user has one pending authorization. It is stored, so any frontend can finish it, but only once.
"""

from __future__ import annotations

import hmac
import re
from collections.abc import Mapping, Sequence
from typing import Final
from urllib.parse import unquote, urlencode

import msgspec
from msgspec.structs import replace

from penncloud.platform.i18n import message_of, tr
from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.platform.stored import Stored
from penncloud.services.base.records import json_of
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.formats import base64url
from penncloud.services.formats.addresses import comparable
from penncloud.services.formats.sources import SourceError
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.oidc.provider import Attempt
from penncloud.services.mail.imports.logins import Password, ProviderLogin
from penncloud.services.mail.imports.token_requests import Tokens, short_cause
from penncloud.services.mail.other_accounts.access_tokens import FirstToken
from penncloud.services.mail.other_accounts.accounts import OtherAccounts
from penncloud.services.mail.other_accounts.fields import (
    ACCOUNT_FIELDS,
    MAX_TEXT_CHARS,
    AccountStatus,
)
from penncloud.services.mail.other_accounts.providers import MailProvider
from penncloud.services.mail.other_accounts.registrations import Registrations
from penncloud.services.mail.other_accounts.rows import KEYS_ROW, PAGE
from penncloud.services.mail.other_accounts.servers import BadAccount, guard
from penncloud.store.table import MOVE_CREDENTIALS

# The time for logging in at the provider.
AUTHORIZATION_S: Final = 900.0
# A provider that gets too many requests throttles the client, and so all users.
VISITS: Final = Limit("mail-provider-visits", 30, 3600.0)
_TYPED_FIELDS: Final = ("address", "username", "receive_only")
# Microsoft's errors for an application that lacks the consent of an administrator.
_NEEDS_CONSENT: Final = re.compile(r"\bAADSTS(65001|90093|90094|90095)\b")


class PendingAuthorization(Stored, frozen=True):
    """A user's visit to a provider. `secret` is that of its `Attempt`, and `form` has the typed settings."""

    secret: str
    session_id: str
    provider: str
    client_id: str
    expires: float
    form: dict[str, list[str]]


AUTHORIZATIONS: Final = KEYS_ROW.columns(
    f"{MOVE_CREDENTIALS.decode()}account-authorization/NAME",
    json_of(PendingAuthorization),
    "a user's unfinished login at a mail provider",
)


class _Identity(msgspec.Struct, frozen=True):
    """The claims of an ID token that name the account: the first at Microsoft, the second at Google."""

    preferred_username: str = ""
    email: str = ""


class Authorizations:
    """The methods raise BadAccount, TooManyAttempts and Unavailable."""

    def __init__(self, common: Common, registrations: Registrations) -> None:
        self._common = common
        self._registrations = registrations
        self._row = KEYS_ROW.open(common.table)

    def redirect_uri(self, provider: MailProvider) -> str:
        """Return the callback URL. A URL per provider prevents mix-up attacks (RFC 9700, 4.4.2.2)."""
        return f"{self._common.http.lb_url.rstrip('/')}{PAGE}/oauth/{provider.name}/callback"

    async def begin(
        self,
        session: Session,
        accounts: OtherAccounts,
        provider: MailProvider,
        form: Mapping[str, Sequence[str]],
    ) -> str:
        """Store the settings of an account, and return the URL at which the user logs in."""
        environment = self._common.environment
        settings = {name: list(form[name][-1:]) for name in _TYPED_FIELDS if name in form}
        if any(len(text) > MAX_TEXT_CHARS for texts in settings.values() for text in texts):
            raise BadAccount(tr("the address or the credentials are too long"))
        settings |= {"imap_server": [str(provider.imap)], "smtp_server": [str(provider.smtp)]}
        typed = ACCOUNT_FIELDS.create(ACCOUNT_FIELDS.parse(settings), login=Password(""))
        address = str(accounts.checked_address(typed.address))
        try:
            registration = await self._registrations.require(provider)
        except SourceError as error:
            raise BadAccount(message_of(error)) from error
        await self._common.throttle.take(VISITS, session.name)
        attempt = Attempt(environment.entropy(32).hex())
        pending = PendingAuthorization(
            secret=attempt.secret,
            session_id=session.id,
            provider=provider.name,
            client_id=registration.client_id,
            expires=environment.now() + AUTHORIZATION_S,
            form=settings | {"address": [address]},
        )
        await self._row.put(AUTHORIZATIONS[session.name], pending)
        query = {
            "response_type": "code",
            "client_id": registration.client_id,
            "redirect_uri": self.redirect_uri(provider),
            "scope": " ".join(provider.scopes),
            "login_hint": typed.username or address,
            **attempt.parameters(),
            **provider.parameters,
        }
        return f"{provider.authorization_url.format(tenant=registration.tenant)}?{urlencode(query)}"

    async def take(
        self, session: Session, provider: MailProvider, state: str
    ) -> PendingAuthorization:
        """Delete and return the authorization to which a callback belongs."""
        now, taken = self._common.environment.now(), None

        def without_match(old: PendingAuthorization | None) -> PendingAuthorization | None:
            nonlocal taken
            taken = old if old and _matches(old, session, provider, state) else None
            return None if taken else old

        await self._row.update(AUTHORIZATIONS[session.name], without_match)
        if taken is None or not is_pending(taken.expires, now, AUTHORIZATION_S):
            raise BadAccount(
                tr("the login took too long, or was started in another window; try again")
            )
        return taken

    async def finish(
        self,
        user: str,
        accounts: OtherAccounts,
        provider: MailProvider,
        pending: PendingAuthorization,
        response: Mapping[str, str],
    ) -> AccountStatus:
        """Connect the account with the query of the callback. Also raises what `connect` raises."""
        tokens = await self._redeem(provider, pending, response)
        await self._common.throttle.refund(VISITS, user)
        _require_grants(provider, tokens)
        login = ProviderLogin(
            provider.name, pending.client_id, tokens.refresh_token, FirstToken(tokens.access_token)
        )
        typed = ACCOUNT_FIELDS.create(ACCOUNT_FIELDS.parse(pending.form), login=login)
        expected, actual = typed.username or typed.address, _account_name(tokens.id_token)
        if not actual or comparable(actual) == comparable(expected):
            return await accounts.connect(typed)
        mismatch = tr(
            "you have logged in at {provider} as {actual}, not as {expected}",
            provider=provider.title,
            actual=actual,
            expected=expected,
        )
        if not provider.has_shared_mailboxes:
            raise BadAccount(mismatch)
        # IMAP takes the name of a shared mailbox, but SMTP only that of the token's owner.
        if "@" in actual:  # A personal account can also be named by a phone number.
            typed = replace(typed, smtp_username=actual)
        try:
            return await accounts.connect(typed)
        except BadAccount as error:
            both = tr("{problem} ({cause})", problem=mismatch, cause=message_of(error))
            raise BadAccount(both) from error

    async def cancel(self, user: str) -> None:
        await self._row.update(AUTHORIZATIONS[user], lambda _: None)

    async def _redeem(
        self, provider: MailProvider, pending: PendingAuthorization, response: Mapping[str, str]
    ) -> Tokens:
        if not response.get("code"):
            raise _denial(provider, response)
        grant = Attempt(pending.secret).grant(response["code"], self.redirect_uri(provider))
        try:
            return await self._registrations.request_tokens(
                guard(self._common), provider, pending.client_id, grant
            )
        except SourceError as error:
            raise BadAccount(message_of(error)) from error


def _matches(
    pending: PendingAuthorization, session: Session, provider: MailProvider, state: str
) -> bool:
    expected = Attempt(pending.secret).derive("state")
    is_same_state = hmac.compare_digest(state.encode(), expected.encode())
    return is_same_state and (pending.session_id, pending.provider) == (session.id, provider.name)


def _denial(provider: MailProvider, response: Mapping[str, str]) -> BadAccount:
    """Explain the error with which a provider has sent the user back (RFC 6749, 4.1.2.1)."""
    code, description = response.get("error", ""), response.get("error_description", "")
    if code in ("consent_required", "admin_policy_enforced") or _NEEDS_CONSENT.search(description):
        return BadAccount(
            tr(
                "an administrator of your organization at {provider} has to allow this cloud first",
                provider=provider.title,
            )
        )
    if code == "access_denied":
        return BadAccount(
            tr("the login with {provider} was canceled or denied", provider=provider.title)
        )
    return BadAccount(
        tr(
            "{provider} issues no token at the moment ({cause})",
            provider=provider.title,
            cause=short_cause(f"{code}: {description}"),
        )
    )


def _require_grants(provider: MailProvider, tokens: Tokens) -> None:
    """Raise BadAccount unless the user has allowed lasting access to the mail."""
    granted = provider.scopes if tokens.scope is None else unquote(tokens.scope).split()
    if _permission(provider.reading_scope) not in map(_permission, granted):
        raise BadAccount(
            tr(
                "the cloud was not allowed to read your mail; log in at {provider} again, and"
                " select all permissions",
                provider=provider.title,
            )
        )
    if not tokens.refresh_token:
        raise BadAccount(
            tr("{provider} has not allowed lasting access; try again", provider=provider.title)
        )


def _permission(scope: str) -> str:
    """Return the last part of a scope, because Microsoft has several names for the resource."""
    return scope.rstrip("/").rpartition("/")[2].lower()


def _account_name(id_token: str) -> str:
    """Return the name of the account that has logged in, if the ID token has it.

    The token comes straight from the provider over TLS, and gives no right, so its signature is not checked.
    """
    try:
        identity = msgspec.json.decode(base64url.decode(id_token.split(".")[1]), type=_Identity)
    except IndexError, ValueError:
        return ""
    return identity.preferred_username or identity.email
