"""Tests that the generated pages are current."""

from twisted.trial.unittest import SynchronousTestCase

from tests.documentation.generated import DOCS, PAGES


class GeneratedPagesTests(SynchronousTestCase):
    def test_pages_are_current(self):
        outdated = [name for name, page in PAGES.items() if (DOCS / name).read_text() != page()]
        self.assertEqual(outdated, [], "run scripts/generate-docs")
