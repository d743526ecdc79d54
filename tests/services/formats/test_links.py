"""Tests that links are the same in plain texts, chat, Markdown and HTML mail."""

import re
from html import unescape
from pathlib import Path
from urllib.parse import unquote

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.chat.slack.payloads import read_message
from penncloud.services.chat.text import markup
from penncloud.services.formats import markdown
from penncloud.services.formats.links import MAX_LINKS, SCHEMES, linked_html
from penncloud.services.mail.message import html

URLS = [
    "https://wiki.test/Mole_(unit)",
    "https://wiki.test/Ohm's_law",
    "https://wiki.test/Kids'_Choice",
    "https://wiki.test/佐々木",
    "https://logs.test/#/?_g=(time:(from:'now',to:now),f:!())",
    "https://git.test/a/__init__.py?b[]=1&c=2",
    "https://git.test/compare/a...b",
    "https://web.test/2020/https://a.test/@ada",
    f"https://ada:{'x' * 90}@git.test/a",
    "http://build_server:8080/job",
    "http://[::1]:8080/a",
    "https://a.test./b",
    "HTTPS://a.test",
    "tel:+1-215-555-0100",
    "webcal://uni.test/term.ics",
    "zoommtg://zoom.test/join?confno=1&pwd=a",
    "mailto:ada@uni.test?subject=Hi",
    "geo:39.95,-75.19",
]
HARMFUL = [
    *["javascript:alert(1)", "javascript://a/%0aalert(1)", "data:text/html,a", "file:///etc/a"],
    *["ms-msdt:/id", "search-ms:query=a", "vscode://a/b", "smb://a.test/b", "ssh://a.test"],
]


def targets(page):
    return [unquote(unescape(each)) for each in re.findall('href="(.*?)"', page)]


def from_webhook(text):
    return markup.to_html(read_message({"text": text}, "CI").parts[0])


class TextTests(SynchronousTestCase):
    def check(self, text, *urls):
        for render in (linked_html, markup.to_html, markdown.to_html, from_webhook):
            self.assertEqual(targets(render(text)), list(urls), (render, text))

    def test_a_link_is_whole_and_has_nothing_of_its_sentence(self):
        for url in URLS:
            for sentence in ("{}", "See {}.", "(at {}.)", "<{}>", '"{}", or', "{}: a", "看{}。好"):
                self.check(sentence.format(url), url)

    def test_unusual_signs_within_a_link_do_not_end_it(self):
        paths = "v?r=[1,5)&x=1", "a(b", "a..-b", "s?k=a..=", "tok~"
        hosts = "foo-.blog.test", "😀.test"
        for url in (*(f"https://a.test/{x}" for x in paths), *(f"https://{x}/x" for x in hosts)):
            self.assertEqual(targets(linked_html(f"See {url}, too.")), [url])
        for text in (
            "~http://a.test/b~",
            "~~see http://a.test/b~~",
            "[http://a.test/b]",
            "http://a.test/b( c",
        ):
            self.assertEqual(targets(linked_html(text)), ["http://a.test/b"])

    def test_hosts_with_www_and_mail_addresses_are_links(self):
        self.check(
            "www.wiki.test, o'neil@uni.test.", "https://www.wiki.test", "mailto:o'neil@uni.test"
        )

    def test_quotes_and_emphasis_end_a_link(self):
        self.check("['http://a.test/b','http://c.test/d']", "http://a.test/b", "http://c.test/d")
        self.check("**http://a.test/b** ~~http://c.test~~", "http://a.test/b", "http://c.test")

    def test_names_of_files_and_parts_of_numbers_stay_text(self):
        self.check(
            "notes.md setup.py www.txt /var/www.old.d news:today hotel:5 tel:030 1234 http://"
        )

    def test_harmful_addresses_stay_text(self):
        for url in HARMFUL:
            self.check(f"{url} <{url}> [a]({url})")

    def test_code_and_labels_in_markdown_get_no_links(self):
        text = '`www.a.test` [www.b.test](tel:1) <a href="tel:2">www.c.test</a>'
        self.assertEqual(targets(markdown.to_html(text)), ["tel:1", "tel:2"])

    def test_a_text_with_too_many_links_is_shown_whole(self):
        page = linked_html("http://a.test " * 2 * MAX_LINKS)
        self.assertEqual((len(targets(page)), page.count("http:")), (MAX_LINKS, 3 * MAX_LINKS))

    @settings(max_examples=200, derandomize=True, deadline=None, database=None)
    @given(st.lists(st.sampled_from([*"()[]<>\"'&@:/_. 1", "http://", "www.", "tel:", "a.test"])))
    def test_no_character_is_lost_and_no_tag_is_injected(self, parts):
        text = "".join(parts)
        rest = re.sub(
            r'<a href="[^"<>]*" rel="[a-z ]*" target="_blank">|</a>', "", linked_html(text)
        )
        self.assertNotIn("<", rest)
        self.assertEqual(unescape(rest), text)


class HtmlMailTests(SynchronousTestCase):
    def test_only_harmless_links_are_shown_and_sent(self):
        source = "".join(f'<a href="{x}">a</a>' for x in [*URLS, *HARMFUL, "/logout", "www.a.test"])
        for page in (html.sanitise([source], {}).body, html.clean([source])[0]):
            self.assertEqual(targets(page), [*URLS, "https://www.a.test"])

    def test_only_a_link_within_the_message_stays_in_its_frame(self):
        source = '<a href="#end">a</a><a name="end" href="tel:1" target="_self">b</a>'
        inner, outer, _ = html.sanitise([source], {}).body.split("</a>")
        self.assertEqual(targets(inner), ["#end"])
        self.assertNotIn("target", inner)
        self.assertIn('id="end" target="_blank"', outer)

    def test_the_editor_knows_the_same_schemes(self):
        script = (Path(__file__).parents[3] / "static/js/mail/writing/foreign-html.js").read_text()
        self.assertEqual(set(re.search(r"SCHEMES = `([^`]*)`", script)[1].split()), SCHEMES)
