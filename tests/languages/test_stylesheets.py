"""The stylesheets name no physical side, so that pages mirror for languages written from right to left.

The comment `/* physical: REASON */` exempts its line. Multiply other distances by `var(--forward)`.
"""

from __future__ import annotations

import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

_DECLARATION = re.compile(r"([\w-]+)\s*:\s*([^;{}]+)(?=[;}])")
_FOUR_SIDES = re.compile(r"(scroll-)?(margin|padding)|inset|border-(width|style|color)")


def _split(value, separator):
    """Split outside parentheses."""
    parts, depth = [""], 0
    for character in value:
        depth += (character == "(") - (character == ")")
        if character == separator and not depth:
            parts.append("")
        else:
            parts[-1] += character
    return [part for part in parts if part not in ("", "inset", "!important")]


def _is_one_sided(distance):
    return (
        bool(re.match(r"[-.\d]|calc", distance)) and distance != "0" and "--forward" not in distance
    )


def _is_physical(name, value):
    parts = _split(value, " ")
    if re.search(r"\b(left|right)\b", f"{name} {value}"):
        return True
    if _FOUR_SIDES.fullmatch(name):
        return len(parts) == 4 and parts[1] != parts[3]
    if name == "border-radius":
        corners = [*parts, parts[1]] if len(parts) == 3 else parts * 4
        return corners[0] != corners[1] or corners[2] != corners[3]
    if name.endswith("shadow") or name == "translate":
        return any(_is_one_sided(_split(each, " ")[0]) for each in _split(value, ","))
    if name == "transform-origin":
        return parts[0] not in ("50%", "center", "top", "bottom")
    moves = [re.fullmatch(r"translate(?:X|3d)?\((.*)\)", part) for part in parts]
    return any(_is_one_sided(_split(move[1], ",")[0]) for move in moves if move)


def _physical_declarations(css):
    css = re.sub(r"(?m)^.*/\* physical: .+\*/", "", css)
    css = " ".join(re.sub(r"(?s)/\*.*?\*/", "", css).split())
    return [each[0] for each in _DECLARATION.finditer(css) if _is_physical(*each.groups())]


class StylesheetTests(SynchronousTestCase):
    def test_all_stylesheets_are_logical(self):
        paths = (Path(__file__).parents[2] / "static/css").glob("*.css")
        found = {path.name: _physical_declarations(path.read_text("utf-8")) for path in paths}
        self.assertIn("penncloud.css", found)
        self.assertEqual({name: each for name, each in found.items() if each}, {})

    def test_physical_declarations_are_found_unless_exempted(self):
        for each in (
            "margin-left: 1px",
            "right: 0",
            "text-align: left",
            "padding: 0 calc(1px + 1em) 0 0",
            "border-radius: 2px 0 0 2px",
            "box-shadow: 0 1px red, inset 2px 0 red",
            "transform: scale(2) translateX(-100%)",
            "translate: 1rem 0",
            "transform-origin: 0 0",
        ):
            self.assertEqual(_physical_declarations(f"a:hover {{ top: 0; {each}; }}"), [each])
            self.assertEqual(_physical_declarations(f"a {{\n{each}; /* physical: a map */\n}}"), [])
