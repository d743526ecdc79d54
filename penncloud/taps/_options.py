"""Command line options of the roles."""

from __future__ import annotations

import re
import sys
from typing import Any, cast, get_origin, get_type_hints

import msgspec
from twisted.python import usage

from penncloud.platform.config import (
    SECRET_KEYS,
    SECTIONS,
    Cluster,
    Role,
    Store,
    check_sections,
    is_size,
    plain_value,
    read_sections,
    section,
)
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.exposure import is_private
from penncloud.platform.legacy import refuse_old_key
from penncloud.platform.process import choose_reactor


class RoleOptions(usage.Options):
    """The command-line options of one kind of server (a role), such as `http` or `smtp`.

    These are `--config FILE` and an option for each key of the role's section and of `[cluster]`, except
    secrets.

    Options take precedence over the file. After parsing, `cluster` and `role` are the validated
    sections.
    """

    longdesc = "The keys are documented in etc/penncloud.example.toml."
    name: str
    cluster: Cluster
    role: Role
    # Whether the agent that starts the server has called `require_floor`.
    is_floor_checked = False
    # The id of the load balancer in the same process, if there is one.
    balancer = ""

    def getSynopsis(self) -> str:
        return f"Usage: twistd [options] penncloud-{self.name} [--config FILE] [--KEY VALUE ...]"

    def parseOptions(self, options: Any = None) -> None:
        """Parse the options, printing errors as one line without twistd's help text."""
        try:
            for word in options or ():
                _refuse_known_mistake(self.name, word.partition("=")[0])
            super().parseOptions(options)
        except (usage.UsageError, ConfigurationError) as error:
            print(f"penncloud-{self.name}: {error}", file=sys.stderr, flush=True)
            raise SystemExit(1) from error

    def postOptions(self) -> None:
        try:
            self.load()
        except ConfigurationError as error:
            raise usage.UsageError(str(error)) from error
        choose_reactor(self.cluster.reactor)

    def load(self) -> None:
        """Read the configuration, and store its validated sections in `cluster` and `role`.

        Raises ConfigurationError, UsageError.
        """
        self.cluster, self.role = self.read()

    def read(self) -> tuple[Cluster, Role]:
        """Read the file, and apply the options. Raises ConfigurationError, UsageError."""
        document = self._document()
        store = section(Store, document["store"], "[store]")
        cluster = section(Cluster, document["cluster"], "[cluster]")
        cluster = msgspec.structs.replace(cluster, store=store)
        role = cast(Role, section(SECTIONS[self.name], document[self.name], f"[{self.name}]"))
        if not role.id:
            raise ConfigurationError(f"[{self.name}]: id: missing, for example --id {self.name}-1")
        if not cluster.coordinators and (not store.url or self.name in ("coordinator", "storage")):
            raise ConfigurationError(
                "[cluster]: coordinators: missing, for example --cluster-coordinators 127.0.0.1:8600"
            )
        return cluster, role

    def other_section(self, name: str) -> Any:
        """Return another server type's section of the configuration file, with defaults filled in."""
        return section(SECTIONS[name], self._document().get(name, {}), f"[{name}]")

    def is_private(self) -> bool:
        """Return whether the cloud is private according to this server and the web servers in its file."""
        roles = (self.role, self.other_section("http"), self.other_section("lb"))
        return all(is_private(self.cluster, each) for each in roles)

    def _document(self) -> dict[str, Any]:
        """Return the configuration file's sections, overridden by the command-line options."""
        document = read_sections(self["config"]) if self["config"] else {}
        for name, prefix in _prefixes(self.name).items():
            document[name] = document.get(name, {}) | self._given(name, prefix)
        check_sections(document, f"{self['config']}: " if self["config"] else "")
        return document

    def _given(self, name: str, prefix: str) -> dict[str, Any]:
        """Return the values that command-line options give for one section of the configuration."""
        values = {}
        for key in _keys(SECTIONS[name]):
            option = prefix + key.replace("_", "-")
            text = self[option]
            if text is None:
                continue
            hints = get_type_hints(SECTIONS[name])
            given: Any = re.findall(r"[^\s,;]+", text) if get_origin(hints[key]) is list else text
            if is_size(key):
                is_number = re.fullmatch(r"-?[0-9]+", text)
                given = int(text) if is_number else plain_value(key, text, f"--{option}")
            try:
                values[key] = msgspec.convert(given, hints[key], strict=False)
            except msgspec.ValidationError as error:
                raise usage.UsageError(f"--{option} {text}: {error}") from error
        return values


def role_options(name: str) -> type[RoleOptions]:
    """Build the command-line options class for a kind of server, such as `http`."""
    rows: list[list[Any]] = [["config", "c", None, f"TOML file with [cluster] and [{name}]"]]
    for section_name, prefix in _prefixes(name).items():
        defaults = SECTIONS[section_name]()
        for key in _keys(SECTIONS[section_name]):
            default = getattr(defaults, key)
            hint = "" if default in ("", []) else f"[default: {default}]"
            rows.append([prefix + key.replace("_", "-"), None, None, hint])
    return type("Options", (RoleOptions,), {"name": name, "optParameters": rows})


def _prefixes(role: str) -> dict[str, str]:
    """Return the prefix that command-line options have for each configuration section."""
    return {role: "", "cluster": "cluster-", "store": "store-"}


def _refuse_known_mistake(role: str, option: str) -> None:
    """Raise ConfigurationError if an option stands for an old key or for a secret."""
    for name, prefix in _prefixes(role).items():
        if option.startswith(f"--{prefix}"):
            key = option.removeprefix(f"--{prefix}").replace("-", "_")
            refuse_old_key(f"{name}.{key}", option)
            if key in SECRET_KEYS:
                raise ConfigurationError(
                    f"{option}: other users can read the command line; set {key} in the file"
                )


def _keys(kind: type[msgspec.Struct]) -> list[str]:
    """Return the keys of a configuration section that can be set on the command line.

    Secrets cannot, and `Cluster.store` is a section of its own.
    """
    return [key for key in kind.__struct_fields__ if key not in SECRET_KEYS | {"store"}]
