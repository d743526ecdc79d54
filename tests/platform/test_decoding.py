"""Reading text that does not name its charset."""

# ruff: noqa: RUF001

import codecs

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.text.decoding import Decoded, decode, detect_charset
from tests.services.formats.sample_texts import JAPANESE, RUSSIAN

POLISH = "Spotkanie zostało przełożone na środę. Proszę wziąć ze sobą książkę."
LEGACY = [
    ("cp932", "shift_jis", JAPANESE),
    ("cp932", "shift_jis", "①こんにちは、世界"),
    ("euc_jp", "euc-jp", JAPANESE),
    ("iso2022_jp", "iso-2022-jp", JAPANESE),
    ("gbk", "gb18030", "会议改到下周一上午举行。请大家带上报告。"),
    ("gbk", "gb18030", "姓名,城市\r\n张三,北京\r\n"),
    ("big5", "big5", "會議改到下週一上午舉行。請大家帶著報告。"),
    ("euc_kr", "euc-kr", "회의는 다음 주 월요일로 변경되었습니다."),
    ("cp1251", "windows-1251", RUSSIAN),
    ("cp1251", "windows-1251", "Привет, мир"),
    ("koi8_r", "koi8-u", RUSSIAN),
    ("cp1250", "windows-1250", POLISH),
    ("cp1250", "windows-1250", "Schůzka se přesouvá na příští čtvrtek, přineste šťávu."),
    ("cp1253", "windows-1253", "Άλλαξε η ώρα της συνάντησης για την επόμενη εβδομάδα."),
    ("cp1254", "windows-1254", "Toplantı gelecek haftaya ertelendi, teşekkür ederiz."),
    ("cp874", "windows-874", "การประชุมเลื่อนไปเป็นวันจันทร์หน้า"),
    ("cp1255", "windows-1255", "הפגישה נדחתה ליום שני בשבוע הבא, תודה רבה לכולם."),
    ("cp1256", "windows-1256", "تم تأجيل الاجتماع إلى يوم الاثنين من الأسبوع القادم."),
]
WESTERN = [
    *("café", "Grüße", "Zoë", "à", "été", "ação", "¿Qué?", "città", "Åse Ødegård"),
    *("5 €", "½ kg", "20°C", "“Hi”", "don\u2019t", "© Nestlé®", "1º"),
    *("£5", "Tea is £5, or £ 7 with cake.", "Item,Price (£)", "¥500", "José owes 5£"),
    *("Test äöüß", "ÄÖÜ", "æøå", "éèà", "José Müller, Søren", "Guðrún Þórsdóttir"),
    "name;city\nJosé;São Paulo\nSøren;Århus\nFrançois;Orléans\nJürgen;Köln\nNiccolò;Forlì\n",
]


def text_of(data, *, is_cut=False):
    return decode(data, is_cut=is_cut).text


class DecodeTests(SynchronousTestCase):
    def test_only_a_byte_order_mark_overrides_a_given_codec(self):
        self.assertEqual(decode("Köln".encode("cp850"), "cp850"), Decoded("Köln", "cp850"))
        self.assertEqual(decode("Köln".encode("utf-8-sig"), "cp850"), Decoded("Köln", "utf-8"))

    def test_legacy_charsets_are_recognized_in_short_and_long_texts(self):
        for codec, label, text in LEGACY:
            for whole in (text, (text + "\n") * 500):
                self.assertEqual(text_of(whole.encode(codec)), whole, codec)
            self.assertEqual(detect_charset(text.encode(codec)), label)

    def test_western_text_stays_windows_1252(self):
        for text in WESTERN:
            self.assertEqual(text_of(text.encode("cp1252")), text)

    def test_letters_with_the_byte_of_a_currency_sign_stay(self):
        for codec, text in (("cp1250", "Ł. Kowalski"), ("cp1250", "Łukasz"), ("big5", "世上")):
            self.assertEqual(text_of(text.encode(codec)), text)

    def test_other_characters_are_found_after_much_ascii(self):
        text = "x = 1\n" * 50_000 + f"# {RUSSIAN}\n" + "y = 2\n" * 50_000
        self.assertEqual(text_of(text.encode("cp1251")), text)

    def test_byte_order_marks_are_obeyed_and_removed(self):
        for codec in ("utf-8", "utf-16-le", "utf-16-be", "utf-32-le", "utf-32-be"):
            self.assertEqual(text_of(("\ufeff" + JAPANESE).encode(codec)), JAPANESE)

    def test_utf16_is_recognized_without_a_mark(self):
        for codec in ("utf-16-le", "utf-16-be"):
            for text in ("Hello", POLISH):
                self.assertEqual(text_of(text.encode(codec)), text)

    def test_a_few_zero_bytes_do_not_make_a_text_utf16(self):
        self.assertEqual(text_of(b"hello\0world\0"), "hello\0world\0")

    def test_a_cut_character_is_left_out(self):
        for codec in ("utf-8", "utf-16", "cp932", "euc_jp"):
            data = JAPANESE.encode(codec)[:-1]
            self.assertEqual(text_of(data, is_cut=True), JAPANESE[:-1])

    def test_one_damaged_byte_does_not_spoil_utf8(self):
        data = RUSSIAN.encode() + b"\xff" + RUSSIAN.encode()
        self.assertEqual(text_of(data), f"{RUSSIAN}\ufffd{RUSSIAN}")

    @settings(max_examples=100, derandomize=True, deadline=None, database=None)
    @given(st.text(st.characters(codec="utf-8", exclude_characters="\0\x1b\ufeff")))
    def test_utf8_is_never_taken_for_another_charset(self, text):
        self.assertEqual(text_of(text.encode()), text)

    @settings(max_examples=100, derandomize=True, deadline=None, database=None)
    @given(st.sampled_from([b"", codecs.BOM_UTF16_LE, b"\x1b$B$3"]), st.binary(), st.booleans())
    def test_any_bytes_become_a_valid_text(self, start, data, is_cut):
        text = text_of(start + data, is_cut=is_cut)
        self.assertEqual(text.encode().decode(), text)
