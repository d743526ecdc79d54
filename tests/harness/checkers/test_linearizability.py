from __future__ import annotations

import random
from itertools import chain, combinations, permutations
from typing import Any

from twisted.trial.unittest import SynchronousTestCase

from tests.harness.checkers.history import Operation, Outcome
from tests.harness.checkers.linearizability import (
    IMPOSSIBLE,
    NotLinearizable,
    Undecided,
    check,
    drop_unobserved_writes,
    register,
)

A, B, C = b"a", b"b", b"c"


def op(begin: int, end: int | None, kind: str, *arguments: Any, result: Any = None) -> Operation:
    """Return an operation. Without `end` its outcome is unknown."""
    outcome = Outcome.UNKNOWN if end is None else Outcome.DONE
    return Operation("u", "k", kind, arguments, begin, 0.0, end, outcome, result)


class RegisterTests(SynchronousTestCase):
    def good(self, *operations: Operation) -> None:
        for history in (list(operations), drop_unobserved_writes(operations)):
            self.assertIsNone(check(history, register, None))

    def bad(self, *operations: Operation) -> None:
        for history in (list(operations), drop_unobserved_writes(operations)):
            self.assertIsInstance(check(history, register, None), NotLinearizable)

    def test_empty(self) -> None:
        self.good()

    def test_sequence(self) -> None:
        self.good(op(1, 2, "put", A), op(3, 4, "get", result=A))
        self.bad(op(1, 2, "put", A), op(3, 4, "get"))

    def test_stale_read(self) -> None:
        """A read invoked after a write returned must see it."""
        self.bad(op(1, 2, "put", A), op(3, 4, "put", B), op(5, 6, "get", result=A))

    def test_concurrent(self) -> None:
        """Reads during a write may return either value, but never the old one after the new one."""
        write = op(3, 10, "put", B)
        self.good(op(1, 2, "put", A), write, op(4, 5, "get", result=A), op(6, 7, "get", result=B))
        self.bad(op(1, 2, "put", A), write, op(4, 5, "get", result=B), op(6, 7, "get", result=A))

    def test_unknown_may_happen_late(self) -> None:
        """A write of unknown outcome may take effect long after its invocation."""
        self.good(
            op(1, None, "put", A),
            op(2, 3, "get"),
            op(4, 5, "put", B),
            op(6, 7, "get", result=B),
            op(8, 9, "get", result=A),
        )

    def test_unknown_may_not_happen_early(self) -> None:
        """A write of unknown outcome cannot take effect before its invocation."""
        self.bad(op(1, 2, "get", result=A), op(3, None, "put", A))

    def test_unknown_happens_once(self) -> None:
        """A write of unknown outcome cannot take effect twice."""
        self.bad(
            op(1, None, "put", A),
            op(2, 3, "get", result=A),
            op(4, 5, "put", B),
            op(6, 7, "get", result=B),
            op(8, 9, "get", result=A),
        )

    def test_compare(self) -> None:
        self.good(op(1, 2, "put", A), op(3, 4, "cput", A, B), op(5, 6, "get", result=B))
        self.bad(op(1, 2, "put", A), op(3, 4, "cput", B, C))
        self.good(op(1, 2, "put", A), op(3, 4, "cput", B, C, result=(A,)))
        self.bad(op(1, 2, "put", A), op(3, 4, "cput", A, B, result=(A,)))
        self.bad(op(1, 2, "put", A), op(3, 4, "cput", B, C, result=(C,)))

    def test_executed_twice(self) -> None:
        """A retry that is executed again fails because of its own first execution."""
        self.bad(op(1, 2, "put", A), op(3, 4, "cput", A, B, result=(B,)))

    def test_unknown_compare(self) -> None:
        maybe = op(3, None, "cput", A, B)
        self.good(op(1, 2, "put", A), maybe, op(4, 5, "get", result=A), op(6, 7, "get", result=B))
        self.bad(op(1, 2, "put", C), maybe, op(6, 7, "get", result=B))

    def test_delete(self) -> None:
        """`delete` returns whether the cell existed."""
        self.assertIsNone(
            check([op(1, 2, "put", A), op(3, 4, "delete", result=True)], register, None)
        )
        self.assertIsNotNone(check([op(1, 2, "delete", result=True)], register, None))

    def test_repeated_value(self) -> None:
        """A write of the present value may be needed after a concurrent write."""
        history = [
            op(1, 4, "put", True),
            op(2, 5, "put", False),
            op(6, 7, "get", result=True),
        ]
        self.assertIsNone(check(history, register, True))
        stale = [op(1, 2, "put", True), op(3, 5, "put", False), op(6, 7, "get", result=True)]
        self.assertIsNotNone(check(stale, register, True))

    def test_many_unknown(self) -> None:
        """Many writes of unknown outcome with few values do not exceed the step limit."""
        history = [op(n, None, "put", n % 2 == 0) for n in range(1, 61)]
        for n in range(100, 160, 2):
            history.append(op(n, n + 1, "get", result=n % 4 == 0))
        self.assertIsNone(check(history, register, True, 20_000))
        history.append(op(200, 201, "get", result=None))
        self.assertIsNotNone(check(history, register, True, 20_000))

    def test_unknown_alike(self) -> None:
        """Each of several equal writes of unknown outcome takes effect at most once."""
        history = [op(1, None, "put", A), op(5, None, "put", A)]
        for n, value in enumerate((A, B, A, B)):
            if value == B:
                history.append(op(10 + 4 * n, 11 + 4 * n, "put", B))
            history.append(op(12 + 4 * n, 13 + 4 * n, "get", result=value))
        self.assertIsNone(check(history, register, None))
        self.assertIsNotNone(check([*history, op(90, 91, "get", result=A)], register, None))
        early = [op(1, None, "put", A), op(2, 3, "put", B), op(4, 5, "get", result=A)]
        early += [op(6, 7, "put", B), op(8, 9, "get", result=A), op(10, None, "put", A)]
        self.assertIsNotNone(check(early, register, None))

    def test_reports_the_operation(self) -> None:
        """The result names the operation that no order explains."""
        found = check([op(1, 2, "put", A), op(3, 4, "get", result=B)], register, None)
        assert found is not None
        self.assertEqual(found.operation.kind, "get")
        self.assertIn("no order", str(found))

    def test_reports_a_stale_read_and_not_the_write_before_it(self) -> None:
        history = [op(1, 2, "put", A), op(3, 4, "put", B), op(5, 6, "get", result=A)]
        self.assertIs(check(history, register, None).operation, history[2])

    def test_many_slow_writes_are_decided_if_their_values_are_read(self) -> None:
        history = [op(n, 200 + n, "put", b"%d" % n) for n in range(14)]
        history += [op(100 - 2 * n, 101 - 2 * n, "get", result=b"%d" % n) for n in range(14)]
        self.assertIsNone(check(history, register, None, 1000))
        history.append(op(300, 301, "get", result=b"1"))
        self.assertIsInstance(check(history, register, None, 1000), NotLinearizable)

    def test_step_limit(self) -> None:
        history = [op(n, 100 + n, "put", b"%d" % n) for n in range(14)]
        history.append(op(200, 201, "get", result=C))
        self.assertRaises(Undecided, check, history, register, None, 1000)


