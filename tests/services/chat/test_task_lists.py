"""Lists of tasks in messages."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.chat.text.markup import plain_text, to_html


class TaskTests(SynchronousTestCase):
    def test_items_that_begin_with_brackets_have_checkboxes(self):
        text = "- [ ] milk\n- [x] *tea*"
        self.assertRegex(to_html(text), "<input [^>]*disabled> milk.*disabled checked> <")
        self.assertEqual(plain_text(text), "• ☐ milk\n• ☑ tea")

    def test_other_brackets_stay(self):
        for text in (
            "[x] a",
            "- a [x] b",
            "- \\[x] a",
            "- `[x] ` a",
            "- [x](https://example.org) a",
        ):
            self.assertNotIn("<input", to_html(text))
