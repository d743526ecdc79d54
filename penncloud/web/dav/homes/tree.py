"""The resource tree of a CalDAV or CardDAV *home*: a user's calendars or address books, and their objects."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import ClassVar, Final, Protocol, TypeVar

from attrs import define, frozen
from twisted.web.http import datetimeToString

from penncloud.services.base.blobs import is_lost, skipping_lost
from penncloud.services.base.concurrency import both
from penncloud.services.base.locks import Path
from penncloud.services.cloud import Cloud
from penncloud.services.collections.collections import (
    MAX_OBJECT_BYTES,
    BadCollection,
    BadObject,
    Changes,
    CollectionExists,
    Entry,
    Header,
    NoSuchCollection,
    ObjectTooLarge,
    UidTaken,
)
from penncloud.services.collections.store import AppProperties
from penncloud.services.identity.quotas import Usage
from penncloud.store.table import PAGE_CELLS, StorageFailed
from penncloud.web.core.errors import WebError, sentence
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.call import Call, respond
from penncloud.web.dav.core.changes import check_changes, new_collection
from penncloud.web.dav.core.errors import DavError
from penncloud.web.dav.core.resources import Resource, ResourceTree, Target
from penncloud.web.dav.core.xml import (
    OK,
    PROTECTED,
    PropertyChange,
    document,
    parse,
    property_changes,
    stored_element,
)
from penncloud.web.dav.homes.names import CAL, COMPLIANCE, asks_for_dead, href

# Some clients name all objects of a collection in one multiget.
MAX_REPORT_BYTES: Final = 4 * 1024 * 1024
QUOTA: Final = ("{DAV:}quota-available-bytes", "{DAV:}quota-used-bytes")
RESOURCE_TYPE: Final = "{DAV:}resourcetype"


class Stored(Protocol):
    """A calendar object or vCard, as the user may see it."""

    @property
    def name(self) -> str: ...
    @property
    def etag(self) -> str: ...
    @property
    def modified(self) -> float: ...
    @property
    def data(self) -> bytes: ...
    @property
    def header(self) -> Header | None: ...


class Folder(ABC):
    """A calendar or address book as a WebDAV collection, with the user's permissions on it.

    The service checks the rights.
    """

    key: str  # its name in addresses
    owner: str
    title: str
    token: str  # changes with its objects
    properties: Mapping[str, str]  # the dead ones
    may_write: bool  # its objects
    may_configure: bool  # has the privilege `write-properties`
    shows_details: bool = True  # not only busy times
    resource_type: str  # the element beside `collection`
    privileges: Sequence[str] = ()  # besides those to read and write
    source: Header | None = None  # of the object that this request copies or moves here
    page_size: int = PAGE_CELLS  # the `limit` of `changes` with which a listing is read

    @abstractmethod
    async def objects(self, names: Sequence[str]) -> Sequence[Stored]:
        """Return the objects with these names, skipping any that don't exist."""

    async def damaged_entry(self, name: str) -> Entry | None:
        """Return what is known about an object if it is damaged."""
        return None

    async def readable_objects(self, names: Sequence[str]) -> Sequence[Stored]:
        """Like `objects`, but skip a damaged object even if it is the only one."""
        with skipping_lost():
            return await self.objects(names)
        return ()

    @abstractmethod
    async def changes(self, token: str, limit: int) -> Changes:
        """Return the changes since a sync token. See `Collections.changes`."""

    @abstractmethod
    async def put(self, name: str, data: bytes, etag: str | None) -> Stored:
        """Store an object if its current ETag is `etag`.

        With "", only if it doesn't exist; with None, always.
        """

    @abstractmethod
    async def delete(self, name: str, etag: str | None) -> None: ...

    @abstractmethod
    async def change_properties(self, changes: Sequence[PropertyChange]) -> None: ...

    @abstractmethod
    async def remove(self) -> None:
        """Delete the collection with its objects."""


F = TypeVar("F", bound=Folder)


