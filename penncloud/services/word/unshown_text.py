"""Finds text that Word shows and the editor does not.

The editor keeps an element that it does not expect, but shows nothing of it. Users could delete its text
without seeing it, and the `comparison` could not tell.
"""

from __future__ import annotations

from typing import Final
from xml.etree.ElementTree import Element

_BLOCKS: Final = frozenset({"p", "tbl", "sdt", "customXml"})
_SPANS: Final = frozenset(
    {"hyperlink", "fldSimple", "smartTag", "ins", "moveTo", "bdo", "dir", "sdt", "customXml"}
)
# For each element, the children whose text the editor shows.
_SHOWN: Final[dict[str, frozenset[str]]] = {
    **dict.fromkeys(("p", *_SPANS), _SPANS | {"r"}),
    **dict.fromkeys(("body", "hdr", "ftr", "footnote", "endnote", "tc"), _BLOCKS),
    "document": frozenset({"body"}),
    "footnotes": frozenset({"footnote"}),
    "endnotes": frozenset({"endnote"}),
    "tbl": frozenset({"tr", "sdt"}),
    "tr": frozenset({"tc", "sdt"}),
    "r": frozenset({"t"}),
}
# These can contain whatever their parent can.
_WRAPPERS: Final = frozenset({"sdt", "sdtContent", "customXml"})
# Graphics and equations have their own notices, and Word does not show the others either.
_SKIPPED: Final = frozenset({"drawing", "pict", "object", "oMath", "del", "moveFrom", "Fallback"})
_MAX_NESTED_TABLES: Final = 16


def has_unshown_text(story: Element) -> bool:
    """Return whether a part, such as the body or a header, has text that the editor would not show."""
    return _hides_text(story, story.tag, 0)


def _hides_text(element: Element, container: str, tables: int) -> bool:
    """`container` is the tag of the element or, if that is a wrapper, of the nearest other ancestor."""
    if _is_malformed(element) or tables > _MAX_NESTED_TABLES:
        return _has_text(element)
    for child in element:
        if child.tag == "sdtContent" or child.tag in _SHOWN.get(container, ()):
            inner = container if child.tag in _WRAPPERS else child.tag
            if child.tag != "t" and _hides_text(child, inner, tables + (child.tag == "tbl")):
                return True
        elif _has_text(child):
            return True
    return False


def _is_malformed(element: Element) -> bool:
    """Word accepts these faults. For example, the R package flextable has put names into table rows."""
    texts = (element.text, *(each.tail for each in element))
    has_stray_text = any(each and not each.isspace() for each in texts)
    return has_stray_text or (element.tag == "tbl" and element.find("p") is not None)


def _has_text(element: Element) -> bool:
    if element.tag == "t":
        return bool((element.text or "").strip())
    return element.tag not in _SKIPPED and any(map(_has_text, element))
