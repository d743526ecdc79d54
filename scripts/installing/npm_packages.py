"""Gets packages of package-lock.json from npm's registry.

`npm ci` would fetch the list of versions of each package, and write 13,000 files of which we read a tenth.
Downloading the archives ourselves takes a quarter of its CPU time. npm does the work if that fails, or if its
settings ask for more than registries and a file of certificates.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import io
import json
import os
import socket
import ssl
import subprocess
import sys
import tarfile
import threading
import urllib.request
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from http.client import HTTPException
from pathlib import Path
from typing import Any, Final

# Entries of a lock file by their paths, such as node_modules/react. The entry "" is the project.
Entries = dict[str, Any]

_SETTINGS_FOR_NPM: Final = (
    "ca",
    "cert",
    "https-proxy",
    "local-address",
    "noproxy",
    "offline",
    "prefer-offline",
    "proxy",
)
_CONNECTIONS: Final = 12
_TIMEOUT_S: Final = 30
_MAX_ARCHIVE_BYTES: Final = 200 * 1000 * 1000


class DownloadFailed(Exception):
    """An archive is not available without npm."""


def run(failure: str, *command: str | Path, cwd: Path) -> str:
    """Return a program's output. If it fails, raise SystemExit with the text `failure` and its messages."""
    try:
        done = subprocess.run(command, cwd=cwd, input=b"", capture_output=True, check=False)
    except OSError as error:
        raise SystemExit(f"{failure}: cannot run {command[0]}: {error.strerror}") from None
    if done.returncode:
        output = (done.stdout + done.stderr).decode(errors="replace").strip()
        raise SystemExit(f"{failure}:\n{output or f'exit code {done.returncode}'}")
    return done.stdout.decode(errors="replace")


def select(locked: Entries, names: Iterable[str], is_needed: Callable[[str, str], bool]) -> Entries:
    """Return the entries of some packages, and of each dependency for which `is_needed(package, name)`."""
    versions = {name: locked[f"node_modules/{name}"]["version"] for name in names}
    entries: Entries = {"": {"dependencies": versions}}
    waiting = [f"node_modules/{name}" for name in versions]
    while waiting:
        path = waiting.pop()
        if path in entries:
            continue
        kept = ("version", "integrity", "optional", "os", "cpu")
        entries[path] = {key: locked[path][key] for key in kept if key in locked[path]}
        for kind in ("dependencies", "optionalDependencies"):
            declared = locked[path].get(kind, {})
            needed = {x: declared[x] for x in declared if is_needed(_name_of(path), x)}
            entries[path][kind] = needed
            waiting += [_locate(locked, path, name) for name in needed]
    return entries


def _name_of(path: str) -> str:
    return path.rpartition("node_modules/")[2]


def _locate(locked: Entries, importer: str, name: str) -> str:
    """Return the path of the package that the package at the path `importer` imports as `name`."""
    while importer and f"{importer}/node_modules/{name}" not in locked:
        importer = importer.rpartition("/node_modules/")[0]
    return f"{importer}/node_modules/{name}".removeprefix("/")


def install(directory: Path, entries: Entries, is_read: Callable[[str, str], bool]) -> None:
    """Put packages into a new directory, with at least each file for which `is_read(package's path, file)`.

    Raises SystemExit.
    """
    directory.mkdir()
    (directory / "package.json").write_text(json.dumps(entries[""]))
    lock = {"lockfileVersion": 3, "packages": entries}
    (directory / "package-lock.json").write_text(json.dumps(lock))
    failure = "npm could not install the browser libraries"
    try:
        list_settings = "npm", "config", "list", "--json", "--no-update-notifier"
        settings = json.loads(run(failure, *list_settings, cwd=directory))
        if special := [name for name in _SETTINGS_FOR_NPM if _is_set(settings.get(name))]:
            raise DownloadFailed(f"it has the setting {special[0]}")
        _download_all(directory, entries, is_read, settings)
    except (DownloadFailed, ValueError) as reason:
        print(f"npm downloads the browser libraries, because {reason}", file=sys.stderr)
        options = ["--ignore-scripts", "--no-audit", "--no-fund", "--no-update-notifier"]
        # The libraries run in browsers, so the version of Node.js that they ask for does not matter.
        options += ["--no-engine-strict", "--loglevel=error"]
        run(failure, "npm", "ci", *options, cwd=directory)


