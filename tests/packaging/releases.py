"""The releases of PennCloud, built from their commits once for all tests of a run.

They run with the Python and browser libraries of this checkout. Without their commits, tests are skipped.
"""

from __future__ import annotations

import compileall
import shutil
import subprocess
from pathlib import Path
from typing import Final, NamedTuple
from unittest import SkipTest

from tests.packaging.builds import ROOT, built_wheel, made_once

_LOCK: Final = "penncloud/constraints.txt"
# The release's own setup.py would download its browser libraries.
_SETUP: Final = """\
from pathlib import Path
from setuptools import setup

files = [path for name in ("static", "docs") for path in Path(name).rglob("[!.]*") if path.is_file()]
setup(data_files=[(f"share/penncloud/{path.parent}", [str(path)]) for path in files])
"""


class Release(NamedTuple):
    version: str
    commit: str

    @property
    def number(self) -> tuple[int, ...]:
        """The major and the minor number."""
        return tuple(map(int, self.version.split(".")[:2]))

    def missing_requirement(self, repository: Path = ROOT) -> str:
        """Return why the release cannot be built, or ""."""
        needed = f"release {self.version} is built from the commit {self.commit[:9]}"
        if not shutil.which("git"):
            return f"{needed}, but git is not installed"
        if not (repository / ".git").exists():
            return f"{needed}, but this is not a git clone"
        if _git(repository, "rev-parse", "--is-shallow-repository").strip() == b"false":
            return ""  # A commit that is missing in the whole history is an error.
        try:
            _git(repository, "cat-file", "-e", self.commit)
        except subprocess.CalledProcessError:
            return f"{needed}, which this shallow clone lacks; run `git fetch --unshallow`"
        return ""

    def source(self) -> Path:
        """Return a directory for PYTHONPATH with all but the tests. Do not change it. Raises SkipTest."""

        def fill(directory: Path) -> None:
            self.export(directory)
            # Otherwise all servers that start at the same time would compile it.
            compileall.compile_dir(directory / "penncloud", quiet=1)

        return made_once(f"source-{self.version}", fill)

    def wheel(self) -> Path:
        """Return the wheel, which is alone in its directory. Raises SkipTest."""
        return built_wheel(f"wheel-{self.version}", self.export)

    def export(self, directory: Path) -> None:
        """Write the source tree into a directory. pip can install it offline. Raises SkipTest."""
        if missing := self.missing_requirement():
            raise SkipTest(missing)
        directory.mkdir(exist_ok=True)
        archive = _git(ROOT, "archive", self.commit, ":!tests", ":!static/vendor")
        subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
        shutil.copytree(ROOT / "static/vendor", directory / "static/vendor")
        (directory / "setup.py").write_text(_SETUP)
        if (directory / _LOCK).exists():  # Its own lock can name versions that are not installed.
            shutil.copy(ROOT / _LOCK, directory / _LOCK)
        # Otherwise the code would report the version that is installed for the tests.
        metadata = directory / "penncloud.egg-info/PKG-INFO"
        metadata.parent.mkdir()
        metadata.write_text(f"Metadata-Version: 2.1\nName: penncloud\nVersion: {self.version}\n")


RELEASES: Final = {
    "0.1": Release("0.1.0", "a0767fd001d7d91a1c61ea27c65817a5b8d4fb19"),
    "0.2": Release("0.2.0", "b0d5a97a981d5ab35b89946b68bf2d98af7d0cb0"),
    "0.3": Release("0.3.0", "66ecd9a6c9a16db8a9f677ae26b9d61f0b7753db"),
    "0.4": Release("0.4.0", "233cdc49dc0a6cf29fbd4e0a68f124c59060df01"),
    "0.5": Release("0.5.0", "df7ab23fcca94fccedb9bf9c51dfc5a15bf07519"),
    "0.6": Release("0.6.0", "8a7af79197834085faf123af399e1854da45fef9"),
    "0.7": Release("0.7.0", "73be7c579448c93751aaa01c60ec4e8bc924b742"),
    "0.8": Release("0.8.0", "6b6faf209dc96b664ed45fb736c03def5eea1959"),
    "0.9": Release("0.9.0", "cc66d3dc8d78ac7f9b06d92216ab5663349a06f5"),
}
# The only release that runs beside this code, and to which an upgrade can be rolled back.
PREVIOUS: Final = RELEASES["0.8"]


def _git(repository: Path, *arguments: str) -> bytes:
    return subprocess.check_output(["git", *arguments], cwd=repository)
