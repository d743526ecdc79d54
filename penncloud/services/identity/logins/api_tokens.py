"""API tokens, with which scripts authenticate to the JSON API.

A token contains the name of its account and 192 random bits, so a SHA-256 is enough to protect it. It is a
cell in the row of the account, and ends with it. The rights of the account are checked at each use.

A token is revoked with its descendants: those that it has created, at any depth. It is first marked, and then
they are all deleted in one mutation. A token is stored only on condition that none of its ancestors is marked
or deleted. So no descendant appears after the mark, and a leaked token cannot delay its own revocation.
Before the deletion, features end what the tokens have created, so that a failed attempt can be repeated.

A scope is a part of the API. Besides those below, each feature with pages has one with its own name, for
the user's own data.
"""

from __future__ import annotations

import contextlib
import hmac
from collections.abc import Collection, Sequence
from datetime import datetime
from functools import cached_property
from typing import Final

import msgspec
from attrs import field, frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, Number, account_name, tr, translate, trc, trn
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.declarations import Feature
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.secrets import Secret
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import ACCOUNT, account_in, get_account, is_valid_name
from penncloud.services.identity.credentials import (
    API_TOKENS,
    REVOKING,
    TOKEN_ID_CHARACTERS,
    StoredToken,
    hash_token,
)
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.requesters import AccessChanged, Requester, account_for
from penncloud.services.identity.logins.ways import (
    Added,
    Checker,
    Client,
    Credentials,
    Issuer,
    Proof,
    Theft,
)
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Conflict, StorageFull, Table

ACCOUNT_SCOPE: Final = "account"
GROUPS_SCOPE: Final = "groups"
# Forwarding and filters outlast the token or password that has set them, so "mail" cannot change them.
FORWARDING_SCOPE: Final = "forwarding"
# The kinds of `Revocable` that it can add.
_FORWARDING_KINDS: Final = ("forwarding_addresses", "other_mail_accounts", "mail_delegates")
TOKENS_SCOPE: Final = "tokens"
ADMIN_SCOPE: Final = "admin"
MAX_TOKENS: Final = 100
MAX_LABEL_CHARACTERS: Final = 100
DEFAULT_DAYS: Final = 90
MAX_DAYS: Final = 3650
# Scanners for leaked secrets recognize tokens by their beginning.
_BEGINNING: Final = "penncloud_"
# Time after which a use is stored again, to save writes.
_USE_INTERVAL_S: Final = 60.0
_DAY_S: Final = 86_400
# A token without an end expires after so long without a use. A yearly script still works.
MAX_UNUSED_DAYS: Final = 400


class TokenRefused(PennCloudError):
    """The token cannot be created. The message tells why."""


class TokenTooStrong(TokenRefused):
    """The new token would have more permissions than its creator."""


class NoSuchToken(PennCloudError):
    """The account has no token with this id."""


class ApiToken(msgspec.Struct, frozen=True):
    """Description of a token. `id` does not reveal it, and `last_used` is exact to a minute."""

    id: str
    label: str
    scopes: tuple[str, ...]
    created: datetime
    expires: datetime | None
    last_used: datetime | None

    def position(self) -> str:
        """Return the sort key that orders tokens from oldest to newest."""
        return f"{self.created} {self.id}"


@frozen
class Rights(Proof):
    """The API scopes that a client has for `account`, until the Unix time `expires`.

    `token_id` is empty if the client used a password.
    """

    scopes: Collection[str]
    expires: float | None = None
    token_id: str = ""


@frozen
class BearerToken(Credentials[Rights]):
    token: str = field(repr=False)

    @property
    def user(self) -> str:
        return self.token.removeprefix(_BEGINNING).rpartition("_")[0]


