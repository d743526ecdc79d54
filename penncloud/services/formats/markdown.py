"""Markdown of users as HTML that is safe in our pages.

The dialect is CommonMark with tables, tasks, strikethrough and bare links.

Importing this takes time and memory. A text of a megabyte takes seconds, so long ones are rendered in a
process of their own, see `previews`.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Callable, Collection
from html import escape
from typing import Final
from urllib.parse import urlsplit

import nh3
from markdown_it import MarkdownIt, rules_inline
from markdown_it.common.utils import unescapeAll
from markdown_it.rules_core import StateCore
from markdown_it.rules_inline import StateInline

from penncloud.platform.i18n import translate, trc
from penncloud.services.formats.links import SCHEMES, find_links, link_at

Address = Callable[[str, str], str | None]

_FORMULA: Final = re.compile(r"\$\$[^$]+\$\$|\$(?!\s)[^$\n]+(?<!\s)\$(?!\d)")
_TASK: Final = re.compile(r"\[([ xX])\](?=\s|$)")
# `clean` removes all fields, so checkboxes pass it as these marks. Its result cannot have them within a
# text or an attribute, where it escapes angle brackets or quotes.
_OPEN_TASK: Final = '<data value="open-task"></data>'
_DONE_TASK: Final = '<data value="done-task"></data>'
_ATTRIBUTES: Final = {**nh3.ALLOWED_ATTRIBUTES, "data": {"value"}}


def _text(state: StateInline, is_silent: bool) -> bool:
    """Parse a bare link, or plain text up to the next mark or link."""
    if is_silent or state.linkLevel > 0:
        return rules_inline.text(state, is_silent)
    known, start = state.env.setdefault("link_starts", {}), state.pos
    if (starts := known.get(state.src)) is None:
        starts = known[state.src] = [*(x.start for x in find_links(state.src)), len(state.src)]
    following = starts[bisect_left(starts, start)]
    if following == start and _push_link(state):
        return True
    is_text = rules_inline.text(state, True)
    if following > start:
        state.pos = min(state.pos, following)
    state.pending += state.src[start : state.pos]
    return is_text


def _push_link(state: StateInline) -> bool:
    marks = "*_~" if state.delimiters and state.delimiters[-1].open else ""
    link = link_at(state.src, state.pos, state.posMax, marks)
    if link is not None:
        state.push("link_open", "a", 1).attrs = {
            "href": state.md.normalizeLink(unescapeAll(link.url))
        }
        state.push("text", "", 0).content = unescapeAll(link.text)
        state.push("link_close", "a", -1)
        state.pos = link.end
    return link is not None


def _formula(state: StateInline, is_silent: bool) -> bool:
    """Parse TeX between dollar signs as code, so that its backslashes and underscores stay."""
    found = state.env.get("has_formulas") and _FORMULA.match(state.src, state.pos, state.posMax)
    if not found:
        return False
    if not is_silent:
        state.push("code_inline", "code", 0).content = found[0]
    state.pos = found.end()
    return True


def _tasks(state: StateCore) -> None:
    """Mark the items of lists that begin with `[ ]` or `[x]`."""
    for item, block, text in zip(state.tokens, state.tokens[1:], state.tokens[2:], strict=False):
        is_item = (item.type, block.type) == ("list_item_open", "paragraph_open")
        if is_item and (found := _TASK.match(text.content)):
            mark = _DONE_TASK if found[1].strip() else _OPEN_TASK
            text.content = mark + text.content[found.end() :]


_PARSER: Final = MarkdownIt("commonmark").enable(["table", "strikethrough"])
_PARSER.inline.ruler.at("text", _text)
_PARSER.inline.ruler.after("text", "formula", _formula)
_PARSER.core.ruler.before("inline", "tasks", _tasks)


def to_html(
    text: str,
    address: Address = lambda _, url: url,
    *,
    image_schemes: Collection[str] = (),
    has_formulas: bool = False,
) -> str:
    """Return HTML without scripts, styles and forms. For `address` and `image_schemes`, see `clean`."""
    html = _PARSER.render(text, {"has_formulas": has_formulas})
    html = clean(html, address, image_schemes=image_schemes)
    label = escape(translate(trc("task", "Done")))
    for mark, state in ((_OPEN_TASK, ""), (_DONE_TASK, " checked")):
        html = html.replace(mark, f'<input type="checkbox" aria-label="{label}" disabled{state}>')
    return html


def clean(html: str, address: Address, *, image_schemes: Collection[str] = ()) -> str:
    """Return HTML without scripts, styles and forms. Links open in a new window.

    `address` gets the tag ("a" or "img") and the address of each link and image, and returns the address to
    use, or None for none. Only images can have the `image_schemes`.
    """

    def keep_attribute(tag: str, attribute: str, value: str) -> str | None:
        if (tag, attribute) not in (("a", "href"), ("img", "src")):
            return value
        try:
            is_for_images = urlsplit(value).scheme in image_schemes
        except ValueError:
            return None
        return None if is_for_images and tag != "img" else address(tag, value)

    return nh3.clean(
        html,
        attributes=_ATTRIBUTES,
        attribute_filter=keep_attribute,
        url_schemes={*SCHEMES, *image_schemes},
        set_tag_attribute_values={"a": {"target": "_blank"}},
    )
