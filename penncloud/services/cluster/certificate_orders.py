"""Orders certificates from an authority with the ACME protocol (RFC 8555)."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from typing import Final

from acme import challenges, crypto_util, errors, messages
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from josepy.json_util import field
from requests import Response
from twisted.internet.defer import CancelledError

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Listed, prefixed, shortened_cause, tr
from penncloud.services.cluster.acme_session import AcmeSession, is_undecided
from penncloud.services.cluster.certificate_windows import certificate_id

# The longest wait for one name. Some authorities never give up on a name that they cannot verify.
MAX_VERIFICATION_S: Final = 300.0
_MAX_FINALIZATIONS: Final = 3
_MAX_ERROR_CHARACTERS: Final = 2000
_TOO_LATE: Final = tr("the order was not completed in time")
_CHALLENGES: Final = {"HTTP": challenges.HTTP01, "DNS": challenges.DNS01}
# The library parses a status once it exists, and lacks this one of RFC 8555, 7.1.6.
messages.Status("expired")

_Publish = Callable[[Mapping[str, str], Mapping[str, str]], Awaitable[object]]


class OrderFailed(PennCloudError):
    """The certificate authority did not issue a certificate.

    error_type: see `RenewalState.remedy`.
    retry_after_s: the backoff that the authority has requested.
    """

    def __init__(self, text: str, error_type: str = "", retry_after_s: float = 0.0) -> None:
        super().__init__(shortened_cause(text, _MAX_ERROR_CHARACTERS))
        self.error_type = error_type
        self.retry_after_s = retry_after_s


class _ReplacingOrder(messages.NewOrder):
    replaces: str = field("replaces")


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
    publish: _Publish,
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
    session = AcmeSession(environment, account_key)
    try:
        request = x509.load_pem_x509_csr(crypto_util.make_csr(key.encode(), list(names)))
        await session.log_in(authority, email)
        created = await _create_order(session, names, replaced_chain)
        urls = messages.Order.from_json(created.json()).authorizations
        await _wait_for_names(session, await _answer_challenges(session, urls, publish, by_dns))
        chain = await _finalize(session, created, request)
        if x509.load_pem_x509_certificate(chain.encode()).public_key() != request.public_key():
            raise OrderFailed(prefixed(authority, tr("the certificate is for another key")))
    except PennCloudError, CancelledError:
        raise
    except Exception as error:  # The library fails in many ways if a response is unexpected.
        raise OrderFailed(*_explain(authority, error), session.refused_for_s()) from error
    return chain


async def _create_order(
    session: AcmeSession, names: Sequence[str], replaced_chain: str
) -> Response:
    url = session.directory["newOrder"]
    identifiers = [
        messages.Identifier(typ=messages.IDENTIFIER_FQDN, value=x) for x in dict.fromkeys(names)
    ]
    replaces = certificate_id(replaced_chain)
    if replaces and getattr(session.directory, "renewalInfo", None):
        try:
            return await session.post(
                url, _ReplacingOrder(identifiers=identifiers, replaces=replaces)
            )
        except errors.ConflictError, messages.Error:
            # RFC 9773, 5: the certificate is already replaced (409), for example after an interrupted
            # order or a restore, or it belongs to another account. An ordinary order still works.
            if session.refused_for_s():
                raise
    return await session.post(url, messages.NewOrder(identifiers=identifiers))


async def _answer_challenges(
    session: AcmeSession, urls: Sequence[str], publish: _Publish, by_dns: Collection[str]
) -> list[str]:
    """Respond to an order's challenges. Return the URLs of the pending authorizations (RFC 8555, 7.5.1)."""
    found = {url: await session.read(url, messages.Authorization) for url in urls}
    # The authority may remember that a name was verified, or still be verifying it for an earlier order.
    unverified = {url: each for url, each in found.items() if each.status != messages.STATUS_VALID}
    answers, for_http, for_dns = {}, {}, {}
    for authorization in filter(is_undecided, unverified.values()):
        name = authorization.identifier.value
        challenge = _challenge(authorization, "DNS" if name in by_dns else "HTTP")
        response, text = challenge.response_and_validation(session.key)
        # 8.2: after an error, another answer asks for another attempt.
        if challenge.status == messages.STATUS_PENDING or challenge.error is not None:
            answers[challenge.uri] = response
        if name in by_dns:
            for_dns[name] = text
        else:
            for_http[challenge.chall.encode("token")] = text
    await publish(for_http, for_dns)
    for url, response in answers.items():
        await session.post(url, response)
    return list(unverified)


