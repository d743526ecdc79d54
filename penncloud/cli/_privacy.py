"""Decides from its setup whether a cloud, or that of a backup, is private. See `platform.exposure`."""

from __future__ import annotations

from typing import Any

from penncloud.deploy.agents.backup_host import BackupHost
from penncloud.deploy.data_directory.cloud_configuration import is_known
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.platform.config import Cluster, Http, Lb, section
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.exposure import is_private
from penncloud.services.backups.storage.repository import Manifest


def is_private_setup(setup: SavedSetup) -> bool:
    """Return whether a setup keeps a cloud to one machine. Raises ConfigurationError.

    A cloud that is configured by hand saves no addresses, so it counts as reachable.
    """

    def keys_of(role: str) -> dict[str, Any]:
        values = setup.cloud.values
        names = [name for name in values if name.startswith(f"{role}.") and is_known(name)]
        return {name.partition(".")[2]: values[name] for name in names}

    if not setup.host:
        return False
    addresses = {"host": setup.host, "advertise": setup.advertise}
    cluster = section(Cluster, keys_of("cluster"), "[cluster]")
    balancer = section(Lb, keys_of("lb") | addresses, "[lb]")
    frontend = section(Http, keys_of("http") | addresses, "[http]")
    return is_private(cluster, balancer) and is_private(cluster, frontend)


def is_private_host(host: BackupHost) -> bool:
    """Return whether a machine's cloud is known to be private."""
    try:
        return is_private_setup(host.read_setup())
    except ConfigurationError:
        return False


def was_private(manifest: Manifest) -> bool:
    """Return whether a backup's cloud counts as private.

    Older backups do not record it. If they have no saved settings either, the restored cloud decides alone.
    """
    if manifest.is_private is not None:
        return manifest.is_private
    if not manifest.configuration:
        return True
    try:
        return is_private_setup(SavedSetup.parse(manifest.configuration))
    except ConfigurationError:
        return False
