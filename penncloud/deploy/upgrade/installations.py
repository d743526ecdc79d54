"""The installations of a machine. Each is a virtual environment, whose libraries are never changed.

FIRST/                         the one that was made by hand, such as /opt/penncloud
FIRST/bin/penncloud            after an upgrade, a link to the command of the running release
FIRST/releases/VERSION+BUILD/  those that upgrades have made
FIRST/releases/current         a link to the running one
"""

from __future__ import annotations

import os
import pwd
import re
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
    """The installations that belong to `first`. `uid` is the servers' user.

    Methods raise UpgradeFailed, ConfigurationError and OSError.
    """

    def __init__(
        self, first: Path, uid: int, programs: Programs, report: Callable[[str], None]
    ) -> None:
        self._first = first
        self._uid = uid
        self._run = programs.run
        self._report = report
        self.directory = first / "releases"
        self._work = self.directory / "work"

    def prepare(self) -> None:
        """Create `directory`."""
        if not (self._first / "pyvenv.cfg").exists():
            raise ConfigurationError(f"{self._first} is no virtual environment: upgrade it by hand")
        paths = [self._first, self._first / "bin/python", *self._first.glob(self.directory.name)]
        require_protected(paths, self._uid, "upgrade as that user, or install PennCloud as root")
        if not os.access(self._first, os.W_OK):
            raise ConfigurationError(f"cannot write {self._first}: run this command as its owner")
        self.directory.mkdir(exist_ok=True)
        self.directory.chmod(0o755)

    async def install(self, source: Source, running: Path) -> Path:
        """Install a release beside the running one, unless that is done. Return its directory."""
        shutil.rmtree(self._work, ignore_errors=True)
        if (free := shutil.disk_usage(self.directory).free) < _NEEDED_BYTES:
            raise UpgradeFailed(f"{self.directory} needs 1 GB, and has {free // 10**6} MB free")
        self._work.mkdir(mode=0o700)
        try:
            wheel = await self._build(source)
            _refuse_downgrade(release_of(running), wheel.release)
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
        await self._run((self._first / "bin/python").resolve(), "-Im", "venv", "--clear", directory)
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
        _link(self.directory / "current", Path(installation.name))
        command = self.directory / "current/bin/penncloud"
        if any(self._first.glob("lib/python*/site-packages/__editable__*penncloud*")):
            return command  # The command of a checkout has to run that checkout.
        own = self._first / "bin/penncloud"
        _link(own, Path("..", command.relative_to(self._first)))
        return own

    def remove_others(self, kept: Collection[Path]) -> None:
        """Delete the installations that are not `kept`, except those that a process uses."""
        used = b"\0".join(_command_lines())
        spared = {each.resolve() for each in (*kept, self.directory / "current")}
        for each in self.directory.iterdir():
            is_needed = each.resolve() in spared or bytes(each) in used
            if _NAME.fullmatch(each.name) and not is_needed:
                _remove(each)


def _refuse_downgrade(running: Release, new: Release) -> None:
    with suppress(InvalidVersion):
        if Version(new.version) < Version(running.version):
            raise ConfigurationError(
                f"{new.version} is older than the running release {running.version}. To go back,"
                " install it by hand, and restore a backup that it has made"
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
    (installation / BUILD_FILE).unlink(missing_ok=True)  # A rest must not count as complete.
    shutil.rmtree(installation, ignore_errors=True)


def _command_lines() -> Iterator[bytes]:
    for name in filter(str.isdecimal, os.listdir("/proc")):
        with suppress(OSError):
            yield Path("/proc", name, "cmdline").read_bytes()
