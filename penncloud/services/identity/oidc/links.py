"""Links between local accounts and identities (issuer and subject) at an OpenID Connect provider.

An index maps subjects to accounts, but the account record is authoritative: an index entry is valid only
while the account has the same link. The index is written before a link and deleted after it, so a crash
leaves only invalid entries. If replacing a link is interrupted, neither link opens the account until the
replacement is repeated. A revocation keeps the entries, so that the person is not offered a second account.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime
from typing import Final

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr, trc
from penncloud.platform.stored import keep_unknown
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import gather, retry_on_conflict
from penncloud.services.base.records import TEXT, AccountKey, Codec, Row, RowKind
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.secrets import Secret
from penncloud.services.formats.addresses import comparable
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.accounts import (
    Account,
    AccountChanged,
    Accounts,
    NameTaken,
    ProviderLink,
    get_account,
)
from penncloud.services.identity.groups import Groups, NoSuchGroup
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.requesters import Requester, account_for
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.logins.ways import Checker, Client, Credentials, Proof, Theft
from penncloud.services.identity.oidc.claims import Identity
from penncloud.store.table import Conflict, Table

LINK_ROWS: Final = RowKind(
    "oidc-links", "An index of the accounts that are linked to a provider of logins."
)
_USERS: Final = LINK_ROWS.columns(
    "subject/HASH", TEXT, "the username, by the SHA-256 of issuer and subject"
)
_HASH: Final[Codec[str]] = Codec("`subject/HASH`", lambda key: _USERS[key].name, _USERS.key_of)
_SUBJECTS: Final = LINK_ROWS.columns("user/USER", _HASH, "the column with this username")
_PAGE_LINKS: Final = 100


class LinkRefused(PennCloudError):
    """The account cannot be linked to the provider's identity. The message says why."""


class NoSuchLink(PennCloudError):
    """The account is not linked to an OpenID Connect provider."""


class OidcLink(msgspec.Struct, frozen=True):
    """A user's link to an OpenID Connect provider.

    Unless the user logs in there, all access ends at `access_ends`.
    """

    user: AccountKey
    issuer: str
    subject: str
    label: str
    last_login: datetime | None
    access_ends: datetime | None


def public_link(account: Account) -> OidcLink | None:
    """Return an account's provider link as an `OidcLink` for the API and exports, or None."""
    link, ends = account.link, account.access_ends
    if link is None or not account.is_linked:
        return None
    passed = utc_time(link.passed) if link.passed else None
    return OidcLink(
        user=account.name,
        issuer=link.issuer,
        subject=link.subject,
        label=link.label,
        last_login=passed,
        access_ends=utc_time(ends) if ends else None,
    )


@frozen
class OidcCredentials(Credentials[Proof]):
    """The credentials of a person whom the provider has just authenticated. See `OidcLinks.log_in`."""

    issuer: str
    person: Identity
    days: float


