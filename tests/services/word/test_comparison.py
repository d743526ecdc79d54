"""The check of a save. The oracle of the generated cases is the edit that made them."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.word.word_files import CannotOpen
from tests.services.word.documents import (
    BOOKMARK,
    CHART,
    COMMENT,
    FOOTNOTE,
    ITEMS,
    PICTURE,
    comment,
    compare,
    document,
    lost,
    pack,
    paragraph,
    parts_of,
    run,
    tracked,
)

_FIRST, _TYPED = paragraph("First"), paragraph("First typed")
_SETTINGS = settings(max_examples=60, derandomize=True, deadline=None, database=None)
_PIECES = st.sampled_from(["the ", "cat ", "sat. ", "文字", "¶", "¶", *ITEMS.values()])


def _document_of(pieces):
    paragraphs = [[]]
    for piece in pieces:
        if piece == "¶":
            paragraphs.append([])
        else:
            paragraphs[-1].append(piece)
    return document(*(paragraph(*each) for each in paragraphs), comments=comment(1, "Why?"))


class ItemTests(SynchronousTestCase):
    def test_an_item_that_vanishes_in_another_paragraph_is_lost(self):
        for kind, item in ITEMS.items():
            old = document(_FIRST, paragraph("One ", item, "two"))
            self.assertEqual(lost(old, document(_TYPED, paragraph("One two"))), {kind: 1})

    def test_an_item_in_deleted_text_is_not_lost(self):
        for kind, item in ITEMS.items():
            old = document(paragraph("One two ", item, "three four"))
            self.assertEqual(lost(old, document(paragraph("One four"))), {}, kind)

    def test_a_deletion_can_end_with_an_item_in_another_paragraph(self):
        old = document(paragraph("One two"), paragraph(CHART))
        self.assertEqual(lost(old, document(paragraph("One "))), {})

    def test_typing_beside_an_item_does_not_excuse_its_loss(self):
        old = document(paragraph("One", FOOTNOTE, " two"))
        for text in ("Ones two", "One more two", "Once two"):
            self.assertEqual(lost(old, document(paragraph(text))), {"footnote": 1}, text)

    def test_a_deletion_elsewhere_in_the_paragraph_does_not_excuse_a_loss(self):
        old = document(paragraph("One two three ", BOOKMARK, "four"))
        self.assertEqual(lost(old, document(paragraph("two three four"))), {"bookmark": 1})

    def test_splitting_and_joining_paragraphs_do_not_excuse_a_loss(self):
        joined, split = [paragraph("One two")], [paragraph("One "), paragraph("two")]
        old = document(paragraph("One ", BOOKMARK, "two"))
        self.assertEqual(lost(old, document(*split)), {"bookmark": 1})
        old = document(paragraph("One "), paragraph(BOOKMARK, "two"))
        self.assertEqual(lost(old, document(*joined)), {"bookmark": 1})

    def test_moved_text_has_to_keep_its_items(self):
        text = "A sentence that is long enough to be recognized"
        others = [paragraph(each) for each in ("One", "Two", "Three")]
        old = document(paragraph(text, FOOTNOTE), *others)
        self.assertEqual(lost(old, document(*others, paragraph(text, FOOTNOTE))), {})
        self.assertEqual(lost(old, document(*others, paragraph(text))), {"footnote": 1})

    def test_a_picture_can_be_deleted_alone(self):
        old = document(_FIRST, paragraph(PICTURE))
        self.assertEqual(lost(old, document(_FIRST, paragraph(), image=None)), {})
        self.assertEqual(lost(old, document(_TYPED, image=None)), {})

    def test_a_picture_that_vanishes_while_text_is_formatted_is_lost(self):
        bold = paragraph("<w:r><w:rPr><w:b/></w:rPr><w:t>First</w:t></w:r>")
        old = document(_FIRST, paragraph(PICTURE))
        self.assertEqual(lost(old, document(bold, paragraph())), {"picture": 1})

    def test_a_chart_in_a_paragraph_that_looks_empty_is_lost(self):
        self.assertEqual(lost(document(_FIRST, paragraph(CHART)), document(_FIRST)), {"chart": 1})

    def test_an_item_is_lost_if_only_its_mark_remains(self):
        body = paragraph("One", PICTURE, FOOTNOTE, COMMENT)
        for kind, contents in (
            ("picture", {"image": None}),
            ("picture", {"image": b"another"}),
            ("footnote", {"footnotes": ""}),
            ("comment", {"comments": ""}),
            ("comment", {"comments": comment(1, "")}),
        ):
            new = document(_TYPED, body, **contents)
            self.assertEqual(lost(document(_FIRST, body), new), {kind: 1}, contents)

    def test_items_in_headers_and_text_boxes_are_compared(self):
        def with_pieces(*pieces):
            inner = paragraph("Text", *pieces)
            box = f"<w:r><w:pict><w:txbxContent>{inner}</w:txbxContent></w:pict></w:r>"
            return document(paragraph(box), header=inner)

        self.assertEqual(lost(with_pieces(BOOKMARK), with_pieces()), {"bookmark": 2})

    def test_a_header_that_is_no_longer_used_is_lost(self):
        section = '<w:sectPr><w:headerReference r:id="header"/></w:sectPr>'
        old = document(_FIRST, section, header=paragraph("Top"))
        self.assertEqual(lost(old, document(_TYPED, header=paragraph("Top"))), {"header": 1})

    def test_the_last_position_of_the_cursor_is_no_bookmark(self):
        old = document(paragraph("First", BOOKMARK.replace("Results", "_GoBack")))
        self.assertEqual(lost(old, document(_TYPED)), {})

    def test_a_loss_has_a_sentence(self):
        old = document(_FIRST, paragraph(BOOKMARK, COMMENT))
        found = [x.sentence for x in compare(old, document(_TYPED, paragraph()))]
        self.assertEqual(found, ["1 comment is missing.", "1 bookmark is missing."])

    @_SETTINGS
    @given(st.lists(_PIECES), st.lists(_PIECES), st.lists(_PIECES))
    def test_an_insertion_loses_nothing(self, before, inserted, after):
        old, new = _document_of(before + after), _document_of(before + inserted + after)
        # As the tab counts the three letters of each tracked change that is pasted.
        restored = 3 * inserted.count(ITEMS["tracked_change"])
        self.assertEqual(lost(old, new, restored=restored), {})

    @_SETTINGS
    @given(st.lists(_PIECES), st.lists(_PIECES), st.lists(_PIECES))
    def test_a_deletion_from_word_to_word_loses_nothing(self, before, deleted, after):
        before, after = [*before, "Kept "], ["too ", *after]
        old = _document_of([*before, "from ", *deleted, "to ", *after])
        self.assertEqual(lost(old, _document_of(before + after)), {})

    @_SETTINGS
    @given(st.lists(_PIECES), st.sampled_from(sorted(ITEMS)), st.lists(_PIECES))
    def test_an_item_that_vanishes_during_typing_is_found(self, before, kind, after):
        old = _document_of(["Title", "¶", *before, ITEMS[kind], *after])
        new = _document_of(["Title typed", "¶", *before, *after])
        self.assertEqual(lost(old, new), {kind: 1})


class PackageTests(SynchronousTestCase):
    def test_a_part_that_is_gone_unlinked_or_changed_is_lost(self):
        old = document(_FIRST, font=b"glyphs")
        unlinked = pack(parts_of(_TYPED) | {"word/font.bin": b"glyphs"})
        for new in (document(_TYPED), unlinked, document(_TYPED, font=b"")):
            self.assertEqual(lost(old, new), {"part": 1})

    def test_a_part_without_items_is_lost_if_a_relationship_still_needs_it(self):
        parts = parts_of(_TYPED)
        del parts["word/footnotes.xml"]
        self.assertEqual(lost(document(_FIRST), pack(parts)), {"part": 1})

    def test_a_new_part_that_was_not_written_is_lost(self):
        parts = parts_of(_TYPED, numbering="")
        del parts["word/numbering.xml"]
        self.assertEqual(lost(document(_FIRST), pack(parts)), {"part": 1})

    def test_styles_and_lists_are_compared(self):
        old = document(_FIRST, styles='<w:style w:styleId="A"/>', numbering='<w:num w:numId="1"/>')
        self.assertEqual(lost(old, document(_TYPED, styles="", numbering="")), {"style": 2})

    def test_a_changed_style_is_reported_but_not_another_order_of_its_properties(self):
        def styled(text, properties):
            style = f'<w:style w:styleId="A"><w:pPr>{properties}</w:pPr></w:style>'
            return document(text, styles=style)

        old = styled(_FIRST, '<w:ind w:left="720"/><w:keepNext/>')
        self.assertEqual(lost(old, styled(_TYPED, '<w:keepNext/><w:ind w:left="720"/>')), {})
        spaced = '<w:ind w:left="720"/><w:keepNext/><w:contextualSpacing/>'
        self.assertEqual(lost(old, styled(_TYPED, spaced)), {"style": 1})

    def test_replaced_text_of_a_control_that_is_linked_to_data_is_reported(self):
        def control(text, binding="<w:dataBinding/>"):
            properties = f'<w:sdtPr><w:id w:val="7"/>{binding}</w:sdtPr>'
            return f"<w:sdt>{properties}<w:sdtContent>{paragraph(text)}</w:sdtContent></w:sdt>"

        old = document(_FIRST, control("Acme"))
        self.assertEqual(lost(old, document(_TYPED, control(""))), {"control": 1})
        self.assertEqual(lost(old, document(_TYPED, control("Acme"))), {})
        self.assertEqual(lost(document(control("Acme", "")), document(control("Apex", ""))), {})

    def test_an_erased_prompt_is_reported_although_its_control_has_no_id(self):
        def control(text):
            properties = '<w:sdtPr><w:dataBinding w:xpath="/address"/></w:sdtPr>'
            return f"<w:sdt>{properties}<w:sdtContent>{paragraph(text)}</w:sdtContent></w:sdt>"

        old = document(control("[Address]"), control("[Street]"))
        self.assertEqual(lost(old, document(control(""), control(""))), {"control": 2})
        self.assertEqual(lost(old, document(control("[Street]"))), {})

    def test_what_is_added_to_a_tracked_change_is_reported(self):
        for kind in ("ins", "moveTo"):
            old = document(paragraph("Pay", tracked("in 30 days", kind=kind), PICTURE))
            for pieces, count in (
                (("Pay", tracked("in 130 days", kind=kind), PICTURE), 1),
                (("Pay", tracked("in 60 days", kind=kind), PICTURE), 1),
                ((tracked("Payin 30 days", kind=kind), PICTURE), 3),
                (("Pay", tracked("in 30 days", PICTURE, kind=kind)), 1),
            ):
                self.assertEqual(lost(old, document(paragraph(*pieces))), {"authorship": count})

    def test_text_that_moves_to_another_author_is_reported(self):
        old = document(paragraph(tracked("one two"), tracked("six", author="Bob")))
        new = document(paragraph(tracked("one "), tracked("twosix", author="Bob")))
        self.assertEqual(lost(old, new), {"authorship": 3})

    def test_a_tracked_insertion_can_be_split_shortened_and_restored(self):
        old = document(paragraph(tracked("in 30 days")))
        split = document(paragraph(tracked("in "), "1", tracked("30")), paragraph(tracked(" days")))
        shortened = document(paragraph(tracked("in days")))
        self.assertEqual(lost(old, split), {})
        self.assertEqual(lost(old, shortened), {})
        self.assertEqual(lost(shortened, old, restored=3), {})
        self.assertEqual(lost(shortened, old, restored=2), {"authorship": 1})

    def test_a_save_with_malformed_xml_is_refused(self):
        for contents in ({"theme": "<w:open>"}, {"footnotes": run("\x01")}):
            with self.assertRaisesRegex(CannotOpen, "damaged"):
                compare(document(_FIRST, theme=""), document(_TYPED, **contents))

    def test_an_unused_part_that_was_malformed_before_does_not_prevent_saving(self):
        old = document(_FIRST, theme="<w:open>")
        self.assertEqual(lost(old, document(_TYPED, theme="<w:open>")), {})

    def test_a_damaged_old_file_does_not_prevent_saving(self):
        self.assertEqual(lost(b"PK damaged", document(_TYPED)), {"unchecked": 1})

    def test_a_file_of_no_bytes_has_nothing_to_lose_and_cannot_be_saved(self):
        self.assertEqual(lost(b"", document(_TYPED)), {})
        for old in (b"", document(_FIRST)):
            with self.assertRaises(CannotOpen):
                compare(old, b"")


class TextTests(SynchronousTestCase):
    def test_text_is_lost_if_more_is_missing_than_the_tab_has_seen_deleted(self):
        old = document(paragraph("Pay 500 €"), paragraph("today"))
        new = document(paragraph("Pay €"), paragraph("today, please"))
        self.assertEqual([lost(old, new, each) for each in (0, 3)], [{"text": 3}, {}])

    def test_the_text_of_notes_counts(self):
        body = paragraph("One", FOOTNOTE)
        emptied = document(body, footnotes='<w:footnote w:id="1"><w:p/></w:footnote>')
        self.assertEqual(lost(document(body), emptied, 0), {"text": 5})

    def test_moved_text_and_updated_page_numbers_are_not_lost(self):
        field = ITEMS["field"]
        old = document(paragraph("One two"), paragraph("Page", field, "7"))
        new = document(paragraph("Page", field, "8"), paragraph("two"), paragraph("One"))
        self.assertEqual(lost(old, new, 0), {})
