"""Converts the configuration files of earlier releases: their encodings, old keys and old values.

`penncloud up` and `penncloud install` do this, because every upgrade runs one of them before it starts the
new servers. Release 0.8 reads a converted file, too, so a rollback needs no conversion.
Functions raise ConfigurationError.
"""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, ip_network
from itertools import count, takewhile
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec
from attrs import frozen

from penncloud.deploy.data_directory.configuration import (
    WORKERS_COMMENT,
    Document,
    format_toml,
    is_single,
    write_generated,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import check_sections, parse_sections, read_sections, wrong_value
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.legacy import OLD_KEYS
from penncloud.platform.resources import workers_that_fit
from penncloud.platform.text.decoding import decode, marked_charset
from penncloud.platform.text.toml_files import read_bytes, utf8_text

# The old keys whose values go to their replacements, with their types.
_MOVED_KEYS: Final[dict[str, Any]] = {
    "http.mail_config": str,
    "http.trusted_proxies": list[str],
    "smtp.max_message_bytes": int | str,
    "smtp.standby": bool,
}
_PASTED: Final = "“”„\u2018\u2019«» \t\xa0"
_NO_TLS_WARNING: Final = (
    "Warning: without TLS, other users of this machine can connect to the servers, because secret_file is"
    " no longer used: start with `--tls on`"
)
# Up to 0.7, a cloud in one process ignored `workers`, and got this value on all but the smallest machines.
_UNUSED_WORKERS: Final = 2


@frozen
class _File:
    """A configuration file before its conversion. `encoding` is "" for UTF-8."""

    path: Path
    original: bytes
    encoding: str
    text: str
    document: Document

    def content(self, document: Document) -> bytes:
        """Return this file with other keys, in UTF-8. If they differ, only its first comments stay."""
        if document == self.document:
            return self.text.encode() if self.encoding else self.original
        comments = takewhile(lambda line: line.startswith("#"), self.text.split("\n"))
        return format_toml(document, list(comments))


@frozen
class Conversion:
    """The planned conversion of a machine's files.

    `changes` describes it for the administrator, and is empty if the files are current.
    `extended` has each file's document with the new keys, and still with the old ones.
    """

    changes: list[str]
    _files: list[_File]
    _extended: dict[Path, Document]
    _is_generated: bool

    def check(self) -> None:
        """Raise ConfigurationError unless the servers accept the result, and this user can write it."""
        for path, document in self._extended.items():
            check_sections(_without_old_keys(document), f"{path}: ")
        for file in self._changed_files():
            if not os.access(self._target(file).parent, os.W_OK):
                raise ConfigurationError(
                    f"cannot convert {file.path}, because this user cannot write its directory. Make"
                    f" these changes by hand: {'; '.join(self.changes)}"
                )

    def converted(self, path: Path) -> bytes | None:
        """Return the new content of a file, or None if it does not change."""
        return next((self._final(x) for x in self._changed_files() if x.path == path), None)

    def apply(self) -> list[str]:
        """Convert the files and keep their originals. Return lines for the administrator."""
        files = self._changed_files()
        copies = [self._keep_original(file) for file in files]
        # The old keys are removed last, so that a crash loses no value that belongs in another file.
        for file in files:
            self._write(self._target(file), file.content(self._extended[file.path]), file)
        for file in files:
            self._write(self._target(file), self._final(file), file)
        return [*self.changes, *(f"Kept the original as {each}" for each in copies)]

    def _changed_files(self) -> list[_File]:
        return [file for file in self._files if self._final(file) != file.original]

    def _final(self, file: _File) -> bytes:
        return file.content(_without_old_keys(self._extended[file.path]))

    def _target(self, file: _File) -> Path:
        # The servers' user can put links into a data directory, so root must not write through them.
        return file.path if self._is_generated else file.path.resolve()

    def _keep_original(self, file: _File) -> Path:
        target = self._target(file)
        for number in count(1):
            suffix = f"-{number}" if number > 1 else ""
            copy = target.with_name(f"{target.name}.before-upgrade{suffix}")
            if not copy.exists() or read_bytes(copy) == file.original:
                break
        self._write(copy, file.original, file)
        return copy

    def _write(self, path: Path, content: bytes, file: _File) -> None:
        """Write a file with the mode and owner of `file`, so that the same users can read it."""
        if self._is_generated:
            replace_file(path, content, 0o600)
            return
        try:
            status = file.path.stat()
            replace_file(path, content, stat.S_IMODE(status.st_mode))
            os.chown(path, status.st_uid, status.st_gid, follow_symlinks=False)
        except OSError as error:
            raise ConfigurationError(f"cannot write {path}: {error.strerror}") from error


def plan_conversion(place: Layout | Path) -> Conversion:
    """Plan the conversion of a data directory's generated files, or of a manually written file."""
    is_generated = isinstance(place, Layout)
    paths = sorted(place.etc.glob("*-*.toml")) if isinstance(place, Layout) else [place]
    files = [_read(path) for path in paths]
    merged: Document = {}
    for file in files:
        for name, values in file.document.items():
            merged[name] = values | merged.get(name, {})
    where = place.etc if isinstance(place, Layout) else place
    new_values = _new_values(merged, where)
    extended = {x.path: _extend(x, new_values, is_generated=is_generated) for x in files}
    corrections = [line for each in extended.values() for line in _correct_values(each)]
    changes = [f"{x.path}: convert from {x.encoding} to UTF-8" for x in files if x.encoding]
    changes += [f"{where}: {_describe(name, new_values)}" for name in _old_keys(merged)]
    changes += [f"{where}: {line}" for line in dict.fromkeys(corrections)]
    cluster = merged.get("cluster", {})
    if cluster.get("secret_file") and not cluster.get("tls_dir"):
        if not is_generated:
            raise ConfigurationError(
                f"{where}: secret_file no longer protects the connections between servers: set tls_dir"
                " (see `penncloud ca`)"
            )
        changes.append(_NO_TLS_WARNING)  # Release 0.1 has set this key in every cloud.
    if not is_generated:
        _refuse_second_file(merged, where)
    return Conversion(changes, files, extended, is_generated)


# -- encodings ---------------------------------------------------------------------------------------


def _read(path: Path) -> _File:
    original = read_bytes(path)
    if (text := utf8_text(original)) is not None:
        return _File(path, original, "", text, parse_sections(path, text))
    decoded = decode(original)
    text = re.sub(r"\r\n?", "\n", decoded.text)
    document = parse_sections(path, text)
    # A detector can be wrong, and nobody would notice a changed password.
    if "\ufffd" in str(document) or not _has_same_values(path, original, document):
        raise ConfigurationError(
            f"{path}: the encoding of its values is uncertain, so it is not converted; save it as UTF-8"
        )
    encoding = "mixed encodings" if decoded.codec == "utf-8" else decoded.codec
    return _File(path, original, encoding, text, document)


def _has_same_values(path: Path, original: bytes, document: Document) -> bool:
    """Return whether 0.8 has read these values. It took each line that is not UTF-8 for Windows-1252."""
    if marked_charset(original) not in ("", "utf-8"):
        return True
    lines = []
    for line in original.splitlines():
        text = utf8_text(line)
        lines.append(line.decode("cp1252", "replace") if text is None else text)
    return parse_sections(path, "\n".join(lines)) == document


# -- old keys ----------------------------------------------------------------------------------------


def _old_keys(document: Document) -> list[str]:
    names = (f"{name}.{key}" for name, values in document.items() for key in values)
    return [name for name in names if name in OLD_KEYS]


def _without_old_keys(document: Document) -> Document:
    return {
        name: {key: value for key, value in values.items() if f"{name}.{key}" not in OLD_KEYS}
        for name, values in document.items()
    }


def _new_values(document: Document, where: Path) -> dict[str, Any]:
    """Return the values for the replacements of a document's old keys. A new key that is set already wins."""
    found: dict[str, Any] = {}
    for old in filter(_MOVED_KEYS.__contains__, _old_keys(document)):
        name, _, key = old.partition(".")
        try:
            value = msgspec.convert(document[name][key], _MOVED_KEYS[old])
        except msgspec.ValidationError as error:
            raise ConfigurationError(f"{where}: {old}: {error}") from error
        new = OLD_KEYS[old]
        if new == "http.smtp_standby":
            value = bool(value or found.get(new))
        elif new == "lb.trusted_proxies":
            value = _without(value, _balancer_hosts(document), f"{where}: {old}")
        new_name, _, new_key = new.partition(".")
        found[new] = document.get(new_name, {}).get(new_key, value)
    return found


def _extend(file: _File, new_values: dict[str, Any], *, is_generated: bool) -> Document:
    """Return a file's document with the new keys. A generated file gets only those that its server reads."""
    document = {name: dict(values) for name, values in file.document.items()}
    role = file.path.stem.rpartition("-")[0]
    for new, value in new_values.items():
        name, _, key = new.partition(".")
        if not is_generated or name in ("cluster", role):
            document.setdefault(name, {}).setdefault(key, value)
    return document


def _describe(old: str, new_values: dict[str, Any]) -> str:
    if old not in _MOVED_KEYS:
        return f"remove {old}, which has no effect"
    new = OLD_KEYS[old]
    return f"replace {old} with {new} = {msgspec.json.encode(new_values[new]).decode()}"


def _refuse_second_file(document: Document, path: Path) -> None:
    """Raise ConfigurationError if `http.mail_config` takes the section [smtp] from another file."""
    http = document.get("http", {})
    other = http.get("mail_config")
    if other and "smtp_standby" not in http and Path(other).resolve() != path.resolve():
        raise ConfigurationError(
            f"{path}: http.mail_config no longer exists: copy the section [smtp] of {other} into this"
            " file, and set http.smtp_standby instead"
        )


def _balancer_hosts(document: Document) -> list[object]:
    """Return the hosts from which our load balancers connect, as far as a configuration file tells."""
    balancer = document.get("lb", {})
    hosts: list[object] = ["127.0.0.1", "::1", balancer.get("host"), balancer.get("advertise")]
    with suppress(ValueError):
        hosts.append(urlsplit(str(document["http"].get("lb_url", ""))).hostname)
    return hosts


def _without(proxies: list[str], hosts: Iterable[object], place: str) -> list[str]:
    """Remove the IP addresses among `hosts` from a list of trusted proxy addresses and networks.

    Frontends had to trust our load balancers. If a load balancer trusted its own address, every user of its
    machine could choose a client address.
    """
    own = []
    for host in hosts:
        with suppress(ValueError):
            own.append(ip_network(str(host)))
    kept = []
    for text in proxies:
        try:
            whole = ip_network(text, strict=False)
        except ValueError as error:
            raise ConfigurationError(f"{place}: {text!r} is not an address or network") from error
        parts = [whole]
        for address in own:
            parts = [rest for part in parts for rest in _exclude(part, address)]
        kept += [text] if parts == [whole] else [str(part) for part in sorted(parts, key=str)]
    return kept


def _exclude(network: Any, address: IPv4Network | IPv6Network) -> Iterable[Any]:
    is_inside = address.version == network.version and address.subnet_of(network)
    return network.address_exclude(address) if is_inside else [network]


# -- wrong values ------------------------------------------------------------------------------------


def _correct_values(document: Document) -> list[str]:
    """Correct the values that 0.8 only warned about, if their meaning is clear. Describe the changes."""
    changes = []
    for name, values in document.items():
        for key, value in values.items():
            if wrong_value(key, value) and not wrong_value(key, meant := _meant(value)):
                values[key] = meant
                changes.append(f"correct {name}.{key} to {msgspec.json.encode(meant).decode()}")
    return changes


def _meant(value: Any) -> Any:
    """Return a value without pasted quotes and spaces. An item of a list can stand for several."""
    if isinstance(value, str):
        return value.strip(_PASTED)
    if isinstance(value, list) and all(isinstance(each, str) for each in value):
        items = re.split(r"[\s,;]+", " ".join(value))
        return list(filter(None, map(_meant, items)))
    return value


# -- generated values --------------------------------------------------------------------------------


def convert_unused_workers(layout: Layout, memory_bytes: int) -> None:
    """Set the ignored `workers` of a cloud in one process to "auto", once. Raises ConfigurationError.

    A number that an administrator has chosen stays if the memory is enough for it. The file itself shows
    whether this is done, because a failed upgrade restores the earlier one.
    """
    path = layout.first_configuration("http")
    if not is_single(layout) or not path.exists():
        return
    document = read_sections(path)
    keys = document.get("http", {})
    if "workers" in keys and WORKERS_COMMENT.encode() not in path.read_bytes():
        count = keys["workers"]
        is_too_high = isinstance(count, int) and count > workers_that_fit(memory_bytes)
        if count == _UNUSED_WORKERS or is_too_high:
            keys["workers"] = "auto"
        write_generated(path, document)
