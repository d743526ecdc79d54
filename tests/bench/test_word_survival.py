"""The judges of `bench.word_survival` find damage, and accept the edit itself."""

from twisted.trial.unittest import SynchronousTestCase

from bench.word_survival.libreoffice_text import find_problem
from bench.word_survival.shown_text import missing_paragraphs
from bench.word_survival.xml_diff import Document, Edit, judge
from tests.services.word.documents import BOOKMARK, FOOTNOTE, document, paragraph

_BOLD = "<w:r><w:rPr><w:b/></w:rPr><w:t>bold</w:t></w:r>"
_CENTERED = '<w:pPr><w:jc w:val="center"/></w:pPr>'
_LAST = paragraph(_CENTERED, "Last ", BOOKMARK, _BOLD, FOOTNOTE)
_OLD = (paragraph("One two"), paragraph("Three"), _LAST)
_TYPING = Edit("type", inserted="Qz")
_DELETION = Edit("delete", selected="two\nThree", growth={"p": -1})


def _judge(edit, *paragraphs, **parts):
    return judge(Document(document(*_OLD)), Document(document(*paragraphs, **parts)), edit)


class JudgeTests(SynchronousTestCase):
    def test_an_edit_alone_is_accepted(self):
        self.assertEqual(_judge(_TYPING, paragraph("One", "Qz", " two"), *_OLD[1:]), (True, []))
        self.assertEqual(_judge(_DELETION, paragraph("One "), _LAST), (True, []))

    def test_an_ignored_edit_has_not_happened(self):
        for edit in (_TYPING, _DELETION, Edit("list", formats=True)):
            self.assertEqual(_judge(edit, *_OLD), (False, []))

    def test_an_edit_that_arrives_in_part_is_damage(self):
        self.assertTrue(_judge(_TYPING, paragraph("OneQ two"), *_OLD[1:]).problems)

    def test_damage_beside_an_edit_is_found(self):
        for edit, edited in (
            (_TYPING, (paragraph("OneQz two"), _OLD[1])),
            (_DELETION, (paragraph("One "),)),
        ):
            for piece in ("Last ", BOOKMARK, FOOTNOTE, _CENTERED, "<w:b/>"):
                verdict = _judge(edit, *edited, _LAST.replace(piece, ""))
                self.assertTrue(verdict.problems, (edit.name, piece))
            for parts in ({"footnotes": ""}, {"image": b"other"}, {"endnotes": None}):
                self.assertTrue(_judge(edit, *edited, _LAST, **parts).problems, (edit.name, parts))

    def test_a_column_can_be_emptied_but_not_the_cells_between(self):
        def table(*texts):
            cells = [f"<w:tc>{paragraph(each)}</w:tc>" for each in texts]
            rows = (f"<w:tr>{''.join(each)}</w:tr>" for each in (cells[:2], cells[2:]))
            return Document(document(f"<w:tbl>{''.join(rows)}</w:tbl>"))

        old, edit = table("Ann", "red", "Fred", "blue"), Edit("delete", selected="red\nblue")
        self.assertEqual(judge(old, table("Ann", "", "Fred", ""), edit).problems, [])
        self.assertTrue(judge(old, table("Ann", "", "Fre", ""), edit).problems)

    def test_a_paragraph_that_is_on_no_page_is_found(self):
        old = Document(document(*_OLD))
        self.assertEqual(missing_paragraphs(old, "One two Three Last bold1"), [])
        self.assertEqual(missing_paragraphs(old, "One two Last bold1"), ["three"])

    def test_libreoffice_has_to_show_the_edits_and_nothing_else(self):
        self.assertEqual(find_problem("onetwo", "oneQzi", 1, "two"), "")
        self.assertEqual(find_problem("one", "oQzQzäine", 2, ""), "")
        for new in ("one", "onQzi", "oneQzix", None):
            self.assertTrue(find_problem("onetwo", new, 1, "two"), new)
