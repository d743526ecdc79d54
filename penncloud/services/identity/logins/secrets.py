"""The login credentials that a stolen disk exposes.

Each of the `ways` to log in declares its own. Sessions, trusted devices and recovery codes are not among
them: they are random, and only their hashes are stored.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from functools import partial

from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.credentials import RESET_LINK
from penncloud.services.identity.invitations import Invitations
from penncloud.services.identity.logins.authentication import Authenticator
from penncloud.services.identity.logins.credential_issuer import CredentialIssuer
from penncloud.services.identity.logins.ways import Theft
from penncloud.services.identity.rows import USER_ROWS
from penncloud.store.table import Table


async def tell_of_theft(
    credential_issuer: CredentialIssuer, user: str, title: str, page: str
) -> None:
    """Notify a user that a credential is being replaced or revoked because a disk was stolen.

    Call this before the change, so that an interruption cannot leave the user without a reason.
    """
    await credential_issuer.announce(
        user, title, page, tr("A disk of this cloud was lost or stolen.")
    )


@frozen
class LoginSecrets:
    _table: Table
    _accounts: Accounts
    _authenticator: Authenticator
    _invitations: Invitations
    _credential_issuer: CredentialIssuer

    def all(self) -> list[Secret]:
        key = self._authenticator.tokens.key
        theft = Theft(self._accounts.names, partial(tell_of_theft, self._credential_issuer))
        return [
            Secret("signing-key", tr("the key that signs cookies"), key.find, key.replace),
            *(each for way in self._authenticator.ways for each in way.secrets(theft)),
            # These two are stored as hashes, but mails on the disk have the links.
            Secret(
                "password-links",
                tr("links for choosing a password"),
                self._reset_links,
                lambda held: USER_ROWS.open(self._table, held.holder).delete(RESET_LINK),
                effect="Unused links for choosing a password end, also those of imported users.",
            ),
            Secret(
                "invitations",
                tr("invitations to sign up"),
                self._open_invitations,
                lambda held: self._invitations.revoke(held.value),
                effect="Unused invitations end.",
            ),
        ]

    async def _reset_links(self) -> AsyncIterator[StoredSecret]:
        async for name in self._accounts.names():
            link = await USER_ROWS.open(self._table, name).get(RESET_LINK)
            if link is not None and await self._accounts.has_valid_reset_token(name):
                yield StoredSecret(link.token_hash, name)

    async def _open_invitations(self) -> AsyncIterator[StoredSecret]:
        for each in await self._invitations.all():
            yield StoredSecret(each.id, each.creator)
