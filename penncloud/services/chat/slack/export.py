"""Reads a Slack export, either as a zip file or unpacked.

    users.json
    channels.json, groups.json    public and private channels
    dms.json, mpims.json          direct conversations of two and of more
    NAME_OR_ID/YYYY-MM-DD.json    the messages of one day
    usergroups.json               groups of people
    __uploads/FILE_ID/NAME        a file, from slackdump or slack-advanced-exporter
    NAME_OR_ID/attachments/FILE_ID-NAME    a file, from slackdump's type `standard`
    teams/NAME/...                the same for each workspace of an organization

Each JSON file is an array. It is read item by item, so that its size does not decide the memory.
"""

from __future__ import annotations

import codecs
import json
import re
import unicodedata
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

from attrs import frozen

from penncloud.platform.text.decoding import find_codec
from penncloud.services.chat.slack.content import Json, object_at, objects_at, text_at, texts_at
from penncloud.services.formats.archives import Directory, File, Trees
from penncloud.services.formats.compression import peek
from penncloud.services.formats.sources import PIECE_BYTES, Skipped, SourceError, Unreadable

MAX_FILE_BYTES: Final = 1024**3
MAX_ITEM_CHARS: Final = 4 * 1024**2
MAX_LISTED: Final = 500_000  # people, and conversations

Kind = Literal["public", "private", "direct"]
# If two conversations claim one folder, the first gets it. So private messages stay private.
_LISTS: Final[dict[str, Kind]] = {
    "dms.json": "direct",
    "mpims.json": "direct",
    "groups.json": "private",
    "channels.json": "public",
}
_USER_LISTS: Final = ("users.json", "org_users.json")
_GROUP_LIST: Final = "usergroups.json"
_NOT_IMPORTED: Final = {
    "canvases.json": "canvases",
    "lists.json": "lists",
    "huddle_transcripts.json": "transcripts of huddles",
    "file_conversations.json": "comments on canvases",
    "__avatars": "photos of people",
}
_EMPTY_LIST_BYTES: Final = 8
_MAX_OUTER_FOLDERS: Final = 3
_SPACE: Final = re.compile(r"\s*")
_TIMESTAMP: Final = re.compile(r"([0-9]{1,10})(?:\.([0-9]{1,6})[0-9]*)?")
# A float would round a timestamp.
_DECODER: Final = json.JSONDecoder(strict=False, parse_float=str)


@frozen
class SlackUser:
    id: str
    handle: str
    name: str
    address: str
    is_bot: bool
    is_guest: bool = False  # and not deactivated


@frozen
class Conversation:
    """A channel or direct conversation. `pins` has who pinned each message, by its `microseconds`."""

    id: str
    created: str
    name: str
    kind: Kind
    topic: str
    creator: str
    members: tuple[str, ...]
    is_archived: bool
    pins: Mapping[int, str]
    days: tuple[File, ...]


def microseconds(timestamp: str) -> int:
    """Convert a Slack `ts`, which is also a message's id, to Unix microseconds; 0 if it is invalid."""
    found = _TIMESTAMP.fullmatch(timestamp.strip())
    return int(found[1] + (found[2] or "").ljust(6, "0")) if found else 0


