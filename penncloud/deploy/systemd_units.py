"""Files that let systemd run the servers of a host: one service per role, and a target for all of them.

A service runs its role in the foreground, reports when it is ready (`Type=notify`), is restarted when its
event loop hangs (`WatchdogSec`) and can access only what it needs of the machine. `etc/systemd/` has the
units of an installation in /opt/penncloud.
"""

from __future__ import annotations

import os
import re
import string
from collections.abc import Mapping, Sequence
from pathlib import Path, PurePosixPath
from typing import Any, Final

from attrs import frozen

from penncloud.deploy.data_directory.topology import ROLES
from penncloud.deploy.interpreter import HOMES, environment_problem
from penncloud.platform.children import confinement
from penncloud.platform.config import SECTIONS, Section, Smtp, cluster_section, section
from penncloud.platform.disks.disk_problems import (
    DISK_VARIABLE,
    mount_point,
)
from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.plan import WRITABLE_PLACES

USER: Final = "penncloud"
TARGET: Final = "penncloud.target"
# The agent is not a twistd role, but a service of the host as well.
SERVICES: Final = (*ROLES, "agent")
# The service of a cloud that runs in one process.
SINGLE: Final = "single"
# The service of a data directory whose servers have processes of their own.
MACHINE: Final = "machine"
# For each connection to this socket, systemd starts a keeper of the floating address.
KEEPER_SOCKET: Final = "/run/penncloud-address.socket"
# Without a hyphen, because `systemctl reload 'penncloud-*'` fails if it matches a socket.
_KEEPER: Final = "penncloud_address"

_UNIT_DIRECTORY: Final = PurePosixPath("/etc/systemd/system")
_SYSUSERS: Final = PurePosixPath("/etc/sysusers.d/penncloud.conf")
_POLKIT_RULE: Final = PurePosixPath("/etc/polkit-1/rules.d/50-penncloud.rules")
_STATE_DIRECTORY: Final = PurePosixPath("/var/lib/penncloud")
_DEFAULT_BIN: Final = PurePosixPath("/opt/penncloud/bin")
_DEFAULT_CONFIGURATION: Final = PurePosixPath("/etc/penncloud/penncloud.toml")
_DESCRIPTIONS: Final = {
    "coordinator": "coordinator",
    "storage": "storage server",
    "http": "web frontend",
    "smtp": "mail server",
    "imap": "server for mail programs",
    "lb": "load balancer",
    "agent": "agent, which stops and starts this host's servers",
    SINGLE: "servers in one process",
    MACHINE: "servers of a data directory",
}
# Not a port on which a server listens.
_REMOTE_PORT_KEY: Final = "relay_port"
# Listening on lower ports needs a capability.
_FIRST_UNPRIVILEGED_PORT: Final = 1024


@frozen
class Paths:
    """Paths in the units: programs, configuration file, and data directories outside /var/lib/penncloud.

    The configuration of SINGLE and MACHINE is the data directory. `disk` is the mount point of the data, if
    the service must not begin anew without it. `contents` are the values of `content_dir`.
    """

    bin: PurePosixPath = _DEFAULT_BIN
    configuration: PurePosixPath = _DEFAULT_CONFIGURATION
    writable: tuple[PurePosixPath, ...] = ()
    disk: Path | None = None
    contents: tuple[PurePosixPath, ...] = ()


@frozen
class Installation:
    """Changes to a host that let systemd run its servers.

    files: contents by path.
    units: units to enable.
    data_directories: directories that the user `penncloud` has to own.
    secret_files: files that only root and the user `penncloud` may read.
    """

    files: Mapping[PurePosixPath, str]
    units: tuple[str, ...]
    data_directories: tuple[PurePosixPath, ...]
    secret_files: tuple[PurePosixPath, ...]


