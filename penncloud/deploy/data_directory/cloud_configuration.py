"""The configuration that all machines of a cloud share, and its copy in a machine's files.

Values are named `SECTION.KEY`; keys with their default are left out. The value of a key that names a file is
the content of that file, so that other machines can have it, too. Addresses, ports and sizes that depend on
the hardware are a machine's own.

The coordinators keep the configuration in a record, which `configuration_duty` follows on each machine.
DIR/etc/cloud.json has the values that the machine has last agreed on with the cloud. So a difference between
it and the machine's files is a change that was made there, and one between it and the record comes from
elsewhere.
"""

from __future__ import annotations

import hashlib
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from os.path import realpath
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import msgspec

from penncloud.deploy.data_directory import url_choice
from penncloud.deploy.data_directory.configuration import (
    Setting,
    chosen_url,
    copy_configuration,
    restore_configuration,
    write_configuration,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import ROLES, Topology
from penncloud.platform.config import SECRET_KEYS, SECTIONS, read_file, section
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.stored import Stored, decode_json, keep_unknown
from penncloud.store.coordinator.cluster_records import ClusterRecords, update_record

if TYPE_CHECKING:  # Agents need little memory without the services.
    from penncloud.services.base.audit.log import AuditLog

RECORD: Final = "configuration"
DOMAIN: Final = "cluster.domain"
# It has a value only if the administrator has chosen one.
LB_URL: Final = "http.lb_url"
FILE_KEYS: Final = ("tls_cert", "tls_key")
MAX_FILE_BYTES: Final = 24 * 1024
# Besides the ports on which servers listen, and the sections [agent] and [store].
_OWN_KEYS: Final = frozenset(
    (
        *("id", "host", "advertise", "agent", "data_dir", "expect_storage", "admin_password"),
        *("coordinators", "machine", "tls_dir", "store", "imap_url", "submission_url"),
        *("workers", "memtable_bytes", "block_cache_bytes", "reserve_bytes", "follow_machines"),
        "content_dir",
    )
)

# By name. In changes, None stands for the default.
Values = dict[str, Any]


class CloudConfiguration(Stored, frozen=True):
    """The settings that all machines of a cloud share, with any changes that are still to be tested.

    paths: where the files in `values` came from. A machine that has the same file there uses it.
    ports: the public ports of the first machine, as a suggestion for joining ones.
    revision: increases with each change of `values` or `proposed`.
    proposed: changes that no machine has tried yet. The first one that does accepts or refuses them.
    refusal: why the latest proposal was refused.
    """

    values: Values = {}
    paths: dict[str, str] = {}
    ports: dict[str, int] = {}
    revision: int = 0
    proposed: Values = {}
    refusal: str = ""

    @property
    def domain(self) -> str:
        return str(self.values.get(DOMAIN, default_value(DOMAIN)))


class _Agreed(Stored, frozen=True):
    """The cloud-wide settings as this machine last synced them, stored in DIR/etc/cloud.json.

    `undo` has what the files said before a change that is being tried.
    """

    values: Values
    undo: Values = {}


def encode(configuration: CloudConfiguration) -> bytes:
    return msgspec.json.encode(configuration, order="sorted")


def decode(data: bytes) -> CloudConfiguration:
    """Decode the shared configuration. Empty data gives the defaults. Raises ConfigurationError."""
    try:
        return decode_json(data or b"{}", CloudConfiguration)
    except msgspec.MsgspecError as error:
        raise ConfigurationError(f"the configuration of the cloud is damaged: {error}") from error


# -- keys and values ---------------------------------------------------------------------------------


def is_known(name: str) -> bool:
    role, _, key = name.partition(".")
    return role in SECTIONS and key in SECTIONS[role].__struct_fields__


def is_shared(name: str) -> bool:
    """Return whether a key is shared by all machines. Unknown keys, as from a later release, are not."""
    role, _, key = name.partition(".")
    is_own = role in ("agent", "store") or key in _OWN_KEYS or _is_listening_port(key)
    return is_known(name) and not is_own


def is_file(name: str) -> bool:
    return name.partition(".")[2] in FILE_KEYS


def is_secret(name: str) -> bool:
    return name.partition(".")[2] in SECRET_KEYS


def _is_listening_port(key: str) -> bool:
    return key.rpartition("_")[2] == "port" and key != "relay_port"


def default_value(name: str) -> Any:
    role, _, key = name.partition(".")
    return "" if name == LB_URL else getattr(SECTIONS[role](), key)


def changed(values: Values, changes: Values) -> Values:
    """Return `values` with the changes applied."""
    return {
        name: value
        for name, value in (values | changes).items()
        if value is not None and not (is_known(name) and value == default_value(name))
    }


def differences(before: Values, after: Values) -> Values:
    """Return the changes to shared keys that turn `before` into `after`."""
    names = sorted(name for name in before.keys() | after.keys() if is_shared(name))
    return {name: after.get(name) for name in names if before.get(name) != after.get(name)}


def shown(configuration: CloudConfiguration) -> dict[str, str]:
    """Return the values as strings for display, without secrets and file contents."""
    texts = {}
    for name, value in sorted(configuration.values.items()):
        if is_secret(name) or not is_known(name):  # A later release may have more secrets.
            texts[name] = "(hidden)"
        elif is_file(name):
            texts[name] = f"(the content of {configuration.paths.get(name, 'a file')})"
        elif isinstance(value, list):
            texts[name] = ", ".join(map(str, value))
        else:
            texts[name] = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    return texts


def is_server_file(path: str, tls_dir: str) -> bool:
    """Return whether a file is among the certificates between servers, whose keys never leave a machine."""
    # The directory can be a link, and so can the file.
    places = (realpath(Path(path).parent), realpath(path))
    return bool(tls_dir) and any(Path(each).is_relative_to(realpath(tls_dir)) for each in places)


def read_named_file(name: str, path: str) -> str:
    """Return the content of the file that a key names. Raises ConfigurationError."""
    try:
        with Path(path).open("rb") as file:
            content = file.read(MAX_FILE_BYTES + 1)
    except OSError as error:
        raise ConfigurationError(f"{name}: cannot read {path}: {error.strerror}") from error
    if len(content) > MAX_FILE_BYTES or b"-----BEGIN " not in content:
        raise ConfigurationError(
            f"{name}: {path} is not a PEM file of at most {MAX_FILE_BYTES // 1024} KiB"
        )
    return content.decode("latin-1")


# -- the record --------------------------------------------------------------------------------------


async def propose(records: ClusterRecords, changes: Values, paths: Mapping[str, str] = {}) -> int:
    """Submit configuration changes for the machines to test and apply, and return the new revision.

    Raises like `update_record`.
    """

    def add(data: bytes) -> bytes:
        if not data:
            raise ConfigurationError(
                "the coordinators do not have the configuration of this cloud: it needs a machine that"
                " was started with `penncloud up` of this release. Else edit the configuration files"
            )
        present = decode(data)
        wanted = changed(present.values, present.proposed | changes)
        return encode(
            msgspec.structs.replace(
                present,
                paths=present.paths | dict(paths),
                revision=present.revision + 1,
                proposed=differences(present.values, wanted),
                refusal="",
            )
        )

    return decode(await update_record(records, RECORD, add)).revision


async def change(
    records: ClusterRecords,
    audit: AuditLog,
    actor: str,
    changes: CloudConfiguration,
    wait: Callable[[int], Awaitable[None]],
) -> None:
    """Propose changes, and audit them. `wait` gets the revision, and raises if the machines refuse it."""
    await wait(await propose(records, changes.values, changes.paths))
    await audit.record(actor, "change configuration", ", ".join(changes.values))


# -- the files of a machine --------------------------------------------------------------------------


def read_local(layout: Layout) -> CloudConfiguration:
    """Return the configuration in a machine's files, with secrets. Raises ConfigurationError.

    Where the servers of a role differ, the first one counts.
    """
    values: Values = {}
    paths, ports = {}, {}
    for name, value in _read_keys(layout).items():
        role, _, key = name.partition(".")
        is_public = role in ("lb", "smtp") and key not in ("metrics_port", "proxy_port")
        if is_public and _is_listening_port(key) and value:
            ports[name] = value
        elif is_shared(name) and not is_file(name):
            values[name] = value
        elif is_file(name) and value and not is_server_file(value, str(layout.tls)):
            values[name] = read_named_file(name, value)
            if Path(value).parent != _copies(layout):
                paths[name] = str(Path(value).absolute())
    return CloudConfiguration(changed({}, values), paths, ports)


def _read_keys(layout: Layout) -> Values:
    """Return the settings in this machine's configuration files, from the first server of each role.

    A role without a server has the values that were last synced with the cloud.
    """
    values = agreed_values(layout) or {}
    for role in ("cluster", *ROLES):
        path = layout.first_configuration("agent" if role == "cluster" else role)
        if path.exists():
            keys = read_file(str(path)).get(role, {})
            checked = section(SECTIONS[role], keys, f"{path}: [{role}]")
            values = {name: values[name] for name in values if not name.startswith(f"{role}.")}
            values |= {f"{role}.{key}": getattr(checked, key) for key in keys}
            if role == "http":
                values[LB_URL] = chosen_url(layout)
    return values


def agreed_settings(layout: Layout, role: str) -> list[Setting]:
    """Return the cloud-wide settings to give this machine's first server of a role; [] if one exists.

    Raises ConfigurationError.
    """
    if layout.first_configuration(role).exists():
        return []
    names = [(name.partition("."), value) for name, value in (agreed_values(layout) or {}).items()]
    return [Setting(role, key, value) for (each, _, key), value in names if each == role]


def apply_configuration(
    layout: Layout, topology: Topology, values: Values, paths: Mapping[str, str] = {}
) -> None:
    """Write the shared values to the files of a stopped machine. Raises ConfigurationError.

    The domain is that of `topology`.
    """
    _edit(layout, _with_files(layout, differences(read_local(layout).values, values), paths))
    write_configuration(layout, topology, ())  # Other keys follow from some of them.
    agree(layout, values)


def _edit(layout: Layout, changes: Values) -> None:
    files = copy_configuration(layout)
    if LB_URL in changes:
        url_choice.note_choice(layout, changes[LB_URL] or "")
    for name, value in changes.items():
        role, _, key = name.partition(".")
        for path, document in files.items():
            if role not in ("cluster", path.stem.rpartition("-")[0]):
                continue
            if value is None:
                document.get(role, {}).pop(key, None)
            else:
                document.setdefault(role, {})[key] = value
    restore_configuration(layout, files)


def _with_files(layout: Layout, changes: Values, paths: Mapping[str, str]) -> Values:
    """Return configuration changes with each file's content replaced by the path of a local copy."""
    return changes | {
        name: _file_with(layout, name, content, paths.get(name, ""))
        for name, content in changes.items()
        if is_file(name) and content is not None
    }


def _copies(layout: Layout) -> Path:
    return layout.etc / "files"


def _file_with(layout: Layout, name: str, content: str, original: str) -> str:
    """Return the path of a file with this content. Copies are immutable, so an undo can rely on them."""
    with suppress(ConfigurationError):
        if original and read_named_file(name, original) == content:
            return original
    data = content.encode("latin-1")
    path = _copies(layout) / f"{name}.{hashlib.sha256(data).hexdigest()[:16]}.pem"
    with suppress(OSError):  # `replace_file` reports it.
        path.parent.mkdir(mode=0o700)
    replace_file(path, data, 0o600)
    return str(path)


def agreed_values(layout: Layout) -> Values | None:
    """Return the values that the machine last synced with the cloud, if any. Raises ConfigurationError."""
    agreed = _read_agreed(layout)
    return agreed.values if agreed is not None else None


def agree(layout: Layout, values: Values) -> None:
    """Record `values` as last synced with the cloud, and end any trial. Raises ConfigurationError."""
    _write_agreed(layout, _Agreed({name: values[name] for name in values if is_shared(name)}))
    named = {
        keys.get(key)
        for document in copy_configuration(layout).values()
        for keys in document.values()
        for key in FILE_KEYS
    }
    for path in _copies(layout).glob("*.pem"):
        if str(path) not in named:
            path.unlink()


def begin_trial(layout: Layout, changes: Values, paths: Mapping[str, str]) -> None:
    """Write configuration changes to this machine's files on trial, saving the old values for an undo.

    They stay tentative until `agree` or `undo_trial`.
    Raises ConfigurationError.

    The caller runs `write_configuration` after this and after `undo_trial`, for the keys that follow.
    """
    before = _read_keys(layout)
    undo = {name: before.get(name) for name in changes}
    _write_agreed(layout, _Agreed(agreed_values(layout) or {}, undo))
    _edit(layout, _with_files(layout, changes, paths))


def undo_trial(layout: Layout) -> None:
    """Revert a configuration change that was being tested and never confirmed, also after a crash.

    Raises ConfigurationError.
    """
    agreed = _read_agreed(layout)
    if agreed is not None and agreed.undo:
        _edit(layout, agreed.undo)
        agree(layout, agreed.values)


def _read_agreed(layout: Layout) -> _Agreed | None:
    path = layout.etc / "cloud.json"
    try:
        return decode_json(path.read_bytes(), _Agreed)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.MsgspecError) as error:
        raise ConfigurationError(f"cannot read {path}: {error}") from error


def _write_agreed(layout: Layout, agreed: _Agreed) -> None:
    with suppress(ConfigurationError):  # A damaged file is replaced.
        agreed = keep_unknown(_read_agreed(layout), agreed)
    replace_file(layout.etc / "cloud.json", msgspec.json.encode(agreed), 0o600)
