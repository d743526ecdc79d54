"""The command line and the environment of a child process that runs one of our modules.

`python -m` alone prefers the current directory to the installed libraries, so it would execute a stray
`dns.py` there, also as root.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping
from itertools import dropwhile
from pathlib import Path


def python_command(module: str, *arguments: str) -> list[str]:
    """Return the command that runs a module. Start it with `child_environment`."""
    return [sys.executable, "-Pm", module, *arguments]


def child_environment(variables: Mapping[str, str]) -> dict[str, str]:
    """Return `variables` with a PYTHONPATH that finds this package from any working directory."""
    # An empty entry, which `PYTHONPATH=$PYTHONPATH:DIR` leaves, means the current directory.
    paths = [
        os.path.abspath(part) for part in variables.get("PYTHONPATH", "").split(os.pathsep) if part
    ]
    package = str(Path(__file__).parents[3].absolute())
    standard_library = os.path.dirname(os.__file__)
    installed = dropwhile(lambda entry: entry != standard_library, sys.path)
    if package not in (*paths, *installed):
        paths.insert(0, package)
    return {**variables, "PYTHONPATH": os.pathsep.join(paths)}
