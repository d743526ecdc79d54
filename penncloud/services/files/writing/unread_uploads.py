"""A fast path that stores another small file in the same folder without reading the tree.

The upload before it has left an `UploadHint`, or an import has read one for its new folder. The conditions of
the mutation verify that, and the free name.

Without it, the uploads of `bench.webdav --only-tiny` take a quarter more CPU time.
"""

from __future__ import annotations

from functools import partial
from typing import Unpack

from penncloud.services.base.blobs import (
    INLINE_BYTES,
    BlobRef,
    BlobWriter,
    InlineBlob,
)
from penncloud.services.base.rights import Edit, Read
from penncloud.services.files.tree.cells import NODES, TREE, if_name_unchanged, put_entry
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
from penncloud.services.files.writing.uploads import FileOptions, NewFile, Uploads, scanner_for
from penncloud.services.identity.quotas import Usage, add_to_used
from penncloud.store.table import Conflict


def find_hint(tree: Tree[Read], path: tuple[str, ...]) -> UploadHint | None:
    """Return cached facts that let a file be uploaded to a folder without reading the store first.

    Return None if `create_unread` is not worth trying.
    """
    paths = tree.storage.paths
    if paths is None or scanner_for(tree) is not None:
        return None
    return paths.hints.upload(tree.user, path)


async def read_hint(tree: Tree[Read], folder_id: str) -> UploadHint:
    """Return a hint for files that disregard locks and set-aside files, as with `keep_both`.

    The folder is not the root. Raises NoSuchEntry.
    """
    version, node = await tree.version(), await tree.row.read(NODES[folder_id])
    return UploadHint(await tree.folder(folder_id), (TREE.if_version(version), node.if_unchanged()))


async def create_unread(
    tree: Tree[Edit],
    hint: UploadHint,
    name: str,
    content: bytes,
    upload_id: str = "",
    **options: Unpack[FileOptions],
) -> Entry | None:
    """Create a file like `Uploads.write_file`, without a read, under a name that is probably free.

    Return None, and change nothing, if the hint is outdated, the name or `upload_id` is taken, or space is
    short.
    """
    file, usage = NewFile(hint.folder.id, clean_name(name), **options), await Space(tree).room()
    if not usage.can_store(len(content)):
        return None
    publish = partial(_publish, tree, hint, file, usage, upload_id)
    if len(content) <= INLINE_BYTES:
        blob = tree.blobs.create_inline(tree.writable_row(), content)
        return await publish(ref=blob.ref, blob=blob)
    writer = await tree.create_blob(held_bytes=len(content))
    entry = None
    try:
        await writer.write(content)
        entry = await publish(ref=await writer.finish(), blob=writer)
    finally:
        if entry is None:
            await writer.abort()
    return entry


async def _publish(
    tree: Tree[Edit],
    hint: UploadHint,
    file: NewFile,
    usage: Usage,
    upload_id: str,
    *,
    ref: BlobRef,
    blob: BlobWriter | InlineBlob,
) -> Entry | None:
    uploads, folder, size = Uploads(tree), hint.folder, ref.size
    now = tree.now()
    entry = await uploads.new_entry(file, file.name, ref, None, now)
    upload = UploadedFile.of(entry, now)
    operations = [
        *hint.conditions,
        *blob.publish_operations(),
        *uploads.mark_operations(upload_id, upload),
        *if_name_unchanged(folder.id, file.name, None),
        *put_entry(entry),
        *add_to_sizes((folder, size), now=now),
        *add_to_used(size, usage.maximum(FILES)),
    ]
    try:
        entry = await uploads.save(entry, blob, operations, upload)
    except Conflict:
        if tree.storage.paths is not None:
            tree.storage.paths.hints.discard_upload(tree.user, folder)
        return None
    tree.remember(entry)
    return entry
