"""Passes the charset of a text between the viewer and the rendering process.

The reader's choice follows the path. If the text is not Unicode, a comment with the readings precedes the
HTML.
"""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.platform.text.decoding import decode
from penncloud.services.formats.readings import CODECS, Reading, readings_of

_CHOICE: Final = "\ncharset="
_COMMENT: Final = "<!--readings "


def with_choice(path: str, codec: str) -> str:
    return path + _CHOICE + codec if codec in CODECS else path


def read_text(path: str, content: bytes, *, is_cut: bool) -> tuple[str, str, str]:
    """Decode a text file, in the charset that is appended to `path` or else in the detected one.

    Return the path without that choice, the text, and an HTML comment with the candidate charsets or "".
    """
    path, _, chosen = path.partition(_CHOICE)
    decoded = decode(content, is_cut=is_cut)
    if chosen and not decoded.codec.startswith("utf-"):
        decoded = decode(content, chosen, is_cut=is_cut)
    readings = readings_of(content, decoded.codec, is_cut=is_cut)
    text = decoded.text.removesuffix("\x1a")  # MS-DOS ends a file with it.
    return path, text, f"{_COMMENT}{msgspec.json.encode(readings).hex()}-->" if readings else ""


def split_readings(html: str) -> tuple[list[Reading], str]:
    """Split a rendered text into its candidate charsets (readings) and its HTML."""
    if not html.startswith(_COMMENT):
        return [], html
    readings, _, rest = html.removeprefix(_COMMENT).partition("-->")
    return msgspec.json.decode(bytes.fromhex(readings), type=list[Reading]), rest