@define(kw_only=True)
class Node[F: Folder](Resource):
    """A resource in a home's tree: the home itself, a calendar or address book, or an object in it."""

    folder: F | None = None  # the collection itself, or that of the object
    size: int = 0
    stored: Stored | None = None  # not in listings, and not if it is damaged
    content: str | None = None  # as a report sends it
    is_altered: bool = False  # a client that has just stored it would read something else

    @staticmethod
    def of_folder(folder: F) -> Node[F]:
        return Node((folder.key,), True, folder.token, 0, folder.properties, folder=folder)

    @staticmethod
    def of_entry(folder: F, entry: Entry) -> Node[F]:
        path = folder.key, entry.name
        return Node(path, False, entry.etag, entry.modified, {}, folder=folder, size=entry.size)

    @staticmethod
    def of_object(folder: F, stored: Stored) -> Node[F]:
        node = Node.of_entry(
            folder, Entry(stored.name, stored.etag, len(stored.data), stored.modified)
        )
        node.stored = stored
        return node


class Home(ResourceTree[Node[F]]):
    """Base class of the CalDAV and CardDAV resource trees.

    Subclasses name their protocol's XML elements, and open the collections.
    """

    compliance = COMPLIANCE
    methods: ClassVar[Sequence[str]] = (
        *("OPTIONS", "GET", "HEAD", "PUT", "DELETE", "PROPFIND", "PROPPATCH"),
        *("REPORT", "MKCOL", "COPY", "MOVE"),
    )
    max_report_bytes = MAX_REPORT_BYTES
    not_found = NoSuchCollection
    errors = {NoSuchCollection: 404, CollectionExists: 405, BadCollection: 403}

    prefix: ClassVar[str]  # of the protocol's namespace
    collection_type: ClassVar[str]  # in `resourcetype`
    data_property: ClassVar[str]  # has the content of an object in reports
    invalid_data: ClassVar[str]  # the condition for an object that cannot be read
    media_type: ClassVar[str]
    # Live properties of collections that clients can change.
    settings: ClassVar[frozenset[str]]
    # The home, and the collections that are not stored. Their properties are in `app_properties`.
    virtual_paths: ClassVar[frozenset[Path]]
    max_sent_bytes: ClassVar[int] = MAX_OBJECT_BYTES

    def __init__(self, cloud: Cloud, request: WebRequest, root: Root) -> None:
        super().__init__(cloud, request, root)
        self.usage: Usage | None = None
        self.listed_names: frozenset[str] = frozenset()
        self._app_properties: Mapping[str, Mapping[str, str]] | None = None

    @abstractmethod
    def app_properties(self) -> AppProperties: ...

    @abstractmethod
    async def folders(self) -> Sequence[F]: ...

    @abstractmethod
    async def folder(self, key: str) -> F:
        """Open the collection with this key. Raises NoSuchCollection."""

    @abstractmethod
    async def create(self, key: str, settings: Sequence[PropertyChange]) -> None:
        """Create a collection with properties that `check_setting` has accepted."""

    def content(self, stored: Stored) -> bytes:
        """Return an object as GET sends it."""
        return stored.data

    def refusal(self, error: BadObject) -> DavError:
        """Return the error response for an object that the service rejects."""
        if isinstance(error, ObjectTooLarge):
            return self._too_large()
        return DavError(403, sentence(error), f"<{self.prefix}:{self.invalid_data}/>")

    def check_setting(self, change: PropertyChange, *, is_new: bool) -> str:
        """Return the WebDAV status for setting a property of a calendar or address book.

        `is_new` says whether the collection is being created.
        """
        return OK if change.name in self.settings or self.is_dead(change.name) else PROTECTED

    @classmethod
    def is_dead(cls, name: str) -> bool:
        """Return whether a property is dead (client-stored): it has a namespace and is not live.

        Names without a namespace are the service's own settings.
        """
        return name.startswith("{") and name not in cls.properties

    # Reading

    def expect_listing(self, names: frozenset[str], *, has_members: bool) -> None:
        self.listed_names = names

    async def _properties_at(self, path: Path) -> Mapping[str, str]:
        """Return the WebDAV properties that clients set on a path that is no calendar or address book.

        One read serves all such paths, and only a listing needs it.
        """
        names = self.listed_names
        is_needed = names & self.settings or asks_for_dead(names, self.properties)
        if self._app_properties is None and is_needed:
            self._app_properties = await self.app_properties().read()
        return (self._app_properties or {}).get(_place(path), {})

    async def lookup(self, path: Path) -> Node[F]:
        if not path:
            return Node(path, True, "", 0, {})
        if path in self.virtual_paths:  # Reading ahead saves `prepare` a round trip.
            folder, _ = await both(self.folder(path[0]), self._properties_at(path))
            return Node.of_folder(folder)
        folder = await self.folder(path[0])
        if len(path) == 1:
            return Node.of_folder(folder)
        if len(path) == 2 and (found := await self._find(folder, path[1])):
            return found
        raise NoSuchCollection("there is nothing at this address")

    async def _find(self, folder: F, name: str) -> Node[F] | None:
        """Return an object. A damaged one raises StorageFailed if the request needs its content."""
        try:
            found = await folder.objects([name])
        except StorageFailed as error:
            is_enough = is_lost(error) and self.request.method in (b"PUT", b"DELETE", b"PROPFIND")
            if is_enough and (entry := await folder.damaged_entry(name)):
                return Node.of_entry(folder, entry)
            raise
        return Node.of_object(folder, found[0]) if found else None

    async def target(self, path: Path) -> Target[Node[F]] | None:
        folder = None
        with suppress(NoSuchCollection):
            folder = await self.folder(path[0])
        if len(path) == 1:
            return Target(path, "", Node.of_folder(folder) if folder else None)
        if folder is None or len(path) > 2:
            return None
        return _Place(path, folder.key, await self._find(folder, path[1]), folder)

    async def members(
        self, collection: Node[F], cursor: str | None
    ) -> tuple[list[Node[F]], str | None]:
        folder = collection.folder
        if folder is None:
            return [Node.of_folder(each) for each in await self.folders()], None
        page = await folder.changes(cursor or "", folder.page_size)
        nodes = [Node.of_entry(folder, each) for each in page.entries if each.etag]
        return nodes, page.token if page.more else None

    async def prepare(
        self, resources: Sequence[Node[F]], names: frozenset[str]
    ) -> Sequence[Node[F]]:
        # Reports call this for each object, so waiting for nothing would add up.
        if len(resources) == 1 and not resources[0].is_collection:
            await self._read_usage(names)
        else:
            await both(self._read_usage(names), self._add_app_properties(resources))
        return resources

    async def _read_usage(self, names: frozenset[str]) -> None:
        if self.usage is None and not names.isdisjoint(QUOTA):
            self.usage = await self.cloud.space.added_to(await self.cloud.quotas.usage(self.user))

    async def _add_app_properties(self, resources: Sequence[Node[F]]) -> None:
        for each in resources:
            if each.path in self.virtual_paths:
                each.properties = await self._properties_at(each.path)

    async def hold_right(self, resource: Node[F]) -> None:
        folder = resource.folder
        if folder and folder.owner != self.user and not resource.is_collection:
            await self.request.rights.hold_part(folder.key, partial(self._confirm_readable, folder))

    async def _confirm_readable(self, opened: F) -> None:
        present = await self.folder(opened.key)
        if opened.shows_details and not present.shows_details:
            raise NoSuchCollection("only busy times are shared")

    def add_headers(self, resource: Node[F]) -> None:
        # RFC 4791, 5.3.4: without an ETag, the client reads the object again.
        if not resource.is_altered:
            super().add_headers(resource)

    async def read(self, resource: Node[F]) -> bytes:
        assert resource.stored is not None
        self.request.setHeader("content-type", f"{self.media_type}; charset=utf-8")
        self.request.setHeader("last-modified", datetimeToString(resource.modified))
        return self.content(resource.stored)

    # Changing

    async def write(
        self, target: Target[Node[F]], content: bytes | AsyncIterator[bytes], *, overwrite: bool
    ) -> Node[F]:
        if isinstance(target, _Place):
            self.request.rights.hold(partial(self._confirm_writable, target.folder.key))
        data = content if isinstance(content, bytes) else await self._receive(content)
        node = await self.put(target, data, overwrite=overwrite)
        node.is_altered = node.stored is None or self.content(node.stored) != data
        return node

    async def _confirm_writable(self, key: str) -> None:
        check_may_write(await self.folder(key))

    async def _receive(self, pieces: AsyncIterator[bytes]) -> bytes:
        if (self.request.body.length or 0) > self.max_sent_bytes:
            raise self._too_large()
        data = bytearray()
        async for piece in pieces:
            data += piece
            if len(data) > self.max_sent_bytes:
                raise self._too_large()
        return bytes(data)

    def _too_large(self) -> DavError:
        text = f"An object can have at most {MAX_OBJECT_BYTES:,} bytes."
        return DavError(403, text, f"<{self.prefix}:max-resource-size/>")

    async def put(self, target: Target[Node[F]], data: bytes, *, overwrite: bool) -> Node[F]:
        if not isinstance(target, _Place):
            raise WebError(403, "Objects can only be stored in a calendar or an address book.")
        folder: F = target.folder
        etag = None if overwrite else target.existing.etag if target.existing else ""
        check_may_write(folder)
        try:
            return Node.of_object(folder, await folder.put(target.name, data, etag))
        except UidTaken as error:
            other = href(self.root.href((folder.key, error.name), is_collection=False))
            element = f"{self.prefix}:no-uid-conflict"
            raise DavError(409, sentence(error), f"<{element}>{other}</{element}>") from error
        except BadObject as error:
            raise self.refusal(error) from error

    async def delete(self, resource: Node[F]) -> None:
        assert resource.folder is not None
        if resource.is_collection:
            await resource.folder.remove()
        else:
            check_may_write(resource.folder)
            etag = resource.etag if self.is_conditional else None
            await resource.folder.delete(resource.path[1], etag)

    async def copy(
        self, source: Node[F], target: Target[Node[F]], *, overwrite: bool, is_shallow: bool
    ) -> Node[F]:
        if source.stored is None:
            raise WebError(403, "Calendars and address books cannot be copied.")
        if isinstance(target, _Place):
            target.folder.source = source.stored.header
        return await self.put(target, source.stored.data, overwrite=overwrite)

    async def move(self, source: Node[F], target: Target[Node[F]], *, overwrite: bool) -> Node[F]:
        """Move an object to another collection. The copy is stored first, so a failure loses nothing."""
        if source.folder is None or source.stored is None or not isinstance(target, _Place):
            raise WebError(403, "Only objects can be moved, and only into a collection.")
        check_may_write(source.folder)
        self.prepare_move(source, target.folder)
        moved = await self.copy(source, target, overwrite=overwrite, is_shallow=False)
        await source.folder.delete(source.stored.name, source.etag)
        return moved

    def prepare_move(self, source: Node[F], destination: F) -> None:
        """Hook that runs before an event or contact moves to another collection, and may refuse it.

        Subclasses can also prepare the two collections for the move.
        """

    def check_property(self, resource: Node[F], change: PropertyChange) -> str:
        return self.check_setting(change, is_new=False) if resource.is_collection else PROTECTED

    async def change_properties(self, resource: Node[F], changes: Sequence[PropertyChange]) -> None:
        if resource.folder and resource.path not in self.virtual_paths:
            await resource.folder.change_properties(changes)
        elif changes:
            elements = {each.name: each.xml for each in changes}
            await self.app_properties().change(_place(resource.path), elements)


