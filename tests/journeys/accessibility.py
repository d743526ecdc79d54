"""Checks pages with axe-core, but each kind of part only once in a run.

A part is an element with its content. Two parts are of the same kind if they, their contents and their
ancestors have the same descriptions in `page_parts.js`. A part counts as checked if its page had no
findings, and axe could judge all of its elements.
"""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Final

from playwright.sync_api import Page

_DESCRIBE: Final = Path(__file__).with_name("page_parts.js").read_text("utf-8")

# Report only serious and critical findings. Also report text in the colour of its background, which axe
# only marks for review because it may be hidden on purpose. Our pages never hide text that way.
_AXE: Final = """async (excluded) => {
  const lesser = axe._audit.rules.filter((rule) => ["minor", "moderate"].includes(rule.impact));
  const exclude = excluded.map((index) => describedElements[index]).filter((one) => one.isConnected);
  const result = await axe.run({include: document, exclude}, {
    resultTypes: ["violations", "incomplete"],
    rules: Object.fromEntries(lesser.map((rule) => [rule.id, {enabled: false}])),
    preload: false,
    elementRef: true,
  });
  const isInvisible = (node) => node.any.some((check) => check.data?.messageKey === "equalRatio");
  const invisible = result.incomplete
    .map((one) => ({...one, nodes: one.nodes.filter(isInvisible)}))
    .filter((one) => one.nodes.length);
  const findings = [...result.violations, ...invisible]
    .filter((one) => one.impact === "serious" || one.impact === "critical")
    .map((one) => one.id + ": " + one.help + ": "
                  + one.nodes.slice(0, 4).map((node) => node.html.slice(0, 160)).join(" | "));
  // axe cannot judge text under a menu, or a notice that has gone. Short texts are a kind of their own.
  const isShort = (node) => node.any.some((check) => check.data?.messageKey === "shortTextContent");
  const undecided = result.incomplete.flatMap((one) => one.nodes).filter((node) => !isShort(node));
  const gone = describedElements.filter((one) => !one.isConnected);
  const unjudged = [...undecided.map((node) => node.element), ...gone];
  return [findings, unjudged.map((one) => describedElements.indexOf(one)).filter((x) => x >= 0)];
}"""


def find_faults(page: Page) -> list[str]:
    """Return axe's serious findings in those parts of the present page whose kind is not checked yet."""
    parents, descriptions = zip(*json.loads(page.evaluate(_DESCRIBE)), strict=True)
    kinds = _kinds_of(parents, descriptions)
    # All workers of a run add to this file.
    record = Path(os.environ["PENNCLOUD_TEST_CACHE"], "accessible-parts")
    checked = set(record.read_text().split()) if record.exists() else set()
    if kinds[0] in checked:  # the whole page
        return []
    excluded = [
        index
        for index, kind in enumerate(kinds)
        if kind in checked and kinds[parents[index]] not in checked
    ]
    if not page.evaluate("window.axe !== undefined"):
        page.evaluate(_axe_source())
    findings, unjudged = page.evaluate(_AXE, excluded)
    if not findings:
        passed = set(kinds) - checked
        for element in unjudged:
            passed -= {kinds[index] for index in _with_ancestors(element, parents)}
        with record.open("ab", buffering=0) as file:
            file.write("".join(f"{kind}\n" for kind in passed).encode())
    return findings


def _with_ancestors(index: int | None, parents: tuple[int | None, ...]) -> Iterator[int]:
    while index is not None:
        yield index
        index = parents[index]


def _kinds_of(parents: tuple[int | None, ...], descriptions: tuple[str, ...]) -> list[str]:
    """Return a hash for the part of each element. Parents come before their children."""
    places: list[str] = []  # a hash of each element and its ancestors
    for parent, description in zip(parents, descriptions, strict=True):
        places.append(_hash(description, "" if parent is None else places[parent]))
    kinds = [""] * len(places)
    contents: list[list[str]] = [[] for _ in places]
    for index in reversed(range(len(places))):
        distinct_children = dict.fromkeys(contents[index])
        kinds[index] = _hash(places[index], *distinct_children)
        if (parent := parents[index]) is not None:
            contents[parent].append(kinds[index])
    return kinds


def _hash(*texts: str) -> str:
    return hashlib.sha256("\n".join(texts).encode()).hexdigest()[:16]


@cache
def _axe_source() -> str:
    path = Path(__file__).parents[2] / "node_modules/axe-core/axe.min.js"
    return path.read_text("utf-8") + "\n;undefined"
