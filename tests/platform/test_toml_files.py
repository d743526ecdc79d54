"""Configuration files, settings and stdin as editors, shells and word processors write them."""

import contextlib
import io
import sys
import tomllib
from pathlib import Path

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.configuration import parse_setting
from penncloud.platform.config import cluster_section, read_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.typed_text import read_stdin_line
from penncloud.taps._options import role_options

TEXT = '# Büro \u2013 “main”\n[cluster]\ndomain = "münchen.test"\n[http]\nadmin_password = "Grüße “€”"\n'
CODECS = ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32", "cp1252")


class FileTests(SynchronousTestCase):
    def setUp(self):
        self.path = Path(self.mktemp())

    def read(self, content):
        self.path.write_bytes(content if isinstance(content, bytes) else content.encode())
        return read_file(str(self.path))

    def problem(self, content):
        return str(self.assertRaises(ConfigurationError, self.read, content))

    def test_a_byte_order_mark_and_line_ends_do_not_matter(self):
        expected = {"cluster": {"domain": "münchen.test"}, "http": {"admin_password": "Grüße “€”"}}
        for codec in ("utf-8", "utf-8-sig"):
            for end in ("\n", "\r\n", "\r"):
                self.assertEqual(self.read(TEXT.replace("\n", end).encode(codec)), expected, codec)

    def test_other_encodings_are_refused(self):
        for content in (TEXT.encode("cp1252"), TEXT.encode("utf-16"), "[http]".encode("utf-16-le")):
            self.assertIn("save it as UTF-8", self.problem(content))

    def test_pasted_characters_are_named_with_their_line(self):
        for line, expected in {
            "domain = “a.test”": "curly quote",
            'domain = "a.test”': "curly quote",
            'domain\xa0= "a.test"': "non-breaking space",
            "\xa0": "non-breaking space",
            "quota_gb = \u22121": "long dash",
            "\ufeff[http]": "byte order mark",
            "quota_gb \uff1d 1": "replace it with =",
        }.items():
            for end in ("", "\n[lb]\n"):
                problem = self.problem(f"# “fine”\n[cluster]\n{line}{end}")
                self.assertIn("line 3", problem)
                self.assertIn(expected, problem)

    def test_wrong_values_are_refused(self):
        for line, expected in {
            'domain = "“a.test”"': "domain contains a curly quote",
            'domain = "a.test\xa0"': "domain contains a non-breaking space",
            'domain = "a\u2013b.test"': "domain contains a long dash",
            'coordinators = ["a:1", "\u200bb:1"]': "zero width space",
            'other_domains = ["a.test, b.test"]': "not one domain",
            'clamd = "2001:db8::1"': "not an IPv6 address with a port",
            "quota_gb = -1": "0 for no limit",
            "max_message_bytes = -1": "must not be negative",
        }.items():
            self.assertIn(expected, self.problem(f"[cluster]\n{line}"))

    def test_a_name_that_others_have_chosen_is_read_with_a_warning(self):
        text = '[http]\noidc_groups = ["Staff \u2013 Berlin"]'
        with contextlib.redirect_stderr(io.StringIO()) as output:
            self.assertEqual(self.read(text), tomllib.loads(text))
        self.assertIn("long dash", output.getvalue())

    def test_common_mistakes_get_advice(self):
        for line, expected in {
            "quota_gb = 1,5": "with a point",
            "quota_gb = 2 GB": '"2 GB"',
            "quota_gb = inf": "0 for no limit",
            "domain = a.test": "straight quotes",
            'tls_dir = "C:\\Users"': "single quotes",
            "domain: 1": "write =",
            "```toml": "delete this line",
            'min_members = "2"': "min_members must be a whole number, without quotes",
            'other_domains = "a.test"': "other_domains must be a list",
            "domain = 1": "domain must be a text in quotes",
        }.items():
            self.assertIn(expected, self.problem(f"[cluster]\n{line}\n"))

    def test_messages_do_not_contain_passwords(self):
        self.assertNotIn("sesame", self.problem("[http]\nadmin_password = “sesame”\n"))

    def test_sizes_can_have_units(self):
        document = self.read('[cluster]\nquota_gb = "500 MB"\nmax_message_bytes = "1,5 MB"')
        cluster = cluster_section(document, "")
        self.assertEqual((cluster.quota_bytes, cluster.max_message_bytes), (500_000_000, 1_500_000))

    @settings(max_examples=100, derandomize=True, deadline=None, database=None)
    @given(st.sampled_from(CODECS), st.integers(0, 200), st.binary(max_size=3), st.booleans())
    def test_a_damaged_file_is_read_or_refused_with_its_name(self, codec, place, damage, is_cut):
        content = TEXT.encode(codec)
        try:
            document = self.read(content[:place] + damage + (b"" if is_cut else content[place:]))
        except ConfigurationError as error:
            self.assertIn(str(self.path), str(error))
        else:
            self.assertLessEqual(set(document), {"cluster", "http"})


