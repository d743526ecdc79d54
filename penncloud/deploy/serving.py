"""Health probes: whether a machine's public ports respond, and whether it is being taken out of service."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any, Final, Literal

import msgspec
from twisted.internet.defer import Deferred, FailureGroup, race
from twisted.internet.endpoints import wrapClientTLS
from twisted.internet.error import ConnectError, DNSLookupError
from twisted.internet.protocol import Protocol, connectionDone
from twisted.internet.task import deferLater
from twisted.python.failure import Failure

from penncloud.deploy.data_directory.configuration import read_cluster
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Lb, Smtp, read_file, section
from penncloud.platform.disks.plain_files import as_owner_of
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.http.http_head import InvalidHead, ResponseParser
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.platform.tls import UnverifiedTls
from penncloud.rpc.endpoints import client_endpoint, connect
from penncloud.rpc.registration import PROBE_AGENT, SERVING_TARGET
from penncloud.services.base.concurrency import gather

# Twice as long as a failover in the store.
PATIENCE_S: Final = 4.0
_ATTEMPTS: Final = 6
_MAX_ANSWER_BYTES: Final = 8192
# Every frontend accepts this host name.
_REQUEST: Final = b"GET %s HTTP/1.0\r\nHost: localhost\r\nUser-Agent: %s\r\n\r\n" % (
    SERVING_TARGET,
    PROBE_AGENT,
)
_GREETINGS: Final = {"smtp": b"220", "imap": b"* OK"}


class PublicPort(msgspec.Struct, frozen=True):
    protocol: Literal["http", "smtp", "imap"]
    port: int
    has_tls: bool = False


def public_ports(layout: Layout) -> list[PublicPort]:
    """Return one port each for the web (first), mail, IMAP and submission. Raises ConfigurationError."""
    lb = section(Lb, read_file(str(layout.first_configuration("lb"))).get("lb", {}), "[lb]")
    ports = [PublicPort("http", lb.port, bool(lb.tls_cert or read_cluster(layout).acme_names))]
    if (path := layout.first_configuration("smtp")).exists():
        smtp = section(Smtp, read_file(str(path)).get("smtp", {}), "[smtp]")
        ports += [PublicPort("smtp", smtp.port), PublicPort("smtp", lb.submission_port)]
    if layout.first_configuration("imap").exists():
        ports.append(PublicPort("imap", lb.imap_port))
    return [each for each in ports if each.port]


async def probe(
    reactor: Any, address: str, ports: Sequence[PublicPort], patience_s: float = PATIENCE_S
) -> str:
    """Return why the machine at `address` cannot serve, or "". It takes at most `patience_s`.

    A port fails only if none of several attempts in this time succeeds. The web port also reads from the
    store, except with `mode = "redirect"`.
    """
    problems = await gather(_probe_port(reactor, address, each, patience_s) for each in ports)
    return "; ".join(filter(None, problems))


class _BadAnswer(PennCloudError):
    pass


async def _probe_port(reactor: Any, address: str, port: PublicPort, patience_s: float) -> str:
    def attempt(left_s: float) -> Deferred[None]:
        asking = Deferred.fromCoroutine(_ask(reactor, address, port, left_s))
        return asking.addTimeout(left_s, reactor)

    # The attempts overlap: a slow one may still succeed, and one that went to a dead server delays no other.
    delays = [patience_s * number / _ATTEMPTS for number in range(_ATTEMPTS)]
    attempts = [deferLater(reactor, each, attempt, patience_s - each) for each in delays]
    try:
        await cancellable(race(attempts))
    except FailureGroup as group:
        reasons = [str(each.value) for each in group.failures if each.check(_BadAnswer)]
        reason = reasons[-1] if reasons else "no answer"
        return f"port {port.port} ({port.protocol.upper()}): {reason}"
    return ""


async def _ask(reactor: Any, address: str, port: PublicPort, timeout_s: float) -> None:
    endpoint = client_endpoint(reactor, address, port.port, timeout_s)
    if port.has_tls:
        endpoint = wrapClientTLS(UnverifiedTls("localhost"), endpoint)
    is_web = port.protocol == "http"
    try:
        connection = await connect(endpoint, lambda: _Exchange(_REQUEST if is_web else b""))
    except (ConnectError, DNSLookupError) as error:
        raise _BadAnswer("no connection") from error
    answer = await connection.answer
    if is_web:
        _check_web_response(answer)
    elif not answer.startswith(_GREETINGS[port.protocol]):
        raise _BadAnswer("no greeting")


def _check_web_response(response: bytes) -> None:
    try:
        head, body = ResponseParser().parse(response)
    except InvalidHead:
        head, body = None, b""
    if head is None or head.code != 200:
        raise _BadAnswer("no web server is available")
    if body != b"ok\n":
        raise _BadAnswer("the store does not answer")


class _Exchange(Protocol):
    """Reads the response to `request`, or a greeting if that is empty."""

    transport: Any

    def __init__(self, request: bytes) -> None:
        self._request = request
        self._received = b""
        self.answer: Deferred[bytes] = Deferred(lambda _: self.transport.abortConnection())

    def connectionMade(self) -> None:
        self.transport.write(self._request)

    def dataReceived(self, data: bytes) -> None:
        self._received += data
        if len(self._received) > _MAX_ANSWER_BYTES:
            self.transport.abortConnection()
        elif not self._request and b"\n" in data:
            self.transport.loseConnection()

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        if not self.answer.called:
            self.answer.callback(self._received)


@contextmanager
def withdrawn(layout: Layout, reason: str) -> Iterator[None]:
    """Mark this machine as being taken out of service, with a reason such as "it is being upgraded".

    The mark is a lock, so it outlasts restarts of the servers, and ends with a command that is killed. Raises
    ConfigurationError.
    """
    with ExitStack() as stack:
        try:
            with as_owner_of(layout.root):
                flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW
                descriptor = os.open(layout.withdrawn, flags, 0o600)
            stack.callback(os.close, descriptor)
            os.write(descriptor, reason.encode())
            fcntl.flock(descriptor, fcntl.LOCK_SH)
        except OSError as error:
            raise ConfigurationError(
                f"cannot write {layout.withdrawn}: {error.strerror}"
            ) from error
        yield


def withdrawal(layout: Layout) -> str:
    """Return why this machine is being taken out of service, or ""."""
    try:
        with layout.withdrawn.open(errors="replace") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return file.read() or "it is going away"
    except OSError:
        pass
    return ""
