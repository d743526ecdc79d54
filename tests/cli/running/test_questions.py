"""Questions that a script on a terminal does not expect."""

import contextlib
import io
import os
import sys
from functools import partial

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.running._questions import ask, optional_input


class OptionalQuestionTests(SynchronousTestCase):
    def setUp(self):
        self.keyboard, terminal = os.openpty()
        self.addCleanup(os.close, self.keyboard)
        self.patch(sys, "stdin", self.enterContext(os.fdopen(terminal)))
        self.output = self.enterContext(contextlib.redirect_stdout(io.StringIO()))

    def test_an_answer_is_taken(self):
        os.write(self.keyboard, b"gandi\n")
        self.assertEqual(ask("Provider", "none", read=optional_input), "gandi")

    def test_silence_and_the_end_of_the_input_choose_the_default(self):
        self.assertEqual(ask("Provider", "none", read=partial(optional_input, wait_s=0)), "none")
        self.assertIn("No answer", self.output.getvalue())
        os.write(self.keyboard, b"\x04")
        self.assertEqual(ask("Provider", "none", read=optional_input), "none")
