"""The report of the machines about their shared configuration. It contains no secrets."""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.platform.i18n import tr
from penncloud.platform.i18n.encoding import decode_worded
from penncloud.platform.stored import Stored
from penncloud.services.base.findings import Finding
from penncloud.store.client.directory import ServerDirectory
from penncloud.store.coordinator.cluster_records import PUBLIC, read_record

RECORD: Final = f"{PUBLIC}configuration"


class ConfigurationReport(Stored, frozen=True):
    """The configuration keys of the whole cloud that do not have their default.

    values: texts by `SECTION.KEY`, without secrets.
    revision: that of the values. It increases with each change.
    revisions: the latest revision that each machine has dealt with.
    errors: why a machine still has earlier values.
    restarting: the machine that restarts its servers now, or "". The others wait for it.
    """

    values: dict[str, str] = {}
    revision: int = 0
    revisions: dict[str, int] = {}
    errors: dict[str, str] = {}
    restarting: str = ""

    def without(self, machine: str) -> ConfigurationReport:
        return msgspec.structs.replace(
            self,
            revisions={name: one for name, one in self.revisions.items() if name != machine},
            errors={name: one for name, one in self.errors.items() if name != machine},
            restarting="" if self.restarting == machine else self.restarting,
        )

    def findings(self) -> list[Finding]:
        return [
            Finding(
                "warn",
                machine,
                tr("does not have the configuration of the cloud: {reason}", reason=error),
                tr(
                    "fix the cause and restart the machine, or change the key with `penncloud settings`"
                ),
                key="configuration",
                url="/admin/settings",
            )
            for machine, error in self.errors.items()
        ]


def decode_report(data: bytes) -> ConfigurationReport:
    return decode_worded(data or b"{}", ConfigurationReport)


async def read_report(directory: ServerDirectory | None) -> ConfigurationReport | None:
    """Return the configuration report, or None if the cloud is configured by hand. Raises Unavailable."""
    if directory is None:
        return None
    data = (await read_record(directory, RECORD)).value
    return decode_report(data) if data else None
