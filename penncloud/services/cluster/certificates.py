"""The public TLS certificate, which all servers present to browsers, mail clients and mail servers.

The authority verifies a host name by requesting /.well-known/acme-challenge/TOKEN there (RFC 8555, 8.3). Any
frontend can respond, because the responses are in the store. `dns_challenges` is the other way.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from hashlib import sha256
from typing import Final

from attrs import frozen
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.interfaces import IListeningPort
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.platform.addresses import is_loopback
from penncloud.platform.config import Cluster, Imap, Lb, Role, Smtp
from penncloud.platform.connections.listening import PausedPorts
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.platform.tls import ReplaceableCertificate, ServerCertificate
from penncloud.services.base.records import TEXT, RowKind, json_of, worded_json_of
from penncloud.services.formats.addresses import ascii_domain
from penncloud.store.table import Table

# Interval at which servers look for a newer certificate, and for the first one.
_UPDATE_INTERVAL_S: Final = 60.0
_FIRST_UPDATE_INTERVAL_S: Final = 5.0
# The first retries are quick, because clients wait for the result.
_MIN_UPDATE_INTERVAL_S: Final = 0.1
# Without an answer in this time, a server accepts clients with its self-signed certificate.
MAX_STARTUP_WAIT_S: Final = 15.0

# What administrators can do, by the type of the error (RFC 8555, 6.7).
_DEFAULT_REMEDY: Final = tr(
    "check that the DNS records (A and AAAA) of all names lead to the load balancer, and "
    "that its ports 80 and 443 can be reached from the internet"
)
_DNS_REMEDY: Final = tr(
    "see `penncloud dns status`, and check that the domain is delegated to this provider; or "
    "open port 80 to the internet"
)
_REMEDIES: Final = {
    "dns": tr("correct the DNS records of the name, or remove it from acme_names in [cluster]"),
    "caa": tr("allow the certificate authority in the CAA record of the domain"),
    "rateLimited": tr("wait until the rate limit of the certificate authority resets"),
    "rejectedIdentifier": tr("correct the name in acme_names in [cluster]"),
    "invalidContact": tr("correct acme_email in [cluster]"),
    "unsupportedContact": tr("correct acme_email in [cluster]"),
    "externalAccountRequired": tr(
        "set acme_url in [cluster] to an authority that needs no account"
    ),
    "userActionRequired": tr("follow the instructions of the certificate authority"),
    "serverInternal": tr("wait until the certificate authority works again"),
    # Our own type: there was no valid response.
    "unavailable": tr("check acme_url in [cluster], and that the frontends can connect to it"),
}


class PublicCertificate(Stored, frozen=True):
    """A certificate for `names`. Times are in Unix time; `chain` and `key` are PEM texts."""

    authority: str  # URL of the ACME directory
    names: list[str]
    issued_at: float
    expires_at: float
    chain: str
    key: str

    @property
    def lifetime_s(self) -> float:
        return self.expires_at - self.issued_at

    @property
    def fingerprint(self) -> str:
        return sha256(self.chain.encode()).hexdigest()


class RenewalState(Stored, frozen=True):
    """State of certificate renewal. With `is_ordering`, a server is ordering; others wait until `next_at`."""

    next_at: float = 0.0  # Unix time at which a certificate can be ordered
    is_ordering: bool = False
    failures: int = 0  # since the last success
    error: str = ""
    error_type: str = ""
    app_hosts_at: float = 0.0  # Unix time until which orders leave out the names for mail clients
    tried_dns: bool = False  # whether a provider of DNS was connected at the last failure

    @property
    def remedy(self) -> str:
        """Advice for the administrators on correcting the error."""
        return _REMEDIES.get(self.error_type, _DNS_REMEDY if self.tried_dns else _DEFAULT_REMEDY)


CERTIFICATE_ROW: Final = RowKind("certificate", "The public certificate.")
CURRENT: Final = CERTIFICATE_ROW.column(
    "current", json_of(PublicCertificate), "the certificate in use, with its key"
)
RENEWAL: Final = CERTIFICATE_ROW.column(
    "renewal", worded_json_of(RenewalState), "when the next one can be ordered, and the last error"
)
CHALLENGES: Final = CERTIFICATE_ROW.column(
    "challenges", json_of(dict[str, str]), "responses to the challenges of the authority"
)
ACCOUNT: Final = CERTIFICATE_ROW.column(
    "account", TEXT, "the key of the account at the authority, as PEM"
)


def public_names(cluster: Cluster) -> list[str]:
    """Return the configured host names as they are used in DNS. Raises BadAddress."""
    return [ascii_domain(name.removesuffix(".")).lower() for name in cluster.acme_names]


def create_server_certificate(
    environment: Environment, cluster: Cluster, role: Lb | Smtp | Imap, section: str
) -> ServerCertificate | ReplaceableCertificate | None:
    """Return the certificate of a server, or None if none is configured. Raises ConfigurationError.

    Without `tls_cert`, it is a `ReplaceableCertificate` for the names in `acme_names`. Without those, a
    mail server has its `own_certificate`.
    """
    files = ServerCertificate.configured(role.tls_cert, role.tls_key, section)
    if files is None and cluster.acme_names:
        return ReplaceableCertificate(public_names(cluster), environment.now())
    if files is None and not isinstance(role, Lb):
        return own_certificate(environment, role)
    return files


def own_certificate(environment: Environment, role: Role) -> ServerCertificate | None:
    """Return a server's certificate from the cloud's CA, or None if only this machine can reach the server.

    Clients do not know that CA, but the certificate lets them encrypt. Raises ConfigurationError.
    """
    credentials = environment.credentials
    if credentials is None or is_loopback(role.host):
        return None
    return ServerCertificate.configured(credentials.certificate, credentials.key, "tls_dir")


async def read_certificate(table: Table) -> PublicCertificate | None:
    """Return the certificate in use. Raises Unavailable."""
    return await CERTIFICATE_ROW.open(table).get(CURRENT)


@frozen
class LocalCertificateReader:
    """Reads the certificate for a load balancer in the same process, which finds it in `LocalServers`."""

    _table: Table

    async def read(self) -> PublicCertificate | None:
        return await read_certificate(self._table)


async def read_renewal_state(table: Table) -> RenewalState | None:
    """Return the state of the renewal, or None if no certificate was ordered. Raises Unavailable."""
    return await CERTIFICATE_ROW.open(table).get(RENEWAL)


async def find_challenge_response(table: Table, token: str) -> str | None:
    """Return the response to a challenge of the certificate authority. Raises Unavailable."""
    responses = await CERTIFICATE_ROW.open(table).get(CHALLENGES, {})
    return responses.get(token)


class CertificateUpdates:
    """Replaces the certificate of a server when there is a newer one.

    `fetch` returns the current certificate of the cloud, or None. Certificates from files are not updated.
    """

    log = Logger()

    def __init__(
        self,
        environment: Environment,
        certificate: ServerCertificate | ReplaceableCertificate | None,
        fetch: Callable[[], Awaitable[PublicCertificate | None]],
    ) -> None:
        self._environment = environment
        self._certificate = certificate
        self._fetch = fetch
        self._running: Deferred[None] | None = None
        self._paused: PausedPorts | None = None

    def start(self, ports: Sequence[IListeningPort]) -> None:
        """Start the updates, and pause `ports` until `fetch` has returned once.

        Otherwise, apps that reconnect just after a restart would warn of the self-signed certificate.
        """
        if not isinstance(self._certificate, ReplaceableCertificate):
            return
        self._paused = PausedPorts(self._environment.reactor, ports, MAX_STARTUP_WAIT_S)
        self._running = Deferred.fromCoroutine(self._run(self._certificate, self._paused))
        self._running.addErrback(lambda failure: failure.trap(CancelledError))
        self._running.addErrback(lambda failure: self.log.failure("updates stopped", failure))

    def stop(self) -> None:
        """Stop the updates. Call this before the ports are closed."""
        running, self._running = self._running, None
        if running is not None:
            running.cancel()
        if self._paused is not None:
            self._paused.resume()

    async def _run(self, certificate: ReplaceableCertificate, paused: PausedPorts) -> None:
        current: PublicCertificate | None = None
        retry_s = _MIN_UPDATE_INTERVAL_S
        while True:
            try:
                latest = await self._fetch()
                if latest is not None and latest != current:
                    certificate.replace(latest.chain, latest.key)
                    current = latest
                    self.log.info(
                        "using the certificate for {names}", names=", ".join(latest.names)
                    )
                paused.resume()
            except PennCloudError as error:
                self.log.info("cannot get the certificate: {error}", error=str(error))
            interval_s = retry_s if current is None else _UPDATE_INTERVAL_S
            retry_s = min(retry_s * 1.25, _FIRST_UPDATE_INTERVAL_S)
            await deferLater(self._environment.reactor, interval_s)
