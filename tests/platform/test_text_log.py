from __future__ import annotations

import io

from twisted.logger import Logger, LogPublisher, textFileLogObserver
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.monitoring.text_log import text_log


class TextLogTests(SynchronousTestCase):
    def test_lines_are_those_of_twisted(self) -> None:
        ours, theirs = io.StringIO(), io.StringIO()
        log = Logger("test", observer=LogPublisher(text_log(ours), textFileLogObserver(theirs)))
        log.info(
            "{id} has {count} of {row!r} in {time:.1f} s", id="a", count=3, row=b"x", time=1.26
        )
        log.warn("two {lines}", lines="1\n2 {braces}")
        log.info("{name.upper()}", name="called")
        log.info("{missing}")
        log.info("")
        log.info("old interface", log_system="-")
        log.failure("failed", Failure(ValueError("why")))
        self.assertIn("[test#info] a has 3 of b'x' in 1.3 s\n", ours.getvalue())
        self.assertEqual(ours.getvalue(), theirs.getvalue())
