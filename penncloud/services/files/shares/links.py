"""Public links to files and folders: how they are stored and opened. See `identity.links` for their rules.

A link is a cell of its owner. The row `link/TOKEN` and the index of all links only help to find it.
"""

from __future__ import annotations

from typing import Annotated, Final, Generic, Self, cast

import msgspec
from attrs import frozen

from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import both
from penncloud.services.base.records import (
    MARK,
    TEXT,
    RowKind,
    json_of,
)
from penncloud.services.base.rights import Checked, Level, Read, Right
from penncloud.services.base.strictness import BOTH, EITHER
from penncloud.services.files.tree.entries import VISITOR, Denied, Entry, FilesError, NoSuchEntry
from penncloud.services.files.tree.rows import FILE_ROWS, POINTER_ROWS
from penncloud.services.files.tree.tree import Storage, Tree
from penncloud.services.formats import base64url
from penncloud.services.formats.media_types import is_pdf
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.links.kinds import LinkKind
from penncloud.services.identity.links.link import Linked, PublicLink
from penncloud.services.sheets.spreadsheets import kind_of
from penncloud.services.word.word_files import is_word_file
from penncloud.store.table import Table


class NoSuchLink(FilesError):
    """The link does not exist, has expired, leads to something deleted, or is paused or suspended."""

    def __init__(self) -> None:
        super().__init__(tr("this link does not exist or has expired"))


class Link(PublicLink, frozen=True):
    """A public link to a file or folder.

    `can_upload`: visitors can add files to the folder, but neither see nor change its contents.
    `can_add`: they see the folder, and can add files to it.
    `can_edit`: they can change text files in the editor.
    `can_edit_xlsx`: they can also change xlsx files, which the makers of earlier links have not allowed.
    `can_edit_docx`, `can_edit_pdf`: the same for Word files and PDF files.

    `token` is not stored. `creator` is set only in a team folder.
    """

    entry_id: str
    can_upload: Annotated[bool, EITHER] = False
    can_add: Annotated[bool, BOTH] = False
    hides_download: Annotated[bool, EITHER] = False
    note: str = ""  # for visitors
    label: str = ""  # for the owner
    can_edit: Annotated[bool, BOTH] = False
    can_edit_xlsx: Annotated[bool, BOTH] = False
    can_edit_docx: Annotated[bool, BOTH] = False
    can_edit_pdf: Annotated[bool, BOTH] = False

    @property
    def accepts_files(self) -> bool:
        return self.can_upload or self.can_add

    def lets_edit(self, file: Entry) -> bool:
        if is_pdf(file.name):
            # The previous release leaves `can_edit_pdf` set when it switches editing off.
            return self.can_edit and self.can_edit_pdf
        if is_word_file(file.name):
            return self.can_edit_docx
        return self.can_edit_xlsx if kind_of(file.name) == "xlsx" else self.can_edit

    def seen(self, entry: Entry) -> Entry:
        """Return a file or folder as this link's visitors get it: marked if downloading is forbidden."""
        return msgspec.structs.replace(entry, denied=("download",) if self.hides_download else ())

    def shows_files(self, now: float) -> bool:
        """Return whether the link's own settings let visitors read what it leads to."""
        return not (self.can_upload or self.is_paused or self.has_expired(now))

    def has_same_use(self, other: Self) -> bool:
        return self.can_upload == other.can_upload

    def consistent(self) -> Link:
        """Return the link without the rights that its other settings exclude."""
        can_edit = self.can_edit and not self.can_upload
        return msgspec.structs.replace(
            self,
            can_add=self.can_add and not self.can_upload,
            can_edit=can_edit,
            can_edit_xlsx=self.can_edit_xlsx and can_edit,
            can_edit_docx=self.can_edit_docx and can_edit,
            can_edit_pdf=self.can_edit_pdf and can_edit,
        )

    def linked(self, owner: str, path: str | None = None) -> Linked[Link]:
        return Linked(owner, self.entry_id, self, path)


LINKS: Final = FILE_ROWS.columns(
    "link/TOKEN",
    json_of(Link, stored=lambda link: msgspec.structs.replace(link, token="")),
    "a public link",
    complete=lambda link, token, _: msgspec.structs.replace(link, token=token),
)
OWNER: Final = POINTER_ROWS.column("owner", TEXT, "the owner whose row has the link")
LINK_INDEX: Final = RowKind("link-index", "The public links of all owners.")
FILE_LINK: Final = LinkKind(
    name="file",
    url="/s/{token}",
    id="{token}",
    key="{token}",
    index=LINK_INDEX,
    entries=LINK_INDEX.columns("POSITION", MARK, "the owner and the token of a link"),
    new_token=lambda entropy: base64url.encode(entropy(16)),
    is_offered=lambda group: group.has_folder,
    limits_since=None,
)


@frozen
class OpenLink(Generic[Checked]):
    """A valid link and the file or folder to which it leads, in the tree of its owner."""

    link: Link
    tree: Tree[Checked]
    entry: Entry

    @property
    def owner(self) -> str:
        return self.tree.user

    def require(self, level: type[Level]) -> OpenLink[Level]:
        """Raise Denied unless visitors have this right. For them, editing means only adding files."""
        if level.right > (Right.EDIT if self.link.accepts_files else Right.READ):
            raise Denied("add")
        return cast("OpenLink[Level]", self)


async def open_link(storage: Storage, token: str) -> OpenLink[Read]:
    """Return the file or folder that the link with this token leads to. Raises NoSuchLink."""
    table = storage.table
    owner = await find_link_owner(table, token)
    tree: Tree[Read] = Tree(storage, owner, VISITOR)
    link, holder = await both(tree.row.get(LINKS[token]), find_owner(table, owner))
    if link is None or await FILE_LINK.state(table, holder, link, tree.now()) != "active":
        raise NoSuchLink
    try:
        _, entry = await tree.find_id(link.entry_id)
    except NoSuchEntry as error:
        raise NoSuchLink from error
    return OpenLink(link, tree, await tree.with_size(entry))


async def find_link_owner(table: Table, token: str) -> str:
    """Look up which user or group owns the public link with this token. Raises NoSuchLink."""
    if token.isascii() and len(token) == 22:
        owner = await POINTER_ROWS.open(table, token).get(OWNER)
        if owner is not None:
            return owner
    raise NoSuchLink
