"""WebDAV methods for the files of one user (RFC 4918, classes 1 and 2)."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from email.utils import parsedate_to_datetime
from typing import Any, Final
from uuid import UUID
from xml.etree.ElementTree import Element

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.services.blobs import UploadExpired
from penncloud.services.concurrency import both
from penncloud.services.files import (
    Changed,
    Entry,
    Files,
    FilesError,
    IntoItself,
    Item,
    NameTaken,
    NoSuchEntry,
    ReadOnly,
    SharedEntry,
    TooManyProperties,
)
from penncloud.services.files.locks import (
    MAX_TIMEOUT_S,
    Lock,
    Locked,
    NoSuchLock,
    Path,
    TooManyLocks,
    check_locks,
    is_below,
)
from penncloud.web.application import Application
from penncloud.web.context import WebContext
from penncloud.web.dav._addresses import Root
from penncloud.web.dav._call import Call, Target
from penncloud.web.dav._conditions import IfHeader, check_conditions
from penncloud.web.dav._properties import (
    LOCKDISCOVERY,
    MODIFIED,
    PROPERTIES,
    QUOTA_AVAILABLE,
    QUOTA_USED,
    Context,
    Property,
    Responses,
    active_lock,
    propstat,
)
from penncloud.web.dav._xml import (
    CONTENT_TYPE,
    DECLARATIONS,
    HEADER,
    PropertyQuery,
    Tag,
    escape,
    parse,
    parse_propfind,
    parse_proppatch,
    serialize,
)
from penncloud.web.errors import WebError, sentence
from penncloud.web.files import in_background, send_content, small_content
from penncloud.web.request import WebRequest

# Maximum body of all requests except PUT.
_MAX_XML_BYTES: Final = 128 * 1024
_MAX_OWNER_BYTES: Final = 2048
# Entries of a folder that are read at a time.
_PAGE_ENTRIES: Final = 500
_METHODS: Final = (
    "OPTIONS, GET, HEAD, PUT, DELETE, PROPFIND, PROPPATCH, MKCOL, COPY, MOVE, LOCK, UNLOCK"
)
_SECONDS: Final = re.compile(r"(?i)second-(\d{1,10})")
_UNIX_TIME: Final = re.compile(r"\d{1,11}(?:\.\d{1,9})?")
_CHECKSUM: Final = re.compile(r"(MD5|SHA1|SHA256):[0-9A-Fa-f]{32,64}")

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
        self._handlers: Mapping[bytes, Handler] = {
            b"OPTIONS": self._options,
            b"GET": self._get,
            b"HEAD": self._get,
            b"PROPFIND": self._propfind,
            b"PROPPATCH": self._proppatch,
            b"MKCOL": self._mkcol,
            b"PUT": self._put,
            b"DELETE": self._delete,
            b"COPY": self._copy_or_move,
            b"MOVE": self._copy_or_move,
            b"LOCK": self._lock,
            b"UNLOCK": self._unlock,
        }

    def mount(self, app: Application, url: str) -> None:
        """Serve the files of each user at `url`, which can contain `<user>`, for example `/files/<user>`."""

        async def serve(request: WebRequest, **_: str) -> bytes | None:
            return await self.respond(request, Root(url.replace("<user>", request.login.name)))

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
            raise _web_error(error, root) from error

    def add_headers(self, request: WebRequest, entry: Entry) -> None:
        """Set the headers that describe a file or folder."""
        request.setHeader("etag", f'"{entry.etag}"')

    async def context(self, call: Call, query: PropertyQuery) -> Context:
        """Return what the requested properties need besides the entries."""
        names = set(query.names)
        needs_locks = query.kind == "allprop" or LOCKDISCOVERY in names
        needs_usage = query.kind == "propname" or not names.isdisjoint(
            (QUOTA_AVAILABLE, QUOTA_USED)
        )
        user = call.request.login.name
        return Context(
            call.root,
            self._environment.now(),
            await call.locks_for(call.path) if needs_locks else (),
            await self._context.quotas.usage(user) if needs_usage else None,
        )

    # Reading

    async def _options(self, call: Call) -> bytes:
        return options(call.request)

    async def _get(self, call: Call) -> bytes | None:
        entry = await call.entry()
        check_conditions(call.request, entry)
        if entry.is_folder:
            call.request.setHeader("content-type", "text/plain; charset=utf-8")
            return b"This is a folder. Open this address with a WebDAV client.\n"
        self.add_headers(call.request, entry)
        await send_content(call.request, call.home, entry, view=False)
        return None

    async def _propfind(self, call: Call) -> None:
        request = call.request
        query = parse_propfind(request)
        depth = _depth(request, ("0", "1", "infinity"), "1")
        if depth == "infinity":
            raise DavError(
                403, "Folders can only be listed one at a time.", "<d:propfind-finite-depth/>"
            )
        entry = await call.entry()
        responses = Responses(self._properties, query, await self.context(call, query))
        start_multistatus(request)
        text = [f"{HEADER}<d:multistatus{DECLARATIONS}>\n", responses.response(entry, call.path)]
        cursor: str | None = None
        while depth == "1" and entry.is_folder:
            page = await call.home.list(entry.id, cursor, _PAGE_ENTRIES)
            text += [responses.response(each, (*call.path, each.name)) for each in page.entries]
            await request.send("".join(text).encode())
            text.clear()
            cursor = page.cursor
            if cursor is None:
                break
        text.append("</d:multistatus>\n")
        await request.send("".join(text).encode())
        request.finish()

    # Changing

    async def _proppatch(self, call: Call) -> bytes:
        changes = parse_proppatch(call.request)
        entry = await call.entry()
        check_conditions(call.request, entry)
        await call.check_locks(call.path)
        protected = {
            name for name, *_ in changes if name in self._properties and name not in MODIFIED
        }
        modified: float | None = None
        stored: dict[str, str | None] = {}
        for name, element, xml in changes:
            if name not in MODIFIED:
                stored[name] = None if element is None else xml
            elif element is None or (time := _parse_time(element)) is None:
                protected.add(name)
            else:
                modified = time
        names = dict.fromkeys(name for name, *_ in changes)
        accepted = [Tag.of(name).empty for name in names if name not in protected]
        refused = [Tag.of(name).empty for name in names if name in protected]
        if refused:
            # All changes are made, or none (RFC 4918, 9.2).
            detail = "<d:cannot-modify-protected-property/>"
            statuses = propstat(refused, "403 Forbidden", detail)
            if accepted:
                statuses += propstat(accepted, "424 Failed Dependency")
        else:
            await call.home.change(call.item(entry), modified=modified, properties=stored)
            statuses = propstat(accepted, "200 OK")
        start_multistatus(call.request)
        href = call.root.href(call.path, is_folder=entry.is_folder)
        return (
            f"{HEADER}<d:multistatus{DECLARATIONS}><d:response><d:href>{href}</d:href>"
            f"{statuses}</d:response></d:multistatus>\n"
        ).encode()

    async def _mkcol(self, call: Call) -> bytes:
        if call.request.data:
            raise WebError(415, "A folder is created without a body.")
        if not call.path:
            raise WebError(405, "The folder already exists.")
        target = await call.target(call.path)
        check_conditions(call.request, target.existing)
        await call.check_locks(call.path, changes_folder=True)
        try:
            folder = await call.home.create_folder(target.folder.id, target.name)
        except NameTaken as error:
            raise WebError(405, sentence(error)) from error
        self.add_headers(call.request, folder)
        return _empty(call.request, 201)

    async def _put(self, call: Call) -> bytes:
        request = call.request
        if request.getHeader("content-range") is not None:
            raise WebError(400, "Only whole files can be uploaded.")

        checksum = _Checksum.parse(request.getHeader("oc-checksum"))
        # A small file is received first, so that everything has to be checked only once.
        content = await small_content(request)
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
                locks = await (await call.home.locks(call.path)).all()
                is_new = target.existing is None
                check_locks(locks, call.if_header.tokens, call.path, changes_folder=is_new)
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
            raise WebError(405, "A folder cannot be replaced by a file.")
        target, _ = await both(call.target(call.path), call.locks_for(call.path))
        existing = target.existing
        if existing is not None and existing.is_folder:
            raise WebError(405, "A folder cannot be replaced by a file.")
        check_conditions(request, existing)
        await call.check_locks(call.path, changes_folder=existing is None)
        modified = _modified_header(request)
        entry = await create(
            target,
            # With a condition, replace only the version for which it was checked.
            overwrite=not call.is_conditional,
            replace=existing.version if existing and call.is_conditional else None,
            modified=modified,
            checksum=_Checksum.parse(request.getHeader("oc-checksum")).text,
        )
        self.add_headers(request, entry)
        if modified is not None:
            request.setHeader("x-oc-mtime", "accepted")
        return _empty(request, 204 if existing else 201)

    async def _delete(self, call: Call) -> bytes:
        entry = await self._movable(call)
        await call.check_locks(call.path, changes_folder=True, is_tree=True)
        (await call.home.delete([call.item(entry)])).single()
        await call.remove_locks(call.path)
        return _empty(call.request, 204)

    async def _movable(self, call: Call) -> Entry:
        """Return the entry, which is to be moved or deleted. Raises WebError."""
        if not call.path:
            raise WebError(403, "The root folder cannot be moved or deleted.")
        entry = await call.entry()
        check_conditions(call.request, entry)
        if entry.is_folder:
            _depth(call.request, ("infinity",), "infinity")
        return entry

    async def _copy_or_move(self, call: Call) -> bytes:
        request = call.request
        is_move = request.method == b"MOVE"
        destination = call.root.destination(request)
        overwrite = (request.getHeader("overwrite") or "T").strip().upper() != "F"
        if is_move:
            source = await self._movable(call)
        else:
            source = await call.entry()
            check_conditions(request, source)
        is_shallow = not is_move and _depth(request, ("0", "infinity"), "infinity") == "0"
        if destination == call.path or is_below(call.path, destination):
            raise WebError(403, "A folder cannot be replaced by itself or something in it.")
        if source.is_folder and is_below(destination, call.path) and not is_shallow:
            raise WebError(409, "A folder cannot be copied or moved into itself.")
        target = await call.target(destination)
        if target.existing and not overwrite:
            raise WebError(412, "The destination already exists.")
        await call.check_locks(destination, changes_folder=target.existing is None, is_tree=True)
        if is_move:
            await call.check_locks(call.path, changes_folder=True, is_tree=True)
            moved = await call.home.move(
                [call.item(source)], target.folder.id, target.name, overwrite=overwrite
            )
            self.add_headers(request, moved.single())
            await call.remove_locks(call.path)
        elif source.is_folder and is_shallow:
            if target.existing:
                (await call.home.delete([Item(target.folder.id, target.name)])).single()
            folder = await call.home.create_folder(target.folder.id, target.name)
            if source.properties:
                await call.home.change(
                    Item(folder.folder, folder.name), properties=source.properties
                )
        else:
            copy = await call.home.copy(
                call.item(source), target.folder.id, target.name, overwrite=overwrite
            )
            self.add_headers(request, copy)
        return _empty(request, 204 if target.existing else 201)

    # Locks

    async def _lock(self, call: Call) -> bytes:
        request = call.request
        timeout_s = _timeout_s(request)
        expires = self._environment.now() + timeout_s
        info = parse(request, "lockinfo")
        if info is None:
            lock = await self._refresh(call, expires)
            return _lock_response(request, lock, self._response_context(call))
        is_deep = _depth(request, ("0", "infinity"), "infinity") == "infinity"
        if info.find("{DAV:}locktype/{DAV:}write") is None:
            raise WebError(422, "Only write locks are supported.")
        is_exclusive = info.find("{DAV:}lockscope/{DAV:}exclusive") is not None
        if not is_exclusive and info.find("{DAV:}lockscope/{DAV:}shared") is None:
            raise WebError(422, "The scope of the lock is missing.")
        owner = info.find("{DAV:}owner")
        owner_xml = "" if owner is None else serialize(owner)
        if len(owner_xml.encode()) > _MAX_OWNER_BYTES:
            raise WebError(400, "The description of the owner is too long.")
        token = UUID(bytes=self._environment.entropy(16), version=4).urn
        target = await call.target(call.path) if call.path else None
        existing = await call.home.root() if target is None else target.existing
        check_conditions(request, existing)
        # Locking needs no other lock, except that on the folder to which a file is added.
        if existing is None:
            await call.check_locks(call.path, changes_folder=True)
        lock = Lock(token, call.path, is_exclusive, is_deep, owner_xml, expires)
        locks = await call.home.locks(call.path)
        await locks.add(lock)
        if existing is None and target is not None:
            # RFC 4918, 7.3: locking an unused name creates an empty file.
            try:
                upload = await call.home.upload(target.folder.id, target.name)
                await upload.finish()
            except (PennCloudError, UploadExpired):
                await locks.remove(call.path, token)
                raise
            request.setResponseCode(201)
        request.setHeader("lock-token", f"<{token}>")
        return _lock_response(request, lock, self._response_context(call))

    async def _refresh(self, call: Call, expires: float) -> Lock:
        await call.entry()
        if not call.if_header.tokens:
            raise WebError(400, "The lock token or the description of a new lock is missing.")
        try:
            locks = await call.home.locks(call.path)
            return await locks.refresh(call.path, call.if_header.tokens, expires)
        except NoSuchLock as error:
            raise WebError(412, sentence(error)) from error

    async def _unlock(self, call: Call) -> bytes:
        token = (call.request.getHeader("lock-token") or "").strip()
        if not (token.startswith("<") and token.endswith(">")):
            raise WebError(400, "The header Lock-Token is missing.")
        try:
            await (await call.home.locks(call.path)).remove(call.path, token[1:-1])
        except NoSuchLock as error:
            raise DavError(409, sentence(error), "<d:lock-token-matches-request-uri/>") from error
        return _empty(call.request, 204)

    def _response_context(self, call: Call) -> Context:
        return Context(call.root, self._environment.now())


@frozen
class _Checksum:
    """Checksum that a client sends with a file, for example "SHA1:0f32…"; "" if it sends none."""

    text: str
    _digest: Any

    @staticmethod
    def parse(header: str | None) -> _Checksum:
        match = _CHECKSUM.fullmatch((header or "").strip())
        return _Checksum(match[0], hashlib.new(match[1])) if match else _Checksum("", None)

    def update(self, data: bytes) -> None:
        if self._digest is not None:
            self._digest.update(data)

    def check(self) -> None:
        """Raise WebError if the data has another checksum."""
        expected = self.text.partition(":")[2].lower()
        if self._digest is not None and self._digest.hexdigest() != expected:
            raise WebError(400, "The file was damaged during the upload. Please try again.")


def options(request: WebRequest) -> bytes:
    """Respond to OPTIONS: this server supports WebDAV."""
    request.setHeader("dav", "1, 2")
    request.setHeader("allow", _METHODS)
    # Otherwise Windows does not use WebDAV.
    request.setHeader("ms-author-via", "DAV")
    return b""


class DavError(WebError):
    """Error with a condition that programs can read (RFC 4918, 16). `condition` is an XML element."""

    def __init__(self, status: int, message: str, condition: str) -> None:
        super().__init__(status, message)
        self.condition = condition


def error_body(request: WebRequest, error: WebError) -> bytes:
    """Return the body of an error response. Clients based on SabreDAV show the message."""
    request.setHeader("content-type", CONTENT_TYPE)
    condition = error.condition if isinstance(error, DavError) else ""
    return (
        f"{HEADER}<d:error{DECLARATIONS}>{condition}"
        f"<s:message>{escape(error.message)}</s:message></d:error>\n"
    ).encode()


def _web_error(error: PennCloudError, root: Root) -> WebError:
    message = sentence(error)
    match error:
        case Locked():
            href = escape(root.href(error.lock.path, is_folder=False))
            condition = f"<d:lock-token-submitted><d:href>{href}</d:href></d:lock-token-submitted>"
            return DavError(423, message, condition)
        case NoSuchEntry():
            return WebError(404, message)
        case Changed() | NameTaken():
            return WebError(412, message)
        case IntoItself() | UploadExpired():
            return WebError(409, message)
        case ReadOnly() | SharedEntry():
            return WebError(403, message)
        case TooManyLocks() | TooManyProperties():
            return WebError(507, message)
    return WebError(400, message)


def _empty(request: WebRequest, status: int) -> bytes:
    request.setResponseCode(status)
    return b""


def start_multistatus(request: WebRequest) -> None:
    request.setResponseCode(207, b"Multi-Status")
    request.setHeader("content-type", CONTENT_TYPE)


def _depth(request: WebRequest, allowed: Sequence[str], default: str) -> str:
    depth = (request.getHeader("depth") or default).strip().lower()
    if depth not in allowed:
        raise WebError(400, "The header Depth is invalid.")
    return depth


def _timeout_s(request: WebRequest) -> int:
    match = _SECONDS.match((request.getHeader("timeout") or "").strip())
    return min(max(int(match[1]), 1), MAX_TIMEOUT_S) if match else MAX_TIMEOUT_S


def _modified_header(request: WebRequest) -> float | None:
    """Return the time in X-OC-Mtime, with which sync clients keep the time of a file."""
    value = request.getHeader("x-oc-mtime")
    return float(value) if value is not None and _UNIX_TIME.fullmatch(value.strip()) else None


def _parse_time(element: Element) -> float | None:
    """Return the new value of getlastmodified: an HTTP date, or Unix seconds as Nextcloud's clients send."""
    text = "".join(element.itertext()).strip()
    if _UNIX_TIME.fullmatch(text):
        return float(text)
    try:
        seconds = parsedate_to_datetime(text).timestamp()
    except (ValueError, OverflowError):
        return None
    return max(0.0, seconds)


def _lock_response(request: WebRequest, lock: Lock, context: Context) -> bytes:
    request.setHeader("content-type", CONTENT_TYPE)
    return (
        f"{HEADER}<d:prop{DECLARATIONS}><d:lockdiscovery>{active_lock(lock, context)}"
        f"</d:lockdiscovery></d:prop>\n"
    ).encode()
