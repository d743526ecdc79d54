"""Reads and saves plain text files. A save that would overwrite an unseen change goes to a copy instead."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from typing import Final, Literal

from attrs import frozen

from penncloud.platform.environment import Environment
from penncloud.platform.i18n import Size, account_name, tr, translate, trc
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.files.contents.text_formats import NotEditable, StoredText
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.latest import codec_in_editors, with_edits
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.tree.entries import (
    Changed,
    Denied,
    Entry,
    NameTaken,
    NoSuchEntry,
    ReadOnly,
    clean_new_name,
    if_exists,
    numbered_name,
)
from penncloud.services.files.writing.locked_files import FileLocked
from penncloud.services.identity.accounts import get_account
from penncloud.services.identity.rows import is_guest

MAX_NOTE_BYTES: Final = 1_000_000
_ATTEMPTS: Final = 3

# "conflict": the file has been changed, and the text is in a copy. "recreated": the file was gone.
Outcome = Literal["saved", "conflict", "recreated"]


@frozen
class Note:
    entry: Entry
    content: StoredText


@frozen
class SavedNote:
    """The result of saving a text: the file that has it now, which can be a copy, and the outcome."""

    entry: Entry
    outcome: Outcome


@frozen
class Notes:
    """The text files that `user` sees in `home`. The methods raise the errors of `Home`, and NotEditable."""

    _environment: Environment
    _home: Home
    _user: str
    _guards_versions: bool = False  # see `NewFile`

    async def locate(self, path: str) -> tuple[str, str]:
        """Return the id of the folder and the name for a path such as /Thesis/notes.md."""
        *folders, name = path.strip("/").split("/")
        slot = await self._home.slot([*folders, name])
        return slot.folder.id, name

    async def create(self, folder_id: str, name: str) -> Entry:
        """Create an empty file. A name without an extension gets that of Markdown."""
        name = name.strip()
        stem, dot, last = name.rpartition(".")
        # Not the last part of "Meeting 12.3.2026", "Dr. Hopper", "3.Mai" or "1.会议".
        follows_number = stem.rpartition(" ")[2].isdigit()
        is_word = not last.isascii() or (follows_number and last.istitle() and len(last) > 2)
        has_extension = dot and last.isalnum() and not last.isdigit() and not is_word
        name = name if has_extension or not name else f"{name}.md"
        return await self._home.create_file(folder_id, name, b"")

    async def open(self, folder_id: str, name: str, codec: str = "") -> Note:
        entry = await self._home.find(folder_id, name)
        if entry is None:
            raise NoSuchEntry(tr("“{name}” does not exist", name=name))
        if entry.hides_view:
            raise Denied("download")
        entry = await with_edits(self._home, entry)
        return Note(entry, await self._decode(entry, codec))

    async def save(
        self,
        folder_id: str,
        name: str,
        text: str,
        etag: str,
        *,
        as_utf8: bool = False,
        codec: str = "",
    ) -> SavedNote:
        """Save a text that is based on the content `etag`, or "" for a new file. A retry is harmless.

        `codec` is that of the existing file. The default is that of the editors, or else the detected one.

        Raises NotInCharset, unless `as_utf8` allows to change the charset.
        """
        for _ in range(_ATTEMPTS - 1):
            # The file was written, or only renamed, after it was read.
            with suppress(Changed, NameTaken):
                return await self._save(folder_id, name, text, etag, as_utf8, codec=codec)
            self._home.own.forget()
        return await self._save(folder_id, name, text, etag, as_utf8, codec=codec)

    async def _save(
        self, folder_id: str, name: str, text: str, etag: str, as_utf8: bool, *, codec: str
    ) -> SavedNote:
        home = self._home
        entry, old = await home.find(folder_id, name), StoredText()
        if entry is None:
            name = clean_new_name(name)
        elif entry.is_read_only:
            raise ReadOnly
        is_unchanged = entry is not None and entry.etag == etag
        try:
            old = old if entry is None else await self._decode(entry, codec)
        except NotEditable:
            if is_unchanged or not etag:
                raise
        encode = (old.in_utf8() if as_utf8 else old).encode
        content = await self._environment.run_in_thread(encode, text)
        check_size(len(content))
        if entry is None:
            created = await home.create_file(folder_id, name, content)
            return SavedNote(created, "recreated" if etag else "saved")
        if await self._has_content(entry, content):
            return SavedNote(entry, "saved")
        if is_unchanged:
            with suppress(FileLocked):
                saved = await home.create_file(
                    folder_id,
                    name,
                    content,
                    replace=entry.version,
                    guards_version=self._guards_versions,
                )
                return SavedNote(saved, "saved")
        user = tr("Guest") if is_guest(self._user) else self._user
        remark = trc("in the name of a file", "version of {user}", user=account_name(user))
        copy_name = numbered_name(name, translate(remark))
        copy = await home.find(folder_id, copy_name)
        if copy is None or not await self._has_content(copy, content):
            copy = await home.create_file(folder_id, copy_name, content, keep_both=True)
        return SavedNote(copy, "conflict")

    async def _decode(self, entry: Entry, codec: str) -> StoredText:
        if entry.is_folder:
            raise NotEditable(tr("“{name}” is a folder", name=entry.name))
        check_size(entry.size)
        content = await self._read(entry)
        stored = await self._environment.run_in_thread(StoredText.decode, content, codec)
        if codec or stored.codec.startswith("utf-"):
            return stored
        if chosen := await codec_in_editors(self._home, entry):
            return await self._environment.run_in_thread(StoredText.decode, content, chosen)
        return stored

    async def _has_content(self, entry: Entry, content: bytes) -> bool:
        is_candidate = not entry.is_folder and entry.size == len(content)
        return is_candidate and await self._read(entry) == content

    async def _read(self, entry: Entry) -> bytes:
        return b"".join([piece async for piece in self._home.read(entry)])


@frozen
class NoteAdministration:
    """An administrator's access to the text files of any user. Raises also the errors of `get_account`."""

    _trees: Trees
    _audit: AuditLog

    async def open(self, user: str, path: str, *, actor: str) -> Note:
        notes = await self._notes(user)
        note = await notes.open(*await notes.locate(path))
        await self._audit.record(actor, "read text file", user)
        return note

    async def save(
        self,
        user: str,
        path: str,
        text: str,
        etag: str | None,
        *,
        as_utf8: bool,
        actor: str,
        choose_codec: Callable[[StoredText], str] = lambda _: "",
    ) -> SavedNote:
        """Save a text file like `Notes.save`. Without `etag`, the text replaces the current content.

        `choose_codec` gets that content, and returns its codec or "".
        """
        notes = await self._notes(user)
        place = await notes.locate(path)
        try:
            present = await if_exists(notes.open(*place))
        except NotEditable:
            if etag is None:
                raise
            present = None  # The text is saved as a copy.
        if etag is None:
            etag = present.entry.etag if present else ""
        codec = choose_codec(present.content) if present else ""
        saved = await notes.save(*place, text, etag, as_utf8=as_utf8, codec=codec)
        await self._audit.record(actor, "save text file", user)
        return saved

    async def _notes(self, user: str) -> Notes:
        await get_account(self._trees.table, user)
        # The user counts as the author, but has not seen what is replaced.
        return Notes(self._trees.environment, Home(self._trees, user), user, guards_versions=True)


def check_size(size_bytes: int) -> None:
    if size_bytes > MAX_NOTE_BYTES:
        raise NotEditable(
            tr("only text files of up to {size} can be edited here", size=Size(MAX_NOTE_BYTES))
        )
