"""Runs the code of an earlier commit, so that a benchmark can measure it beside the working tree."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from attrs import frozen

from tests import IS_MEASURED
from tests.processes.cluster import ROOT, RunningCluster, program_environment


@frozen
class Revision:
    """A directory with the code of PennCloud, and the interpreter that runs it."""

    name: str
    code: Path
    python: str = sys.executable

    def run(self, *arguments: str, timeout_s: float | None = None) -> bytes:
        """Run the interpreter, and return its output. Raises SystemExit if it fails."""
        with subprocess.Popen(
            [self.python, *arguments],
            # `python -m` looks in the working directory first.
            cwd=self.code,
            env=program_environment(self.code),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        ) as process:
            try:
                output, errors = process.communicate(timeout=timeout_s)
            finally:
                # Unlike SIGKILL, this lets a benchmark stop the servers that it has started.
                process.terminate()
        if process.returncode:
            text = (output + errors).decode("utf-8", "replace")
            raise SystemExit(f"{self.name}: python {' '.join(arguments)} failed:\n{text}")
        return output

    def penncloud(
        self, cluster: RunningCluster, arguments: Sequence[str], timeout_s: float = 180
    ) -> bytes:
        """Run a command on a cluster, and return its output."""
        data = f"--data={cluster.layout.root}"
        if self is WORKING_TREE and not IS_MEASURED:
            return cluster.command([*arguments, data], timeout_s=timeout_s).stdout
        return self.run("-m", "penncloud.cli", *arguments, data, timeout_s=timeout_s)


WORKING_TREE: Final = Revision("working tree", ROOT)


@contextmanager
def checked_out(commit: str) -> Iterator[Revision]:
    """Yield the code of a commit in a temporary directory. It uses the libraries of the working tree."""
    name = short_name(commit)
    with tempfile.TemporaryDirectory(prefix="penncloud-code-") as directory:
        revision = Revision(name, Path(directory))
        export(name, revision.code)
        if not (vendor := revision.code / "static/vendor").exists():
            shutil.copytree(ROOT / "static/vendor", vendor)  # Frontends would not follow a link.
        _minify(revision.code / "static")
        # Otherwise each child process might have to compile what it imports.
        revision.run("-m", "compileall", "-q", "penncloud")
        imported = revision.run("-Pc", "import penncloud; print(penncloud.__file__)").decode()
        if not imported.startswith(directory):
            raise SystemExit(f"--against: the servers of {name} would import {imported}")
        yield revision


def _minify(static: Path) -> None:
    """Let an earlier commit serve bundles, as an installed release does."""
    if (script := static / "minify.cjs").exists():
        subprocess.run(["node", script, static, ROOT / "node_modules/esbuild"], check=True)


def short_name(commit: str) -> str:
    """Return the abbreviated hash of a commit. Raises SystemExit."""
    return _git("rev-parse", "--short", "--verify", "--end-of-options", commit).decode().strip()


def export(commit: str, directory: Path) -> None:
    """Write the files of a commit into a directory. Raises SystemExit."""
    subprocess.run(["tar", "x", "-C", directory], input=_git("archive", commit), check=True)


def _git(*arguments: str) -> bytes:
    try:
        return subprocess.check_output(["git", *arguments], cwd=ROOT)
    except OSError, subprocess.CalledProcessError:
        raise SystemExit(f"--against: git cannot read the commit {arguments[-1]}") from None
