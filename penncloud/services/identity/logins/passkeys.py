"""Passkeys (W3C Web Authentication): key pairs on a user's device, with which the browser signs a challenge.

A passkey is used after a PIN, fingerprint or similar. So it is two factors at once: it replaces the password,
and completes a login that began with the password.

A revocation cannot delete the passkeys, because a reset link would then bypass the second factor. Instead,
each passkey works only as a second factor until it has been used together with the password.

The challenge is a signed token with the client and the time, so any server can verify the response. `client`
identifies the browser, for example by its CSRF token. `origin` is that of the page, such as
"https://cloud.example". A passkey works only for the host name for which it was created.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from urllib.parse import urlsplit

import msgspec
from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr, translate, trc
from penncloud.services.base.revocable import Revocable
from penncloud.services.base.secrets import Secret
from penncloud.services.base.signed_tokens import SignedTokens
from penncloud.services.formats import base64url
from penncloud.services.identity.accounts import Account, find_unrevoked, is_valid_name
from penncloud.services.identity.logins.requesters import Requester
from penncloud.services.identity.logins.two_factor import Passkey, SecondFactors, TwoFactor
from penncloud.services.identity.logins.ways import (
    Added,
    Checker,
    Client,
    Credentials,
    Issuer,
    LoginRefused,
    Proof,
    Theft,
)
from penncloud.services.identity.renamed_users import shown_name
from penncloud.store.table import Table

MAX_PER_ACCOUNT: Final = 50
MAX_LABEL_CHARACTERS: Final = 100
_CHALLENGE_S: Final = 300.0


class InvalidPasskey(LoginRefused):
    """The browser's response is invalid, or the passkey is unknown."""


class _Response(msgspec.Struct):
    client_data: str = msgspec.field(name="clientDataJSON")
    authenticator_data: str = msgspec.field(name="authenticatorData", default="")
    signature: str = ""
    attestation: str = msgspec.field(name="attestationObject", default="")
    user_handle: str | None = msgspec.field(name="userHandle", default=None)


class _Credential(msgspec.Struct):
    """PublicKeyCredential of a browser, without the fields that are not used here."""

    id: str
    raw_id: str = msgspec.field(name="rawId")
    type: str
    response: _Response


class _ClientData(msgspec.Struct):
    challenge: str


@frozen
class PasskeyResponse(Credentials[Proof]):
    """A browser's response to `login_options`, as JSON.

    `pending_user` is the user whose password the browser has just proved, or "".
    """

    response: str
    origin: str
    client: str
    pending_user: str = ""

    @property
    def user(self) -> str:
        try:
            return _name(_decode(self.response))
        except InvalidPasskey:
            return ""


@frozen
class NewPasskey:
    """The arguments for registering a passkey. See `Passkeys.create`."""

    label: str
    response: str
    origin: str
    client: str


