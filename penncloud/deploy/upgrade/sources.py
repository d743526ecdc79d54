"""The sources of a release: a checkout, a wheel or a git URL. Each is turned into a wheel first."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import tomllib
import zipfile
import zlib
from collections.abc import Collection
from email.parser import BytesHeaderParser
from pathlib import Path
from typing import Final, Literal

from attrs import frozen
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.releases import Release

_LOCK: Final = "penncloud/constraints.txt"
_TOO_OLD: Final = f"lacks {_LOCK}: it is too old, or incomplete"
_EXTRAS_FOR_DEVELOPERS: Final = ("test", "dev", "bench", "interop")
# setuptools would package the stale modules in build/.
_NOT_COPIED: Final = re.compile(r"[._].*|build|dist|node_modules|tests|.*\.egg-info")
_ARCHIVES: Final = (".zip", ".tar", ".tar.gz", ".tgz", ".tar.xz")


@frozen
class Source:
    """Where to install a release from. `location` is an absolute path, or a URL for pip."""

    kind: Literal["checkout", "wheel", "git"]
    location: str


@frozen
class Wheel:
    """A wheel file and its metadata. `extras` maps each extra to the libraries that it adds."""

    path: Path
    release: Release
    constraints: bytes
    extras: dict[str, set[str]]

    def extras_in_use(self, libraries: Collection[str]) -> list[str]:
        """Return the extras that an installation uses, judging by its installed libraries."""
        return sorted(
            name
            for name, needed in self.extras.items()
            if name not in _EXTRAS_FOR_DEVELOPERS and needed.intersection(libraries)
        )


def parse_source(typed: str) -> Source:
    """Parse the path of a checkout or wheel, or a git URL. Raises ConfigurationError."""
    text = typed.strip()
    if not text:
        raise ConfigurationError("SOURCE is empty: give a checkout, a wheel or a git URL")
    if text.startswith("file://"):
        text = (
            text.removeprefix("file://").replace("%20", " ")
            if text.endswith(".whl")
            else f"git+{text}"
        )
    if not os.path.exists(text) and (url := _git_url(text)):
        return Source("git", url)
    path = Path(os.path.realpath(os.path.expanduser(text)))
    if os.path.isdir(path):
        _check_checkout(path)
        return Source("checkout", str(path))
    if not os.path.isfile(path):
        raise ConfigurationError(
            f"cannot find {path}: give a checkout, a wheel, or a git URL such as"
            " https://example.org/penncloud.git@TAG"
        )
    if path.name.lower().endswith(_ARCHIVES):
        raise ConfigurationError(f"{path} is an archive: unpack it, and give its directory")
    read_wheel(path)
    return Source("wheel", str(path))


def _git_url(text: str) -> str:
    """Return pip's form of a URL that git or a browser has shown, or ""."""
    text = re.sub(r"^(\w[\w.-]*@[\w.-]+):/?", r"ssh://\1/", text)
    if not re.match(r"(git\+)?(https?|ssh|git|file):///?[^/]", text):
        return ""
    if text.lower().endswith((".whl", *_ARCHIVES)):
        raise ConfigurationError("this URL is not a git repository: download the file first")
    text = text.removeprefix("git+").rstrip("/")
    if text.startswith("http"):
        text = re.sub(r"(/-)?/(tree|releases/tag|commit)/", "@", text, count=1)
    return "git+" + re.sub(r"#(?=[^=]+$)", "@", text)


def _check_checkout(path: Path) -> None:
    try:
        name = tomllib.loads((path / "pyproject.toml").read_text("utf-8"))["project"]["name"]
    except FileNotFoundError, KeyError, TypeError:
        name = ""
    except (OSError, ValueError) as error:
        raise ConfigurationError(f"cannot read {path}/pyproject.toml: {error}") from error
    if name != "penncloud":
        near = [*path.glob("penncloud-*.whl"), *(x.parents[1] for x in path.glob(f"*/{_LOCK}"))]
        hint = f"; did you mean {max(near)}?" if near else ""
        raise ConfigurationError(f"{path} is not a checkout of PennCloud{hint}")
    if not (path / _LOCK).is_file():
        raise ConfigurationError(f"{path} {_TOO_OLD}")


def checkout_parts(checkout: Path) -> list[Path]:
    """Return a checkout's top-level entries, except builds, virtualenvs and data directories.

    Raises OSError.
    """
    return [
        each
        for each in sorted(checkout.iterdir())
        if not _NOT_COPIED.fullmatch(each.name)
        and (each.is_file() or (each.is_dir() and not each.is_symlink()))
        and not any(os.path.exists(each / mark) for mark in ("pyvenv.cfg", "LOCK"))
    ]


def copy_checkout(checkout: Path, target: Path) -> None:
    """Copy a checkout to build in, so that the original stays unchanged. Raises OSError."""
    target.mkdir()
    for each in checkout_parts(checkout):
        if each.is_dir():
            leftovers = shutil.ignore_patterns("__pycache__", ".*", "*~")
            shutil.copytree(each, target / each.name, ignore=leftovers)
        else:
            shutil.copyfile(each, target / each.name)


def read_wheel(path: Path) -> Wheel:
    """Read the metadata of a wheel file. Raises ConfigurationError."""
    try:
        with zipfile.ZipFile(path) as archive:
            return _read_wheel(path, archive)
    except (OSError, EOFError, ValueError, RuntimeError, zipfile.BadZipFile, zlib.error) as error:
        raise ConfigurationError(f"{path} is not a wheel, or damaged: {error}") from error


def _read_wheel(path: Path, archive: zipfile.ZipFile) -> Wheel:
    names = sorted(archive.namelist())
    found = [each for each in names if re.fullmatch(r"penncloud-[^/]+\.dist-info/METADATA", each)]
    if not found:
        raise ConfigurationError(f"{path.name} is not a wheel of PennCloud")
    if _LOCK not in names:
        raise ConfigurationError(f"{path.name} {_TOO_OLD}")
    metadata = BytesHeaderParser().parsebytes(archive.read(found[0]))
    extras: dict[str, set[str]] = {}
    for requirement in map(Requirement, metadata.get_all("Requires-Dist", [])):
        for extra in re.findall(r'extra == "([^"]+)"', str(requirement.marker)):
            extras.setdefault(extra, set()).add(canonicalize_name(requirement.name))
    # Without times and the builder's version, so that all machines get the same hash.
    digest = hashlib.sha256()
    for name in names:
        if ".dist-info/" not in name:
            digest.update(name.encode() + hashlib.sha256(archive.read(name)).digest())
    release = Release(str(Version(metadata.get("Version", ""))), digest.hexdigest()[:8])
    return Wheel(path, release, archive.read(_LOCK), extras)
