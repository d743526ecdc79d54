"""The installations of a machine. Each is a virtual environment, whose libraries are never changed.

FIRST/                         the one that was made by hand, such as /opt/penncloud
FIRST/bin/penncloud            after an upgrade, a link to the command of the running release
FIRST/releases/VERSION+BUILD/  those that upgrades have made
FIRST/releases/current         a link to the running one, which is FIRST after a rollback to it

A new installation gets the Python of the command that makes it, which can be newer than that of FIRST.
"""

from __future__ import annotations

import os
import pwd
import re
import shlex
import shutil
import stat
import sys
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import suppress
from importlib.util import find_spec
from pathlib import Path
from typing import Final

from packaging.utils import canonicalize_name
from packaging.version import InvalidVersion, Version

from penncloud.deploy.interpreter import base_python, python_problem
from penncloud.deploy.upgrade.programs import Programs, UpgradeFailed
from penncloud.deploy.upgrade.sources import (
    Source,
    Wheel,
    checkout_parts,
    copy_checkout,
    read_wheel,
)
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.releases import BUILD_FILE, Release, build_of

_NEEDED_BYTES: Final = 1000 * 1000 * 1000
_NAME: Final = re.compile(r"[0-9].*\+[0-9a-f]{8}")
_PIP: Final = ("-Im", "pip", "--disable-pip-version-check", "--quiet")
# A link in an installation to the one that it has replaced.
_PREVIOUS: Final = "penncloud-previous"


def first_installation(installation: Path) -> Path:
    is_later = installation.parent.name == "releases" and (
        installation.name == "current" or _NAME.fullmatch(installation.name)
    )
    return installation.parents[1] if is_later else installation


def libraries(installation: Path) -> dict[str, str]:
    """Return the versions of an installation's packages, without running its code."""
    found = installation.glob("lib/python*/site-packages/*-*.dist-info")
    parts = (each.stem.partition("-") for each in found)
    return {canonicalize_name(name): number for name, _, number in parts}


def release_of(installation: Path) -> Release:
    return Release(libraries(installation).get("penncloud", "unknown"), build_of(installation))


def is_editable(installation: Path) -> bool:
    """Return whether an installation runs a checkout, whose code may have changed since."""
    return any(installation.glob("lib/python*/site-packages/__editable__*penncloud*"))


def require_protected(paths: Iterable[Path], uid: int, advice: str) -> None:
    """Raise ConfigurationError if root would run files that the servers' user `uid` can change."""
    if os.geteuid() != 0 or uid == 0:
        return
    name, groups = str(uid), []
    with suppress(KeyError):
        user = pwd.getpwuid(uid)
        name, groups = user.pw_name, os.getgrouplist(user.pw_name, user.pw_gid)
    checked = set()
    for path in paths:
        real = path.resolve()
        for each in (path, *path.parents, real, *real.parents):
            if each in checked:
                continue
            checked.add(each)
            status = each.stat()
            bits = stat.S_IWOTH | stat.S_IWGRP * (status.st_gid in groups)
            # In a directory like /tmp, nobody can replace the files of others.
            is_sticky = status.st_mode & stat.S_ISVTX and each not in (path, real)
            if uid in (status.st_uid, each.lstat().st_uid) or (
                status.st_mode & bits and not is_sticky
            ):
                raise ConfigurationError(
                    f"the servers' user {name} can change {each}, so root must not run code from"
                    f" there: {advice}"
                )


