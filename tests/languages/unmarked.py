"""Finds texts for users that are not marked for translation. Run it with paths to list them."""

import ast
import re
import sys
from html.parser import HTMLParser
from pathlib import Path

from jinja2 import Environment, nodes

_MARKS = ("tr", "trc", "trn")
_ATTRIBUTES = {
    "title",
    "alt",
    "placeholder",
    "label",
    "aria-label",
    "aria-description",
    "aria-valuetext",
}
_VERBATIM = {"code", "kbd", "pre", "samp", "script", "style"}
_NAMES = re.compile(r"PennCloud|\b[A-Z][A-Z0-9]+\b|\w+DAV\b|\S*\w[@/.:_]\S*\w\S*")
_WORD = re.compile(r"[^\W\d_]{2}")
_PHRASE = re.compile(r"\s*[A-Z][a-z]+([ ,.…:!?]|$)")
_SCRIPT_PARTS = re.compile(
    r"""(?P<skipped>//.*|/\*[\s\S]*?\*/|\btr[cn]?\((\s*"(\\.|[^"\\])*",?){1,2})|"(\\.|[^"\\\n])*"|`[^`\n]*`"""
)
_KEYS = re.compile(
    r"Enter|Escape|Tab|Backspace|Delete|Home|End|Shift|Control|Alt|Meta|Space|Process|Dead"
)
_FONTS = {"Courier New", "Segoe UI", "Times New Roman"}


class _Texts(HTMLParser):
    def __init__(self):
        super().__init__()
        self.found, self._verbatim = [], []

    def handle_starttag(self, tag, attrs):
        is_verbatim = ("translate", "no") in attrs
        if tag not in ("input", "img") and (
            is_verbatim or tag in (*_VERBATIM, *self._verbatim[-1:])
        ):
            self._verbatim.append(tag)
        for name, value in attrs:
            if not is_verbatim and (
                name in _ATTRIBUTES or (name[:5] == "data-" and _PHRASE.match(value or ""))
            ):
                self._note(value or "")

    def handle_endtag(self, tag):
        if self._verbatim[-1:] == [tag]:
            self._verbatim.pop()

    def handle_data(self, data):
        if not self._verbatim:
            self._note(data)

    def _note(self, text):
        if _WORD.search(_NAMES.sub("", text)):
            self.found.append((self.getpos()[0] + text[: -len(text.lstrip())].count("\n"), text))


def _in_template(source):
    parser, environment = _Texts(), Environment()
    # The bodies of these calls have attributes.
    source = re.sub(
        r"(\{% call (?:field|people_field|side_link|switch).*?%\})(.*?)(\{% endcall)",
        r"\1<input \2>\3",
        source,
    )
    # So do the blocks and macros whose names end with "attributes".
    source = re.sub(
        r"(?s)(\{% (set|macro) \w*attributes(?:\(.*?\))? -?%\})(.*?)(\{%-? end\2)",
        r"\1<input \3>\4",
        source,
    )
    source = re.sub(r"(\{% block \w+_class %\})[a-z -]+", r"\1", source)
    blanked = re.sub(
        r"(?s)\{\{.*?\}\}(?!\})|\{%.*?%\}|\{#.*?#\}",
        lambda x: " " + "\n" * x[0].count("\n"),
        source,
    )
    parser.feed(blanked)
    parser.close()
    tree = environment.parse(source)
    calls = [x for x in tree.find_all(nodes.Call) if getattr(x.node, "name", "") in _MARKS]
    skipped = {id(each) for call in calls for each in call.args}
    skipped |= {id(each) for x in tree.find_all(nodes.Compare) for each in x.find_all(nodes.Const)}
    constants = [
        x for x in tree.find_all(nodes.Const) if isinstance(x.value, str) and id(x) not in skipped
    ]
    return parser.found + [(x.lineno, x.value) for x in constants if _PHRASE.match(x.value)]


def _in_script(source):
    for each in _SCRIPT_PARTS.finditer(source):
        text = each[0][1:-1]
        # The editor has many single words that name kinds of Markdown.
        if not each["skipped"] and _PHRASE.match(text) and not _KEYS.fullmatch(text):
            is_shown = re.search(
                r"(textContent|title|[lL]abel|text|Notice|placeholder)\W{1,4}$",
                source[max(0, each.start() - 20) : each.start()],
            )
            if is_shown or not (text.isalpha() or text in _FONTS):
                yield source.count("\n", 0, each.start()) + 1, text


def _in_python(source):
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "WebError":
            for text in node.args[1:2]:
                if isinstance(text, ast.Constant | ast.JoinedStr):
                    yield text.lineno, ast.unparse(text)


def unmarked(*folders):
    """A line with the comment `not translated` is left out."""
    readers, found = {".html": _in_template, ".js": _in_script, ".py": _in_python}, []
    for path in sorted(each for folder in folders for each in (folder, *folder.rglob("*"))):
        if path.suffix in readers:
            lines = (source := path.read_text()).split("\n")
            texts = [
                x for x in readers[path.suffix](source) if "not translated" not in lines[x[0] - 1]
            ]
            found += [f"{path}:{line}: {' '.join(text.split())[:80]}" for line, text in texts]
    return found


if __name__ == "__main__":
    print("\n".join(unmarked(*map(Path, sys.argv[1:]))))
