"""Certificates of the cluster's servers, and the certificate authority that issues them.

The authority's directory (mode 700):

    ca-1.pem, ca-1.key      certificate and key of the first root; ca-2.pem... after a rotation
    signing                 number of the root that issues certificates

Its keys can admit servers to the cluster. Only coordinators that admit machines need them. Servers need the
files in another directory: `ca.pem` with all trusted roots, and `ID.pem` and `ID.key` for each server.

A rotation replaces the root in three steps. After each step, copy the servers' files to all hosts:

    begin    create a second root; servers trust both
    switch   issue all certificates again with the second root
    finish   remove the first root
"""

from __future__ import annotations

import datetime
import hashlib
import os
import re
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from typing import Final, Literal

from attrs import define, frozen
from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls.credentials import ADMIN, ORGANIZATION, InvalidName, PeerName

Step = Literal["begin", "switch", "finish"]
PrivateKey = ec.EllipticCurvePrivateKey

STEPS: Final[tuple[Step, ...]] = ("begin", "switch", "finish")
AUTHORITY_DAYS: Final = 3650
SERVER_DAYS: Final = 365
# Certificates are valid from a little earlier, because the hosts' clocks differ.
_MAX_CLOCK_SKEW: Final = datetime.timedelta(minutes=10)
# Certificates are renewed when less than this share of their lifetime remains.
_RENEWAL_SHARE: Final = 1 / 3
# In the directory of the servers' files: more than one machine uses the authority.
GROWN: Final = "grown"
_FILE_NAME: Final = re.compile(r"ca-[0-9]{1,9}\.(pem|key)|signing")


@frozen
class Issued:
    """An issued certificate. `hosts` are the host names and addresses in it."""

    name: PeerName
    hosts: tuple[str, ...]
    certificate: x509.Certificate

    @property
    def expires(self) -> datetime.datetime:
        return self.certificate.not_valid_after_utc


