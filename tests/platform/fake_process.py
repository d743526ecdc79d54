"""Processes that are controlled by a test."""

from __future__ import annotations

from collections.abc import Callable

from attrs import define, field

from penncloud.platform.children.supervisor import ProcessExit, Signal


@define
class FakeProcess:
    """Ends at SIGTERM, unless it is stubborn, and at SIGKILL."""

    pid: int
    _ended: Callable[[ProcessExit], None]
    stubborn: bool = False
    signals: list[str] = field(factory=list)
    alive: bool = True

    def signal(self, name: Signal) -> None:
        self.signals.append(name)
        if self.alive and name != "HUP" and (name == "KILL" or not self.stubborn):
            self.end(ProcessExit(None, 9 if name == "KILL" else 15))

    def end(self, how: ProcessExit) -> None:
        self.alive = False
        self._ended(how)


@define
class FakeLauncher:
    """`launch` is a function for a supervisor. `started` has the processes that it created."""

    started: list[FakeProcess] = field(factory=list)
    stubborn: bool = False
    fails: OSError | None = None

    def launch(self, ended: Callable[[ProcessExit], None]) -> FakeProcess:
        if self.fails is not None:
            raise self.fails
        process = FakeProcess(100 + len(self.started), ended, self.stubborn)
        self.started.append(process)
        return process

    @property
    def last(self) -> FakeProcess:
        return self.started[-1]
