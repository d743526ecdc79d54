"""The charset of an edited document after a change from outside."""

from tests.services.formats.sample_texts import RUSSIAN
from tests.web.files.documents.case import DocumentCase

START, TYPED = "Die Tür ist zu, bitte klingeln: ", "£5 £6 £7 ok\n"


class RereadingTests(DocumentCase):
    def setUp(self):
        super().setUp()
        self.put(START.encode("cp1252"))
        self.ann = self.editor("ann")
        self.settle()
        self.ann.type(TYPED)
        self.settle()

    def test_typed_letters_stay_although_they_mislead_the_guess(self):
        self.put(self.content() + b"1")
        self.settle()
        self.assertEqual(self.ann.text, f"{START}{TYPED}1")

    def test_a_converted_file_gets_its_new_charset(self):
        self.put(RUSSIAN.encode("cp1251"))
        self.settle()
        self.assertEqual(self.ann.text, RUSSIAN)
