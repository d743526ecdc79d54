"""The journal of an upgrade, with which it can be continued or undone after a crash.

The file is beside the installations, because it names programs that root runs, and the servers' user can
write the data directory. Functions raise ConfigurationError and OSError.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from pathlib import Path

import msgspec

from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade.runners import Runner
from penncloud.platform.disks.plain_files import as_owner_of, replace_file
from penncloud.platform.errors import ConfigurationError


class Switch(msgspec.Struct, frozen=True):
    """The saved record of an upgrade or rollback in progress, from which it can be resumed or undone.

    It has the machine's state before its restart with the installation `new`.
    The next release reads this format, too.

    new: in a rollback, the installation of the earlier release.
    servers: `conditions.start_of` each running server, by id.
    settings: the files in `etc`, to which the new release may add keys that the old one refuses.
    needs_others: the whole cloud was down, so this machine alone cannot show that it serves.
    aside: where a rollback moves the current data. It is set when `backup` has been restored.
    """

    runner: Runner
    new: str
    source: str
    machine: str
    servers: dict[str, str]
    data_version: int
    backup: str
    settings: dict[str, bytes]
    has_failed: bool = False
    began_at: float = 0.0
    needs_others: bool = False
    aside: str = ""

    @property
    def is_restoring(self) -> bool:
        """Whether a rollback has stopped the machine for a restore that is not complete."""
        return bool(self.backup) and not self.aside


class Journal:
    """The file that records a machine's upgrade in progress, so that it can be resumed after a crash.

    `place` is the machine's data directory or configuration file. Several journals may share `directory`.
    """

    def __init__(self, directory: Path, place: Path, kind: str = "journal") -> None:
        name = hashlib.sha256(bytes(place.resolve())).hexdigest()[:16]
        self._path = directory / f"{kind}-{name}.json"
        self.place = place

    def of_rollback(self) -> Journal:
        """Return the separate progress file for a rollback of this machine.

        The earlier release must not take it for an upgrade.
        """
        return Journal(self._path.parent, self.place, "rollback")

    def read(self) -> Switch | None:
        return _read(self._path) if self._path.exists() else None

    def write(self, switch: Switch) -> None:
        replace_file(self._path, msgspec.json.encode(switch), 0o600)

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)

    def needed_installations(self) -> list[Path]:
        """Return the installations of all upgrades and rollbacks that have not ended."""
        switches = map(_read, self._path.parent.glob("*-*.json"))
        return [Path(path) for each in switches for path in (each.new, each.runner.installation)]


def _read(path: Path) -> Switch:
    try:
        return msgspec.json.decode(path.read_bytes(), type=Switch)
    except msgspec.MsgspecError as error:
        raise ConfigurationError(f"{path} is damaged: delete it, and start the machine") from error


def read_settings(layout: Layout | None) -> dict[str, bytes]:
    if layout is None:
        return {}
    with as_owner_of(layout.root):
        files = [*layout.etc.glob("*.toml"), *layout.etc.glob("cloud.json")]
        return {each.name: each.read_bytes() for each in files}


def restore_settings(layout: Layout | None, settings: Mapping[str, bytes]) -> None:
    """Restore the saved configuration files, except for servers that have been removed since."""
    if layout is None:
        return
    with as_owner_of(layout.root):
        for name, content in settings.items():
            if (layout.etc / name).exists():
                replace_file(layout.etc / name, content, 0o600)
