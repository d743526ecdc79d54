"""The declaration of the rows that belong to no single feature."""

from __future__ import annotations

from collections.abc import Mapping

from penncloud.services.base.access_rules import AccessRule, replaced_key
from penncloud.services.base.audit.access_rules import LOG_RULES
from penncloud.services.base.audit.entries import ACTIONS_ROW, FAILURES_ROW, LOGINS_ROW
from penncloud.services.base.blob_owners import BLOB_OWNER_ROWS
from penncloud.services.base.blobs import CHUNK_ROWS
from penncloud.services.base.declarations import Feature, Inheritance
from penncloud.services.base.jobs.migrator import SWEEP_ROW, Migrator
from penncloud.services.base.jobs.queue import JOB_ROWS, Handler, JobKind, Jobs
from penncloud.services.base.migrations import MIGRATIONS_ROW
from penncloud.services.base.purging import PURGE, Purging
from penncloud.services.base.signed_tokens import TOKEN_KEY_ROW
from penncloud.services.base.throttle import THROTTLE_ROWS
from penncloud.store.table import Table


class BaseFeature(Feature):
    """The feature that owns shared infrastructure data: blobs, jobs, the audit log and rate limits."""

    name = "base"
    access_rules = (
        *LOG_RULES,
        replaced_key(TOKEN_KEY_ROW, "key", "key that signs tokens"),
        AccessRule(MIGRATIONS_ROW, "version"),  # for the journal
    )
    rows = (
        CHUNK_ROWS,
        BLOB_OWNER_ROWS,
        JOB_ROWS,
        MIGRATIONS_ROW,
        SWEEP_ROW,
        ACTIONS_ROW,
        LOGINS_ROW,
        FAILURES_ROW,
        TOKEN_KEY_ROW,
        THROTTLE_ROWS,
    )

    def __init__(self, table: Table, jobs: Jobs, migrator: Migrator, purging: Purging) -> None:
        super().__init__(table)
        self._jobs = jobs
        self._migrator = migrator
        self._purging = purging

    def jobs(self) -> Mapping[JobKind, Handler]:
        return {**self._migrator.jobs(), PURGE: self._purging.run}

    def inheritance(self) -> Inheritance:
        return Inheritance()

    async def delete(self, owner: str) -> None:
        for kind in self._jobs.owner_kinds:
            await self._jobs.cancel(kind, owner)
        await self._purging.forget(owner)
