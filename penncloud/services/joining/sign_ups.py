"""Sign-ups: visitors create their own accounts, with a password or through an OpenID Connect provider."""

from __future__ import annotations

from contextlib import suppress

from attrs import frozen

from penncloud.services.common import Common
from penncloud.services.identity.accounts import Account
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.invitations import InvalidInvitation
from penncloud.services.identity.oidc.claims import Identity
from penncloud.services.identity.profiles import BadProfile


@frozen
class SignUps:
    """Creates accounts for visitors who sign up.

    `client_address` is a network address. For `is_private`, see `CloudSettings.sign_up`.
    Every method raises Unavailable.
    """

    _common: Common

    async def is_possible(self, invitation: str, *, is_private: bool) -> bool:
        """Return whether a visitor can create an account, possibly with an invitation."""
        if (mode := await self._common.settings.sign_up(is_private=is_private)) != "invitation":
            return mode == "open"
        try:
            await self._common.invitations.check(invitation)
        except InvalidInvitation:
            return False
        return True

    async def with_password(
        self,
        name: str,
        password: str,
        invitation: str,
        client_address: str,
        creator_token: str,
        *,
        is_private: bool,
    ) -> Account:
        """Create an account with a password, consuming the invitation if one is required.

        The caller has checked `is_possible`.

        Raises InvalidInvitation, and the errors of `Authenticator.sign_up`.
        """
        common = self._common
        needs_invitation = await common.settings.sign_up(is_private=is_private) != "open"
        if needs_invitation:
            await common.accounts.check_new(name, password)
            await common.invitations.reserve(invitation, name)
        account = await common.authenticator.sign_up(
            name, password, client_address, creator_token=creator_token, is_invited=needs_invitation
        )
        if needs_invitation:
            await common.invitations.delete(invitation)
        return account

    async def with_provider(
        self, name: str, issuer: str, person: Identity, days: float, client_address: str
    ) -> Account:
        """Create an account for an OIDC login, with the person's full name.

        See `OidcLinks.create_account`.
        """
        common = self._common
        account = await common.feature(IdentityFeature).oidc_links.create_account(
            name, issuer, person, days
        )
        with suppress(BadProfile):
            await common.people.update(name, full_name=person.full_name)
        await common.authenticator.logins.signed_up(name, client_address, "sign up with provider")
        return account
