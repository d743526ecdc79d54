"""Downloads an external calendar feed over HTTP, handling redirects, passwords, cookies and charsets."""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Final
from urllib.parse import quote, unquote, urljoin, urlsplit

from penncloud.platform.errors import PennCloudError
from penncloud.platform.http.outside_http import USER_AGENT, AddressRefused, Answer, OutsideHttp
from penncloud.platform.i18n import tr
from penncloud.platform.text.charset_labels import codec_of

MAX_REDIRECTS: Final = 5
MAX_URL_CHARACTERS: Final = 2048
# Some tenants of Microsoft 365 answer with an error page unless it names a system and a known browser.
_BROWSER: Final = (
    "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) "
    f"Chrome/139.0.0.0 Safari/537.36 {USER_AGENT}"
)
# Another user agent would get the same response, and a repeated wrong password can lock an account.
_FINAL_STATUSES: Final = (304, 401, 404, 410, 429)
_HEADERS: Final = {"accept": "text/calendar, */*;q=0.5", "accept-encoding": "gzip"}
_SCHEMES: Final = {
    "": "https",
    "webcal": "https",
    "webcals": "https",
    "https": "https",
    "http": "http",
}
_COOKIE: Final = re.compile(rb"([\w.-]{1,100})=([ -:<-~]{0,4000})(?:;|$)")
_MAX_COOKIES: Final = 10  # of one answer
# ISO-8859-1 is left to detection, because web servers declare it by default.
_CHARSET: Final = re.compile(r'charset="?(?!iso-8859-1\b)([\w-]+)', re.ASCII | re.IGNORECASE)


class BadSubscription(PennCloudError):
    """The external calendar cannot be read. The message gives the reason."""


async def download(
    http: OutsideHttp, url: str, conditions: Mapping[str, str], max_bytes: int
) -> Answer:
    """Download a feed, following redirects, and return the final response.

    The caller sets the timeout. Raises BadSubscription and RequestFailed.
    """
    headers = {**_HEADERS, **conditions}
    answer = await _follow(http, url, headers | {"user-agent": _BROWSER}, max_bytes)
    if answer.status in _FINAL_STATUSES or (answer.status == 200 and not is_page(answer)):
        return answer
    # Filters against bots challenge what claims to be a browser, and let other programs pass.
    return await _follow(http, url, headers, max_bytes)


def is_page(answer: Answer) -> bool:
    """Return whether a response is an HTML page. `Content-Type` is no help: many feeds say text/html."""
    return answer.body[:1000].lstrip().startswith(b"<") and b"BEGIN:VCALENDAR" not in answer.body


def content_of(answer: Answer) -> bytes:
    """Return the body, converted to UTF-8 if it is in another charset that the server declares."""
    if declared := _CHARSET.search(answer.header("content-type")):
        for codec in ("utf-8", codec_of(declared[1])):
            with suppress(UnicodeError, LookupError):
                return answer.body.decode(codec).encode()
    return answer.body


async def _follow(
    http: OutsideHttp, url: str, headers: Mapping[str, str], max_bytes: int
) -> Answer:
    """Follow redirects. A password or cookie goes only to the scheme, host and port that it is for."""
    logins: dict[tuple[str, str], bytes] = {}
    jars: dict[tuple[str, str], dict[bytes, bytes]] = {}

    async def get(url: str) -> Answer:
        parts, sent = urlsplit(url), dict(headers)
        plain = parts._replace(netloc=parts.netloc.rpartition("@")[2])
        origin = plain.scheme, plain.netloc
        if parts.username:
            logins[origin] = f"{unquote(parts.username)}:{unquote(parts.password or '')}".encode()
        if origin in logins:
            sent["authorization"] = "Basic " + base64.b64encode(logins[origin]).decode()
        if cookies := jars.setdefault(origin, {}):
            sent["cookie"] = b"; ".join(map(b"=".join, cookies.items())).decode()
        answer = await http.request(plain.geturl(), sent, max_bytes=max_bytes)
        lines = answer.headers.getRawHeaders(b"set-cookie", [b""])[:_MAX_COOKIES]
        cookies.update((each[1], each[2]) for each in map(_COOKIE.match, lines) if each)
        return answer

    for _ in range(MAX_REDIRECTS + 1):
        try:
            answer = await get(url)
        except AddressRefused:
            if not url.startswith("http:"):
                raise
            # Many published URLs are older than HTTPS.
            url = "https" + url.removeprefix("http")
            answer = await get(url)
        if answer.status not in (301, 302, 303, 307, 308):
            return answer
        try:
            url = feed_url(urljoin(url, answer.header("location")))
        except ValueError, BadSubscription:
            raise BadSubscription(tr("the server redirects to a URL that cannot be used")) from None
    raise BadSubscription(tr("the server redirects more than {limit} times", limit=MAX_REDIRECTS))


def feed_url(address: str) -> str:
    """Normalize the address that a user has pasted to an ASCII HTTP(S) URL. Raises BadSubscription."""
    text, safe = address.strip().strip("<>\"'"), "%/:?@!$&'()*+,;=~[]"
    try:
        parts = urlsplit(text if "://" in text else "//" + text)
        host = (parts.hostname or "").encode("idna").decode()
        if (
            host
            and " " not in host
            and parts.scheme in _SCHEMES
            and len(text) <= MAX_URL_CHARACTERS
        ):
            login, at, _ = parts.netloc.rpartition("@")
            place = (f"[{host}]" if ":" in host else host) + (
                f":{parts.port}" if parts.port else ""
            )
            rest = quote((parts.path or "/") + (parts.query and "?" + parts.query), safe)
            return f"{_SCHEMES[parts.scheme]}://{quote(login, '%:')}{at}{place}{rest}"
    except ValueError:
        pass
    raise BadSubscription(tr("a calendar URL must begin with https:// or webcal://"))
