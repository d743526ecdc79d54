"""A program gets the same patterns and methods from the files of `tests/startup` as by compiling them."""

import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from tests.packaging.builds import run

# The arguments are a directory, and whether to fill it.
_PROGRAM = r"""
import re, sys, sitecustomize as startup
startup._DIRECTORY, startup._IS_WRITING = sys.argv[1], sys.argv[2] == "write"
import attr, attrs

def compile_all():
    re.purge()
    point = attrs.make_class("Point", ["x"], frozen=True, unsafe_hash=True)(1)
    patterns = [re.compile(x, flags) for x in (r"(?P<a>\w)b", rb"(\w)b") for flags in (0, re.I)]
    return hash(point), repr(point), patterns, [dict(x.groupindex) for x in patterns]

compile_pattern = startup._compile_pattern
if not startup._IS_WRITING:
    startup._compile_pattern = None
    startup.compile = lambda *_: sys.exit("compiles again")
    startup.compile.__name__ = "compile"
stored = compile_all()
re._compiler.compile = compile_pattern
del attr._make.compile
assert stored == compile_all(), stored
print(stored[0])
"""


class StartupTests(SynchronousTestCase):
    def test_stored_results_equal_compiled_ones_with_any_hash_seed(self):
        (directory := Path(self.mktemp())).mkdir()
        hashes = [
            run(sys.executable, "-c", _PROGRAM, directory, step, PYTHONHASHSEED=seed)
            for step, seed in (("write", "1"), ("read", "2"))
        ]
        self.assertNotEqual(*hashes)