def _is_set(value: object) -> bool:
    return bool(value) and value != [""]


def _download_all(
    directory: Path,
    entries: Entries,
    is_read: Callable[[str, str], bool],
    settings: Mapping[str, Any],
) -> None:
    ask = "process.platform + ' ' + process.arch"
    system, cpu = run("Node.js does not work", "node", "-p", ask, cwd=directory).split()
    paths = [
        path
        for path, entry in entries.items()
        if path and _allows(entry.get("os"), system) and _allows(entry.get("cpu"), cpu)
    ]
    context = _tls_context(settings.get("cafile"))

    def get(path: str) -> None:
        name = _name_of(path)
        scope, _, short_name = name.rpartition("/")
        registry = settings.get(f"{scope}:registry") or settings["registry"]
        url = f"{registry.rstrip('/')}/{name}/-/{short_name}-{entries[path]['version']}.tgz"
        try:
            archive = _download(url, entries[path]["integrity"], context)
        except (OSError, ValueError, HTTPException) as error:
            raise DownloadFailed(f"the direct download of {name} has failed: {error}") from error
        _unpack(archive, directory / path, lambda file: is_read(path, file))

    # After the first failure, `map` cancels the downloads that have not begun.
    with _cached_name_lookups(), ThreadPoolExecutor(_CONNECTIONS) as pool:
        list(pool.map(get, paths))


@contextmanager
def _cached_name_lookups() -> Iterator[None]:
    """Look up each host once. Name servers drop queries in a burst, and each lost one costs five seconds."""
    original = socket.getaddrinfo
    cached, lock = cache(original), threading.Lock()

    def look_up(*arguments: Any, **options: Any) -> Any:
        with lock:
            return cached(*arguments, **options)

    socket.getaddrinfo = look_up  # urllib has no argument for a resolver.
    try:
        yield
    finally:
        socket.getaddrinfo = original


def _tls_context(cafile: str | None) -> ssl.SSLContext:
    """Return a context that trusts only `cafile`, or else the system's authorities and the user's."""
    extra = os.environ.get("NODE_EXTRA_CA_CERTS")
    try:
        context = ssl.create_default_context(cafile=cafile)
        if extra and not cafile:
            context.load_verify_locations(extra)
    except OSError as error:
        raise DownloadFailed(f"Python cannot read {cafile or extra}: {error}") from error
    return context


def _allows(allowed: Collection[str] | None, value: str) -> bool:
    return allowed is None or value in allowed


def _download(url: str, integrity: str, context: ssl.SSLContext) -> bytes:
    if "@" in url.split("/")[2]:
        raise ValueError("the registry's URL has a password")  # urllib's own error would show it.
    with urllib.request.urlopen(url, timeout=_TIMEOUT_S, context=context) as response:
        archive: bytes = response.read(_MAX_ARCHIVE_BYTES)
    if integrity != f"sha512-{base64.b64encode(hashlib.sha512(archive).digest()).decode()}":
        raise ValueError("its hash differs from that in package-lock.json")
    return archive


def _unpack(archive: bytes, directory: Path, is_read: Callable[[str], bool]) -> None:
    with tarfile.open(fileobj=gzip.GzipFile(fileobj=io.BytesIO(archive)), mode="r:") as members:
        for member in members:
            name = member.name.partition("/")[2]
            is_inside = not name.startswith("/") and ".." not in name.split("/")
            if not (member.isfile() and is_inside and is_read(name)):
                continue
            content = members.extractfile(member)
            assert content is not None
            (directory / name).parent.mkdir(parents=True, exist_ok=True)
            (directory / name).write_bytes(content.read())
            if member.mode & 0o100:
                (directory / name).chmod(0o755)
