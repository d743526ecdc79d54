"""Routes of WebDAV (RFC 4918, classes 1 and 2), and the methods that read and create files and folders."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final
from urllib.parse import quote

from penncloud.services.base.blobs import INLINE_BYTES, UploadExpired
from penncloud.services.base.concurrency import both
from penncloud.services.files import Entry, Files, FilesError, NameTaken
from penncloud.services.files.favourites import Favourites
from penncloud.services.files.locks import Path
from penncloud.web.core.application import Application
from penncloud.web.core.conditions import check_conditions
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.call import Call, Target
from penncloud.web.dav.core.changes import copy, delete, move
from penncloud.web.dav.core.errors import error_body, web_error
from penncloud.web.dav.core.if_header import IfHeader
from penncloud.web.dav.core.locking import Locking
from penncloud.web.dav.core.properties import PROPERTIES, Context, Property
from penncloud.web.dav.core.propfind import Describer, propfind
from penncloud.web.dav.core.proppatch import proppatch
from penncloud.web.dav.core.xml import PropertyQuery, parse_propfind
from penncloud.web.dav.files.checksums import Checksum
from penncloud.web.dav.files.times import Times
from penncloud.web.files import in_background, send_content

# Maximum body of all requests except PUT.
_MAX_XML_BYTES: Final = 128 * 1024
_METHODS: Final = (
    "OPTIONS, GET, HEAD, PUT, DELETE, PROPFIND, PROPPATCH, MKCOL, COPY, MOVE, LOCK, UNLOCK"
)

Handler = Callable[[Call], Awaitable[bytes | None]]


class WebDav:
    """WebDAV server for the files of the user who sends the request.

    properties: the live properties. Other protocols based on WebDAV can add some.
    """

    def __init__(
        self,
        context: WebContext,
        files: Files,
        properties: Mapping[str, Property] = PROPERTIES,
    ) -> None:
        self._context = context
        self._environment = context.environment
        self._files = files
        self._properties = properties
        locking = Locking(context.environment)
        self._handlers: Mapping[bytes, Handler] = {
            b"OPTIONS": self._options,
            b"GET": self._get,
            b"HEAD": self._get,
            b"PROPFIND": self._propfind,
            b"PROPPATCH": self._proppatch,
            b"MKCOL": self._mkcol,
            b"PUT": self._put,
            b"DELETE": delete,
            b"COPY": self._copy_or_move,
            b"MOVE": self._copy_or_move,
            b"LOCK": locking.lock,
            b"UNLOCK": locking.unlock,
        }

    def mount(self, app: Application, url: str) -> None:
        """Serve the files of each user at `url`, which can contain `<user>`, for example `/files/<user>`."""

        async def serve(request: WebRequest, user: str = "", **_: str) -> bytes | None:
            return await self.respond(request, self.root(request, url, user))

        methods = [method.decode() for method in self._handlers if method != b"PUT"]
        limit = self._context.config.max_upload_bytes
        for rule in (f"{url}/", f"{url}/<path:path>"):
            app.route(
                rule,
                methods=methods,
                access="program",
                max_body_bytes=_MAX_XML_BYTES,
                error_body=error_body,
            )(serve)
            app.route(
                rule,
                methods=["PUT"],
                access="program",
                max_body_bytes=limit,
                streamed=True,
                error_body=error_body,
            )(serve)

    def is_own_name(self, request: WebRequest, user: str) -> bool:
        """Return whether a name in an address is the user's. Clients put there what the user logs in with."""
        name = request.login.name
        return user == name or self._context.cloud.mail.delivery.user_name(user) == name

    def root(self, request: WebRequest, url: str, user: str) -> Root:
        """Return the user's root at `url`, with `<user>` spelled like `user` if that is the user's name."""
        name = user if user and self.is_own_name(request, user) else request.login.name
        return Root(url.replace("<user>", quote(name, safe="@")))

    async def respond(self, request: WebRequest, root: Root) -> bytes | None:
        """Respond to a request for a file or folder below `root`. Raises WebError."""
        handler = self._handlers[request.method]
        return await self.call(request, root, root.path(request.path), handler)

    async def call(
        self, request: WebRequest, root: Root, path: Path, handler: Handler
    ) -> bytes | None:
        """Call a function that responds to a request for the file or folder at `path`. Raises WebError."""
        home = self._files.home(request.login.name)
        call = Call(request, root, path, home, IfHeader.parse(request.getHeader("if")))
        try:
            await call.check_if_header()
            return await handler(call)
        except (FilesError, UploadExpired) as error:
            raise web_error(error, root) from error

    def add_headers(self, request: WebRequest, entry: Entry) -> None:
        """Set the headers that describe a file or folder."""
        request.setHeader("etag", f'"{entry.etag}"')

    async def context(self, call: Call, query: PropertyQuery) -> Context:
        """Return what the requested properties of all entries need. `Describer` adds the rest."""
        user = call.request.login.name
        return Context(call.root, self._environment.now(), user, favourites=self._favourites(call))

    async def describer(self, call: Call, query: PropertyQuery) -> Describer:
        return Describer(call, self._properties, query, await self.context(call, query))

    def _favourites(self, call: Call) -> Favourites:
        return Favourites(self._files.tree(call.request.login.name))

    # Reading

    async def _options(self, call: Call) -> bytes:
        return options(call.request)

    async def _get(self, call: Call) -> bytes | None:
        entry = await call.entry()
        if entry.is_folder:
            check_conditions(call.request, entry)
            call.request.setHeader("content-type", "text/plain; charset=utf-8")
            return b"This is a folder. Open this address with a WebDAV client.\n"
        self.add_headers(call.request, entry)
        await send_content(call.request, call.home, entry, view=False)
        return None

    async def _propfind(self, call: Call) -> None:
        await propfind(call, await self.describer(call, parse_propfind(call.request)))

    # Changing

    async def _proppatch(self, call: Call) -> bytes:
        return await proppatch(call, self._properties, self._favourites(call))

    async def _copy_or_move(self, call: Call) -> bytes:
        target, entry = await (move if call.request.method == b"MOVE" else copy)(call)
        self.add_headers(call.request, entry)
        return call.respond(204 if target.existing else 201)

    async def _mkcol(self, call: Call) -> bytes:
        if call.request.data:
            raise WebError(415, "A folder is created without a body.")
        if not call.path:
            raise _not_allowed("The folder already exists.")
        target = await call.target(call.path)
        # Before rights and locks: clients create the folders of a path without looking whether they exist.
        if target.existing is not None:
            raise _not_allowed(sentence(NameTaken(target.existing)))
        check_conditions(call.request, None)
        await call.check_locks(call.path, changes_folder=True)
        times = Times.of(call.request)
        try:
            folder = await call.home.create_folder(
                target.folder.id, target.name, modified=times.modified, created=times.created
            )
        except NameTaken as error:
            raise _not_allowed(sentence(error)) from error
        self.add_headers(call.request, folder)
        times.confirm(call.request)
        return call.respond(201)

    async def _put(self, call: Call) -> bytes:
        request = call.request
        if request.getHeader("content-range") is not None:
            raise WebError(400, "Only whole files can be uploaded.")

        checksum = Checksum(request)
        # A small file is received first, so that everything has to be checked only once.
        content = await request.load_small(INLINE_BYTES)
        if content is not None:
            checksum.update(content)
            checksum.check()
            # The file or its locks can have changed while the content arrived.
            await call.check_if_header()
            return await self.store(
                call,
                lambda target, **options: call.home.create_file(
                    target.folder.id, target.name, content, **options
                ),
            )

        async def receive(target: Target, **options: Any) -> Entry:
            size_bytes = request.body.length or 0
            upload = await call.home.upload(
                target.folder.id, target.name, size_bytes=size_bytes, **options
            )
            is_finished = False
            try:
                async for piece in request.body:
                    checksum.update(piece)
                    await upload.write(piece)
                checksum.check()
                # Another client can have locked the file in the meantime.
                call.forget_locks()
                await call.check_locks(call.path, changes_folder=target.existing is None)
                entry = await upload.finish()
                is_finished = True
            finally:
                if not is_finished:
                    in_background(upload.abort())
            return entry

        return await self.store(call, receive)

    async def store(self, call: Call, create: Callable[..., Awaitable[Entry]]) -> bytes:
        """Create or replace the file at the path of the call, and respond.

        `create` is called with a `Target` and options of `Home.upload`, and returns the file.
        """
        request = call.request
        if not call.path:
            raise _not_allowed("A folder cannot be replaced by a file.")
        target, _ = await both(call.target(call.path), call.locks_for(call.path))
        existing = target.existing
        if existing is not None and existing.is_folder:
            raise _not_allowed("A folder cannot be replaced by a file.")
        check_conditions(request, existing)
        await call.check_locks(call.path, changes_folder=existing is None)
        times = Times.of(request)
        entry = await create(
            target,
            # With a condition, replace only the version for which it was checked.
            overwrite=not call.is_conditional,
            replace=existing.version if existing and call.is_conditional else None,
            modified=times.modified,
            created=times.created,
            checksum=Checksum(request).text,
        )
        self.add_headers(request, entry)
        times.confirm(request)
        return call.respond(204 if existing else 201)


def options(request: WebRequest) -> bytes:
    """Respond to OPTIONS: this server supports WebDAV."""
    request.setHeader("dav", "1, 2")
    request.setHeader("allow", _METHODS)
    # Otherwise Windows does not use WebDAV.
    request.setHeader("ms-author-via", "DAV")
    return b""


def _not_allowed(message: str) -> WebError:
    """Return the error for an impossible MKCOL or PUT, with the other methods (RFC 9110, 15.5.6)."""
    return WebError(405, message, {"allow": _METHODS.replace(" PUT,", "").replace(" MKCOL,", "")})
