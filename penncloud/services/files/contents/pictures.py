"""Renders and caches thumbnails, and pictures or PDFs of formats that browsers cannot show.

A stored failure without a reason is tried again, because it may be due to lower limits.
"""

from __future__ import annotations

import contextlib
from hashlib import sha256
from typing import Final, Literal
from zlib import crc32

from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.base.blobs import (
    BLOB_PREVIEWS,
    BlobRef,
    delete_late_previews,
    skipping_lost,
)
from penncloud.services.base.records import BYTES, TEXT, Column, json_of
from penncloud.services.files.tree.entries import Entry
from penncloud.services.files.tree.reading import Reader
from penncloud.services.previews.renderer import CannotRender, Renderer
from penncloud.store.table import PutCell, Table, Unavailable

MAX_SOURCE_BYTES: Final = 200 * 1024 * 1024

# A thumbnail is cut to fill a tile. An inline picture shows a whole image within a text, and an
# uncropped one in the gallery of an app.
PictureKind = Literal["thumbnail", "picture", "inline", "uncropped"]
_PICTURES: Final = {
    kind: BLOB_PREVIEWS.column(kind, BYTES, meaning)
    for kind, meaning in (
        ("thumbnail", "WebP that fills a tile of 240 by 180 pixels on a screen with high density"),
        ("picture", "WebP with at most 2048 by 2048 pixels"),
        ("inline", "WebP with at most 800 by 600 pixels, for a picture within a text"),
        ("uncropped", "WebP with at most 480 by 480 pixels, for the galleries of apps"),
    )
}
PROBLEMS: Final = BLOB_PREVIEWS.columns("KIND-problem", TEXT, "why the column KIND is empty")


class _Pdf(Stored, frozen=True, omit_defaults=True):
    pieces: int
    sha256: str
    region: str = ""


_PDF: Final = BLOB_PREVIEWS.column("pdf", json_of(_Pdf), "of an office file: its pages as PDF")
_PDF_PIECES: Final = BLOB_PREVIEWS.columns("pdf/NUMBER", BYTES, "a piece of that PDF file")
_REGIONAL_PDFS: Final = BLOB_PREVIEWS.columns(
    "regional-pdf/SLOT", json_of(_Pdf), "of a workbook: the same in the formats of a region"
)
_REGIONAL_PIECES: Final = BLOB_PREVIEWS.columns(
    "regional-piece/KEY", BYTES, "a piece of that PDF file, by its slot and number"
)
# Regions share these, because the visitor of a link could ask for hundreds.
_SLOTS: Final = 13
_PIECE_BYTES: Final = 1024 * 1024


def picture_size(webp: bytes) -> tuple[int, int]:
    """Return the width and height of a WebP picture in the lossy or extended format (RFC 9649, 2)."""
    if webp[12:16] == b"VP8X":
        return int.from_bytes(webp[24:27], "little") + 1, int.from_bytes(webp[27:30], "little") + 1
    size = int.from_bytes(webp[26:30], "little")
    return size & 0x3FFF, (size >> 16) & 0x3FFF


class Pictures:
    def __init__(self, table: Table, renderer: Renderer) -> None:
        self._table = table
        self._renderer = renderer

    async def get(
        self,
        client: str,
        home: Reader,
        entry: Entry,
        kind: PictureKind,
    ) -> bytes:
        """Return a picture of a file of `home`. Make it if necessary; `client` is as in `Renderer.render`.

        Raises CannotRender, RenderingFailed, QueueFull and the errors of the store.
        """
        if entry.size > MAX_SOURCE_BYTES:
            raise CannotRender(tr("files above 200 MB have no preview"))
        row, column = BLOB_PREVIEWS.open(self._table, entry.blob.content_id), _PICTURES[kind]
        stored = None
        with skipping_lost():
            stored = await row.get(column)
        if stored:
            return stored
        if stored is not None and (problem := await row.get(PROBLEMS[kind])) is not None:
            raise CannotRender.from_stored(problem)
        try:
            picture = await self._renderer.render(client, kind, "", home.read(entry))
        except CannotRender as error:
            await self._store(entry.blob, column.put(b""), PROBLEMS[kind].put(str(error)))
            raise
        await self._store(entry.blob, column.put(picture))
        return picture

    async def _store(self, blob: BlobRef, *cells: PutCell) -> None:
        # If the disks are full, the picture is made again next time.
        with contextlib.suppress(Unavailable):
            await BLOB_PREVIEWS.open(self._table, blob.content_id).mutate(cells)
            await delete_late_previews(self._table, blob)


class StoredPdf:
    """Stores the PDF that a file was converted to for previews, in one locale (a `PdfCache`).

    `region` is the locale, such as de-CH, in which a workbook's numbers and dates are formatted. It is empty
    if the pages do not depend on the locale, see `region_of_pages`.

    Two frontends can write different pieces at the same time. The digest then fails, and the next reader
    converts the file again.
    """

    def __init__(self, table: Table, blob: BlobRef, region: str = "") -> None:
        self._blob = blob
        self._row = BLOB_PREVIEWS.open(table, blob.content_id)
        self._region = region
        self._slot = str(crc32(region.encode()) % _SLOTS)
        self._head = _REGIONAL_PDFS[self._slot] if region else _PDF

    async def load(self) -> bytes | None:
        stored = await self._row.get(self._head)
        if stored is None or stored.region != self._region:
            if problem := await self._row.get(PROBLEMS["pdf"]):
                raise CannotRender.from_stored(problem)
            return None
        pieces, digest = [], sha256()
        for number in range(stored.pieces):
            with skipping_lost():
                pieces.append(await self._row.get(self._piece(number)) or b"")
                digest.update(pieces[-1])
        return b"".join(pieces) if digest.hexdigest() == stored.sha256 else None

    async def store(self, result: bytes | CannotRender) -> None:
        with contextlib.suppress(Unavailable):
            if isinstance(result, CannotRender):
                await self._row.mutate([PROBLEMS["pdf"].put(str(result))])
                return
            starts, digest = range(0, len(result), _PIECE_BYTES), sha256()
            for number, start in enumerate(starts):
                piece = result[start : start + _PIECE_BYTES]
                digest.update(piece)
                await self._row.mutate([self._piece(number).put(piece)])
            await self._row.mutate(
                [self._head.put(_Pdf(len(starts), digest.hexdigest(), self._region))]
            )
            await delete_late_previews(self._row.table, self._blob)

    def _piece(self, number: int) -> Column[bytes]:
        if self._region:
            return _REGIONAL_PIECES[f"{self._slot}.{number}"]
        return _PDF_PIECES[str(number)]