class Export:
    """The people, conversations, files and group names in a Slack export. `skipped` lists the rest.

    Raises SourceError if a list cannot be read: without it, messages would get the wrong readers.
    """

    def __init__(self, path: Path) -> None:
        self.name = path.name
        self._trees = Trees()
        self.users: dict[str, SlackUser] = {}
        self.conversations: list[Conversation] = []
        self.files: dict[str, File] = {}  # by Slack's ids, like `users` and `groups`
        self.groups: dict[str, str] = {}
        self._path = path.resolve()
        self.skipped = self._trees.skipped
        try:
            root = _find_root(self._open(path))
            teams = root.directories.get("teams", Directory("")).directories.values()
            for workspace in [root, *filter(_has_lists, teams)]:
                self._read_workspace(workspace)
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        self._trees.close()

    def _open(self, path: Path) -> Directory:
        try:
            found = self._trees.open(path)
            if isinstance(found, Directory):
                return found
            if not peek(found.read(), 2)[0].startswith(b"PK"):
                raise SourceError(f"{path}: this is not a zip file or a directory")
        except OSError as error:
            raise SourceError(f"{path}: {error.strerror}") from error
        root = self._trees.open_zip(found)
        if self.skipped:
            raise SourceError(f"{path}: {self.skipped[0].problem}")
        return root

    def _read_workspace(self, root: Directory) -> None:
        for name in _USER_LISTS:
            users = map(_user, _read_list(root, name))
            self.users |= {user.id: user for user in users if user.id}
        folders = {_folder_key(name): each for name, each in root.directories.items()}
        for name, kind in _LISTS.items():
            for item in _read_list(root, name):
                keys = (_folder_key(text_at(item, key)) for key in ("id", "name"))
                folder = next((folders.pop(key) for key in keys if key in folders), None)
                self.conversations.append(_conversation(item, kind, _days(folder)))
        for folder in folders.values():
            if _days(folder):
                self._leave_out(folder, "no list of the export has this channel")
        self._find_files(root)
        try:
            for item in _read_list(root, _GROUP_LIST):
                self.groups[text_at(item, "id")] = text_at(item, "handle", "name")
        except SourceError:
            self._leave_out(root.files[_GROUP_LIST], "it is not a list of groups")
        for name, what in _NOT_IMPORTED.items():
            file = root.files.get(name)
            if found := (
                file if file and file.size > _EMPTY_LIST_BYTES else root.directories.get(name)
            ):
                self._leave_out(found, f"{what} are not imported")

    def _find_files(self, root: Directory) -> None:
        nothing = Directory("")
        for file_id, folder in root.directories.get("__uploads", nothing).directories.items():
            # The Finder adds hidden files.
            if files := sorted(folder.files.values(), key=lambda x: (x.name[0] == ".", -x.size)):
                self._add_file(file_id, files[0])
        for folder in (root, *root.directories.values()):
            for name, file in folder.directories.get("attachments", nothing).files.items():
                if found := re.match(r"F[0-9A-Z]+(?=-)", name):
                    self._add_file(found[0], file)

    def _add_file(self, file_id: str, file: File) -> None:
        # Otherwise, an unpacked export could publish any file of this machine.
        if file.is_on_disk and not Path(file.position).resolve().is_relative_to(self._path):
            self._leave_out(file, "it is a link to a file outside the export")
        else:
            self.files[file_id] = file

    def _leave_out(self, entry: File | Directory, problem: str) -> None:
        self.skipped.append(Skipped(entry.position, problem, is_failure=False))


def _has_lists(directory: Directory) -> bool:
    return any(name in directory.files for name in _LISTS)


def _find_root(top: Directory) -> Directory:
    """Return the directory with the lists. An export that was packed again has folders around it."""
    level = [top]
    for _ in range(_MAX_OUTER_FOLDERS + 1):
        found = list(filter(_has_lists, level))
        if len(found) > 1:
            raise SourceError(f"{top.position} has several exports; import one after the other")
        if found:
            return found[0]
        level = [inner for each in level for inner in each.directories.values()]
    raise SourceError(f"{top.position} is not an export of Slack: it has no channels.json")


def _folder_key(name: str) -> str:
    """Normalize a folder name, to undo the changes that unzip programs make to names."""
    with suppress(UnicodeError):
        name = name.encode("cp437").decode()
    return unicodedata.normalize("NFC", name).lower()


def _days(folder: Directory | None) -> tuple[File, ...]:
    files = sorted(folder.files.values(), key=lambda file: file.name) if folder else ()
    return tuple(file for file in files if re.fullmatch(r"[0-9].*\.json", file.name))


def _user(item: Json) -> SlackUser:
    profile, handle = object_at(item, "profile"), text_at(item, "name")
    name = text_at(profile, "real_name") or text_at(item, "real_name")
    user_id = text_at(item, "id")
    return SlackUser(
        id=user_id,
        handle=handle,
        name=name or text_at(profile, "display_name") or handle or user_id,
        address=text_at(profile, "email"),
        is_bot=item.get("is_bot") is True or user_id == "USLACKBOT",
        is_guest=True in (item.get("is_restricted"), item.get("is_ultra_restricted"))
        and not item.get("deleted"),
    )


