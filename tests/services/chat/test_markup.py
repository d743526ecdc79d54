import json
import re
from html import escape, unescape
from pathlib import Path

from hypothesis import given, settings
from hypothesis import strategies as st
from markdown_it.common.normalize_url import normalizeLink
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.chat.text.emojis import emoji_for, names_by_emoji, one_emoji
from penncloud.services.chat.text.markup import channel_names, mentioned_names, plain_text, to_html

TRACEBACK = """Traceback (most recent call last):
  File "/srv/app/__init__.py", line 3, in <module>
    x = a[0](b) / c
        ~~~~~~~~^~~
ZeroDivisionError: division by zero"""


def html(text, *args):
    """Return the HTML without the attributes that all paragraphs and links have."""
    return re.sub(r' (dir|target|rel)="[^"]*"', "", to_html(text, *args))


class FormattingTests(SynchronousTestCase):
    def test_markdown_is_formatted(self):
        for text, expected in {
            "a\nb\n\nc": "<p>a<br>b</p><p>c</p>",
            "**a**, *b* (_c_) ~~d~~.": "<p><strong>a</strong>, <em>b</em> (<em>c</em>) <s>d</s>.</p>",
            "这是**重点**内容": "<p>这是<strong>重点</strong>内容</p>",
            "`a *b* <c>`": "<p><code>a *b* &lt;c&gt;</code></p>",
            "Buy:\n- a\n- b\nThanks": "<p>Buy:</p><ul><li>a</li><li>b</li></ul><p>Thanks</p>",
            "- a\n  - b": "<ul><li>a<ul><li>b</li></ul></li></ul>",
            "1. a\n5. b": '<ol><li value="1">a</li><li value="5">b</li></ol>',
            "> a\n> b\nmine": "<blockquote><p>a<br>b</p></blockquote><p>mine</p>",
            "## Plan": "<p><strong>Plan</strong></p>",
            "a|b\n--|--:\n1|2": '<table><thead><tr><th>a</th><th class="number">b</th></tr></thead>'
            '<tbody><tr><td>1</td><td class="number">2</td></tr></tbody></table>',
            "\\*a\\* \\:tada:\n\\- b\n1\\. c": "<p>*a* :tada:<br>- b<br>1. c</p>",
            ":tada:": '<p><span title=":tada:">🎉</span></p>',
        }.items():
            self.assertEqual(html(text), expected)

    def test_the_styles_are_those_that_show_while_typing(self):
        samples = Path(__file__).parents[2] / "static/chat/markup-samples.json"
        tags = {"bold": "strong", "italic": "em", "strike": "s", "link": "a", "quote": "blockquote"}
        for text, expected in json.loads(samples.read_bytes()):
            for style, tag in (tags | {"code": "code"}).items():
                inner = " ".join(re.findall(rf"(?s)<{tag}\b[^>]*>(.*?)</{tag}>", html(text)))
                words = re.findall(r"[^\W_]+", unescape(re.sub("<.*?>", " ", inner)))
                self.assertEqual(" ".join(words), expected.get(style, ""), (style, text))

    def test_pasted_text_stays_as_it_is(self):
        for text in [
            TRACEBACK,
            "2*3*4 and 2**3**4 and 2 * 3 * 4",
            "a_b_c __init__ _private __main__.py",
            "src/**/*.py, *.js and *.css, /tmp/_a_/b, f(*args, **kwargs), count(*), sum(*)",
            "C:\\Users\\_ada\\*.log C:\\*.txt \\\\server\\share \\d+\\.\\d+ ¯\\_(ツ)_/¯",
            "<b>tags</b> <script>alert(1)</script> &amp; &copy;",
            "# a comment\n#include <stdio.h>\nTitle\n=====\n---\n***",
            "    indented\n\tand tabbed".expandtabs(4),
            "- old\n+ new",
            "10:30:45 fe80::a:b std::x::y a:b:c :no_such_emoji:",
            "setup.py README.md git@github.com:a/b.git ada@box.local:~$ react@18.2.0",
            "[a]: http-less\n[x](javascript:alert(1)) [y](//other) [ ] [INFO]",
            "type ``` for code",
            "a\n\t```words",
            *[">>> 1 + 1", ">_<", ">= 5", ">", "-", "+ 1", "42.", "2024. What a year", "- - -"],
        ]:
            self.assertEqual(html(text), f"<p>{escape(text)}</p>".replace("\n", "<br>"))
            self.assertEqual(plain_text(text), text)

    def test_addresses_become_links(self):
        for text, url in {
            "see https://example.org/a_b_/*c*/d?e=1&f=:x:#g.": "https://example.org/a_b_/*c*/d?e=1&f=:x:#g",
            "(https://example.org/wiki/A_(b))": "https://example.org/wiki/A_(b)",
            "<http://localhost:8080/@ada>": "http://localhost:8080/@ada",
            "**all** of https://example.org/?q=*.": "https://example.org/?q=*",
            "**https://example.org/?q=1**": "https://example.org/?q=1",
            "_a_ https://example.org/b_": "https://example.org/b_",
            "_see https://example.org/b_.": "https://example.org/b",
            "<https://example.org/D.C.>": "https://example.org/D.C.",
            "**www.example.org**!": "https://www.example.org",
            "看https://example.org。": "https://example.org",
            "to a_b+c@example.co.uk.": "mailto:a_b+c@example.co.uk",
            "[https://a.example](<https://b.example>)": "https://b.example",
            "![cat](https://example.org/cat.png)": "https://example.org/cat.png",
            "[files](/files/)": "/files/",
        }.items():
            self.assertEqual([unescape(x) for x in re.findall('href="(.*?)"', html(text))], [url])
            self.assertNotIn("<img", html(text))

    def test_fences_work_wherever_they_are_typed(self):
        block = '<pre class="source"><code>one\n  *two*</code></pre>'
        for text, expected in {
            "```\none\n  *two*\n```": block,
            "```one\n  *two*```": block,
            "```text\none\n  *two*": block,
            "Look: ```one\n  *two*``` see?": f"<p>Look:</p>{block}<p>see?</p>",
            "> ```\n> one\n>   *two*\n> ```": f"<blockquote>{block}</blockquote>",
            "- ```\n  one\n    *two*\n  ```": f"<ul><li>{block}</li></ul>",
            "```one```": "<p><code>one</code></p>",
        }.items():
            self.assertEqual(html(text), expected)

    def test_code_is_highlighted_with_classes(self):
        shown = html("```py\nimport os\n```")
        self.assertIn('<span class="kn">import</span>', shown)
        self.assertNotIn("style", shown)

    def test_code_that_takes_too_long_has_no_colours(self):
        code = "a b " * 30_000
        self.assertEqual(
            html(f"```c\n{code}\n```"), f'<pre class="source"><code>{code}</code></pre>'
        )

    def test_deeply_nested_text_is_shown(self):
        self.assertIn("deep", html("> " * 50 + "deep"))
        self.assertIn("deep", html("".join("  " * n + "- a\n" for n in range(30)) + "deep"))

    def test_plain_text_has_no_marks(self):
        text = "**Hi** @ada :wave:\n- [plan](https://example.org)\n```sh\nls\n```"
        self.assertEqual(plain_text(text), "Hi @ada 👋\n• plan\nls")

    @settings(max_examples=150, derandomize=True, deadline=None, database=None)
    @given(st.lists(st.sampled_from([*'*_~`[]()<>"\\@#:- \n', "```", "> ", "- ", "Ж", "http://"])))
    def test_no_word_is_lost_and_no_tag_is_injected(self, parts):
        text = "".join(parts)
        shown = html(text)
        self.assertGreaterEqual(shown.count("Ж") + shown.count("%D0%96"), min(1, text.count("Ж")))
        allowed = {"p", "br", "em", "strong", "s", "code", "pre", "ul", "li", "blockquote", "a"}
        self.assertLessEqual(set(re.findall(r"</?([^\s>]*)", shown)), allowed)


