"""The client for an old DAV server: authentication, redirects, timeouts and backoff."""

from __future__ import annotations

import re
from base64 import b64encode
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import aclosing, closing
from html import escape
from typing import Any, Final, TypeVar
from urllib.parse import quote, unquote, urljoin, urlsplit

from attrs import evolve, frozen
from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.platform.http.outside_http import (
    AddressRefused,
    Answer,
    BodyStream,
    CertificateRefused,
    OutsideHttp,
    RequestFailed,
)
from penncloud.platform.i18n import message_of, tr
from penncloud.platform.scheduling.long_work import Pace, paced
from penncloud.services.formats.sources import SourceError, TryLater, Unreadable
from penncloud.services.moving.dav.multistatus import (
    MAX_RESOURCE_BYTES,
    NAMESPACES,
    Multistatus,
    Resource,
    encoded,
    malformed,
    names_in,
    too_large,
)
from penncloud.services.moving.failures import UnreadableNow
from penncloud.services.push.protocol import retry_after_s

_T = TypeVar("_T")

# Nextcloud sends nothing until it has the whole listing of a large folder.
_SILENCE_S: Final = 300
_PAUSES_S: Final = (1, 3, 9)
_THROTTLED_S: Final = 30
_MAX_PAUSE_S: Final = 120
_MAX_REDIRECTS: Final = 8
_MAX_PAGES: Final = 5000
_USUAL_LIMITS: Final = (500, 750, 1000, 2000, 5000, 10_000)
_MAX_LINK_CHARS: Final = 8000
_MAX_LISTING_BYTES: Final = 200_000_000
_PARSED_BYTES: Final = 8 * 1024
_DECLARATIONS: Final = " ".join(f'xmlns:{x}="{y}"' for x, y in NAMESPACES.items())
# XML forbids these, but servers send them in titles.
_CONTROLS: Final = bytes(each for each in range(32) if each not in b"\t\n\r")
# RFC 8288, 3. The attribute can have several relations.
_NEXT_LINK: Final = re.compile(
    r'<([^<>]+)>[^<]*?;\s*rel\s*=\s*(?:next\b|"(?:[^"<]*\s)?next[\s"])', re.IGNORECASE
)


class Missing(Unreadable):
    """The server has nothing at this URL."""


class Elsewhere(Unreadable):
    """The server redirects or refers to another host, which must not get the password."""


@frozen
class Listing:
    """The resources that a DAV server has listed.

    `url` is the URL after all redirects. With `is_cut_off`, the server says that it has more.
    """

    url: str
    resources: list[Resource]
    is_cut_off: bool
    pages: int

    @property
    def looks_cut_off(self) -> bool:
        """Whether the listing has a length at which servers are known to truncate silently."""
        return self.pages == 1 and len(self.resources) in _USUAL_LIMITS


def checked_url(text: str) -> str:
    """Validate and normalize a server URL. The default scheme is HTTPS. Raises SourceError."""
    text = re.sub(r"(?i)^(?:web)?dav(s?)://", r"http\1://", text.strip().strip("<>\"'"))
    problem = tr("this is not a URL like https://cloud.example.com")
    try:
        parts = urlsplit(text if re.match(r"\w+://", text) else f"https://{text}")
        host, port = (parts.hostname or "").encode("idna").decode(), parts.port
    except ValueError:
        raise SourceError(problem) from None
    if parts.scheme not in ("http", "https") or not re.fullmatch(r"[\w:-][\w.:-]*", host):
        raise SourceError(problem)
    if parts.password:
        raise SourceError(tr("remove the password from the URL"))
    host = f"[{host}]" if ":" in host else host
    if port not in (None, 443 if parts.scheme == "https" else 80):
        host += f":{port}"
    return f"{parts.scheme}://{host}{encoded(parts.path) or '/'}"


