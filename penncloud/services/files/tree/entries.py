"""Files and folders, the rules for their names, and the errors of this service.

The messages of the errors are shown to users.
"""

from __future__ import annotations

import hashlib
import re
import unicodedata
from collections.abc import Awaitable
from typing import Final, Literal, NamedTuple

import msgspec
from attrs import frozen

from penncloud.platform.cache import memoized
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import Number, tr
from penncloud.platform.stored import Stored, keep_unknown, unknown_fields
from penncloud.services.base.blobs import BlobRef
from penncloud.services.base.records import UNKNOWN, Identity
from penncloud.services.base.rights import NotAllowed

# Id of the folder that contains everything else.
ROOT: Final = "root"
# In the id `SHARED:ID` of a folder that a user sees through a share, see `home.places`.
SEPARATOR: Final = ":"
# The actor who uses a link. No user has this name.
VISITOR: Final = Identity("*")
MAX_PROPERTIES_BYTES: Final = 16 * 1024
MAX_NAME_BYTES: Final = 255
# The property of WebDAV that marks a favourite.
FAVOURITE: Final = "{http://owncloud.org/ns}favorite"
# The end of the id of a team folder. Other ids are hexadecimal.
_TEAM: Final = "team"
# The categories Cc and Cs of Unicode.
_CONTROLS: Final = re.compile("[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
# Direction overrides could display "gpj.exe" as "exe.jpg".
_DIRECTION_OVERRIDES: Final = re.compile("[\u202a-\u202e\u2066-\u2069]")

# What a share can deny.
Use = Literal["add", "change", "delete", "download"]
EDITS: Final[tuple[Use, ...]] = ("add", "change", "delete")
Kind = Literal["folder", "file"]
_DENIALS: Final = {
    "add": tr("this is shared with you without permission to add files"),
    "change": tr("this is shared with you without permission to change files"),
    "delete": tr("this is shared with you without permission to delete files"),
    "download": tr("this is shared with you without permission to download files"),
}
_ONLY_TO_VIEW: Final = tr("this is shared with you as view-only")
_ONLY_THE_OWNER: Final = tr("only the owner of this file can delete its versions")


class Moment(Stored, frozen=True, array_like=True):
    """Where a file was when it last had some content. That decides who may see it, see `history.past`."""

    ids: tuple[str, ...]  # of the folders above the file, and then its own
    version: int  # of the owner's row
    owner: Identity = UNKNOWN  # "" in the owner's own row

    @staticmethod
    def at(folder: Folder, file_id: str, version: int) -> Moment:
        return Moment((*folder.ids, file_id), version)

    @staticmethod
    def for_owner(file_id: str, owner: Identity = UNKNOWN) -> Moment:
        """Return a moment that precedes all shares."""
        return Moment((file_id,), 0, owner)


class Backup(Stored, frozen=True):
    """Marks a file as the backup that a program made of the file `file_id` while saving it, see `aside`."""

    file_id: str
    replaced: float  # Unix seconds
    moment: Moment | None = None


class Renaming(Stored, frozen=True):
    """The previous name of a file in the same folder, and who changed it."""

    name: str
    actor: Identity
    time: float  # Unix seconds


class Entry(Stored, frozen=True, omit_defaults=True, gc=False):
    """A file or folder as it was read.

    `id` never changes. `folder` is the id of the folder that contains the entry. `version` changes with the
    content, the name, the folder and the properties.
    """

    id: str
    name: str
    kind: Kind
    modified: float  # Unix seconds
    size: int = 0  # of a folder: total size of all files below it
    blob: BlobRef = BlobRef("", 0, 1)
    folder: str = ""
    version: int = 0
    checksum: str = ""  # of the content, as the client sent it, for example "SHA1:0f32…"
    has_versions: bool = False  # earlier contents are kept, see `versions`
    properties: dict[str, str] = {}  # of WebDAV: "{namespace}name" and the XML text
    tree_version: int = 0  # of a folder: changes with everything below it
    owner: str = ""  # user who shares it, if it is a shared file or folder in somebody else's root
    is_read_only: bool = False  # shared with the user who sees it, who may not change it
    created: float | None = None  # Unix seconds; None if unknown
    uploaded: float | None = None  # when the content of a file was stored; None likewise
    backup: Backup | None = None
    renamed: Renaming | None = None  # it may have been a step of saving, see `saving`
    awaits_folder: bool = False  # restored while its folder was deleted, or created for that
    author: Identity = UNKNOWN  # who stored the content of a file; "" if unknown
    denied: tuple[str, ...] = ()  # the values of `Use` that its share or link excludes
    note: str = ""  # of its share, if it has an `owner`
    hides_view: bool = False  # its download is denied, and the user's name for it has another type
    is_typed: bool = False  # The content was written by the file's document.
    is_restored: bool = False  # The content was a version, which may have had another author.
    is_own_team: bool = False  # the team folder of a group to which the user who sees it belongs

    @property
    def is_folder(self) -> bool:
        return self.kind == "folder"

    @property
    def is_team_folder(self) -> bool:
        return is_team_folder_id(self.id)

    @property
    def is_in_team_folder(self) -> bool:
        """Whether the entry is a team folder of the user who sees it, or lies in one."""
        return self.is_team_folder or is_team_folder_id(self.folder.partition(":")[0])

    @property
    def is_own_file(self) -> bool:
        """Whether this is a real file, not a folder or a reference to a file that another owner shares."""
        return self.kind == "file" and not self.owner

    @property
    def etag(self) -> str:
        """The ETag, which identifies a file's content, or the state of a folder and everything below it."""
        if not self.is_folder:
            return self.blob.id
        # Sync clients read the rights to the files of a folder only when its ETag has changed.
        etag = f"{self.id}-{self.tree_version}" + ("-r" if self.is_read_only else "")
        return "-".join((etag, *self.denied))

    @property
    def can_change(self) -> bool:
        return not self.is_read_only and "change" not in self.denied

    @property
    def can_download(self) -> bool:
        return "download" not in self.denied


def with_unknown_of(source: Entry | None, file: Entry) -> Entry:
    """Carry over to a re-saved file the stored fields of `source` that this server version does not know.

    Only top-level fields are copied, because the file's blob and last save are new.
    """
    if source is None or not unknown_fields(source):
        return file
    return keep_unknown(
        msgspec.structs.replace(source, blob=file.blob, backup=None, renamed=None), file
    )


class FileVersion(Stored, frozen=True, omit_defaults=True):
    """An earlier content of a file."""

    modified: float  # Unix seconds
    replaced: float  # when the next content was stored
    size: int
    blob: BlobRef
    checksum: str = ""
    author: Identity = UNKNOWN  # see `Entry`
    is_typed: bool = False  # likewise
    is_restored: bool = False  # likewise
    folders: tuple[str, ...] = ()  # the ids of those above the file when it was replaced
    moment: Moment | None = None  # if the file had lost this content before it became a version
    # These are not stored. They are equal unless the cell has been restored from a backup.
    number: int = 0
    cell_version: int = 0

    def moment_in(self, file_id: str) -> Moment:
        """Return the last moment at which the file had this content."""
        return self.moment or Moment((*self.folders, file_id), self.number)

    def of(self, entry: Entry) -> Entry:
        """Return the file's entry as it was with this version's content."""
        return msgspec.structs.replace(
            entry,
            modified=self.modified,
            size=self.size,
            blob=self.blob,
            checksum=self.checksum,
            author=self.author,
            is_typed=self.is_typed,
            is_restored=self.is_restored,
        )


class Destination(Stored, frozen=True, omit_defaults=True):
    """The future owner of a file ("" if unknown), and the space that replacing a file can free."""

    owner: str = ""
    replaced_bytes: int = 0


@frozen
class Folder:
    """An existing folder. `path` has the id and name of each folder from the root (exclusive) to this one."""

    id: str
    path: tuple[tuple[str, str], ...]

    @property
    def depth(self) -> int:
        """Number of folders from the root to this one. The root has depth 0."""
        return len(self.path)

    @property
    def names(self) -> tuple[str, ...]:
        return tuple(name for _, name in self.path)

    @property
    def ids(self) -> tuple[str, ...]:
        return tuple(folder_id for folder_id, _ in self.path)

    def subfolder(self, entry: Entry) -> Folder:
        return Folder(entry.id, (*self.path, (entry.id, entry.name)))

    def is_within(self, folder_id: str) -> bool:
        """Return whether this is the folder with the given id or below it."""
        return folder_id == ROOT or folder_id in self.ids


class Location(NamedTuple):
    """Where an entry is stored."""

    folder_id: str
    kind: Kind
    name: str


@frozen
class Item:
    """An entry to change. If `version` is given, the entry is changed only if it has this version.

    With `accepts_own`, it can also have a later one, if the acting user has made all changes since.
    """

    folder: str
    name: str
    version: int | None = None
    accepts_own: bool = False


class FilesError(PennCloudError):
    """Base class of all errors of this service."""


class BadName(FilesError):
    """The name is not allowed for files and folders."""


class NoSuchEntry(FilesError):
    """The file or folder does not exist, or has been deleted."""


class TooDeep(FilesError):
    """Folders are nested too deeply."""


class IntoItself(FilesError):
    """A folder cannot be moved or copied into itself or a folder below it."""

    def __init__(self, entry: Entry) -> None:
        super().__init__(tr("“{name}” cannot be placed inside itself", name=entry.name))


class TooManyProperties(FilesError):
    """The properties of an entry have more than `MAX_PROPERTIES_BYTES`."""

    def __init__(self) -> None:
        super().__init__(f"properties can have at most {MAX_PROPERTIES_BYTES} bytes")


class SharedEntry(FilesError):
    """A shared file or folder has to stay in the root of the user with whom it is shared."""

    def __init__(self, entry: Entry, *, is_replaced: bool = False) -> None:
        super().__init__(
            tr("“{name}” is shared with you and cannot be replaced", name=entry.name)
            if is_replaced
            else tr("“{name}” is shared with you and cannot be put into a folder", name=entry.name)
        )


class TeamFolderStays(SharedEntry):
    """A team folder cannot be removed from the root of one user."""

    def __init__(self, entry: Entry) -> None:
        FilesError.__init__(
            self,
            tr(
                "“{name}” is the team folder of {group} and cannot be deleted",
                name=entry.name,
                group=entry.owner,
            ),
        )


class ReadOnly(FilesError, NotAllowed):
    """The user may read the shared file or folder, but not change it. Pages report it as a FilesError."""

    def __init__(self, text: str = _ONLY_TO_VIEW) -> None:
        super().__init__(text)


class Denied(ReadOnly):
    """The share or link does not permit this action, such as downloading or deleting."""

    def __init__(self, use: Use) -> None:
        super().__init__(_DENIALS[use])


class NotOwner(ReadOnly):
    """The user may change something of another owner, but not delete it forever."""

    def __init__(self, text: str = _ONLY_THE_OWNER) -> None:
        super().__init__(text)


class NameTaken(FilesError):
    """The folder already contains `entry`, which has the same name."""

    def __init__(self, entry: Entry) -> None:
        super().__init__(tr("“{name}” already exists here", name=entry.name))
        self.entry = entry


class Changed(FilesError):
    """The entry's version is not the one that the caller expected. `entry` is the current entry."""

    def __init__(self, entry: Entry) -> None:
        super().__init__(tr("“{name}” has been changed in the meantime", name=entry.name))
        self.entry = entry


class AlreadyStored(FilesError):
    """An upload with this id has been finished before and created `entry`."""

    def __init__(self, entry: Entry) -> None:
        super().__init__(tr("“{name}” has already been uploaded", name=entry.name))
        self.entry = entry


async def if_exists[T](lookup: Awaitable[T]) -> T | None:
    """Return the result of a lookup, or None if it raises NoSuchEntry."""
    try:
        return await lookup
    except NoSuchEntry:
        return None


def team_folder_id(group: str) -> str:
    """Return the id of a group's team folder. It is derived from the group, so it needs no read."""
    return hashlib.sha256(f"team folder {group}".encode()).hexdigest()[:20] + _TEAM


def is_team_folder_id(entry_id: str) -> bool:
    return entry_id.endswith(_TEAM)


@memoized(512)  # A request checks each name of its path several times.
def clean_name(text: str) -> str:
    """Return the name in Unicode normalization form C, or raise BadName.

    macOS sends decomposed names; normalization makes equal-looking names equal.
    """
    name = unicodedata.normalize("NFC", text)
    if not name:
        raise BadName(tr("a name cannot be empty"))
    if name in {".", ".."}:
        raise BadName(tr("“{name}” is not allowed as a name", name=name))
    if "/" in name:
        raise BadName(tr("a name cannot contain “/”"))
    if _CONTROLS.search(name):
        raise BadName(tr("a name cannot contain control characters"))
    if _DIRECTION_OVERRIDES.search(name):
        raise BadName(tr("a name cannot contain characters that change the text direction"))
    if len(name.encode()) > MAX_NAME_BYTES:
        raise BadName(tr("a name can have at most {limit} bytes", limit=Number(MAX_NAME_BYTES)))
    return name


def clean_new_name(text: str) -> str:
    """Like `clean_name`, for a name that somebody gives. Existing entries can have a name of only spaces."""
    if text.isspace():
        raise BadName(tr("a name cannot consist only of spaces"))
    return clean_name(text)


def storable_name(text: str) -> str:
    """Return a similar name that `clean_name` accepts. A shortened one keeps its extension."""
    name = _DIRECTION_OVERRIDES.sub("", _CONTROLS.sub("_", text.replace("/", "_")))
    name = unicodedata.normalize("NFC", name)
    if len(name.encode()) > MAX_NAME_BYTES:
        return numbered_name(name, hashlib.sha256(name.encode()).hexdigest()[:6])
    return f"_{name}" if name.strip() == "" or name in {".", ".."} else name


def numbered_name(name: str, number: int | str, kind: Kind = "file") -> str:
    """Return `report (2).pdf` for `report.pdf` and 2. Shorten the stem if the result is too long."""
    stem, dot, extension = name.rpartition(".")
    if kind == "folder" or not stem or len(extension) > 16:
        stem, dot, extension = name, "", ""
    suffix = f" ({number}){dot}{extension}"
    max_stem_bytes = MAX_NAME_BYTES - len(suffix.encode())
    return stem.encode()[:max_stem_bytes].decode(errors="ignore") + suffix


def share_of(entry: Entry) -> str:
    """Return the id of the share through which a user sees a file or folder, or "" for their own."""
    if entry.owner:
        return entry.id.partition(SEPARATOR)[0]
    return entry.folder.rpartition(SEPARATOR)[0]


def is_shared(entry: Entry) -> bool:
    """Return whether a file or folder that a user sees belongs to another owner, who has shared it."""
    return bool(entry.owner) or SEPARATOR in entry.folder


def stored_id(seen_id: str) -> str:
    """Return an id as it is in the tree of its owner, without the share through which a user sees it."""
    return seen_id.rpartition(SEPARATOR)[2]
