"""Decides who may use an application (OAuth client), and whether a login is still valid.

Nothing here is cached.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from attrs import frozen

from penncloud.platform.config import Http
from penncloud.platform.scheduling.wall_clock import is_pending
from penncloud.services.applications.rows import Client, Login
from penncloud.services.common import Common
from penncloud.services.identity.accounts import ACCOUNT, Account, account_in
from penncloud.services.identity.cloud_settings import find_admitted_guest
from penncloud.services.identity.credentials import (
    PASSWORD_SET,
    REVOCATION_ID,
    SESSIONS,
    hash_token,
)
from penncloud.services.identity.oidc.claims import admits_everybody
from penncloud.services.identity.profiles import PROFILE, Person, person_of
from penncloud.services.identity.rows import USER_ROWS, Group, is_guest

CODE_S: Final = 120.0
OFFLINE_S: Final = 90 * 86400.0


@frozen
class CurrentUser:
    """The current identity, groups and sessions of a user or guest who may log in.

    subject: the OIDC subject. It differs from that of any other owner of the same name, and depends on no
    key, so it never changes.
    epoch: changes with each revocation and each new password.
    sessions: the start times of the requested sessions that have not ended, by session id.
    is_unvetted: the account has only passed a rule that admits everybody at the identity provider.
    """

    person: Person
    address: str
    subject: str
    epoch: str
    groups: Sequence[Group]
    sessions: Mapping[str, float]
    is_unvetted: bool = False

    @property
    def username(self) -> str:
        return username_of(self.person.username)

    def may_use(self, client: Client) -> bool:
        if client.is_removed:
            return False
        if self.person.is_guest:
            return client.settings.allows_guests
        if client.settings.allows_all_users:
            return client.settings.allows_provider_users or not self.is_unvetted
        return any(each.identity in client.groups for each in self.groups)

    def upholds(self, login: Login, client: Client, now: float) -> bool:
        if (login.subject, login.epoch) != (self.subject, self.epoch) or not self.may_use(client):
            return False
        if is_abandoned(login, now):
            return False
        is_valid_offline = login.is_offline and is_pending(login.used + OFFLINE_S, now, OFFLINE_S)
        return login.session_id in self.sessions or is_valid_offline


def is_abandoned(login: Login, now: float) -> bool:
    """Return whether a login's authorization code has expired unused."""
    return not login.is_redeemed and not is_pending(login.used + CODE_S, now, CODE_S)


def username_of(name: str) -> str:
    """Return the username that applications see.

    A guest's leading underscore becomes `guest-`, because many applications reject it.
    """
    return f"guest-{name[1:]}" if is_guest(name) else name


def _is_unvetted(common: Common, account: Account) -> bool:
    if account.link is None:
        return False
    is_open = isinstance(common.role, Http) and admits_everybody(common.role)
    # Sessions outlast a change of the rules, so narrower ones count only after a login has passed them.
    if not is_open and not account.link.is_unvetted:
        return False
    # Only an administrator can give a password to an account that a login at the provider has created.
    is_vetted = account.has_password or account.awaits_first_password or account.is_admin
    return not is_vetted


async def find_standing(
    common: Common, name: str, session_ids: Iterable[str] = ()
) -> CurrentUser | None:
    """Read the current identity, groups and sessions of a user or guest who may log in.

    Return None if the account is unknown, disabled or expired. Raises Unavailable.
    """
    now = common.environment.now()
    columns = [SESSIONS[each] for each in sorted(set(session_ids)) if each]
    row = USER_ROWS.open(common.table, name)
    cells = await row.load([ACCOUNT, PROFILE, REVOCATION_ID, PASSWORD_SET, *columns])
    account = account_in(name, cells[ACCOUNT])
    if account is not None and not account.disabled and not account.has_lapsed(now):
        origin = f"{account.identity} {account.created:.3f}"
        address = f"{person_of(name, cells[PROFILE].value).username}@{common.cluster.domain}"
        candidates = await common.groups.find_all(await common.groups.candidates(name))
    elif guest := await find_admitted_guest(common.table, name, now):
        origin = name
        address = guest.address
        candidates = []
    else:
        return None
    return CurrentUser(
        person_of(name, cells[PROFILE].value),
        address,
        subject=hash_token(f"subject {origin}")[:32],
        epoch=f"{cells[REVOCATION_ID].value_or(b'').hex()} {cells[PASSWORD_SET].value_or(0)}",
        groups=[each for each in candidates if name in each.members],
        sessions={x.key: x.value.created for x in cells.within(SESSIONS) if x.value.expires > now},
        is_unvetted=account is not None and _is_unvetted(common, account),
    )