def plan_installation(
    document: Mapping[str, Any], roles: Sequence[str], bin_: PurePosixPath, config: PurePosixPath
) -> Installation:
    """Return the systemd files and units that run the servers of `roles` on this host.

    `document` is the content of the file `config`.
    Raises ConfigurationError if the configuration of a role is missing or incomplete.
    """
    cluster = cluster_section(document, f"{config}: ")
    if not cluster.coordinators and not cluster.store.url:
        raise ConfigurationError(f"{config}: [cluster]: coordinators: at least one is required")
    files: dict[PurePosixPath, str] = {}
    data_directories: list[PurePosixPath] = []
    secret_files = [config]
    roles = tuple(dict.fromkeys(roles))
    for role in roles:
        unit = unit_name(role)
        values = _role_section(document, role, config)
        directory = PurePosixPath(getattr(values, "data_dir", ""))
        writable: tuple[PurePosixPath, ...] = ()
        if directory.is_absolute() and not directory.is_relative_to(_STATE_DIRECTORY):
            writable = (directory,)
            data_directories.append(directory)
        ports = listening_ports(values)
        if role == "http" and values.smtp_standby:
            ports += listening_ports(section(Smtp, document.get("smtp", {}), f"{config}: [smtp]"))
        disk = mount_point(directory if directory.is_absolute() else "/")
        content_dir = getattr(values, "content_dir", "")
        contents = (PurePosixPath(content_dir),) if content_dir else ()
        paths = Paths(bin_, config, writable, disk if disk.name else None, contents)
        files[_UNIT_DIRECTORY / unit] = service(role, paths, ports)
        if cluster.tls_dir:
            secret_files.append(PurePosixPath(cluster.tls_dir) / f"{values.id}.key")
    files[_UNIT_DIRECTORY / TARGET] = target()
    files[_SYSUSERS] = sysusers()
    if "agent" in roles:
        files[_POLKIT_RULE] = polkit_rule()
    return Installation(
        files, (*map(unit_name, roles), TARGET), tuple(data_directories), tuple(secret_files)
    )


def listening_ports(role: Section) -> list[int]:
    """Return the ports in the section of a role."""
    keys = [key for key in role.__struct_fields__ if key.split("_")[-1] == "port"]
    return [getattr(role, key) for key in keys if key != _REMOTE_PORT_KEY]


def configured_roles(document: Mapping[str, Any]) -> list[str]:
    """Return the roles of a host: those whose section has an id, and the agent if it has a section."""
    roles = [role for role in ROLES if document.get(role, {}).get("id")]
    return [*roles, "agent"] if "agent" in document else roles


def plan_directory(
    kind: str,
    data: PurePosixPath,
    ports: Sequence[int],
    bin_: PurePosixPath,
    contents: Sequence[PurePosixPath] = (),
) -> Installation:
    """Return the systemd files and units that run a data directory made by `penncloud up` or `join`.

    `kind` is SINGLE or MACHINE.
    """
    unit = unit_name(kind)
    writable = () if data.is_relative_to(_STATE_DIRECTORY) else (data,)
    files = {
        _UNIT_DIRECTORY / unit: service(
            kind, Paths(bin_, data, writable, mount_point(data), tuple(contents)), ports
        ),
        _UNIT_DIRECTORY / TARGET: target(),
        _SYSUSERS: sysusers(),
        **{_UNIT_DIRECTORY / name: text for name, text in keeper_units(bin_).items()},
    }
    return Installation(files, (unit, TARGET), (data,), ())


def _role_section(document: Mapping[str, Any], role: str, config: PurePosixPath) -> Any:
    values: Any = section(SECTIONS[role], document.get(role, {}), f"{config}: [{role}]")
    if role not in document:
        raise ConfigurationError(f"{config}: section [{role}] is missing")
    if not values.id:
        raise ConfigurationError(f"{config}: [{role}]: id is missing, for example {role}-1")
    return values


def unit_name(role: str) -> str:
    """Return the name of a role's service. Raises ConfigurationError for an unknown role."""
    if role not in (*SERVICES, SINGLE, MACHINE):
        raise ConfigurationError(f"unknown role {role!r}: use one of {', '.join(SERVICES)}")
    return f"penncloud-{role}.service"


def unit_path(unit: str) -> Path:
    return Path(_UNIT_DIRECTORY, unit)


def enabled_units() -> list[Path]:
    """Return the files of the PennCloud services that systemd starts with the machine."""
    return [
        link for link in sorted(unit_path(f"{TARGET}.wants").glob("*.service")) if link.exists()
    ]


def enabled_places() -> set[tuple[str, str]]:
    """Return what systemd runs on this machine, such as ("--data", "/var/lib/penncloud")."""
    pattern = re.compile(r"(?m)^ExecStart=.* (--data|--config) (\S+)$")
    return {place for link in enabled_units() for place in pattern.findall(link.read_text())}


def enabled_unit(directory: Path) -> str:
    """Return the service that runs a data directory, such as "penncloud-single", or ""."""
    for link in enabled_units():
        found = re.search(r" --data (.+)", link.read_text())
        if found is not None and Path(found[1]).resolve() == directory.resolve():
            return link.stem
    return ""


