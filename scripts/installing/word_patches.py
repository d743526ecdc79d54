"""Changes behavior of the Word editor's bundled library that it has no options for.

The patterns match minified code, and must not depend on the names that esbuild chooses.
"""

from __future__ import annotations

import re
from typing import NamedTuple

_NAME = r"[\w$]+"


class _Patch(NamedTuple):
    pattern: str
    replacement: str
    matches: int = 1


_PATCHES = (
    # The library flattens pasted fields that can load or run something. ADDIN fields only hold data, such as
    # the citations of Zotero, EndNote and Mendeley.
    _Patch(r'"MACROBUTTON","PRINT","ADDIN"\]', '"MACROBUTTON","PRINT"]'),
    # It also flattens pasted links to files. Keep those whose target the document already has.
    _Patch(
        rf"(?P<head>function {_NAME}\((?P<file>{_NAME}),(?P<target>{_NAME}),(?P<part>{_NAME})="
        rf"(?P=file)\.mainDocumentPart\)\{{let {_NAME}=)(?P<check>{_NAME}\((?P=target)\))"
        rf"(?=;.{{0,200}}\.externalTargets\.find\({_NAME}=>.{{0,40}}\.type===(?P<type>{_NAME})&&)",
        r"\g<head>\g<file>.externalTargets.some(link=>link.ownerPart===\g<part>"
        r"&&link.type===\g<type>&&link.rawTarget===\g<target>)?\g<target>:\g<check>",
    ),
    # The content security policy reports each style that the browser parses, even outside the page. The
    # library reads styles only as text, so the paste step gives them names that mean nothing to the browser.
    _Patch(r'\.getAttribute\("style"\)', '.getAttribute("data-style")', matches=3),
    _Patch(
        r'\.getElementsByTagName\("style"\)', '.querySelectorAll("[data-pasted-sheet]")', matches=2
    ),
    # When it opens a file, the library fills the fields that are linked to data. If that data is empty, the
    # field shows a prompt such as "[Address]", which has to stay.
    _Patch(
        rf"return {_NAME}\.placeholderDocPart!==void 0\?\{{text:[^{{}}]+\}}"
        r':\{text:"",showingPlaceholder:!1\}',
        "return null",
    ),
    # A paper size without an orientation would turn all sections the same way. Each keeps its orientation.
    _Patch(
        rf"(?P<head>let (?P<width>{_NAME})=(?P<change>{_NAME})\.pageWidthTwips"
        rf"\?\?(?P<old>{_NAME})\.widthTwips,"
        rf"(?P<height>{_NAME})=(?P=change)\.pageHeightTwips\?\?(?P=old)\.heightTwips;)",
        r"\g<head>if(\g<change>.orientation===void 0"
        r"&&\g<width>>\g<height>!==\g<old>.widthTwips>\g<old>.heightTwips)"
        r"[\g<width>,\g<height>]=[\g<height>,\g<width>];",
    ),
    # For a search result or a spelling mistake, the library scrolls the paragraph's first line to the upper
    # edge. That hides the lines before the word, and in a long paragraph the word itself.
    _Patch(
        rf"(?P<head>\.setSelection\(\{{anchor:(?P<start>{_NAME}),head:\{{[^{{}}]+\}}\}}\),{_NAME})"
        rf"\.revealParagraph\({_NAME}\.blockId\)",
        r'\g<head>.revealPosition(\g<start>,{block:"centerIfNeeded"})',
    ),
)


def patch(code: str) -> str:
    """Return the bundle with all patches. Raises SystemExit if one no longer fits the library."""
    for each in _PATCHES:
        code, matches = re.subn(each.pattern, each.replacement, code)
        if matches != each.matches:
            raise SystemExit(
                f"A patch of the Word editor matches {matches} times, not {each.matches}: {each.pattern}"
            )
    return code
