"""Checks passwords against the LDAP directory. See `password_mark` for what the cloud stores."""

from __future__ import annotations

import hashlib
import math
import unicodedata
from functools import partial
from typing import TYPE_CHECKING, Final

from penncloud.platform.i18n import account_name, tr
from penncloud.services.base.fair_queue import FairQueue
from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account, AccountChanged
from penncloud.services.identity.logins.ways import Client, LoginRefused, PasswordKeeper
from penncloud.services.identity.passwords import MAX_BYTES
from penncloud.services.ldap.entries import LdapPerson, is_of_password
from penncloud.services.ldap.links import Links
from penncloud.services.ldap.rows import LDAP_ROW, SETUP
from penncloud.services.ldap.settings import LdapUnavailable, Setup

if TYPE_CHECKING:
    from penncloud.services.ldap.reading import Reader

CONNECTIONS: Final = 8
# After a failure, logins fail at once for this long. Otherwise they would fill the queues of local users.
PAUSE_S: Final = 10.0
_EXPIRED: Final = tr(
    "Your password has expired. Change it in your organization's directory, and then log in with the new one."
)
_MUST_CHANGE: Final = tr(
    "Your password must be changed. Change it in your organization's directory, and then log in with the"
    " new one."
)


def password_mark(ldap_id: str, password: str) -> str:
    """Return 16 bits of a slow hash, to notice a new password where the directory records no change.

    The thief of a disk can use it to discard all but one in 65,536 guesses, and must try those online.
    """
    composed = unicodedata.normalize("NFC", password).encode()
    return hashlib.scrypt(composed, salt=ldap_id.encode(), n=2**13, r=8, p=1, dklen=2).hex()


class DirectoryPasswords(PasswordKeeper):
    """The LDAP login method: finds the person by permanent id, and binds as that entry.

    No typed name is sent to the directory.
    """

    name = "directory_passwords"
    label = tr("passwords in the directory")

    def __init__(self, common: Common) -> None:
        self._common = common
        self._links = Links(common)
        self._turns = FairQueue(CONNECTIONS)
        self._paused_until_s = -math.inf

    def keeps_password_of(self, account: Account) -> bool:
        return bool(account.ldap_id)

    async def account_name(self, typed: str) -> str:
        # Users of Windows type DOMAIN\NAME.
        account = await self._links.with_login(typed.rpartition("\\")[2])
        return account.name if account else ""

    async def check_password(
        self, account: Account, password: str, client: Client
    ) -> Account | None:
        setup = await LDAP_ROW.open(self._common.table).get(SETUP)
        if setup is None or len(password.encode()) > MAX_BYTES:
            return None
        bind = partial(self._bind, setup, account, password)
        if (person := await self._turns.run(client.key, account.name, bind)) is None:
            return None
        was_revoked = await self._follow_unrecorded_change(account, person, password, client)
        if not was_revoked and person.stamp == account.ldap_stamp:
            return account
        if not was_revoked:
            # Otherwise the next run would end this login together with those of the old password.
            await self._links.follow_password(account, person)
        current = await self._common.accounts.get(account.name)
        if current is None or (current.ldap_id, current.ldap_stamp) != (person.id, person.stamp):
            raise LdapUnavailable(
                f"the account {account_name(account.name)} has changed during the login"
            )
        return current

    async def _follow_unrecorded_change(
        self, account: Account, person: LdapPerson, password: str, client: Client
    ) -> bool:
        """Notice a new password in a directory that does not record changes. Return whether it is new."""
        if is_of_password(person.stamp):
            return False
        in_thread = self._common.environment.hash_in_thread
        mark = await self._turns.run(
            client.key, account.name, lambda: in_thread(password_mark, person.id, password)
        )
        try:
            return await self._links.follow_mark(account, person, mark)
        except AccountChanged as error:
            raise LdapUnavailable(
                f"the account {account_name(account.name)} has changed during the login"
            ) from error

    async def _bind(self, setup: Setup, account: Account, password: str) -> LdapPerson | None:
        """Return the person if the password is right. Raises LdapUnavailable, LoginRefused."""
        from penncloud.services.ldap.client import Bind
        from penncloud.services.ldap.reading import ask_directory

        clock = self._common.environment.reactor
        if clock.seconds() < self._paused_until_s:
            raise LdapUnavailable("the directory has just failed")
        was_found = False

        async def bind(reader: Reader) -> tuple[LdapPerson, Bind] | None:
            nonlocal was_found
            if (person := await reader.with_id(account.ldap_id)) is None:
                return None
            was_found = True
            if not person.is_active:
                return person, Bind.REFUSED
            return person, await reader.check_password(person, password)

        try:
            answer = await ask_directory(self._common.environment, setup, bind)
        except LdapUnavailable:
            # What happens with one typed password must not keep the others out.
            if not was_found:
                self._paused_until_s = clock.seconds() + PAUSE_S
            raise
        if answer is None:
            # The person may have left, or the directory may be returning no entries. The next run decides.
            raise LdapUnavailable(f"the directory has no entry for {account_name(account.name)}")
        person, result = answer
        if result is Bind.EXPIRED:
            raise LoginRefused(_EXPIRED)
        if result is Bind.MUST_CHANGE:
            raise LoginRefused(_MUST_CHANGE)
        return person if result is Bind.ACCEPTED else None
