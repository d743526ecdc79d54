"""Prepares the dates of an xlsx file for LibreOffice. This runs only in `render_child`.

LibreOffice replaces each slash in the format of a date with the reader's separator, but keeps the order.
A German would get `6.3.2030` for 3 June.
"""

from __future__ import annotations

import re
from html import escape, unescape
from io import BytesIO
from shutil import copyfileobj
from typing import Final
from zipfile import ZIP_DEFLATED, ZipFile

from penncloud.services.previews.office_format_codes import escape_kept_slashes

_PART_WITH_FORMATS: Final = re.compile(r"\b(styles|chart)[0-9]*\.xml$", re.IGNORECASE)
_CODE: Final = re.compile(rb"""formatCode=("[^"<]*"|'[^'<]*')""")


def with_clear_dates(content: bytes, region: str) -> bytes:
    """Return an xlsx file whose date formats escape the slashes that `format_number` would keep."""

    def attribute(found: re.Match[bytes]) -> bytes:
        code = unescape(found[1][1:-1].decode(errors="replace"))
        new = escape_kept_slashes(code, region)
        return found[0] if new == code else f'formatCode="{escape(new)}"'.encode()

    archive, changed = ZipFile(BytesIO(content)), {}
    for name in filter(_PART_WITH_FORMATS.search, archive.namelist()):
        old = archive.read(name)
        if (new := _CODE.sub(attribute, old)) != old:
            changed[name] = new
    if not changed:
        return content
    result = BytesIO()
    with ZipFile(result, "w", ZIP_DEFLATED, compresslevel=1) as copy:
        for name in dict.fromkeys(archive.namelist()):
            with copy.open(name, "w") as part:
                copyfileobj(BytesIO(changed[name]) if name in changed else archive.open(name), part)
    return result.getvalue()
