"""Posts messages to push services (RFC 8030, 5).

Users choose the endpoints, and could name a server in the cloud's own network. So the client looks the name
up itself, connects only to an address that it has checked, follows no redirect, and reads no body.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from typing import Any, Final
from weakref import WeakValueDictionary

from attrs import define, frozen
from treq.client import HTTPClient
from twisted.internet._sslverify import ClientTLSOptions
from twisted.internet.defer import Deferred, DeferredSemaphore
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.endpoints import TCP4ClientEndpoint, TCP6ClientEndpoint, wrapClientTLS
from twisted.internet.error import ConnectError
from twisted.internet.protocol import Protocol
from twisted.internet.ssl import CertificateOptions, platformTrust
from twisted.web.client import Agent, RequestTransmissionFailed, ResponseFailed

from penncloud.platform.addresses import is_public
from penncloud.platform.cancellation import cancellable
from penncloud.platform.dns import DnsClient, LookupFailed, configured_resolver
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.push.protocol import Subscription, retry_after_s

TIMEOUT_S: Final = 10
# Of one process. Far fewer than the runs of a job, so that a slow service leaves room for the others.
MAX_REQUESTS_PER_SERVICE: Final = 8
_TURN_TIMEOUT_S: Final = 1.0
_CONNECT_TIMEOUT_S: Final = 3

_Address = IPv4Address | IPv6Address


class PushFailed(PennCloudError):
    """A push service has not taken a message. Repeating it is of no use."""


class SubscriptionEnded(PushFailed):
    """The push service no longer knows the subscription (RFC 8030, 7.3)."""


class PushPostponed(PushFailed):
    """A push service may take the message later, but not within `wait_s`."""

    def __init__(self, text: str, wait_s: float = 0.0) -> None:
        super().__init__(text)
        self.wait_s = wait_s


@frozen
class _Answer:
    status: int
    retry_after: str


class PushClient:
    """A frontend replaces `dns` by its own. Raises ConfigurationError."""

    def __init__(self, environment: Environment, private_networks: Sequence[str]) -> None:
        self._environment = environment
        self._reactor = environment.reactor
        self.dns: DnsClient | None = None
        self._turns: WeakValueDictionary[str, DeferredSemaphore] = WeakValueDictionary()
        try:
            self._private_networks = [ip_network(each) for each in private_networks]
        except ValueError as error:
            raise ConfigurationError(f"[http]: private_push_networks: {error}") from error

    async def post(self, to: Subscription, headers: Mapping[str, str], body: bytes) -> None:
        """Return when the service has taken a message. Raises PushFailed."""
        turns = self._turns.setdefault(to.origin, DeferredSemaphore(MAX_REQUESTS_PER_SERVICE))
        try:
            await turns.acquire().addTimeout(_TURN_TIMEOUT_S, self._reactor)
            try:
                posting = cancellable(Deferred.fromCoroutine(self._post(to, headers, body)))
                answer = await posting.addTimeout(TIMEOUT_S, self._reactor)
            finally:
                turns.release()
        except DeferredTimeout as error:
            raise PushPostponed(f"{to.host} does not answer in time") from error
        except (ResponseFailed, RequestTransmissionFailed) as error:
            text = f"the connection to {to.host} has failed, or its certificate is invalid"
            raise PushPostponed(text) from error
        except LookupFailed as error:
            raise PushPostponed(str(error)) from error
        except ValueError as error:
            raise PushFailed(f"the address at {to.host} cannot be used") from error
        text = f"{to.host} has answered with status {answer.status}"
        if answer.status in (404, 410):
            raise SubscriptionEnded(f"{to.host} no longer knows this device")
        if answer.status in (408, 429) or answer.status >= 500:
            raise PushPostponed(text, retry_after_s(answer.retry_after, self._environment.now()))
        if not 200 <= answer.status < 300:
            raise PushFailed(text)

    async def _post(self, to: Subscription, headers: Mapping[str, str], body: bytes) -> _Answer:
        for address in await self._allowed_addresses(to):
            kind = TCP4ClientEndpoint if address.version == 4 else TCP6ClientEndpoint
            endpoint: Any = kind(self._reactor, str(address), to.port, _CONNECT_TIMEOUT_S)
            if to.is_encrypted:
                tls = ClientTLSOptions(self._tls_options._makeTLSConnection, to.host)
                endpoint = wrapClientTLS(tls, endpoint)
            route = _Route(endpoint)
            client: Any = HTTPClient(Agent.usingEndpointFactory(self._reactor, route))
            try:
                response = await cancellable(
                    client.post(
                        to.endpoint,
                        headers={"user-agent": "PennCloud", **headers},
                        data=body,
                        allow_redirects=False,
                        unbuffered=True,
                    )
                )
                response.deliverBody(Protocol())
            except ConnectError:
                continue
            finally:
                route.disconnect()
            retry_after = response.headers.getRawHeaders(b"retry-after", [b""])[0]
            return _Answer(response.code, retry_after.decode("ascii", "replace"))
        raise PushPostponed(f"the cloud cannot connect to {to.host}")

    @cached_property
    def _tls_options(self) -> Any:
        """Shared by all hosts, because loading the authorities takes many milliseconds."""
        return CertificateOptions(trustRoot=platformTrust())

    async def _allowed_addresses(self, to: Subscription) -> list[_Address]:
        allowed = [
            each
            for each in await self._addresses(to.host)
            if (to.is_encrypted and is_public(str(each)))
            or any(each in network for network in self._private_networks)
        ]
        if not allowed:
            raise PushFailed(
                f"{to.host} is not a public server with HTTPS; "
                "an administrator can allow it with private_push_networks"
            )
        return allowed

    async def _addresses(self, host: str) -> list[_Address]:
        try:
            return [ip_address("127.0.0.1" if host == "localhost" else host)]
        except ValueError:
            pass
        # Not the system's lookup: slow names would occupy the threads that all other lookups need.
        self.dns = self.dns or DnsClient(configured_resolver(self._reactor))
        found: list[_Address] = [*(await self.dns.ipv4_addresses(host))[:2]]
        try:
            found += (await self.dns.ipv6_addresses(host))[:2]
        except LookupFailed:
            if not found:  # RFC 4074: some name servers fail only for AAAA.
                raise
        if not found:
            raise LookupFailed(f"{host} has no address")
        return found


@define
class _Route:
    """Leads one request of an `Agent` to a given endpoint, and keeps its connection."""

    _endpoint: Any
    _protocol: Any = None

    def endpointForURI(self, _: object) -> _Route:
        return self

    def connect(self, factory: Any) -> Any:
        return self._endpoint.connect(factory).addCallback(self._connected)

    def _connected(self, protocol: Any) -> Any:
        self._protocol = protocol
        return protocol

    def disconnect(self) -> None:
        """Abort, because an orderly end would wait for the other side."""
        if self._protocol is not None:
            self._protocol.transport.abortConnection()