@define
class CertificateAuthority:
    """The cluster's private CA, which issues the certificates for TLS between servers.

    Its files are in `directory`. `now` returns the time in Unix seconds.
    Methods raise ConfigurationError if a file is invalid or cannot be read or written.
    """

    directory: Path
    now: Callable[[], float]

    @property
    def exists(self) -> bool:
        return (self.directory / "signing").exists()

    def init(self) -> None:
        """Create the authority. Raises ConfigurationError if it exists."""
        if self.exists:
            raise ConfigurationError(f"{self.directory}: the certificate authority already exists")
        self._create_directory()
        self._create_root(1)
        self._set_signing(1)

    def _create_directory(self) -> None:
        try:
            self.directory.mkdir(parents=True, exist_ok=True, mode=0o700)
            self.directory.chmod(0o700)
        except OSError as error:
            raise ConfigurationError(f"{self.directory}: {error.strerror}") from error

    @property
    def signing(self) -> int:
        """The number of the CA root certificate that currently signs new certificates."""
        path = self.directory / "signing"
        try:
            return int(path.read_text("ascii"))
        except FileNotFoundError as error:
            raise ConfigurationError(
                f"{self.directory}: no certificate authority; create one with `penncloud ca init`"
            ) from error
        except (OSError, ValueError) as error:
            raise ConfigurationError(f"{path}: cannot be read: {error}") from error

    @property
    def numbers(self) -> list[int]:
        """The numbers of all trusted roots, oldest first."""
        stems = [path.stem.removeprefix("ca-") for path in self.directory.glob("ca-*.pem")]
        return sorted(int(stem) for stem in stems if stem.isdecimal())

    def certificate(self, number: int) -> x509.Certificate:
        """Return the CA's root certificate with this number."""
        return _read_certificate(self.directory / f"ca-{number}.pem")

    @property
    def roots(self) -> bytes:
        """All trusted root certificates in PEM format: the content of `ca.pem`."""
        return b"".join(_pem(self.certificate(number)) for number in self.numbers)

    def extend_roots(self) -> None:
        """Renew the roots that are due. Their names and keys stay, so all certificates remain valid."""
        for number in self.numbers:
            root = self.certificate(number)
            if needs_renewal(root, self.now()):
                days = max(AUTHORITY_DAYS, self._days_to_keep(root))
                self._write_root(number, root.subject, self._key(number), days)

    # -- copies on other machines ----------------------------------------------------------------

    def export(self) -> dict[str, bytes]:
        """Return all files by name. They include the secret keys."""
        try:
            paths = [path for path in self.directory.iterdir() if _FILE_NAME.fullmatch(path.name)]
            return {path.name: path.read_bytes() for path in paths}
        except OSError as error:
            raise ConfigurationError(f"{self.directory}: {error.strerror}") from error

    def adopt(self, files: Mapping[str, bytes]) -> None:
        """Replace this CA's keys and certificates with the `files` exported by another copy of the CA."""
        if "signing" not in files or not all(map(_FILE_NAME.fullmatch, files)):
            raise ConfigurationError("these are not the files of a certificate authority")
        self._create_directory()
        # Keys, then certificates, then `signing`: after a crash, no file refers to a missing one.
        for name in sorted(files):
            _write(self.directory / name, files[name], 0o644 if name.endswith(".pem") else 0o600)
        for name in sorted(self.export().keys() - files.keys(), reverse=True):
            (self.directory / name).unlink()

    def is_ahead_of(self, files: Mapping[str, bytes]) -> bool:
        """Return whether this copy of the CA is further along in root rotation than the exported `files`.

        Adopting them would then lose the latest root, or undo the switch to it.
        """
        if not self.exists:
            return False
        latest = f"ca-{self.numbers[-1]}.key"
        return files.get(latest) != self.export()[latest] or int(files["signing"]) < self.signing

    # -- the servers' files ----------------------------------------------------------------------

    def publish(self, out: Path) -> None:
        """Write `ca.pem` with all trusted roots."""
        _write(out / "ca.pem", self.roots, 0o644)

    def certify(self, name: PeerName, hosts: Sequence[str], public_key: bytes) -> bytes:
        """Return a certificate (PEM) for a key that was made elsewhere, see `public_bytes`."""
        try:
            key = serialization.load_der_public_key(public_key)
        except ValueError, UnsupportedAlgorithm:
            key = None
        if not isinstance(key, ec.EllipticCurvePublicKey) or key.curve.name != ec.SECP256R1.name:
            raise ConfigurationError(f"{name.id}: not a public key of the curve P-256")
        return _pem(self._certify(name, names_of(name, hosts), key, self.signing, SERVER_DAYS))

    def issue(
        self, out: Path, role: str, node_id: str, hosts: Sequence[str], days: int = SERVER_DAYS
    ) -> Issued:
        """Write a new key and certificate for a server, and `ca.pem`, to `out`.

        `hosts` are more names and addresses for the certificate, besides the id. Our servers do not check
        them, but other clients such as Prometheus do.
        """
        try:
            name = PeerName.checked(role, node_id)
        except InvalidName as error:
            raise ConfigurationError(str(error)) from error
        if days < 1:
            raise ConfigurationError(f"--days {days}: must be at least 1")
        number = self.signing
        key = new_key()
        names = names_of(name, hosts)
        certificate = self._certify(name, names, key.public_key(), number, days)
        self.publish(out)
        write_credentials(out, name, key, _pem(certificate))
        return Issued(name, names, certificate)

    def ensure(self, out: Path, role: str, node_id: str, hosts: Sequence[str]) -> bool:
        """Issue a certificate if it is missing, outdated or due for renewal. Return True if issued."""
        name = PeerName.checked(role, node_id)
        is_valid = is_current(out, name, hosts, self.certificate(self.signing), self.now())
        if not is_valid:
            days = SERVER_DAYS
            with suppress(ConfigurationError):
                old = _read_certificate(out / f"{file_stem(out, name)}.pem")
                days = max(days, self._days_to_keep(old))
            self.issue(out, role, node_id, hosts, days)
        return not is_valid

    def _days_to_keep(self, old: x509.Certificate) -> int:
        """Return the days until a not-yet-valid certificate expires, or 0 for other certificates.

        This machine's clock may be the wrong one. An earlier expiry would then have passed on all other
        machines.
        """
        now = self._now()
        return (old.not_valid_after_utc - now).days + 1 if now < old.not_valid_before_utc else 0

    @property
    def remaining_steps(self) -> tuple[Step, ...]:
        """The remaining steps of the rotation in progress, or all steps if none is in progress."""
        numbers = self.numbers
        return STEPS[0 if len(numbers) == 1 else 1 if numbers[-1] != self.signing else 2 :]

    def rotate(self, step: Step, out: Path | None = None) -> None:
        """Run one step of a rotation and update the servers' files in `out`."""
        numbers = self.numbers
        signing = self.signing
        if step == "begin":
            if len(numbers) > 1:
                raise ConfigurationError(
                    "a rotation is in progress: continue with switch or finish"
                )
            self._create_root(signing + 1)
        elif step == "switch":
            if numbers[-1] == signing:
                raise ConfigurationError("no rotation is in progress: start with begin")
            self._set_signing(numbers[-1])
        else:
            if len(numbers) == 1 or numbers[-1] != signing:
                raise ConfigurationError("nothing to finish: run begin and switch first")
            for number in numbers[:-1]:
                (self.directory / f"ca-{number}.pem").unlink()
                (self.directory / f"ca-{number}.key").unlink(missing_ok=True)
        if out is not None:
            self.publish(out)
            if step == "switch":
                for found in all_issued(out):
                    self.issue(out, found.name.role, found.name.id, found.hosts)

    # -- signing ---------------------------------------------------------------------------------

    def _now(self) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.now(), datetime.UTC).replace(microsecond=0)

    def _set_signing(self, number: int) -> None:
        _write(self.directory / "signing", b"%d\n" % number, 0o600)

    def _create_root(self, number: int) -> None:
        key = new_key()
        now = self._now()
        # The time makes the name unique, so that a certificate's issuer is unambiguous.
        subject = x509.Name(
            [
                x509.NameAttribute(NameOID.ORGANIZATION_NAME, ORGANIZATION),
                x509.NameAttribute(
                    NameOID.COMMON_NAME, f"authority {number} of {now:%Y-%m-%dT%H:%M:%SZ}"
                ),
            ]
        )
        _write(self.directory / f"ca-{number}.key", _key_pem(key), 0o600)
        self._write_root(number, subject, key, AUTHORITY_DAYS)

    def _write_root(self, number: int, subject: x509.Name, key: PrivateKey, days: int) -> None:
        now = self._now()
        identifier = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
        certificate = (
            x509.CertificateBuilder()
            .subject_name(subject)
            .issuer_name(subject)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _MAX_CLOCK_SKEW)
            .not_valid_after(now + datetime.timedelta(days=days))
            .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
            .add_extension(_key_usage(signs_certificates=True), critical=True)
            .add_extension(identifier, critical=False)
            .sign(key, hashes.SHA256())
        )
        _write(self.directory / f"ca-{number}.pem", _pem(certificate), 0o644)

    def _certify(
        self,
        name: PeerName,
        hosts: Sequence[str],
        key: ec.EllipticCurvePublicKey,
        number: int,
        days: int,
    ) -> x509.Certificate:
        issuer = self.certificate(number)
        issuer_key = self._key(number)
        now = self._now()
        uses = [ExtendedKeyUsageOID.CLIENT_AUTH]
        if name.role not in ("admin", "monitor"):
            uses.append(ExtendedKeyUsageOID.SERVER_AUTH)
        identifier = x509.AuthorityKeyIdentifier.from_issuer_public_key(issuer_key.public_key())
        return (
            x509.CertificateBuilder()
            .subject_name(name.subject)
            .issuer_name(issuer.subject)
            .public_key(key)
            .serial_number(x509.random_serial_number())
            .not_valid_before(now - _MAX_CLOCK_SKEW)
            .not_valid_after(now + datetime.timedelta(days=days))
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_key_usage(signs_certificates=False), critical=True)
            .add_extension(x509.ExtendedKeyUsage(uses), critical=False)
            .add_extension(
                x509.SubjectAlternativeName([_alternative_name(host) for host in hosts]),
                critical=False,
            )
            .add_extension(identifier, critical=False)
            .sign(issuer_key, hashes.SHA256())
        )

    def _key(self, number: int) -> PrivateKey:
        return read_key(self.directory / f"ca-{number}.key")


