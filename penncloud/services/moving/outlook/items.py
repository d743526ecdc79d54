"""The items of an Outlook data file, each of which is a set of numbered properties (MS-OXPROPS)."""

from __future__ import annotations

import hashlib
import re
import struct
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from itertools import pairwise
from typing import Final
from uuid import UUID

from attrs import frozen
from compressed_rtf import decompress

from penncloud.platform.i18n import tr
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.mail_charsets import decode_bytes
from penncloud.services.formats.rtf import read_rtf
from penncloud.services.mail.message.headers import clean_text
from penncloud.services.mail.message.plain_text import from_html

EPOCH: Final = datetime(1601, 1, 1, tzinfo=UTC)
# Outlook writes 4501 for "none".
_LAST_YEAR: Final = 4499
_UNICODE: Final = 0x1F
_BINARY: Final = 0x102
_MULTIPLE: Final = 0x1000

CLASS: Final = 0x001A
IMPORTANCE: Final = 0x0017
RECIPIENT_TYPE: Final = 0x0C15
BODY: Final = 0x1000
RTF: Final = 0x1009
HTML: Final = 0x1013
NAME: Final = 0x3001
CREATED: Final = 0x3007
MODIFIED: Final = 0x3008
_SUBJECT: Final = 0x0037
_SEARCH_KEY: Final = 0x300B
_FILE_NAMES: Final = (0x3707, 0x3704, NAME)
_INTERNET_CODE_PAGE: Final = 0x3FDE
_CODE_PAGE: Final = 0x3FFD
# The name, the address in SMTP, the address in the person's own system, and the search key.
_RECIPIENT: Final = (NAME, 0x39FE, 0x3003, _SEARCH_KEY)
_AUTHOR: Final = (0x0042, 0x5D02, 0x0065, 0x003B)
_SENDER: Final = (0x0C1A, 0x5D01, 0x0C1F, 0x0C1D)

# Each file has its own numbers from here on. We use the long IDs instead, and invent keys for two cases.
FIRST_NAMED: Final = 0x8000
MEETING: Final = 0x1_0000
CATEGORIES: Final = 0x2_0000
_PROPERTY_SETS: Final = {
    UUID("6ed8da90-450b-101b-98da-00aa003f1305").bytes_le: MEETING,
    # Appointment, Task, Address and Common, whose IDs do not overlap.
    **{UUID(f"0006200{each}-0000-0000-c000-000000000046").bytes_le: 0 for each in "2348"},
}
_PUBLIC_STRINGS: Final = 2
# Properties are in the code page of Windows, also if the message was sent in another.
_WINDOWS_PAGES: Final = {
    page: own
    for own, pages in {
        0: (1200, 20127, 65000, 65001),
        932: (50220, 50221, 50222, 51932),
        936: (52936,),
        949: (50225,),
        1250: (28592,),
        1251: (20866, 21866, 28595),
        1252: (28605,),
        1253: (28597,),
        1256: (28596,),
        1257: (28594, 28603),
    }.items()
    for page in pages
}
_ADDRESS: Final = re.compile(
    r"""(?i)(?:smtp:)?['<]?([^\s<>()",;:@/][^\s<>()",;:@]*@[\w.-]+)['>]?"""
)


class Damaged(Exception):
    """A part of the file cannot be read."""


