"""The encodings among which the user of a file chooses."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.formats.readings import (
    CODECS,
    UnknownEncoding,
    charset_name,
    chosen_codec,
    readings_of,
)

CODE_PAGES = {
    "Jürgen Müller,Hélène Dupont": "cp1252 cp850 cp437 mac-roman",
    "José García,María Núñez": "cp1252 cp850 mac-roman",
    "Søren Ågård,João Gonçalves,Zoë Weiß,Émile Côté": "cp1252 cp850 mac-roman",
    "Björn Berg": "cp1252 cp850",
    "René Roy": "cp1252 cp850 mac-roman",
    "Ana González": "cp1252 cp850 mac-roman",
    "Guðrún Þórsdóttir,Seán O\u2019Brien": "cp1252",
    "Łukasz Wałęsa,Małgorzata Żak": "cp1250 cp852 mac-latin2",
    "Jiří Dvořák,Tomáš Černý": "cp1250 cp852",
    "5 µg,2 m³,GB£,Jan\xa0de Wit,O\u2018Brien,«à»": "cp1252",
    "Ivan Petrović": "cp1250",
    "Ayşe Y\u0131lmaz,İbrahim Doğan": "cp1254 cp857",
    "Jānis Bērziņš,Līga Kalniņa": "cp1257 cp775",
    "Иван Петров,Юлия Смирнова": "cp1251 cp866 mac-cyrillic",
    "Γιώργος Παπαδόπουλος": "cp1253 cp737",
    "דוד כהן,שרה לוי": "cp1255",
    "محمد علي,فاطمة حسن": "cp1256",
    "สมชาย ใจดี": "cp874",
    "山田 太郎,佐藤 花子": "cp932",
    "王伟,李娜,张敏": "gbk",
    "陳志明,林淑芬": "cp950",
    "김민준,이서연": "cp949",
}


class ReadingTests(SynchronousTestCase):
    def test_one_reading_is_right_for_each_code_page_of_excel(self):
        for names, codecs in CODE_PAGES.items():
            for codec in codecs.split():
                data = names.encode(codec)
                texts = [data.decode(each.codec, "replace") for each in readings_of(data)]
                self.assertEqual(texts.count(names), 1, (codec, names))

    def test_the_example_prefers_words_with_other_letters(self):
        text = "Müller Jürgen Günther Lübeck Kühn Wałęsa"
        examples = {
            each.codec: each.example for each in readings_of(text.encode("cp1250"), "cp1250")
        }
        self.assertEqual(examples["cp1250"], "Müller Wałęsa Jürgen Günther")

    def test_unicode_and_ascii_need_no_choice(self):
        for codec in ("utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"):
            self.assertEqual(readings_of("Köln".encode(codec)), [])
        self.assertEqual(readings_of(b"Bonn"), [])

    def test_each_shown_name_can_be_typed(self):
        self.assertEqual([chosen_codec(charset_name(each)) for each in CODECS], list(CODECS))
        for name in ("rot13", "idna", "cp9999", " "):
            self.assertRaises(UnknownEncoding, chosen_codec, name)

    @settings(max_examples=100, derandomize=True, deadline=None, database=None)
    @given(st.binary())
    def test_no_example_has_control_characters(self, data):
        for each in readings_of(data):
            self.assertNotRegex(each.example, "[\0-\x1f\x80-\x9f]")