def delete_authority(directory: Path) -> None:
    """Delete a copy of an authority. Raises ConfigurationError."""
    try:
        # First, so that what a crash leaves does not count as an authority.
        (directory / "signing").unlink(missing_ok=True)
        shutil.rmtree(directory)
    except OSError as error:
        raise ConfigurationError(f"{directory}: {error.strerror}") from error


def new_key() -> PrivateKey:
    return ec.generate_private_key(ec.SECP256R1())


def read_key(path: Path) -> PrivateKey:
    """Read a private key from a PEM file. Raises ConfigurationError."""
    try:
        key = serialization.load_pem_private_key(path.read_bytes(), None)
    except OSError as error:
        raise ConfigurationError(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise ConfigurationError(f"{path}: not a private key") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise ConfigurationError(f"{path}: not an elliptic curve key")
    return key


def public_bytes(owner: PrivateKey | x509.Certificate) -> bytes:
    """Return the public key of a private key or of a certificate, in DER."""
    return owner.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )


def pin_of(root: x509.Certificate) -> bytes:
    """Return the SHA-256 of a root certificate's public key, which stays the same after renewal."""
    return hashlib.sha256(public_bytes(root)).digest()


def names_of(name: PeerName, hosts: Sequence[str]) -> tuple[str, ...]:
    """Return the alternative names of a certificate."""
    return tuple(dict.fromkeys([name.id, *hosts]))