@frozen
class Item:
    """An Outlook object, such as a message or a recipient, as a set of properties.

    `values` has the type and the bytes of each property. `charset` is that of the surrounding item.
    """

    values: Mapping[int, tuple[int, bytes]]
    charset: str = ""
    recipients: Sequence[Item] = ()
    attachments: Sequence[Attachment] = ()
    is_complete: bool = True

    def data(self, key: int) -> bytes:
        return self.values.get(key, (0, b""))[1]

    def number(self, key: int, default: int = 0) -> int:
        data = self.data(key)[:8]
        return int.from_bytes(data, "little") if data else default

    def time(self, *keys: int) -> datetime | None:
        for key in keys:
            with suppress(OverflowError):
                moment = EPOCH + timedelta(seconds=self.number(key) // 10**7)
                if EPOCH.year < moment.year <= _LAST_YEAR:
                    return moment
        return None

    def text(self, *keys: int) -> str:
        """Decode and return the first non-empty string among the given properties."""
        return next(filter(None, (self._decode(key, self.data(key)) for key in keys)), "")

    def several(self, key: int) -> list[bytes]:
        """Return the values of a multi-valued string or binary property (MS-PST, 2.3.3.4.2)."""
        kind, data = self.values.get(key, (0, b""))
        count = int.from_bytes(data[:4], "little")
        if not kind & _MULTIPLE or 4 + 4 * count > len(data):
            return []
        offsets = [*struct.unpack_from(f"<{count}I", data, 4), len(data)]
        if offsets != sorted(offsets):
            return []
        return [data[start:end] for start, end in pairwise(offsets)]

    def _decode(self, key: int, data: bytes) -> str:
        if not data:
            return ""
        kind, charset = self.values[key][0] & ~_MULTIPLE, self.own_charset
        if kind == _UNICODE:
            return data.decode("utf-16-le", "replace").rstrip("\0")
        if kind == _BINARY and (page := self.number(_INTERNET_CODE_PAGE)):
            charset = f"cp{page}"
        return decode_bytes(data, charset).rstrip("\0")

    @property
    def own_charset(self) -> str:
        pages = map(self.number, (_CODE_PAGE, _INTERNET_CODE_PAGE))
        page = next(filter(None, (_WINDOWS_PAGES.get(each, each) for each in pages)), 0)
        return f"cp{page}" if page else self.charset

    @property
    def subject(self) -> str:
        # A marker and the length of "Re: " can precede it (MS-PST, 2.5.3.1.1.1).
        text = self.text(_SUBJECT)
        return clean_text(text[2:] if text.startswith("\x01") else text)

    @property
    def file_name(self) -> str:
        return clean_text(self.text(*_FILE_NAMES))

    @property
    def categories(self) -> list[str]:
        names = (clean_text(self._decode(CATEGORIES, each)) for each in self.several(CATEGORIES))
        return list(filter(None, names))

    @property
    def uid(self) -> str:
        """A UID from the item's search key, which survives changing, copying and exporting the item."""
        key = self.data(_SEARCH_KEY) or self.data(CREATED) + self.subject.encode()
        return hashlib.sha256(key).hexdigest()[:32]

    def address(self, *keys: int) -> str:
        """Return the first SMTP address among the properties, skipping Exchange's /O=LAB/CN=ADA form."""
        found = (_ADDRESS.fullmatch(clean_text(self.text(key)[:500]).strip()) for key in keys)
        return next((each[1] for each in found if each), "")

    def person(self, keys: tuple[int, int, int, int] = _RECIPIENT) -> NamedAddress:
        name, smtp, native, search_key = keys
        own = self.text(native).lower()
        same = (x for x in self.recipients if own and x.text(_RECIPIENT[2]).lower() == own)
        address = self.address(smtp, native, search_key, name)
        address = address or next((each.person().address for each in same), "")
        title = clean_text(self.text(name, native)[:200]).strip("' ")
        return NamedAddress("" if title == address else title, address)

    @property
    def author(self) -> NamedAddress:
        author, sender = self.person(_AUTHOR), self.person(_SENDER)
        return sender if not author.address and author.name in ("", sender.name) else author

    def bodies(self, warnings: list[str]) -> tuple[str, str, bytes]:
        """Return the plain text, the HTML, and the RTF if only that has the formatting."""
        plain, html = self.text(BODY), self.text(HTML)
        if html or not self.data(RTF):
            return plain, html, b""
        try:
            rtf = decompress(self.data(RTF))
        except Exception:  # noqa: BLE001 - the library has no exception class of its own
            warnings.append(tr("its formatted text is damaged, and is left out"))
            return plain, "", b""
        rich = read_rtf(rtf)
        if rich.is_html:
            return plain, rich.text, b""
        return plain or rich.text, "", b"" if rb"\fromtext" in rtf[:200] else rtf

    def notes(self, warnings: list[str]) -> str:
        if not (text := self.text(BODY)):
            plain, html, _ = self.bodies(warnings)
            text = plain or from_html(html)
        return text.strip()


@frozen
class Attachment:
    """An Outlook attachment. `read` returns a file, an item, or None for a link. Raises Damaged, TooLarge."""

    properties: Item
    read: Callable[[], bytes | Item | None]

    @property
    def left_out(self) -> str:
        name = self.properties.file_name[:200]
        return tr("it is imported without its attachment “{name}”", name=name)


class TooLarge(Exception):
    """The attachments exceed the limit of a message."""


def named_keys(name_map: Item) -> dict[int, int]:
    """Return our keys for the numbers that a file has given to named properties (MS-PST, 2.4.7)."""
    sets, entries, strings = map(name_map.data, (2, 3, 4))
    keywords = struct.pack("<I", 16) + "Keywords".encode("utf-16-le")
    keys = {}
    for name, flags, index in struct.iter_unpack("<IHH", entries[: len(entries) // 8 * 8]):
        number, is_string = divmod(flags, 2)
        if is_string:
            if number == _PUBLIC_STRINGS and strings.startswith(keywords, name):
                keys[FIRST_NAMED + index] = CATEGORIES
        elif number > _PUBLIC_STRINGS:
            base = _PROPERTY_SETS.get(sets[16 * (number - 3) : 16 * (number - 2)])
            if base is not None and base + name >= FIRST_NAMED:
                keys[FIRST_NAMED + index] = base + name
    return keys
