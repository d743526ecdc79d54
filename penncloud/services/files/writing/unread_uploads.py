"""A shortcut: storing a further small file in a folder without reading the tree.

The upload before it has left an `UploadHint`. The conditions of the mutation verify that, and the free name.

Without it, the uploads of `bench.webdav --only-tiny` take a quarter more processor time.
"""

from __future__ import annotations

from typing import Unpack

from penncloud.services.base.blobs import (
    INLINE_BYTES,
)
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.tree.cells import if_name_unchanged, put_entry
from penncloud.services.files.tree.changes import UploadedFile
from penncloud.services.files.tree.entries import (
    Entry,
    clean_name,
)
from penncloud.services.files.tree.folder_sizes import add_to_sizes
from penncloud.services.files.tree.path_hints import UploadHint
from penncloud.services.files.tree.rows import FILES
from penncloud.services.files.tree.tree import Tree
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import FileOptions, NewFile, Uploads
from penncloud.services.identity.quotas import add_to_used
from penncloud.store.table import Conflict


def find_hint(tree: Tree[Read], path: tuple[str, ...], content: bytes) -> UploadHint | None:
    """Return the hint for `create_unread`, if that is worth trying."""
    paths = tree.storage.paths
    if paths is None or len(content) > INLINE_BYTES:
        return None
    return paths.hints.upload(tree.user, path)


async def create_unread(
    tree: Tree[Edit], hint: UploadHint, name: str, content: bytes, **options: Unpack[FileOptions]
) -> Entry | None:
    """Like `Uploads.create_file` for a name that is probably free.

    Return None, and change nothing, if the hint is outdated, the name is taken or space is short.
    """
    uploads, folder, size = Uploads(tree), hint.folder, len(content)
    file, usage = NewFile(folder.id, clean_name(name), **options), await Space(tree).room()
    if not usage.can_store(size):
        return None
    blob, now = tree.blobs.create_inline(tree.writable_row(), content), tree.now()
    entry = await uploads.new_entry(file, file.name, blob.ref, None, now)
    operations = [
        *hint.conditions,
        *blob.publish_operations(),
        *if_name_unchanged(folder.id, file.name, None),
        *put_entry(entry),
        *add_to_sizes((folder, size), now=now),
        *add_to_used(size, usage.maximum(FILES)),
    ]
    try:
        entry = await uploads.save(entry, operations, UploadedFile.of(entry, now))
    except Conflict:
        if tree.storage.paths is not None:
            tree.storage.paths.hints.discard_upload(tree.user, folder)
        return None
    tree.remember(entry)
    return entry
