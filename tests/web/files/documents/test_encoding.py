"""The editors of texts and of CSV files read a file in the encoding that a user has chosen."""

import json

from tests.web.files.documents.sheet_case import SheetCase

TEXT = "Jürgen;Köln\n"


class ChoiceTests(SheetCase):
    def choose(self, codec, *, is_text, user="bob"):
        body = json.dumps({"encoding": codec, "is_text": is_text})
        return self.request(user, f"POST /file/document/{self.document_id}/encoding {body}").status

    def values(self, query=""):
        return self.cells("GET", query).json["values"]

    def page(self):
        return self.request("ann", "GET /files/Lab/a.csv?open=1", accept="text/html")

    def test_a_text_is_read_again_for_everybody_and_saved_in_its_encoding(self):
        file = self.put(TEXT.encode("mac-roman"), "b.txt")
        self.document_id = self.open_page(f"ann/{file.id}")
        ann = self.editor("ann")
        self.assertNotEqual(ann.text, TEXT)
        self.assertEqual(self.choose("mac-roman", is_text=True), 200)
        self.settle()
        self.assertEqual((ann.text, self.entry("b.txt").etag), (TEXT, file.etag))
        ann.type("Süd")
        self.settle()
        self.assertEqual(self.content(self.entry("b.txt")), f"{TEXT}Süd".encode("mac-roman"))

    def test_a_table_keeps_the_choice_through_edits_and_outside_changes(self):
        self.put(TEXT.encode("mac-roman"))
        self.assertEqual(self.values("encoding=macintosh"), [["Jürgen", "Köln"]])
        self.assertNotEqual(self.values(), [["Jürgen", "Köln"]])
        self.choose("mac-roman", is_text=False)
        self.cells("PUT", "range=B1", [["Süd"]])
        self.assertEqual(self.content(), "Jürgen;Süd\n".encode("mac-roman"))
        self.put(self.content() + b"a;b\n")
        self.assertEqual(self.values(), [["Jürgen", "Süd"], ["a", "b"]])
        self.put(TEXT.encode("cp1252"))
        self.assertEqual(self.values(), [["Jürgen", "Köln"]])

    def test_a_script_writes_in_the_encoding_that_it_names(self):
        self.put(TEXT.encode("mac-roman"))
        self.cells("POST", "encoding=mac-roman", [["Süd"]])
        self.assertEqual(self.content(), f"{TEXT}Süd;\n".encode("mac-roman"))

    def test_a_choice_in_the_text_editor_holds_for_the_table(self):
        self.put(TEXT.encode("mac-roman"))
        self.open_page(f"ann/{self.file.id}")
        self.choose("mac-roman", is_text=True)
        self.assertEqual(self.values(), [["Jürgen", "Köln"]])

    def test_unicode_and_unknown_encodings_change_nothing(self):
        self.put(TEXT.encode())
        statuses = [self.choose(each, is_text=False) for each in ("cp850", "rot13")]
        self.assertEqual((statuses, self.values()), ([200, 400], [["Jürgen", "Köln"]]))
        self.assertNotIn('id="encoding"', self.page().text)

    def test_the_page_asks_until_somebody_has_edited_the_file(self):
        self.put(TEXT.encode("cp1252"))
        self.assertRegex(self.page().text, "(?s)data-asks.*Windows-1252: Jürgen Köln")
        self.cells("PUT", "range=B1", [["Süd"]])
        self.assertNotIn("data-asks", self.page().text)
        self.assertIn("This file is read as Windows-1252", self.page().text)