class ApiTokens(Checker[BearerToken], Issuer[StoredToken, ApiToken]):
    """Creates, checks and revokes API tokens.

    `actor` is the name for the audit log. Every method raises Unavailable.
    """

    name = "tokens"
    label = trc("ended", "tokens")
    page = "/account/tokens"
    credentials = BearerToken
    logged_as = "API token"
    is_guessable = False
    is_for_programs = True
    notices_revocation = True

    def __init__(
        self,
        table: Table,
        environment: Environment,
        audit: AuditLog,
        credential_issuer: CredentialIssuer,
        features: Sequence[Feature],
    ) -> None:
        self._table = table
        self._environment = environment
        self._audit = audit
        self._credential_issuer = credential_issuer
        self._features = features

    @cached_property
    def password_scopes(self) -> Sequence[str]:
        """The API scopes of a client that sends a password, which proves no second factor."""
        features = (each.name for each in self._features if each.has_pages)
        return (ACCOUNT_SCOPE, *features, GROUPS_SCOPE)

    @cached_property
    def scopes(self) -> Sequence[str]:
        return (*self.password_scopes, FORWARDING_SCOPE, TOKENS_SCOPE, ADMIN_SCOPE)

    async def create(
        self,
        name: str,
        label: str,
        scopes: Collection[str],
        days: int | None = DEFAULT_DAYS,
        *,
        actor: str,
        requester: Requester | Rights,
    ) -> tuple[str, ApiToken]:
        """Create a token that expires after `days`, and return it with its description.

        With None, it expires after `MAX_UNUSED_DAYS` without a use.
        If another token creates it, it has at most the `Rights` of that one, and does not expire later.
        Raises NoSuchAccount, AccessChanged, TokenRefused.
        """
        creator = requester if isinstance(requester, Rights) else None
        self._check_request(scopes, days, creator)
        now = self._environment.now()
        ends = [None if days is None else now + days * _DAY_S, creator.expires if creator else None]
        token = f"{_BEGINNING}{name}_{self._environment.entropy(24).hex()}"
        record = StoredToken(
            hash_token(token),
            " ".join(label.split())[:MAX_LABEL_CHARACTERS] or translate(trc("a program", "Script")),
            tuple(each for each in self.scopes if each in scopes),
            now,
            min((each for each in ends if each is not None), default=None),
            creator=creator.token_id if creator else "",
        )
        login = requester.account if isinstance(requester, Rights) else requester
        created = await self._credential_issuer.add(self, name, record, login)
        if ADMIN_SCOPE in scopes or actor != name:
            await self._audit.record(actor, "create API token", _audit_text(name, created))
        return token, created

    async def issue(self, user: str, details: StoredToken, requester: Requester) -> Added[ApiToken]:
        await self._store(user, details, requester)
        title = tr("New API token “{label}”", label=details.label)
        return Added(details.id, _describe(details, details.created), title)

    async def held(self, user: str) -> Sequence[str]:
        return await USER_ROWS.open(self._table, user).keys(API_TOKENS)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return [
            Revocable(self.name, each.id, tr("API token “{label}”", label=each.label))
            for each in await self.all(user)
        ]

    async def end(self, user: str, id_: str) -> None:
        await USER_ROWS.open(self._table, user).delete(API_TOKENS[id_])

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        """Return no secrets: tokens are random, and only their hashes are stored."""
        return ()

    def _check_request(
        self, scopes: Collection[str], days: int | None, creator: Rights | None
    ) -> None:
        choices = ", ".join(self.scopes)
        if not scopes:
            raise TokenRefused(tr("choose at least one scope: {choices}", choices=choices))
        for scope in scopes:
            if scope not in self.scopes:
                raise TokenRefused(
                    tr(
                        "there is no scope “{scope}”, only {choices}",
                        scope=scope[:100],
                        choices=choices,
                    )
                )
            if creator is not None and scope not in creator.scopes:
                raise TokenTooStrong(
                    tr("this token does not have the scope “{scope}” itself", scope=scope)
                )
        if days is not None and not 1 <= days <= MAX_DAYS:
            raise TokenRefused(
                tr(
                    "a token expires after 1 to {limit} days, or never",
                    limit=Number(MAX_DAYS, has_commas=True),
                )
            )

    @retry_on_conflict
    async def _store(self, name: str, record: StoredToken, requester: Requester) -> None:
        account = await account_for(self._table, name, requester)
        if account.disabled:
            raise TokenRefused(tr("the account {name} is disabled", name=account_name(name)))
        if ADMIN_SCOPE in record.scopes and not account.is_admin:
            raise TokenTooStrong(
                tr("the scope “{scope}” is only for administrators", scope=ADMIN_SCOPE)
            )
        row = USER_ROWS.open(self._table, name)
        tokens = {each.key: each async for each in row.scan(API_TOKENS)}
        if len(tokens) >= MAX_TOKENS:
            raise TokenRefused(
                trn(
                    "an account can have {count} token; revoke one first",
                    "an account can have {count} tokens; revoke one first",
                    MAX_TOKENS,
                )
            )
        conditions, ancestor = [account.if_unchanged], record.creator
        while ancestor:
            stored = tokens.get(ancestor)
            if stored is None or stored.value.is_revoked:
                raise TokenRefused(tr("this token has been revoked"))
            conditions.append(stored.if_unchanged())
            ancestor = stored.value.creator
        await row.mutate([*conditions, API_TOKENS[record.id].put(record)])

    async def _records(self, name: str) -> list[StoredToken]:
        return await USER_ROWS.open(self._table, name).values(API_TOKENS)

    async def all(self, name: str) -> list[ApiToken]:
        """Return the tokens of an account, also expired ones, the oldest first. Raises NoSuchAccount."""
        await get_account(self._table, name)
        now = self._environment.now()
        return sorted((_describe(x, now) for x in await self._records(name)), key=ApiToken.position)

    async def revoke(self, name: str, id_: str, *, actor: str) -> None:
        """Delete a token and its descendants. Raises NoSuchAccount, NoSuchToken."""
        await get_account(self._table, name)
        record = next((each for each in await self._records(name) if each.id == id_), None)
        if record is None:
            raise NoSuchToken(tr("there is no token with the id “{id}”", id=id_[:100]))
        row = USER_ROWS.open(self._table, name)
        # With full disks, no token can be created either.
        with contextlib.suppress(StorageFull):
            await row.mutate(
                [API_TOKENS[id_].put(msgspec.structs.replace(record, is_revoked=True))]
            )
        revoked = _with_descendants(record, await self._records(name))
        marked = (msgspec.structs.replace(each, is_revoked=True) for each in revoked[1:])
        if marks := [API_TOKENS[each.id].put(each) for each in marked]:
            with contextlib.suppress(StorageFull):
                await row.mutate(marks)
        for feature in self._features:
            await feature.tokens_revoked(name, {each.id for each in revoked})
        if FORWARDING_SCOPE in record.scopes:
            await self._announce_forwarding(name)
        await row.mutate([API_TOKENS[each.id].delete() for each in revoked])
        for token in revoked:
            if ADMIN_SCOPE in token.scopes or actor != name:
                await self._audit.record(actor, "revoke API token", _audit_text(name, token))

    async def _announce_forwarding(self, name: str) -> None:
        """Tell a user of the settings that a revoked token with `FORWARDING_SCOPE` may have made."""
        found = [each for feature in self._features for each in await feature.revocable(name)]
        for kind in _FORWARDING_KINDS:
            if settings := [each for each in found if each.kind == kind]:
                labels = Listed.of([each.label for each in settings])
                await self._credential_issuer.announce(
                    name,
                    tr("Still in effect: {settings}", settings=labels),
                    settings[0].page,
                    tr(
                        "A token that could change this was revoked."
                        " If you did not set this up, open it and remove it."
                    ),
                    tells_outside=False,
                )

    async def check(self, credentials: BearerToken, client: Client) -> Rights | None:
        """Return a token's current `Rights`, or None if the token is not valid."""
        name, digest = credentials.user, hash_token(credentials.token)
        if not is_valid_name(name):
            return None
        row = USER_ROWS.open(self._table, name)
        column = API_TOKENS[digest[:TOKEN_ID_CHARACTERS]]
        stored, slot, revoking = await row.read_many((ACCOUNT, column, REVOKING))
        account = account_in(name, stored)
        if account is None or account.disabled or revoking or (record := slot.value) is None:
            return None
        now = self._environment.now()
        has_expired = account.has_lapsed(now) or _end_of(record) <= now
        if has_expired or record.is_revoked or not hmac.compare_digest(record.hash, digest):
            return None
        if record.used is None or abs(now - record.used) >= _USE_INTERVAL_S:
            used = msgspec.structs.replace(record, used=now)
            # Conflict: another server has stored a use, or the token was revoked at the same time.
            # StorageFull: a script must still be able to make room.
            with contextlib.suppress(Conflict, StorageFull):
                await row.put_if_version(column, slot.version, used)
        scopes = [each for each in record.scopes if each != ADMIN_SCOPE or account.is_admin]
        return Rights(account, scopes, record.expires, record.id)