class DavClient:
    """A client that reads from a DAV server. Only the server of `url` gets the password.

    The methods raise Unreadable if one resource fails, and otherwise TryLater or SourceError.
    """

    def __init__(
        self, environment: Environment, http: OutsideHttp, url: str, login: str, password: str
    ) -> None:
        self.url = checked_url(url)
        self.host = urlsplit(self.url).netloc
        self._environment = environment
        self._http = http
        self._login = login
        credentials = f"{login}:{password}".encode(errors="surrogateescape")
        self._authorization = f"Basic {b64encode(credentials).decode()}"
        self._paused_until = 0.0
        self._working_url = ""

    async def describe(self, url: str, properties: str) -> Resource:
        """Fetch one resource's `properties`, given as space-separated names such as `d:getetag`."""
        listing = await self.patiently(lambda: self._propfind(url, properties, "0"))
        found = listing.resources
        if not found or not found[0].is_readable:
            raise _missing()
        self._working_url = listing.url
        return replace(found[0], url=listing.url)

    async def members(self, url: str, properties: str) -> list[Resource]:
        """Return the direct members of a collection."""
        listing = await self.listing(url, properties)
        if listing.is_cut_off:
            raise too_large()
        return listing.resources

    async def listing(self, url: str, properties: str) -> Listing:
        """Return a collection's `Listing`, which may be truncated by the server."""
        folder = f"{url.rstrip('/')}/"
        listing = await self.patiently(lambda: self._propfind(folder, properties, "1"))
        url, found = listing.url, listing.resources
        # A proxy can add or remove a prefix. So the shortest path tells how deep the collection is.
        depths = [len(names_in(each.url)) async for each in paced(self._environment, found)]
        top = min(depths, default=0)
        is_one_level = top > 0 and top == max(depths)
        if is_one_level and names_in(found[0].url)[:-1] == names_in(url):
            top -= 1  # Some servers do not list the collection itself.
        # The pages of a listing can overlap. In an object store, a file and a folder can share a name.
        members: dict[tuple[str, bool], Resource] = {}
        async for each, depth in paced(self._environment, zip(found, depths, strict=True)):
            if depth == top + 1:
                address = f"{url.rstrip('/')}/{each.url.rstrip('/').rpartition('/')[2]}"
                members.setdefault((address, each.is_folder), replace(each, url=address))
        return evolve(listing, resources=list(members.values()))

    async def objects(self, collection: Resource, members: Sequence[Resource]) -> dict[str, bytes]:
        """Return events or contacts by their names (RFC 4791, 7.9; RFC 6352, 8.7). Some can be missing."""
        if "calendar" in collection.types:
            report, data = "cal:calendar-multiget", "cal:calendar-data"
        else:
            report, data = "card:addressbook-multiget", "card:address-data"
        hrefs = "".join(f"<d:href>{escape(urlsplit(x.url).path)}</d:href>" for x in members)
        url = f"{collection.url.rstrip('/')}/"
        body = _query(report, data, hrefs)
        found = await self.patiently(lambda: self._multistatus("REPORT", url, body, "1"))
        return {each.name: each.data.encode() for each in found.resources}

    async def get(self, url: str, headers: Mapping[str, str] | None = None) -> bytes:
        async def attempt() -> bytes:
            content = bytearray()
            async with aclosing(self.download(url, headers=headers)) as pieces:
                async for piece in pieces:
                    content += piece
                    if len(content) > MAX_RESOURCE_BYTES:
                        raise too_large()
            return bytes(content)

        return await self.patiently(attempt)

    async def download(
        self, url: str, size: int | None = None, headers: Mapping[str, str] | None = None
    ) -> AsyncGenerator[bytes]:
        """Yield a file's bytes, without retries. `size` detects a truncated file or an error page."""
        _, _, stream = await self._open("GET", url, headers or {}, None)
        received = 0
        with closing(stream):
            while piece := await self._in_time(stream.read()):
                received += len(piece)
                if size is not None and received > size:
                    break
                yield piece
        if size not in (None, received):
            raise UnreadableNow(
                tr(
                    "the server sends another size than it lists; import again, "
                    "or have the server scan its files"
                )
            )

    async def patiently(self, attempt: Callable[[], Awaitable[_T]]) -> _T:
        """Call `attempt`, with a few retries after TryLater. The backoff delays all other requests, too."""
        for pause_s in _PAUSES_S:
            try:
                return await attempt()
            except TryLater as error:
                if error.wait_s > _MAX_PAUSE_S:
                    raise
                until = self._environment.reactor.seconds() + max(pause_s, error.wait_s)
                self._paused_until = max(self._paused_until, until)
        try:
            return await attempt()
        except TryLater as error:
            if error.wait_s or not self._working_url:
                raise
            # If the server answers otherwise, one damaged file must not hold up the rest for ever.
            await self._propfind(self._working_url, "", "0")
            raise UnreadableNow(*error.args) from error

    async def _propfind(self, url: str, properties: str, depth: str) -> Listing:
        body = _query("d:propfind", f"d:resourcetype {properties}")
        return await self._multistatus("PROPFIND", url, body, depth)

    async def _multistatus(self, method: str, url: str, body: bytes, depth: str) -> Listing:
        """Send a request, and return the resources from all pages of its multistatus response."""
        headers = {"depth": depth, "content-type": "application/xml; charset=utf-8"}
        is_listing = method == "PROPFIND"
        free_bytes = _MAX_LISTING_BYTES if is_listing else MAX_RESOURCE_BYTES
        pace = Pace(self._environment)
        pages: list[str] = []
        found: list[Resource] = []
        is_cut_off = False
        while url:
            url, answer, stream = await self._open(method, url, headers, body)
            with closing(stream):
                if url in pages or len(pages) == _MAX_PAGES:
                    raise malformed()
                pages.append(url)
                listing = Multistatus(url, earlier=len(found))
                while piece := await self._in_time(stream.read()):
                    free_bytes -= len(piece)
                    if free_bytes < 0:
                        raise too_large()
                    if is_listing:
                        piece = piece.translate(None, _CONTROLS)
                    for start in range(0, len(piece), _PARSED_BYTES):
                        listing.feed(piece[start : start + _PARSED_BYTES])
                        await pace.step()
            listing.feed(b"")
            found += listing.resources
            is_cut_off = listing.is_cut_off  # A further page can have the rest.
            url = "" if depth == "0" else _next_page(url, answer)
        return Listing(pages[0], found, is_cut_off, len(pages))

    async def _open(
        self, method: str, url: str, headers: Mapping[str, str], body: bytes | None
    ) -> tuple[str, Answer, BodyStream]:
        """Send a request, following redirects. Return the final URL, the successful response and its body."""
        reactor = self._environment.reactor
        if (pause_s := self._paused_until - reactor.seconds()) > 0:
            await deferLater(reactor, pause_s)
        for _ in range(_MAX_REDIRECTS):
            url, is_own = self._locate(url)
            sent = {"accept-encoding": "identity", **headers}
            if is_own:
                sent["authorization"] = self._authorization
            elif method != "GET":  # A download can come from an object store.
                raise _elsewhere(url)
            answer, stream = await self._in_time(self._http.send(method, url, sent, body))
            if answer.status in (200, 204, 207):
                return url, answer, stream
            stream.close()
            if answer.status == 401 and not is_own:
                raise _elsewhere(url)
            if answer.status not in (301, 302, 303, 307, 308):
                raise self._error(answer)
            try:
                url = _resolved(url, answer.header("location"))
            except ValueError:
                break
        raise Unreadable(tr("the server's redirects lead nowhere"))

    def _locate(self, url: str) -> tuple[str, bool]:
        """Return the URL to request, and whether it is on the user's server."""
        try:
            parts = urlsplit(checked_url(url))
        except SourceError:
            raise Unreadable(tr("the server's redirects lead nowhere")) from None
        is_own = parts.netloc == self.host
        if is_own and self.url.startswith("https:"):
            # Behind a proxy, many servers redirect to http:// by mistake.
            parts = parts._replace(scheme="https")
        return parts._replace(query=urlsplit(url).query).geturl(), is_own

    def _error(self, answer: Answer) -> SourceError:
        status = answer.status
        if status == 401:
            offered = b" ".join(answer.headers.getRawHeaders(b"www-authenticate", [b"basic"]))
            if b"basic" not in offered.lower():
                return SourceError(
                    tr("{host} does not offer Basic authentication; turn it on", host=self.host)
                )
            return SourceError(
                tr(
                    "{host} rejects the login {login}; check the password, or create an app "
                    "password there",
                    host=self.host,
                    login=self._login,
                )
            )
        if status in (408, 423, 429, 502, 503, 504):
            wait_s = retry_after_s(answer.header("retry-after"), self._environment.now())
            text = tr(
                "{host} is busy or unavailable (status {status})", host=self.host, status=status
            )
            if status == 429 and not wait_s:
                wait_s = _THROTTLED_S
            return TryLater(text, wait_s)
        if status in (404, 410):
            return _missing()
        text = tr(
            "the server rejects it with status {status}; see its log for the reason", status=status
        )
        return UnreadableNow(text) if status >= 500 else Unreadable(text)

    async def _in_time(self, step: Coroutine[Any, Any, _T]) -> _T:
        reactor = self._environment.reactor
        try:
            return await Deferred.fromCoroutine(step).addTimeout(_SILENCE_S, reactor)
        except DeferredTimeout:
            raise TryLater(tr("{host} is not responding", host=self.host)) from None
        except (AddressRefused, CertificateRefused) as error:
            raise SourceError(message_of(error)) from error
        except RequestFailed as error:
            raise TryLater(str(error)) from error