def _place(path: Path) -> str:
    return "/".join(("home", *path))


@frozen
class _Place(Target[Node[F]]):
    """The destination of a write of an event or contact, including its calendar or address book."""

    folder: F


def check_may_write(folder: Folder) -> None:
    if not folder.may_write:
        raise DavError(403, f"You can only read “{folder.title}”.", "<d:need-privileges/>")


async def make_collection(call: Call) -> bytes:
    """Handle MKCALENDAR (RFC 4791, 5.3.1) and MKCOL with properties (RFC 5689)."""
    home, is_mkcol = call.tree, call.request.method == b"MKCOL"
    assert isinstance(home, Home)
    body = parse(call.request)
    if body is not None and body.tag != ("{DAV:}mkcol" if is_mkcol else f"{CAL}mkcalendar"):
        raise WebError(415, "The body does not describe a new collection.")
    changes = [] if body is None else property_changes(body)
    target = await new_collection(call)
    if len(target.path) > 1:
        element = f"{home.prefix}:{home.collection_type.rpartition('}')[2]}-collection-location-ok"
        raise DavError(403, "A collection cannot be created in another one.", f"<{element}/>")
    types = [stored_element(x.xml) for x in changes if x.name == RESOURCE_TYPE and x.xml]
    if (is_mkcol or types) and not any(x.find(home.collection_type) is not None for x in types):
        text = "Only calendars and address books can be created, each in their home."
        raise DavError(403, text, "<d:valid-resourcetype/>")
    settings = [each for each in changes if each.name != RESOURCE_TYPE]
    is_valid, statuses = check_changes(settings, partial(home.check_setting, is_new=True))
    if not is_valid:
        call.request.setResponseCode(403)
        if is_mkcol:
            return document(call.request, "mkcol-response", statuses)
        return document(call.request, "mkcalendar-response", statuses, "cal")
    await home.create(target.name, settings)
    return respond(call.request, 201)
