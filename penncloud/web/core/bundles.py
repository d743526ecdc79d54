"""Bundles the scripts and style sheets of a page, from the output of static/minify.cjs.

A page gets two bundles of each kind: one that all pages share, and one with the rest. An address lists the
sources, so any server of the same release can answer it: `/static/HASH/joined/css/mail.css,css/later.css`.
HASH is that of the content. A bundle also has the modules that are imported later, so an open page needs
none from a server that was upgraded meanwhile. Libraries stay files of their own.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import takewhile
from typing import Any, Final

import msgspec

PREFIX: Final = "joined/"
_MAX_SOURCES: Final = 32
_MAX_KEPT: Final = 512
_LOADER: Final = "js/core/modules.js"
_COMMON_SCRIPT: Final = "common.js"
_PAGE_SCRIPT: Final = "js/core/page.js"
_COMMON_ENTRIES: Final = (_PAGE_SCRIPT, "js/core/search.js")
_COMMON_STYLES: Final = frozenset(
    f"css/{name}.css" for name in ("fonts", "penncloud", "frame", "overlays", "fields", "search")
)
# Users' text cannot match these: it is escaped, or has lost such elements.
_SCRIPT_START: Final = b'<script type="module" src="/static/'
_SCRIPT: Final = re.compile(_SCRIPT_START + rb'\w+/joined/([^"]+)"></script>')
_STYLE: Final = re.compile(rb'<link rel="stylesheet" href="/static/\w+/joined/([^"]+)">')


class Module(msgspec.Struct, frozen=True):
    """A minified JavaScript module, wrapped in a function, with its static and dynamic imports.

    An imported library is named by its URL.
    """

    code: str
    imports: list[str]
    later: list[str]


class Minified(msgspec.Struct, frozen=True):
    sources: dict[str, str]  # the SHA-256 of each file
    libraries: dict[str, str]  # the version of each folder of vendor/
    modules: dict[str, Module]
    styles: dict[str, str]


def version_of(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()[:16]


class Bundles:
    """Builds script and style bundles. A bundle's name is the comma-separated list of its sources."""

    def __init__(self, minified: Minified) -> None:
        self._modules = minified.modules
        self._styles = minified.styles
        self.url = lru_cache(_MAX_KEPT)(self._url)
        self._tags = lru_cache(_MAX_KEPT)(self._create_tags)

    def __contains__(self, source: str) -> bool:
        return source in self._modules or source in self._styles

    def content(self, name: str) -> bytes:
        """Return a bundle. Raises KeyError."""
        sources = name.split(",")
        if name == _COMMON_SCRIPT:
            return self._common_script().encode()
        if len(sources) > _MAX_SOURCES or not all(each in self for each in sources):
            raise KeyError(name)
        if name.endswith(".js"):
            return self._script(sources).encode()
        # Of a style sheet that is named twice, the later place decides.
        backwards = dict.fromkeys(reversed(sources))
        return "\n".join(self._styles[each] for each in reversed(backwards)).encode()

    def join(self, page: bytes) -> bytes:
        """Replace the modules of a page, and the style sheets in its head, by bundles."""
        end_of_head = page.find(b"</head>")
        if end_of_head < 0:
            return page
        body = memoryview(page)[end_of_head:]
        # Each list has HTML and the names of sources in turn.
        in_head = _SCRIPT.split(page[:end_of_head])
        # Few bodies have scripts, and a plain search is much faster than the pattern.
        has_scripts = page.rfind(_SCRIPT_START, end_of_head) >= 0
        in_body: list[Any] = _SCRIPT.split(body) if has_scripts else [body]
        styles = _STYLE.split(b"".join(in_head[::2]))
        first, last = self._tags(tuple(styles[1::2]), (*in_head[1::2], *in_body[1::2]))
        return b"".join([styles[0], first, *styles[2::2], last, *in_body[::2]])

    def _url(self, name: str) -> str:
        return f"/static/{version_of(self.content(name))}/{PREFIX}{name}"

    def _create_tags(
        self, styles: tuple[bytes, ...], scripts: tuple[bytes, ...]
    ) -> tuple[bytes, bytes]:
        """Return a page's bundle tags: to replace the first style sheet, and to end `<head>`."""
        names = [each.decode() for each in styles]
        common = list(takewhile(_COMMON_STYLES.__contains__, names))
        last = self._style_tag(names[len(common) :])
        last += self._script_tags([each.decode() for each in scripts])
        return self._style_tag(common).encode(), last.encode()

    def _style_tag(self, sources: Sequence[str]) -> str:
        return f'<link rel="stylesheet" href="{self.url(",".join(sources))}">' if sources else ""

    def _script_tags(self, entries: Sequence[str]) -> str:
        if not entries:
            return ""
        imported = self._libraries(entries)
        if _PAGE_SCRIPT in entries:
            imported.insert(0, self.url(_COMMON_SCRIPT))
        # Not `modulepreload`: if that fails once, Safari does not try again at a reload (WebKit bug 270357).
        urls = [*imported, self.url(",".join(entries))]
        return "".join(f'<script type="module" src="{url}"></script>' for url in urls)

    def _common_script(self) -> str:
        definitions = self._definitions(self._needed(_COMMON_ENTRIES))
        return f"export {self._loader()}\nadd({definitions},{{}},[]);"

    def _script(self, entries: Sequence[str]) -> str:
        needed = self._needed(entries)
        if len(needed) == 1:
            # This form also works as a script that is no module.
            return f"{self._modules[entries[0]].code}();"
        if _PAGE_SCRIPT in entries:
            needed -= self._needed(_COMMON_ENTRIES)
            lines = [f'import{{add,load}}from"{self.url(_COMMON_SCRIPT)}";export{{load}};']
        else:
            lines = [self._loader()]
        variables = {url: f"$library{n}" for n, url in enumerate(self._libraries(entries))}
        lines += [f'import*as {variable} from"{url}";' for url, variable in variables.items()]
        libraries = ",".join(f'"{url}":{variable}' for url, variable in variables.items())
        lines.append(f"add({self._definitions(needed)},{{{libraries}}},{json.dumps(entries)});")
        return "\n".join(lines)

    def _loader(self) -> str:
        return f"const{{add,load}}={self._modules[_LOADER].code}(url=>import(url));"

    def _definitions(self, names: Iterable[str]) -> str:
        modules = {name: self._modules[name] for name in sorted(names) if not name.startswith("/")}
        lines = (f'"{name}":[{json.dumps(x.imports)},{x.code}],\n' for name, x in modules.items())
        return "{\n" + "".join(lines) + "}"

    def _libraries(self, entries: Sequence[str]) -> list[str]:
        """Return the URLs of the libraries that these modules need in order to start."""
        return sorted(x for x in self._needed(entries, also_later=False) if x.startswith("/"))

    def _needed(self, entries: Sequence[str], *, also_later: bool = True) -> set[str]:
        needed: set[str] = set()
        waiting = list(entries)
        while waiting:
            name = waiting.pop()
            if name not in needed and not name.startswith("/"):
                waiting += self._modules[name].imports
                if also_later:
                    waiting += self._modules[name].later
            needed.add(name)
        return needed
