"""Finds the Python codec for a charset label: in the table of browsers, or else in that of Python."""

from __future__ import annotations

import codecs
import re
from encodings.aliases import aliases
from typing import Final

import webencodings

from penncloud.platform.cache import memoized

# Labels that neither browsers nor Python know, without punctuation and "x-".
_OTHER_LABELS: Final = {
    "unicode11utf7": "utf-7",
    "unicode20utf7": "utf-7",
    "csunicode11utf7": "utf-7",
    "iso88598e": "iso8859-8",
    "iso2022jpms": "iso2022_jp",
    "euccn": "gb18030",
    "eucjpms": "euc_jp",
    "windows949": "cp949",
    "maccentraleurope": "mac-latin2",
    "macce": "mac-latin2",
    "ansi": "cp1252",
}
# Numbers of Windows code pages that Python has under another name.
_CODE_PAGES: Final = {
    708: "iso8859-6",
    1200: "utf-16-le",
    1201: "utf-16-be",
    10000: "mac-roman",
    20866: "koi8-r",
    21866: "koi8-u",
    38598: "iso8859-8",
    50220: "iso2022_jp",
    50221: "iso2022_jp",
    50222: "iso2022_jp",
    50225: "iso2022_kr",
    51932: "euc_jp",
    51949: "cp949",
    52936: "hz",
    54936: "gb18030",
    65000: "utf-7",
    65001: "utf-8",
} | {28590 + n: f"iso8859-{n}" for n in (*range(1, 10), 13, 15)}
# Python's codec name -> the codec to use instead, because senders mean the larger character set
# (https://encoding.spec.whatwg.org/#names-and-labels).
_SUPERSETS: Final = {
    "iso8859-1": "cp1252",
    "iso8859-9": "cp1254",
    "iso8859-11": "cp874",
    "tis-620": "cp874",
    "gb2312": "gb18030",
    "gbk": "gb18030",
    "euc_kr": "cp949",
    "shift_jis": "cp932",
    "big5": "big5hkscs",
}
# Labels that say nothing about 8-bit text, although browsers read them as windows-1252.
_UNSPECIFIC: Final = frozenset({"", "ascii", "usascii", "ansix341968", "userdefined"})
# Python's codecs by their names without punctuation. Some codecs are not character sets.
_PYTHON_CODECS: Final = {
    label.replace("_", ""): codec
    for alias, codec in aliases.items()
    if not codec.endswith("_codec") and codec not in ("rot_13", "mbcs", "ascii")
    for label in (alias, codec)
} | {
    codec.replace("_", ""): codec
    for codec in ("cp720", "cp737", "cp856", "cp874", "koi8_t", "koi8_u", "mac_arabic")
}


def codec_of(label: str) -> str:
    """Return Python's codec for a label, or "" if the label is unknown or only says ASCII."""
    return _codec_of(label[:100])


@memoized(256)
def _codec_of(label: str) -> str:
    # "3D" remains of "=3D" where a header was encoded as quoted-printable.
    match = re.match(r"""[\s"']*+(?:3d"?)?+([\w.:-]*+)""", label.lower(), re.ASCII)
    assert match is not None, "all of the pattern is optional"
    short = re.sub(r"^x-|[_.:-]", "", match[1])
    if short in _UNSPECIFIC:
        return ""
    web = webencodings.lookup(match[1])
    if web is not None and web.name != "replacement" and not web.name.startswith("utf-16"):
        name = web.codec_info.name
    elif page := re.fullmatch(r"(?:cp|windows|win|ms|ibm|dos)0*([0-9]{3,5})", short):
        name = _CODE_PAGES.get(int(page[1])) or _PYTHON_CODECS.get(f"cp{page[1]}", "")
    else:
        name = _OTHER_LABELS.get(short) or _PYTHON_CODECS.get(short, "")
        if not name and web is not None and web.name != "replacement":
            name = web.codec_info.name
    name = codecs.lookup(name).name if name else ""
    return _SUPERSETS.get(name, name)
