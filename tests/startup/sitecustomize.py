"""Runs at the start of each Python program of a test, because this directory is on its PYTHONPATH.

A new interpreter spends a quarter of its imports on compiling regular expressions and the methods that attrs
generates. Here it reads the same results from files, which `scripts/test` writes by running this module.
Each is named by a hash of its source, so an old or missing one only costs time.
"""

# `compile` inherits this, as it does in attrs.
from __future__ import annotations

import _sre
import marshal
import os
import re
import sys
from _blake2 import blake2b
from importlib.machinery import PathFinder

_DIRECTORY = os.path.abspath(f"{__file__}/../../../__pycache__/compiled")
_IS_WRITING = __name__ == "__main__"
# What the programs import besides PennCloud. setuptools has to precede pip.
_TOOLS = (
    "setuptools.build_meta",
    "setuptools.config._validate_pyproject",
    "pip._internal.commands.install",
    "pip._vendor.pkg_resources",
    "twisted.scripts.trial",
)
# attrs writes a number into `__hash__` that differs in each process.
_SALT = re.compile(r"return hash\(\(\s+(-?\d+),\s+self\.")
_compile_pattern = re._compiler.compile


def _stored(function, *arguments):
    """Return the stored result of a call, or None."""
    key = marshal.dumps((sys.version, sys.flags.optimize, function.__name__, arguments), 2)
    path = f"{_DIRECTORY}/{blake2b(key, digest_size=16).hexdigest()}"
    try:
        with open(path, "rb", 0) as file:
            return marshal.loads(file.read())
    except (OSError, EOFError):
        if not _IS_WRITING:
            return None
    result = function(*arguments)
    with open(f"{path}.{os.getpid()}", "wb") as file:
        marshal.dump(result, file)
    os.replace(file.name, path)
    return result


def _pattern(source, flags=0):
    parts = type(source) in (str, bytes) and _stored(_parts_of_pattern, source, int(flags))
    return _sre.compile(source, *parts) if parts else _compile_pattern(source, flags)


def _parts_of_pattern(source, flags):
    """Return the further arguments with which `re` calls `_sre.compile`."""
    original, _sre.compile = _sre.compile, lambda *arguments: arguments
    try:
        _, flags, code, *groups = _compile_pattern(source, flags)
    finally:
        _sre.compile = original
    return int(flags), [int(each) for each in code], *groups


def _methods(source, filename, mode):
    salt = _SALT.search(source)
    code = _stored(compile, source.replace(salt[1], "'salt?'") if salt else source, filename, mode)
    if code is None:
        return compile(source, filename, mode)
    return _with_salt(code, int(salt[1])) if salt else code


def _with_salt(constant, salt):
    if getattr(constant, "co_name", "") in ("<module>", "__hash__"):
        return constant.replace(co_consts=tuple(_with_salt(x, salt) for x in constant.co_consts))
    return salt if constant == "salt?" else constant


class _AttrsFinder:
    """Gives attrs `_methods` as its `compile`, if the program imports it."""

    @staticmethod
    def find_spec(name, path=None, target=None):
        if name != "attr._make" or not (spec := PathFinder.find_spec(name, path)):
            return None
        module = type(sys)(name)
        module.compile = _methods
        spec.loader.create_module = lambda _spec: module
        return spec


def _import_all():
    from contextlib import suppress
    from importlib import import_module
    from pkgutil import walk_packages

    for name in _TOOLS:
        with suppress(ImportError):
            import_module(name)

    import penncloud.taps.http_worker  # first, because it installs the reactor

    for module in walk_packages(penncloud.__path__, "penncloud."):
        if not module.name.endswith("__main__"):
            import_module(module.name)


re._compiler.compile = _pattern
sys.meta_path.insert(0, _AttrsFinder)
if _IS_WRITING:
    os.makedirs(_DIRECTORY, exist_ok=True)
    _import_all()
