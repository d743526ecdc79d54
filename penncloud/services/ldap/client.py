"""A client for LDAP (RFC 4511) that binds and searches, always over verified TLS.

A search gives all of its results, or fails. Referrals are not followed, because they would lead a password to
a server that no administrator has named. Import this module only when a directory is used.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import Enum, auto
from functools import lru_cache
from typing import Any, Final, TypeVar

import sansldap
from OpenSSL.crypto import X509
from sansldap import LDAPResultCode as Code
from service_identity import CertificateError, VerificationError
from twisted.internet.defer import Deferred, DeferredQueue
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.endpoints import connectProtocol
from twisted.internet.error import ConnectError, DNSLookupError
from twisted.internet.protocol import Protocol, connectionDone
from twisted.internet.ssl import (
    Certificate,
    CertificateOptions,
    platformTrust,
    trustRootFromCertificates,
)
from twisted.python.failure import Failure

from penncloud.platform.i18n import tr
from penncloud.platform.scheduling.awaiting import cancellable
from penncloud.platform.tls.contexts import ssl_reason
from penncloud.platform.twisted_internals import client_tls
from penncloud.rpc.endpoints import client_endpoint
from penncloud.services.ldap.entries import Entry
from penncloud.services.ldap.framing import MAX_MESSAGE_ELEMENTS, Framer, Malformed, TooLarge
from penncloud.services.ldap.settings import LdapUnavailable, Server, parse_authority

MAX_ENTRIES: Final = 20_000
PAGE_ENTRIES: Final = 100
CONNECT_TIMEOUT_S: Final = 4.0
_ANSWER_TIMEOUT_S: Final = 20.0
_MAX_RECEIVED_BYTES: Final = 128 * 1024 * 1024
# Anybody on the way can forge the answer to StartTLS.
_MAX_UNENCRYPTED_BYTES: Final = 4096
_MAX_REQUESTS: Final = 5000
MAX_CONNECTION_S: Final = 900.0
_TOO_LARGE: Final = tr("the response is too large; narrow the base DN or the filter")
# Some servers answer with the later ones for an account that is locked or has no password.
_REFUSALS: Final = (
    Code.INVALID_CREDENTIALS,
    Code.INAPPROPRIATE_AUTHENTICATION,
    Code.CONSTRAINT_VIOLATION,
    Code.UNWILLING_TO_PERFORM,
)
_Message = TypeVar("_Message", bound=sansldap.LDAPMessage)
# draft-behera-ldap-password-policy, 6: the response has an optional warning, and then an optional error.
_PASSWORD_POLICY: Final = "1.3.6.1.4.1.42.2.27.8.5.1"
_LENGTH: Final = rb"(?:[\x00-\x7f]|\x81.|\x82.{2}|\x83.{3}|\x84.{4})"  # BER allows the long forms
_POLICY_WARNING: Final = rb"\xa0" + _LENGTH + rb"[\x80\x81](?:\x01.|\x02.{2}|\x03.{3}|\x04.{4})"
_POLICY_ERROR: Final = re.compile(rb"\x30%b(?:%b)?\x81\x01(.)" % (_LENGTH, _POLICY_WARNING), re.S)


class Bind(Enum):
    """The result of a bind. Servers report the last two only after they have verified the password."""

    ACCEPTED = auto()
    REFUSED = auto()
    EXPIRED = auto()
    MUST_CHANGE = auto()


_POLICY_ERRORS: Final = {b"\x00": Bind.EXPIRED, b"\x02": Bind.MUST_CHANGE}
_WINDOWS_ERRORS: Final = {"532": Bind.EXPIRED, "773": Bind.MUST_CHANGE}


def _password_problem(answer: sansldap.BindResponse) -> Bind | None:
    """Return why a correct password cannot be used, if the response says so."""
    for control in answer.controls:
        is_policy = control.control_type == _PASSWORD_POLICY
        if is_policy and (error := _POLICY_ERROR.fullmatch(control.value or b"")):
            return _POLICY_ERRORS.get(error[1])
    data = re.search(r", data (\w+),", answer.result.diagnostics_message)
    return _WINDOWS_ERRORS.get(data[1]) if data else None


@lru_cache(maxsize=2)
def _tls_options(authority: str) -> Any:
    if not authority:
        return CertificateOptions(trustRoot=platformTrust())
    roots = [Certificate(X509.from_cryptography(each)) for each in parse_authority(authority)]
    return CertificateOptions(trustRoot=trustRootFromCertificates(roots))


class Connection(Protocol):
    """A connection to an LDAP server, which makes one request at a time.

    Its methods raise LdapUnavailable. The caller has to `close` it.
    """

    transport: Any

    def __init__(self, reactor: Any, server: Server) -> None:
        self.referrals: set[str] = set()  # the parts of results that other servers have
        self._reactor = reactor
        self._server = server
        self._session = sansldap.LDAPClient()
        self._framer = Framer()
        self._deadline_s = reactor.seconds() + MAX_CONNECTION_S
        self._answers: DeferredQueue[list[sansldap.LDAPMessage]] = DeferredQueue()
        self._messages: list[sansldap.LDAPMessage] = []
        self._problem = ""
        self._received_bytes = 0
        self._requests = 0
        self._awaits_tls = server.uses_start_tls

    async def open(self, authority: str) -> None:
        host, port, uses_start_tls = self._server
        try:
            tls = client_tls(_tls_options(authority), host)
            endpoint = client_endpoint(self._reactor, host, port, CONNECT_TIMEOUT_S)
            await self._within(cancellable(connectProtocol(endpoint, self)), CONNECT_TIMEOUT_S)
        except (ConnectError, DNSLookupError, ValueError) as error:
            raise self._error(tr("no connection to port {port}", port=str(port))) from error
        if uses_start_tls:
            self._session.extended_request(sansldap.ExtendedOperations.LDAP_START_TLS.value)
            answer, _ = await self._ask(sansldap.ExtendedResponse, CONNECT_TIMEOUT_S)
            if answer.result.result_code is not Code.SUCCESS:
                raise self._error(tr("it offers no encryption (StartTLS)"))
            # Bytes that have arrived without encryption must not become part of a later answer.
            self._session = sansldap.LDAPClient()
            self._framer = Framer()
            self._awaits_tls = False
        self.transport.startTLS(tls)

    def close(self) -> None:
        self._fail(tr("the connection has ended"))

    async def bind(self, dn: str, password: str, timeout_s: float = _ANSWER_TIMEOUT_S) -> Bind:
        """Bind as an entry, and return what the server says about the password."""
        # RFC 4513, 5.1: without a name or a password, a bind succeeds and proves nothing.
        # A server in C may take a password that begins with NUL for an empty one.
        if not dn or not password or "\0" in password:
            return Bind.REFUSED
        self._check_open()
        self._session.bind_simple(
            dn, password, [sansldap.LDAPControl(_PASSWORD_POLICY, False, None)]
        )
        answer, _ = await self._ask(sansldap.BindResponse, timeout_s)
        if answer.result.result_code in _REFUSALS:
            return _password_problem(answer) or Bind.REFUSED
        self._check(answer.result)
        # With `ppolicy`, a password that must be changed still binds. That is the directory's decision.
        return Bind.ACCEPTED

    async def read(self, dn: str, attributes: Sequence[str]) -> Entry:
        """Return one entry. It has no values if the server hides it."""
        self._check_open()
        self._session.search_request(dn, sansldap.SearchScope.BASE, attributes=list(attributes))
        _, entries = await self._results()
        return entries[0] if entries else Entry(dn, {})

    async def search(
        self, base: str, wanted: sansldap.LDAPFilter, attributes: Sequence[str]
    ) -> list[Entry]:
        """Return all entries below `base` that match. They are read in pages (RFC 2696)."""
        found: list[Entry] = []
        cookie = b""
        while True:
            self._check_open()
            paging = sansldap.PagedResultControl(critical=False, size=PAGE_ENTRIES, cookie=cookie)
            self._session.search_request(
                base, filter=wanted, attributes=list(attributes), controls=[paging]
            )
            cookie, entries = await self._results()
            found += entries
            if len(found) > MAX_ENTRIES:
                raise self._error(_TOO_LARGE)
            if not cookie:
                break
        for entry in found:
            for key in [each for each in entry.values if ";range=" in each]:
                await self._read_ranges(entry, key)
        return found

    async def _read_ranges(self, entry: Entry, key: str) -> None:
        """Fetch the rest of an attribute that Active Directory returns in ranges (`member;range=0-1499`)."""
        name = key.partition(";")[0]
        values = entry.values[name] = entry.values.pop(key)
        while not key.endswith("-*"):
            prefix = f"{name};range={len(values)}-"
            more = await self.read(entry.dn, [f"{prefix}*"])
            key = next((each for each in more.values if each.startswith(prefix)), "")
            if not key:
                raise self._error(tr("the response is incomplete"))
            values += more.values[key]
            if len(values) > MAX_MESSAGE_ELEMENTS:
                raise self._error(_TOO_LARGE)

    async def _results(self) -> tuple[bytes, list[Entry]]:
        """Return the next page's cookie, if any, and the entries of the current page."""
        done, messages = await self._ask(sansldap.SearchResultDone, _ANSWER_TIMEOUT_S)
        self._check(done.result)
        entries = []
        for message in messages:
            if isinstance(message, sansldap.SearchResultEntry):
                values = {each.name.lower(): each.values for each in message.attributes}
                entries.append(Entry(message.object_name, values))
            elif isinstance(message, sansldap.SearchResultReference):
                self._note_referral(message)
        cookies = (x.cookie for x in done.controls if isinstance(x, sansldap.PagedResultControl))
        return next(cookies, b""), entries

    def _note_referral(self, message: sansldap.SearchResultReference) -> None:
        if len(self.referrals) < PAGE_ENTRIES:
            self.referrals.update(message.uris[:1])

    async def _ask(
        self, kind: type[_Message], timeout_s: float
    ) -> tuple[_Message, list[sansldap.LDAPMessage]]:
        """Send the pending LDAP request. Return the last message of the response, and those before it."""
        self._requests += 1
        self.transport.write(self._session.data_to_send())
        messages = await self._within(self._answers.get(), timeout_s)
        if not messages or not isinstance(last := messages.pop(), kind):
            raise self._error(self._problem or tr("the response is not valid LDAP"))
        return last, messages

    async def _within(self, waiting: Deferred[Any], timeout_s: float) -> Any:
        try:
            return await waiting.addTimeout(timeout_s, self._reactor)
        except DeferredTimeout as error:
            raise self._error(tr("it is not responding")) from error

    def _check_open(self) -> None:
        if self._problem:
            raise self._error(self._problem)
        if self._reactor.seconds() > self._deadline_s:
            raise self._error(tr("it is not responding"))
        if self._requests >= _MAX_REQUESTS:
            raise self._error(_TOO_LARGE)

    def _check(self, result: sansldap.LDAPResult) -> None:
        code = result.result_code
        # Not ==, because the library makes each code that it does not know equal to SUCCESS.
        if code is Code.SUCCESS:
            return
        if code in (Code.SIZE_LIMIT_EXCEEDED, Code.ADMIN_LIMIT_EXCEEDED):
            raise self._error(tr("it limits the results; raise the limit for the cloud's account"))
        if code in (Code.NO_SUCH_OBJECT, Code.REFERRAL, Code.INVALID_DN_SYNTAX):
            raise self._error(tr("it does not know the base DN or the bind DN; check both"))
        words = code.name.lower().replace("_", " ")
        raise self._error(f"{words} {result.diagnostics_message[:200]!r}")

    def _error(self, problem: str) -> LdapUnavailable:
        return LdapUnavailable(
            tr("the directory at {host}: {problem}", host=self._server.host, problem=problem)
        )

    def _fail(self, problem: str) -> None:
        if self._problem:
            return
        self._problem = problem
        if self.connected:
            self.transport.abortConnection()
        self._answers.put([])

    def dataReceived(self, data: bytes) -> None:
        if self._problem:
            return
        self._received_bytes += len(data)
        if self._awaits_tls and self._received_bytes > _MAX_UNENCRYPTED_BYTES:
            self._fail(tr("the response is not valid LDAP"))
            return
        if self._received_bytes > _MAX_RECEIVED_BYTES:
            self._fail(_TOO_LARGE)
            return
        try:
            for frame in self._framer.feed(data):
                self._receive(frame)
        except TooLarge:
            self._fail(_TOO_LARGE)
        except Malformed, sansldap.LDAPError, LookupError, RecursionError:
            self._fail(tr("the response is not valid LDAP"))

    def _receive(self, frame: bytes) -> None:
        messages = self._session.receive(frame)
        if len(messages) != 1:  # The library waits for more bytes if an element is missing.
            raise Malformed
        if len(self._messages) > MAX_ENTRIES:
            raise TooLarge
        self._messages += messages
        if not isinstance(messages[0], sansldap.SearchResultEntry | sansldap.SearchResultReference):
            answer, self._messages = self._messages, []
            self._answers.put(answer)

    def connectionLost(self, reason: Failure = connectionDone) -> None:
        self.connected = 0
        if reason.check(VerificationError, CertificateError):
            self._fail(tr("its certificate does not list this name (subjectAltName)"))
        elif reason.value and "certificate verify failed" in ssl_reason(reason.value):
            self._fail(tr("its certificate has expired, or is not from a known authority"))
        elif not self._received_bytes:
            self._fail(
                tr("the connection has ended; ldaps:// usually has port 636, and ldap:// port 389")
            )
        else:
            self._fail(tr("the connection has ended"))
