"""Runs Twisted's tests for its epoll reactor with the prompt reactor."""

from __future__ import annotations

from importlib import import_module
from typing import Any, Final

from twisted.trial.unittest import SynchronousTestCase

# In twisted.internet.test.
_MODULES: Final = "core fdset newtls process socket stdio tcp threads time tls udp unix"
_STOCK: Final = "_EPollReactorTests"
# Shorter than trial's timeout, so that a hanging reactor is reported.
_WITHIN_S: Final = 60
# Twisted skips the first test for its epoll reactor by name. The second one runs as root only, and
# requires that all users can read the Python installation. The third one fails if a thread of an earlier
# test closes a file at that moment.
_SKIPPED: Final = {
    "test_lostFileDescriptor": "epoll does not tell of descriptors that are closed",
    "test_changeUID": "needs a Python that every user may read",
    "test_closePeerOnEMFILE": "needs a process without other threads",
}


def _ours() -> dict[str, type[SynchronousTestCase]]:
    cases: dict[str, type[SynchronousTestCase]] = {}
    for name_of_module in _MODULES.split():
        module = import_module(f"twisted.internet.test.test_{name_of_module}")
        for name, case in vars(module).items():
            if not name.endswith(_STOCK):
                continue
            (builder, _) = case.__bases__
            attributes: dict[str, Any] = {
                "_reactors": ["penncloud.platform.scheduling.prompt_reactor.PromptReactor"],
                "timeout": _WITHIN_S,
            }
            for test, why in _SKIPPED.items():
                if hasattr(builder, test):
                    attributes[test] = _skipped(why)
            made: dict[str, Any] = type(
                builder.__name__, (builder,), attributes
            ).makeTestCaseClasses()  # type: ignore[attr-defined]
            for of_ours in made.values():
                # Trial collects the classes with the name of this module.
                of_ours.__module__ = __name__
            cases.update(made)
    return cases


def _skipped(why: str) -> Any:
    def test(self: SynchronousTestCase) -> None:
        """Not applicable to this reactor."""

    test.skip = why  # type: ignore[attr-defined]
    return test


_CASES: Final = _ours()
globals().update(_CASES)


class CompleteTests(SynchronousTestCase):
    def test_tests_were_generated(self) -> None:
        self.assertGreater(len(_CASES), 30)