def file_stem(out: Path, name: PeerName) -> str:
    """Return the name of a server's files. On every machine, commands use `admin.pem` and `admin.key`."""
    is_machine_admin = name.role == ADMIN and re.fullmatch("admin-[0-9]+01", name.id)
    return ADMIN if is_machine_admin and is_grown(out) else name.id


def write_credentials(out: Path, name: PeerName, key: PrivateKey, certificate: bytes) -> None:
    """Write the key and the certificate of a server. Raises ConfigurationError."""
    # A server that reads the files between these writes finds a mismatch and tries again later.
    _write(out / f"{file_stem(out, name)}.key", _key_pem(key), 0o600)
    _write(out / f"{file_stem(out, name)}.pem", certificate, 0o644)


def needs_renewal(certificate: x509.Certificate, now: float) -> bool:
    start = certificate.not_valid_before_utc.timestamp()
    end = certificate.not_valid_after_utc.timestamp()
    return now < start or end - now < (end - start) * _RENEWAL_SHARE


def is_current(
    out: Path, name: PeerName, hosts: Sequence[str], root: x509.Certificate | None, now: float
) -> bool:
    """Return whether a server has a key and a certificate that needs no renewal. `root` None: any root."""
    try:
        found = read_issued(out / f"{file_stem(out, name)}.pem")
    except ConfigurationError:
        return False
    return (
        (out / f"{file_stem(out, name)}.key").exists()
        and (found.name, found.hosts) == (name, names_of(name, hosts))
        and (root is None or found.certificate.issuer == root.subject)
        and not needs_renewal(found.certificate, now)
    )


def is_grown(tls: Path) -> bool:
    """Return whether the certificates in a directory belong to a cloud that machines have joined."""
    return (tls / GROWN).exists()


def mark_grown(tls: Path) -> None:
    """Record in a certificate directory that other machines have joined. Raises ConfigurationError."""
    if not is_grown(tls):
        _write(tls / GROWN, b"The coordinators of several machines share the authority.\n", 0o644)


def read_issued(path: Path) -> Issued:
    """Read the certificate of a server. Raises ConfigurationError."""
    certificate = _read_certificate(path)
    try:
        name = PeerName.of(certificate)
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except (InvalidName, x509.ExtensionNotFound, ValueError) as error:
        raise ConfigurationError(f"{path}: {error}") from error
    return Issued(name, tuple(str(each.value) for each in found), certificate)


def all_issued(directory: Path) -> list[Issued]:
    """Read the certificates of all servers in a directory, sorted by id."""
    paths = sorted(directory.glob("*.pem"))
    return [read_issued(path) for path in paths if path.name != "ca.pem"]


def _alternative_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ip_address(host))
    except ValueError:
        pass
    try:
        return x509.DNSName(host)
    except ValueError as error:
        raise ConfigurationError(f"invalid host name or address {host!r}") from error


def _key_usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        encipher_only=False,
        decipher_only=False,
    )


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )


def _read_certificate(path: Path) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(path.read_bytes())
    except OSError as error:
        raise ConfigurationError(f"{path}: {error.strerror}") from error
    except ValueError as error:
        raise ConfigurationError(f"{path}: not a certificate") from error


def _write(path: Path, content: bytes, mode: int) -> None:
    try:
        # The directory may be readable: only keys are secret, and their files have mode 600.
        os.makedirs(path.parent, exist_ok=True)
    except OSError as error:
        raise ConfigurationError(f"{path.parent}: {error.strerror}") from error
    replace_file(path, content, mode)
