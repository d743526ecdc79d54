"""Stores the content that a tab sends. No save overwrites a content that its tab has not seen.

- A save replaces the file only if that still has the content on which the save is based, and nobody else
  has locked it. Otherwise it becomes a conflict copy, or a version if the visitor may not create files. The
  later saves of that session go the same way.
- Contents are compared by their SHA-256, so a move to another owner or an identical upload is no conflict.
- The session's record is written with the content. So a repeated or late save has no effect, and a tab that
  has missed a response can send its next save.
- A save that has lost something is refused until the user accepts that loss. Its tab keeps it meanwhile.
- What the user has deleted is removed from the package before a save is stored anywhere.
- The replaced content becomes a version, unless it is the session's own and the new one has lost nothing.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Unpack

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import translate, trc
from penncloud.platform.scheduling.long_bytes import stream_of
from penncloud.services.base.blobs import BlobRef, BlobWriter
from penncloud.services.base.locks import Locks
from penncloud.services.base.records import Slot
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.documents.access import Document, User
from penncloud.services.files.documents.saving import continues_stretch, read_content
from penncloud.services.files.history.versions import add_typed_version
from penncloud.services.files.tree.cells import if_unchanged
from penncloud.services.files.tree.entries import Entry, FilesError, if_exists, numbered_name
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.word.rows import Damage, Session, sessions_of
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import (
    FileOptions,
    NewFile,
    Uploads,
    find_uploaded,
    scanner_for,
    upload_whole,
)
from penncloud.services.word.findings import Loss
from penncloud.services.word.word_files import WordFiles
from penncloud.store.table import SubOperation


class WouldLose(FilesError):
    """A save lacks something that its user has not deleted. `loss_id` is for `Save.accepted_loss`."""

    def __init__(self, losses: Sequence[Loss], loss_id: str) -> None:
        super().__init__(" ".join(translate(each.sentence) for each in losses))
        self.loss_id = loss_id


@frozen
class Save:
    """A whole Word file as a tab sends it. The tab chooses the ids at random, and counts `sequence` up."""

    tab_id: str
    session_id: str
    sequence: int
    base: str  # the digest of the last content that the tab has loaded, or knows to be saved
    content: bytes
    deleted_letters: int | None = None  # at most, since `base`; None if the tab has not counted
    restored_characters: int = 0  # of tracked changes, see `services.word.authorship`
    accepted_loss: str = ""


def _upload_id(key: str, session: Session) -> str:
    return f"{key}{session.sequence}"


async def find_copy(tree: Tree[Read], key: str, session: Session) -> Entry | None:
    """Return the conflict copy with a session's last save, unless it has been deleted or changed."""
    uploaded = await find_uploaded(tree, _upload_id(key, session))
    found = await if_exists(tree.find_id(uploaded.id)) if uploaded else None
    return found[1] if uploaded and found and found[1].etag == uploaded.etag else None


async def digest_of(tree: Tree[Read], content: bytes) -> str:
    return await tree.environment.run_in_thread(lambda: hashlib.sha256(content).hexdigest())


