"""Asks name servers with dnspython's resolver, over the sockets and timers of a reactor.

dnspython builds the queries, checks the responses, follows aliases, and decides when to ask the next server
or to use TCP.
"""

from __future__ import annotations

import copy
import math
import socket
from collections.abc import Sequence
from ipaddress import ip_address
from typing import Any, Final

import dns.asyncresolver
import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.nameserver
import dns.rcode
import dns.rdatatype
import dns.resolver
from attrs import frozen
from dns.asyncbackend import Backend  # type: ignore[attr-defined]
from twisted.internet.defer import Deferred, TimeoutError
from twisted.internet.endpoints import TCP4ClientEndpoint, TCP6ClientEndpoint, connectProtocol
from twisted.internet.error import ConnectError, ConnectingCancelledError
from twisted.internet.interfaces import IReadDescriptor
from twisted.internet.protocol import connectionDone
from twisted.internet.task import deferLater
from twisted.names.error import DNSServerError
from twisted.protocols.basic import Int16StringReceiver
from twisted.python.failure import Failure
from zope.interface import implementer

Address = tuple[str, int]

# Time to wait for a server before the next one is asked. It doubles with each round. A response that comes
# later still counts.
FIRST_WAIT_S: Final = 1.0
# A server that has not responded is asked last for this time, or until it responds.
SILENT_S: Final = 300.0
_TCP_WAIT_S: Final = 4.0
_MAX_DATAGRAM_BYTES: Final = 8192
# Memory of a record, without its data.
_RECORD_BYTES: Final = 300


@frozen
class Answer:
    """The result of a query. `values` are the records' contents, or None if the name does not exist."""

    values: tuple[Any, ...] | None
    ttl_s: int
    size_bytes: int


class NameServers:
    """Queries name servers in order, trying recently unresponsive servers last."""

    def __init__(self, reactor: Any) -> None:
        self._reactor = reactor
        self._silent_until: dict[Address, float] = {}

    async def ask(
        self, addresses: Sequence[Address], name: bytes, record_type: str, deadline: float
    ) -> Answer:
        """Return the answer by `deadline`, which is a time of the reactor. Raises DNSServerError."""
        now = self._reactor.seconds()
        servers = [
            _Server(self._reactor, address, deadline)
            for address in sorted(addresses, key=lambda each: self._silent_until.get(each, 0) > now)
        ]
        resolver = dns.asyncresolver.Resolver(configure=False)
        resolver.nameservers = servers
        try:
            # dnspython's timeouts and cache use the system's clock, so ours replace them.
            found = await resolver.resolve(
                dns.name.Name([*name.split(b"."), b""]),
                record_type,
                raise_on_no_answer=False,
                lifetime=math.inf,
                backend=_Timers(self._reactor, deadline),
            )
        except dns.resolver.NXDOMAIN as error:
            [response] = error.kwargs["responses"].values()
            return _answer(response)
        except dns.exception.DNSException as error:
            raise DNSServerError(str(error)) from error
        else:
            return _answer(found.response)
        finally:
            for server in servers:
                address = server.address, server.port
                if server.has_responded:
                    self._silent_until.pop(address, None)
                elif server.was_silent:
                    self._silent_until[address] = now + SILENT_S
                server.close()


class _Timers(Backend):
    def __init__(self, reactor: Any, deadline: float) -> None:
        self._reactor = reactor
        self._deadline = deadline

    async def sleep(self, interval: float) -> None:
        await deferLater(
            self._reactor, max(0, min(interval, self._deadline - self._reactor.seconds()))
        )


class _Server(dns.nameserver.Do53Nameserver):
    """A name server during one lookup. After an OSError, dnspython does not ask it again."""

    def __init__(self, reactor: Any, address: Address, deadline: float) -> None:
        super().__init__(*address)
        self.has_responded = False
        self.was_silent = False
        self._reactor = reactor
        self._deadline = deadline
        self._wait_s = FIRST_WAIT_S
        self._udp: _UdpQuery | None = None

    async def async_query(  # type: ignore[override]
        self, request: dns.message.QueryMessage, *, max_size: bool, **_: Any
    ) -> dns.message.Message:
        left_s = self._deadline - self._reactor.seconds()
        if left_s <= 0:
            raise OSError("no response in time")
        try:
            if max_size:
                asking = Deferred.fromCoroutine(self._ask_by_tcp(request))
                response = await asking.addTimeout(min(_TCP_WAIT_S, left_s), self._reactor)
            else:
                response = await self._ask_by_udp(request, min(self._wait_s, left_s))
        except TimeoutError:
            self.was_silent = True
            self._wait_s *= 2
            raise
        self.has_responded = True
        if response.flags & dns.flags.TC:
            raise dns.message.Truncated(message=response)
        if _is_referral(response):
            raise OSError("the server does not look up names of other domains")
        return response

    async def _ask_by_udp(self, request: dns.message.Message, wait_s: float) -> dns.message.Message:
        if self._udp is None:
            self._udp = _UdpQuery(self._reactor, request, self.address, self.port)
        return await self._udp.ask().addTimeout(wait_s, self._reactor)

    async def _ask_by_tcp(self, request: dns.message.Message) -> dns.message.Message:
        kind = TCP6ClientEndpoint if ":" in self.address else TCP4ClientEndpoint
        query = _TcpQuery(request)
        try:
            await connectProtocol(kind(self._reactor, self.address, self.port), query)
        except (ConnectError, ConnectingCancelledError) as error:
            raise OSError(str(error)) from error
        try:
            response = dns.message.from_wire(await query.ask(), ignore_trailing=True)
        finally:
            await query.close()
        if not request.is_response(response):
            raise OSError("the response does not match the query")
        return response

    def close(self) -> None:
        if self._udp is not None:
            self._udp.close()


