"""Reads the size of images and the time they were taken from their headers. It runs only in `render_child`.

The input is a line with a JSON list of lengths, followed by so many bytes of each image. The output is a list
in MessagePack with `[[width, height], time]` for each, or nil if it cannot be read. The time is that of the
camera's clock, in Unix seconds as if the clock showed UTC, or 0 if it is unknown.
"""

from __future__ import annotations

from datetime import UTC, datetime
from io import BytesIO
from typing import Final

import msgspec
import pillow_heif
from PIL import ExifTags, Image

from penncloud.services.previews import images  # noqa: F401 - loads the formats

pillow_heif.register_heif_opener()

# The orientations of EXIF that exchange width and height.
_SIDEWAYS: Final = (5, 6, 7, 8)


def measure_all(request: bytes) -> bytes:
    stream = BytesIO(request)
    lengths = msgspec.json.decode(stream.readline(), type=list[int])
    return msgspec.msgpack.encode([_measure(stream.read(each)) for each in lengths])


def _measure(content: bytes) -> tuple[tuple[int, int], int] | None:
    try:
        image = Image.open(BytesIO(content), formats=tuple(Image.OPEN))
    except Exception:  # noqa: BLE001 - libraries raise anything for damaged files
        return None
    try:
        # The method of PNG images would decode all pixels.
        exif = Image.Image.getexif(image)
        # Pillow has applied the orientation of a TIFF image to its size.
        is_sideways = image.format != "TIFF" and exif.get(ExifTags.Base.Orientation) in _SIDEWAYS
    except Exception:  # noqa: BLE001 - as above
        return image.size, 0
    return (image.height, image.width) if is_sideways else image.size, _taken_s(exif)


def _taken_s(exif: Image.Exif) -> int:
    """Return when a photo was taken. Zones are ignored, because only some cameras record them."""
    try:
        text = exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.DateTimeOriginal]
        # `strptime` would import a module, which the confined process cannot do.
        taken = datetime.fromisoformat(text[:10].replace(":", "-") + text[10:19])
        return int(taken.replace(tzinfo=UTC).timestamp())
    except Exception:  # noqa: BLE001 - as above
        return 0
