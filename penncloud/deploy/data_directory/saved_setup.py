"""The configuration that an encrypted backup carries, so that a new machine can become the same cloud.

It has no certificate between servers and no key of their authority: a new cloud makes its own. It also lacks
[store], because a restored cloud must not overwrite the database or bucket of the original, and
`min_members`, because a new cloud with fewer replicas would refuse all writes.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec
from msgspec.structs import replace

from penncloud.deploy.data_directory import cloud_configuration as shared
from penncloud.deploy.data_directory.cloud_configuration import CloudConfiguration, Values
from penncloud.deploy.data_directory.configuration import read_cluster, read_topology
from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Store, cluster_section, read_file, wrong_value
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.stored import decode_json

# The ports that need a certificate, each with the key for it.
_TLS_PORTS: Final = {
    "lb.clear_port": "lb.tls_key",
    "lb.imaps_port": "imap.tls_key",
    "lb.submissions_port": "smtp.tls_key",
    "smtp.submissions_port": "smtp.tls_key",
}


class SavedSetup(msgspec.Struct, frozen=True):
    """The configuration stored in a backup: cloud-wide settings and the machine's `penncloud up` options.

    `withheld` are the keys that were left out, because the plan of backups was not confirmed.
    """

    cloud: CloudConfiguration = msgspec.field(default_factory=CloudConfiguration)
    host: str = ""
    advertise: str = ""
    single: bool = False
    has_external_store: bool = False
    withheld: tuple[str, ...] = ()

    def without_secrets(self) -> SavedSetup:
        """Leave out passwords and private keys, and the certificates that are useless without these."""
        values = self.cloud.values
        names = tuple(
            name for name in sorted(values) if shared.is_secret(name) or shared.is_file(name)
        )
        cloud = replace(self.cloud, values=shared.changed(values, dict.fromkeys(names)), paths={})
        return replace(self, cloud=cloud, withheld=names)

    def for_new_cloud(self, given: Collection[str]) -> SavedSetup:
        """Adapt a backup's configuration so that a new cloud can start without the secrets it omits.

        `given` are the withheld keys that are supplied again.
        """
        missing = tuple(name for name in self.withheld if name not in given)
        if "cluster.acme_names" in (*self.cloud.values, *given):
            return replace(self, withheld=missing)
        ports = {
            name: port
            for name, port in self.cloud.ports.items()
            if _TLS_PORTS.get(name) not in missing
        }
        # Users of a cloud that had HTTPS must not send their passwords without it.
        host = "" if "lb.tls_key" in missing else self.host
        return replace(self, cloud=replace(self.cloud, ports=ports), host=host, withheld=missing)

    def wrong_values(self) -> dict[str, str]:
        """Return why the servers refuse a saved value, by its name. Earlier releases only warned."""
        values = self.cloud.values
        # The data has addresses in the domain, so only --domain replaces that.
        names = (name for name in values if shared.is_known(name) and name != shared.DOMAIN)
        problems = {name: wrong_value(name.partition(".")[2], values[name]) for name in names}
        return {name: problem for name, problem in problems.items() if problem}

    def without_wrong_values(self) -> SavedSetup:
        values = shared.changed(self.cloud.values, dict.fromkeys(self.wrong_values()))
        return replace(self, cloud=replace(self.cloud, values=values))

    @property
    def text(self) -> str:
        return msgspec.json.encode(self).decode()

    @classmethod
    def parse(cls, text: str) -> SavedSetup:
        """Parse a saved setup. An empty string gives the defaults. Raises ConfigurationError."""
        try:
            return decode_json(text or "{}", cls)
        except msgspec.MsgspecError as error:
            raise ConfigurationError(
                f"the backup's configuration is of a later release: {error}"
            ) from error

    @classmethod
    def of_directory(cls, layout: Layout) -> SavedSetup:
        """Read the configuration to include in a backup from a data directory.

        Raises ConfigurationError.
        """
        topology = read_topology(layout)
        if topology is None:
            raise ConfigurationError(f"{layout.etc} has no configuration")
        local = shared.read_local(layout)
        return cls(
            replace(local, values=_saved(local.values)),
            topology.host,
            topology.advertise,
            topology.single,
            read_cluster(layout).store != Store(),
        )

    @classmethod
    def of_file(cls, path: str) -> SavedSetup:
        """Read the configuration to include in a backup from a hand-written configuration file.

        Raises ConfigurationError.
        """
        document = read_file(path)
        cluster = cluster_section(document, f"{path}: ")
        values = {}
        for role, keys in document.items():
            for key, value in keys.items():
                # Here, `lb_url` can be the address of a balancer that the new cloud does not have.
                if not shared.is_shared(name := f"{role}.{key}") or name == shared.LB_URL:
                    continue
                if not shared.is_file(name):
                    values[name] = value
                elif value and not shared.is_server_file(value, cluster.tls_dir):
                    values[name] = shared.read_named_file(name, value)
        return cls(CloudConfiguration(_saved(values)), has_external_store=cluster.store != Store())


def _saved(values: Values) -> Values:
    return shared.changed(values, {"cluster.min_members": None})
