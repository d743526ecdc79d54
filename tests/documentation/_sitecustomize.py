"""Runs at the start of each Python program in the container of `_container.sh`.

It adds the packages of the tests to every environment, and spares pip some work.
"""

import _imp
import os
import sys
import zlib
from importlib.machinery import SourceFileLoader

_compile = SourceFileLoader.source_to_code


def _reuse_compiled(loader, source, path, *arguments, **options):
    """Return the code of a module. If the checkout has the same source, it is compiled already."""
    same = "/opt/checkout/penncloud/" + str(path).rpartition("/penncloud/")[2]
    if path != same and os.path.isfile(same) and loader.get_data(same) == source:
        code = SourceFileLoader("same", same).get_code("same")
        _imp._fix_co_filename(code, str(path))
        return code
    return _compile(loader, source, path, *arguments, **options)


SourceFileLoader.source_to_code = _reuse_compiled
sys.path.insert(0, "/opt/dependencies")
# With importlib, pip reads the metadata of all packages again for each requirement.
os.environ["_PIP_USE_IMPORTLIB_METADATA"] = "0"
if any(each.endswith("/_in_process.py") for each in sys.orig_argv):  # pip builds a wheel
    zlib.Z_DEFAULT_COMPRESSION = zlib.Z_BEST_SPEED