class Installations:
    """Manages the PennCloud releases that are installed side by side on this machine.

    They belong to the original installation `first`. `uid` is the servers' user.
    New ones go into `directory`, by default FIRST/releases.
    Methods raise UpgradeFailed, ConfigurationError and OSError.
    """

    def __init__(
        self,
        first: Path,
        uid: int,
        programs: Programs,
        report: Callable[[str], None],
        directory: Path | None = None,
    ) -> None:
        self._first = first
        self._uid = uid
        self._run = programs.run
        self._report = report
        self.directory = directory or first / "releases"
        self._work = self.directory / "work"

    def prepare(self) -> None:
        """Check the permissions, and create the directory into which new releases are installed."""
        self.check()
        self.directory.mkdir(exist_ok=True)
        self.directory.chmod(0o755)

    def check(self) -> None:
        """Raise ConfigurationError unless this user may run and change the installations."""
        if not (self._first / "pyvenv.cfg").exists():
            raise ConfigurationError(f"{self._first} is no virtual environment: upgrade it by hand")
        paths = [self._first, self._first / "bin/python", *self._first.glob(self.directory.name)]
        # The Python of the first installation may have been removed since an upgrade.
        existing = filter(Path.exists, paths)
        require_protected(existing, self._uid, "upgrade as that user, or install PennCloud as root")
        if not os.access(self._first, os.W_OK):
            raise ConfigurationError(f"cannot write {self._first}: run this command as its owner")

    async def install(self, source: Source, running: Path, *, is_rollback: bool = False) -> Path:
        """Install a release beside the running one, unless that is done. Return its directory."""
        self._check_python()
        shutil.rmtree(self._work, ignore_errors=True)
        if (free := shutil.disk_usage(self.directory).free) < _NEEDED_BYTES:
            raise UpgradeFailed(f"{self.directory} needs 1 GB, and has {free // 10**6} MB free")
        self._work.mkdir(mode=0o700)
        try:
            wheel = await self._build(source)
            _check_direction(release_of(running), wheel.release, is_rollback)
            target = self.directory / wheel.release.name
            if not build_of(target):
                try:
                    await self._fill(target, wheel, wheel.extras_in_use(libraries(running)))
                except BaseException:
                    _remove(target)
                    raise
            return target
        finally:
            shutil.rmtree(self._work, ignore_errors=True)

    def _check_python(self) -> None:
        """Raise ConfigurationError unless the servers' user can run this Python, and cannot change it."""
        if self._uid == os.geteuid():
            return
        if problem := python_problem(base_python()):
            raise ConfigurationError(problem)
        require_protected([base_python()], self._uid, "use a Python that belongs to root")

    async def _build(self, source: Source) -> Wheel:
        advice = "make a copy that belongs to root, and give that"
        require_protected(_local_files(source), self._uid, advice)
        if source.kind == "wheel":
            return read_wheel(Path(source.location))
        self._report("Building the package")
        location, python = source.location, Path(sys.executable)
        if source.kind == "checkout":
            location = str(self._work / "checkout")
            copy_checkout(Path(source.location), Path(location))
        if find_spec("pip") is None:
            python = await self._create(self._work / "builder")
        await self._run(python, *_PIP, "wheel", "--no-deps", "--wheel-dir", self._work, location)
        return read_wheel(next(self._work.glob("*.whl")))

    async def _create(self, directory: Path) -> Path:
        await self._run(base_python(), "-Im", "venv", "--clear", directory)
        return directory / "bin/python"

    async def _fill(self, target: Path, wheel: Wheel, extras: list[str]) -> None:
        named = f"[{','.join(extras)}]" if extras else ""
        self._report(f"Installing penncloud{named} in {target}; this can take some minutes")
        # pip refuses a file that a browser has renamed.
        package = self._work / f"penncloud-{wheel.release.version}-py3-none-any.whl"
        if package != wheel.path:
            shutil.copyfile(wheel.path, package)
        (constraints := self._work / "constraints.txt").write_bytes(wheel.constraints)
        python = await self._create(target)
        await self._run(python, *_PIP, "install", "-c", constraints, f"{package}{named}")
        await self._run(target / "bin/penncloud", "--version")  # It imports most of the code.
        await self._run("sync", "--file-system", target)
        replace_file(target / BUILD_FILE, wheel.release.build.encode(), 0o644)

    def make_current(self, installation: Path) -> Path:
        """Point the command `penncloud` at an installation, and return its permanent path."""
        own = self._first / "bin/penncloud"
        if installation.resolve() == self._first.resolve():
            if own.is_symlink():
                python = shlex.quote(str(self._first / "bin/python"))
                script = f'#!/bin/sh\nexec {python} -Pm penncloud.cli "$@"\n'
                replace_file(own, os.fsencode(script), 0o755)
            _link(self.directory / "current", Path(".."))
            return own
        _link(self.directory / "current", Path(installation.name))
        command = self.directory / "current/bin/penncloud"
        if is_editable(self._first):
            return command  # The command of a checkout has to run that checkout.
        _link(own, Path("..", command.relative_to(self._first)))
        return own

    def current(self) -> Path:
        """Return the installation with which a stopped machine would be started."""
        link = self.directory / "current"
        follows_link = is_editable(self._first) or (self._first / "bin/penncloud").is_symlink()
        return link.resolve() if follows_link and link.exists() else self._first

    def previous(self, installation: Path) -> Path | None:
        """Return the installation that the given installation replaced, if it still exists."""
        link = installation / _PREVIOUS
        complete = [each for each in self.directory.glob("*+*") if build_of(each)]
        known = [self._first, *complete]
        return next((each for each in known if each.resolve() == link.resolve()), None)

    def set_previous(self, installation: Path, previous: Path | None) -> None:
        if previous is None:
            (installation / _PREVIOUS).unlink(missing_ok=True)
        else:
            _link(installation / _PREVIOUS, previous)

    def remove_others(self, kept: Collection[Path]) -> None:
        """Delete the installations that are not `kept`, except those that a process uses."""
        used = b"\0".join(_command_lines())
        spared = {each.resolve() for each in (*kept, self.directory / "current")}
        for each in self.directory.iterdir():
            is_needed = each.resolve() in spared or bytes(each) in used
            if _NAME.fullmatch(each.name) and not is_needed:
                _remove(each)


def _check_direction(running: Release, new: Release, is_rollback: bool) -> None:
    with suppress(InvalidVersion):
        if Version(new.version) < Version(running.version) and not is_rollback:
            raise ConfigurationError(
                f"{new.version} is older than the running release {running.version}. To return to"
                " it, add --rollback"
            )
        if Version(new.version) > Version(running.version) and is_rollback:
            raise ConfigurationError(
                f"{new.version} is newer than the running release {running.version}. To upgrade,"
                " leave out --rollback"
            )


def _local_files(source: Source) -> Iterator[Path]:
    if source.location.startswith("git+file://"):
        yield Path(source.location.removeprefix("git+file://").rsplit("@", 1)[0])
    elif source.kind != "git":
        yield Path(source.location)
    if source.kind == "checkout":
        for part in checkout_parts(Path(source.location)):
            yield from filter(Path.exists, (part, *part.rglob("*")))


def _link(path: Path, target: Path) -> None:
    temporary = path.with_name(path.name + ".new")
    temporary.unlink(missing_ok=True)
    temporary.symlink_to(target)
    temporary.replace(path)


def _remove(installation: Path) -> None:
    (installation / BUILD_FILE).unlink(missing_ok=True)  # Leftovers must not look complete.
    shutil.rmtree(installation, ignore_errors=True)


def _command_lines() -> Iterator[bytes]:
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError):
            yield Path("/proc", name, "cmdline").read_bytes()
