"""Builds the package, with the browser libraries that scripts/installing/ puts into static/vendor/.

All metadata is in pyproject.toml. npm is needed only when these files are missing or have changed.
"""

from __future__ import annotations

import re
import shutil
import sys
import sysconfig
from pathlib import Path

from setuptools import setup
from setuptools.command.egg_info import egg_info

ROOT = Path(__file__).resolve().parent
# A wheel puts these among the installation's data, where platform/resources.py finds them.
DATA_PATTERNS = ("static/**/[!.]*", "docs/**/*.md", "docs/images/[!.]*")
WITHOUT_WHEELS = {"pyicu-wheels": "^arm.*-linux-"}


def data_files() -> list[tuple[str, list[str]]]:
    """Return each file of `DATA_PATTERNS` with its directory in an installation."""
    found = (path for pattern in DATA_PATTERNS for path in ROOT.glob(pattern) if path.is_file())
    paths = sorted(path.relative_to(ROOT) for path in found)
    return [(f"share/penncloud/{path.parent}", [str(path)]) for path in paths]


class InstallableRequirements(egg_info):
    """Leaves out the optional libraries that have no wheel for this system.

    No marker of PEP 508 tells of a 32-bit system on a 64-bit kernel, as on many a Raspberry Pi.
    Installations and upgrades build the package where it runs.
    """

    def run(self) -> None:
        system = sysconfig.get_config_var("HOST_GNU_TYPE") or ""
        lacking = tuple(name for name, where in WITHOUT_WHEELS.items() if re.search(where, system))
        kept = [each for each in self.distribution.install_requires if not each.startswith(lacking)]
        self.distribution.install_requires = self.distribution.metadata.install_requires = kept
        super().run()


def require_python() -> None:
    """Stop on an older Python, and tell the way forward. `penncloud upgrade` of 0.8 shows this message."""
    project = (ROOT / "pyproject.toml").read_text("utf-8")
    needed = re.findall(r'(?m)^requires-python = ">=(.+)"', project)[0]
    if sys.version_info < tuple(map(int, needed.split("."))):
        raise SystemExit(
            f"This release needs Python {needed} or newer, not {sysconfig.get_python_version()}."
            " To upgrade a cloud, run scripts/upgrade in a clone. See docs/running/upgrade.md."
        )


def build_browser_libraries() -> None:
    sys.path.insert(0, str(ROOT / "scripts/installing"))
    import browser_libraries

    if browser_libraries.is_built():
        return
    if not shutil.which("npm"):
        # pip installs Node.js from PyPI for the build, and runs this file again.
        setup(setup_requires=[browser_libraries.NODE_REQUIREMENT])
        raise SystemExit(
            "npm is needed to install the browser libraries, or pip's build isolation."
        )
    browser_libraries.build()


require_python()
build_browser_libraries()
setup(cmdclass={"egg_info": InstallableRequirements}, data_files=data_files())
