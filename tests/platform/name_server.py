"""A name server on the loopback interface that can fail, stay silent, answer late or truncate."""

from __future__ import annotations

from typing import Any

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
from twisted.internet import reactor as _reactor
from twisted.internet.defer import Deferred, DeferredQueue
from twisted.internet.error import CannotListenError
from twisted.internet.protocol import DatagramProtocol, Factory
from twisted.internet.task import Clock, deferLater
from twisted.protocols.basic import Int16StringReceiver

reactor: Any = _reactor

_SOA = dns.rrset.from_text(".", 30, "IN", "SOA", "ns. admin. 1 1 1 1 30")


class Network(Clock):
    """Real sockets with a clock that the test advances. Timers without a delay run by themselves."""

    def __init__(self) -> None:
        super().__init__()
        self.addReader = reactor.addReader
        self.removeReader = reactor.removeReader
        self.connectTCP = reactor.connectTCP
        self.nameResolver = reactor.nameResolver

    def callLater(self, delay, function, *args, **kwargs):
        schedule = super().callLater if delay else reactor.callLater
        return schedule(delay, function, *args, **kwargs)

    async def run(self, operation: Deferred[Any]) -> Any:
        """Advance the clock in small steps, with turns of the reactor between, until `operation` ends."""
        ended = []
        operation.addBoth(lambda outcome: ended.append(True) or outcome)
        while not ended:
            for _ in range(10):
                await deferLater(reactor, 0)
            if not ended:
                self.advance(0.25)
        return await operation


class NameServer(DatagramProtocol):
    """Serves lines such as `x.org A 192.0.2.1`.

    `mode` is "answer", "silent", "referral", or a response code such as "SERVFAIL". A silent server keeps
    the queries for `answer_late`.
    """

    noisy = False

    def __init__(self, *lines: str, mode: str = "answer") -> None:
        self.lines = list(lines)
        self.mode = mode
        self.ttl_s = 300
        self.asked: list[str] = []
        self.queries: DeferredQueue[tuple[dns.message.Message, Any]] = DeferredQueue()
        self._ports: list[Any] = []

    def listen(self, host: str = "127.0.0.1", port: int = 0) -> int:
        """Listen for UDP and TCP, and return the port."""
        factory = Factory.forProtocol(lambda: _TcpConnection(self))
        factory.noisy = False
        while True:
            tcp = reactor.listenTCP(port, factory, interface=host)
            self._ports.append(tcp)
            try:
                self._ports.append(reactor.listenUDP(tcp.getHost().port, self, interface=host))
            except CannotListenError:
                if port:
                    raise
            else:
                return tcp.getHost().port

    async def close_tcp(self) -> None:
        await self._ports.pop(-2).stopListening()

    async def stop(self) -> None:
        while self._ports:
            await self._ports.pop().stopListening()

    def datagramReceived(self, datagram, addr):
        query = dns.message.from_wire(datagram)
        self.asked.append(str(query.question[0].name).rstrip("."))
        if self.mode == "silent":
            self.queries.put((query, addr))
        else:
            self.send(self.response(query), addr)

    def send(self, response: dns.message.Message, addr: Any) -> None:
        self.transport.write(response.to_wire(max_size=512, prefer_truncation=True), addr)

    async def answer_late(self) -> None:
        query, addr = await self.queries.get()
        self.send(self.response(query), addr)

    def response(self, query: dns.message.Message) -> dns.message.Message:
        response = dns.message.make_response(query, recursion_available=self.mode != "referral")
        if self.mode == "referral":
            response.authority.append(dns.rrset.from_text(".", 60, "IN", "NS", "root."))
        elif self.mode.isupper():
            response.set_rcode(dns.rcode.from_text(self.mode))
        else:
            question = query.question[0]
            self._add(response, str(question.name), dns.rdatatype.to_text(question.rdtype))
        return response

    def _add(self, response: dns.message.Message, name: str, kind: str) -> None:
        found = [each.split(None, 2) for each in self.lines]
        found = [each[1:] for each in found if each[0] + "." == name.lower()]
        for each, value in found:
            if each in (kind, "CNAME"):
                response.answer.append(dns.rrset.from_text(name, self.ttl_s, "IN", each, value))
            if each == "CNAME":
                self._add(response, value, kind)
                return
        if not found:
            response.set_rcode(dns.rcode.NXDOMAIN)
        if all(each != kind for each, _ in found):
            response.authority.append(_SOA)


class _TcpConnection(Int16StringReceiver):
    def __init__(self, server: NameServer) -> None:
        self._server = server

    def stringReceived(self, string):
        self.sendString(self._server.response(dns.message.from_wire(string)).to_wire())
        self.transport.loseConnection()
