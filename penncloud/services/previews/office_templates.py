"""Turns a dotx or xltx template into a docx or xlsx file. Runs only in `render_child`.

The two differ only in the content type of their main part (ECMA-376), so all other parts stay as they are.
"""

from __future__ import annotations

from io import BytesIO
from shutil import copyfileobj
from typing import Final
from zipfile import ZIP_DEFLATED, ZipFile

_TYPES: Final = {
    "wordprocessingml.template.main+xml": "wordprocessingml.document.main+xml",
    "spreadsheetml.template.main+xml": "spreadsheetml.sheet.main+xml",
}


def answer(template: bytes) -> bytes:
    """Return the new file. Raises whatever `zipfile` raises for a damaged one, and ValueError."""
    result = BytesIO()
    with ZipFile(BytesIO(template)) as source, ZipFile(result, "w", ZIP_DEFLATED) as target:
        names = list(dict.fromkeys(source.namelist()))
        if "[content_types].xml" not in map(str.lower, names):
            raise ValueError("this is no Office Open XML file")
        for name in names:
            if name.lower() == "[content_types].xml":
                target.writestr(name, _with_document_types(source.read(name)))
                continue
            with source.open(name) as old, target.open(name, "w") as new:
                copyfileobj(old, new)
    return result.getvalue()


def _with_document_types(xml: bytes) -> bytes:
    for old, new in _TYPES.items():
        for encoding in ("utf-8", "utf-16-le"):
            xml = xml.replace(old.encode(encoding), new.encode(encoding))
    return xml
