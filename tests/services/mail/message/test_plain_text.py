"""Text alternatives of formatted mail."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.message.html import as_text
from penncloud.services.mail.message.plain_text import from_html, to_html


class PlainTextTests(SynchronousTestCase):
    def test_lines_of_the_editor(self) -> None:
        source = "<div>Dear <b>Ann</b>,<br></div><div><br></div><div>a&nbsp;&amp;\nb</div>"
        self.assertEqual(from_html(source), "Dear Ann,\n\na &\nb".replace("&\nb", "& b"))

    def test_lists(self) -> None:
        source = "<ul><li>one</li><li>two<ol><li>a</li><li>b<br>c</li></ol></li></ul><div>end</div>"
        self.assertEqual(from_html(source), "- one\n- two\n  1. a\n  2. b\n     c\n\nend")

    def test_quotes(self) -> None:
        source = (
            "<div>Ann wrote:</div><blockquote><p>one</p><p>two</p><blockquote>deep</blockquote>"
            "</blockquote><div>end</div>"
        )
        self.assertEqual(from_html(source), "Ann wrote:\n> one\n>\n> two\n>\n>> deep\n\nend")

    def test_links_show_their_address_once(self) -> None:
        for source, text in (
            ('<a href="https://x.org/a?b&amp;c">here</a>.', "here <https://x.org/a?b&c>."),
            ('<a href="https://x.org/">x.org</a>', "x.org"),
            ('<a href="mailto:a@x.org">a@x.org</a>', "a@x.org"),
            ('<a href="mailto:a@x.org">Ann</a>', "Ann <a@x.org>"),
        ):
            self.assertEqual(from_html(source), text)

    def test_preformatted_text_keeps_its_spaces(self) -> None:
        self.assertEqual(from_html("<pre>a\n  b</pre>"), "a\n  b")

    def test_raised_digits_do_not_join_a_number(self) -> None:
        source = "10<sup>3</sup>, <b>2</b><SUP><i>-1</i></SUP>, 1<sup>st</sup>, 4<sup></sup>5"
        for convert in (from_html, as_text):
            self.assertEqual(convert(source), "10^3, 2^-1, 1st, 45")

    def test_struck_text_is_marked(self) -> None:
        source = "<div>at <s>9 </s>10<s><br></s></div><del><div>a</div><div>b</div></del>c"
        self.assertEqual(from_html(source), "at ~~9~~ 10\n~~a~~\n~~b~~\nc")

    def test_text_that_a_style_strikes_is_marked(self) -> None:
        for source, text in (
            (
                '<span style="text-decoration: line-through"><span>a</span> b</span> c',
                "~~a~~ ~~b~~ c",
            ),
            ("<b style='TEXT-DECORATION-LINE:underline LINE-THROUGH'>a</b><b>c</b>", "~~a~~c"),
            ('a<br style="text-decoration:line-through">b', "a\nb"),
            ('<i class="line-through" style="text-decoration:none">a</i>', "a"),
        ):
            self.assertEqual(from_html(source), text)

    def test_cells_stay_in_their_columns(self) -> None:
        source = (
            "<table><tr><th>A<br></th><th>B</th><th>&lt;C&gt;</th></tr>"
            "<tr><td><p>12</p></td><td><br></td><td><p>34</p></td></tr>"
            "<tr> <td></td> <td>&nbsp;</td> <td>5</td> </tr></table>"
        )
        self.assertEqual(from_html(source), "A | B | <C>\n12 | | 34\n| | 5")

    def test_tables_for_layout_get_no_bars(self) -> None:
        for cells, text in (
            ("<td></td><td>Ann</td>", "Ann"),
            ("<td>Ann<br>Chair<br></td><td>Club</td>", "Ann\nChair\nClub"),
            ("<td>a</td><td><table><tr><td>b</td></tr></table></td>", "a\n\nb"),
        ):
            self.assertEqual(from_html(f"<table><tr>{cells}</tr></table>"), text)

    def test_text_of_broken_tables_stays(self) -> None:
        self.assertEqual(from_html("<tr>a<td>b<td>c<tr><td>d").split(), list("ab|cd"))

    @given(st.text(alphabet="ab <>&\n"))
    def test_text_survives_as_html(self, text: str) -> None:
        """Converting text to HTML and back changes only spaces at the beginning and end of lines."""

        def stripped(text: str) -> list[str]:
            return [line.strip() for line in text.rstrip().split("\n")]

        self.assertEqual(stripped(from_html(to_html(text))), stripped(text))
