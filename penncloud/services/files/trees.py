"""What belongs to each owner: a tree of files, with its shares and locks."""

from __future__ import annotations

from penncloud.platform.environment import Environment
from penncloud.services.base.blobs import Blobs
from penncloud.services.base.jobs import Jobs
from penncloud.services.base.locks import Locks, Path
from penncloud.services.files.file_tree import FileTree
from penncloud.services.files.name_search import NameSearch
from penncloud.services.files.shares import OpenLink, Shares, open_link
from penncloud.services.files.tree import files_row
from penncloud.services.identity.grants import Grants
from penncloud.services.identity.quotas import Quotas
from penncloud.store.table import Table


class Trees:
    """The trees of all owners, who are users or groups."""

    def __init__(
        self, table: Table, environment: Environment, jobs: Jobs, quotas: Quotas, grants: Grants
    ) -> None:
        self.table = table
        self.environment = environment
        self.blobs = Blobs(table, environment)
        self.names = NameSearch(environment.run_in_thread)
        self._jobs = jobs
        self._quotas = quotas
        self.grants = grants

    def tree(self, owner: str, actor: str = "") -> FileTree:
        """Return the files that belong to an owner. `actor` is who changes them, if that is somebody else."""
        return FileTree(
            self.table,
            self.environment,
            self.blobs,
            self._jobs,
            owner,
            quotas=self._quotas,
            actor=actor,
        )

    def shares(self, owner: str) -> Shares:
        return Shares(self.table, self.environment, self.grants, owner)

    def locks(
        self, owner: str, root: Path = (), seen_root: Path = (), *, can_edit: bool = True
    ) -> Locks:
        """Return the locks on the files that belong to an owner. See `Locks` for the other arguments."""
        now = self.environment.now
        return Locks(self.table, files_row(owner), now, root, seen_root, can_edit=can_edit)

    async def open_link(self, token: str) -> OpenLink:
        """Return what a link leads to. Raises NoSuchLink."""
        return await open_link(self.table, token, self.environment.now())
