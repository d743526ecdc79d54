"""Workloads: what users do with a cluster, and how the results are checked.

Many users run a workload concurrently. `step` performs a random operation, `read` a random read. After all
faults have ended and all users have stopped, `settle` reads the final state, which must succeed. `check`
returns the violations in the history.
"""

from __future__ import annotations

import random
from collections.abc import Awaitable, Callable
from typing import Any, ClassVar, Final

from attrs import define, field, frozen
from twisted.internet.task import deferLater

from penncloud.platform.environment import Environment
from penncloud.store.client.directory import NoSuchNode
from penncloud.store.table import (
    Conflict,
    InvalidRequest,
    LimitExceeded,
    StorageFailed,
    Unavailable,
)
from tests.harness.checkers.history import History, Operation, Outcome

# Deadline of operations after all faults have ended.
SETTLE_S: Final = 30.0
# Time for jobs after all faults have ended. It covers an expired lease and the pause after several failures.
BACKGROUND_S: Final = 120.0


@frozen
class Access:
    """Clients of a cluster in one process. Some workloads need only a `store.table.Table`."""

    environment: Environment
    table: Any
    directory: Any = None


@define(eq=False)
class User:
    """One user, who performs one operation at a time. `now_s` is the time since the start of the run."""

    name: str
    access: Access
    rng: random.Random
    now_s: Callable[[], float]
    deadline_s: float
    # Last value that this user saw in each register.
    seen: dict[str, bytes | None] = field(factory=dict)
    written: int = 0

    def unique_value(self) -> bytes:
        """Return a value that no other operation writes."""
        self.written += 1
        return b"%s.%d" % (self.name.encode(), self.written)


class Workload:
    """Base class of workloads.

    `rng` is for choices that all users share. All names begin with `prefix`, so that several workloads can
    use one cluster in turn.
    """

    name: ClassVar[str]

    def __init__(self, rng: random.Random, prefix: str = "") -> None:
        self.history = History()
        self.violations: list[str] = []
        # Histories that were too large to check.
        self.undecided: list[str] = []
        # Confirmed writes that are lost, where that is allowed if a server kept them in quarantine
        # (async mode).
        self.lost: list[bytes] = []
        # Parts of deleted cells, which must disappear from all files.
        self.deleted: list[bytes] = []

    def start(self, user: User) -> None:
        """Called when the program of a user starts."""

    async def stop(self) -> None:
        """End what `start` has begun, after all programs have settled."""

    async def step(self, user: User) -> None:
        raise NotImplementedError

    async def read(self, user: User) -> None:
        """Perform a read. Readers never wait for slow disks."""

    async def settle(self, user: User) -> None:
        raise NotImplementedError

    def check(self) -> list[str]:
        """Return all violations."""
        raise NotImplementedError

    def report(self, what: str) -> None:
        self.violations.append(f"{self.name}: {what}")

    async def invoke(
        self, user: User, key: str, kind: str, arguments: tuple[Any, ...], asking: Awaitable[Any]
    ) -> Operation:
        """Perform an operation and record its outcome in the history.

        The result of a conflict is a tuple of the actual value.
        """
        operation = self.history.begin(user.name, user.now_s(), key, kind, *arguments)
        try:
            result = await asking
        except Conflict as conflict:
            self.history.done(operation, (conflict.value,))
        except LimitExceeded, NoSuchNode:
            self.history.failed(operation)
        except Unavailable:
            pass
        except InvalidRequest as error:
            self.report(f"{operation} was rejected as invalid: {error}")
        except StorageFailed as error:
            # Disk errors are expected; other errors are not.
            if error.code not in ("DISK", "DAMAGED", "FAILED"):
                self.report(f"{operation} failed: {error}")
        else:
            self.history.done(operation, result)
        return operation

    def counts(self) -> tuple[int, int]:
        """Return the number of answered operations and of all operations."""
        operations = self.history.operations
        return sum(o.outcome is Outcome.DONE for o in operations), len(operations)


async def must_succeed[T](what: str, asking: Awaitable[T]) -> T:
    """Return the result of an operation. Raises LivenessError if it fails."""
    try:
        return await asking
    except (Unavailable, StorageFailed) as error:
        raise LivenessError(f"{what}: {error}") from error


async def must_end(user: User, pending: Callable[[], Awaitable[list[str]]]) -> None:
    """Wait until `pending` names no more work in the background. Raises LivenessError."""
    clock: Any = user.access.environment.reactor
    until_s = clock.seconds() + BACKGROUND_S
    while left := await must_succeed("read the state of the work", pending()):
        if clock.seconds() > until_s:
            raise LivenessError(f"not finished after {BACKGROUND_S:g} s: {'; '.join(left[:3])}")
        await deferLater(clock, 0.5)


class LivenessError(Exception):
    """An operation failed although all faults have ended."""
