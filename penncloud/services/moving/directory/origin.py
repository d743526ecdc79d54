"""Copies the files and folders of a directory of this machine, such as the mounted share of a NAS."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Iterator, Mapping
from functools import partial
from typing import Final

from twisted.internet.defer import DeferredSemaphore

from penncloud.platform.environment import Environment
from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.base.concurrency import TaskPool
from penncloud.services.files.tree.entries import storable_name
from penncloud.services.formats.ledger import Kind, Ledger, Tally
from penncloud.services.formats.sources import Skipped, Unreadable
from penncloud.services.identity.groups import find_group
from penncloud.services.moving.destination import Destination
from penncloud.services.moving.directory.local_tree import (
    FileChanged,
    LocalFile,
    LocalFolder,
    LocalTree,
    Names,
)
from penncloud.services.moving.failures import UnreadableNow, failure
from penncloud.services.moving.marks import key_of
from penncloud.services.moving.moved_files import Conventions, MovedFiles, shown_path
from penncloud.services.moving.origin import Amount

# Small files mostly wait for the store. More large ones would make a hard disk seek.
_FILES_AT_ONCE: Final = 32
_LARGE_FILES_AT_ONCE: Final = 4
_PIECE_BYTES: Final = 2 * CHUNK_BYTES
# How often a file that keeps changing is read.
_ATTEMPTS: Final = 3


class DirectoryOrigin:
    """A local directory as an `Origin`. Its contents go into the folder `top`, or into the root.

    `codec` decodes the names that are not UTF-8.
    `ignores_permissions`: a group also gets the items that fewer people may read than the directory.
    """

    def __init__(
        self,
        environment: Environment,
        tree: LocalTree,
        *,
        top: Names = (),
        codec: str = "",
        ignores_permissions: bool = False,
    ) -> None:
        self._in_thread = environment.run_in_thread
        self._tree = tree
        self._top = top
        self._ignores_permissions = ignores_permissions
        self._conventions = Conventions(codec, has_early_times=True)
        self._large_files = DeferredSemaphore(_LARGE_FILES_AT_ONCE)

    async def survey(self) -> Mapping[Kind, Amount]:
        inventory = await self._in_thread(lambda: self._tree.inventory)
        return {"files": Amount(inventory.files, inventory.size)}

    async def copy_to(self, destination: Destination) -> None:
        source = key_of("directory", str(self._tree.root), *self._top)
        moved, ledger = destination.files_from(source, self._conventions), destination.ledger
        litter = Counter[str]()
        is_group = await find_group(destination.common.table, destination.owner) is not None
        folders = self._tree.walk(is_for_team=is_group and not self._ignores_permissions)
        pool = TaskPool(_FILES_AT_ONCE)
        try:
            while folder := await self._in_thread(next, folders, None):
                if isinstance(folder, Skipped):
                    ledger.leave_out("files", folder)
                else:
                    litter.update(folder.litter)
                    await self._copy_folder(folder, moved, ledger, pool)
            await pool.finish()
        finally:
            await pool.close()
        await moved.set_folder_times()
        for name, count in sorted(litter.items()):
            problem = f"thumbnails or settings of another program ({count:,} in all)"
            ledger.leave_out("files", Skipped(name, problem, is_failure=False))

    async def _copy_folder(
        self, folder: LocalFolder, moved: MovedFiles, ledger: Ledger, pool: TaskPool
    ) -> None:
        for skipped in (*folder.left_out, *self._case_warnings(folder)):
            ledger.leave_out("files", skipped)
        if not (folder.path or folder.files or folder.subfolders):
            return  # An empty root is probably a mount point with nothing mounted.
        ledger.count("files", Tally())
        if path := (*self._top, *folder.path):
            await moved.add_folder(path, folder.modified)
        old_names = {each.path[-1] for each in folder.files}
        for file in folder.files:
            name = storable_name(file.path[-1])
            if name != file.path[-1] and name in old_names:
                await pool.wait()  # for the file that has this name already, and comes earlier
            await pool.start(self._copy_in_turn, file, moved, ledger)

    async def _copy_in_turn(self, file: LocalFile, moved: MovedFiles, ledger: Ledger) -> None:
        try:
            if file.size <= _PIECE_BYTES:
                await self._copy_file(file, moved)
                return
            async with self._large_files:
                await self._copy_file(file, moved)
        except Unreadable as error:
            ledger.leave_out("files", failure(shown_path(file.path), error))

    async def _copy_file(self, file: LocalFile, moved: MovedFiles) -> None:
        """Import a file, and start over if it changes meanwhile. Raises Unreadable."""
        path = (*self._top, *file.path)
        for _ in range(_ATTEMPTS):
            read = partial(self._read, file)
            try:
                await moved.add_file(
                    path,
                    file.size,
                    file.modified,
                    read,
                    str(file.changed_ns),
                    is_current=True,
                    changed=file.changed_ns / 1e9,
                )
            except FileChanged:
                file = await self._in_thread(self._tree.look_again, file)
            else:
                return
        raise UnreadableNow("it keeps changing while it is read")

    async def _read(self, file: LocalFile) -> AsyncIterator[bytes]:
        offset = 0
        while True:
            size = min(_PIECE_BYTES, file.size - offset)
            piece = await self._in_thread(self._tree.read, file, offset, size)
            offset += len(piece)
            yield piece
            if offset == file.size:
                return

    def _case_warnings(self, folder: LocalFolder) -> Iterator[Skipped]:
        first_names: dict[str, str] = {}
        for old_name in (*folder.subfolders, *(each.path[-1] for each in folder.files)):
            name = storable_name(self._conventions.decoded(old_name))
            first = first_names.setdefault(name.lower(), name)
            if first != name:
                position = shown_path((*folder.path, old_name))
                problem = (
                    f"it differs from “{first}” only in case; Windows and macOS cannot sync both"
                )
                yield Skipped(position, problem, is_failure=False, is_warning=True)
