"""The part of `penncloud restore` that makes a new cloud for the backup, in an empty data directory.

Usually no server runs until the data is in their files. With PostgreSQL or a bucket, the cloud first runs on
the loopback address, so that nobody reaches it while it is empty. It gets its settings and its public address
when it has the data.
"""

from __future__ import annotations

import argparse
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

from penncloud.cli._default_cloud import DefaultData
from penncloud.cli._privacy import is_private_setup
from penncloud.cli._progress import Progress
from penncloud.cli.backups._restore_checkpoints import Checkpoints
from penncloud.cli.running.up import mail_domain
from penncloud.deploy.data_directory import cloud_configuration as shared
from penncloud.deploy.data_directory.configuration import (
    parse_setting,
    read_topology,
    write_configuration,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.deploy.data_directory.topology import (
    PORT_OPTIONS,
    Options,
    Topology,
    is_port_free,
    plan_topology,
)
from penncloud.platform import container
from penncloud.platform.addresses import is_loopback, is_wildcard, normal_host
from penncloud.platform.children.commands import child_environment, python_command
from penncloud.platform.config import Cluster
from penncloud.platform.disks.lockfile import DirectoryLock
from penncloud.platform.disks.plain_files import sync_directory
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.backups.storage.contents import typed_cells
from penncloud.services.backups.storage.repository import Manifest, Repository
from penncloud.services.formats.addresses import BadAddress, parse_address
from penncloud.services.mail.backups.saved_domains import find_domains
from penncloud.store.offline.servers import distribute

_DEFAULT_DOMAIN: Final = Cluster().domain
_HOW_TO_SET: Final = "run `penncloud settings --set cluster.domain=DOMAIN` after the restore"
_TRY_AGAIN: Final = "Correct the problem, and run the restore again."

_OPTIONS: Final = ("domain", "host", "advertise", "base_port", "smtp_port", "single", "set")


class StepFailed(PennCloudError):
    """A `penncloud` subcommand that the restore runs has failed."""


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group(
        "new cloud", "As for `penncloud up`. The defaults come from the original cloud."
    ).add_argument
    add("--domain", type=mail_domain, help="domain of email addresses")
    add("--host", metavar="ADDRESS", help="address to listen on")
    add("--advertise", metavar="HOST", help="name or address that other machines use")
    add("--base-port", type=int, metavar="PORT", help="port of the load balancer")
    add("--smtp-port", type=int, metavar="PORT", help="port for incoming mail")
    add("--single", action=argparse.BooleanOptionalAction, help="run all servers in one process")
    add("--set", action="append", metavar="SECTION.KEY=VALUE", help="set a configuration key")


def is_new(arguments: argparse.Namespace) -> bool:
    """Return whether a restore should create a new cloud: `--data` is empty or has an unfinished restore.

    Raises ConfigurationError.
    """
    layout = Layout.at(arguments.data)
    root = layout.root
    if not (arguments.coordinators or arguments.config):
        # A forgotten option must not start a second cloud, which would send the waiting mail again.
        is_chosen = not isinstance(arguments.data, DefaultData)
        is_empty = all(_is_no_content(layout, path) for path in root.glob("*"))
        if is_empty and not is_chosen:
            raise ConfigurationError(
                f"no cloud in {root}; with --data, name the directory of a running cloud, or an empty"
                " one for a new cloud"
            )
        if is_empty or layout.restoring.exists():
            return True
    for name in _OPTIONS:
        if getattr(arguments, name) is not None:
            option = name.replace("_", "-")
            raise ConfigurationError(
                f"--{option} is only for a new cloud, in an empty --data directory"
            )
    return False


def will_be_private(arguments: argparse.Namespace, manifest: Manifest) -> bool:
    """Return whether the new cloud is private once it has its settings. Raises ConfigurationError."""
    if container.runs(Layout.at(arguments.data).root):
        return False  # The container's start opens its ports.
    settings = map(parse_setting, arguments.set or ())
    given = {f"{each.section}.{each.key}": each.value for each in settings}
    setup = SavedSetup.parse(manifest.configuration).for_new_cloud(given)
    host, advertise = _addresses(arguments, setup)
    cloud = shared.CloudConfiguration(setup.cloud.values | given)
    return is_private_setup(SavedSetup(cloud, host, advertise))


def _is_no_content(layout: Layout, path: Path) -> bool:
    if path in (layout.etc, layout.logs):  # A restore makes them just before its marker.
        return not any(path.glob("*"))
    return path.name == "lost+found"


def describe_options(arguments: argparse.Namespace) -> str:
    """Return a text that differs if the options would lead to another cloud."""
    names = (*_OPTIONS, "reopen", "new_passwords", "is_private")
    return repr([getattr(arguments, name) for name in names])


def can_restore_offline(arguments: argparse.Namespace) -> bool:
    """Return whether the restore can write the servers' files directly, with no server running.

    PostgreSQL and buckets have no such files, and a second disk is set up by its server.
    The cloud of an earlier attempt may have served, and then has revocations that the restore must keep.
    """
    layout = Layout.at(arguments.data)
    has_cloud = not layout.unfinished_tables.exists() and read_topology(layout) is not None
    settings = [parse_setting(text) for text in arguments.set or ()]
    is_elsewhere = any(each.section == "store" or each.key == "content_dir" for each in settings)
    return not (has_cloud or is_elsewhere)


@contextmanager
def new_cloud(arguments: argparse.Namespace, setup: SavedSetup) -> Iterator[NewCloud]:
    """Yield a cloud to fill, and then start it with the saved settings."""
    layout = Layout.at(arguments.data)
    layout.create()
    # While this marker exists, rerunning the command continues the restore.
    mark = DirectoryLock(str(layout.restoring))
    try:
        yield NewCloud(arguments, layout, setup)
        _start(arguments, layout, setup)
    finally:
        mark.release()


class NewCloud:
    """A data directory that gets a configuration and data."""

    def __init__(self, arguments: argparse.Namespace, layout: Layout, setup: SavedSetup) -> None:
        self._layout = layout
        self._setup = setup
        self._settings: list[str] = arguments.set or []
        self._domain = arguments.domain or setup.cloud.domain
        is_single = setup.single if arguments.single is None else arguments.single
        self._is_single = is_single or container.runs(layout.root)
        ports = _ports(arguments, setup)
        # By the name of their option. The other ports need a certificate, which is among the settings.
        self._first_ports: dict[str, Any] = {
            option: ports.pop(name) for name, option in PORT_OPTIONS.items() if name in ports
        }
        self._other_ports = ports

    def fill_offline(
        self, checkpoints: Checkpoints, restore: Callable[[Topology], None], progress: Progress
    ) -> list[str]:
        """Configure the cloud, and let `restore` write the servers' files. Return what is missing in them.

        An error deletes them all, unless `checkpoints` lets the next attempt continue.
        """
        layout = self._layout
        lock = DirectoryLock(str(layout.root))
        try:
            layout.unfinished_tables.mkdir(exist_ok=True)
            sync_directory(layout.restoring)
            if checkpoints.copies() is None:
                _delete_unfinished(layout, keeps_tables=checkpoints.has_tablets())
                restore(self._configure())
            copies = checkpoints.copies()
            assert copies is not None
            show = partial(progress.show, "Copying to the servers")
            distribute(layout.unfinished_tables, layout.root, copies.holders, show)
        except Exception:
            if checkpoints.has_tablets() or checkpoints.copies():
                print(f"To continue, run the same command again. To give up, delete {layout.root}.")
            else:
                _give_up(layout)
            raise
        finally:
            lock.release()
        _delete_tables(layout)
        return copies.missing

    def fill_running(self, restore: Callable[[], int]) -> int:
        """Call `restore` while the cloud runs for this machine alone, and return its exit code."""
        layout = self._layout
        data = f"--data={layout.root}"
        if layout.unfinished_tables.exists():
            _delete_unfinished(layout)
            _delete_tables(layout)
        if read_topology(layout) is not None:
            _penncloud("down", data)
        options = [f"--domain={self._domain}", "--single" if self._is_single else "--no-single"]
        options += [f"--{name.replace('_', '-')}={x}" for name, x in self._first_ports.items()]
        options += [f"--set={text}" for text in self._settings]
        print(f"Starting a new cloud in {layout.root}", flush=True)
        try:
            _penncloud("up", "--detach", data, "--host=127.0.0.1", "--advertise=", *options)
            code = restore()
        finally:
            _penncloud("down", data)
        self._apply_saved_settings()
        return code

    def _configure(self) -> Topology:
        """Write the configuration of a first start on the loopback address, and add the saved settings."""
        options = Options(domain=self._domain, single=self._is_single, **self._first_ports)
        topology = plan_topology(options, None, is_port_free)
        given = [parse_setting(text) for text in self._settings]
        write_configuration(self._layout, topology, given)
        self._apply_saved_settings()
        # They take precedence, and some of them decide which files are written.
        write_configuration(self._layout, read_topology(self._layout) or topology, given)
        return topology

    def _apply_saved_settings(self) -> None:
        layout, setup = self._layout, self._setup
        before = shared.read_local(layout).values
        changes = shared.differences({}, setup.cloud.values) | self._other_ports
        changes.pop(shared.DOMAIN, None)  # It is set already.
        shared.begin_trial(layout, changes, setup.cloud.paths)
        # With the earlier values as the agreed ones, the next start gives the changes to the coordinators.
        shared.agree(layout, before)


def _delete_unfinished(layout: Layout, *, keeps_tables: bool = False) -> None:
    """Delete what an offline restore has written. Its markers stay."""
    servers = [*layout.root.glob("storage-[0-9]*"), *layout.root.glob("coordinator-[0-9]*")]
    # The checkpoints are the first of these, so they never outlast what they describe.
    tables = [] if keeps_tables else sorted(layout.unfinished_tables.iterdir())
    for directory in (*tables, *servers, layout.etc):
        shutil.rmtree(directory)
    layout.create()
    sync_directory(layout.root)


def _delete_tables(layout: Layout) -> None:
    """Allow the cloud to start."""
    shutil.rmtree(layout.unfinished_tables)
    sync_directory(layout.restoring)


def _give_up(layout: Layout) -> None:
    """Empty the directory of an offline restore. What cannot be deleted is left to the next attempt."""
    with suppress(OSError, ConfigurationError):
        _delete_unfinished(layout)
        layout.lock.unlink()
        shutil.rmtree(layout.restoring)
        layout.etc.rmdir()
        layout.logs.rmdir()


def _start(arguments: argparse.Namespace, layout: Layout, setup: SavedSetup) -> None:
    data = f"--data={layout.root}"
    host, advertise = _addresses(arguments, setup)
    settings = [f"--set={text}" for text in arguments.set or ()]
    print(f"Starting the cloud in {layout.root}", flush=True)
    up = "up", "--detach", data, f"--host={host}", f"--advertise={advertise}", *settings
    advice = f"The data is restored. Correct the problem, and run: penncloud {shlex.join(up)}"
    output = _penncloud(*up, advice=advice)
    shutil.rmtree(layout.restoring)
    if setup.has_external_store and not any(each.startswith("--set=store.") for each in settings):
        print("The original used PostgreSQL or a bucket. This cloud has all data in its directory.")
    if container.runs(layout.root):
        _penncloud("down", data)
        print(f"The cloud is restored. {container.HOW_TO_START}")
        return
    print(output, end="")
    quoted = shlex.quote(str(layout.root))
    if is_loopback(host):
        print(
            f"Only this machine can reach it. For others, stop it and run: penncloud up --detach --data"
            f" {quoted} --host ADDRESS"
        )
    print(f"It runs in the background. Stop it: penncloud down --data {quoted}")


def _addresses(arguments: argparse.Namespace, setup: SavedSetup) -> tuple[str, str]:
    """Return the values of --host and --advertise, keeping the saved addresses if they are local."""

    def own(address: str) -> str:
        try:
            return address if address and is_port_free(address, 0) else ""
        except ConfigurationError:
            return ""

    host = normal_host(arguments.host or own(setup.host) or "127.0.0.1")
    advertise = arguments.advertise or (
        own(setup.advertise) if host == normal_host(setup.host) else ""
    )
    return host, advertise or ("127.0.0.1" if is_wildcard(host) else "")


def _ports(arguments: argparse.Namespace, setup: SavedSetup) -> dict[str, int]:
    """Return the public ports by configuration key. With --base-port, the saved ports are ignored."""
    base = arguments.base_port
    ports = dict(setup.cloud.ports) if base is None else {"lb.port": base}
    return ports if arguments.smtp_port is None else ports | {"smtp.port": arguments.smtp_port}


def _penncloud(*arguments: str, advice: str = _TRY_AGAIN) -> str:
    """Run a command and return its output. Raises StepFailed."""
    done = subprocess.run(
        python_command("penncloud.cli", *arguments),
        env=child_environment(os.environ),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        check=False,
    )
    if done.returncode != 0:
        raise StepFailed(f"`penncloud {arguments[0]}` has failed:\n{done.stdout.strip()}\n{advice}")
    return done.stdout


def choose_domains(
    repository: Repository,
    manifest: Manifest,
    report: Callable[[str], None],
    ask: Callable[[str], str] | None,
) -> list[str]:
    """Return the domains for a backup without a configuration, the main one first.

    `ask` is None for a script, which goes on with the best guess.
    """
    domains = list(manifest.domains) or _domains_in_data(repository, manifest)
    if ask is not None and not manifest.domains and len(domains) != 1:
        domains = _ask_for(domains or [_DEFAULT_DOMAIN], report, ask)
    if not domains:
        print(
            "penncloud: warning: the backup does not tell its mail domain, so the cloud accepts mail only"
            f" for @{_DEFAULT_DOMAIN}. If the original had another domain, {_HOW_TO_SET}",
            file=sys.stderr,
        )
        return [_DEFAULT_DOMAIN]
    others = f", and its other_domains are {', '.join(domains[1:])}" if domains[1:] else ""
    report(f"Its mail domain is {domains[0]}{others}. If that is wrong, {_HOW_TO_SET}.")
    return domains


def _domains_in_data(repository: Repository, manifest: Manifest) -> list[str]:
    cells = partial(typed_cells, repository, manifest)

    # Many clouds begin with the default, and get their domain later.
    return sorted(find_domains(cells), key=lambda domain: domain == _DEFAULT_DOMAIN)


def _ask_for(
    found: Sequence[str], report: Callable[[str], None], ask: Callable[[str], str]
) -> list[str]:
    while True:
        try:
            answer = ask(f"Mail domains of the cloud, the main one first [{', '.join(found)}]: ")
            typed = [each.removeprefix("@") for each in answer.replace(",", " ").split()]
            return [parse_address(f"postmaster@{each}").domain for each in typed or found]
        except BadAddress:
            report("Write domains such as example.org.")
