"""One Word file with a letter for each row. LibreOffice is the oracle for its pages."""

import shutil
import subprocess
from pathlib import Path

import pypdfium2
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.word.package import Package
from tests.services.word.documents import BOOKMARK, FOOTNOTE, ITEMS, document, paragraph
from tests.services.word.letters import ROWS, letters, texts
from tests.tiers import second_tier

PHASE = "servers"
_SOURCE = """<html><body><div title="header"><p>To {{name}}, page <sdfield type="PAGE" subtype="RANDOM"
format="PAGE">1</sdfield></p></div><p>Dear {<b>{Na</b>me}},</p><ol><li>One</li><li>Two</li></ol>
<table><tr><td>{{ street }}</td></tr></table><p>Yours</p></body></html>"""


class LetterTests(SynchronousTestCase):
    def test_each_row_is_a_section_whose_values_stay_text(self):
        body = paragraph("Dear {", BOOKMARK, "{na", "ME}} at {{", "Street}}")
        response, file = letters(document(body))
        self.assertEqual(response.fields, ["Street", "naME"])
        self.assertEqual(
            texts(file),
            ["Dear Ann & <Co> at 1 Elm StTown", "Dear {{Street}} at 2 Oak St", "Dear Çy at "],
        )
        tags = [each.tag for each in Package(file).tree("word/document.xml").iter()]
        self.assertEqual([tags.count(x) for x in ("sectPr", "br", "bookmarkStart")], [3, 1, 0])

    def test_text_boxes_are_filled_and_drawings_get_their_own_ids(self):
        box = ITEMS["shape"].replace("Boxed", "{{Name}}")
        drawing = '<w:r><w:drawing><x:docPr id="1"/></w:drawing></w:r>'
        _, file = letters(document(paragraph("{{Str", box, "eet}}", drawing, drawing)))
        self.assertEqual(texts(file)[:2], ["1 Elm StTownAnn & <Co>", "Ann & <Co>"])
        ids = {each.get("id") for each in Package(file).tree("word/document.xml").iter("docPr")}
        self.assertEqual(len(ids), 6)

    def test_each_letter_gets_its_own_header(self):
        section = '<w:sectPr><w:headerReference r:id="header"/></w:sectPr>'
        _, file = letters(document(paragraph("Hi"), section, header=paragraph("{{Name}}")))
        package = Package(file)
        ids = [
            "".join(each.attrib.values())
            for each in package.tree(package.main).iter("headerReference")
        ]
        headers = [texts(file, package.relationships(package.main)[each].part) for each in ids]
        self.assertEqual(headers, [[name] for name, _ in ROWS])

    def test_what_cannot_be_repeated_is_reported(self):
        self.assertTrue(letters(document(paragraph("{{Name}}", FOOTNOTE)))[0].has_notes)
        self.assertEqual(letters(document(paragraph("{{Name}")))[0].broken, "{{Name}")
        self.assertEqual(letters(b"text")[0].problem, "not_word")

    @second_tier
    def test_libreoffice_prints_one_page_for_each_row(self):
        if not shutil.which("soffice"):
            self.skipTest("LibreOffice is not installed")
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()

        def convert(name, target, *options):
            profile = f"-env:UserInstallation={(directory / 'profile').as_uri()}"
            command = ["soffice", profile, "--headless", *options, "--convert-to", target, name]
            subprocess.run(command, cwd=directory, check=True, capture_output=True, timeout=300)

        (directory / "letter.html").write_text(_SOURCE)
        convert("letter.html", "docx:MS Word 2007 XML", "--infilter=HTML (StarWriter)")
        (directory / "all.docx").write_bytes(letters((directory / "letter.docx").read_bytes())[1])
        convert("all.docx", "pdf")
        with pypdfium2.PdfDocument(directory / "all.pdf") as pdf:
            pages = [" ".join(each.get_textpage().get_text_range().split()) for each in pdf]
        streets = ("1 Elm St Town ", "2 Oak St ", "")
        self.assertEqual(
            pages,
            [
                f"To {name}, page 1 Dear {name}, 1. One 2. Two {street}Yours"
                for (name, _), street in zip(ROWS, streets, strict=True)
            ],
        )
