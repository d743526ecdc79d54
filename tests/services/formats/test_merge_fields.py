"""Fields in text, in runs and in HTML. The oracles are `str.join` and Python's HTML parser."""

from html.parser import HTMLParser
from itertools import pairwise

from hypothesis import given, settings, strategies
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.formats.merge_fields import (
    BrokenField,
    distinct_headings,
    field_key,
    fill_html,
    fill_line,
    fill_runs,
    fill_text,
)

_VALUES = strategies.text("a <>&\"'{}/;=é\\1", max_size=12)
_SEEDED = settings(derandomize=True, max_examples=150, deadline=None, database=None)


class _Parsed(HTMLParser):
    def __init__(self, source):
        super().__init__()
        self.text, self.tags = "", []
        self.feed(source)
        self.close()

    def handle_data(self, data):
        self.text += data

    def handle_starttag(self, tag, attrs):
        self.tags.append((tag, [name for name, _ in attrs]))


class FieldTests(SynchronousTestCase):
    def test_case_spaces_and_quotes_do_not_matter(self):
        self.assertEqual(field_key(" Donor\u2019s\xa0STRASSE"), field_key("donor's straße"))
        self.assertNotEqual(field_key("Amount €"), field_key("Amount $"))
        self.assertEqual(
            distinct_headings(["Name", "name", "Name 2"]), ["Name", "name 2", "Name 2 2"]
        )

    @_SEEDED
    @given(_VALUES, _VALUES, strategies.lists(strategies.integers(0, 25), max_size=8))
    def test_runs_can_be_split_anywhere(self, first, second, cuts):
        text = "Hi {{a}}{{ b }}, and {{a}}"
        runs = [text[start:stop] for start, stop in pairwise([0, *sorted(cuts), None])]
        filled = fill_runs(runs, {"a": first, "b": second}.get)
        self.assertEqual(
            ("".join(filled), len(filled)), (f"Hi {first}{second}, and {first}", len(runs))
        )

    def test_a_value_has_the_format_in_which_its_field_begins(self):
        self.assertEqual(
            fill_runs(["a {", "{x}", "} b {{", "x}}"], str.upper), ["a X", "", " b X", ""]
        )

    @_SEEDED
    @given(_VALUES)
    def test_a_value_stays_text_in_html(self, value):
        source = '<p title="a>b">{{<b>R</b>&amp;D}} &lt; <a href="https://x.test/?q={{R&amp;D}}">x</a></p>'
        parsed = _Parsed(fill_html(source, {"R&D": value}.__getitem__))
        self.assertEqual(parsed.text, f"{value} < x")
        self.assertEqual(parsed.tags, [("p", ["title"]), ("b", []), ("a", ["href"])])

    def test_line_breaks_fit_their_place(self):
        lookup = {"a": "1\r\nBcc: 2\0"}.get
        self.assertEqual(fill_line("To {{a}}", lookup), "To 1 Bcc: 2")
        self.assertEqual(fill_html("<p>x\n{{a}}</p>", lookup), "<p>x\n1<br>Bcc: 2</p>")
        self.assertEqual(
            fill_html('<a href="https://x/%7B%7Ba%7D%7D">', lookup),
            '<a href="https://x/1%0ABcc%3A%202">',
        )

    def test_a_field_can_be_the_whole_url_of_a_link(self):
        for url, value, expected in (
            (
                "https://{{a}}",
                "HTTP://x.test/p%20q?a=1&b=ü",
                "HTTP://x.test/p%20q?a=1&amp;b=%C3%BC",
            ),
            ("https://%7B%7Ba%7D%7D/{{a}}", "x.test/p", "https://x.test/p/x.test%2Fp"),
            ("https://{{a}}", 'javascript:"<', "https://javascript:%22%3C"),
            ("https://{{a}}.x.test", "https://y.test/", "https://https%3A%2F%2Fy.test%2F.x.test"),
        ):
            filled = fill_html(f'<a href="{url}">', {"a": value}.get)
            self.assertEqual(filled, f'<a href="{expected}">')

    def test_mistyped_fields_are_refused(self):
        for text in ("Dear {{Name}", "Dear {Name}}", "{{}}", "{{a {{b}}"):
            self.assertRaises(BrokenField, fill_text, text, str)
        self.assertRaises(BrokenField, fill_html, "<p>{{a</p><p>}}</p>", str)
