"""Saves a PDF file that was filled in or signed in the browser. The old content becomes a version."""

from __future__ import annotations

from typing import Final

from penncloud.platform.i18n import tr
from penncloud.services.base.blobs import BlobRef, BlobWriter
from penncloud.services.files.contents.text_formats import NotEditable
from penncloud.services.files.documents.access import Visitor
from penncloud.services.files.documents.saving import tree_of_author
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.trees import Trees
from penncloud.services.files.service import Files
from penncloud.services.files.tree.entries import AlreadyStored, Entry, FilesError, ReadOnly
from penncloud.services.files.writing.uploads import NewFile, Upload, Uploads, find_uploaded
from penncloud.services.formats.media_types import is_pdf

# The browser holds the file in memory several times.
MAX_FILE_BYTES: Final = 100 * 1000 * 1000


class Replaced(FilesError):
    """The file no longer has the content that was filled in."""

    def __init__(self) -> None:
        super().__init__(tr("somebody has changed this file since you opened it"))


def can_fill_in(file: Entry) -> bool:
    """Return whether the user who sees `file` can fill it in. The editor has to download it."""
    is_suitable = is_pdf(file.name) and 0 < file.size <= MAX_FILE_BYTES
    return is_suitable and file.can_change and file.can_download


async def start_save(
    files: Files, visitor: Visitor, address: Address, *, base: str, upload_id: str, size_bytes: int
) -> Upload:
    """Start the upload of the filled-in file, if the visitor may edit it and its ETag is still `base`.

    Raises Replaced, AlreadyStored for a repeated save, and the errors of `Uploads.start`.
    """
    trees = files.trees
    await _check_right(trees, visitor, address)
    tree = tree_of_author(trees, address.owner, await visitor.identify(trees))
    uploads = Uploads(tree)
    # In the other order, an earlier attempt could finish between the reads, and look like a conflict.
    _, file = await tree.find_id(address.entry_id)
    if stored := await find_uploaded(tree, upload_id):
        raise AlreadyStored(stored)
    if file.etag != base:
        raise Replaced

    async def store(new: NewFile, mark_id: str, content: BlobRef, writer: BlobWriter) -> Entry:
        await _check_right(trees, visitor, address)  # The upload can take long.
        return await uploads.store(new, mark_id, content, writer)

    return await uploads.start(
        file.folder,
        file.name,
        upload_id=upload_id,
        size_bytes=size_bytes,
        store=store,
        replace=file.version,
        must_replace=True,
        guards_version=True,
    )


async def _check_right(trees: Trees, visitor: Visitor, address: Address) -> None:
    _, file = await visitor.find(trees, address)
    if file.is_folder or not is_pdf(file.name):
        raise NotEditable(tr("“{name}” is not a PDF file", name=file.name))
    if not (file.can_change and file.can_download):
        raise ReadOnly
