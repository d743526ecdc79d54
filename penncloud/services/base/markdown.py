"""Markdown of users as HTML that is safe in our pages: CommonMark with tables and strikethrough.

Importing this takes time and memory. A text of a megabyte takes seconds, so long ones are rendered in a
process of their own, see `previews`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import nh3
from markdown_it import MarkdownIt

_PARSER: Final = MarkdownIt("commonmark").enable(["table", "strikethrough"])


def to_html(text: str, address: Callable[[str, str], str | None] = lambda _, url: url) -> str:
    """Return HTML without scripts, styles and forms. Links open in a new window.

    `address` gets the tag ("a" or "img") and the address of each link and image, and returns the address to
    use, or None for none.
    """

    def keep_attribute(tag: str, attribute: str, value: str) -> str | None:
        is_address = (tag, attribute) in (("a", "href"), ("img", "src"))
        return address(tag, value) if is_address else value

    return nh3.clean(
        _PARSER.render(text),
        attribute_filter=keep_attribute,
        set_tag_attribute_values={"a": {"target": "_blank"}},
    )
