"""Registration and administration of applications, the OAuth clients of the OpenID provider."""

from __future__ import annotations

import hmac
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from msgspec.structs import replace

from penncloud.platform.config import Http
from penncloud.platform.errors import PennCloudError
from penncloud.platform.exposure import host_names
from penncloud.platform.i18n import tr
from penncloud.services.applications.rows import (
    CLIENTS,
    FAILURES,
    PROVIDER_ROW,
    REVISION,
    TELL_CLIENT,
    Client,
)
from penncloud.services.applications.settings import CLIENT_FIELDS, BadApplication, ClientSettings
from penncloud.services.applications.usernames import Usernames
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import Base, members_of
from penncloud.services.base.records import Identity, name_of
from penncloud.services.common import Common
from penncloud.services.identity.cloud_settings import HAS_APPLICATIONS, SETTINGS_ROW
from penncloud.services.identity.credentials import hash_token
from penncloud.store.table import Unavailable

MAX_CLIENTS: Final = 100
_ID: Final = re.compile("[0-9a-f]{24}")


class NoSuchApplication(PennCloudError):
    """There is no application with this name or id."""

    def __init__(self) -> None:
        super().__init__(tr("there is no such application"))


def base_of(settings: ClientSettings, groups: Sequence[str]) -> Base:
    return Base.of(CLIENT_FIELDS.read(settings) | members_of("groups", groups))


