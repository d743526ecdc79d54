"""Serves static files: hashed at startup, compressed on first request, and cached by browsers for ever.

The URLs of source files begin with `/static/HASH/`, where HASH is computed from all files. So changed files
get new URLs, and scripts can import each other by relative paths. Requests cannot open other files. Pages get
`bundles` instead, unless a file has changed since they were minified.
"""

from __future__ import annotations

import gzip
import hashlib
from collections.abc import Callable
from contextlib import suppress
from functools import cache, cached_property, partial
from pathlib import Path
from typing import Final

import msgspec
from attrs import frozen
from twisted.logger import Logger

from penncloud.platform.cache import Cache
from penncloud.platform.environment import RunInThread
from penncloud.platform.i18n import tr
from penncloud.platform.i18n.catalogues import PSEUDO, languages
from penncloud.web.core.application import Application
from penncloud.web.core.bundles import PREFIX, Bundles, Minified, version_of
from penncloud.web.core.errors import WebError
from penncloud.web.core.languages import catalogue_script, catalogue_url
from penncloud.web.core.request import WebRequest

_TYPES: Final = {
    ".css": "text/css; charset=utf-8",
    ".ico": "image/x-icon",
    ".js": "text/javascript; charset=utf-8",
    ".md": "text/plain; charset=utf-8",
    ".mjs": "text/javascript; charset=utf-8",
    ".pfb": "application/octet-stream",
    ".png": "image/png",
    ".svg": "image/svg+xml",
    ".ttf": "font/ttf",
    ".txt": "text/plain; charset=utf-8",
    ".wasm": "application/wasm",
    ".woff2": "font/woff2",
}
_MINIFIED: Final = "vendor/minified.json"
_MAX_JOINED_BYTES: Final = 8 * 1024 * 1024
_NO_EXPIRY: Final = b"public, max-age=31536000, immutable"
# These workers decode the images of PDF files, and check spelling, with WebAssembly.
_WASM_POLICY: Final = b"default-src 'none'; script-src 'self' 'wasm-unsafe-eval'"
_WORKER_POLICIES: Final = {
    "vendor/pdfjs/pdf.worker.min.mjs": _WASM_POLICY,
    "js/word/spelling/worker.js": _WASM_POLICY + b"; connect-src 'self'",
}
# Smaller files are not compressed.
_MIN_COMPRESSED_BYTES: Final = 512
# Reading and compressing a larger file would stall other requests, so a thread does it.
_MAX_INLINE_BYTES: Final = 256 * 1024
_COMPRESSED_TYPES: Final = frozenset({".png", ".woff2", ".ico"})


@frozen
class _File:
    read: Callable[[], bytes]
    size_bytes: int
    suffix: str

    @classmethod
    def of(cls, data: bytes, suffix: str) -> _File:
        return cls(lambda: data, len(data), suffix)

    @property
    def is_compressible(self) -> bool:
        return self.size_bytes >= _MIN_COMPRESSED_BYTES and self.suffix not in _COMPRESSED_TYPES

    @cached_property
    def data(self) -> bytes:
        return self.read()

    @cached_property
    def gzipped(self) -> bytes:
        return gzip.compress(self.read(), compresslevel=6, mtime=0)

    def body(self, is_gzipped: bool) -> bytes:
        return self.gzipped if is_gzipped else self.data


def _load(path: Path) -> tuple[_File, str]:
    """Load a static file, and return it with its hash. A large file stays on disk until requested."""
    size_bytes = path.stat().st_size
    if size_bytes <= _MAX_INLINE_BYTES:
        data = path.read_bytes()
        return _File.of(data, path.suffix), hashlib.sha256(data).hexdigest()
    with path.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    return _File(partial(_read_unchanged, path, digest), size_bytes, path.suffix), digest


def _read_unchanged(path: Path, digest: str) -> bytes:
    """Read a static file, and check that it still has the hash `digest`.

    Raises WebError if an upgrade has replaced the file, because browsers would cache the wrong one.
    """
    with suppress(FileNotFoundError):
        data = path.read_bytes()
        if hashlib.sha256(data).hexdigest() == digest:
            return data
    raise WebError(404, tr("File not found."))


def _gets_gzip(request: WebRequest, file: _File) -> bool:
    return file.is_compressible and b"gzip" in (request.getHeader(b"accept-encoding") or b"")


@cache
def _catalogue_file(language: str) -> _File:
    return _File.of(catalogue_script(language), ".js")


def _read_minified(directory: Path, hashes: dict[str, str]) -> Minified | None:
    """Return the minified files, if they were made from exactly the files with these hashes."""
    try:
        minified = msgspec.json.decode((directory / _MINIFIED).read_bytes(), type=Minified)
    except FileNotFoundError, msgspec.DecodeError:
        return None
    sources = {name: x for name, x in minified.sources.items() if Path(name).suffix in _TYPES}
    return minified if sources == hashes else None


