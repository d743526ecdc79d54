"""What users are told before they edit a Word file, and which files are refused."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.previews.office import COMPOUND_FILE
from penncloud.services.word import protocol
from penncloud.services.word.protocol import Comment
from penncloud.services.word.word_files import CannotOpen
from tests.services.word.documents import (
    CHART,
    ITEMS,
    NAMESPACES,
    SCHEMAS,
    comment,
    document,
    inspect,
    pack,
    paragraph,
    parts_of,
    relationships,
    run,
)

_TEXT = paragraph("Text")
_MAIN = "word/document.xml"


def _notices(content):
    return {each.kind: each.number for each in inspect(content).notices}


def _commented(number, *pieces):
    start, end = (f'<w:commentRange{each} w:id="{number}"/>' for each in ("Start", "End"))
    return (start, *pieces, end)


class NoticeTests(SynchronousTestCase):
    def test_a_plain_document_and_an_empty_file_have_none(self):
        for content in (document(_TEXT), b""):
            self.assertEqual(inspect(content), ([], "", False, []))

    def test_what_the_editor_cannot_show_is_counted(self):
        bound = "<w:sdt><w:sdtPr><w:dataBinding/></w:sdtPr></w:sdt>"
        hidden = "<w:r><w:rPr><w:vanish/></w:rPr><w:t>Answer</w:t></w:r>"
        content = document(paragraph(*ITEMS.values(), hidden), header=paragraph(bound, CHART))
        once = ("tracked_change", "comment", "equation", "object", "bound_field", "hidden_text")
        self.assertEqual(_notices(content), dict.fromkeys(once, 1) | {"chart": 2})

    def test_a_table_of_contents_is_told_from_other_fields(self):
        fields = (f"<w:r><w:instrText> {each} </w:instrText></w:r>" for each in ("TOC", "PAGE"))
        self.assertEqual(_notices(document(paragraph(*fields))), {"contents": 1})

    def test_a_copy_for_older_programs_is_not_counted(self):
        both = f"<x:AlternateContent><x:Choice>{CHART}</x:Choice><x:Fallback>{CHART}</x:Fallback>"
        self.assertEqual(
            _notices(document(paragraph(f"{both}</x:AlternateContent>"))), {"chart": 1}
        )


class ReadOnlyTests(SynchronousTestCase):
    def assert_restricted(self, content, words, can_override):
        inspection = inspect(content)
        self.assertIn(words, inspection.read_only_reason)
        self.assertEqual(inspection.can_override, can_override)

    def test_track_changes_and_a_recommendation_can_be_overridden(self):
        for setting, words in (
            ("<w:trackRevisions/>", "Track Changes"),
            ('<w:writeProtection w:recommended="1"/>', "recommends"),
        ):
            self.assert_restricted(document(_TEXT, settings=setting), words, can_override=True)

    def test_emoji_that_are_not_shown_are_counted_and_can_be_overridden(self):
        content = document(paragraph("Hello", '<w:r><x:symEx x:char="1F60A"/></w:r>'))
        self.assert_restricted(content, "emoji", can_override=True)
        self.assertEqual([(x.kind, x.number) for x in inspect(content).notices], [("emoji", 1)])

    def test_a_final_document_can_be_overridden(self):
        links = relationships(**{"officeDocument": _MAIN, "custom-properties": "custom.xml"})
        final = '<all><property name="_MarkAsFinal"><bool>true</bool></property></all>'
        content = pack(parts_of(_TEXT) | {"_rels/.rels": links, "custom.xml": final})
        self.assert_restricted(content, "final", can_override=True)

    def test_protection_cannot_be_overridden_even_with_track_changes(self):
        for setting in (
            '<w:documentProtection w:edit="trackedChanges" w:enforcement="1"/>',
            '<w:writeProtection w:hashValue="abc"/>',
        ):
            content = document(_TEXT, settings=f"<w:trackRevisions/>{setting}")
            self.assert_restricted(content, "restricted", can_override=False)

    def test_a_signature_cannot_be_overridden(self):
        links = relationships(officeDocument=_MAIN, origin="origin.sigs")
        content = pack(parts_of(_TEXT) | {"_rels/.rels": links, "origin.sigs": ""})
        self.assert_restricted(content, "signed", can_override=False)

    def test_the_strict_format_cannot_be_overridden(self):
        parts = parts_of(_TEXT)
        parts["_rels/.rels"] = parts["_rels/.rels"].replace(
            f"{SCHEMAS}/officeDocument/2006", "http://purl.oclc.org/ooxml/officeDocument"
        )
        self.assert_restricted(pack(parts), "Strict", can_override=False)

    def test_text_that_the_editor_would_not_show_cannot_be_overridden(self):
        ruby = f"<w:r><w:ruby><w:rubyBase>{run('Base')}</w:rubyBase></w:ruby></w:r>"
        for content in (
            document(f"<w:tbl><w:tr>header1<w:tc>{_TEXT}</w:tc></w:tr></w:tbl>"),
            document(f"<w:tbl><w:p/><w:tr><w:tc>{_TEXT}</w:tc></w:tr></w:tbl>"),
            document(paragraph(ruby), settings="<w:trackRevisions/>"),
            document(_TEXT, run("Loose")),
            document(_TEXT, footnotes=f"<w:footnote>{paragraph(ruby)}</w:footnote>"),
            document("<w:tbl><w:tr><w:tc>" * 17 + _TEXT + "</w:tc></w:tr></w:tbl>" * 17),
        ):
            self.assert_restricted(content, "cannot be shown", can_override=False)

    def test_text_in_controls_links_and_indented_xml_does_not_restrict(self):
        def control(content):
            return f"<w:sdt><w:sdtPr/><w:sdtContent>{content}</w:sdtContent></w:sdt>"

        link = f"<w:hyperlink>{control(run('Link'))}</w:hyperlink>"
        row = f"<w:tr>\n {control(f'<w:tc>{paragraph(link)}</w:tc>')}\n</w:tr>"
        content = document(control(f"<w:tbl>{control(row)}</w:tbl>"))
        self.assertEqual(inspect(content).read_only_reason, "")

    def test_settings_that_are_turned_off_do_not_restrict(self):
        for setting in (
            '<w:trackRevisions w:val="false"/>',
            '<w:documentProtection w:edit="readOnly" w:enforcement="0"/>',
            '<w:documentProtection w:formatting="1" w:enforcement="1"/>',
        ):
            self.assertEqual(inspect(document(_TEXT, settings=setting)).read_only_reason, "")


class CommentTests(SynchronousTestCase):
    def test_threads_are_in_the_order_of_their_passages(self):
        body = paragraph("A ", *_commented(3, "first ", *_commented(1, "second")), " end")
        comments = (
            comment(1, "Why?", 'w:author="Ann" w:date="2026-07-01T09:30:00Z"'),
            comment(2, "&lt;b&gt;Because", 'w:author="Bob" w:date="yesterday"'),
            comment(3, "Good"),
        )
        states = '<x:commentEx x:paraId="P1" x:done="1"/><x:commentEx x:paraId="P2" x:paraIdParent="P1"/>'
        content = document(body, comments="".join(comments), commentsExtended=states)
        reply = Comment("Bob", "", "<b>Because")
        self.assertEqual(
            inspect(content).comments,
            [
                Comment("Ann", "", "Good", "first second"),
                Comment("Ann", "2026-07-01T09:30:00", "Why?", "second", True, [reply]),
            ],
        )

    def test_a_reply_to_itself_or_to_a_missing_comment_is_shown(self):
        for parent in ("P1", "P9"):
            state = f'<x:commentEx x:paraId="P1" x:paraIdParent="{parent}"/>'
            content = document(_TEXT, comments=comment(1, "Why?"), commentsExtended=state)
            self.assertEqual(inspect(content).comments, [Comment("Ann", "", "Why?")])

    def test_the_number_and_the_length_of_comments_are_bounded(self):
        long = "x" * (protocol.MAX_COMMENT_CHARS + 1)
        others = "".join(comment(each + 2, "More") for each in range(protocol.MAX_COMMENTS))
        content = document(
            paragraph(*_commented(1, long)),
            comments=comment(1, long, f'w:author="{long}"') + others,
        )
        inspection = inspect(content)
        self.assertEqual(len(inspection.comments), protocol.MAX_COMMENTS)
        self.assertEqual(inspection.comments[0].text, long[:-2] + "…")
        self.assertEqual(inspection.comments[0].passage, long[: protocol.MAX_LABEL_CHARS])
        self.assertIn("Only the first 1,000", inspection.notices[0].sentence)


class PackageTests(SynchronousTestCase):
    def assert_refused(self, content, words):
        with self.assertRaisesRegex(CannotOpen, words):
            inspect(content)

    def test_other_programs_spell_packages_differently(self):
        parts = parts_of(paragraph(CHART))
        renamed = {name.replace("document.", "document2."): each for name, each in parts.items()}
        for variant in (
            {name.replace("/", "\\"): each for name, each in parts.items()},
            {name.upper(): each for name, each in parts.items()},
            renamed | {"_rels/.rels": relationships(officeDocument="/word/document2.xml")},
            parts | {_MAIN: parts[_MAIN].encode("utf-16"), "word/": ""},
            parts | {_MAIN: parts[_MAIN].encode("utf-8-sig")},
        ):
            self.assertEqual(_notices(pack(variant)), {"chart": 1})

    def test_other_files_are_refused_with_the_reason(self):
        whole = document(_TEXT)
        for content, words in (
            (COMPOUND_FILE + "EncryptedPackage".encode("utf-16-le"), "password"),
            (COMPOUND_FILE, "older format"),
            (b"{\\rtf1 Text}", "older format"),
            (b"<html>", "not a Word"),
            (pack({"content.xml": "<a/>"}), "not a Word"),
            (pack(parts_of(_TEXT) | {_MAIN: "<workbook/>"}), "not a Word"),
            (pack(parts_of(_TEXT) | {_MAIN: "<document/>"}), "damaged"),
            (pack(parts_of(_TEXT) | {_MAIN.upper(): parts_of("")[_MAIN]}), "damaged"),
            (whole[:-30], "damaged"),
            (whole[:45] + b"??" + whole[47:], "damaged"),  # within the picture
        ):
            self.assert_refused(content, words)

    def test_a_document_type_is_refused(self):
        xml = f'<!DOCTYPE a [<!ENTITY b "c">]><w:document {NAMESPACES}><w:body/></w:document>'
        for encoding in ("utf-8", "utf-16"):
            self.assert_refused(pack(parts_of("") | {_MAIN: xml.encode(encoding)}), "damaged")

    def test_nesting_is_limited(self):
        def nested(depth):
            return document("<w:tbl>" * (depth - 2) + "</w:tbl>" * (depth - 2))

        self.assertEqual(_notices(nested(protocol.MAX_DEPTH)), {})
        self.assert_refused(nested(protocol.MAX_DEPTH + 1), "nested too deeply")

    def test_the_size_is_limited(self):
        self.assert_refused(bytes(protocol.MAX_FILE_BYTES + 1), "the limit is 25 MB")

    def test_the_parts_and_the_xml_are_limited(self):
        parts = {str(each): "" for each in range(protocol.MAX_PARTS)}
        self.assert_refused(pack(parts_of(_TEXT) | parts), "unpacked")
        self.assert_refused(document(" " * protocol.MAX_XML_BYTES), "unpacked")

    def test_the_unpacked_size_is_refused_before_anything_is_unpacked(self):
        content = bytearray(document(_TEXT))
        size_at = content.index(b"PK\x01\x02") + 24  # in the first entry of the directory
        content[size_at : size_at + 4] = protocol.MAX_UNPACKED_BYTES.to_bytes(4, "little")
        self.assert_refused(bytes(content), "unpacked")