class OptionTests(SynchronousTestCase):
    def test_settings_are_stored_as_plain_numbers_and_lists(self):
        for text, expected in {
            "cluster.quota_gb=1,5": 1.5,
            "cluster.quota_gb = 500 MB": 0.5,
            "cluster.quota_gb=Unlimited": 0,
            "http.max_upload_bytes=2GiB": 2 * 1024**3,
            "cluster.other_domains=a.test; b.test c.test": ["a.test", "b.test", "c.test"],
        }.items():
            self.assertEqual(parse_setting(text).value, expected)

    def test_settings_that_would_fail_later_are_refused(self):
        for text, expected in {
            "smtp.smart_host=mail.test": "expected host:port",
            "smtp.smart_host=smtp://mail.test:587": "expected host:port",
            "smtp.resolver=127.0.0.1": "expected host:port",
            "lb.imaps_port=99999": "at most 65535",
            "smtp.retry_seconds=[60, -1]": "must not be negative",
        }.items():
            self.assertIn(expected, str(self.assertRaises(ConfigurationError, parse_setting, text)))
        for text in ("http.log_slower_ms=-1", "smtp.smart_host=", "smtp.resolver=[::1]:53"):
            parse_setting(text)

    def test_curly_quotes_in_a_setting_are_named(self):
        error = self.assertRaises(ConfigurationError, parse_setting, "smtp.hostname=“a.test”")
        self.assertIn("curly quote", str(error))

    def test_the_name_of_an_organisation_can_have_any_punctuation(self):
        name = "King\u2019s College \u2013 Staff"
        self.assertEqual(parse_setting(f"http.oidc_name={name}").value, name)

    def test_options_of_servers_take_units_and_lists_with_spaces(self):
        options = role_options("http")()
        options.update(
            {"id": "a", "cluster-coordinators": "a:1, b:1", "cluster-quota-gb": "500 MB"}
        )
        cluster, _ = options.read()
        self.assertEqual((cluster.coordinators, cluster.quota_gb), (["a:1", "b:1"], 0.5))


class StdinTests(SynchronousTestCase):
    def read(self, content):
        self.patch(sys, "stdin", io.TextIOWrapper(io.BytesIO(content)))
        return read_stdin_line()

    def test_encodings_and_line_ends_do_not_matter(self):
        for codec in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"):
            for end in ("", "\n", "\r\nmore\r\n"):
                self.assertEqual(self.read(f" Grüße €{end}".encode(codec)), " Grüße €", codec)
        self.assertEqual(self.read("上海\n".encode("utf-16")), "上海")
        self.assertIsNone(self.read(b""))

    def test_an_encoding_is_never_guessed(self):
        self.assertRaises(ConfigurationError, self.read, "Grüße\n".encode("cp1252"))
        self.assertRaises(ConfigurationError, self.read, "пароль\n".encode("cp1251"))
