"""The services of a cloud on a given table."""

from __future__ import annotations

from twisted.internet.task import Clock

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.text.sizes import GB
from penncloud.services.cloud import Cloud
from penncloud.store.table import Table
from tests.harness import environment as repeatable


def cloud_on(table: Table, environment: Environment | None = None, quota_bytes: int = 0) -> Cloud:
    environment = environment or repeatable.environment(Clock())
    return Cloud(table, environment, Cluster(quota_gb=quota_bytes / GB))
