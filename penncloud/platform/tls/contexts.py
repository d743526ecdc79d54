"""OpenSSL contexts that are reloaded when their files change, and TLS with browsers and mail servers."""

from __future__ import annotations

import contextlib
import os
from abc import ABC, abstractmethod
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from functools import cache
from operator import attrgetter
from typing import Any, Final

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from OpenSSL import SSL, crypto
from twisted.internet.interfaces import (
    IOpenSSLClientConnectionCreator,
    IOpenSSLServerConnectionCreator,
)
from twisted.logger import Logger
from zope.interface import implementer

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls.transport import BatchingTlsFactory, allow_batches

# For each file, the attributes that show a change of its content, or of the right to read it.
_Stamp = tuple[tuple[int, ...], ...]
_STAMP_OF: Final = attrgetter("st_mtime_ns", "st_ino", "st_size", "st_mode", "st_uid", "st_gid")


class ReloadingContext(ABC):
    """OpenSSL context that is reloaded before a new connection if one of its files has changed.

    Files that cannot be loaded, for example because they are incomplete, are logged once. The
    previous context stays in use.
    """

    log: Final = Logger()

    def __init__(self, *paths: str) -> None:
        self._paths = paths
        self._context: SSL.Context | None = None
        self._stamp: _Stamp | None = None
        self._loaded_stamp: _Stamp | None = None

    @abstractmethod
    def load(self) -> SSL.Context:
        """Create a context from the files. Raises ConfigurationError."""

    def context(self) -> SSL.Context:
        """Return the current context. Raises ConfigurationError if the files could never be loaded."""
        try:
            stamp = self._read_stamp()
            if self._context is None or stamp != self._stamp:
                self._stamp = stamp
                is_reload = self._context is not None
                self._context = self.load()
                self._loaded_stamp = stamp
                if is_reload:
                    self.log.info("reloaded {path}", path=self._paths[-1])
        except ConfigurationError as error:
            if self._context is None:
                raise
            self.log.error("{error}; using the previous files", error=str(error))
        return self._context

    def has_valid_files(self) -> bool:
        """Return whether another process could load the files now. Raises like `context`."""
        self.context()
        return self._loaded_stamp == self._stamp and all(map(os.path.exists, self._paths))

    def _read_stamp(self) -> _Stamp:
        try:
            found = [os.stat(path) for path in self._paths]
        except OSError as error:
            if self._stamp is not None and self._context is not None:
                return self._stamp  # the file is being replaced
            raise ConfigurationError(f"{error.filename}: {error.strerror}") from error
        return tuple(map(_STAMP_OF, found))


def ssl_reason(
    error: BaseException, default: str = "not a valid PEM file, or the key does not match"
) -> str:
    """Return the text of OpenSSL's error queue, or `default` if it has none."""
    queue = error.args[0] if error.args else ()
    if isinstance(queue, list | tuple) and queue and isinstance(queue[-1], tuple):
        reasons = [str(entry[-1]) for entry in queue if entry[-1]]
        if reasons:
            return "; ".join(dict.fromkeys(reasons))
    return default


@implementer(IOpenSSLServerConnectionCreator)
class ServerCertificate(ReloadingContext):
    """Certificate with its chain, and key, for browsers and mail servers. Requires TLS 1.2."""

    def __init__(self, certificate: str, key: str) -> None:
        super().__init__(key, certificate)
        self._certificate = certificate
        self._key = key

    @classmethod
    def configured(cls, certificate: str, key: str, section: str) -> ServerCertificate | None:
        """Return the certificate of `tls_cert` and `tls_key`, or None if both are empty.

        Raises ConfigurationError.
        """
        if not certificate and not key:
            return None
        if not certificate or not key:
            raise ConfigurationError(f"{section}: set both tls_cert and tls_key, or neither")
        found = cls(certificate, key)
        found.context()
        return found

    def load(self) -> SSL.Context:
        context = _public_context()
        path = self._certificate
        try:
            context.use_certificate_chain_file(path)
            path = self._key
            context.use_privatekey_file(path)
            context.check_privatekey()
        except (SSL.Error, crypto.Error) as error:
            raise ConfigurationError(f"{path}: {ssl_reason(error)}") from error
        return context

    def serverConnectionForTLS(self, tlsProtocol: Any) -> SSL.Connection:
        return SSL.Connection(self.context(), None)


