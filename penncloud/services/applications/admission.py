"""Computes who can log in to an application, and who can admit themselves, by every route.

A person gets in as a user, as a member of a group, or as a guest. For each of the three that an application
admits, `admission_of` follows the ways to become one. A subscriber of a mailing list is none of them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, Literal

import msgspec
from attrs import frozen

from penncloud.platform.config import Http
from penncloud.platform.exposure import host_names, is_private
from penncloud.platform.i18n import Listed, account_name, tr, trc
from penncloud.services.applications.rows import Client
from penncloud.services.base.findings import Finding
from penncloud.services.base.records import Identity, name_of
from penncloud.services.common import Common
from penncloud.services.cooperation import DirectoryScope, DirectoryScopes
from penncloud.services.identity.cloud_settings import GuestMode, SignUp, configured_sign_up
from penncloud.services.identity.oidc.claims import Rules, admits_everybody
from penncloud.services.identity.rows import Group

_MAX_NAMES: Final = 20
_GUEST_ADVICE: Final = tr("do not admit guests to it, or let only administrators add guests")

RouteKind = Literal[
    "users",
    "members",
    "guests",
    "managers",
    "provider-group",
    "directory-group",
    "guests-of-users",
    "sign-up",
    "invitation",
    "provider",
    "directory",
    "unknown",
]


class Route(msgspec.Struct, frozen=True):
    """Some people who can get into an application. `kind` is a stable word for scripts."""

    kind: RouteKind
    text: str


@frozen
class Admission:
    """The routes into an application that need no administrator, and warnings about them.

    `notes` are findings that are no problem.
    """

    routes: Sequence[Route]
    warnings: Sequence[Finding]
    notes: Sequence[Finding] = ()

    def has(self, kind: RouteKind) -> bool:
        return any(each.kind == kind for each in self.routes)

    @property
    def is_open_to_anybody(self) -> bool:
        return self.has("sign-up")


@frozen
class AdmissionSettings:
    """The settings of the cloud that decide who gets in. `http` and `sign_up` are None if unknown."""

    http: Http | None
    sign_up: SignUp | None
    guests: GuestMode
    directory: DirectoryScope | None
    groups: Mapping[Identity, Group]
    host_names: Sequence[str] = ()

    @property
    def provider(self) -> Rules | None:
        """The rules of the OpenID provider with which users log in to the cloud, if it has one."""
        if self.http is None or not self.http.oidc_issuer.strip():
            return None
        rules = Rules(self.http.oidc_issuer.strip().rstrip("/"), self.http)
        return None if rules.problem() else rules

    @property
    def open_issuer(self) -> str:
        """The identity provider, if everybody there can create an account in the cloud; else ""."""
        is_open = self.http and self.provider and admits_everybody(self.http)
        return self.http.oidc_issuer.strip() if self.http and is_open else ""


async def read_settings(
    common: Common, clients: Sequence[Client], http: Http | None = None
) -> AdmissionSettings:
    """Read what `admission_of` needs for these clients. Raises Unavailable.

    A command passes the frontends' configuration as `http`, if it knows it.
    """
    if isinstance(common.role, Http):
        http = common.role
    stored = await common.settings.stored()
    sign_up = stored.sign_up
    if sign_up is None and http is not None:
        sign_up = configured_sign_up(http, is_private=is_private(common.cluster, http))
    names = sorted({name_of(group) for each in clients for group in each.groups})
    groups = await common.groups.find_all(names) if names else []
    return AdmissionSettings(
        http=http,
        sign_up=sign_up,
        guests=stored.guests,
        directory=await common.offered(DirectoryScopes).read(),
        groups={each.identity: each for each in groups},
        host_names=host_names(common.cluster, http) if http else (),
    )


def admission_of(client: Client, cloud: AdmissionSettings) -> Admission:
    has_guests = client.settings.allows_guests and cloud.guests != "off"
    users_add_guests = has_guests and cloud.guests == "users"
    issuer = cloud.open_issuer
    excludes_provider = bool(issuer) and not client.settings.allows_provider_users
    routes, notes = [], []
    if client.settings.allows_all_users and excludes_provider:
        text = tr(
            "All users, except those who have created their own account through {issuer}",
            issuer=issuer,
        )
        routes.append(Route("users", text))
        notes.append(_exclusion_note(client, issuer))
    elif client.settings.allows_all_users:
        routes.append(Route("users", tr("All users")))
    for identity in client.groups:
        if group := cloud.groups.get(identity):
            routes += _routes_into_group(group, cloud)
    if has_guests:
        routes.append(Route("guests", tr("All guests")))
    if users_add_guests:
        text = tr("Whoever a user adds as a guest, including that user's own outside address")
        routes.append(Route("guests-of-users", text))
    if client.settings.allows_all_users or users_add_guests:
        is_closed = excludes_provider and not users_add_guests
        routes += [x for x in _routes_to_account(cloud) if not (is_closed and x.kind == "provider")]
    if cloud.http is None and routes:
        text = tr("Not checked: single sign-on, because this machine has no [http] section")
        routes.append(Route("unknown", text))
    kinds = {each.kind for each in routes}
    warnings = [*_access_warnings(client, kinds), *_cookie_warnings(client, cloud)]
    if issuer and "provider" in kinds:
        warnings.append(_provider_warning(client, issuer))
    return Admission(routes, warnings, notes)


def _routes_into_group(group: Group, cloud: AdmissionSettings) -> Iterator[Route]:
    text = tr("Members of {group}: {names}", group=group.name, names=_names(group.users))
    yield Route("members", text)
    if group.managers:
        text = tr(
            "Users whom a manager of {group} adds. Managers: {names}",
            group=group.name,
            names=_names(group.managers),
        )
        yield Route("managers", text)
    provider = cloud.provider
    if provider and group.name in provider.groups:
        text = tr(
            "People whom the identity provider puts into {names}",
            names=_names(sorted(provider.groups[group.name])),
        )
        yield Route("provider-group", text)
    if cloud.directory and group.identity in cloud.directory.groups:
        text = tr(
            "People whom the directory puts into {names}",
            names=cloud.directory.groups[group.identity],
        )
        yield Route("directory-group", text)


def _routes_to_account(cloud: AdmissionSettings) -> Iterator[Route]:
    if cloud.sign_up == "open":
        yield Route("sign-up", tr("Anybody, by signing up"))
    elif cloud.sign_up == "invitation":
        yield Route("invitation", tr("Whoever has an administrator's invitation link"))
    elif cloud.sign_up is None:
        yield Route("unknown", tr("Not checked: sign-up. While it is open, anybody can get in"))
    if cloud.http and cloud.provider and cloud.provider.creates_accounts:
        text = tr(
            "People at {issuer} who match {rules}",
            issuer=cloud.http.oidc_issuer.strip(),
            rules=_names(cloud.http.oidc_allow),
        )
        yield Route("provider", text)
    if cloud.directory:
        yield Route("directory", tr("People in the directory: {base}", base=cloud.directory.people))


def _access_warnings(client: Client, kinds: set[RouteKind]) -> Iterator[Finding]:
    if {"sign-up", "users"} <= kinds:
        text = tr("anybody can sign up, and then log in to {name}", name=client.name)
        advice = tr("limit it to selected groups, or require an invitation to sign up")
        yield _warning(client, "open", text, advice)
    elif "sign-up" in kinds:
        text = tr(
            "anybody can sign up, add their own address as a guest, and then log in to {name}",
            name=client.name,
        )
        yield _warning(client, "open", text, _GUEST_ADVICE)
    elif "guests-of-users" in kinds and "users" not in kinds:
        text = tr(
            "every user can add their own outside address as a guest, and then log in to {name}",
            name=client.name,
        )
        yield _warning(client, "guests", text, _GUEST_ADVICE)


def _provider_warning(client: Client, issuer: str) -> Finding:
    text = tr("everybody at {issuer} can log in to {name}", issuer=issuer, name=client.name)
    advice = _GUEST_ADVICE
    if client.settings.allows_all_users and client.settings.allows_provider_users:
        advice = tr("limit it to selected groups, or name a domain or a group in oidc_allow")
    return _warning(client, "provider", text, advice)


def _exclusion_note(client: Client, issuer: str) -> Finding:
    text = tr(
        "“All users” of {name} excludes those who have created their own account through {issuer}",
        name=client.name,
        issuer=issuer,
    )
    return msgspec.structs.replace(_warning(client, "closed", text, ""), level="ok")


def _cookie_warnings(client: Client, cloud: AdmissionSettings) -> Iterator[Finding]:
    if host := client.settings.host_shared_with(cloud.host_names):
        text = tr(
            "nobody can log in to {name}, because it shares the host name {host} with the cloud and"
            " would receive session cookies",
            name=client.name,
            host=host,
        )
        advice = tr("give it a host name of its own; another port is not enough")
        yield _warning(client, "host", text, advice)


def _warning(client: Client, key: str, text: str, advice: str) -> Finding:
    return Finding(
        "warn",
        trc("what is checked", "applications"),
        text,
        advice,
        key=f"{key}-{client.id}",
        url=f"/admin/applications/{client.id}",
    )


def _names(names: Sequence[str]) -> str:
    shown: list[str] = [account_name(each) for each in names[:_MAX_NAMES]]
    if len(names) > _MAX_NAMES:
        shown.append(f"… (+{len(names) - _MAX_NAMES})")
    return Listed.of(shown or ["-"], ", ")