def _query(root: str, properties: str, rest: str = "") -> bytes:
    names = "".join(f"<{each}/>" for each in properties.split())
    text = f"<{root} {_DECLARATIONS}><d:prop>{names}</d:prop>{rest}</{root}>"
    return f'<?xml version="1.0" encoding="utf-8"?>\n{text}'.encode()


def _next_page(url: str, answer: Answer) -> str:
    """Return the URL of a listing's next page, or "". Nutstore sends 750 entries at a time."""
    links = b", ".join(answer.headers.getRawHeaders(b"link", [])).decode("utf-8", "replace")
    if len(links) > _MAX_LINK_CHARS:
        raise malformed()
    if (link := _NEXT_LINK.search(links)) is None:
        return ""
    try:
        following = urlsplit(_resolved(url, link[1]))
    except ValueError:
        raise malformed() from None
    path = urlsplit(url).path
    # Nutstore encodes the folder's path twice.
    if unquote(unquote(following.path)).rstrip("/") == unquote(path).rstrip("/"):
        following = following._replace(path=path)
    return following.geturl()


def _resolved(url: str, reference: str) -> str:
    """Resolve a URL from a response header against the request's `url`. Raises ValueError."""
    return urljoin(url, quote(reference, "%/:@!$&'()*+,;=?#[]"))


def _missing() -> Missing:
    return Missing(tr("the server does not have it"))


def _elsewhere(url: str) -> Elsewhere:
    return Elsewhere(
        tr(
            "the server redirects to {url}; if you trust it with the password, import from there",
            url=url.partition("?")[0][:300],
        )
    )
