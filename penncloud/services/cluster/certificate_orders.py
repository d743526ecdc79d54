"""Orders certificates from an authority with the ACME protocol (RFC 8555).

The library `acme` blocks, so its functions run in threads, for a few seconds at a time.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from datetime import datetime
from typing import Any, Final

from acme import challenges, crypto_util, errors, messages
from acme.client import ClientNetwork, ClientV2
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from josepy.json_util import field
from josepy.jwa import ES256
from josepy.jwk import JWK
from requests import Response
from twisted.internet.defer import CancelledError
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.cluster.certificate_windows import (
    REQUEST_TIMEOUT_S,
    certificate_id,
    parse_retry_after,
    user_agent,
)

# Maximum time for the authority to verify the host names, and to issue the certificate.
_STEP_TIMEOUT_S: Final = 90.0
# Poll such a step for `_POLL_S` at a time, and release the thread for `_POLL_PAUSE_S` in between.
_POLL_S: Final = 3.0
_POLL_PAUSE_S: Final = 1.0
_MAX_ERROR_CHARACTERS: Final = 2000
_CHALLENGES: Final = {"HTTP": challenges.HTTP01, "DNS": challenges.DNS01}


class OrderFailed(PennCloudError):
    """The certificate authority did not issue a certificate.

    error_type: see `RenewalState.remedy`.
    retry_after_s: the pause that the authority has asked for.
    """

    def __init__(self, text: str, error_type: str = "", retry_after_s: float = 0.0) -> None:
        super().__init__(text[:_MAX_ERROR_CHARACTERS])
        self.error_type = error_type
        self.retry_after_s = retry_after_s


class _ReplacingOrder(messages.NewOrder):
    replaces: str = field("replaces")


class _Network(ClientNetwork):
    """Adds what the library lacks: the field `replaces` of orders, and Retry-After of errors."""

    def __init__(self, account_key: str) -> None:
        key = JWK.load(account_key.encode())
        super().__init__(key, alg=ES256, user_agent=user_agent(), timeout=REQUEST_TIMEOUT_S)
        self.replaces = ""
        self.retry_after = ""
        self.session.hooks["response"].append(self._received)

    def _received(self, response: Response, **_: Any) -> None:
        self.retry_after = "" if response.ok else response.headers.get("Retry-After", "")

    def post(self, url: str, content: Any, **options: Any) -> Response:
        if self.replaces and isinstance(content, messages.NewOrder):
            order = _ReplacingOrder(identifiers=content.identifiers, replaces=self.replaces)
            try:
                return super().post(url, order, **options)
            except (errors.ConflictError, messages.Error):
                # RFC 9773, 5: the certificate is already replaced (409), for example after an interrupted
                # order or a restore, or it belongs to another account. An ordinary order still works.
                if self.retry_after:
                    raise
        return super().post(url, content, **options)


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
    publish: Callable[[Mapping[str, str], Mapping[str, str]], Awaitable[object]],
    by_dns: Collection[str] = (),
    replaced_chain: str = "",
) -> str:
    """Return a certificate for `key` and host `names`, with its chain, in PEM format. Raises OrderFailed.

    authority: URL of its directory.
    account_key: identifies the account, which is created if it does not exist.
    publish: makes the responses to challenges available: those for HTTP by token, those for DNS by name.
    by_dns: the names to prove with DNS instead of HTTP.
    replaced_chain: the certificate of this authority that is renewed.
    """
    run = environment.run_in_thread
    network = _Network(account_key)
    try:
        client = await run(_log_in, network, authority, email)
        if getattr(client.directory, "renewalInfo", None):  # RFC 9773, 5
            network.replaces = certificate_id(replaced_chain)
        order = await run(client.new_order, crypto_util.make_csr(key.encode(), list(names)))
        # The authority may remember that a name was verified.
        pending = [one for one in order.authorizations if one.body.status != messages.STATUS_VALID]
        answers, for_http, for_dns = [], {}, {}
        for authorization in pending:
            name = authorization.body.identifier.value
            challenge = _challenge(authorization, "DNS" if name in by_dns else "HTTP")
            response, text = challenge.response_and_validation(client.net.key)
            answers.append((challenge, response))
            if name in by_dns:
                for_dns[name] = text
            else:
                for_http[challenge.chall.encode("token")] = text
        await publish(for_http, for_dns)
        for challenge, response in answers:
            await run(client.answer_challenge, challenge, response)
        order = await _complete(environment, client.poll_authorizations, order)
        order = await run(client.begin_finalization, order)
        order = await _complete(environment, client.poll_finalization, order)
        chain = str(order.fullchain_pem)
        x509.load_pem_x509_certificate(chain.encode())
    except (PennCloudError, CancelledError):
        raise
    except Exception as error:  # The library fails in many ways if a response is unexpected.
        retry_after_s = parse_retry_after(network.retry_after, environment.now()) or 0.0
        raise OrderFailed(*_explain(authority, error), retry_after_s) from error
    return chain


def _explain(authority: str, error: Exception) -> tuple[str, str]:
    """Return the text and the type of an error."""
    if isinstance(error, errors.ValidationError):
        failed = error.failed_authzrs
        problems = [one.error for each in failed for one in each.body.challenges if one.error]
        return "; ".join(map(_describe, failed)), _type(problems[0]) if problems else ""
    problem = error.error if isinstance(error, errors.IssuanceError) else error
    if isinstance(problem, messages.Error):
        details = [one.detail or str(one) for one in (problem, *(problem.subproblems or ()))]
        return f"{authority}: {'; '.join(details)}", _type(problem)
    if isinstance(error, errors.TimeoutError):
        return f"{authority}: the order was not completed in time", ""
    return f"{authority}: {_root_cause(error)}", "unavailable"


def _type(problem: messages.Error) -> str:
    return str(problem.typ).rpartition(":")[2][:40]


def _root_cause(error: BaseException) -> str:
    """Return the text of the error that has caused this one, such as "Connection refused"."""
    while cause := error.__cause__ or error.__context__:
        error = cause
    return getattr(error, "strerror", None) or str(error) or type(error).__name__


def _log_in(network: ClientNetwork, authority: str, email: str) -> ClientV2:
    client = ClientV2(ClientV2.get_directory(authority, network), network)
    account = messages.NewRegistration.from_data(email=email or None, terms_of_service_agreed=True)
    try:
        client.new_account(account)
    except errors.ConflictError as error:  # it exists
        network.account = messages.RegistrationResource(body=account, uri=error.location)
    return client


def _challenge(authorization: messages.AuthorizationResource, kind: str) -> messages.ChallengeBody:
    for challenge in authorization.body.challenges:
        if isinstance(challenge.chall, _CHALLENGES[kind]):
            return challenge
    name = authorization.body.identifier.value
    raise OrderFailed(f"{name}: the certificate authority does not offer {kind} challenges")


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
