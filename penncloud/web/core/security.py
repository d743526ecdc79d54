"""Security headers of responses, and checks of names, origins and tokens in requests."""

from __future__ import annotations

import hmac
import re
from collections.abc import Iterable
from typing import Final
from urllib.parse import parse_qs, quote

from penncloud.platform.addresses import normal_host

# script-src applies to workers, too; img-src data: is for the QR codes of authenticator apps. Media and
# frames are files and mails of users, which are sent with a policy of their own.
CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self';"
    " connect-src 'self'; media-src 'self'; frame-src 'self'; form-action 'self'; base-uri 'none';"
    " manifest-src 'self'; frame-ancestors 'none'"
)

# Defaults for all responses.
SECURITY_HEADERS: Final = (
    (b"content-security-policy", CONTENT_SECURITY_POLICY.encode()),
    (b"x-content-type-options", b"nosniff"),
    (b"x-frame-options", b"DENY"),
    # With "no-referrer", browsers would send `Origin: null` when they post a form.
    (b"referrer-policy", b"same-origin"),
    (b"cross-origin-resource-policy", b"same-origin"),
    (b"permissions-policy", b"camera=(), geolocation=(), microphone=()"),
    (b"cache-control", b"no-store"),
)

# A parameter of the page that follows a login: an existing session is not enough for that page.
NEW_LOGIN: Final = "new_login"
SAFE_METHODS: Final = frozenset({b"GET", b"HEAD", b"OPTIONS"})

# Types that a page could load as a script or style sheet, or that a browser shows as a page.
_ACTIVE_TYPE: Final = re.compile(r"(?i)script|html|svg|/css|/wasm|[/+]xml")
_HOST: Final = re.compile(rb"(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+)(?::([0-9]{1,5}))?")
_CONTROL: Final = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]")
_CONTROL_TEXT: Final = re.compile(r"[\x00-\x1f\x7f]")
# Some clients misread percent signs and backslashes (RFC 6266, appendix D).
_NOT_PLAIN: Final = re.compile(r'[^ -~]|["\\%/]')
# Allowed besides letters and digits (RFC 8187, attr-char).
_ATTR_CHARS: Final = "!#$&+-.^_`|~"


def disposition(kind: str, name: str) -> str:
    """Return a Content-Disposition header (RFC 6266), with an ASCII name for old clients."""
    plain = _NOT_PLAIN.sub("_", name)
    extended = quote(name, safe=_ATTR_CHARS)
    return f"{kind}; filename=\"{plain}\"; filename*=UTF-8''{extended}"


def download_type(content_type: str) -> str:
    """Return the type under which a user's file is served: `content_type` if it cannot contain code.

    A file served as text/javascript could be loaded by a <script> element, because our
    Content-Security-Policy allows scripts from our own origin.
    """
    return "application/octet-stream" if _ACTIVE_TYPE.search(content_type) else content_type


def has_control_character(value: bytes) -> bool:
    """Return whether a header contains a control character other than a tab."""
    return _CONTROL.search(value) is not None


def host_name(host: bytes) -> str | None:
    """Return the name in a Host header in lower case, without port, or None if it is invalid."""
    match = _HOST.fullmatch(host)
    if match is None:
        return None
    return normal_host(match[1].decode("ascii").lower()).rstrip(".")


class HostNames:
    """Host names of the frontend. Other names are rejected to prevent DNS rebinding and forged links."""

    def __init__(self, names: Iterable[str]) -> None:
        self._names = {"localhost", "127.0.0.1", "::1"}
        self._names.update(
            normal_host(name.lower().strip("[]")).rstrip(".") for name in names if name
        )

    def __contains__(self, name: str) -> bool:
        return name in self._names


def is_same_origin(origin: bytes, host: bytes) -> bool:
    """Return whether an Origin header has the same host and port as the Host header.

    The schemes are not compared: they differ behind a proxy that terminates TLS.
    """
    scheme, separator, netloc = origin.partition(b"://")
    if not separator or scheme not in (b"http", b"https"):
        return False
    return _without_default_port(netloc, scheme) == _without_default_port(host, scheme)


def _without_default_port(netloc: bytes, scheme: bytes) -> bytes:
    return netloc.lower().removesuffix(b":443" if scheme == b"https" else b":80")


def is_same_token(given: str, expected: str) -> bool:
    """Compare secrets in constant time."""
    return hmac.compare_digest(given.encode(), expected.encode())


def needs_new_login(target: str) -> bool:
    return NEW_LOGIN in parse_qs(target.partition("?")[2])


def local_path(target: str) -> str:
    """Return `target` if it is a path on this site, else "/". Prevents open redirects."""
    if not target.startswith("/") or target[1:2] in ("/", "\\"):
        return "/"
    if _CONTROL_TEXT.search(target) or "\\" in target or len(target) > 2000:
        return "/"
    return target