@frozen
class OidcLinks(Checker[OidcCredentials]):
    """The OpenID Connect login method: links accounts to the provider's subjects, and logs them in.

    `days` is how long access lasts after a login at the provider (0: for ever). Every method raises
    Unavailable.
    """

    name = "provider_links"
    label = trc("ended", "provider links")
    page = "/account#oidc"
    credentials = OidcCredentials
    logged_as = "provider"
    is_guessable = False
    revocation_notice = (
        tr("Your account is no longer linked to your organization"),
        tr("You can link again here."),
    )
    notices_revocation = True

    _table: Table
    _environment: Environment
    _accounts: Accounts
    _groups: Groups
    _audit: AuditLog
    _credential_issuer: CredentialIssuer

    @property
    def _row(self) -> Row:
        return LINK_ROWS.open(self._table)

    async def check(self, credentials: OidcCredentials, client: Client) -> Proof | None:
        account = await self.log_in(credentials.issuer, credentials.person, credentials.days)
        return Proof(account) if account else None

    async def held(self, user: str) -> Sequence[str]:
        """Return the OIDC subject to which an account is linked, if any.

        The link is a part of the account. `Revocation.applied_to` ends it, so `end` has nothing to do.
        """
        account = await self._accounts.get(user)
        link = public_link(account) if account else None
        return [link.subject] if link else []

    async def revocable(self, user: str) -> Sequence[Revocable]:
        account = await self._accounts.get(user)
        if account is None or (link := public_link(account)) is None:
            return []
        label = tr("Login through your organization as {name}", name=link.label or link.subject)
        return [Revocable(self.name, link.subject, label)]

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        """Return no secrets: a stored subject gives no access without the provider."""
        return ()

    async def find(self, issuer: str, subject: str) -> Account | None:
        """Return the account that is linked to a subject."""
        return (await self._find(issuer, subject))[0]

    async def was_revoked(self, issuer: str, subject: str) -> bool:
        """Return whether an OIDC subject's account lost its link when its credentials were revoked.

        The result is False if the account has another link.
        """
        name = await self._row.get(_USERS[_hash(issuer, subject)])
        account = await self._accounts.get(name) if name else None
        return account is not None and account.link is not None and not account.is_linked

    async def get(self, name: str) -> OidcLink:
        """Return a user's provider link. Raises NoSuchAccount, NoSuchLink."""
        link = public_link(await get_account(self._table, name))
        if link is None:
            raise NoSuchLink(tr("The account {name} is not linked.", name=account_name(name)))
        return link

    async def following(self, last: str, limit: int) -> tuple[list[OidcLink], str]:
        """Return a page of links for the usernames after `last`, and the next cursor or ""."""
        names = (await self._row.take(_SUBJECTS.after(last), limit + 1)).keys()
        accounts = await gather(self._accounts.get(name) for name in names[:limit])
        links = (public_link(each) for each in accounts if each is not None)
        return [each for each in links if each], names[limit - 1] if len(names) > limit else ""

    async def all(self) -> list[OidcLink]:
        links, last = await self.following("", _PAGE_LINKS)
        while last:
            more, last = await self.following(last, _PAGE_LINKS)
            links += more
        return links

    async def log_in(self, issuer: str, person: Identity, days: float) -> Account | None:
        """Return the account linked to a person whom the provider has authenticated, or None.

        Unless the account is disabled, extend its access and update its groups.
        """
        account = await self._renew(self._new_link(issuer, person, days))
        if account is not None and not account.disabled:
            await self._fill_groups(account.name, person.groups)
        return account

    @retry_on_conflict
    async def _renew(self, link: ProviderLink) -> Account | None:
        account = await self.find(link.issuer, link.subject)
        if account is None or account.disabled:
            return account
        try:
            return await self._accounts.renew_link(account, keep_unknown(account.link, link))
        except AccountChanged as error:
            raise Conflict(0, None) from error

    async def free_name(self, proposal: str) -> str:
        """Return a username that can be created, with a number if the proposal is taken."""
        for suffix in ("", *map(str, range(2, 10))):
            with suppress(NameTaken):
                await self._accounts.check_name(proposal + suffix)
                return proposal + suffix
        return f"{proposal}{self._environment.random.randrange(10, 1_000_000)}"

    async def create_account(
        self, name: str, issuer: str, person: Identity, days: float
    ) -> Account:
        """Create a linked account without a password. Raises NameTaken, LinkRefused."""
        await self._accounts.check_name(name)
        link = self._new_link(issuer, person, days)
        await self._index(name, link)
        account = await self._accounts.create_without_password(name, link=link)
        await self._fill_groups(name, person.groups)
        return account

    @retry_on_conflict
    async def accept_invitation(
        self, name: str, issuer: str, person: Identity, days: float
    ) -> Account | None:
        """Link a person to the account that was invited at their mail address, and return the account.

        Return None if the account is gone or belongs to somebody else. Raises LinkRefused if the address is
        not proof enough: it can only stand in for the link of an open invitation that was sent to it.
        """
        account = await self._accounts.get(name)
        if account is None or (
            account.is_linked and account.link and account.link.issuer == issuer
        ):
            return None
        if not (
            person.has_proven_address
            and account.is_invited
            and not (account.disabled or account.is_admin)
            and comparable(account.recovery_address) == comparable(person.address)
            and await self._accounts.has_valid_reset_token(name)
        ):
            raise LinkRefused(
                tr(
                    "There is already an account for {address}. Log in with its password to link it. If "
                    "you have none, use the link in the invitation, or ask an administrator.",
                    address=person.address,
                )
            )
        account = await self._replace_link(name, account, self._new_link(issuer, person, days))
        await self._fill_groups(name, person.groups)
        return account

    async def link_own(
        self, session: Session, issuer: str, person: Identity, days: float
    ) -> Account:
        """Link a logged-in user's account to the identity that the provider has just confirmed.

        Raises the errors of `link`.

        Users can neither replace nor remove a link, because they would keep their access after leaving.
        """
        name = session.name
        old = (await get_account(self._table, name)).link
        if old is not None and old.issuer == issuer and not old.is_replaceable:
            if old.subject not in ("", person.subject):
                raise LinkRefused(
                    tr("Your account is already linked. An administrator can change that.")
                )
            if not old.subject and old.former_subject != person.subject:
                raise LinkRefused(
                    tr(
                        "Your account was linked to somebody else. An administrator can change that."
                    )
                )
        account = await self._link(name, name, self._new_link(issuer, person, days), session)
        await self._fill_groups(name, person.groups)
        return account

    async def link(self, actor: str, name: str, issuer: str, subject: str, days: float) -> OidcLink:
        """Link an account as an administrator, instead of any earlier link. Ends its sessions.

        Raises NoSuchAccount, AccountLeaving, LinkRefused.
        """
        subject = subject.strip()
        if not issuer:
            raise LinkRefused(tr("There is no provider. Set oidc_issuer in [http]."))
        if not (0 < len(subject) <= 255 and subject.isprintable()):
            raise LinkRefused(tr("A subject has 1 to 255 printable characters."))
        await self._link(actor, name, ProviderLink(issuer, subject, ends=self._end(days)), SYSTEM)
        return await self.get(name)

    async def unlink(self, actor: str, name: str) -> None:
        """Remove a link, or the deadline of a revoked one, as an administrator, and end all sessions.

        Raises NoSuchAccount, NoSuchLink, AccountLeaving, LinkRefused.
        """
        account = await get_account(self._table, name)
        if account.link is None:
            raise NoSuchLink(tr("The account {name} is not linked.", name=account_name(name)))
        if not account.has_password:
            raise LinkRefused(
                tr(
                    "{name} could not log in any more. Set a password first, or disable the account.",
                    name=account_name(name),
                )
            )
        await self._accounts.set_link(name, None)
        await forget_link(self._table, name)
        await self._audit.record(actor, "unlink from provider", name)

    @retry_on_conflict
    async def _link(
        self, actor: str, name: str, link: ProviderLink, requester: Requester
    ) -> Account:
        old = await account_for(self._table, name, requester)
        account = await self._replace_link(actor, old, link)
        title = tr("New link to {subject}", subject=link.label or link.subject)
        text = tr("Not you? Change your password here.")
        await self._credential_issuer.announce(name, title, self.page, text)
        return account

    async def _replace_link(self, actor: str, old: Account, link: ProviderLink) -> Account:
        await self._index(old.name, link)
        try:
            account = await self._accounts.set_link(old.name, link, old.version)
        except AccountChanged as error:
            raise Conflict(0, None) from error
        label = link.label or link.subject
        await self._audit.record(actor, "link to provider", f"{old.name}: {label}")
        return account

    @retry_on_conflict
    async def _index(self, name: str, link: ProviderLink) -> None:
        other, version = await self._find(link.issuer, link.subject)
        if other is not None and other.name != name:
            raise LinkRefused(
                tr(
                    "This account at the provider is already linked to {name}.",
                    name=account_name(other.name),
                )
            )
        key = _hash(link.issuer, link.subject)
        await forget_link(self._table, name, keep=key)
        entries = _USERS[key].put(name), _SUBJECTS[name].put(key)
        await self._row.mutate([_USERS[key].if_version(version), *entries])

    async def _find(self, issuer: str, subject: str) -> tuple[Account | None, int]:
        """Return the account linked to an OIDC subject, or None, and the version of its index entry."""
        entry = await self._row.read(_USERS[_hash(issuer, subject)])
        account = await self._accounts.get(entry.value) if entry.value else None
        link = account.link if account else None
        counts = link is not None and (link.issuer, link.subject) == (issuer, subject)
        return account if counts else None, entry.version

    async def _fill_groups(self, name: str, groups: Mapping[str, bool]) -> None:
        found = await self._groups.find_all(list(groups)) if groups else []
        for group in found:
            if groups[group.name] != (name in group.members):
                change = self._groups.add if groups[group.name] else self._groups.remove
                action = f"add {name} to" if groups[group.name] else f"remove {name} from"
                with suppress(NoSuchGroup):
                    await change(group.name, name, is_delegated=True)
                    await self._audit.record("(provider)", f"{action} group", group.name)

    def _new_link(self, issuer: str, person: Identity, days: float) -> ProviderLink:
        now = self._environment.now()
        return ProviderLink(
            issuer=issuer,
            subject=person.subject,
            label=person.label,
            passed=now,
            ends=self._end(days),
            is_unvetted=person.is_unvetted,
        )

    def _end(self, days: float) -> float:
        return self._environment.now() + days * 86400 if days > 0 else 0.0


@retry_on_conflict
async def forget_link(table: Table, name: str, keep: str = "") -> None:
    """Delete the index entries that map a user to their OIDC subject and back.

    They stay if the subject's `_hash` is `keep`.
    """
    row = LINK_ROWS.open(table)
    key = await row.get(_SUBJECTS[name])
    if key is None or key == keep:
        return
    entry = await row.read(_USERS[key])
    deletion = entry.replace(None) if entry.value == name else []
    await row.mutate([_SUBJECTS[name].delete(), *deletion])


def _hash(issuer: str, subject: str) -> str:
    return hashlib.sha256(f"{issuer}\0{subject}".encode()).hexdigest()