@frozen(kw_only=True)
class Saver:
    """Makes one attempt to store a save. `confirm` raises an error if the visitor has lost the right."""

    _document: Document[Edit]
    _tree: Tree[Edit]
    _locks: Locks  # of the file's owner
    _word_files: WordFiles
    _client: str  # see `Renderer.render`
    _confirm: Callable[[], Awaitable[object]]
    _save: Save
    _content: bytes  # of the save, after `WordFiles.clean`
    _key: str  # of the session's record

    async def run(self, *, is_locked: bool) -> tuple[Session, str]:
        """Store the save. `is_locked` tells whether somebody else has the file's lock.

        Return the session's record, and the file's ETag if the save is known to be its content, or "".

        Raises Conflict, Changed or NoSuchEntry if the caller has to try again; and WouldLose,
        QuotaExceeded, and the errors of `WordFiles` and of a virus scan.
        """
        tree, save = self._tree, self._save
        # The file is read first. Otherwise it could have a save that the record does not show yet.
        _, file = await tree.find_id(self._document.address.entry_id)
        slot = await sessions_of(tree).find(self._key)
        last = slot.value if slot else None
        if last is not None and last.sequence >= save.sequence:
            return last, ""
        digest = await digest_of(tree, self._content)
        damage = last.damage if last else None
        session = Session(save.sequence, digest, "saved", tree.now(), damage=damage)
        old = await read_content(tree, file)
        old_digest = await digest_of(tree, old)
        if digest == old_digest:
            await tree.mutate([if_unchanged(file), *self._record(slot, session)])
            return session, file.etag
        had_conflict = last is not None and last.outcome != "saved"
        base = last.digest if last else save.base
        if is_locked or had_conflict or old_digest != base:
            return await self._store_conflict(file, slot, session), ""
        return await self._replace(file, old, slot, session)

    async def _replace(
        self, file: Entry, old: bytes, slot: Slot[Session] | None, session: Session
    ) -> tuple[Session, str]:
        last = slot.value if slot else None
        now = session.saved_at
        is_same_stretch = last is not None and continues_stretch(
            last.saved_at, last.stretch_began, now
        )
        began = last.stretch_began if last and is_same_stretch else now
        losses = await self._accepted_losses(file, old)
        session = replace(session, stretch_began=began, is_unchecked=losses is None)
        if losses:
            session = replace(session, damage=Damage(file.etag, tuple(losses)))
        # Of several unchecked saves in a row, the first has kept the last checked content.
        was_unchecked = last is not None and is_same_stretch and last.is_unchecked
        is_in_doubt = bool(losses) or (losses is None and not was_unchecked)
        written = await self._upload(
            file.folder,
            file.name,
            replace=file.version,
            must_replace=True,
            keeps_version=is_in_doubt or not is_same_stretch,
            guards_version=is_in_doubt,
            operations=self._record(slot, session),
        )
        return session, written.etag

    async def _accepted_losses(self, file: Entry, old: bytes) -> list[str] | None:
        """Return what the save has lost of `old`, or None if that cannot be checked. Raises WouldLose."""
        save = self._save
        losses = await self._word_files.compare(
            self._client, old, save.content, save.deleted_letters, save.restored_characters
        )
        is_unchecked = any(each.kind == "unchecked" for each in losses)
        # A file that is too large for the check needs one confirmation, and not one for each save.
        subject = file.id if is_unchecked else file.etag
        named = subject, sorted((each.kind, each.number) for each in losses)
        loss_id = hashlib.sha256(repr(named).encode()).hexdigest()[:32]
        if losses and save.accepted_loss != loss_id:
            raise WouldLose(losses, loss_id)
        return None if is_unchecked else [translate(each.sentence) for each in losses]

    async def _store_conflict(
        self, file: Entry, slot: Slot[Session] | None, session: Session
    ) -> Session:
        """Store the save as a conflict copy, or as a version if the visitor may not create files."""
        if not self._may_create_files():
            session = replace(session, outcome="version")
            await self._add_version(file, self._record(slot, session))
            return session
        session = replace(session, outcome="copy")
        upload = partial(
            self._upload,
            file.folder,
            upload_id=_upload_id(self._key, session),
            operations=self._record(slot, session),
        )
        copy = await find_copy(self._tree, self._key, slot.value) if slot and slot.value else None
        if copy is not None and copy.folder == file.folder and not await self._is_locked(copy):
            await upload(copy.name, replace=copy.version, must_replace=True, guards_version=True)
        else:
            remark = translate(trc("in the name of a file", "conflict copy"))
            await upload(numbered_name(file.name, remark), keep_both=True)
        return session

    async def _is_locked(self, copy: Entry) -> bool:
        """Return whether somebody edits a conflict copy. A lock on its folder would cover a new copy too."""
        folder, _ = await self._tree.find_id(copy.id)
        return any(each.path == (*folder.names, copy.name) for each in await self._locks.all())

    def _may_create_files(self) -> bool:
        seen = self._document.file
        is_shared_alone = bool(seen.owner)
        is_user = isinstance(self._document.visitor, User)
        return is_user and not is_shared_alone and "add" not in seen.denied

    async def _upload(
        self, folder_id: str, name: str, upload_id: str = "", **options: Unpack[FileOptions]
    ) -> Entry:
        uploads = Uploads(self._tree)

        async def store(file: NewFile, mark_id: str, ref: BlobRef, writer: BlobWriter) -> Entry:
            await self._confirm()  # The check and the scan can take long.
            return await uploads.store(file, mark_id if upload_id else "", ref, writer)

        options["is_typed"] = True
        options["has_checked_locks"] = True
        start = partial(uploads.start, folder_id, name, upload_id=upload_id, store=store, **options)
        return await upload_whole(start, self._content)

    async def _add_version(self, file: Entry, operations: Sequence[SubOperation]) -> None:
        tree, content = self._tree, self._content
        space = Space(tree)
        if not (await space.room_for(len(content))).can_store(len(content)):
            raise await space.refusal()
        if scanner := scanner_for(tree):
            pieces = partial(stream_of, content)
            await scanner.check(pieces, len(content), name=file.name, client=self._client)
        await self._confirm()
        await add_typed_version(tree, file.id, content, operations)

    def _record(self, slot: Slot[Session] | None, session: Session) -> Sequence[SubOperation]:
        return slot.replace(session) if slot else sessions_of(self._tree).put(self._key, session)