@frozen(eq=False)
class Passkeys(Checker[PasskeyResponse], Issuer[NewPasskey, list[str]]):
    """Creates passkeys and logs in with them. Every method raises Unavailable."""

    name = "passkeys"
    label = trc("ended", "logins with only a passkey")
    page = "/account/two-factor"
    credentials = PasskeyResponse
    logged_as = "passkey"
    is_guessable = False
    revocation_notice = (
        tr("Check your passkeys"),
        tr(
            "The next time you use each passkey, you also need your password."
            " Delete those that you do not recognize."
        ),
    )
    notices_revocation = True

    _environment: Environment
    _table: Table
    _tokens: SignedTokens
    _two_factor: TwoFactor

    async def check(self, credentials: PasskeyResponse, client: Client) -> Proof:
        account = await self.log_in(
            credentials.response, credentials.origin, credentials.client, credentials.pending_user
        )
        return Proof(account, has_second_factor=True)

    async def issue(self, user: str, details: NewPasskey, requester: Requester) -> Added[list[str]]:
        label, response = details.label, details.response
        codes = await self.create(
            user, label, response, details.origin, details.client, requester=requester
        )
        title = tr("New passkey “{label}”", label=label) if label.strip() else tr("New passkey")
        return Added(_decode(response).id, codes, title)

    async def held(self, user: str) -> Sequence[str]:
        return [each.id for each in await self.revocable(user)]

    async def revocable(self, user: str) -> Sequence[Revocable]:
        return [
            Revocable(self.name, x.id, tr("Login with only the passkey “{label}”", label=x.label))
            for x in (await self._two_factor.get(user)).passkeys
            if not x.needs_password
        ]

    async def end(self, user: str, id_: str) -> None:
        await self._two_factor.restrict_passkey(user, id_)

    def secrets(self, theft: Theft) -> Sequence[Secret]:
        """Return no secrets: the cloud stores only the public keys."""
        return ()

    async def creation_options(self, name: str, origin: str, client: str, cloud_name: str) -> str:
        """Return the options of `navigator.credentials.create()` as JSON."""
        # `webauthn` is imported when it is used, because it needs 4 MB of memory.
        from webauthn import generate_registration_options, options_to_json
        from webauthn.helpers.structs import (
            AuthenticatorSelectionCriteria,
            PublicKeyCredentialDescriptor,
            ResidentKeyRequirement,
            UserVerificationRequirement,
        )

        factors = await self._two_factor.get(name)
        options = generate_registration_options(
            rp_id=_host(origin),
            rp_name=cloud_name,
            # The browser returns it at the login, which needs no username then.
            user_id=name.encode(),
            user_name=shown_name(name),
            challenge=await self._new_challenge(client),
            authenticator_selection=AuthenticatorSelectionCriteria(
                resident_key=ResidentKeyRequirement.REQUIRED,
                user_verification=UserVerificationRequirement.REQUIRED,
            ),
            exclude_credentials=[
                PublicKeyCredentialDescriptor(base64url.decode(each.id))
                for each in factors.passkeys
            ],
        )
        return options_to_json(options)

    async def create(
        self,
        name: str,
        label: str,
        response: str,
        origin: str,
        client: str,
        *,
        requester: Requester,
    ) -> list[str]:
        """Store a new passkey from the browser's response, which is JSON.

        Return new recovery codes if two-factor authentication was off, else an empty list. Raises
        InvalidPasskey, NoSuchAccount.
        """
        from webauthn import verify_registration_response
        from webauthn.helpers.exceptions import WebAuthnException

        credential = _decode(response)
        challenge, _ = await self._check_challenge(credential, client)
        try:
            verified = verify_registration_response(
                credential=msgspec.to_builtins(credential),
                expected_challenge=challenge,
                expected_rp_id=_host(origin),
                expected_origin=origin,
                require_user_verification=True,
            )
        except (WebAuthnException, ValueError, KeyError) as error:
            raise InvalidPasskey(tr("The passkey was not created. Please try again.")) from error
        passkey = Passkey(
            credential.id,
            label.strip()[:MAX_LABEL_CHARACTERS] or translate(tr("Passkey")),
            verified.credential_public_key,
            self._environment.now(),
            verified.sign_count,
        )

        def add(old: SecondFactors) -> SecondFactors:
            others = [each for each in old.passkeys if each.id != passkey.id]
            if len(others) >= MAX_PER_ACCOUNT:
                raise InvalidPasskey(tr("Please delete a passkey that you no longer use."))
            return msgspec.structs.replace(old, passkeys=(*others, passkey))

        return await self._two_factor.change(name, add, requester)

    async def login_options(self, origin: str, client: str) -> str:
        """Return the options of `navigator.credentials.get()` as JSON."""
        from webauthn import generate_authentication_options, options_to_json
        from webauthn.helpers.structs import UserVerificationRequirement

        options = generate_authentication_options(
            rp_id=_host(origin),
            challenge=await self._new_challenge(client),
            user_verification=UserVerificationRequirement.REQUIRED,
        )
        return options_to_json(options)

    async def log_in(
        self, response: str, origin: str, client: str, pending_user: str = ""
    ) -> Account:
        """Return the account of the passkey that signed the browser's response. Raises InvalidPasskey."""
        from webauthn import verify_authentication_response
        from webauthn.helpers.exceptions import WebAuthnException

        credential = _decode(response)
        challenge, challenge_created = await self._check_challenge(credential, client)
        name = _name(credential)
        account = await find_unrevoked(self._table, name) if name else None
        known = (await self._two_factor.get(name)).passkeys if account else ()
        passkey = next((each for each in known if each.id == credential.id), None)
        if account is None or passkey is None:
            raise InvalidPasskey(tr("This passkey does not belong to an account. Was it deleted?"))
        try:
            verified = verify_authentication_response(
                credential=msgspec.to_builtins(credential),
                expected_challenge=challenge,
                expected_rp_id=_host(origin),
                expected_origin=origin,
                credential_public_key=passkey.public_key,
                credential_current_sign_count=passkey.sign_count,
                require_user_verification=True,
            )
        except (WebAuthnException, ValueError) as error:
            raise InvalidPasskey(tr("The passkey was not accepted. Please try again.")) from error
        if account.disabled:
            raise InvalidPasskey(tr("This account is disabled. Please ask an administrator."))
        if passkey.needs_password and pending_user != name:
            raise InvalidPasskey(
                tr(
                    "Access to this account was reset. Log in first, and then confirm with this passkey."
                )
            )
        used = msgspec.structs.replace(
            passkey,
            sign_count=verified.new_sign_count,
            used=self._environment.now(),
            needs_password=False,
        )
        # A response is accepted once: its challenge must be newer than the latest login.
        if challenge_created <= passkey.used or not await self._two_factor.update_passkey(
            name, passkey, used
        ):
            raise InvalidPasskey(tr("The passkey was used at the same time. Please try again."))
        return account

    async def _new_challenge(self, client: str) -> bytes:
        value = f"{client} {self._environment.now():.6f}"
        return (await self._tokens.create("passkey", value, _CHALLENGE_S)).encode()

    async def _check_challenge(self, credential: _Credential, client: str) -> tuple[bytes, float]:
        """Return the challenge of a response and the time at which it was created. Raises InvalidPasskey."""
        try:
            data = base64url.decode(credential.response.client_data)
            challenge = base64url.decode(msgspec.json.decode(data, type=_ClientData).challenge)
            value = await self._tokens.read("passkey", challenge.decode())
        except (msgspec.DecodeError, ValueError) as error:
            raise InvalidPasskey(tr("Your browser sent an invalid response.")) from error
        token_client, _, created = (value or "").rpartition(" ")
        if value is None or token_client != client:
            raise InvalidPasskey(tr("That took too long. Please try again."))
        return challenge, float(created)


def _decode(response: str) -> _Credential:
    try:
        return msgspec.json.decode(response, type=_Credential)
    except (msgspec.DecodeError, RecursionError) as error:
        raise InvalidPasskey(tr("Your browser sent an invalid response.")) from error


def _name(credential: _Credential) -> str:
    """Return the username in a browser's passkey response, or "" if it is missing or invalid."""
    try:
        name = base64url.decode(credential.response.user_handle or "").decode()
    except ValueError:
        return ""
    return name if is_valid_name(name) else ""


def _host(origin: str) -> str:
    return urlsplit(origin).hostname or ""
