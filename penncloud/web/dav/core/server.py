"""WebDAV routing: authenticates a request, picks the user's tree, and calls the method's handler."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Hashable, Mapping, Sequence
from functools import partial
from typing import Any, Final
from urllib.parse import quote
from xml.etree.ElementTree import Element

from attrs import frozen

from penncloud.services.base.locks import ReadOnlyLocks, TooManyLocks
from penncloud.services.base.records import RowCache
from penncloud.web.core.application import Application, ErrorStatuses
from penncloud.web.core.conditions import is_cached
from penncloud.web.core.context import WebContext
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.call import Call, Handler, respond, run
from penncloud.web.dav.core.changes import copy, delete, is_small, mkcol, move, proppatch, put
from penncloud.web.dav.core.errors import DavError, error_body
from penncloud.web.dav.core.locking import lock, unlock
from penncloud.web.dav.core.propfind import poll, propfind
from penncloud.web.dav.core.resources import ResourceTree, has_conditions
from penncloud.web.dav.core.xml import (
    MAX_ELEMENTS,
    MAX_XML_BYTES,
    begin_multistatus,
    parse_large,
    parse_propfind,
)

# Responses to polls, for each URL at which a tree is mounted. One takes about 1.5 kB.
MAX_POLL_BYTES: Final = 16 * 1024 * 1024

Report = Callable[[Call, Element], Awaitable[bytes | None]]


@frozen
class WebDav[T: ResourceTree[Any]]:
    """Serves each user a tree of the class `_kind`. Clients log in with HTTP Basic authentication."""

    _app: Application
    _context: WebContext
    _kind: type[T]

    def mount(self, url: str, **more_methods: Handler) -> None:
        """Register the routes of all WebDAV methods at `url`, which can contain `<user>`.

        For the method REPORT, see `reports`.
        """
        handlers = {name: each for name, each in HANDLERS.items() if name in self._kind.methods}
        handlers |= more_methods
        polls: RowCache[Hashable, bytes | None] = RowCache(
            "dav_polls", self._context.cloud.table, MAX_POLL_BYTES, self._context.environment.now
        )

        async def handle(handler: Handler, request: WebRequest, user: str) -> bytes | None:
            tree = self.open(request, self.root(request, url, user))
            path = tree.root.path(request.path)
            if request.method == b"PUT" and is_small(request):
                await request.load()
            return await run(handler, tree, path)

        async def serve(
            request: WebRequest, user: str = "", path: str = "", **_: str
        ) -> bytes | None:
            if not (self._kind.is_cacheable and _is_poll(request, is_root=not path)):
                return await handle(handlers[request.method.decode()], request, user)
            key = request.login.name, request.path, request.data
            body = await polls.get(key, partial(handle, poll, request, user))
            begin_multistatus(request)
            return body

        for rule in (url, f"{url}/", f"{url}/<path:path>"):
            # These have other limits for their bodies.
            apart = [each for each in ("PUT", "REPORT") if each in handlers]
            self.route(rule, [each for each in handlers if each not in apart], serve)
            for method in apart:
                self.route(rule, [method], serve)

    def route(
        self,
        url: str,
        methods: Sequence[str],
        function: Callable[..., Awaitable[bytes | None]],
        errors: ErrorStatuses | None = None,
    ) -> None:
        """Add a route with WebDAV's authentication, size limits and error format.

        Only the body of PUT is streamed.
        """
        is_put = "PUT" in methods
        max_xml_bytes = self._kind.max_report_bytes if "REPORT" in methods else MAX_XML_BYTES
        self._app.route(
            url,
            methods=methods,
            access="program",
            streamed=is_put,
            max_body_bytes=self._context.config.max_upload_bytes if is_put else max_xml_bytes,
            error_body=error_body,
            errors={ReadOnlyLocks: 403, TooManyLocks: 507, **(errors or self._kind.errors)},
        )(function)

    def open(self, request: WebRequest, root: Root) -> T:
        return self._kind(self._context.cloud, request, root)

    def is_own_name(self, request: WebRequest, user: str) -> bool:
        """Return whether a name in a URL means the logged-in user. Clients put the login name there."""
        name = request.login.name
        return user == name or self._context.cloud.mail.addresses.user_name(user) == name

    def root(self, request: WebRequest, url: str, user: str) -> Root:
        """Return the user's WebDAV root URL, by filling in the `<user>` placeholder of `url`.

        The spelling in `user` is kept if it means the logged-in user.
        """
        name = user if user and self.is_own_name(request, user) else request.login.name
        return Root(url.replace("<user>", quote(name, safe="@")))


def _is_poll(request: WebRequest, *, is_root: bool) -> bool:
    """Return whether a request is a typical poll: a depth 0 PROPFIND of the root, or of only an ETag."""
    if (
        request.method != b"PROPFIND"
        or request.getHeader(b"depth") != b"0"
        or has_conditions(request)
    ):
        return False
    return is_root or parse_propfind(request).names == ["{DAV:}getetag"]


def reports(known: Mapping[str, Report], max_elements: int = MAX_ELEMENTS) -> Handler:
    """Return a handler for REPORT (RFC 3253, 3.6) that dispatches on the body's root element."""

    async def report(call: Call) -> bytes | None:
        body = await parse_large(call.request, max_elements)
        if body is None or body.tag not in known:
            raise DavError(403, "This report is not supported.", "<d:supported-report/>")
        return await known[body.tag](call, body)

    return report


def options(request: WebRequest, kind: type[ResourceTree[Any]] = ResourceTree) -> bytes:
    """Respond to OPTIONS: this server supports WebDAV."""
    request.setHeader("dav", kind.compliance)
    request.setHeader("allow", ", ".join(kind.methods))
    # Otherwise Windows does not use WebDAV.
    request.setHeader("ms-author-via", "DAV")
    return b""


async def _options(call: Call) -> bytes:
    return options(call.request, type(call.tree))


async def _get(call: Call) -> bytes | None:
    resource = await call.resource()
    if resource.is_collection:
        call.request.setHeader("content-type", "text/plain; charset=utf-8")
        return b"This is a folder. Open this address with a WebDAV client.\n"
    call.tree.add_headers(resource)
    content = await call.tree.read(resource)
    if content is not None and is_cached(call.request, resource):
        return respond(call.request, 304)
    return content


HANDLERS: Final[Mapping[str, Handler]] = {
    "OPTIONS": _options,
    "GET": _get,
    "HEAD": _get,
    "PROPFIND": propfind,
    "PROPPATCH": proppatch,
    "MKCOL": mkcol,
    "PUT": put,
    "DELETE": delete,
    "COPY": copy,
    "MOVE": move,
    "LOCK": lock,
    "UNLOCK": unlock,
}
