"""Files in the data directory of a local cluster.

DIR/LOCK            locked by the agent; contains its pid
DIR/RESTORING/      exists until `penncloud restore` has made a new cloud here, and is locked while it runs
DIR/RESTORING/tables/  exists while a restore writes the servers' files; nothing may start then
DIR/JOINING         secret of `penncloud join`, until it has written the whole configuration
DIR/WITHDRAWN       locked by a command while the machine is going away (`serving`)
DIR/INSTALLATION    where `penncloud upgrade` finds its journal while the machine is stopped
DIR/cluster.json    addresses and pids of all servers (`cluster_file`)
DIR/tls/            certificates and keys of the servers and of the administrator
DIR/tls/authority/  the certificate authority, mode 700
DIR/etc/ID.toml     configuration of a server, mode 600
DIR/logs/ID.log     log of a server
DIR/ID/             data of a coordinator or storage server
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import Final

from attrs import frozen

from penncloud.platform.disks.file_owners import give_all_to_owner
from penncloud.platform.errors import ConfigurationError

_OWN_NAMES: Final = re.compile(
    r"(LOCK|LEFT|JOINING|RESTORING|WITHDRAWN|INSTALLATION|cluster\.json|tls|etc|logs"
    r"|(coordinator|storage)-[0-9]+)(\.new)?"
)


@frozen
class Layout:
    """Paths in the data directory `root`, which is absolute."""

    root: Path

    @classmethod
    def at(cls, directory: str) -> Layout:
        return cls(Path(directory).absolute())

    @property
    def lock(self) -> Path:
        return self.root / "LOCK"

    @property
    def restoring(self) -> Path:
        return self.root / "RESTORING"

    @property
    def unfinished_tables(self) -> Path:
        return self.restoring / "tables"

    @property
    def moved(self) -> Path:
        """Exists after the cloud's final backup, and keeps it from starting."""
        return self.root / "MOVED"

    @property
    def joining(self) -> Path:
        return self.root / "JOINING"

    @property
    def withdrawn(self) -> Path:
        return self.root / "WITHDRAWN"

    @property
    def installation(self) -> Path:
        return self.root / "INSTALLATION"

    @property
    def cluster_file(self) -> Path:
        return self.root / "cluster.json"

    @property
    def tls(self) -> Path:
        return self.root / "tls"

    @property
    def authority(self) -> Path:
        return self.tls / "authority"

    @property
    def etc(self) -> Path:
        return self.root / "etc"

    @property
    def deleted_coordinator(self) -> Path:
        """Path of the file that records the highest number of any coordinator deleted on this machine."""
        return self.etc / "deleted-coordinator"

    @property
    def logs(self) -> Path:
        return self.root / "logs"

    def configuration(self, node_id: str) -> Path:
        return self.etc / f"{node_id}.toml"

    def first_configuration(self, role: str) -> Path:
        """Return the file of the first server of a role, or of the agent. It is missing in a new cluster."""
        numbers = [path.stem.rpartition("-")[2] for path in self.etc.glob(f"{role}-*.toml")]
        first = min((int(number) for number in numbers if number.isdecimal()), default=1)
        return self.configuration(f"{role}-{first}")

    @property
    def agent_id(self) -> str:
        return self.first_configuration("agent").stem

    def log(self, node_id: str) -> Path:
        return self.logs / f"{node_id}.log"

    def data(self, node_id: str) -> Path:
        return self.root / node_id

    def create(self) -> None:
        """Create the directories. Raises ConfigurationError."""
        try:
            for directory in (self.root, self.etc, self.logs):
                directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        except OSError as error:
            raise ConfigurationError(f"cannot create {self.root}: {error.strerror}") from error

    def give_to_owner(self) -> None:
        """As root, give the files of the cloud to the owner of the directory."""
        if os.path.exists(self.lock) or os.path.exists(self.authority):
            give_all_to_owner(self.root, _OWN_NAMES.fullmatch)

    def agent_pid(self) -> int | None:
        """Return the pid of the agent that has locked the directory last."""
        try:
            text = self.lock.read_text("ascii").strip()
        except OSError, UnicodeDecodeError:
            return None
        return int(text) if text.isdecimal() else None
