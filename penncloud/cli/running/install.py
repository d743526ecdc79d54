"""`penncloud install`: install the systemd units of this host's servers."""

from __future__ import annotations

import argparse
import contextlib
import os
import shutil
import subprocess
import sys
from pathlib import Path, PurePosixPath
from pwd import getpwnam
from shlex import quote
from typing import Any

from attrs import evolve

from penncloud.cli._command import DONE, add_command
from penncloud.cli._default_cloud import LOCAL_DATA, DefaultData
from penncloud.deploy import systemd_units
from penncloud.deploy.data_directory.configuration import read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.legacy import plan_conversion
from penncloud.deploy.interpreter import TEMPORARY
from penncloud.deploy.systemd_units import (
    MACHINE,
    SERVICES,
    SINGLE,
    USER,
    Installation,
    configured_roles,
    enabled_units,
    listening_ports,
    plan_installation,
    unit_path,
)
from penncloud.platform.config import SECTIONS, read_file, section
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.store.lsm.content_directory import content_root


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "install",
        "install systemd units for this host's servers",
        run,
        details="Also creates the user `penncloud`, and converts the configuration files of earlier"
        " releases. Run it again after an upgrade.",
        example="penncloud install --config /etc/penncloud/penncloud.toml --now",
    )
    add = parser.add_argument
    add(
        "--role",
        action="append",
        default=[],
        metavar="ROLE",
        help=f"roles to install, separated by commas: {', '.join(SERVICES)} (default: all roles in the"
        " configuration file)",
    )
    add("--config", metavar="FILE", help="configuration file of the host")
    add(
        "--data",
        "--single",
        default=LOCAL_DATA,
        metavar="DIR",
        help="instead of --config: run the machine that `penncloud up` or `join` created in DIR"
        " (default: ./%(default)s if it exists, or the cloud installed on this machine)",
    )
    add_bin_option(parser)
    add("--now", action="store_true", help="start or restart the servers")
    add("--dry-run", action="store_true", help="print the files without installing them")
    add("--root", metavar="DIR", help="write the files under DIR and do not call systemd")


def add_bin_option(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--bin",
        default=str(Path(sys.executable).parent),
        metavar="DIR",
        help="directory of the twistd and penncloud executables, for systemd (default: %(default)s)",
    )


def run(arguments: argparse.Namespace) -> int:
    place = _place(arguments)
    if not arguments.dry_run and arguments.root is None:
        conversion = plan_conversion(place)
        conversion.check()
        for line in conversion.apply():
            print(line)
    installation = _plan(arguments, place)
    if arguments.dry_run:
        for path, text in installation.files.items():
            print(f"# {path}\n{text}")
        return DONE
    if arguments.root is not None:
        _write_files(installation, Path(arguments.root).absolute())
        return DONE
    install(installation, start=arguments.now)
    return DONE


def has_systemd() -> bool:
    """Return whether this process can install services."""
    return os.geteuid() == 0 and Path("/run/systemd/system").is_dir()


def find_obstacle(layout: Layout, bin_: str) -> str:
    """Return why a new service could not run a data directory, or ""."""
    if units := enabled_units():
        return f"it already runs {units[0].name}"
    if any(layout.root.resolve().is_relative_to(each) for each in TEMPORARY):
        return "services cannot use temporary directories; keep the data in /var/lib/penncloud"
    if not Path(bin_, "penncloud").exists():
        return f"{bin_} does not have the program penncloud; see --bin"
    with contextlib.suppress(OSError):
        if not os.path.samefile("/proc/1/ns/net", "/proc/self/ns/net"):
            return "this command runs in another network namespace"
    try:
        plan_directory(layout, bin_)
    except ConfigurationError as error:
        return str(error)
    return ""


def plan_directory(layout: Layout, bin_: str) -> Installation:
    """Return the systemd files and units that would run a data directory as a service.

    Raises ConfigurationError.
    """
    topology = read_topology(layout)
    if topology is None:
        raise ConfigurationError(
            f"no cloud in {layout.root}: first run `penncloud up --single --data {quote(str(layout.root))}`"
        )
    ports = [topology.agent_port]
    for server in topology.servers:
        path = str(layout.configuration(server.id))
        keys = read_file(path).get(server.role, {})
        ports += listening_ports(section(SECTIONS[server.role], keys, path))
    kind = SINGLE if topology.single else MACHINE
    programs = PurePosixPath(os.path.abspath(bin_))
    found = (content_root(layout.data(server.id)) for server in topology.of("storage"))
    roots = [root for root in found if root is not None]
    contents = sorted({PurePosixPath(root.parent) for root in roots})
    plan = systemd_units.plan_directory(kind, PurePosixPath(layout.root), ports, programs, contents)
    if _belongs_to_service(layout.root):
        # That user can change the links, so they must not decide what it gets.
        return plan
    handed_over = [PurePosixPath(root) for root in roots if root.is_dir()]
    return evolve(plan, data_directories=(*plan.data_directories, *handed_over))