def is_linearizable_by_brute_force(operations: list[Operation]) -> bool:
    """Try all orders of a short history."""
    done = [o for o in operations if o.outcome is Outcome.DONE]
    unknown = [o for o in operations if o.outcome is Outcome.UNKNOWN]
    some = chain.from_iterable(combinations(unknown, n) for n in range(len(unknown) + 1))
    return any(_follows(order) for extra in some for order in permutations([*done, *extra]))


def _follows(order: tuple[Operation, ...]) -> bool:
    state: Any = A
    for place, operation in enumerate(order):
        if any((later.returned or 10**6) < operation.invoked for later in order[place + 1 :]):
            return False
        state = register(state, operation)
        if state is IMPOSSIBLE:
            return False
    return True


def random_history(rng: random.Random) -> list[Operation]:
    """Return a short history with few values and many concurrent operations."""
    operations = []
    for _ in range(rng.randint(2, 6)):
        begin = rng.randint(1, 12)
        end = None if rng.random() < 0.3 else begin + rng.randint(1, 8)
        kind = rng.choice(("get", "get", "put", "cput"))
        value, other = rng.choice((A, B)), rng.choice((A, B))
        if kind == "get":
            operations.append(op(2 * begin, end and 2 * end + 1, "get", result=value))
        elif kind == "put":
            operations.append(op(2 * begin, end and 2 * end + 1, "put", value))
        else:
            result = rng.choice((None, (A,), (B,))) if end else None
            operations.append(
                op(2 * begin, end and 2 * end + 1, "cput", value, other, result=result)
            )
    return sorted(operations, key=lambda operation: operation.invoked)


class BruteForceTests(SynchronousTestCase):
    def test_same_verdict(self) -> None:
        """The checker agrees with a brute-force search."""
        rng = random.Random(4)
        verdicts = []
        for _ in range(600):
            history = random_history(rng)
            good = check(history, register, A) is None
            self.assertEqual(
                good, is_linearizable_by_brute_force(history), [str(o) for o in history]
            )
            verdicts.append(good)
        self.assertGreater(verdicts.count(True), 100)
        self.assertGreater(verdicts.count(False), 100)