def _conversation(item: Json, kind: Kind, days: tuple[File, ...]) -> Conversation:
    # Other programs that export Slack put all conversations into one list.
    if item.get("is_im") or item.get("is_mpim"):
        kind = "direct"
    elif kind == "public" and item.get("is_private"):
        kind = "private"
    topic, purpose = (text_at(object_at(item, key), "value") for key in ("topic", "purpose"))
    return Conversation(
        id=text_at(item, "id", "name"),
        created=text_at(item, "created"),
        name=text_at(item, "name", "id"),
        kind=kind,
        topic=topic or purpose,
        creator=text_at(item, "creator"),
        members=tuple(texts_at(item, "members")),
        is_archived=item.get("is_archived") is True,
        pins={microseconds(text_at(x, "id")): text_at(x, "user") for x in objects_at(item, "pins")},
        days=days,
    )


def _read_list(root: Directory, name: str) -> Iterator[Json]:
    if file := root.files.get(name):
        try:
            for count, item in enumerate(read_items(file), 1):
                if count > MAX_LISTED:
                    raise Unreadable(f"it has more than {MAX_LISTED:,} entries")
                yield item
        except Unreadable as error:
            raise SourceError(f"{file.position}: {error}") from error


def read_items(file: File) -> Iterator[Json]:
    """Yield the objects in the array of a file. Raises Unreadable where it is damaged."""
    if file.size > MAX_FILE_BYTES:
        raise Unreadable(f"the file has more than {MAX_FILE_BYTES // 1024**3} GiB")
    start, pieces = peek(file.read(), PIECE_BYTES)
    text = _Text(codecs.iterdecode(pieces, find_codec(start, is_cut=True), "replace"))
    text.take("\ufeff")
    if text.take("null") and text.is_at_end():
        return
    if not text.take("["):
        raise text.damaged("a list in JSON does not begin")
    while not text.take("]"):
        yield text.take_object()
        text.take(",")
    if not text.is_at_end():
        raise text.damaged("more text follows the list")


def readable_items(file: File) -> Iterator[Json]:
    """Like `read_items`, but stop quietly at damaged data. The pass that copies the messages reports it."""
    with suppress(Unreadable):
        yield from read_items(file)


class _Text:
    """A streaming text buffer that holds only part of a file in memory."""

    def __init__(self, pieces: Iterator[str]) -> None:
        self._pieces = pieces
        self._buffer = ""
        self._position = 0
        self._line = 1  # at the start of the buffer

    def _read_more(self) -> bool:
        piece = next(self._pieces, "")
        self._line += self._buffer.count("\n", 0, self._position)
        self._buffer, self._position = self._buffer[self._position :] + piece, 0
        return bool(piece)

    def is_at_end(self) -> bool:
        """Skip spaces, and return whether nothing follows."""
        while True:
            self._position = _SPACE.match(self._buffer, self._position).end()  # type: ignore[union-attr]
            if self._position < len(self._buffer):
                return False
            if not self._read_more():
                return True

    def take(self, expected: str) -> bool:
        is_next = not self.is_at_end() and self._buffer.startswith(expected, self._position)
        self._position += len(expected) * is_next
        return is_next

    def take_object(self) -> Json:
        if self.is_at_end():
            raise self.damaged("the file ends within the list")
        if self._buffer[self._position] != "{":
            raise self.damaged("an entry is not an object")
        while True:
            try:
                item: Json
                item, self._position = _DECODER.raw_decode(self._buffer, self._position)
                return item
            except (ValueError, RecursionError) as error:
                is_too_long = len(self._buffer) - self._position > MAX_ITEM_CHARS
                if is_too_long or not self._read_more():
                    problem = "damaged or too large" if is_too_long else "not valid JSON"
                    raise self.damaged(f"an entry is {problem}") from error

    def damaged(self, problem: str) -> Unreadable:
        line = self._line + self._buffer.count("\n", 0, self._position)
        return Unreadable(f"line {line}: {problem}")
