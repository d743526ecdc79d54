"""The machine that makes automatic backups: its configuration, and its access to the confirmed plan."""

from __future__ import annotations

import os
import re
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from os.path import expanduser, realpath
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

from attrs import frozen
from twisted.internet.defer import CancelledError, Deferred
from twisted.internet.task import deferLater
from twisted.logger import Logger

from penncloud.deploy.cloud_access import as_administrator, read_records_key
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.deploy.data_directory.topology import ROLES
from penncloud.platform.addresses import is_loopback
from penncloud.platform.config import Cluster, read_file
from penncloud.platform.disks.devices import Devices
from penncloud.platform.disks.disk_problems import mount_advice
from penncloud.platform.disks.plain_files import as_owner_of, replace_file
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.tls.authority import is_grown
from penncloud.services.backups.plan.confirmations import Confirmations
from penncloud.services.backups.plan.permission import NotConfirmed, Permission, endpoint_of
from penncloud.services.backups.plan.plan import WRITABLE_PLACES, is_bucket, parse_target
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.backups.plan.state import StoredPlan
from penncloud.services.common import Common
from penncloud.store.client.connect import connect_directory, connect_table, started
from penncloud.store.client.directory import CoordinatorClient
from penncloud.store.coordinator.cluster_records import ClusterRecords, read_record, update_record
from penncloud.store.coordinator.machines import machine_of
from penncloud.store.coordinator.messages import ClusterView
from penncloud.store.coordinator.state import ClusterRecord
from penncloud.store.lsm.content_directory import content_root

RETRY_S: Final = 30.0
# Our units can write here, but not below /etc.
_STATE_DIRECTORY: Final = Path("/var/lib/penncloud")
# The names in a data directory that have a meaning, also while they do not exist.
_OWN_NAMES: Final = re.compile(
    rf"(LOCK|LEFT|JOINING|RESTORING|cluster\.json|tls|etc|logs|({'|'.join(ROLES)})-[0-9]+)(\..*)?"
)