def service(role: str, paths: Paths, ports: Sequence[int] = ()) -> str:
    """Return the unit file of a role that listens on `ports`."""
    for path in (paths.bin, paths.configuration, *paths.writable, *paths.contents):
        if not path.is_absolute() or set(str(path)) & set(" \t\n\"'\\%$"):
            raise ConfigurationError(
                f"{path}: systemd units need an absolute path without spaces, quotes, \\, % and $"
            )
        if any(path.is_relative_to(home) for home in HOMES):
            raise ConfigurationError(
                f"{path}: systemd services cannot read home directories; install PennCloud in /opt/penncloud,"
                " and keep its data in /var/lib/penncloud"
            )
    if problem := environment_problem(Path(paths.bin)):
        raise ConfigurationError(problem)
    disks = [] if paths.disk is None else [paths.disk]
    lines = [
        "[Unit]",
        f"Description=PennCloud {_DESCRIPTIONS[role]}",
        "Wants=network-online.target",
        "After=network-online.target",
        *[f"Wants={_KEEPER}.socket", f"After={_KEEPER}.socket"] * (role in (SINGLE, MACHINE)),
        # `StateDirectory` implies this for the usual place.
        *(f"RequiresMountsFor={each}" for each in paths.writable),
        f"PartOf={TARGET}",
        "# Restart without limit: a port or disk may become available later.",
        "StartLimitIntervalSec=0",
        "",
        "[Service]",
        "Type=notify",
        "NotifyAccess=main",
        f"ExecStart={_command(role, paths)}",
        # `penncloud up` stops at SIGHUP.
        *["ExecReload=/bin/kill -HUP $MAINPID"] * (role != MACHINE),
        *(f"Environment={DISK_VARIABLE}={_escaped(str(each), '/-')}" for each in disks),
        f"User={USER}",
        f"Group={USER}",
        "Restart=on-failure",
        "RestartSec=500ms",
        "# The server extends these while it recovers its log or finishes requests.",
        "TimeoutStartSec=60",
        "TimeoutStopSec=30",
        "WatchdogSec=20",
        "KillMode=mixed",
        "# By default, systemd stops the service if the kernel kills any child for lack of memory.",
        "OOMPolicy=continue",
        "LimitNOFILE=65536",
        "LimitCORE=0",
        *_sandbox(role, paths, ports),
        "",
        "[Install]",
        f"WantedBy={TARGET}",
        # systemd does not repeat a start that has failed for lack of the mount.
        *(f"WantedBy={_mount_unit(each)}" for each in disks if each.name),
    ]
    return "\n".join(lines) + "\n"


def _mount_unit(point: Path) -> str:
    """Return the name of a mount point's unit, see "String Escaping" in systemd.unit(5)."""
    return "-".join(map(_escaped, point.parts[1:])) + ".mount"


def _escaped(text: str, allowed: str = "") -> str:
    plain = (string.ascii_letters + string.digits + ":_." + allowed).encode()
    return "".join(chr(byte) if byte in plain else f"\\x{byte:02x}" for byte in os.fsencode(text))


def _command(role: str, paths: Paths) -> str:
    if role == "agent":
        return f"{paths.bin}/penncloud agent --config {paths.configuration}"
    if role == MACHINE:
        return f"{paths.bin}/penncloud up --data {paths.configuration}"
    option = "--data" if role == SINGLE else "--config"
    return (
        f"{paths.bin}/twistd -n --pidfile= --logger penncloud.platform.json_log.to_stdout"
        f" penncloud-{role} {option} {paths.configuration}"
    )


def _sandbox(role: str, paths: Paths, ports: Sequence[int]) -> list[str]:
    bind = (
        "CAP_NET_BIND_SERVICE" if any(0 < port < _FIRST_UNPRIVILEGED_PORT for port in ports) else ""
    )
    lines = [
        f"StateDirectory={_STATE_DIRECTORY.name}",
        "StateDirectoryMode=0700",
        f"WorkingDirectory={_STATE_DIRECTORY}",
        "UMask=0077",
        "ProtectSystem=strict",
    ]
    if paths.writable:
        # With "-", the server starts without the directory, and says why it is missing.
        optional = "" if paths.disk is None else "-"
        lines.append("ReadWritePaths=" + " ".join(f"{optional}{each}" for each in paths.writable))
    if paths.contents:
        lines.append(
            "# Without this disk, the storage server says so, and is restarted until it is mounted."
        )
        lines.append("ReadWritePaths=" + " ".join(f"-{each}" for each in paths.contents))
    if role in ("agent", SINGLE, MACHINE):
        lines.append("# For backups, where the user may write. A directory with - may be missing.")
        lines.append("ReadWritePaths=" + " ".join(f"-{each}" for each in WRITABLE_PLACES))
    return [*lines, *_restrictions(bind, "AF_INET AF_INET6 AF_UNIX")]


