"""Base class of the tests of warnings about the configuration."""

import contextlib
import io
from pathlib import Path

import tomli_w
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.text.toml_files import warn


class WarningCase(SynchronousTestCase):
    def setUp(self):
        warn.cache_clear()
        self.stderr = self.enterContext(contextlib.redirect_stderr(io.StringIO()))

    def assertWarned(self, text):
        self.assertIn(text, self.stderr.getvalue())

    def file(self, **sections):
        path = Path(self.mktemp())
        path.write_text(tomli_w.dumps(sections))
        return str(path)