@frozen
class BackupHost:
    """The machine that makes backups, set up by a data directory (`layout`) or a file (`config`).

    Methods raise ConfigurationError.
    """

    cluster: Cluster
    layout: Layout | None = None
    config: str = ""

    def read_setup(self) -> SavedSetup:
        if self.layout is not None:
            return SavedSetup.of_directory(self.layout)
        if not self.config:
            raise ConfigurationError("it is known only with --data or --config")
        return SavedSetup.of_file(self.config)

    def check_directory(self, permission: Permission) -> None:
        """Refuse an unconfirmed backup target inside the servers' files, where it could break them."""
        target = parse_target(permission.stored.plan.target)
        if not (is_bucket(target) or permission.is_target_confirmed) and self._is_own_place(target):
            raise NotConfirmed(
                tr("the directory is among the cloud's own files, so it needs a confirmation")
            )

    def create_directory(self, target: str) -> None:
        """If this process is root, give the servers' user a target that is missing or empty.

        That user cannot create directories in the usual places for backups. The backup reports all errors.
        """
        if is_bucket(target) or os.geteuid() != 0:
            return
        path = Path(realpath(target))
        if mount_advice(path) or not any(Path(x) in path.parents for x in WRITABLE_PLACES):
            return
        with suppress(OSError):
            owner = self._directory.stat()
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            if path.lstat().st_uid == 0 and set(os.listdir(path)) <= {"lost+found"}:
                os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)

    def shares_disk(self, target: str, view: ClusterView) -> bool | None:
        """Return whether a target is on a disk with the only copy of some data, or None if unknown.

        `view` tells where the replicas are. The disk of a database or a bucket on this machine is unknown.
        """
        address = parse_target(target)
        if is_bucket(address):
            endpoint = endpoint_of(address)
            return None if endpoint and _is_local(endpoint) else False
        if self.cluster.store.url:
            return None if _is_local(self.cluster.store.url) else False
        devices, directory = Devices(), expanduser(address)
        shared: dict[str, bool | None] = {}
        for node in view.nodes:
            if data := self._data_of(node.id):
                shared[node.id] = _shares_disk(devices, [Path(data)], directory)
            elif self.cluster.machine not in ("", machine_of(node)):
                shared[node.id] = False
        machines = {node.id: machine_of(node) for node in view.nodes}
        answers = {_all_shared(each.members, shared, machines) for each in view.tablets}
        if True in answers:
            return True
        return False if answers == {False} else None

    def shares_disk_with_all(self, target: str) -> bool | None:
        """Like `shares_disk`, for a cloud whose servers are all in the data directory and need not run."""
        assert self.layout is not None
        address = parse_target(target)
        if is_bucket(address):
            return self.shares_disk(target, ClusterView([], [], []))
        return _shares_disk(
            Devices(), [self.layout.root, *self.layout.root.glob("storage-*")], expanduser(address)
        )

    def _data_of(self, server: str) -> str:
        """Return the data directory of a server, or "" if it is not known to be on this machine."""
        if self.layout is not None:
            path = self.layout.data(server)
            return str(path) if path.is_dir() else ""
        storage = read_file(self.config).get("storage", {}) if self.config else {}
        path = Path(storage.get("data_dir", ""))
        # A relative path depends on the working directory of the server.
        return str(path) if storage.get("id") == server and path.is_absolute() else ""

    def _is_own_place(self, directory: str) -> bool:
        path = Path(realpath(expanduser(directory)))
        places = [self.cluster.tls_dir]
        if self.config:
            places += [keys.get("data_dir", "") for keys in read_file(self.config).values()]
        if self.layout is not None:
            root = Path(realpath(self.layout.root))
            names = (each.name for each in (path, *path.parents) if each.parent == root)
            places += [str(root / name) for name in names if _OWN_NAMES.fullmatch(name)]
            places += map(str, self.layout.root.glob("storage-*"))
        places += [str(content_root(Path(each)) or "") for each in places if each]
        return any(path.is_relative_to(realpath(each)) for each in places if each)

    @asynccontextmanager
    async def confirmations(
        self, environment: Environment, plans: BackupPlans
    ) -> AsyncIterator[Confirmations]:
        """Yield the object that reads and writes which backup plan the administrator has confirmed.

        `environment` needs an administrator's certificate.
        """
        if self.cluster.store.url or not self.cluster.coordinators:
            have_all = partial(self._have_all_machines, environment, plans)
            async with self._database_records(environment) as records:
                yield Confirmations(plans, records, have_all)
            return
        async with started(CoordinatorClient(environment, self.cluster)) as coordinators:
            yield Confirmations(plans, coordinators, _can_always_hide)

    @asynccontextmanager
    async def _database_records(self, environment: Environment) -> AsyncIterator[ClusterRecords]:
        files = _FileRecords(self._directory)
        tls = self.layout.tls if self.layout is not None else self.cluster.tls_dir
        key = read_records_key(Path(tls)) if tls and self.cluster.store.url else None
        if key is None:
            yield files
            return
        async with started(connect_directory(environment, self.cluster, key=key)) as shared:
            yield _MirroredRecords(shared, files, b"null" if is_grown(Path(tls)) else b"")

    async def _have_all_machines(
        self, environment: Environment, plans: BackupPlans, confirmed: StoredPlan
    ) -> bool:
        """Return whether every machine with an agent has the backup plan's secrets in a local file."""
        if self.layout is not None:
            return True  # Machines that have joined share the record.
        if not (self.config and self.cluster.store.url):
            return False
        sections = read_file(self.config)
        own = filter(None, (sections.get(role, {}).get("id") for role in ROLES))
        holders = await plans.add_holders(confirmed, own)
        async with started(connect_directory(environment, self.cluster)) as directory:
            needed = {node.id for node in (await directory.view()).nodes if node.agent}
        return bool(needed) and needed.issubset(holders)

    @property
    def _directory(self) -> Path:
        if self.layout is not None:
            return self.layout.etc
        beside = Path(self.config).absolute().parent
        is_installed = beside.is_relative_to("/etc") and _STATE_DIRECTORY.is_dir()
        return _STATE_DIRECTORY if is_installed else beside


async def _can_always_hide(_: StoredPlan) -> bool:
    """Every agent can read the secrets of a backup plan from the coordinators."""
    return True


