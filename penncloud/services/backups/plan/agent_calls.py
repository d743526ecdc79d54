"""Asks a machine's agent to run the backups that the backup plan has scheduled.

A frontend cannot do that itself: it may not pause the storage servers for a snapshot, and a directory is on
one machine. The call carries no instructions, because the agent's process reads the plan from the store.
"""

from __future__ import annotations

from typing import ClassVar, Final

import msgspec

from penncloud.platform.config import parse_address
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.rpc.client import RpcClient
from penncloud.rpc.errors import RpcError

# An agent answers after this time at the latest.
WAIT_S: Final = 20.0
_CONNECT_TIMEOUT_S: Final = 5.0


class RunBackupPlan(msgspec.Struct, tag="agent-backup", frozen=True):
    """RPC request: wait for the backup process. With `may_start`, start it if it is not running."""

    command: ClassVar[tuple[str, ...]] = ("backup-plan", "run")

    may_start: bool


class RunRepair(RunBackupPlan, tag="agent-repair", frozen=True):
    """The same for the process that repairs damaged data from the backups. It can run beside a backup."""

    command: ClassVar[tuple[str, ...]] = ("damage", "repair")


class BackupRun(msgspec.Struct, tag="agent-backup-run", frozen=True):
    """Response to `RunBackupPlan`. `error` says why the backup process failed."""

    is_running: bool
    error: str = ""


class BackupFailed(PennCloudError):
    """A scheduled backup or check failed. The message says why."""


async def run_at_agent(
    environment: Environment, agent: str, call: type[RunBackupPlan] = RunBackupPlan
) -> None:
    """Ask the agent at HOST:PORT to run the command of `call`, and wait. Raises BackupFailed."""
    host, port = parse_address(agent)
    client = RpcClient(environment, host, port, roles=("agent",))
    client.start()
    try:
        connection = await client.when_connected(_CONNECT_TIMEOUT_S)
        run = await connection.call(call(may_start=True), BackupRun, 2 * WAIT_S)
        while run.is_running:
            run = await connection.call(call(may_start=False), BackupRun, 2 * WAIT_S)
    except RpcError as error:
        raise BackupFailed(
            tr(
                "the agent at {address}, which makes the backups: {reason}",
                address=agent,
                reason=error,
            )
        ) from error
    finally:
        await client.stop()
    if run.error:
        raise BackupFailed(run.error)