async def _wait_for_names(session: AcmeSession, urls: Sequence[str]) -> None:
    """Wait until the authority has validated each host name, and fail the order if it rejects any.

    The authority validates all names in parallel, so most are done by the time they are polled.
    """
    failed = []
    for url in urls:
        authorization = await session.poll(url, messages.Authorization, MAX_VERIFICATION_S)
        if authorization.status != messages.STATUS_VALID:
            failed.append(authorization)
        if is_undecided(authorization):
            break
    if failed:
        problems = [one.error for each in failed for one in each.challenges or () if one.error]
        raise OrderFailed(
            Listed.of(map(_describe, failed), "; "), _type(problems[0]) if problems else ""
        )


async def _finalize(
    session: AcmeSession, created: Response, request: x509.CertificateSigningRequest
) -> str:
    """Ask for the certificate of a new order, and return its chain (RFC 8555, 7.4)."""
    url, content = created.json()["finalize"], messages.CertificateRequest(csr=request)
    for _ in range(_MAX_FINALIZATIONS):
        try:
            if is_undecided(messages.Order.from_json((await session.post(url, content)).json())):
                await session.pause()
        except messages.Error as error:
            # The order lags behind its authorizations, or the response to the first attempt was lost.
            if _type(error) != "orderNotReady":
                raise
        order = await session.poll(created.headers["Location"], messages.Order)
        if order.status == messages.STATUS_VALID and order.certificate:
            return (await session.post(order.certificate)).text
        if order.status == messages.STATUS_INVALID:
            raise order.error or errors.Error(order.status.name)
        await session.pause()
    raise errors.TimeoutError


def _explain(authority: str, error: Exception) -> tuple[str, str]:
    """Return the message and the ACME error type of an exception."""
    if isinstance(error, messages.Error):
        details = [one.detail or str(one) for one in (error, *(error.subproblems or ()))]
        return f"{authority}: {'; '.join(details)}", _type(error)
    if isinstance(error, errors.TimeoutError):
        return prefixed(authority, _TOO_LATE), ""
    return f"{authority}: {_root_cause(error)}", "unavailable"


def _type(problem: messages.Error) -> str:
    return str(problem.typ).rpartition(":")[2][:40]


def _root_cause(error: BaseException) -> str:
    """Return the text of the error that has caused this one, such as "Connection refused"."""
    while cause := error.__cause__ or error.__context__:
        error = cause
    return getattr(error, "strerror", None) or str(error) or type(error).__name__


def _challenge(authorization: messages.Authorization, kind: str) -> messages.ChallengeBody:
    for challenge in authorization.challenges:
        if isinstance(challenge.chall, _CHALLENGES[kind]):
            return challenge
    name = authorization.identifier.value
    raise OrderFailed(
        prefixed(name, tr("the certificate authority does not offer {kind} challenges", kind=kind))
    )


def _describe(authorization: messages.Authorization) -> str:
    """Return why a host name could not be verified."""
    problems = [each.error for each in authorization.challenges or () if each.error]
    reasons = "; ".join(each.detail or str(each) for each in problems)
    status = _TOO_LATE if is_undecided(authorization) else authorization.status.name
    return prefixed(authorization.identifier.value, reasons or status)
