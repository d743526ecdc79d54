"""Private names of a library occur only in its module `LIBRARY_internals`.

So there is one place to compare with a new version of the library. The standard library is exempt,
except for argparse.
"""

import ast
import inspect
import re
import sys
from functools import cache
from pathlib import Path
from pkgutil import resolve_name

from twisted.trial.unittest import SynchronousTestCase

_ROOT = Path(__file__).resolve().parents[2]
# Of named tuples.
_PUBLIC = {"_asdict", "_fields", "_make", "_replace"}


def _is_private(name):
    return name.startswith("_") and not name.endswith("__")


def _is_library(dotted_name):
    package = dotted_name.partition(".")[0]
    return package == "argparse" or package not in {"penncloud", *sys.stdlib_module_names}


def _imported(nodes):
    """Yield the local and the full name of all that is imported."""
    for node in nodes:
        if isinstance(node, ast.Import | ast.ImportFrom):
            prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
            yield from ((each.asname or each.name, prefix + each.name) for each in node.names)


def _attributes(nodes):
    """Yield the owner and the name of each private attribute that is read or written."""
    for node in nodes:
        match node:
            case (
                ast.Attribute(value=owner, attr=name)
                | ast.Call(
                    func=ast.Name(id="getattr" | "setattr" | "hasattr"),
                    args=[owner, ast.Constant(name), *_],
                )
            ) if _is_private(name):
                yield owner.id if isinstance(owner, ast.Name) else ast.unparse(owner), name


def _members(definition):
    """Return the private names that a class defines, or uses on itself."""
    used = _attributes(ast.walk(definition))
    names = {name for owner, name in used if owner in ("self", "cls", "super()")}
    for node in definition.body:
        match node:
            case ast.FunctionDef() | ast.AsyncFunctionDef():
                names.add(node.name)
            case ast.AnnAssign():
                names.add(ast.unparse(node.target))
            case ast.Assign():
                names.update(map(ast.unparse, node.targets))
    return set(filter(_is_private, names))


@cache
def _names_in(library_class):
    names = set(vars(library_class))
    for method in filter(inspect.isfunction, vars(library_class).values()):
        if Path(method.__code__.co_filename).exists():
            names.update(re.findall(r"\bself\.(_\w+)", inspect.getsource(method)))
    return names


def _inherited(definition, classes, imported):
    """Yield the names that a class inherits from libraries, also through classes of ours."""
    for base in definition.bases:
        first, dot, rest = ast.unparse(base).partition("[")[0].partition(".")
        if first in imported:
            for parent in getattr(resolve_name(imported[first] + dot + rest), "__mro__", ()):
                if _is_library(parent.__module__):
                    yield from _names_in(parent)
        for parent in classes:
            if parent.name == first and parent is not definition:
                yield from _inherited(parent, classes, imported)


def _foreign_names(source):
    """Return the private names of libraries in a module.

    The type of an object is unknown. So its attribute counts unless a class of the module has that name.
    """
    nodes = list(ast.walk(ast.parse(source)))
    imported = dict(_imported(nodes))
    classes = [node for node in nodes if isinstance(node, ast.ClassDef)]
    found = {name for name in imported.values() if _is_library(name)}
    found = {name for name in found if any(map(_is_private, name.split(".")))}
    allowed = set(_PUBLIC)
    for definition in classes:
        if members := _members(definition):
            allowed |= members
            found |= members.intersection(_inherited(definition, classes, imported))
    for owner, name in _attributes(nodes):
        if _is_library(imported[owner]) if owner in imported else name not in allowed:
            found.add(name)
    return found


class PrivateNameTests(SynchronousTestCase):
    def test_only_the_module_for_a_library_uses_its_private_names(self):
        found = [
            f"{path.relative_to(_ROOT)}: {', '.join(sorted(names))}"
            for path in sorted((_ROOT / "penncloud").rglob("*.py"))
            if not (path.stem.endswith("_internals") or path.parent.name.endswith("_internals"))
            if (names := _foreign_names(path.read_text()))
        ]
        self.assertEqual(found, [], "\n" + "\n".join(found))

    def test_each_kind_of_use_is_found(self):
        subclass = "from twisted.mail import smtp\nclass A(smtp.ESMTP): pass\nclass B(A):\n "
        for source, name in (
            ("import treq._types", "treq._types"),
            ("from OpenSSL._util import lib", "OpenSSL._util.lib"),
            ("from OpenSSL.SSL import _lib as lib", "OpenSSL.SSL._lib"),
            ("from OpenSSL import SSL\nSSL._lib", "_lib"),
            ("import argparse\nargparse._StoreAction", "_StoreAction"),
            ("import argparse\nparser._actions", "_actions"),
            ("request.headers._rawHeaders = {}", "_rawHeaders"),
            ("getattr(request, '_disconnected', False)", "_disconnected"),
            (subclass + "def _ebAuthenticated(self): pass", "_ebAuthenticated"),
            (subclass + "def sender(self): return self._from, self._ours", "_from"),
        ):
            self.assertEqual(_foreign_names(source), {name})
