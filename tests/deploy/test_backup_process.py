"""The agent's process for automatic backups."""

import os
from argparse import ArgumentParser
from contextlib import redirect_stderr
from io import StringIO
from signal import SIGKILL
from types import SimpleNamespace
from unittest.mock import patch

from twisted.internet.defer import Deferred
from twisted.internet.error import ProcessDone, ProcessTerminated
from twisted.internet.task import Clock
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run_parser
from penncloud.deploy.agents.backup_process import MAX_SILENCE_S, BackupProcess
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr
from penncloud.services.backups.plan.agent_calls import WAIT_S, BackupRun, RunBackupPlan
from tests.harness.environment import environment

PHASE = "servers"


class Reactor(Clock):
    def __init__(self):
        super().__init__()
        self.commands, self.signals = [], []

    def spawnProcess(self, protocol, program, command, **options):
        self.commands.append(command)
        self.child, self.variables = protocol, options["env"]
        stdin = {"write": len, "closeStdin": lambda: None}
        protocol.makeConnection(SimpleNamespace(pid=1, signalProcess=self.signals.append, **stdin))


class BackupProcessTests(SynchronousTestCase):
    def setUp(self):
        self.reactor, self.handlers = Reactor(), {}
        self.process = BackupProcess(environment(self.reactor), ["--data=/cloud"])
        self.process.serve(SimpleNamespace(on_call=self.handlers.__setitem__))

    def call(self, may_start=True):
        return Deferred.fromCoroutine(self.handlers[RunBackupPlan](None, RunBackupPlan(may_start)))

    def test_two_frontends_share_one_process(self):
        first = self.call()
        self.reactor.advance(WAIT_S)
        self.assertEqual(self.successResultOf(first), BackupRun(True))
        calls = [self.call(may_start=False), self.call()]
        self.reactor.child.processEnded(Failure(ProcessDone(0)))
        self.assertEqual([self.successResultOf(each) for each in calls], [BackupRun(False)] * 2)
        self.assertEqual((len(self.reactor.commands), self.reactor.getDelayedCalls()), (1, []))

    def test_failure_has_the_translatable_message_of_the_command(self):
        cause = tr("{path}: not writable: {reason}", path="/backup", reason="Permission denied")

        def fail(arguments):
            raise ConfigurationError(cause)

        call, command = self.call(), ArgumentParser()
        command.set_defaults(run=fail)
        with patch.dict(os.environ, self.reactor.variables), redirect_stderr(StringIO()) as stderr:
            code = run_parser(command, [])
        self.reactor.child.errReceived(f"a warning\n{stderr.getvalue()}another\n".encode())
        self.reactor.child.processEnded(Failure(ProcessTerminated(code)))
        error = self.successResultOf(call).error
        self.assertEqual((error, error.wording), (cause, cause.wording))

    def test_crash_is_reported(self):
        call = self.call()
        self.reactor.child.errReceived(b'Traceback\n{"a": 1}\n')
        self.reactor.child.processEnded(Failure(ProcessTerminated(1)))
        self.assertIn("has died", self.successResultOf(call).error)

    def test_process_that_hangs_is_killed(self):
        self.call()
        self.reactor.advance(MAX_SILENCE_S)
        self.assertEqual(self.reactor.signals, [SIGKILL])
        self.reactor.child.processEnded(Failure(ProcessTerminated(signal=9)))
        self.assertIn(
            "3 hours without progress", self.successResultOf(self.call(may_start=False)).error
        )

    def test_process_that_advances_may_run_for_weeks(self):
        self.call()
        for _ in range(200):
            self.reactor.advance(MAX_SILENCE_S - 1)
            self.reactor.child.outReceived(b"\n")
        self.assertEqual(self.reactor.signals, [])
        self.reactor.advance(MAX_SILENCE_S)
        self.assertEqual(self.reactor.signals, [SIGKILL])

    def test_restarted_agent_reports_no_success(self):
        self.assertIn("restarted", self.successResultOf(self.call(may_start=False)).error)
