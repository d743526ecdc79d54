"""A failed journey leaves its screenshots, traces and logs."""

import io
import os
import sys
import zipfile
from pathlib import Path

from PIL import Image
from twisted.trial.reporter import TestResult
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.journeys import journey
from tests.tiers import second_tier


@second_tier
class EvidenceTests(SynchronousTestCase):
    store = journey.Journey.store

    def test_a_failed_journey_leaves_its_screenshot_trace_and_logs(self):
        class Failing(journey.Journey):
            def test_fails(self):
                self.new_user("evidence").page.goto(self.cluster.url + "account")
                with open(self.cluster.layout.root / "logs/lb-1.log", "a") as log:
                    print("a line of the server", file=log)
                self.fail("on purpose")

        failures, result = Path(self.mktemp()), TestResult()
        self.patch(os, "environ", {**os.environ, "PENNCLOUD_TEST_FAILURES": str(failures)})
        self.patch(sys, "stderr", io.StringIO())
        Failing("test_fails").run(result)
        for _, reason in result.skips:
            raise SkipTest(reason)

        self.assertEqual((len(result.failures), result.errors), (1, []))
        [directory] = failures.iterdir()
        self.assertIn(str(directory), sys.stderr.getvalue())
        with Image.open(directory / "1-evidence-tab-1.png") as screenshot:
            self.assertGreater(len(screenshot.getcolors(1 << 24)), 10)
        with zipfile.ZipFile(directory / "1-evidence-trace.zip") as trace:
            self.assertIn(b"/account", trace.read("trace.trace"))
        self.assertIn("a line of the server", (directory / "lb-1.log").read_text())