class Statics:
    """Serves the static files of a directory tree. Without `may_join`, they are never bundled."""

    _log = Logger()

    def __init__(self, directory: Path, *, may_join: bool = True) -> None:
        self._files: dict[str, _File] = {}
        self._hashes: dict[str, str] = {}
        for path in sorted(directory.rglob("[!.]*")):
            if path.suffix in _TYPES and path.is_file():
                name = path.relative_to(directory).as_posix()
                self._files[name], self._hashes[name] = _load(path)
        self.version = version_of(msgspec.json.encode(self._hashes))
        minified = _read_minified(directory, self._hashes) if may_join else None
        if may_join and minified is None:
            self._log.info("pages load slowly: their files have changed since the installation")
        self._libraries = minified.libraries if minified else {}
        self._bundles = Bundles(minified) if minified else None
        self._joined: Cache[str, _File] = Cache("bundles", _MAX_JOINED_BYTES)

    @property
    def has_bundles(self) -> bool:
        return self._bundles is not None

    def url(self, name: str) -> str:
        """Return the URL of a static file, for example `js/core/page.js`. Raises KeyError."""
        if name not in self._files:
            raise KeyError(f"no static file {name}")
        if self._bundles is None:
            return f"/static/{self.version}/{name}"
        if name in self._bundles:
            return self._bundles.url(name)
        return f"/static/{self._own_version(name)}/{name}"

    def join(self, page: bytes) -> bytes:
        """Rewrite an HTML page to load bundles instead of single scripts and styles, if bundling is on."""
        return self._bundles.join(page) if self._bundles else page

    def _own_version(self, name: str) -> str:
        """Return a static file's cache-busting hash. Files of a vendored library share one hash."""
        library = name.split("/")[1] if name.startswith("vendor/") else ""
        return self._libraries.get(library) or self._hashes[name][:16]

    def _find(self, version: str, name: str) -> _File | None:
        if name.startswith(PREFIX):
            return self._find_bundle(version, name.removeprefix(PREFIX))
        if name in self._files and version in (self.version, self._own_version(name)):
            return self._files[name]
        return None

    def _find_bundle(self, version: str, name: str) -> _File | None:
        key = f"{version}/{name}"
        found = self._joined.get(key)
        if found is not None or self._bundles is None:
            return found
        try:
            content = self._bundles.content(name)
        except KeyError:
            return None
        if version_of(content) != version:
            return None
        found = _File.of(content, Path(name).suffix)
        # The compressed copy takes less than half as much.
        self._joined.put(key, found, size_bytes=len(key) + len(content) * 3 // 2)
        return found

    def content(self, name: str) -> bytes:
        """Return a static file, for a route that serves it under a different URL. Raises KeyError."""
        return self._files[name].data

    def mount(self, app: Application, run_in_thread: RunInThread) -> None:
        @app.route("/static/<version>/<path:name>", access="open")
        async def static(request: WebRequest, version: str, name: str) -> bytes:
            found = self._find(version, name)
            if found is None:
                raise WebError(404, tr("File not found."))
            if found.size_bytes > _MAX_INLINE_BYTES:
                await run_in_thread(found.body, _gets_gzip(request, found))
            request.setHeader(b"cache-control", _NO_EXPIRY)
            if policy := _WORKER_POLICIES.get(name.removeprefix(PREFIX)):
                request.setHeader(b"content-security-policy", policy)
            return self._respond(request, found)

        @app.route("/static/<version>/languages/<language>.js", access="open")
        def catalogue(request: WebRequest, version: str, language: str) -> bytes:
            if language not in (*languages(), PSEUDO):
                raise WebError(404, tr("File not found."))
            # During an upgrade, the texts of another release are better than none.
            if f"/{version}/" in catalogue_url(language):
                request.setHeader(b"cache-control", _NO_EXPIRY)
            return self._respond(request, _catalogue_file(language))

        @app.route("/favicon.ico", access="open")
        def favicon(request: WebRequest) -> bytes:
            request.setHeader(b"cache-control", b"public, max-age=86400")
            # Users' files are shown in a sandbox with its own origin, and browsers load the icon there, too.
            request.setHeader(b"cross-origin-resource-policy", b"cross-origin")
            return self._respond(request, self._files["img/logo.svg"])

    def _respond(self, request: WebRequest, found: _File) -> bytes:
        request.setHeader(b"content-type", _TYPES[found.suffix])
        if not found.is_compressible:
            return found.data
        request.setHeader(b"vary", b"accept-encoding")
        if _gets_gzip(request, found):
            request.setHeader(b"content-encoding", b"gzip")
            return found.gzipped
        return found.data
