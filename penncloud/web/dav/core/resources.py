"""The interface that a feature implements to be served over WebDAV: a tree of collections and resources."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Callable, Hashable, Mapping, Sequence
from typing import Any, ClassVar, TypeVar

from attrs import define, field, frozen

from penncloud.services.base.locks import Lock, Locks, Path
from penncloud.services.cloud import Cloud
from penncloud.web.core.application import ErrorStatuses
from penncloud.web.core.request import WebRequest
from penncloud.web.dav.core.addresses import Root
from penncloud.web.dav.core.errors import METHODS
from penncloud.web.dav.core.xml import MAX_XML_BYTES, OK, PROTECTED, PropertyChange


@define
class Resource:
    """A snapshot of a WebDAV resource, such as a file or folder: its path, ETag and properties.

    A `ResourceTree` adds its own fields in a subclass.
    """

    path: Path
    is_collection: bool
    etag: str  # without quotes
    modified: float  # Unix seconds
    properties: Mapping[str, str]  # the dead ones: "{namespace}name" and the XML text
    share: Path = ()  # if it belongs to another user: the first name of `path`
    locks: Sequence[Lock] = field(default=(), init=False)  # the core adds them for listings
    is_unlocked: bool = False  # `prepare` has found that there are no locks to read
    likeness: Hashable = None  # see `Property.is_common`; None if it has dead properties


R = TypeVar("R", bound=Resource)


@frozen
class Target[R: Resource]:
    """The destination of a WebDAV write: its path, its parent's id, and any resource already there."""

    path: Path
    parent_id: str
    existing: R | None

    @property
    def name(self) -> str:
        return self.path[-1]


@frozen
class Property:
    """A live property: the server computes its value. All others are dead: clients set them with PROPPATCH.

    value: is called with a resource and its tree. Returns the content of the element as XML, or None if the
        resource does not have the property.
    in_allprop: clients that want all properties get it, too.
    needs_lock: it is a part of the resource, so a lock prevents changes of it.
    is_common: resources with equal `likeness` have the same value, so a listing computes it once for them.
    """

    value: Callable[[Any, Any], str | None]
    in_allprop: bool = True
    needs_lock: bool = True
    is_common: bool = False


def has_conditions(request: WebRequest) -> bool:
    names = (b"if-match", b"if-none-match", b"if-unmodified-since", b"if")
    return any(map(request.requestHeaders.hasHeader, names))


class ResourceTree[R: Resource](ABC):
    """The resources that a user sees below `root`, for one request.

    The core checks headers, conditions and locks before it calls a method, and the tree checks the user's
    rights. If `is_conditional`, a change has to fail unless its resource is still as it was read.
    """

    # Includes `properties.STANDARD` if the tree has locks.
    properties: ClassVar[Mapping[str, Property]]
    # The status for each error of the methods, and the error for a resource that does not exist.
    errors: ClassVar[ErrorStatuses]
    not_found: ClassVar[type[Exception]]
    # For the `DAV` header (RFC 4918, 10.1).
    compliance: ClassVar[str] = "1, 2"
    # For the `Allow` header. The core serves only these, so a tree implements only what they need.
    methods: ClassVar[Sequence[str]] = METHODS
    max_report_bytes: ClassVar[int] = MAX_XML_BYTES
    # A `RowCache` may keep the properties of a collection.
    is_cacheable: ClassVar[bool] = False
    # Resources that a listing writes in one step. With more than one, `hold_right` gets only the first.
    listed_together: ClassVar[int] = 1

    def __init__(self, cloud: Cloud, request: WebRequest, root: Root) -> None:
        self.cloud = cloud
        self.request = request
        self.root = root
        self.user = request.login.name

    @property
    def is_conditional(self) -> bool:
        """Whether the request has a precondition on the resource's state, such as an ETag."""
        return has_conditions(self.request)

    @abstractmethod
    async def lookup(self, path: Path) -> R:
        """Return the resource at a path. Raises `not_found`."""

    async def target(self, path: Path) -> Target[R] | None:
        """Return where to create a path other than the root, or None if its collection does not exist."""
        raise NotImplementedError

    def expect_listing(self, names: frozenset[str], *, has_members: bool) -> None:  # noqa: B027 - optional
        """Announce which properties will be listed, so that the next `lookup` can prefetch their data."""

    def forget(self) -> None:  # noqa: B027 - optional
        """Drop prefetched data, which may be stale by now."""

    @abstractmethod
    async def members(self, collection: R, cursor: str | None) -> tuple[Sequence[R], str | None]:
        """Return a page of a collection, and the cursor of the next one. Raises `not_found`."""

    async def locks(self, path: Path, *, is_new: bool = False) -> Locks:
        """Return the set of WebDAV locks that governs a path. Only its first segment matters.

        `is_new` says whether the path is about to be created.
        """
        raise NotImplementedError

    async def prepare(self, resources: Sequence[R], names: frozenset[str]) -> Sequence[R]:
        """Preload the data for computing the named properties. Return the resources that still exist."""
        return resources

    async def hold_right(self, resource: R) -> None:
        """Hook to keep rechecking the user's access to a resource while a listing sends it.

        A tree whose `members` checks access for each page does not need it.
        """
        return

    def add_headers(self, resource: R) -> None:
        """Set the headers that describe a resource which is read or was created."""
        self.request.setHeader("etag", f'"{resource.etag}"')

    async def read(self, resource: R) -> bytes | None:
        """Set the content type and return the content, or send the whole response and return None."""
        raise NotImplementedError

    async def write(
        self, target: Target[R], content: bytes | AsyncIterator[bytes], *, overwrite: bool
    ) -> R:
        """Store a resource's content.

        Without `overwrite`, it may replace only the version in `target.existing`.
        """
        raise NotImplementedError

    async def write_new(self, path: Path, content: bytes) -> R | None:
        """Create a resource directly, if the write itself can check that the path is free and unlocked.

        Otherwise return None; the core then does all checks and calls `write`.
        """
        return None

    async def create_collection(self, target: Target[R]) -> R:
        raise NotImplementedError

    async def delete(self, resource: R) -> None:
        raise NotImplementedError

    async def move(self, source: R, target: Target[R], *, overwrite: bool) -> R:
        raise NotImplementedError

    async def copy(self, source: R, target: Target[R], *, overwrite: bool, is_shallow: bool) -> R:
        """Copy a resource. `is_shallow`: it is a collection, and its members are left out."""
        raise NotImplementedError

    def check_property(self, resource: R, change: PropertyChange) -> str:
        """Return the status that a property change would get (RFC 4918, 9.2.1), without making it."""
        return PROTECTED if change.name in self.properties else OK

    async def change_properties(self, resource: R, changes: Sequence[PropertyChange]) -> None:
        """Set or remove a resource's WebDAV properties, in order. `check_property` has accepted them."""
        raise NotImplementedError
