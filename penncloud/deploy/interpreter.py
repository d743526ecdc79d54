"""Checks that the servers' user can run a Python interpreter, also in the sandbox of a systemd service.

`scripts/install` runs this file before anything is installed, so it imports only the standard library.
"""

import stat
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Final

# A service does not see these directories, because of `ProtectHome` and `PrivateTmp`.
HOMES: Final = ("/home", "/root", "/run/user")
TEMPORARY: Final = ("/tmp", "/var/tmp")
_ADVICE: Final = (
    "Install Python for all users (see docs/running/install.md#get-python), and use that to install or"
    " upgrade PennCloud. The variable PYTHON selects it for scripts/install and scripts/upgrade"
)


def base_python() -> Path:
    """Return the real path of the running interpreter, outside any virtual environment."""
    return Path(sys._base_executable).resolve()  # type: ignore[attr-defined]


def python_problem(python: Path) -> str:
    """Return why services cannot run an existing interpreter, with the remedy, or ""."""
    for path in _link_chain(python):
        if obstacle := _obstacle(path):
            return f"the services cannot run {path}, because {obstacle}. {_ADVICE}"
    return ""


def environment_problem(programs: Path) -> str:
    """Return why services cannot run the interpreter of a virtual environment's bin directory, or ""."""
    link = programs / "python"
    if not link.exists():
        return ""
    outside = (each for each in _link_chain(link) if each.parent != programs)
    base = next(outside, None)
    return python_problem(base) if base else ""


def _link_chain(path: Path) -> Iterator[Path]:
    """Yield a path, the target of each link on the way to its file, and the real path."""
    yield path
    while path.is_symlink():
        path = path.parent / path.readlink()
        yield path
    yield path.resolve()


def _obstacle(path: Path) -> str:
    for directory in (*HOMES, *TEMPORARY):
        if path.is_relative_to(directory):
            return f"they have no access to {directory}"
    for each in (path, *path.parents):
        if not each.stat().st_mode & stat.S_IXOTH:
            return f"other users have no access to {each}"
    return ""


if __name__ == "__main__":
    sys.exit(python_problem(base_python()) or None)
