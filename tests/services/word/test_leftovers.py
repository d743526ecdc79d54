"""What was deleted from a document is in no part of the stored file."""

from io import BytesIO
from zipfile import ZipFile

from twisted.trial.unittest import SynchronousTestCase

from tests.services.word.documents import (
    ITEMS,
    NAMESPACES,
    PICTURE,
    SCHEMAS,
    clean,
    comment,
    document,
    lost,
    pack,
    paragraph,
    parts_of,
    relationships,
)

_SECRETS = {
    "image": b"Secret",
    "oleObject": b"Secret",
    "chart": "Secret",
    "header": paragraph("Secret"),
    "footnotes": f'<w:footnote w:id="1">{paragraph("Secret")}</w:footnote>',
    "endnotes": f'<w:endnote w:id="1">{paragraph("Secret")}</w:endnote>',
    "comments": comment(1, "Secret"),
}


def _text_of(content):
    archive = ZipFile(BytesIO(content))
    return b" ".join(name.encode() + archive.read(name) for name in archive.namelist())


class LeftoverTests(SynchronousTestCase):
    def test_a_file_in_which_everything_is_used_keeps_its_bytes(self):
        content = document(paragraph(*ITEMS.values()))
        self.assertEqual(clean(content), content)

    def test_what_the_document_does_not_name_is_removed(self):
        parts = parts_of(paragraph("Stays"), **_SECRETS)
        link = f'Id="url" Type="{SCHEMAS}/hyperlink" Target="mailto:Secret" TargetMode="External"'
        listing = "word/_rels/document.xml.rels"
        parts[listing] = parts[listing].replace("</", f"<Relationship {link}/></")
        parts["_rels/.rels"] = relationships(officeDocument="word/document.xml", thumbnail="a.jpeg")
        parts["word/_rels/chart.xml.rels"] = relationships(package="data.xlsx")
        parts["[Content_Types].xml"] = '<Types><Override PartName="/word/chart.xml"/></Types>'
        parts |= dict.fromkeys(("a.jpeg", "word/data.xlsx", "word/media/unlinked.png"), "Secret")
        cleaned = clean(pack(parts))
        self.assertNotIn(b"Secret", _text_of(cleaned))
        self.assertNotIn(b"chart", _text_of(cleaned))
        self.assertIn(b"Stays", _text_of(cleaned))
        # The tab goes on sending its leftovers.
        self.assertEqual(lost(cleaned, pack(parts), 0), {})

    def test_a_picture_goes_with_its_note_but_separators_stay(self):
        separator = '<w:footnote w:type="separator" w:id="0"/>'
        notes = f'{separator}<w:footnote w:id="1">{paragraph(PICTURE)}</w:footnote>'
        parts = parts_of(paragraph("Stays"), footnotes=notes, image=None)
        parts["word/_rels/footnotes.xml.rels"] = relationships(image="a.png")
        text = _text_of(clean(pack(parts | {"word/a.png": "Secret"})))
        self.assertNotIn(b"Secret", text)
        self.assertIn(f"<w:footnotes {NAMESPACES}>{separator}</w:footnotes>".encode(), text)

    def test_a_part_in_utf_16_stays_well_formed(self):
        parts = parts_of(paragraph("Stays"))
        parts["word/footnotes.xml"] = parts["word/footnotes.xml"].encode("utf-16")
        notes = ZipFile(BytesIO(clean(pack(parts)))).read("word/footnotes.xml")
        self.assertEqual(notes.decode("utf-16"), f"<w:footnotes {NAMESPACES}></w:footnotes>")

    def test_replies_stay_as_long_as_their_comment(self):
        threads = {
            "comments": comment(1, "Question") + comment(2, "Reply"),
            "commentsExtended": '<x:commentEx x:paraId="P2" x:paraIdParent="P1"/>',
        }
        self.assertIn(b"Reply", _text_of(clean(document(paragraph(ITEMS["comment"]), **threads))))
        self.assertNotIn(b"P2", _text_of(clean(document(paragraph("Stays"), **threads))))

    def test_the_drawing_of_a_diagram_stays(self):
        diagram = '<w:r><w:drawing><x:relIds r:dm="diagramData"/></w:drawing></w:r>'
        parts = {"diagramData": '<x:ext relId="diagramDrawing"/>', "diagramDrawing": "Shapes"}
        self.assertIn(b"Shapes", _text_of(clean(document(paragraph(diagram), **parts))))
