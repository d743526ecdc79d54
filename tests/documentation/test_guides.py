"""The code in the guides to adding a field and a feature is real."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SynchronousTestCase

from tests.documentation.generated import DOCS, ROOT
from tests.tiers import second_tier

_FILE = re.compile(r"^`([\w/.]+)`:\n\n```\w+\n(.*?)^```$", re.DOTALL | re.MULTILINE)
_TEST = "tests.web.calendars.test_booking.OwnerTests.test_notes_are_limited_and_can_be_edited"


def code_of(page):
    return _FILE.findall((DOCS / "developing" / page).read_text())


class GuideTests(SynchronousTestCase):
    def test_the_excerpts_of_a_feature_are_in_its_source(self):
        excerpts = code_of("adding-a-feature.md")
        self.assertGreater(len(excerpts), 5)
        for name, code in excerpts:
            source = map(str.strip, (ROOT / name).read_text().splitlines())
            for line in map(str.strip, code.splitlines()):
                # `in` advances the iterator, so the order counts too.
                self.assertTrue(line in ("", "...") or line in source, f"{name} lacks {line}")

    @second_tier
    def test_a_field_needs_one_declaration_and_one_line_in_a_template(self):
        checkout = Path(self.enterContext(TemporaryDirectory()))
        for name in ("penncloud", "tests/web"):
            shutil.copytree(ROOT / name, checkout / name)
        for path in (*(ROOT / "tests").iterdir(), ROOT / "static", ROOT / "docs"):
            if path.name != "web":
                (checkout / path.relative_to(ROOT)).symlink_to(path)
        changes = code_of("adding-a-field.md")
        added = [code.count("\n+") for name, code in changes if name.startswith("penncloud/")]
        self.assertEqual(added, [1, 1])
        for name, code in changes:
            old, new = (re.sub(rf"(?m)^([{other}].*\n|.)", "", code) for other in "+-")
            text = (checkout / name).read_text()
            self.assertEqual(text.count(old), 1, old)
            (checkout / name).write_text(text.replace(old, new))
        done = subprocess.run(
            [sys.executable, "-m", "twisted.trial", _TEST],
            cwd=checkout,
            env={**os.environ, "PYTHONPATH": str(checkout)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
        self.assertIn("PASSED (successes=1)", done.stdout)