def _shares_disk(devices: Devices, data: list[Path], directory: str) -> bool | None:
    """Return whether a directory is on a disk with data directories or their contents. None: unknown."""
    places = [*data, *filter(None, map(content_root, data))]
    answers = {devices.share_disk(str(place), directory) for place in places}
    if True in answers:
        return True
    return None if None in answers else False


def _all_shared(
    members: Sequence[str], shared: Mapping[str, bool | None], machines: Mapping[str, str]
) -> bool | None:
    """Return whether all replicas of a tablet are on the target's disk, or None if unknown."""
    answers = {shared.get(each) for each in members}
    if False in answers or len({machines[x] for x in members if x in machines}) > 1:
        return False
    return True if answers == {True} else None


def _is_local(url: str) -> bool:
    """Return whether the server of a URL may be this machine. Without a host, it is a Unix socket."""
    try:
        host = unquote(urlsplit(url).hostname or "/")
    except ValueError:
        return True
    return host.startswith("/") or is_loopback(host)


@frozen
class _FileRecords:
    """A file-based substitute for `ClusterRecords`, on a host that lacks the records' key.

    It accepts only full record names, not prefixes, and has no versions.
    """

    directory: Path

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        path = self.directory / f"{prefix}.json"
        try:
            return {prefix: ClusterRecord(value=path.read_bytes())}
        except FileNotFoundError:
            return {}
        except OSError as error:
            raise ConfigurationError(
                tr("cannot read {path}: {reason}", path=path, reason=error.strerror)
            ) from error

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        try:
            with as_owner_of(self.directory):
                replace_file(self.directory / f"{name}.json", value, 0o600)
        except OSError as error:
            raise ConfigurationError(f"{self.directory}: {error.strerror}") from error


@frozen
class _MirroredRecords:
    """Records in PostgreSQL, mirrored in this machine's files. It accepts full names, not prefixes.

    Without a record, any plan counts as confirmed, and a frontend can delete records. So the copy replaces a
    missing one, or else `default` does.
    """

    shared: ClusterRecords
    files: _FileRecords
    default: bytes

    async def read_records(self, prefix: str) -> dict[str, ClusterRecord]:
        copy = (await read_record(self.files, prefix)).value
        value = await update_record(self.shared, prefix, lambda old: old or copy or self.default)
        if value != copy:
            await self.files.write_record(prefix, value, 0)
        record = await read_record(self.shared, prefix)
        return {prefix: record if record.value else ClusterRecord(value)}

    async def write_record(self, name: str, value: bytes, expected_version: int) -> None:
        await self.shared.write_record(name, value, expected_version)
        await self.files.write_record(name, value, 0)


class PlanProtection:
    """A startup task that creates the record of which backup plan the administrator has confirmed.

    If that were left to the first backup, whoever sets the first plan would have it confirmed.
    """

    log = Logger()

    def __init__(self, environment: Environment, host: BackupHost) -> None:
        self._environment = as_administrator(environment, host.cluster)
        self._host = host
        self._running: Deferred[None] | None = None

    def start(self) -> None:
        cluster, credentials = self._host.cluster, self._environment.credentials
        # An agent without the administrator's key makes no backups.
        has_key = credentials is None or Path(credentials.key).exists()
        if has_key and (cluster.coordinators or cluster.store.url):
            self._running = Deferred.fromCoroutine(self._run())

    async def stop(self) -> None:
        running, self._running = self._running, None
        if running is not None:
            running.cancel()
            with suppress(CancelledError):
                await running

    async def _run(self) -> None:
        pause_s = 0.0
        while True:
            await deferLater(self._environment.reactor, pause_s)
            pause_s = min(RETRY_S, 2 * pause_s + 1)
            try:
                await self._protect()
            except (PennCloudError, ValueError) as error:
                self.log.debug("the plan of backups is not protected yet: {why}", why=str(error))
            except Exception:  # noqa: BLE001 - the next attempt may succeed
                if self._running is not None:
                    self.log.failure("cannot protect the plan of backups")
            else:
                return
            if self._running is None:  # A call has turned the cancellation into its own error.
                return

    async def _protect(self) -> None:
        environment, cluster = self._environment, self._host.cluster
        async with started(connect_table(environment, cluster)) as table:
            plans = BackupPlans(Common(table, environment, cluster))
            async with self._host.confirmations(environment, plans) as confirmations:
                await confirmations.protect()