@implementer(IReadDescriptor)
class _UdpQuery:
    """A query with its own random port, which makes it hard to forge responses (RFC 5452, 9.2).

    This is no `DatagramProtocol`, because Twisted logs two lines for each port, and drops the interface of
    a link-local address such as fe80::1%eth0. Raises OSError.
    """

    def __init__(self, reactor: Any, request: dns.message.Message, host: str, port: int) -> None:
        self._reactor = reactor
        self._request = copy.copy(request)  # dnspython changes its id for each attempt
        self._outcome: dns.message.Message | Failure | None = None
        self._waiting: Deferred[dns.message.Message] | None = None
        [(family, *_, address), *_] = socket.getaddrinfo(host, port, flags=socket.AI_NUMERICHOST)
        self._socket = socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        try:
            # A connected socket accepts only the server's datagrams, and notices a closed port at once.
            self._socket.connect(address)
            reactor.addReader(self)
        except BaseException:
            self._socket.close()
            raise

    def ask(self) -> Deferred[dns.message.Message]:
        """Send the query, unless the response to an earlier attempt has arrived meanwhile."""
        if self._outcome is None:
            self._socket.send(self._request.to_wire())
        self._waiting = Deferred()
        self._finish(None)
        return self._waiting

    def close(self) -> None:
        if self.fileno() >= 0:
            self._reactor.removeReader(self)
            self._socket.close()

    def fileno(self) -> int:
        return self._socket.fileno()

    def logPrefix(self) -> str:
        return "dns"

    def doRead(self) -> None:
        try:
            datagram = self._socket.recv(_MAX_DATAGRAM_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            self._finish(Failure(error))
        else:
            self._receive(datagram)

    def connectionLost(self, reason: Failure) -> None:
        """Fail the query. The epoll reactor reports an error of the socket in this way."""
        self.close()
        self._finish(Failure(ConnectionRefusedError("the port is closed")))

    def _receive(self, datagram: bytes) -> None:
        try:
            response = dns.message.from_wire(
                datagram, ignore_trailing=True, raise_on_truncation=True
            )
        except dns.message.Truncated as error:
            response = error.message()
        except dns.exception.DNSException:
            return
        if self._request.is_response(response):  # RFC 5452, 9.1
            self._finish(response)

    def _finish(self, outcome: dns.message.Message | Failure | None) -> None:
        self._outcome = self._outcome or outcome
        if self._outcome is not None and self._waiting is not None and not self._waiting.called:
            if isinstance(self._outcome, Failure):
                self._waiting.errback(self._outcome)
            else:
                self._waiting.callback(self._outcome)


class _TcpQuery(Int16StringReceiver):
    def __init__(self, request: dns.message.Message) -> None:
        self._request = request
        self._response: Deferred[bytes] = Deferred()
        self._closed: Deferred[None] = Deferred()

    def ask(self) -> Deferred[bytes]:
        self.sendString(self._request.to_wire())
        return self._response

    def stringReceived(self, string: bytes) -> None:
        if not self._response.called:
            self._response.callback(string)

    def close(self) -> Deferred[None]:
        transport: Any = self.transport
        transport.abortConnection()
        return self._closed

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._closed.callback(None)
        if not self._response.called:
            self._response.errback(ConnectionResetError("the server has closed the connection"))


def _is_referral(response: dns.message.Message) -> bool:
    """Return whether a response is a referral to other servers, rather than a denial of the records."""
    types = {each.rdtype for each in response.authority}
    return (
        response.rcode() == dns.rcode.NOERROR
        and not response.answer
        and not response.flags & (dns.flags.AA | dns.flags.RA)
        and types == {dns.rdatatype.NS}
    )


def _answer(response: dns.message.QueryMessage) -> Answer:
    chain = response.resolve_chaining()
    found = list(chain.answer or ())
    # Only a SOA record says how long the lack of records may be remembered (RFC 2308, 5).
    has_ttl = found or any(each.rdtype == dns.rdatatype.SOA for each in response.authority)
    exists = response.rcode() != dns.rcode.NXDOMAIN
    return Answer(
        tuple(_value(each) for each in found) if exists else None,
        chain.minimum_ttl if has_ttl else 0,
        sum(_RECORD_BYTES + len(each.to_text()) for each in found),
    )


def _value(record: Any) -> Any:
    """Return a record's content in the form in which the methods of `DnsClient` return it."""
    match record.rdtype:
        case dns.rdatatype.A | dns.rdatatype.AAAA:
            return ip_address(record.address)
        case dns.rdatatype.MX:
            return record.preference, _host(record.exchange)
        case dns.rdatatype.SRV:
            return _host(record.target), record.port
        case dns.rdatatype.TXT:
            return b"".join(record.strings).decode("ascii", "surrogateescape")
        case _:
            return _host(record.target)


def _host(name: dns.name.Name) -> str:
    """Return a host name in lower case. Unusual bytes are escaped as in zone files."""
    return name.to_text().rstrip(".").lower()
