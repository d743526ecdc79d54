"""The passwords that the manual publishes: the first administrator's, and that of the demo's users.

They work only for a local client of a private cloud. An account that has one is marked with
`Account.default_password`, and then no other credential of it works elsewhere, because anybody could have
created that credential.
"""

from __future__ import annotations

from typing import Final

from twisted.logger import Logger

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import skipping_lost
from penncloud.services.identity.accounts import Account, Accounts
from penncloud.services.identity.logins.ways import LoginRefused
from penncloud.services.identity.passwords import is_common

DEMO_USERS: Final = ("ada", "grace", "linus", "margaret")
DEMO_PASSWORD: Final = "sample-cloud"

_log = Logger()


def is_published(account: Account, password: str) -> bool:
    """Return whether everybody knows the password of an account that may lack the mark.

    A private cloud lets its first administrator have one from the lists of common passwords.
    """
    if account.is_admin and is_common(password):
        return True
    return account.name in DEMO_USERS and password == DEMO_PASSWORD


def refusal(name: str, address: str) -> LoginRefused:
    """Log that a published password keeps a client out, and return the error for that client."""
    _log.warn(
        "refused a login of {name} from {address}, because the account has a publicly known password;"
        " set another one with `penncloud user passwd {name}`",
        name=name,
        address=address,
    )
    return LoginRefused(
        tr(
            "This account has a publicly known password, and others can reach this cloud. To set a"
            " new password, run “{command}” on the server.",
            command=f"penncloud user passwd {name}",
        )
    )


async def mark_demo_users(accounts: Accounts) -> None:
    """Mark the accounts that have the demo's password, and end their sessions. Raises Unavailable.

    A frontend calls this when it starts in a cloud that is not private.
    """
    for name in DEMO_USERS:
        account = None
        with skipping_lost():  # Nobody can log in to an unreadable account.
            account = await accounts.get(name)
        if account is None or account.default_password or not account.has_local_password:
            continue
        if await accounts.passwords.verify(account.password_hash, DEMO_PASSWORD, account=name):
            await accounts.mark_default_password(account)