def _belongs_to_service(directory: Path) -> bool:
    with contextlib.suppress(KeyError):
        return directory.owner() == USER
    return False


def install(installation: Installation, *, start: bool) -> None:
    """Install and enable services on this host. Raises ConfigurationError."""
    _write_files(installation, Path("/"))
    _configure_systemd(installation, start)


def uninstall(unit: str) -> None:
    """Stop a service and delete its file. Raises ConfigurationError."""
    if unit_path(unit).exists():
        _run("systemctl", "disable", "--now", unit)
        unit_path(unit).unlink()
        _run("systemctl", "daemon-reload")


def _write_files(installation: Installation, root: Path) -> None:
    for path, text in installation.files.items():
        _write(root / path.relative_to("/"), text)


def _place(arguments: argparse.Namespace) -> Layout | Path:
    """Return the data directory or the configuration file to install."""
    has_data = bool(arguments.data)
    if isinstance(arguments.data, DefaultData):
        has_data = not arguments.config and os.path.exists(arguments.data)
    if has_data:
        return Layout.at(arguments.data)
    if not arguments.config:
        raise ConfigurationError("use --config or --data")
    return Path(arguments.config).absolute()


def _plan(arguments: argparse.Namespace, place: Layout | Path) -> Installation:
    if isinstance(place, Layout):
        return plan_directory(place, arguments.bin)
    config = place
    bin_ = PurePosixPath(os.path.abspath(arguments.bin))
    roles = [role.strip() for given in arguments.role for role in given.split(",") if role.strip()]
    document = read_file(str(config))
    roles = roles or configured_roles(document)
    if not roles:
        raise ConfigurationError(f"{config} has no server: no section of a role has an id")
    return plan_installation(document, roles, bin_, PurePosixPath(config))


def _write(path: Path, text: str) -> None:
    content = text.encode()
    try:
        if path.is_file() and path.read_bytes() == content:
            return
        path.parent.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise ConfigurationError(f"cannot write {path}: {error.strerror}") from error
    replace_file(path, content, 0o644)
    print(f"Installed {path}")


def _configure_systemd(installation: Installation, start: bool) -> None:
    _run("systemd-sysusers")
    for directory in installation.data_directories:
        _create_data_directory(Path(directory))
    for file in installation.secret_files:
        _restrict_access(Path(file))
    _run("systemctl", "daemon-reload")
    _run("systemctl", "enable", *installation.units)
    if start:
        # Do not wait: a frontend is ready only when the storage servers are, possibly on other hosts.
        _run("systemctl", "restart", "--no-block", *installation.units)
        print("Starting the servers. See `systemctl status 'penncloud-*'`.")


def _create_data_directory(directory: Path) -> None:
    try:
        directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        user = getpwnam(USER)
        # By descriptors, because the user can replace a directory by a link meanwhile.
        for _, _, names, parent in os.fwalk(directory.resolve()):
            for name in (".", *names):
                # A running server deletes files.
                with contextlib.suppress(FileNotFoundError):
                    os.chown(name, user.pw_uid, user.pw_gid, dir_fd=parent, follow_symlinks=False)
    except OSError as error:
        raise ConfigurationError(f"{directory}: {error.strerror}") from error


def _restrict_access(file: Path) -> None:
    """Make a file readable only by root and the servers."""
    try:
        shutil.chown(file, "root", USER)
        file.chmod(0o640)
    except OSError as error:
        raise ConfigurationError(f"{file}: {error.strerror}") from error


def _run(*command: str) -> None:
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=300)
    except FileNotFoundError:
        raise ConfigurationError(
            f"{command[0]} not found: this host has no systemd; use --root to write only the files"
        ) from None
    except subprocess.TimeoutExpired:
        raise ConfigurationError(f"{' '.join(command)}: timed out") from None
    if done.returncode != 0:
        raise ConfigurationError(f"{' '.join(command)}: {(done.stderr or done.stdout).strip()}")
