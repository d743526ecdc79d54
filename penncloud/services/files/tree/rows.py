"""Declares the rows of an owner's files and their maintenance jobs. Other modules declare the columns."""

from __future__ import annotations

from typing import Final

from penncloud.services.base.blobs import BLOB_CELLS
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.locks import LOCK_CELLS
from penncloud.services.base.records import RowKind
from penncloud.services.identity.grants import GRANT_CELLS

FILES: Final = "files"  # the name of this feature
FILE_ROWS: Final = RowKind(
    "files/{owner}",
    "The files and folders of an owner, with trash, versions and shares. `used` counts the files, the"
    " versions, the trash and the parts of uploads.",
    includes=[BLOB_CELLS, GRANT_CELLS, LOCK_CELLS],
    is_counted=True,
)
NAME_ROWS: Final = RowKind(
    "file-names/{owner}",
    "A copy of the names in a large tree, for the search. It can be created again.",
)
# Each request builds the columns of its path several times, so the latest are remembered.
REMEMBERED_COLUMNS: Final = 512


CLEANUP: Final = JobKind(
    "files-cleanup",
    "Deletes expired trash and versions, abandoned uploads and unused contents of an owner's files.",
    is_per_owner=True,
)
INDEXING: Final = JobKind(
    "files-indexing",
    "Indexes the text of an owner's new and changed files for search, and reads the sizes of photos.",
    delay_s=10.0,
    is_per_owner=True,
)
POINTER_ROWS: Final = RowKind("link/{token}", "Where to find a public link.")
