"""The formats of Web Push: subscriptions, encryption (RFC 8291) and the sender's signature (RFC 8292)."""

from __future__ import annotations

import hmac
import re
from typing import Final
from urllib.parse import urlsplit

import idna
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_pem_private_key,
)

from penncloud.platform.addresses import url_host
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.formats import base64url
from penncloud.services.formats.times import parse_http_date

MAX_ENDPOINT_CHARS: Final = 2048
# RFC 8030, 7.2 allows 4,096 with the encryption, but Firefox's service takes less for Android.
MAX_PAYLOAD_BYTES: Final = 2600
_ENDPOINT: Final = re.compile(
    r"https?://(\[[0-9a-f:.]+\]|[a-z0-9.-]+)(:[1-9][0-9]{0,4})?/[!\"$-~]*", re.I | re.A
)
_GOOGLE: Final = (".googleapis.com", ".google.com")
_PRIVATE_NAMES: Final = (".local", ".localhost", ".internal", ".invalid", ".test", ".home.arpa")
_SECRET_BYTES: Final = 16
_DEFAULT_PORTS: Final = {"http": 80, "https": 443}


class BadSubscription(PennCloudError):
    """A browser's push subscription is invalid. The message says why."""


class Keys(Stored, frozen=True):
    p256dh: str
    auth: str


class Subscription(Stored, frozen=True):
    """A browser's `PushSubscription`, as its `toJSON` returns it."""

    endpoint: str
    keys: Keys

    def check(self) -> None:
        """Validate the subscription. Raises BadSubscription; call this before the other methods."""
        try:
            if len(self.endpoint) > MAX_ENDPOINT_CHARS or not _ENDPOINT.fullmatch(self.endpoint):
                raise ValueError(self.endpoint)
            if self.port and ":" not in self.host:
                idna.decode(self.host)
        except ValueError as error:
            raise BadSubscription(tr("the address of the push service is invalid")) from error
        try:
            point = base64url.decode(self.keys.p256dh)
            ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point)
            if len(base64url.decode(self.keys.auth)) != _SECRET_BYTES:
                raise ValueError(self.keys.auth)
        except ValueError as error:
            raise BadSubscription(tr("the keys of the subscription are invalid")) from error

    @property
    def host(self) -> str:
        return urlsplit(self.endpoint).hostname or ""

    @property
    def port(self) -> int:
        parts = urlsplit(self.endpoint)
        return parts.port or _DEFAULT_PORTS[parts.scheme]

    @property
    def origin(self) -> str:
        """The origin of the endpoint (RFC 6454, 6.1)."""
        scheme = urlsplit(self.endpoint).scheme
        host = url_host(self.host)
        return f"{scheme}://{host}" + f":{self.port}" * (self.port != _DEFAULT_PORTS[scheme])

    def encrypt(self, payload: bytes, salt: bytes) -> bytes:
        """Encrypt a message so that only the subscribed browser can read it (RFC 8291, 3)."""
        import http_ece

        body: bytes = http_ece.encrypt(
            payload,
            salt=salt,
            private_key=ec.generate_private_key(ec.SECP256R1()),
            dh=base64url.decode(self.keys.p256dh),
            auth_secret=base64url.decode(self.keys.auth),
        )
        return body

    @property
    def takes_topics(self) -> bool:
        """Whether to send the `Topic` header to this push service, which is false for Google.

        Google keeps four topics per device, and after 20 such messages delivers one every three minutes.
        """
        return not self.host.endswith(_GOOGLE)

    def topic(self, key: str) -> str:
        """Return the `Topic` header, with which a retried message replaces a pending one (RFC 8030, 5.4).

        The push service can read it, so it must not reveal `key`.
        """
        return base64url.encode(hmac.digest(self.keys.auth.encode(), key.encode(), "sha256")[:24])


def new_signing_key() -> bytes:
    """Return a key for VAPID as PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())


def public_key(signing_key: bytes) -> str:
    """Return the key with which browsers subscribe (RFC 8292, 3.2)."""
    key = load_pem_private_key(signing_key, None).public_key()
    return base64url.encode(key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint))


def contact_of(lb_url: str, domain: str) -> str:
    """Return the VAPID contact URL, using a public host name if possible. Apple rejects other names."""

    def is_public(name: str) -> bool:
        return "." in name and not name.endswith(_PRIVATE_NAMES)

    site = urlsplit(lb_url)
    if site.scheme == "https" and (is_public(site.hostname or "") or not is_public(domain)):
        return f"https://{site.netloc}"
    return f"mailto:postmaster@{domain}"


def authorization(signing_key: bytes, origin: str, contact: str, expires: int) -> str:
    """Return the `Authorization` header for a push service (RFC 8292, 2 and 3). Apple requires `contact`."""
    from joserfc import jwt
    from joserfc.jwk import ECKey

    claims = {"aud": origin, "exp": expires, "sub": contact}
    token = jwt.encode({"alg": "ES256"}, claims, ECKey.import_key(signing_key))
    return f"vapid t={token}, k={public_key(signing_key)}"


def retry_after_s(header: str, now: float) -> float:
    """Parse a `Retry-After` header into seconds (RFC 9110, 10.2.3), or 0 if it is invalid."""
    if re.fullmatch(r"[0-9]{1,12}", header.strip()):
        return float(header.strip())
    return max(0.0, (parse_http_date(header) or 0.0) - now)
