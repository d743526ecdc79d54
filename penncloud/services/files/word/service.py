"""Opens, locks and saves Word files for users and for visitors of public links."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from functools import partial
from typing import Final, Literal

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.cache import Cache
from penncloud.platform.i18n import tr
from penncloud.services.base.concurrency import KeyedLock
from penncloud.services.base.fair_queue import QueueFull
from penncloud.services.base.locks import Lock, Tab
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.access import (
    Document,
    User,
    Visitor,
    read_file_state,
    watched_rows,
)
from penncloud.services.files.documents.saving import read_content, tree_of_author
from penncloud.services.files.documents.service import Documents
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.entries import (
    Changed,
    Denied,
    Entry,
    NameTaken,
    NoSuchEntry,
    if_exists,
)
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.word.legacy import note_cleaned
from penncloud.services.files.word.locking import FileLock, token_of
from penncloud.services.files.word.notifications import notify_owners
from penncloud.services.files.word.rows import Session
from penncloud.services.files.word.saving import Save, Saver, digest_of, find_copy
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.previews.renderer import RenderingFailed
from penncloud.services.word.findings import Inspection
from penncloud.services.word.word_files import WordFiles, check_size, is_word_file
from penncloud.store.table import Conflict, Unavailable

LockAction = Literal["hold", "ask", "release", "unlock"]

# Each failed attempt means that somebody else has changed, renamed or moved the file meanwhile.
_MAX_ATTEMPTS: Final = 5
_CACHE_BYTES: Final = 4 * 1024 * 1024


@frozen
class Opened:
    """The inspection of a file that a tab opens. `digest` is the `Save.base` of the tab's first save."""

    digest: str
    inspection: Inspection


@frozen
class Receipt:
    """Confirms that a session's saves up to `session.sequence` are stored.

    `copy` is the conflict copy that has them. `kept_version` is the number of the version with what they
    have lost, or 0.
    """

    session: Session
    etag: str  # of the file, if they are known to be its content
    copy: Entry | None
    kept_version: int


