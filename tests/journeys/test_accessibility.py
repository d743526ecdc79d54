"""A part of a page is left out of the accessibility check only if a part of its kind has passed."""

import os

from tests.journeys.accessibility import find_faults
from tests.journeys.journey import Journey
from tests.tiers import second_tier

_PAGE = '<html lang="en"><title>A</title><nav><a href="/">Home</a></nav><main>{}</main></html>'
_COVER = '<div style="position: absolute; inset: 0; background: white"></div>'
_NAMED = '<button aria-label="{}">Save</button>'
_FIELD = '<label for="a">Name</label><p><input id="a"></p>'


@second_tier
class AccessibilityTests(Journey):
    def setUp(self):
        super().setUp()
        os.mkdir(cache := self.mktemp())
        self.patch(os, "environ", {**os.environ, "PENNCLOUD_TEST_CACHE": cache})
        self.visitor = self.new_visitor("reader")

    def faults_in(self, html, frame=_PAGE):
        self.visitor.page.goto("about:blank")
        self.visitor.page.set_content(frame.format(html))
        return [each.partition(":")[0] for each in find_faults(self.visitor.page)]

    def test_a_page_that_differs_only_in_its_wording_is_not_checked_again(self):
        self.assertEqual(self.faults_in("<ol><li>One</li></ol>"), [])
        self.assertTrue(self.visitor.page.evaluate("'axe' in window"))
        self.assertEqual(self.faults_in("<ol><li>Two</li><li>Three</li></ol>"), [])
        self.assertFalse(self.visitor.page.evaluate("'axe' in window"))

    def test_a_fault_is_found_each_time_although_a_similar_page_was_in_order(self):
        pale = "<style>p { color: #eee }</style><p>Text</p>"
        dialog = '<dialog id="d" aria-label="A"><p>Text</p></dialog><script>d.showModal()</script>'
        for good, bad, rule in (
            ("<button>Save</button>", "<button> </button>", "button-name"),
            (_FIELD, _FIELD.replace("Name", ""), "label"),
            (_FIELD, _FIELD.replace('id="a"', 'id="b"'), "label"),
            ("<p>Text</p>", pale, "color-contrast"),
            (pale.replace("Text", "3"), pale.replace("Text", "12"), "color-contrast"),
            (f"<div>{pale}</div>{_COVER}", f"<div>{pale}</div>", "color-contrast"),
            (_NAMED.format("Save"), _NAMED.format("Close"), "label-content-name-mismatch"),
            ("<ul><li>One</li></ul>", "<div><li>One</li></div>", "listitem"),
            (f"<button></button>{dialog}", "<button></button>", "button-name"),
        ):
            self.assertEqual(self.faults_in(good), [], good)
            self.assertEqual(self.faults_in(bad), [rule], bad)
        self.assertEqual(self.faults_in(bad), [rule])
        without_title = _PAGE.replace("<title>A</title>", "")
        self.assertEqual(self.faults_in("<p>Text</p>", without_title), ["document-title"])
