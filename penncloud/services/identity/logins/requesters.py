"""Stops a request that began before a revocation from adding credentials to the account after it.

A *revocation* ends all credentials of an account, and rewrites the account record. So a mutation of the
account's row is safe if it has the condition `if_unchanged` of the account that `account_for` returns. A
write to another row calls `account_for` again afterwards, and is undone if that fails. If it succeeds, a
later revocation finds what was written.
"""

from __future__ import annotations

from typing import ClassVar

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.rights import SYSTEM, System
from penncloud.services.identity.accounts import (
    ACCOUNT,
    Account,
    NoSuchAccount,
    account_in,
    is_valid_name,
)
from penncloud.services.identity.credentials import REVOCATION_ID, REVOKING, SESSIONS
from penncloud.services.identity.logins.sessions import Session
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table

# Who asks: a session, the account as a program's password or token has opened it, or a command.
Requester = Session | Account | System


class AccessChanged(PennCloudError):
    """The request's login has ended, or its credentials are being revoked. A retry logs in again."""

    retryable: ClassVar[bool] = True


async def account_for(table: Table, name: str, requester: Requester) -> Account:
    """Return an account if the requester may still add credentials to it.

    Raises AccessChanged, NoSuchAccount.
    """
    sessions = []
    if isinstance(requester, Session) and requester.id:
        sessions = [SESSIONS[requester.id]]
    elif isinstance(requester, Session) and requester.account:
        requester = requester.account
    if not is_valid_name(name):
        raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
    loaded = await USER_ROWS.open(table, name).load([ACCOUNT, REVOCATION_ID, REVOKING, *sessions])
    account = account_in(name, loaded[ACCOUNT])
    if account is None:
        raise NoSuchAccount(tr("There is no account {name}.", name=account_name(name)))
    has_login = requester is SYSTEM or isinstance(requester, Account) or bool(sessions)
    has_ended = not has_login or not all(loaded[each] for each in sessions)
    if isinstance(requester, Account) and requester.version != account.version:
        was_revoked = loaded[REVOCATION_ID].version > requester.version
        has_new_password = account.password_hash != requester.password_hash
        has_ended = was_revoked or has_new_password or account.disabled
    if has_ended or loaded[REVOKING]:
        raise AccessChanged(
            tr(
                "Access to the account {name} was just revoked. Please try again.",
                name=account_name(name),
            )
        )
    return account
