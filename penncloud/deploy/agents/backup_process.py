"""Runs automatic backups in the agent: at most one `penncloud backup-plan run` process at a time."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import Final

from twisted.logger import Logger

from penncloud.platform.children.causes import WANTS_CAUSE, split_cause
from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.children.supervisor import ProcessExit
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.rpc.protocol import Calls, RpcProtocol
from penncloud.services.backups.plan.agent_calls import WAIT_S, BackupRun, RunBackupPlan

# The process is killed if it prints nothing for so long. While it advances, it prints empty lines.
MAX_SILENCE_S: Final = 3 * 3600

_log = Logger()


class _Command(Child):
    def outReceived(self, data: bytes) -> None:
        self._cancel_timeout()
        self.kill_after(MAX_SILENCE_S)
        for line in filter(None, data.decode("utf-8", "replace").splitlines()):
            _log.info("backup: {line}", line=line)


class BackupProcess:
    """The child process that makes automatic backups. It exits with the agent.

    `options` are the command-line options that select the cloud. With the `call` `RunRepair`, it is the
    process that repairs damaged data from the backups.
    """

    _child: Child

    def __init__(
        self,
        environment: Environment,
        options: Sequence[str],
        call: type[RunBackupPlan] = RunBackupPlan,
    ) -> None:
        self._reactor = environment.reactor
        self._call = call
        self._command = [
            *python_command("penncloud.cli", *call.command),
            *(f"--parent={environment.pid}", *options),
        ]
        self._run = BackupRun(False, tr("the agent was restarted during the backup"))

    def serve(self, calls: Calls) -> None:
        calls.on_call(self._call, self._wait)

    async def _wait(self, connection: RpcProtocol, call: RunBackupPlan) -> BackupRun:
        if call.may_start and not self._run.is_running:
            self._child = _Command(self._reactor, self._ended)
            self._child.spawn(self._command, {**os.environ, WANTS_CAUSE: "1"})
            self._child.kill_after(MAX_SILENCE_S)
            self._run = BackupRun(True)
        if self._run.is_running:
            ended = self._child.wait()
            await ended.addTimeout(WAIT_S, self._reactor, onTimeoutCancel=lambda *_: None)
        return self._run

    def _ended(self, status: ProcessExit) -> None:
        error = ""
        if status.exit_code != 0:
            output, error = split_cause(status.output)
            if self._child.has_timed_out:
                error = tr(
                    "the backup was ended after {limit} hours without progress",
                    limit=MAX_SILENCE_S // 3600,
                )
                output = error
            _log.warn("the backup has failed: {output}", output=output or error or str(status))
            error = error or tr("the process of the backup has died; see the agent's log")
        self._run = BackupRun(False, error)
