"""The rights to a document, which follow from the rights to its file.

A *visitor* is whoever opens the document: a logged-in `User`, or the `Guest` of a public link.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from typing import Generic, NamedTuple, cast

from attrs import field, frozen
from msgspec.structs import replace

from penncloud.services.base.concurrency import gather
from penncloud.services.base.records import (
    Identity,
    ReadOnlyRow,
    Row,
)
from penncloud.services.base.rights import Checked, Edit, Level, Read, Right
from penncloud.services.files.documents.following import follow, wait_for_copy
from penncloud.services.files.documents.replica import NoSuchDocument
from penncloud.services.files.documents.rows import DOCUMENT_ROWS, HEAD
from penncloud.services.files.history import past
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.shares.links import NoSuchLink, open_link
from penncloud.services.files.tree.cells import is_id
from penncloud.services.files.tree.document_marks import MOVES, is_markdown
from penncloud.services.files.tree.entries import (
    VISITOR,
    Denied,
    Entry,
    Folder,
    Moment,
    NoSuchEntry,
    ReadOnly,
    if_exists,
)
from penncloud.services.files.tree.rows import FILES
from penncloud.services.identity.accounts import find_identity
from penncloud.services.identity.group_changes import GroupState
from penncloud.services.identity.rows import USER_ROWS


@frozen
class User:
    """A logged-in user who opens a document."""

    name: str

    async def identify(self, trees: Trees) -> Identity:
        return await find_identity(trees.table, self.name)

    async def find(self, trees: Trees, address: Address) -> tuple[Folder, Entry]:
        """Return a file and its folder as the user sees them. Raises FilesError."""
        folder, file = await Home(trees, self.name).find_address(address)
        if file.hides_view:
            raise Denied("download")
        return folder, file


@frozen
class Guest:
    """The visitor of a public link, with the entered password's hash. Comparisons ignore `name`."""

    token: str
    password_hash: str
    name: str = field(default="", eq=False)

    async def identify(self, _trees: Trees) -> Identity:
        return Identity(VISITOR + self.name)

    async def find(self, trees: Trees, address: Address) -> tuple[Folder, Entry]:
        """Return a file, and its folder with a path relative to the link's folder. Raises FilesError."""
        opened = await open_link(trees.storage, self.token)
        link = opened.link
        is_locked = link.password_hash not in ("", self.password_hash)
        if is_locked or link.can_upload or opened.owner != address.owner:
            raise NoSuchLink
        folder, file = await opened.tree.find_id(address.entry_id)
        ids = [*(each for each, _ in folder.path), file.id]
        if link.entry_id not in ids:
            raise NoSuchLink
        seen = replace(link.seen(file), is_read_only=not link.lets_edit(file))
        return Folder(folder.id, folder.path[ids.index(link.entry_id) + 1 :]), seen


Visitor = User | Guest


@frozen
class Document(Generic[Checked]):
    """A document that is opened for a visitor, with its file and folder as the visitor sees them."""

    id: str
    visitor: Visitor
    author: Identity
    address: Address
    folder: Folder
    file: Entry
    _row: Row

    @property
    def title(self) -> str:
        return document_title(self.file.name)

    @property
    def can_edit(self) -> bool:
        return self.file.can_change

    @property
    def row(self) -> ReadOnlyRow:
        return self._row

    def writable_row(self: Document[Edit]) -> Row:
        return self._row

    async def may_see(self, trees: Trees, moments: Sequence[Moment]) -> list[bool]:
        """Return for each moment whether the visitor may see what the file held then. A link has no past."""
        if isinstance(self.visitor, Guest):
            return [False] * len(moments)
        tree = trees.tree(self.address.owner, self.visitor.name)
        return await past.may_see(tree, self.address.entry_id, moments)

    async def present_moment(self, trees: Trees) -> Moment:
        tree = trees.tree(self.address.owner)
        folder, file = await tree.find_id(self.address.entry_id)
        return await past.present_moment(tree, folder, file.id)

    def require(self, level: type[Level]) -> Document[Level]:
        """Check the visitor's permission level, and return `self` typed with that level. Raises ReadOnly."""
        if level.right > (Right.EDIT if self.can_edit else Right.READ):
            raise ReadOnly
        return cast("Document[Level]", self)


def document_title(name: str) -> str:
    """Return a file's name without its Markdown extension. Other extensions are kept."""
    stem = name.rpartition(".")[0]
    return stem if is_markdown(name) and stem.strip() else name


async def open_by_id(trees: Trees, visitor: Visitor, document_id: str) -> Document[Read]:
    """Return a document, wherever its file is now. Raises FilesError."""
    row = DOCUMENT_ROWS.open(trees.table, document_id)
    head = await row.get(HEAD) if is_id(document_id) else None
    if head is None:
        raise NoSuchDocument
    address = head.address
    try:
        folder, file = await visitor.find(trees, address)
    except NoSuchEntry as error:
        head = await follow(trees, row)
        if head and head.address != address:
            return await open_by_id(trees, visitor, document_id)
        has_waited = head is not None and await wait_for_copy(trees, address)
        found = await if_exists(visitor.find(trees, address)) if has_waited else None
        if found is None:
            raise NoSuchDocument from error
        folder, file = found
    return Document(
        id=document_id,
        visitor=visitor,
        author=await visitor.identify(trees),
        address=address,
        folder=folder,
        file=file,
        row=row,
    )


class FileState(NamedTuple):
    """A file's ETag, and a `stamp` that changes whenever its name or anybody's access may have changed."""

    etag: str
    stamp: Hashable
    groups: tuple[GroupState, ...]  # on which the access depends


async def read_file_state(trees: Trees, address: Address) -> FileState:
    """Return a file's `FileState`, following a recent move to another owner. Raises NoSuchEntry."""
    tree = trees.tree(address.owner)
    try:
        folder, file = await tree.find_id(address.entry_id)
    except NoSuchEntry:
        if move := await tree.row.get(MOVES[address.entry_id]):
            return await read_file_state(trees, Address(move.owner, move.file_id))
        if not await wait_for_copy(trees, address):
            raise
        folder, file = await tree.find_id(address.entry_id)
    path = *folder.path, (file.id, file.name)
    stamps = await gather(trees.grants.stamp(FILES, address.owner, each) for each, _ in path)
    groups = tuple(group for stamp in stamps for group in stamp.groups)
    return FileState(file.etag, (address, path, *stamps), groups)


def watched_rows(trees: Trees, owner: str) -> tuple[bytes, ...]:
    """Return the rows to watch for changes of an owner's file, or of the rights to it."""
    return trees.grants.watched_row(FILES, owner), USER_ROWS.row(owner)
