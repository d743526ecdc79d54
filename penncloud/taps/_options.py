"""Command line options of the roles."""

from __future__ import annotations

import re
import sys
from typing import Any, cast, get_type_hints

import msgspec
from twisted.python import usage

from penncloud.platform.config import (
    SECRET_KEYS,
    SECTIONS,
    Cluster,
    Role,
    is_size,
    plain_value,
    read_file,
    section,
)
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.process import choose_reactor


class RoleOptions(usage.Options):
    """`--config FILE`, and an option for each key of the role's section and of `[cluster]`, except secrets.

    Options take precedence over the file. After parsing, `cluster` and `role` are the validated
    sections.
    """

    longdesc = "The keys are documented in etc/penncloud.example.toml."
    name: str
    cluster: Cluster
    role: Role

    def getSynopsis(self) -> str:
        return f"Usage: twistd [options] penncloud-{self.name} [--config FILE] [--KEY VALUE ...]"

    def parseOptions(self, options: Any = None) -> None:
        """Print errors as one line, without twistd's help text."""
        try:
            super().parseOptions(options)
        except usage.UsageError as error:
            print(f"penncloud-{self.name}: {error}", file=sys.stderr, flush=True)
            raise SystemExit(1) from error

    def postOptions(self) -> None:
        try:
            self.load()
        except ConfigurationError as error:
            raise usage.UsageError(str(error)) from error
        choose_reactor(self.cluster.reactor)

    def load(self) -> None:
        """Set `cluster` and `role`. Raises ConfigurationError, UsageError."""
        self.cluster, self.role = self.read()

    def read(self) -> tuple[Cluster, Role]:
        """Read the file, and apply the options. Raises ConfigurationError, UsageError."""
        document = read_file(self["config"]) if self["config"] else {}
        store = self._section(document, "store", prefix="store-")
        cluster = self._section(document, "cluster", prefix="cluster-")
        cluster = msgspec.structs.replace(cluster, store=store)
        role = cast(Role, self._section(document, self.name))
        if not role.id:
            raise ConfigurationError(f"[{self.name}]: id: missing, for example --id {self.name}-1")
        if not cluster.coordinators and (not store.url or self.name in ("coordinator", "storage")):
            raise ConfigurationError(
                "[cluster]: coordinators: missing, for example --cluster-coordinators 127.0.0.1:8600"
            )
        return cluster, role

    def other_section(self, name: str) -> Any:
        """Return the section of another role in the same file, with defaults for missing keys."""
        document = read_file(self["config"]) if self["config"] else {}
        return section(SECTIONS[name], document.get(name, {}), f"[{name}]")

    def _section(self, document: dict[str, Any], name: str, prefix: str = "") -> Any:
        kind = SECTIONS[name]
        hints = get_type_hints(kind)
        values = dict(document.get(name, {}))
        for key in _keys(kind):
            option = prefix + key.replace("_", "-")
            text = self[option]
            if text is None:
                continue
            is_list = isinstance(getattr(kind(), key), list)
            given: Any = re.findall(r"[^\s,;]+", text) if is_list else text
            if is_size(key) and not re.fullmatch(r"-?[0-9]+", text):
                given = plain_value(key, text, f"--{option}")
            try:
                values[key] = msgspec.convert(given, hints[key], strict=False)
            except msgspec.ValidationError as error:
                raise usage.UsageError(f"--{option} {text}: {error}") from error
        return section(kind, values, f"[{name}]")


def role_options(name: str) -> type[RoleOptions]:
    """Return the class with the options of a role."""
    rows: list[list[Any]] = [["config", "c", None, f"TOML file with [cluster] and [{name}]"]]
    for section_name, prefix in ((name, ""), ("cluster", "cluster-"), ("store", "store-")):
        defaults = SECTIONS[section_name]()
        for key in _keys(SECTIONS[section_name]):
            default = getattr(defaults, key)
            hint = "" if default in ("", []) else f"[default: {default}]"
            rows.append([prefix + key.replace("_", "-"), None, None, hint])
    return type("Options", (RoleOptions,), {"name": name, "optParameters": rows})


def _keys(kind: type[msgspec.Struct]) -> list[str]:
    """Return the keys that are options. `Cluster.store` is a section of its own."""
    return [key for key in kind.__struct_fields__ if key not in SECRET_KEYS | {"store"}]