@implementer(IOpenSSLServerConnectionCreator)
class ReplaceableCertificate:
    """Certificate for browsers and mail servers that is in memory, not in files. Requires TLS 1.2.

    It is self-signed until the first call of `replace`, so that connections can be encrypted.
    """

    def __init__(self, names: Sequence[str], now: float) -> None:
        """Start with a self-signed certificate for the host `names`. `now` is the Unix time."""
        key = ec.generate_private_key(ec.SECP256R1())
        self._context = _create_context([_self_signed(key, names, now)], key)

    def replace(self, chain: str, key: str) -> None:
        """Use another certificate for new connections. Raises ConfigurationError.

        `chain` and `key` are PEM texts. The server's certificate is the first one of the chain.
        """
        try:
            certificates = x509.load_pem_x509_certificates(chain.encode())
            private_key = load_pem_private_key(key.encode(), None)
            self._context = _create_context(certificates, private_key)
        except (ValueError, SSL.Error) as error:
            raise ConfigurationError(f"invalid certificate: {error}") from error

    def serverConnectionForTLS(self, tlsProtocol: Any) -> SSL.Connection:
        return SSL.Connection(self._context, None)


def _public_context() -> SSL.Context:
    """Return a context for browsers and mail servers, without a certificate."""
    context = SSL.Context(SSL.TLS_SERVER_METHOD)
    context.set_min_proto_version(SSL.TLS1_2_VERSION)
    context.set_options(SSL.OP_CIPHER_SERVER_PREFERENCE | SSL.OP_NO_RENEGOTIATION)
    # Session tickets work without shared state between the workers of a server.
    context.set_session_cache_mode(SSL.SESS_CACHE_OFF)
    allow_batches(context)
    return context


def _create_context(chain: Sequence[x509.Certificate], key: Any) -> SSL.Context:
    context = _public_context()
    context.use_certificate(crypto.X509.from_cryptography(chain[0]))
    for certificate in chain[1:]:
        context.add_extra_chain_cert(crypto.X509.from_cryptography(certificate))
    context.use_privatekey(crypto.PKey.from_cryptography_key(key))
    context.check_privatekey()
    return context


def _self_signed(
    key: ec.EllipticCurvePrivateKey, names: Sequence[str], now: float
) -> x509.Certificate:
    subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "PennCloud")])
    begin = datetime.fromtimestamp(now, UTC) - timedelta(days=1)
    return (
        x509.CertificateBuilder(subject, subject, key.public_key(), x509.random_serial_number())
        .not_valid_before(begin)
        .not_valid_after(begin + timedelta(days=3650))
        .add_extension(x509.SubjectAlternativeName([x509.DNSName(name) for name in names]), False)
        .sign(key, SHA256())
    )


def over_tls(
    reactor: Any, certificate: IOpenSSLServerConnectionCreator | None, factory: Any
) -> Any:
    """Return a factory that adds TLS to `factory`, if there is a certificate."""
    if certificate is None:
        return factory
    return BatchingTlsFactory(certificate, False, factory, clock=reactor)


@implementer(IOpenSSLClientConnectionCreator)
class UnverifiedTls:
    """TLS client that accepts any certificate (opportunistic encryption, RFC 7435).

    It protects from eavesdroppers, but not from an active attacker. `host` is sent to the server
    (SNI).
    """

    def __init__(self, host: str) -> None:
        self._host = host

    @staticmethod
    @cache
    def _context() -> SSL.Context:
        context = SSL.Context(SSL.TLS_CLIENT_METHOD)
        context.set_verify(SSL.VERIFY_NONE)
        return context

    def clientConnectionForTLS(self, tlsProtocol: Any) -> SSL.Connection:
        connection = SSL.Connection(self._context(), None)
        with contextlib.suppress(UnicodeError):  # not a valid DNS name, so SNI is omitted
            connection.set_tlsext_host_name(self._host.encode("idna"))
        return connection
