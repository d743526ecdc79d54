"""WebDAV access to public links. Visitors have the same permissions as on the link's page.

At `/public.php/webdav`, the token of the link is the username. At `/public.php/dav/files/TOKEN`, the username
has no meaning. The password is that of the link.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.base.locks import Path
from penncloud.services.base.rights import Edit, Read
from penncloud.services.cloud import Cloud
from penncloud.services.files.home.latest import with_edits
from penncloud.services.files.shares.links import NoSuchLink, OpenLink
from penncloud.services.files.tree.entries import Denied, Entry, NameTaken, NoSuchEntry, if_exists
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.links.limits import LinkPasswords
from penncloud.services.identity.logins.sessions import Session
from penncloud.store.table import PAGE_CELLS
from penncloud.web.core.application import Application
from penncloud.web.core.context import WebContext
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.call import run
from penncloud.web.dav.core.changes import is_small
from penncloud.web.dav.core.errors import error_body, not_allowed
from penncloud.web.dav.core.resources import Property, ResourceTree, Target
from penncloud.web.dav.core.server import HANDLERS
from penncloud.web.dav.files.metadata import Checksum, Times
from penncloud.web.dav.files.properties import PROPERTIES, File
from penncloud.web.dav.files.tree import DavFiles
from penncloud.web.files import aborted_on_error, send_content

_OLD_URL: Final = "/public.php/webdav"
_URL: Final = "/public.php/dav/files"
_CHALLENGE: Final = {"www-authenticate": 'Basic realm="PennCloud link", charset="UTF-8"'}
_PROPERTIES: Final[Mapping[str, Property]] = {
    **PROPERTIES,
    "{DAV:}supportedlock": Property(lambda *_: ""),
}


class _LinkFiles(ResourceTree[File]):
    """The file or folder of a link. A link that only accepts files looks like an empty folder."""

    properties = _PROPERTIES
    errors = {NoSuchLink: 404, **DavFiles.errors}
    not_found = NoSuchEntry
    compliance = "1"
    methods = ("OPTIONS", "GET", "HEAD", "PROPFIND", "PUT", "MKCOL")

    def __init__(
        self, cloud: Cloud, request: WebRequest, root: Root, opened: OpenLink[Read]
    ) -> None:
        super().__init__(cloud, request, root)
        self._link, self._top = opened.link, opened.entry
        self._opened, self._tree = opened, opened.tree
        if self._link.can_upload:
            self._top = Entry(self._top.id, self._top.name, "folder", self._link.created)

    async def lookup(self, path: Path) -> File:
        if not path or (not self._top.is_folder and path == (self._top.name,)):
            return self._file(path, self._top)
        if self._link.can_upload:
            raise NoSuchEntry("this link only accepts files")
        _, entry = await self._tree.walk(path, self._top.id)
        return self._file(path, await self._tree.with_size(entry or self._top))

    async def members(
        self, collection: File, cursor: str | None
    ) -> tuple[Sequence[File], str | None]:
        if self._link.can_upload:
            return (), None
        page = await self._tree.list(collection.entry.id, cursor, PAGE_CELLS)
        return [self._file((*collection.path, x.name), x) for x in page.entries], page.cursor

    async def read(self, resource: File) -> None:
        entry = await with_edits(self._tree, resource.entry)
        await send_content(self.request, self._tree, entry, view=False)

    async def target(self, path: Path) -> Target[File] | None:
        self._opened.require(Edit)
        parent = await if_exists(self.lookup(path[:-1]))
        if parent is None or not parent.is_collection:
            return None
        return Target(path, parent.entry.id, await if_exists(self.lookup(path)))

    async def write(
        self, target: Target[File], content: bytes | AsyncIterator[bytes], *, overwrite: bool
    ) -> File:
        if target.existing is not None:
            raise Denied("change")
        checksum, times = Checksum(self.request.getHeader("oc-checksum")), Times.of(self.request)
        upload = await Uploads(self._opened.require(Edit).tree).start(
            target.parent_id,
            target.name,
            size_bytes=self.request.body.length or 0,
            # A refusal would tell the visitor which names exist.
            keep_both=self._link.can_upload,
            modified=times.modified,
            created=times.created,
            checksum=checksum.text,
        )
        with aborted_on_error(upload):
            async for piece in stream_of(content) if isinstance(content, bytes) else content:
                checksum.update(piece)
                await upload.write(piece)
            checksum.check()
            await upload.scan()
            await self.cloud.files.confirm_link(self._link)
            if not (await self._tree.folder(target.parent_id)).is_within(self._top.id):
                raise NoSuchEntry("this folder has been moved")
            entry = await upload.finish()
        times.confirm(self.request)
        return self._file(target.path, entry)

    async def create_collection(self, target: Target[File]) -> File:
        if self._link.can_upload:
            raise WebError(403, "This link accepts files, but no folders.")
        try:
            folder = await Editor(self._opened.require(Edit).tree).create_folder(
                target.parent_id, target.name
            )
        except NameTaken as error:
            raise not_allowed(sentence(error), self.methods) from error
        return self._file(target.path, folder)

    def _file(self, path: Path, entry: Entry) -> File:
        # What the owner's programs have noted on a file is not for visitors.
        return File.at(path, replace(self._link.seen(entry), properties={}))


async def _as_visitor(_: WebRequest) -> Session:
    """Return an anonymous session. Its uploads share one limit with those of all visitors."""
    return Session(name="")


def mount_public(app: Application, context: WebContext) -> None:
    cloud = context.cloud
    passwords = LinkPasswords(cloud)

    async def open_link(request: WebRequest, token: str) -> OpenLink[Read]:
        name, password = request.sent_credentials or ("", "")
        if not token and not name:
            raise WebError(401, "Send the token of the link as the username.", _CHALLENGE)
        opened = await cloud.files.open_link(token or name)
        # Programs first try without a password, which does not count as a wrong one.
        if opened.link.password_hash and not (
            password and await passwords.verify(opened.link, password, request.client_address)
        ):
            raise WebError(401, "The password of the link is missing or incorrect.", _CHALLENGE)
        request.rights.hold(partial(cloud.files.confirm_link, opened.link))
        return opened

    async def serve(request: WebRequest, token: str = "", **_: str) -> bytes | None:
        root = Root(f"{_URL}/{token}" if token else _OLD_URL)
        tree = _LinkFiles(cloud, request, root, await open_link(request, token))
        if request.method == b"PUT" and is_small(request):
            await request.load()
        return await run(HANDLERS[request.method.decode()], tree, root.path(request.path))

    route = partial(
        app.route,
        access="program",
        log_in=_as_visitor,
        checks_login=True,
        error_body=error_body,
        errors=_LinkFiles.errors,
    )
    limit = context.config.max_upload_bytes
    for url in (_OLD_URL, f"{_URL}/<token>"):
        for rule in (url, f"{url}/"):
            route(rule, methods=["OPTIONS", "GET", "PROPFIND"])(serve)
        below = f"{url}/<path:path>"
        route(below, methods=["OPTIONS", "GET", "PROPFIND", "MKCOL"])(serve)
        route(below, methods=["PUT"], streamed=True, max_body_bytes=limit)(serve)
    app.set_error_body("/public.php", error_body)
