"""Shows a file that is not Unicode in each likely encoding, so that its user can choose one. No I/O.

Pages and commands both offer these *readings*, because no detector is always right.
"""

from __future__ import annotations

import re
from itertools import islice
from typing import Final

from attrs import frozen

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.text.charset_labels import codec_of
from penncloud.platform.text.decoding import decode, find_codec

_DOS: Final = ("cp850", "cp437", "cp852", "cp857", "cp775", "cp866", "cp737", "cp862")
# What a user can choose, by script. It includes all that the detector finds.
CODECS: Final = (
    *("cp1252", "cp850", "cp437", "mac-roman", "iso8859-15"),
    *("cp1250", "cp852", "mac-latin2", "iso8859-2", "cp1254", "cp857", "cp1257", "cp775"),
    *("cp1251", "cp866", "mac-cyrillic", "koi8-r", "koi8-u", "iso8859-5"),
    *("cp1253", "cp737", "mac-greek", "iso8859-7", "cp1255", "cp862", "cp1256", "cp1258", "cp874"),
    *("iso8859-4", "iso8859-13", "iso8859-6", "iso8859-8"),
    *("cp932", "euc_jis_2004", "gb18030", "big5hkscs", "cp949"),
)
_NOT_ASCII: Final = re.compile(rb"[\x80-\xff]")
# It ends only at bytes that no Asian code page has within a character.
_WORD: Final = re.compile(rb"[^\0-/:-?]+")
_INVALID: Final = re.compile("[\ufffd\x80-\x9f]")
_SAMPLE_BYTES: Final = 200_000
_MAX_WORDS: Final = 300
_WORD_BYTES: Final = 40
_EXAMPLE_WORDS: Final = 4


class UnknownEncoding(PennCloudError):
    """The user has named an encoding that does not exist."""


@frozen
class Reading:
    """An encoding, and some words of a file in it."""

    codec: str
    example: str

    @property
    def charset(self) -> str:
        return charset_name(self.codec)

    @property
    def label(self) -> str:
        return f"{self.charset} (DOS)" if self.codec in _DOS else self.charset

    @property
    def note(self) -> str:
        """The import note for a user who has not been asked."""
        return tr(
            "the file is read as {charset}: “{words}”. If that looks wrong, choose another encoding",
            charset=self.charset,
            words=self.example,
        )


def charset_name(codec: str) -> str:
    """Return the name of a codec that users see. `chosen_codec` accepts it."""
    return re.sub(r"^CP(?=125)", "Windows-", codec.upper())


def chosen_codec(name: str) -> str:
    """Return the codec for the name of an encoding, and "" for no name. Raises UnknownEncoding."""
    codec = codec_of(name)
    if name and not codec:
        raise UnknownEncoding(
            tr(
                "“{name}” is not an encoding; examples are windows-1252, cp850 and mac-roman",
                name=name[:40],
            )
        )
    return codec


def readings_of(data: bytes, codec: str = "", *, is_cut: bool = False) -> list[Reading]:
    """Return the different readings of a file, or [] if it is Unicode, ASCII or no text.

    The first one is that of `codec`, or else of the detected encoding. The others have no invalid bytes.
    """
    used = find_codec(data, codec, is_cut=is_cut)
    if used.startswith("utf-") or data.isascii() or b"\0" in data[:_SAMPLE_BYTES]:
        return []
    words = _words(data)
    shown = _most_telling(words)
    found: dict[str, Reading] = {}
    for each in dict.fromkeys((used, *CODECS)):
        text = _joined(words, each)
        if not found or not _INVALID.search(text):
            found.setdefault(text, Reading(each, _INVALID.sub("\ufffd", _joined(shown, each))))
    return list(found.values())


def continued_codec(data: bytes, earlier_text: str, earlier_codec: str) -> str:
    """Return the codec of a file that has been changed: the earlier one, if that keeps more of its words."""
    detected = find_codec(data)
    if detected.startswith("utf-") or earlier_codec.startswith("utf-"):
        return detected
    earlier = set(re.findall(r"\w+", earlier_text))

    def count_kept(codec: str) -> int:
        return len(earlier.intersection(re.findall(r"\w+", decode(data, codec).text)))

    return max((detected, earlier_codec), key=count_kept)


def _words(data: bytes) -> list[bytes]:
    """Return the first different words of a file that are not ASCII."""
    first = _NOT_ASCII.search(data)
    start = max(0, first.start() - _WORD_BYTES // 2) if first else 0
    found = dict.fromkeys(_WORD.findall(data, start, start + _SAMPLE_BYTES))
    return list(islice((each for each in found if not each.isascii()), _MAX_WORDS))


def _most_telling(words: list[bytes]) -> list[bytes]:
    """Return a few words, if possible those with bytes that the words before them lack."""
    seen = set(range(0x80))
    new = []
    for word in words:
        if not seen.issuperset(word):
            seen.update(word)
            new.append(word)
    return list(dict.fromkeys((*new, *words)))[:_EXAMPLE_WORDS]


def _joined(words: list[bytes], codec: str) -> str:
    return " ".join(decode(each[:_WORD_BYTES], codec, is_cut=True).text for each in words)
