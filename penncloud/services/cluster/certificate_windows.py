"""Asks the certificate authority when a certificate should be renewed (ARI, RFC 9773).

The library `acme` can ask, too, but it hides the window and its explanation, and it needs much more memory.
"""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Final

import msgspec
import requests
from attrs import frozen
from cryptography import x509

from penncloud.platform.errors import PennCloudError
from penncloud.platform.resources import version
from penncloud.services.formats import base64url
from penncloud.services.formats.times import parse_http_date

REQUEST_TIMEOUT_S: Final = 20
_MAX_RESPONSE_BYTES: Final = 64 * 1024
_MAX_URL_CHARACTERS: Final = 500


class NoWindow(PennCloudError):
    """The authority has not suggested a window. RFC 9773, 4.3.3 says which errors are temporary."""

    def __init__(self, text: str, is_temporary: bool = False, retry_after_s: float = 0.0) -> None:
        super().__init__(text)
        self.is_temporary = is_temporary
        self.retry_after_s = retry_after_s


@frozen
class Window:
    """The period in which to renew, in Unix time. `retry_after_s`: when to ask again, if it was said."""

    start: float
    end: float
    explanation_url: str
    retry_after_s: float | None


class _Directory(msgspec.Struct, rename="camel"):
    renewal_info: str | None = None


class _Period(msgspec.Struct):
    start: Annotated[datetime, msgspec.Meta(tz=True)]
    end: Annotated[datetime, msgspec.Meta(tz=True)]


class _RenewalInfo(msgspec.Struct, rename="camel"):
    suggested_window: _Period
    explanation_url: str | None = msgspec.field(default=None, name="explanationURL")


def user_agent() -> str:
    return f"PennCloud/{version()}"


def certificate_id(chain: str) -> str:
    """Return the identifier of the first certificate (RFC 9773, 4.1), or "" if it has none."""
    try:
        certificate = x509.load_pem_x509_certificate(chain.encode())
        extension = certificate.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier)
    except ValueError, x509.ExtensionNotFound:
        return ""
    key_id, number = extension.value.key_identifier, certificate.serial_number
    if not key_id:
        return ""
    serial = number.to_bytes(number.bit_length() // 8 + 1, signed=True)  # as in DER
    return f"{base64url.encode(key_id)}.{base64url.encode(serial)}"


def parse_retry_after(text: str, now: float) -> float | None:
    """Parse a `Retry-After` header into seconds (RFC 9110, 10.2.3). Return None if it is invalid."""
    text = text.strip()
    if text.isascii() and text.isdecimal():
        return float(text)
    date = parse_http_date(text)
    return None if date is None else max(0.0, date - now)


def fetch_window(authority: str, chain: str, now: float) -> Window | None:
    """Return the window of a certificate, or None if the authority offers none. Blocks. Raises NoWindow."""
    identifier = certificate_id(chain)
    if not identifier:
        return None
    directory, _ = _get(authority, _Directory, now)
    if not directory.renewal_info:
        return None
    url = f"{directory.renewal_info.removesuffix('/')}/{identifier}"
    info, retry_after_s = _get(url, _RenewalInfo, now)
    start, end = info.suggested_window.start.timestamp(), info.suggested_window.end.timestamp()
    if end <= start:  # RFC 9773, 4.2
        raise NoWindow(f"{url}: the window does not end after its start")
    return Window(start, end, (info.explanation_url or "")[:_MAX_URL_CHARACTERS], retry_after_s)


def _get[T](url: str, kind: type[T], now: float) -> tuple[T, float | None]:
    """Return a JSON resource, and the seconds in its `Retry-After` header. Raises NoWindow."""
    headers = {"User-Agent": user_agent()}
    try:
        with requests.get(url, headers=headers, timeout=REQUEST_TIMEOUT_S, stream=True) as response:
            retry_after_s = parse_retry_after(response.headers.get("Retry-After", ""), now)
            status = response.status_code
            if status != 200:
                raise NoWindow(f"{url}: status {status}", status >= 500, retry_after_s or 0.0)
            body = b""
            for piece in response.iter_content(_MAX_RESPONSE_BYTES):
                body += piece
                if len(body) > _MAX_RESPONSE_BYTES:
                    raise NoWindow(f"{url}: the response is too large")
        return msgspec.json.decode(body, type=kind), retry_after_s
    except (OSError, ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise NoWindow(f"{url}: {error}", isinstance(error, requests.Timeout)) from error
