"""Collects the texts of Python, templates and scripts, and updates the catalogues: `scripts/translations`."""

import ast
import json
import re
import sys
from functools import cache
from pathlib import Path
from typing import NamedTuple

from babel.messages import Catalog
from babel.messages.pofile import read_po, write_po
from jinja2 import Environment, nodes

from penncloud.platform.i18n.catalogues import (
    DIRECTORY,
    TAG,
    TEMPLATE,
    VALUE,
    as_forms,
    fault_of,
    is_nested,
)

ROOT = Path(__file__).resolve().parents[2]
# Other languages may lag behind, so that a new text does not wait for their translators.
COMPLETE = ("de", "es", "fr", "zh_Hans")
_TEXTS = {"tr": 1, "trc": 2, "trn": 2}
_CALL = re.compile(r"(?<![\w$])(tr[cn]?)\(")
_STRING = re.compile(r'\s*("(?:[^"\\]|\\.)*")\s*[,)]')


class Call(NamedTuple):
    """`texts` has None for what is no literal. `names` are those of the values, if they are known."""

    function: str
    line: int
    texts: list
    names: set | None


def _in_python(source):
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Call) and (name := getattr(node.func, "id", "")) in _TEXTS:
            texts = [
                x.value if isinstance(x, ast.Constant) else None for x in node.args[: _TEXTS[name]]
            ]
            names = {each.arg for each in node.keywords}
            yield Call(name, node.lineno, texts, None if None in names else names)
        elif isinstance(node, ast.Call) and name == "JobKind":
            yield Call("tr", node.lineno, [node.args[1].value], set())


def _in_template(source):
    for node in Environment().parse(source).find_all(nodes.Call):
        if (name := getattr(node.node, "name", "")) in _TEXTS:
            texts = [
                x.value if isinstance(x, nodes.Const) else None for x in node.args[: _TEXTS[name]]
            ]
            yield Call(
                name, node.lineno, texts, None if node.dyn_kwargs else {x.key for x in node.kwargs}
            )


def _in_script(source):
    for call in _CALL.finditer(source):
        texts, at = [], call.end()
        for _ in range(_TEXTS[call[1]]):
            found = _STRING.match(source, at)
            texts.append(found and json.loads(found[1]))
            at = found.end() if found else at
        names = set() if source[at - 1] == ")" else None
        yield Call(call[1], source.count("\n", 0, at) + 1, texts, names)


def _calls():
    readers = {
        "penncloud/**/*.html": _in_template,
        "static/js/**/*.js": _in_script,
        "penncloud/**/*.py": _in_python,
    }
    for pattern, read in readers.items():
        for path in sorted(ROOT.glob(pattern)):
            if _CALL.search(source := path.read_text()) or "JobKind(" in source:
                for call in sorted(read(source), key=lambda each: each.line):
                    yield path.relative_to(ROOT).as_posix(), call


def _fault(path, call):
    if not all(isinstance(each, str) and each for each in call.texts):
        return "the text is no literal"
    text = " ".join(call.texts)
    given = {"count"} if call.function == "trn" else set()
    needed, tags = set(VALUE.findall(text)) - given, {a + b for _, a, b in TAG.findall(text)}
    if call.names is not None and not needed <= call.names <= needed | tags | given:
        return "the values are not those of the text"
    if path.endswith(".html") and (not is_nested(text) or re.search(r"<\w+ \w+=|&\w+;", text)):
        return "a text can have only pairs of tags without attributes, and no entities"
    return ""


@cache
def extract():
    """Return the template of the catalogues, and the faults of the source."""
    template, faults = Catalog(project="PennCloud", header_comment="# The texts of PennCloud."), []
    for path, call in _calls():
        context, *texts = call.texts if call.function == "trc" else (None, *call.texts)
        key = tuple(texts) if call.function == "trn" else texts[0]
        fault = _fault(path, call)
        if not fault and (known := template.get(key, context)) and known.id != key:
            fault = f"{known.locations[0][0]} has this text with another plural"
        if fault:
            faults.append(f"{path}:{call.line}: {fault}")
        else:
            template.add(key, locations=[(path, None)], context=context)
    return template, faults


def read(path):
    with path.open("rb") as file:
        return read_po(file)


def write(path, catalog):
    for each in catalog:
        each.flags.discard("python-format")  # Babel takes each percent sign for a value.
    with path.open("wb") as file:
        write_po(file, catalog, width=0, ignore_obsolete=True, include_lineno=False)


def faults_of(path):
    """Return the faults of the translations in a catalogue."""
    found = (
        (x, "it is unfinished" if x.fuzzy else fault_of(as_forms(x.id), as_forms(x.string)))
        for x in read(path)
        if x.id and (path.stem in COMPLETE or (all(as_forms(x.string)) and not x.fuzzy))
    )
    return [f"{path.stem}: {entry.id!r}: {fault}" for entry, fault in found if fault]


def update():
    template, faults = extract()
    if TEMPLATE.exists():
        template.creation_date = read(TEMPLATE).creation_date
    write(TEMPLATE, template)
    for path in sorted(DIRECTORY.glob("*.po")):
        catalog = read(path)
        catalog.update(template, no_fuzzy_matching=True)
        write(path, catalog)
        faults = faults + faults_of(path)
    return faults


if __name__ == "__main__":
    sys.exit("\n".join(update()) or None)
