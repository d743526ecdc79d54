"""Lets the worker of PDF.js save a picture of a text for which the file's font has no letters.

Otherwise it saves only the value, of which other programs show some letters or none. The page sends the
picture as `drawing`, see static/js/pdf/drawn-text.js. The patterns match minified code.
"""

from __future__ import annotations

import re

WORKER = "pdfjs/pdf.worker.min.mjs"
_PATCHES = {
    # `_getAppearance` of a form field. Its fourth argument has the values.
    r"return(\{needAppearances:!0\})": r"return arguments[3].get(this.data.id)?.drawing??\1",
    # `createNewAppearanceStream` of an added text, which is its first argument.
    r"(\.encodeString\(\w+\);if\(\w+\.length>1\))return null;": r"\1arguments[0].isDrawn=!0;",
    r'(/Helv .{0,300}\.push\("ET","Q"\);const \w+=)': r"\1arguments[0].isDrawn?arguments[0].drawing:",
}


def patch(code: str) -> str:
    """Return the worker with all patches. Raises SystemExit if one no longer fits the library."""
    for pattern, replacement in _PATCHES.items():
        code, matches = re.subn(pattern, replacement, code)
        if matches != 1:
            raise SystemExit(f"A patch of PDF.js matches {matches} times, not once: {pattern}")
    return code