class NameTests(SynchronousTestCase):
    def test_mentions_are_found_in_sentences(self):
        for text in [
            *["@grace", "@grace, hi", "Ask @Grace.", "(@grace)", "@grace's", "@grace: @grace!"],
            *["**@grace**", "_hi @grace_", "你好@grace你好", "cc:@grace...", "> @grace"],
        ]:
            self.assertEqual(mentioned_names(text), ["grace"], text)
        self.assertEqual(mentioned_names("@a.b_c/@d-e @here"), ["a.b_c", "d-e", "here"])

    def test_code_and_addresses_mention_nobody(self):
        for text in [
            *["`@grace`", "```\n@grace\n```", "ada@grace", "ada@grace.org", "\\@grace", "@gräce"],
            *["https://example.org/@grace", "[@grace](/a)", "@grace@example.org", "@grace/package"],
        ]:
            self.assertEqual(mentioned_names(text), [], text)

    def test_names_of_channels_with_combining_marks(self):
        text = "#हिन्दी, #ห้องแล็บ #İzmir #Bu\u0308ro."
        self.assertEqual(channel_names(text), ["हिन्दी", "ห้องแล็บ", "İzmir".lower(), "büro"])

    def test_only_known_names_are_marked(self):
        text = "@Ada @nobody #Lab. #1 a#b"
        self.assertEqual(channel_names(text), ["lab", "1"])
        self.assertEqual(
            html(text, {"ada": "Ada <L>"}, {"lab": "/chat/c/7"}),
            '<p><bdi class="mention" data-mention="ada" title="ada">@Ada &lt;L&gt;</bdi> @nobody '
            '<a class="mention" href="/chat/c/7">#Lab</a>. #1 a#b</p>',
        )


