"""Setting a password through a link that comes from an invitation, an administrator or a recovery mail."""

from __future__ import annotations

from typing import Final

from attrs import frozen
from twisted.internet.defer import Deferred
from twisted.logger import Logger

from penncloud.platform.connections.connection_table import client_key
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import speaking, tr, translate
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.mail_causes import MailCause
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.throttle import Limit
from penncloud.services.common import Common
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.identity.accounts import Account, AccountChanged, ManagedByDirectory
from penncloud.services.identity.administration import reset_link
from penncloud.services.identity.user_names import plain_signs
from penncloud.services.mail.feature import MailFeature

_log: Final = Logger()
_WARNINGS: Final = Limit("access-warning", 5, 86400.0)


class BadRecoveryAddress(PennCloudError):
    """The text cannot be a recovery address. The message tells why."""


@frozen
class Recovery:
    """Manages recovery addresses and password reset links.

    `client_address` is a network address. Every method raises Unavailable.
    """

    _common: Common
    _mail: MailFeature

    async def set_address(self, account: Account, typed: str, base: Base = NO_BASE) -> None:
        """Set or remove the recovery address of an account whose password was just verified.

        Raises BadRecoveryAddress, AccountChanged, EditConflict.
        """
        try:
            address = parse_address(plain_signs(typed).strip()) if typed else None
        except BadAddress as error:
            raise BadRecoveryAddress(
                tr("“{text}” is not an email address: {reason}.", text=typed, reason=error)
            ) from error
        addresses = self._mail.addresses
        if address is not None and addresses.is_local(address):
            found = await addresses.find_users(address)
            if [each.user for each in found] == [account.name]:
                raise BadRecoveryAddress(
                    tr("You cannot read the mail of this account without your password.")
                )
        merged = base.merge({"address": str(address or "")}, {"address": account.recovery_address})
        await self._common.credential_issuer.set_recovery_address(account, merged["address"])

    async def request_link(self, name: str, client_address: str, cloud_url: str) -> None:
        """Mail a password reset link to the user's recovery address, if any. Raises TooManyAttempts."""
        await self._common.authenticator.count_recovery(name, client_address)
        account = await self._common.accounts.get(name)
        if account is None or account.disabled or account.ldap_id:
            return
        if account.recovery_address:
            # The caller does not wait, because the response time would reveal that there is an address.
            sending = self._send_link(account, cloud_url.rstrip("/"))
            Deferred.fromCoroutine(sending).addErrback(
                lambda failure: _log.failure("cannot send a link to {name}", failure, name=name)
            )

    async def _send_link(self, account: Account, cloud_url: str) -> None:
        name, address = account.name, await self._common.references.recovery_address(account)
        if not address:
            return
        try:
            token = await self._common.accounts.create_reset_token(name, SYSTEM, sent_to=address)
        except AccountChanged, ManagedByDirectory:
            return
        paragraphs = (
            tr("Hello {name},", name=self._common.renamed.username(name)),
            tr(
                "someone has asked for a new password for your account at {cloud}. With this link,"
                " you can choose one within a day:",
                cloud=cloud_url,
            ),
            reset_link(cloud_url, name, token),
            tr("If it was not you, you can ignore this message. Your password has not changed."),
        )
        with speaking(await self._common.locales.of(name)):
            subject = translate(tr("Choose a new password"))
            text = "\n\n".join(map(translate, paragraphs)) + "\n"
        # The user may be unable to log in and read of the failure.
        administrators = [each.name for each in await self._common.accounts.administrators()]
        cause = MailCause((name, *administrators), is_recurring=True)
        await self._mail.notices.send(address, subject, text, cause=cause)

    async def warn(self, account: Account) -> None:
        """Tell an account's recovery address that its access has changed.

        The mail quotes nothing that the user has typed, because nobody has verified the address.
        """
        name, address = account.name, await self._common.references.recovery_address(account)
        if not (address and account.has_password):
            return
        paragraphs = (
            tr("Hello {name},", name=self._common.renamed.username(name)),
            tr(
                "access to your account {address} has changed: for example, it has a new app password,"
                " passkey or forwarding address, or this is no longer its recovery email.",
                address=self._common.renamed.address(name),
            ),
            tr(
                "If it was not you or your administrator, change your password, which locks out an intruder."
                " If you cannot log in, ask your administrator."
            ),
        )
        try:
            await self._common.throttle.take(_WARNINGS, name)
            with speaking(await self._common.locales.of(name)):
                subject = translate(tr("Access to your account has changed"))
                text = "\n\n".join(map(translate, paragraphs)) + "\n"
            cause = MailCause((name,), "/account#recovery", is_recurring=True)
            await self._mail.notices.send(address, subject, text, cause=cause)
        except PennCloudError as error:
            _log.info("cannot warn {name} by mail: {error}", name=name, error=str(error))

    async def choose_password(
        self, name: str, token: str, password: str, client_address: str
    ) -> Account:
        """Set a password through a reset link (see `Revocations.reset_password`).

        Raises InvalidLink, BadPassword.
        """
        was_invited = await self.is_invited(name)
        account = await self._common.revocations.reset_password(
            name, token, password, client=client_key(client_address)
        )
        if was_invited:
            logins = self._common.authenticator.logins
            await logins.signed_up(name, client_address, "sign up by invitation")
        else:
            await self._common.authenticator.refund_recovery(name, client_address)
        return account

    async def is_invited(self, name: str) -> bool:
        account = await self._common.accounts.get(name)
        return account is not None and account.is_invited
