"""Declares the identity feature (accounts and groups), and adds people to the global search."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from functools import cached_property
from typing import Final, Self
from urllib.parse import quote

from penncloud.platform.i18n import tr, translate, trc
from penncloud.platform.stored import unknown_fields, without_unknown
from penncloud.services.base.consequences import Action, Consequence
from penncloud.services.base.declarations import (
    ExportedFile,
    Feature,
    GuestItem,
    Inheritance,
    json_file,
    small_file,
)
from penncloud.services.base.findings import Finding
from penncloud.services.base.jobs.queue import Handler, JobKind
from penncloud.services.base.notifications import Source
from penncloud.services.base.parts import Parts
from penncloud.services.base.restoration import Restoration
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.search_results import Found, Result, ResultKind
from penncloud.services.base.secrets import Secret
from penncloud.services.base.text_index.query import SearchQuery
from penncloud.services.formats.folding import fold
from penncloud.services.formats.times import utc_time
from penncloud.services.identity.access_rules import SHARING_RULES
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.cloud_settings import SETTINGS_ROW
from penncloud.services.identity.consequences import identity_consequences
from penncloud.services.identity.credentials import SESSIONS
from penncloud.services.identity.given_access import PAUSED_SHARES
from penncloud.services.identity.grants import GRANT_ROWS
from penncloud.services.identity.groups import (
    FOLLOW_MEMBERS,
    MEMBERSHIP_ROWS,
    find_group,
    group_members,
    is_same_owner,
)
from penncloud.services.identity.guests.codes import GuestCodes
from penncloud.services.identity.invitations import INVITATION_ROW
from penncloud.services.identity.logins.access_rules import LOGIN_RULES
from penncloud.services.identity.logins.api_tokens import ACCOUNT_SCOPE, ApiTokens
from penncloud.services.identity.logins.app_logins import APP_LOGIN_ROW, delete_app_logins
from penncloud.services.identity.logins.credential_issuer import ANNOUNCE, AccessNotifications
from penncloud.services.identity.logins.passkeys import Passkeys
from penncloud.services.identity.logins.revocation import END_ADMINISTRATION, FINISH_REVOCATION
from penncloud.services.identity.logins.secrets import LoginSecrets
from penncloud.services.identity.oidc.links import LINK_ROWS, OidcLinks, forget_link, public_link
from penncloud.services.identity.people import FOLLOW_PROFILE, People
from penncloud.services.identity.personal_dictionary import PersonalDictionary
from penncloud.services.identity.presence import PRESENCE_ROW
from penncloud.services.identity.profiles import (
    DIRECTORY_ROW,
    PROFILE_FIELDS,
    Person,
    Photo,
    ProfileChange,
)
from penncloud.services.identity.renaming import FOLLOW_RENAME
from penncloud.services.identity.rows import (
    GROUP_ROW,
    GUEST_INDEX_ROW,
    USER_INDEX_ROW,
    USER_ROWS,
    find_guest,
    is_guest,
)
from penncloud.services.identity.services import IdentityServices
from penncloud.services.identity.user_names import user_name

PERSON: Final = ResultKind("person", tr("Users and groups"), "account", scope=ACCOUNT_SCOPE)
# Extra people that a search reads, because some are disabled or lack one of the other words.
_SPARE: Final = 40


class IdentityFeature(Feature):
    """The identity feature: accounts, logins, groups and invitations."""

    name = "identity"
    result_kinds = (PERSON,)
    left_in_backup = (
        ("app/HASH", "app passwords"),
        ("token/ID", "API tokens"),
        ("two-factor", "second factors"),
        ("photo/large", "the profile photo"),
        ("personal-dictionary", "the personal dictionary"),
        ("to/FEATURE/ITEM/GRANTEE", "shares with others"),
        ("from/FEATURE/OWNER/ITEM", "shares from others"),
    )
    access_rules = (*LOGIN_RULES, *SHARING_RULES)
    rows = (
        USER_ROWS,
        USER_INDEX_ROW,
        GUEST_INDEX_ROW,
        GROUP_ROW,
        DIRECTORY_ROW,
        MEMBERSHIP_ROWS,
        PRESENCE_ROW,
        GRANT_ROWS,
        SETTINGS_ROW,
        LINK_ROWS,
        INVITATION_ROW,
        APP_LOGIN_ROW,
    )

    def __init__(self, services: IdentityServices) -> None:
        super().__init__(services.table)
        self._services = services
        self.guest_codes = GuestCodes(services.table, services.environment)

    @cached_property
    def passkeys(self) -> Passkeys:
        services, authenticator = self._services, self._services.authenticator
        return Passkeys(
            services.environment, self._table, authenticator.tokens, authenticator.two_factor
        )

    @cached_property
    def api_tokens(self) -> ApiTokens:
        services = self._services
        return ApiTokens(
            self._table,
            services.environment,
            services.audit,
            services.credential_issuer,
            services.features,
        )

    @cached_property
    def oidc_links(self) -> OidcLinks:
        services = self._services
        return OidcLinks(
            table=self._table,
            environment=services.environment,
            accounts=services.accounts,
            groups=services.groups,
            audit=services.audit,
            credential_issuer=services.credential_issuer,
        )

    def offers(self) -> Sequence[object]:
        return self.passkeys, self.api_tokens, self.oidc_links, self.guest_codes

    def notification_source(self) -> Source:
        return AccessNotifications(self._services.grants.audiences)

    def secrets(self) -> Sequence[Secret]:
        return LoginSecrets(
            self._table,
            self._services.accounts,
            self._services.authenticator,
            self._services.invitations,
            self._services.credential_issuer,
        ).all()

    async def findings(self) -> Sequence[Finding]:
        return await self._services.renaming.findings()

    async def repair_restored(self, row: bytes) -> None:
        """Give the profile of an account the username that the restore has kept."""
        for name in USER_ROWS.values_of(row) or ():
            await self._services.renaming.follow(name)

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return await self._services.given_access.revocable(user)

    async def revoke(self, user: str, kept: Collection[str]) -> Mapping[str, int]:
        return {PAUSED_SHARES: await self._services.given_access.pause(user, kept)}

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {
            FOLLOW_MEMBERS: self._services.groups.follow,
            FOLLOW_PROFILE: self._services.people.follow,
            FOLLOW_RENAME: self._services.renaming.follow,
            ANNOUNCE: self._services.credential_issuer.announce_postponed,
            FINISH_REVOCATION: self._services.revocations.finish,
            END_ADMINISTRATION: self._services.revocations.end_administration,
        }

    async def search(
        self, user: str, query: SearchQuery, limit: int, kind: ResultKind, after: str
    ) -> Found:
        return await _find_people(
            self._services.people,
            self._services.cluster.domains,
            self._services.parts,
            query,
            limit,
        )

    async def group_changed(self, name: str) -> None:
        await self._services.people.follow(name)

    async def reached(self, guest: str) -> Sequence[GuestItem]:
        names = await self._services.groups.of(guest)
        return [GuestItem(each, f"/account/groups/{each}", "people") for each in names]

    async def promote_guest(self, guest: str, user: str) -> None:
        await self._services.groups.forget(guest, user)
        await self.delete(guest)

    async def end_administration(self, user: str) -> Mapping[str, int]:
        return {"invitations": await self._services.invitations.delete_of(user)}

    async def export(self, owner: str) -> AsyncIterator[ExportedFile]:
        account = await self._services.accounts.get(owner)
        if account is not None:
            yield json_file("account.json", await self._exported_fields(account))
        elif guest := await find_guest(self._table, owner):
            fields = {
                "address": guest.address,
                "created": utc_time(guest.created),
                "profile": await self._services.people.get(owner),
                "groups": await self._services.groups.of(owner),
                "sessions": await USER_ROWS.open(self._table, owner).values(SESSIONS),
            }
            yield json_file("guest.json", without_unknown(fields))
        if photo := await self._services.people.photo(owner, is_large=True):
            yield small_file("photo.jpg", photo.content)
        if words := await PersonalDictionary(self._table, owner).words():
            yield small_file("dictionary.txt", "".join(f"{each}\n" for each in words).encode())

    async def restore(self, saved: Self, restoration: Restoration) -> None:
        """Fill the empty fields in the profile of an account that was created again."""
        owner = restoration.owner
        if restoration.folder or not (
            restoration.is_new_owner and await self._services.accounts.exists(owner)
        ):
            return
        old, present = (
            await saved._services.people.get(owner),
            await self._services.people.get(owner),
        )
        texts = PROFILE_FIELDS.read(old)
        lacking = {
            name: text for name, text in texts.items() if text and not getattr(present, name)
        }
        small, large = [
            await saved._services.people.photo(owner, is_large=each) for each in (False, True)
        ]
        if small and large and not present.photo:
            lacking["photo"] = Photo(small.content, large.content)
        if lacking or unknown_fields(old).keys() - unknown_fields(present).keys():
            await self._services.people.change(owner, ProfileChange(**lacking), source=old)
            restoration.add("profile")

    async def not_restored(self, saved: Self, owner: str) -> Sequence[str]:
        names = list(await super().not_restored(saved, owner))
        if groups := set(await saved._services.groups.of(owner)) - set(
            await self._services.groups.of(owner)
        ):
            names.append(f"memberships in groups: {', '.join(sorted(groups))}")
        old_members = set(await group_members(saved._table, owner))
        if members := old_members - set(await group_members(self._table, owner)):
            names.append(f"members: {', '.join(sorted(members))}")
        old_names = (await saved._services.settings.read_renamed()).all_names(owner)
        present_names = (await self._services.settings.read_renamed()).all_names(owner)
        if lost_names := set(old_names) - set(present_names):
            names.append(f"usernames and their mail addresses: {', '.join(sorted(lost_names))}")
        if not await is_same_owner(self._table, saved._table, owner):
            names.append("the quota, roles and other settings of the account or group")
        return names

    def consequences(self, action: Action) -> AsyncIterator[Consequence]:
        return identity_consequences(self._services, self.api_tokens, action)

    def inheritance(self) -> Inheritance:
        return Inheritance(deleted=(trc("data of a deleted account", "memberships"),))

    async def delete(self, owner: str) -> None:
        await self._services.groups.forget(owner)
        if is_guest(owner):  # The removal of a guest deletes the row itself, as its last step.
            await self._services.grants.delete(owner)
            return
        await self._services.invitations.delete_of(owner)
        await delete_app_logins(self._table, owner)
        await forget_link(self._table, owner)
        await self._services.authenticator.forget_failures(owner)
        if await find_group(self._table, owner) is not None:
            await self._services.groups.delete(owner)
        # Members' mounts are found through the grants to their group.
        await self._services.groups.follow(owner)
        await self._services.grants.delete(owner)
        await self._services.accounts.delete(owner)
        await self._services.people.follow(owner)

    async def _exported_fields(self, account: Account) -> Mapping[str, object]:
        """Return the account fields to export. The row also has secrets and hashes, which are omitted."""
        name = account.name
        last_login = await self._services.accounts.last_login(name)
        person = await self._services.people.get(name)
        return {
            "name": person.username,
            **PROFILE_FIELDS.read(person),
            "created": utc_time(account.created),
            "last_login": utc_time(last_login) if last_login else None,
            "administrator": account.is_admin,
            "disabled": account.disabled,
            "quota_bytes": account.quota,
            "recovery_address": account.recovery_address,
            "two_factor": account.two_factor,
            "oidc_link": public_link(account),
            "groups": await self._services.groups.of(name),
            "app_passwords": [
                {"label": each.label, "created": utc_time(each.created)}
                for each in await self._services.authenticator.app_passwords.all(name)
            ],
        }


async def _find_people(
    people: People, domains: Sequence[str], parts: Parts, query: SearchQuery, limit: int
) -> Found:
    """Search for people: each query word must be a prefix of a word in the person's names.

    A local mail address is treated as its username.
    """
    typed = fold(" ".join(user_name(each, domains) for each in query.words))
    if query.filters or "@" in typed:
        return Found()
    found = await people.search(typed, limit + _SPARE)
    matching = [
        each
        for each in found.people
        if not each.is_disabled and not query.excludes(f"{each.username} {each.full_name}")
    ]
    matching.sort(key=lambda each: (each.username != typed, not fold(each.label).startswith(typed)))
    return Found(
        [_result(each, domains[0], parts) for each in matching[:limit]], len(matching) > limit
    )


def _result(person: Person, domain: str, parts: Parts) -> Result:
    address = f"{person.username}@{domain}"
    url = f"/mail/compose?to={quote(address)}"
    if person.is_group:
        return Result(
            PERSON.name, person.name, url, place=translate(tr("Group · {address}", address=address))
        )
    if parts.is_on("chat"):
        url = f"/chat/with/{person.username}"
    return Result(PERSON.name, person.label, url, place=address)
