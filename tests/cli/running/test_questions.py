"""Questions on a terminal."""

import contextlib
import io
import os
import sys

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.running._questions import ask, optional_input


class OptionalQuestionTests(SynchronousTestCase):
    def setUp(self):
        self.keyboard, terminal = os.openpty()
        self.addCleanup(os.close, self.keyboard)
        self.patch(sys, "stdin", self.enterContext(os.fdopen(terminal)))
        self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def test_an_answer_is_taken(self):
        os.write(self.keyboard, b"gandi\n")
        self.assertEqual(ask("Provider", "none", read=optional_input), "gandi")

    def test_the_end_of_the_input_chooses_the_default(self):
        os.write(self.keyboard, b"\x04")
        self.assertEqual(ask("Provider", "none", read=optional_input), "none")