async def check_unrevoked(table: Table, name: str, token_id: str) -> None:
    """Raise AccessChanged if a token has been revoked. If not, `tokens_revoked` finds earlier writes."""
    record = await USER_ROWS.open(table, name).get(API_TOKENS[token_id])
    if record is None or record.is_revoked:
        raise AccessChanged(tr("this token has been revoked"))


def _with_descendants(record: StoredToken, records: Sequence[StoredToken]) -> list[StoredToken]:
    children = (each for each in records if each.creator == record.id)
    return [record, *(each for child in children for each in _with_descendants(child, records))]


def _end_of(record: StoredToken) -> float:
    """Return the Unix time at which a token expires, unless a use postpones that."""
    if record.expires is not None:
        return record.expires
    return max(record.created, record.used or 0.0) + MAX_UNUSED_DAYS * _DAY_S


def _describe(record: StoredToken, now: float) -> ApiToken:
    end = _end_of(record)
    is_open_ended = record.expires is None and end > now
    return ApiToken(
        id=record.id,
        label=record.label,
        scopes=record.scopes,
        created=utc_time(record.created),
        expires=None if is_open_ended else utc_time(end),
        last_used=None if record.used is None else utc_time(record.used),
    )


def _audit_text(name: str, token: ApiToken | StoredToken) -> str:
    return f"{name}: {token.label} ({', '.join(token.scopes)})"
