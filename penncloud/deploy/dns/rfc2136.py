"""Client for a primary name server that takes dynamic updates (RFC 2136) with a TSIG key (RFC 8945).

It reads with signed queries, so the key needs no right to transfer the zone, and sees the view that it
changes.
"""

from __future__ import annotations

import base64
import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from typing import Any, Final

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.rcode
import dns.rdata
import dns.rdatatype
import dns.tsig
import dns.update
from twisted.internet.defer import DeferredQueue
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.protocol import connectionDone
from twisted.protocols.basic import Int16StringReceiver
from twisted.python.failure import Failure

from penncloud.deploy.dns.zones import Change, Listing, ProviderFailed, delegation_of, is_within
from penncloud.platform.config import parse_address
from penncloud.platform.dns.dns_record import DnsRecord
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import prefixed, tr
from penncloud.platform.text.typed_text import first_lookalike
from penncloud.rpc.endpoints import address_text, client_endpoint, connect

TIMEOUT_S: Final = 5.0
_MAX_WAITING_ANSWERS: Final = 4
_TOKEN: Final = re.compile(r'"([^"]*)"|(?:#|//)[^\n]*|/\*.*?(?:\*/|\Z)|([^\s{};"]+)', re.S)
_ALGORITHMS: Final = {
    "hmac-md5": dns.tsig.HMAC_MD5,
    **{f"hmac-sha{n}": dns.name.from_text(f"hmac-sha{n}") for n in (1, 224, 256, 384, 512)},
}


def parse_key(text: str) -> dns.tsig.Key:
    """Parse the first `key` statement of BIND's configuration. Raises ConfigurationError."""
    words = [quoted or plain for quoted, plain in _TOKEN.findall(text) if quoted or plain]
    fields = dict(zip(map(str.lower, words[0:6:2]), words[1:6:2], strict=False))
    try:
        secret = base64.b64decode("".join(fields["secret"].split()), validate=True)
        return dns.tsig.Key(fields["key"], secret, _ALGORITHMS[fields["algorithm"].lower()])
    except KeyError, ValueError, dns.exception.DNSException:
        if lookalike := first_lookalike(text.replace("\r", "")):
            raise ConfigurationError(
                tr("the key is not as tsig-keygen writes it: it has {problem}", problem=lookalike)
            ) from None
        raise ConfigurationError(
            prefixed(
                tr("expected a key as tsig-keygen writes it"),
                'key "NAME" { algorithm hmac-sha256; secret "..."; };',
            )
        ) from None


def _parse_server(text: str) -> tuple[str, int]:
    """Parse a host with an optional port. BIND writes `#` before the port, Knot `@`, and nsupdate a space."""
    if text.count(":") == 1 or "]:" in text or "/" in text:
        return parse_address(text)
    host, *port = re.split(r"[#@ ]+", text, maxsplit=1)
    return parse_address(f"{host}:{port[0] if port else 53}")


class Rfc2136Zones:
    """Implements `Zones` with dynamic updates. Raises ConfigurationError."""

    def __init__(self, reactor: Any, server: str, key: str) -> None:
        self._address = _parse_server(server)
        self._server = address_text(*self._address)
        self._reactor = reactor
        self._key = parse_key(key)

    async def find_zone(self, name: str) -> str:
        async with self._connected() as connection:
            return await connection.find_zone(name)

    async def read(self, zone: str, names: Sequence[str]) -> Listing:
        listing: Listing = {}
        async with self._connected() as connection:
            for name in names:
                found = await connection.read_name(name)
                if found and not await connection.is_from_wildcard(zone, name):
                    listing |= found
        return listing

    async def apply(self, zone: str, changes: Sequence[Change]) -> dict[str, str]:
        refused = {}
        async with self._connected() as connection:
            for change in changes:
                update = await connection.begin_update(zone, change.name)
                name = dns.name.from_text(change.name)
                # Deleting a TXT record needs the same split into strings as the server has.
                for kind in {each.type for each in change.remove}:
                    for record, _, data in _records(await connection.query(change.name, kind)):
                        if record in change.remove:
                            update.delete(name, data)
                for each in change.add:
                    data = dns.rdata.from_text("IN", each.type, each.zone_value)
                    update.add(name, change.ttl_s, data)
                if code := (await connection.ask(update)).rcode():
                    refused[change.id] = f"{self._server} answers {dns.rcode.to_text(code)}"
        return refused

    @asynccontextmanager
    async def _connected(self) -> AsyncIterator[_Connection]:
        try:
            endpoint = client_endpoint(self._reactor, *self._address, TIMEOUT_S)
            connection: Any = await connect(endpoint, lambda: _Connection(self._reactor, self._key))
            try:
                yield connection
            finally:
                connection.transport.abortConnection()
        except DNSLookupError as error:
            raise ProviderFailed(
                tr("the name {name} has no address", name=self._address[0])
            ) from error
        except (ConnectError, ConnectingCancelledError, DeferredTimeout) as error:
            raise ProviderFailed(
                tr("{server} does not answer over TCP", server=self._server)
            ) from error
        except (dns.tsig.BadTime, dns.tsig.PeerBadTime) as error:
            raise ProviderFailed(
                tr("the clock of {server} differs from ours", server=self._server)
            ) from error
        except (dns.tsig.PeerError, dns.tsig.BadSignature) as error:
            raise ProviderFailed(
                tr("{server} does not accept the key", server=self._server)
            ) from error
        except dns.exception.FormError as error:
            raise ProviderFailed(
                tr(
                    "{server} gives no valid signed answer. Is it the primary name server of the zone?",
                    server=self._server,
                )
            ) from error
        except (dns.exception.DNSException, ValueError) as error:
            raise ProviderFailed(f"{self._server}: {error}") from error


