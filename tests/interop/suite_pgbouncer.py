"""All tests of the PostgreSQL table, behind PgBouncer in transaction mode."""

from __future__ import annotations

from tests.processes import pgbouncer
from tests.store.client import test_postgres_table


class PooledTableTests(test_postgres_table.PostgresTableTests):
    skip = pgbouncer.MISSING or None

    def url_for_clients(self) -> str:
        return pgbouncer.pooled(self.direct_url)
