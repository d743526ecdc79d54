"""Orders certificates from an authority with the ACME protocol (RFC 8555).

The library `acme` blocks, so its functions run in threads, for a few seconds at a time.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping, Sequence
from datetime import datetime
from typing import Final

from acme import challenges, crypto_util, errors, messages
from acme.client import ClientNetwork, ClientV2
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from josepy.errors import Error as EncodingError
from josepy.jwa import ES256
from josepy.jwk import JWK
from requests import RequestException
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.resources import version

_REQUEST_TIMEOUT_S: Final = 20
# Maximum time for the authority to verify the host names, and to issue the certificate.
_STEP_TIMEOUT_S: Final = 90.0
# Poll such a step for `_POLL_S` at a time, and release the thread for `_POLL_PAUSE_S` in between.
_POLL_S: Final = 3.0
_POLL_PAUSE_S: Final = 1.0


class OrderFailed(PennCloudError):
    """The certificate authority did not issue a certificate."""


def generate_key() -> str:
    """Return a new private key for an account or a certificate, in PEM format."""
    key = ec.generate_private_key(ec.SECP256R1())
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


async def order_certificate(
    environment: Environment,
    *,
    authority: str,
    account_key: str,
    email: str,
    key: str,
    names: Sequence[str],
    publish: Callable[[Mapping[str, str]], Awaitable[object]],
) -> str:
    """Return a certificate for `key` and host `names`, with its chain, in PEM format. Raises OrderFailed.

    authority: URL of its directory.
    account_key: identifies the account, which is created if it does not exist.
    publish: makes the responses to challenges available, by token.
    """
    run = environment.run_in_thread
    try:
        client = await run(_log_in, authority, account_key, email)
        order = await run(client.new_order, crypto_util.make_csr(key.encode(), list(names)))
        # The authority may remember that a name was verified.
        pending = [one for one in order.authorizations if one.body.status != messages.STATUS_VALID]
        found = [_http_challenge(authorization) for authorization in pending]
        answers = [(one, *one.response_and_validation(client.net.key)) for one in found]
        await publish({one.chall.encode("token"): text for one, _, text in answers})
        for challenge, response, _ in answers:
            await run(client.answer_challenge, challenge, response)
        order = await _complete(environment, client.poll_authorizations, order)
        order = await run(client.begin_finalization, order)
        order = await _complete(environment, client.poll_finalization, order)
    except errors.ValidationError as error:
        raise OrderFailed("; ".join(map(_describe, error.failed_authzrs))) from error
    except messages.Error as error:
        raise OrderFailed(f"{authority}: {error.detail or error}") from error
    except (errors.Error, EncodingError, RequestException, ValueError) as error:
        raise OrderFailed(f"{authority}: {_root_cause(error)}") from error
    return str(order.fullchain_pem)


def _root_cause(error: BaseException) -> str:
    """Return the text of the error that has caused this one, such as "Connection refused"."""
    while cause := error.__cause__ or error.__context__:
        error = cause
    return getattr(error, "strerror", None) or str(error) or type(error).__name__


def _log_in(authority: str, account_key: str, email: str) -> ClientV2:
    key = JWK.load(account_key.encode())
    network = ClientNetwork(
        key, alg=ES256, user_agent=f"PennCloud/{version()}", timeout=_REQUEST_TIMEOUT_S
    )
    client = ClientV2(ClientV2.get_directory(authority, network), network)
    account = messages.NewRegistration.from_data(email=email or None, terms_of_service_agreed=True)
    try:
        client.new_account(account)
    except errors.ConflictError as error:  # it exists
        network.account = messages.RegistrationResource(body=account, uri=error.location)
    return client


def _http_challenge(authorization: messages.AuthorizationResource) -> messages.ChallengeBody:
    for challenge in authorization.body.challenges:
        if isinstance(challenge.chall, challenges.HTTP01):
            return challenge
    name = authorization.body.identifier.value
    raise OrderFailed(f"{name}: the certificate authority does not offer HTTP challenges")


async def _complete(
    environment: Environment,
    poll: Callable[[messages.OrderResource, datetime], messages.OrderResource],
    order: messages.OrderResource,
) -> messages.OrderResource:
    """Call `poll` until a step of the order is complete. Raises errors.TimeoutError."""
    clock = environment.reactor
    end_s = clock.seconds() + _STEP_TIMEOUT_S
    while True:
        deadline = datetime.fromtimestamp(environment.now() + _POLL_S)
        try:
            return await environment.run_in_thread(poll, order, deadline)
        except errors.TimeoutError:
            if clock.seconds() >= end_s:
                raise
        await deferLater(clock, _POLL_PAUSE_S)


def _describe(authorization: messages.AuthorizationResource) -> str:
    """Return why a host name could not be verified."""
    reasons = [
        one.error.detail or str(one.error) for one in authorization.body.challenges if one.error
    ]
    return f"{authorization.body.identifier.value}: {'; '.join(reasons)}"