def _restrictions(capabilities: str, address_families: str) -> list[str]:
    return [
        "ProtectHome=yes",
        "PrivateTmp=yes",
        "PrivateDevices=yes",
        "ProtectProc=invisible",
        "ProtectClock=yes",
        "ProtectHostname=yes",
        "ProtectControlGroups=yes",
        "ProtectKernelLogs=yes",
        "ProtectKernelModules=yes",
        "ProtectKernelTunables=yes",
        "NoNewPrivileges=yes",
        f"CapabilityBoundingSet={capabilities}",
        f"AmbientCapabilities={capabilities}",
        "LockPersonality=yes",
        "KeyringMode=private",
        "RemoveIPC=yes",
        f"RestrictAddressFamilies={address_families}",
        "RestrictNamespaces=yes",
        "RestrictRealtime=yes",
        "RestrictSUIDSGID=yes",
        "SystemCallArchitectures=native",
        "SystemCallFilter=@system-service",
        f"SystemCallFilter={confinement.SYSTEM_CALLS}",
        "SystemCallFilter=~@privileged",
        "SystemCallErrorNumber=EPERM",
    ]


def keeper_units(bin_: PurePosixPath = _DEFAULT_BIN) -> dict[str, str]:
    """Return the systemd units, by name, of the privileged process that manages the floating IP.

    That is `floating.keeper`. No process runs until the cloud has a floating address.
    A keeper is neither root nor the user of the servers, and may change only the network.
    """
    socket = [
        "[Unit]",
        "Description=PennCloud socket for the floating address",
        "StopWhenUnneeded=yes",
        "",
        "[Socket]",
        f"ListenStream={KEEPER_SOCKET}",
        f"SocketGroup={USER}",
        "SocketMode=0660",
        "RemoveOnStop=yes",
        "Accept=yes",
        "MaxConnections=4",
    ]
    keeper = [
        "[Unit]",
        "Description=PennCloud keepalived for the floating address",
        "CollectMode=inactive-or-failed",
        "",
        "[Service]",
        f"ExecStart={bin_}/penncloud address keeper",
        "StandardInput=socket",
        "StandardError=journal",
        "DynamicUser=yes",
        "KillMode=mixed",
        "TimeoutStopSec=10",
        "UMask=0077",
        *_restrictions(
            "CAP_NET_ADMIN CAP_NET_RAW", "AF_INET AF_INET6 AF_UNIX AF_NETLINK AF_PACKET"
        ),
    ]
    return {
        f"{_KEEPER}.socket": "\n".join(socket) + "\n",
        f"{_KEEPER}@.service": "\n".join(keeper) + "\n",
    }


def target() -> str:
    """Return penncloud.target, which starts and stops all enabled services."""
    return "\n".join(
        [
            "[Unit]",
            "Description=All PennCloud servers of this host",
            "",
            "[Install]",
            "WantedBy=multi-user.target",
            "",
        ]
    )


def sysusers() -> str:
    """Return the systemd-sysusers file that creates the servers' user."""
    return f'u {USER} - "PennCloud" {_STATE_DIRECTORY}\n'


def polkit_rule() -> str:
    """Return the polkit rule that lets the agent start and stop PennCloud services without being root."""
    units = ", ".join(f'"{unit_name(role)}"' for role in ROLES)
    return f"""// Let the PennCloud agent start, stop and restart the PennCloud servers.
polkit.addRule(function(action, subject) {{
    var units = [{units}];
    var verbs = ["start", "stop", "restart", "reload-or-restart"];
    if (action.id == "org.freedesktop.systemd1.manage-units" &&
        subject.user == "{USER}" &&
        units.indexOf(action.lookup("unit")) >= 0 &&
        verbs.indexOf(action.lookup("verb")) >= 0) {{
        return polkit.Result.YES;
    }}
}});
"""
