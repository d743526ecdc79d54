"""Runs at the start of each Python program in the container of `_container.sh`.

It adds the packages of the tests to every environment, and spares pip and the imports some work.
"""

import _imp
import os
import sys
import zlib
from importlib import import_module
from importlib.machinery import SourceFileLoader

# The checkout, and the previous release in the scripts that upgrade.
_COMPILED = ("/opt/checkout/penncloud/", "/root/compiled/")
_compile = SourceFileLoader.source_to_code


def _reuse_compiled(loader, source, path, *arguments, **options):
    """Return the code of a module, without compiling it if one of `_COMPILED` has the same source."""
    if not str(path).startswith(_COMPILED):
        for directory in _COMPILED:
            same = directory + str(path).rpartition("/penncloud/")[2]
            if os.path.isfile(same) and loader.get_data(same) == source:
                code = SourceFileLoader("same", same).get_code("same")
                _imp._fix_co_filename(code, str(path))
                return code
    return _compile(loader, source, path, *arguments, **options)


def _create_memory_file(label):
    return import_module("ctypes").CDLL(None).memfd_create(label.encode(), 1)  # MFD_CLOEXEC


# The workers of 0.8 need this function. Its distribution's Python has it, but portable builds do not.
_SITE = f"{sys.prefix}/lib/python3.{sys.version_info.minor}/site-packages"
if not hasattr(os, "memfd_create") and os.path.isdir(f"{_SITE}/penncloud-0.8.0.dist-info"):
    os.memfd_create = _create_memory_file
SourceFileLoader.source_to_code = _reuse_compiled
sys.path[:0] = "/opt/dependencies", "/opt/startup"
import_module("startup_cache").use()
# With importlib, pip reads the metadata of all packages again for each requirement.
os.environ["_PIP_USE_IMPORTLIB_METADATA"] = "0"
if any(each.endswith("/_in_process.py") for each in sys.orig_argv):  # pip builds a wheel
    zlib.Z_DEFAULT_COMPRESSION = zlib.Z_BEST_SPEED
