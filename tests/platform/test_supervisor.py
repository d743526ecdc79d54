from __future__ import annotations

import errno

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule
from twisted.internet.task import Clock
from twisted.logger import ILogObserver, LogEvent, globalLogPublisher
from twisted.trial.unittest import SynchronousTestCase
from zope.interface import implementer

from penncloud.platform.children.supervisor import (
    ProcessExit,
    RestartPolicy,
    State,
    SupervisedProcess,
)
from tests.platform.fake_process import FakeLauncher

POLICY = RestartPolicy(restart_first_s=1.0, restart_longest_s=10.0, steady_s=60.0, stop_wait_s=5.0)
CRASH = ProcessExit(1, None, "first line\nport taken\n")


class SupervisedProcessTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.launcher = FakeLauncher()
        self.seen: list[State] = []
        self.process = SupervisedProcess(
            "storage-1",
            self.launcher.launch,
            self.clock,
            POLICY,
            lambda process: self.seen.append(process.state),
        )

    def test_repeated_start_launches_once(self) -> None:
        self.process.start()
        self.process.start()
        self.assertEqual(len(self.launcher.started), 1)
        self.assertEqual((self.process.state, self.process.pid), ("running", 100))
        self.assertEqual(self.seen, ["running"])

    def test_restart_pauses(self) -> None:
        self.process.start()
        for pause_s in (1, 2, 4, 8, 10, 10):
            count = len(self.launcher.started)
            self.launcher.last.end(CRASH)
            self.assertEqual(self.process.state, "waiting")
            self.clock.advance(pause_s - 0.01)
            self.assertEqual(len(self.launcher.started), count)
            self.clock.advance(0.01)
            self.assertEqual(len(self.launcher.started), count + 1)
            self.assertEqual(self.process.state, "running")

    def test_steady_run_resets_the_pause(self) -> None:
        self.process.start()
        for _ in range(4):
            self.launcher.last.end(CRASH)
            self.clock.advance(10)
        self.assertEqual(self.process.deaths, 4)
        self.clock.advance(POLICY.steady_s)
        self.assertEqual(self.process.deaths, 0)
        self.launcher.last.end(CRASH)
        self.clock.advance(POLICY.restart_first_s)
        self.assertEqual(self.process.state, "running")

    def test_explicit_start_ends_the_pause(self) -> None:
        self.process.start()
        self.launcher.last.end(CRASH)
        self.process.start()
        self.assertEqual(self.process.state, "running")
        self.clock.advance(100)
        self.assertEqual(len(self.launcher.started), 2)

    def test_stop(self) -> None:
        self.process.start()
        done = self.process.stop()
        self.assertEqual(self.launcher.last.signals, ["TERM"])
        self.successResultOf(done)
        self.clock.advance(1000)
        self.assertEqual(len(self.launcher.started), 1)
        self.assertEqual(self.process.state, "down")
        self.assertEqual(self.clock.getDelayedCalls(), [])

    def test_process_that_ignores_sigterm_is_killed(self) -> None:
        self.launcher.stubborn = True
        self.process.start()
        first, second = self.process.stop(), self.process.stop()
        self.clock.advance(POLICY.stop_wait_s - 0.01)
        self.assertNoResult(first)
        self.assertEqual(self.process.state, "stopping")
        self.clock.advance(0.01)
        self.assertEqual(self.launcher.last.signals, ["TERM", "KILL"])
        self.successResultOf(first)
        self.successResultOf(second)

    def test_stop_cancels_the_restart(self) -> None:
        self.process.start()
        self.launcher.last.end(CRASH)
        self.successResultOf(self.process.stop())
        self.clock.advance(1000)
        self.assertEqual(len(self.launcher.started), 1)
        self.assertEqual(self.process.state, "down")

    def test_restart_waits_for_the_old_process(self) -> None:
        self.launcher.stubborn = True
        self.process.start()
        done = self.process.restart()
        self.assertNoResult(done)
        self.assertEqual(len(self.launcher.started), 1)
        self.launcher.started[0].end(ProcessExit(0, None))
        self.successResultOf(done)
        self.assertEqual((self.process.state, self.process.pid), ("running", 101))
        self.assertEqual(self.process.deaths, 0)

    def test_restart_of_a_stopped_process(self) -> None:
        self.successResultOf(self.process.restart())
        self.assertEqual(self.process.state, "running")

    def test_stop_after_restart(self) -> None:
        self.launcher.stubborn = True
        self.process.start()
        self.process.restart()
        done = self.process.stop()
        self.launcher.last.end(ProcessExit(0, None))
        self.successResultOf(done)
        self.assertEqual((self.process.state, len(self.launcher.started)), ("down", 1))

    def test_failed_launch_is_repeated(self) -> None:
        self.launcher.fails = OSError(errno.EAGAIN, "Resource temporarily unavailable")
        self.process.start()
        self.assertEqual(self.process.state, "waiting")
        self.launcher.fails = None
        self.clock.advance(1)
        self.assertEqual(self.process.state, "running")

    def test_death_is_logged(self) -> None:
        """The message has the last line of the process's output."""
        events: list[str] = []

        @implementer(ILogObserver)
        def observe(event: LogEvent) -> None:
            if event.get("id") == "storage-1":
                events.append(str(event["status"]))

        globalLogPublisher.addObserver(observe)
        self.addCleanup(globalLogPublisher.removeObserver, observe)
        self.process.start()
        self.launcher.last.end(CRASH)
        self.assertEqual(events, ["port taken (exit code 1)"])
        self.assertEqual(str(ProcessExit(None, 9)), "signal 9")


class SupervisedMachine(RuleBasedStateMachine):
    """After any sequence of calls, at most one process runs, and the last call determines the final state."""

    def __init__(self) -> None:
        super().__init__()
        self.clock = Clock()
        self.launcher = FakeLauncher()
        self.process = SupervisedProcess(
            "x-1", self.launcher.launch, self.clock, POLICY, lambda process: None
        )
        self.wanted = False

    @rule()
    def start(self) -> None:
        self.process.start()
        self.wanted = True

    @rule()
    def stop(self) -> None:
        self.process.stop()
        self.wanted = False

    @rule()
    def restart(self) -> None:
        self.process.restart()
        self.wanted = True

    @rule(stubborn=st.booleans())
    def next_is_stubborn(self, stubborn: bool) -> None:
        self.launcher.stubborn = stubborn

    @rule()
    def die(self) -> None:
        if self.launcher.started and self.launcher.last.alive:
            self.launcher.last.end(CRASH)

    @rule(seconds=st.sampled_from([0.5, 1.0, 5.0, 20.0]))
    def wait(self, seconds: float) -> None:
        self.clock.advance(seconds)

    @invariant()
    def at_most_one(self) -> None:
        assert sum(process.alive for process in self.launcher.started) <= 1

    @invariant()
    def state_is_true(self) -> None:
        alive = bool(self.launcher.started) and self.launcher.last.alive
        assert alive == (self.process.state in ("running", "stopping"))

    def teardown(self) -> None:
        for _ in range(4):
            self.clock.advance(POLICY.stop_wait_s + POLICY.restart_longest_s)
        alive = bool(self.launcher.started) and self.launcher.last.alive
        assert alive == self.wanted


SupervisedProperties = SupervisedMachine.TestCase
