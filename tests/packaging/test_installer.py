"""The installation of scripts/_venv.sh with the real pip, for a tiny checkout and a folder of wheels."""

import os
import shutil
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from zipfile import ZipFile

import pip
from twisted.trial.unittest import SynchronousTestCase

from tests.packaging.builds import ROOT, run
from tests.tiers import second_tier

PHASE = "servers"

_PROJECT = 'build-system = {requires = [], build-backend = "backend", backend-path = ["."]}'
_BACKEND = """
import shutil

def build_wheel(directory, config_settings=None, metadata_directory=None):
    shutil.copy("penncloud-1-py3-none-any.whl", directory)
    return "penncloud-1-py3-none-any.whl"
"""


def write_wheel(directory, name, version, *, requires=""):
    """Write a wheel with an empty package."""
    directory.mkdir(exist_ok=True)
    stem = f"{name}-{version}"
    facts = f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n"
    files = {
        f"{name}/__init__.py": "",
        f"{stem}.dist-info/METADATA": facts + (requires and f"Requires-Dist: {requires}\n"),
        f"{stem}.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\n",
        f"{stem}.dist-info/RECORD": "",
    }
    files[f"{stem}.dist-info/RECORD"] = "".join(f"{file},,\n" for file in files)
    with ZipFile(directory / f"{stem}-py3-none-any.whl", "w") as archive:
        for file, content in files.items():
            archive.writestr(file, content)


@second_tier
class InstallerTests(SynchronousTestCase):
    def setUp(self):
        work = Path(self.enterContext(TemporaryDirectory(prefix="penncloud-installer-")))
        self.checkout = work / "my clöne"
        (self.checkout / "scripts").mkdir(parents=True)
        shutil.copy(ROOT / "scripts/_venv.sh", self.checkout / "scripts")
        shutil.copy(ROOT / ".python-version", self.checkout)
        (self.checkout / "pyproject.toml").write_text(_PROJECT)
        (self.checkout / "backend.py").write_text(_BACKEND)
        (self.checkout / "penncloud").mkdir()
        (self.checkout / "penncloud/constraints.txt").write_text("library==1\npsycopg==2\n")
        write_wheel(self.checkout, "penncloud", "1", requires="library")
        self.wheels = work / "wheels"
        for version in ("1", "2"):
            write_wheel(self.wheels, "library", version)
            write_wheel(self.wheels, "psycopg", version)
        self.venv = self.checkout / ".venv"
        run(sys.executable, "-m", "venv", "--without-pip", self.venv)
        (self.site,) = self.venv.glob("lib/*/site-packages")
        (self.site / "pip").symlink_to(Path(pip.__file__).parent)

    def install(self):
        """Return the packages that are installed afterwards."""
        script = 'set -euo pipefail; source scripts/_venv.sh; install_penncloud "$root"'
        offline = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(self.wheels)}
        run("bash", "-c", script, cwd=self.checkout, PIP_CONFIG_FILE=os.devnull, **offline)
        return {record.stem for record in self.site.glob("*.dist-info")}

    def test_the_locked_versions_are_installed_and_no_temporary_files_stay(self):
        self.assertEqual(self.install(), {"library-1", "penncloud-1"})
        self.assertEqual(list(self.venv.glob(".[!g]*")), [])

    def test_an_optional_library_is_updated_if_it_is_installed(self):
        old = self.wheels / "psycopg-1-py3-none-any.whl"
        run(self.venv / "bin/python", "-m", "pip", "install", "--no-index", old)
        self.assertEqual(self.install(), {"library-1", "penncloud-1", "psycopg-2"})

    def test_a_library_whose_installation_was_interrupted_is_installed_again(self):
        with ZipFile(self.wheels / "library-1-py3-none-any.whl") as archive:
            archive.extractall(self.site, [x for x in archive.namelist() if ".dist-info/" in x])
        self.install()
        self.assertTrue((self.site / "library/__init__.py").exists())

    def test_the_real_path_of_a_python_behind_a_shim_is_used(self):
        shim = self.checkout / "shim"
        shim.write_text(f'#!/bin/sh\nexec "{self.venv}/bin/python" "$@"\n')
        shim.chmod(0o755)
        script = "source scripts/_venv.sh; find_python"
        found = run("bash", "-c", script, cwd=self.checkout, PYTHON=str(shim))
        self.assertEqual(found, f"{Path(sys.executable).resolve()}\n")

    def test_a_new_environment_keeps_the_releases_that_upgrades_have_installed(self):
        (self.venv / "releases/current").mkdir(parents=True)
        (self.site / "pip").unlink()
        script = "set -e; source scripts/_venv.sh; make_venv() { :; }; prepare_venv $0"
        run("bash", "-c", script, sys.executable, cwd=self.checkout)
        self.assertEqual(
            sorted(self.venv.rglob("*")), [self.venv / "releases", self.venv / "releases/current"]
        )

    def test_an_environment_follows_a_python_of_the_same_version_in_another_place(self):
        other = self.checkout / "python"
        other.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
        other.chmod(0o755)
        script = 'set -e; source scripts/_venv.sh; make_venv() { echo made; }; prepare_venv "$0"'
        self.assertEqual(run("bash", "-c", script, sys.executable, cwd=self.checkout), "")
        self.assertEqual(run("bash", "-c", script, other, cwd=self.checkout), "made\n")