class WordDocuments:
    """The use cases of the editor of Word files. They raise FilesError, and errors that are `retryable`.

    `client` is as in `Renderer.render`.
    """

    def __init__(self, documents: Documents, word_files: WordFiles) -> None:
        self.word_files = word_files
        self._documents = documents
        self._trees = documents.trees
        # By ETag. Everybody who follows an editor asks for the same content.
        self._opened: Cache[str, Opened] = Cache("word_inspections", _CACHE_BYTES)
        self._inspections = KeyedLock(self._trees.environment.reactor)

    async def open_file(self, visitor: Visitor, address: Address) -> Document[Read]:
        """Return the document of a Word file. The file is not parsed, changed or locked."""
        _check_file((await visitor.find(self._trees, address))[1])
        return await self._documents.open_file(visitor, address, as_text=False)

    async def inspect(self, document: Document[Read], client: str) -> Opened:
        """Examine the content with the ETag of `document.file`. Raises the errors of `WordFiles`."""
        file = document.file
        tree = self.readable_tree(document)
        async with self._inspections.hold(file.etag):
            if (opened := self._opened.get(file.etag)) is None:
                content = await read_content(tree, file)
                inspection = await self.word_files.inspect(client, content)
                opened = Opened(await digest_of(tree, content), inspection)
                self._opened.put(file.etag, opened, size_bytes=len(repr(opened)))
        return opened

    def readable_tree(self, document: Document[Read]) -> Tree[Read]:
        """Return the tree from which the editor may load `document.file`. Raises CannotOpen."""
        _check_file(document.file)
        check_size(document.file.size)
        return self._trees.tree(document.address.owner)

    async def holder(self, document: Document[Read], tab_id: str) -> Lock | None:
        """Return the lock that keeps a tab from editing, or else the tab's own lock, or None."""
        _check_file(document.file)
        return await (await FileLock.of(self._trees, document)).holder(token_of(tab_id))

    async def may_unlock(self, document: Document[Read], lock: Lock) -> bool:
        """Return whether the action "unlock" would end a lock."""
        if lock.editing:
            return False
        return (await FileLock.of(self._trees, document)).may_remove(lock, document)

    def watched_rows(self, address: Address) -> tuple[bytes, ...]:
        return watched_rows(self._trees, address.owner)

    async def fingerprint(self, document_id: str, address: Address) -> tuple[str, AccessStamp]:
        """Return a digest of a file's content, path, shares and locks, and the stamp of its rights."""
        file = await if_exists(read_file_state(self._trees, address))
        stamp = AccessStamp(_digest(file.stamp), file.groups) if file else AccessStamp("deleted")
        # Refreshing a lock, or editing another file, must not change the digest.
        locks = [
            replace(each, expires=0.0)
            for each in await self._trees.locks(address.owner).all()
            if each.editing is None or each.editing.document_id == document_id
        ]
        return _digest((file and file.etag, stamp.text, locks)), stamp

    async def change_lock(self, document: Document[Read], tab_id: str, action: LockAction) -> None:
        """Change a file's lock, see the methods of `FileLock`. `holder` tells the result."""
        lock = await FileLock.of(self._trees, document)
        if action == "release":
            await lock.release(token_of(tab_id))
            return
        _check_file(document.file)
        editable = document.require(Edit)
        if action == "unlock":
            await lock.unlock(editable)
            return
        tab = await self._tab(editable, tab_id)
        await (lock.hold(tab) if action == "hold" else lock.ask(tab))

    async def save(self, document: Document[Read], save: Save, client: str) -> Receipt:
        """Store what a tab has typed, see `saving`. Repeating a save is harmless.

        Raises CannotOpen for an invalid package, WouldLose, QuotaExceeded, and the errors of a virus scan.
        """
        try:
            return await self._save(document.require(Edit), save, client)
        except (RenderingFailed, QueueFull) as error:
            raise Unavailable("the save cannot be checked now") from error

    async def _save(self, document: Document[Edit], save: Save, client: str) -> Receipt:
        content = await self.word_files.clean(client, save.content)
        key = _digest((document.id, save.session_id))
        for _ in range(_MAX_ATTEMPTS):
            editable = await self._open_again(document)
            with suppress(Conflict, Changed, NameTaken, NoSuchEntry):
                lock = await self.holder(editable, save.tab_id)
                saver = Saver(
                    document=editable,
                    tree=tree_of_author(self._trees, editable.address.owner, editable.author),
                    locks=self._trees.locks(editable.address.owner),
                    word_files=self.word_files,
                    client=client,
                    confirm=partial(self._open_again, editable),
                    save=save,
                    content=content,
                    key=key,
                )
                is_locked = lock is not None and lock.token != token_of(save.tab_id)
                session, etag = await saver.run(is_locked=is_locked)
                if etag:
                    await note_cleaned(self._documents.row(document.id), etag)
                await notify_owners(self._trees.storage.common, editable, session)
                return await self._receipt(editable, key, session, etag)
        raise Unavailable("the file keeps changing")

    async def _open_again(self, document: Document[Read]) -> Document[Edit]:
        current = await self._documents.open(document.visitor, document.id)
        _check_file(current.file)
        return current.require(Edit)

    async def _receipt(
        self, document: Document[Read], key: str, session: Session, etag: str
    ) -> Receipt:
        tree = self._trees.tree(document.address.owner)
        copy = await find_copy(tree, key, session) if session.outcome == "copy" else None
        if session.damage is None:
            return Receipt(session, etag, copy, 0)
        _, file = await tree.find_id(document.address.entry_id)
        numbers = {each.blob.id: each.number for each in await tree.versions(file)}
        return Receipt(session, etag, copy, numbers.get(session.damage.etag, 0))

    async def _tab(self, document: Document[Edit], tab_id: str) -> Tab:
        visitor = document.visitor
        if not isinstance(visitor, User):
            return Tab(token_of(tab_id), "", visitor.name)
        person = await self._trees.storage.common.people.get(visitor.name)
        return Tab(token_of(tab_id), visitor.name, person.label)


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode()).hexdigest()[:32]


def _check_file(file: Entry) -> None:
    if file.is_folder or not is_word_file(file.name):
        raise NotEditable(tr("“{name}” is not a Word file", name=file.name))
    if not file.can_download:  # The editor runs in the browser, and gets the whole file.
        raise Denied("download")