class _Connection(Int16StringReceiver):
    """A connection to the name server, for one request at a time.

    Methods raise DNSException and TimeoutError.
    """

    def __init__(self, clock: Any, key: dns.tsig.Key) -> None:
        self._clock = clock
        self._key = key
        self._answers: DeferredQueue[bytes] = DeferredQueue()

    def stringReceived(self, string: bytes) -> None:
        if len(self._answers.pending) < _MAX_WAITING_ANSWERS:
            self._answers.put(string)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self._answers.put(b"")

    async def ask(self, request: dns.message.Message) -> dns.message.Message:
        request.use_tsig(self._key)
        self.sendString(request.to_wire())
        data = await self._answers.get().addTimeout(TIMEOUT_S, self._clock)
        if not data:
            raise dns.exception.DNSException("it has closed the connection")
        answer = dns.message.from_wire(data, keyring=self._key, request_mac=request.mac)
        # Some servers do not sign that they refuse.
        is_refusal = answer.rcode() in (dns.rcode.REFUSED, dns.rcode.NOTAUTH)
        if not request.is_response(answer) or not (answer.had_tsig or is_refusal):
            raise dns.tsig.BadSignature
        return answer

    async def query(self, name: str, kind: str) -> dns.message.Message:
        answer = await self.ask(dns.message.make_query(name, kind, flags=0))
        is_alias = answer.had_tsig and answer.answer  # The code is about its target (RFC 6604).
        if answer.rcode() not in (dns.rcode.NOERROR, dns.rcode.NXDOMAIN) and not is_alias:
            raise dns.exception.DNSException(f"{dns.rcode.to_text(answer.rcode())} for {name}")
        return answer

    async def find_zone(self, name: str) -> str:
        while name:
            answer = await self.ask(dns.message.make_query(name, "SOA", flags=0))
            if not answer.flags & dns.flags.AA:
                return ""
            for found in answer.answer or answer.authority:
                zone = found.name.to_text(omit_final_dot=True).lower()
                if found.rdtype == dns.rdatatype.SOA and is_within(name, zone):
                    return zone
            name = name.partition(".")[2]  # It is an alias.
        return ""

    async def begin_update(self, zone: str, name: str) -> dns.update.UpdateMessage:
        """Return an empty update message for the most specific zone that contains `name`.

        The server may have a zone below `zone`, such as `_acme-challenge`, which hides the records of `zone`.
        """
        return dns.update.UpdateMessage(max(zone, await self.find_zone(name), key=len))

    async def read_name(self, name: str) -> Listing:
        listing: Listing = {}
        for kind in ("TXT", "SRV") if "._" in f".{name}" else ("A", "AAAA", "MX", "TXT"):
            answer = await self.query(name, kind)
            if not answer.flags & dns.flags.AA:
                return {delegation_of(name): 0}
            listing |= {record: ttl_s for record, ttl_s, _ in _records(answer)}
            if answer.rcode() == dns.rcode.NXDOMAIN or any(x.type == "CNAME" for x in listing):
                break
        return listing

    async def is_from_wildcard(self, zone: str, name: str) -> bool:
        """Return whether the answers for `name` come from a wildcard record.

        A wildcard also answers below the name, but prerequisites ignore it (RFC 2136, 1.1.3).
        """
        if name == zone:
            return False
        below = await self.query(f"_.{name}", "CNAME")
        if below.rcode() == dns.rcode.NXDOMAIN or not below.flags & dns.flags.AA:
            return False
        question = await self.begin_update(zone, name)
        question.present(dns.name.from_text(name))
        return (await self.ask(question)).rcode() == dns.rcode.NXDOMAIN


def _records(answer: dns.message.Message) -> list[tuple[DnsRecord, int, dns.rdata.Rdata]]:
    """Return (record, TTL, dnspython rdata) for each record of the queried name in a response."""
    name = answer.question[0].name
    text = name.to_text(omit_final_dot=True).lower()
    return [
        (DnsRecord(text, dns.rdatatype.to_text(found.rdtype), _value(data)), found.ttl, data)
        for found in answer.answer
        if found.name == name
        for data in found
    ]


def _value(data: Any) -> str:
    if data.rdtype == dns.rdatatype.TXT:
        return b"".join(data.strings).decode("utf-8", "backslashreplace")
    return str(data.to_text())
