"""Tests that the generated pages are current."""

from twisted.trial.unittest import SynchronousTestCase

from tests.documentation.generated import DOCS, PAGES, page


class GeneratedPagesTests(SynchronousTestCase):
    def test_pages_are_current(self):
        outdated = [name for name in PAGES if (DOCS / name).read_text() != page(name)]
        self.assertEqual(outdated, [], "run scripts/generate-docs")