class EmojiTests(SynchronousTestCase):
    def test_names_of_slack_and_github_are_known(self):
        for name, emoji in {
            "+1": "👍",
            ":-1:": "👎",
            "+1::skin-tone-4": "👍🏽",
            "woman-shrugging::skin-tone-2": "🤷🏻‍♀️",
            "tada::skin-tone-2": "🎉",
            "heart": "❤️",
            "flag-de": "🇩🇪",
            "female-doctor": "👩‍⚕️",
            "man-woman-girl": "👨‍👩‍👧",
            "the_horns": "🤘",
            "partyparrot": None,
            "flag-zz": None,
        }.items():
            self.assertEqual(emoji_for(name), emoji, name)

    def test_every_listed_name_leads_to_its_emoji(self):
        listed = names_by_emoji()
        self.assertGreater(len(listed), 1800)
        for emoji, names in listed.items():
            self.assertEqual({emoji_for(name) for name in names}, {emoji})

    def test_one_emoji_has_one_form(self):
        self.assertEqual([one_emoji("❤"), one_emoji("❤️"), one_emoji("👍🏽")], ["❤️", "❤️", "👍🏽"])
        self.assertEqual({one_emoji(each) for each in ("", "a", "1", "👍👍", "👍 ", "🏽")}, {None})


class ShortcutTests(SynchronousTestCase):
    """Single lines and plain addresses skip parts of the parser."""

    @settings(max_examples=200, derandomize=True, deadline=None, database=None)
    @given(st.text("aé²1 \t\xa0*_`|#>-.[]()\\", max_size=12))
    def test_a_line_looks_like_a_paragraph_of_a_longer_text(self, rest):
        line = f"a *b* {rest}"
        self.assertEqual(to_html(line), to_html(f"{line}\n"))

    @settings(max_examples=200, derandomize=True, deadline=None, database=None)
    @given(st.text("aZ1é/._~?=&#+-%", max_size=10))
    def test_an_address_is_normalized_as_by_the_library(self, rest):
        url = f"https://example.org{rest}"
        self.assertIn(f'href="{escape(normalizeLink(url))}"', to_html(f"[label]({url})"))
