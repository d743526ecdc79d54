"""Finds the Python with which a machine can run a wheel."""

from __future__ import annotations

import re
import zipfile
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from penncloud.platform.errors import ConfigurationError
from scripts.ec2.ssh import Connection

_INSTALLED: Final = "/opt/penncloud/bin/python"


def choose(connection: Connection, addresses: Mapping[str, str], wheel: Path) -> dict[str, str]:
    """Return the command of a Python for each machine. Both mappings have the machines' names as keys.

    Raises CommandFailed, and ConfigurationError if a machine has none.
    """
    version = _required_version(wheel)
    command = _search_command(version)
    found = {name: connection.run(address, command).strip() for name, address in addresses.items()}
    if lacking := [name for name, python in found.items() if not python]:
        raise ConfigurationError(
            f"{wheel.name} needs Python {version} or newer, which is missing on"
            f" {', '.join(lacking)}. Install it there as /usr/local/bin/python{version}, and repeat this"
            " command. See docs/running/cluster.md#install-a-newer-python-on-ec2. Nothing was changed"
        )
    return found


def _required_version(wheel: Path) -> str:
    with zipfile.ZipFile(wheel) as archive:
        names = [each for each in archive.namelist() if each.endswith(".dist-info/METADATA")]
        metadata = "".join(archive.read(each).decode() for each in names)
    required = re.search(r"(?m)^Requires-Python: .*>=(\d+\.\d+)", metadata)
    if not required:
        raise ConfigurationError(
            f"{wheel}: not a wheel of PennCloud: it names no version of Python"
        )
    return required[1]


def _search_command(version: str) -> str:
    """Return a shell command that prints the first suitable Python, or nothing.

    The wheel's own version comes first, because an earlier release may not run on a later Python. Within a
    version, the Python of the installation comes first, because its environment is in use.
    """
    wanted = f"({version.replace('.', ', ')})"
    candidates = (
        (_INSTALLED, "=="),
        (f"python{version}", ">="),
        (_INSTALLED, ">="),
        ("python3", ">="),
    )
    attempts = []
    for python, relation in candidates:
        check = f"import ensurepip, sys; assert sys.version_info[:2] {relation} {wanted}"
        attempts.append(f"if {python} -Ic '{check}' 2>/dev/null; then echo {python}; exit; fi")
    return "; ".join(attempts)
