"""Runs scripts of the spreadsheet editor in QuickJS, with the packages of Univer that they load.

Read a program at the import, because a confined process cannot open it. A script can reach nothing but
its arguments. This runs only in `render_child`.
"""

from __future__ import annotations

import re
import time
from pathlib import Path
from typing import Final

import quickjs

from penncloud.platform.resources import static_dir

_STACK_BYTES: Final = 4_000_000
_IMPORT: Final = re.compile(r'^import (\{[^}]*\}) from "([^"]+)";', re.MULTILINE)
_EXPORT: Final = re.compile(r"^export (?=(?:class|const|function\*?) (\w+))", re.MULTILINE)
# Begins a package, as `concatenate_modules` in scripts/installing/browser_libraries.py writes it.
_PACKAGE: Final = re.compile(rb'\n"([^"\n]+)"\(module, exports\) \{')
# The Univer packages that implement number formats and rare functions, and their dependencies.
_BORROWED: Final = re.compile(
    rb"rxjs|@wendellhu/redi|@univerjs/(core|engine-formula|protocol|rpc|themes)"
)


def _link(path: Path, linked: dict[Path, str]) -> str:
    """Add a module to `linked`, after those that it imports. Return the name of its exports.

    QuickJS has no loader of modules for Python, so each becomes a function.
    """

    def imported(match: re.Match[str]) -> str:
        return f"const {match[1]} = {_link((path.parent / match[2]).resolve(), linked)};"

    if path not in linked:
        source = _IMPORT.sub(imported, path.read_text("utf-8"))
        exports = ", ".join(_EXPORT.findall(source))
        body = f'"use strict"; {_EXPORT.sub("", source)}\nreturn {{ {exports} }};'
        linked[path] = f"const module{len(linked)} = (() => {{ {body} }})();\n"
    return f"module{list(linked).index(path)}"


def read_program(name: str) -> str:
    """Return a module of static/ and those that it imports as one script, whose exports are global."""
    linked: dict[Path, str] = {}
    entry = _link((static_dir() / name).resolve(), linked)
    return "".join(linked.values()) + f"Object.assign(globalThis, {entry});"


def _read_packages() -> dict[str, bytes]:
    joined = (static_dir() / "vendor/univer/univer.mjs").read_bytes()
    _, *pieces = _PACKAGE.split(joined)
    return {
        name.decode(): source.removesuffix(b"},")
        for name, source in zip(pieces[::2], pieces[1::2], strict=True)
        if _BORROWED.fullmatch(name)
    }


PACKAGES: Final = _read_packages()


def load(program: str) -> quickjs.Context:
    context = quickjs.Context()
    context.set_max_stack_size(_STACK_BYTES)
    context.add_callable("sourceOf", lambda name: PACKAGES[name].decode())
    context.add_callable("cpuTimeMs", lambda: time.process_time() * 1000)
    context.eval(program)
    return context