class Clients:
    """Registers, finds, changes and removes applications (OAuth clients).

    Methods raise Unavailable. Changes also raise BadApplication, NoSuchApplication and NoSuchGroup.
    """

    def __init__(self, common: Common) -> None:
        self._common = common
        self._row = PROVIDER_ROW.open(common.table)

    async def all(self) -> list[Client]:
        present = [each for each in await self._row.values(CLIENTS) if not each.is_removed]
        return sorted(present, key=lambda each: each.name.casefold())

    async def find(self, client_id: str) -> Client | None:
        """Return the application with this client id, or None. The id can be any string."""
        client = await self._row.get(CLIENTS[client_id]) if _ID.fullmatch(client_id) else None
        return None if client is None or client.is_removed else client

    async def get(self, name_or_id: str) -> Client:
        if client := await self.find(name_or_id):
            return client
        for each in await self.all():
            if each.name.casefold() == name_or_id.casefold():
                return each
        raise NoSuchApplication

    async def authenticate(self, client_id: str, secret: str) -> Client | None:
        """Return the application with these credentials, or None. A public client sends no secret."""
        client = await self.find(client_id)
        if client is not None and client.is_public:
            return None if secret else client
        if client is None or not hmac.compare_digest(client.secret_hash, hash_token(secret)):
            return None
        return client

    async def group_names(self, client: Client) -> list[str]:
        """Return the names of the existing groups that may use an application."""
        groups = await self._common.groups.find_all([name_of(each) for each in client.groups])
        return [each.name for each in groups if each.identity in client.groups]

    async def failures(self) -> dict[str, str]:
        """Return the error of each application whose latest back-channel logout failed, by client id."""
        return {each.key: each.value async for each in self._row.scan(FAILURES)}

    async def defaults(self) -> ClientSettings:
        """Return the settings with which a new application starts.

        In a cloud with groups, the administrator has to choose who can log in.
        """
        has_groups = bool(await self._common.groups.following("", 1))
        return ClientSettings(allows_all_users=not has_groups, uses_directory_address=True)

    def shared_host(self, settings: ClientSettings, http: Http | None = None) -> str:
        """Return a host name that an application shares with the cloud, or "". No user may be sent there.

        A command passes the frontends' configuration as `http`, if it knows it.
        """
        cluster, role = self._common.cluster, self._common.role
        http = role if isinstance(role, Http) else http
        return settings.host_shared_with(host_names(cluster, http) if http else cluster.acme_names)

    def _checked(
        self, typed: ClientSettings, groups: Sequence[str], http: Http | None
    ) -> ClientSettings:
        if typed.allows_all_users and groups:
            raise BadApplication(tr("choose either all users or some groups"))
        settings = CLIENT_FIELDS.create(CLIENT_FIELDS.read(typed))
        if host := self.shared_host(settings, http):
            raise BadApplication(
                tr(
                    "an application at {host} would receive the cloud's session cookies; give it a host"
                    " name of its own, because another port is not enough",
                    host=host,
                )
            )
        return settings

    async def add(
        self,
        actor: str,
        settings: ClientSettings,
        groups: Sequence[str],
        *,
        is_public: bool = False,
        http: Http | None = None,
    ) -> tuple[Client, str]:
        """Register an application, and return it with its client secret, which is "" if it is public."""
        common = self._common
        settings = self._checked(settings, groups, http)
        client_id = common.environment.entropy(12).hex()
        secret = "" if is_public else common.environment.entropy(32).hex()
        secret_hash = hash_token(secret) if secret else ""
        client = Client(client_id, secret_hash, settings, await self._identities(groups))
        await self._store(client_id, lambda _: client)
        # The secret must reach the caller, so leave a failure here to the job.
        with suppress(Unavailable):
            await self.update_presence()
        await common.audit.record(actor, "add application", _describe(client))
        return client, secret

    async def change(
        self,
        actor: str,
        client_id: str,
        settings: ClientSettings,
        groups: Sequence[str],
        base: Base,
        *,
        http: Http | None = None,
    ) -> None:
        """Change an application's settings and groups, merging concurrent edits (see `base_of`).

        Raises EditConflict.
        """
        settings = self._checked(settings, groups, http)
        typed = dict(zip(groups, await self._identities(groups), strict=True))

        def merge(old: Client) -> Client:
            stored = {name_of(each): each for each in old.groups}
            identities = stored | typed
            names = sorted(base.merge_members("groups", typed, stored))
            merged = CLIENT_FIELDS.merge(CLIENT_FIELDS.read(settings), old.settings, base)
            if merged.allows_all_users:
                if typed.keys() & names:
                    raise BadApplication(
                        tr("the application was opened to all users elsewhere; reload the page")
                    )
                names = []
            return replace(
                old,
                settings=merged,
                groups=tuple(identities[name] for name in names),
                needs_review=True,
            )

        await self._change(actor, "change application", client_id, merge)

    async def replace_secret(self, actor: str, client_id: str) -> str:
        secret = self._common.environment.entropy(32).hex()

        def with_secret(old: Client) -> Client:
            if old.is_public:
                raise BadApplication(tr("a public client has no secret"))
            return replace(old, secret_hash=hash_token(secret))

        await self._change(actor, "replace application secret", client_id, with_secret)
        return secret

    async def remove(self, actor: str, client_id: str) -> None:
        await self._change(
            actor,
            "remove application",
            client_id,
            lambda old: replace(old, is_removed=True, needs_review=True),
        )

    async def release_name(self, actor: str, client: Client, username: str) -> None:
        """Let the next owner of a deleted user's name log in to an application."""
        if not await Usernames(self._common).release(client, username):
            raise BadApplication(
                tr("no deleted user with the name {name} has used this application", name=username)
            )
        target = f"{client.name}: {username}"
        await self._common.audit.record(actor, "release name in application", target)

    @retry_on_conflict
    async def update_presence(self) -> None:
        """Store in the cloud's settings whether any application exists.

        Frontends cache the settings in memory.
        """
        row = SETTINGS_ROW.open(self._common.table)
        slot = await row.read(HAS_APPLICATIONS)
        await row.mutate(slot.replace(await self._row.has_any(CLIENTS)))
        await self._common.settings.stored()

    async def _identities(self, groups: Sequence[str]) -> tuple[Identity, ...]:
        return tuple([(await self._common.groups.get(name)).identity for name in groups])

    async def _change(
        self, actor: str, action: str, client_id: str, change: Callable[[Client], Client]
    ) -> None:
        def change_existing(old: Client | None) -> Client:
            if old is None:
                raise NoSuchApplication
            return change(old)

        client = await self._store(client_id, change_existing)
        await self._common.audit.record(actor, action, _describe(client))
        if client.needs_review:
            with suppress(Unavailable):
                await self._common.jobs.schedule(TELL_CLIENT, client_id)

    @retry_on_conflict
    async def _store(self, client_id: str, make: Callable[[Client | None], Client]) -> Client:
        revision = await self._row.read(REVISION)
        others = {each.id: each for each in await self.all()}
        client = make(others.pop(client_id, None))
        if any(each.name.casefold() == client.name.casefold() for each in others.values()):
            raise BadApplication(tr("there is already an application {name}", name=client.name))
        if len(others) >= MAX_CLIENTS:
            raise BadApplication(
                tr("a cloud can have up to {limit} applications", limit=MAX_CLIENTS)
            )
        operations = [
            *revision.replace(client_id),
            CLIENTS[client_id].put(client),
            FAILURES[client_id].delete(),
        ]
        await self._common.jobs.mutate(self._row, operations, TELL_CLIENT, client_id)
        return client


def _describe(client: Client) -> str:
    settings = client.settings
    people = ["all users"] if settings.allows_all_users else list(map(name_of, client.groups))
    if settings.allows_all_users and settings.allows_provider_users:
        people.append("everybody at the identity provider")
    if settings.allows_guests:
        people.append("all guests")
    name = f"{client.name} (public client)" if client.is_public else client.name
    return f"{name}, for {', '.join(people) or 'nobody'}, at {' '.join(settings.redirect_uris)}"
