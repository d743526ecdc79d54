"""Writing a document without knowing Markdown."""

from __future__ import annotations

from typing import Final

from playwright.sync_api import expect

from tests.journeys.browser import PHONE
from tests.journeys.editor_case import EditorJourney

SAMPLE: Final = """---
title: *Plan*
---
# Summer fair

Some **bold**, _slanted_, ~~old~~ and `typed` words, a [map](https://example.org/map) &amp; a \\* star.

## Tasks

* Tents
    * Poles
- [ ] Cake
- [x] Music

1. One
1. Two

> Rain or shine

| Item   | Price |
|:-------|------:|
| **Tea** with a description that is too long for one line of its cell | 3 |
| Soup | |

***

```python
# no heading
```

<script>alert(1)</script>

[[Wiki]] [bad](javascript:alert(1)) ![Logo](https://example.org/logo.png)

שלום עולם
"""
HEAD: Final = "| a | b |\n| - | - |\n"


class WritingJourney(EditorJourney):
    def test_source_is_shown_formatted_and_stays_as_it_is(self) -> None:
        self.open_editor("wrilook", SAMPLE)
        text = self.text
        expect(text.get_by_role("heading")).to_have_text(["Summer fair", "Tasks"])
        expect(text).to_contain_text("Some bold, slanted, old and typed words, a map & a * star.")
        for shown in ("title: *Plan*", "2.Two", "<script>alert(1)</script>", "[[Wiki]] bad"):
            expect(text).to_contain_text(shown)
        expect(text.get_by_role("link")).to_have_text(["map", "Picture on another site: Logo"])
        expect(text.get_by_role("columnheader")).to_have_text(["Item", "Price"])
        expect(text.get_by_text("שלום")).to_have_css("direction", "rtl")
        tree = self.visitor.context.new_cdp_session(self.page).send("Accessibility.getFullAXTree")
        roles = {node["role"]["value"] for node in tree["nodes"]}
        self.assertLessEqual({"textbox", "table", "cell", "checkbox", "strong", "toolbar"}, roles)
        self.check_page(self.visitor)

        text.get_by_role("checkbox").first.click()
        text.get_by_role("cell").last.click()
        self.write("4«Show Markdown»")
        expect(text).to_contain_text("Some **bold**")
        self.assertEqual(self.source(), SAMPLE.replace("[ ]", "[x]").replace("| |", "|4 |"))

    def test_formats_are_switched_on_and_off(self) -> None:
        self.open_editor("wriformat")
        self.check_writing(
            ("", "a {Control+b}b c {Control+b}d", "a **b c** d"),
            ("", "«Bold»«Italic»a«Italic» b«Bold».", "***a* b**."),
            ("", "{Control+b}{Control+b}a", "a"),
            ("", "{Control+b}a, b{Backspace}c{Enter}d", "**a, c**\n\n**d**"),
            ("", "{Control+e}a *b{ArrowRight} c", "`a *b` c"),
            ("", "**a** *b* `c` [d](e) f", "**a** *b* `c` [d](e) f"),
            ("", "2*3*4", "2\\*3\\*4"),
            ("a‸ b ‸c", "{Control+b}", "a **b** c"),
            ("a ‸b‸ c", "{Control+b}{Control+i}{Control+b}", "a *b* c"),
            ("__a ‸b‸ c__", "{Control+b}", "__a__ b __c__"),
            ("_a‸b‸c_", "{Control+i}", "*a*b*c*"),
            ("a‸`bc`‸", "{Control+b}", "a`b`**`c`**"),
            ("a ‸~~*b*~~", "x", "a ~~*xb*~~"),
            ("**a ‸b** c‸", "{Control+b}", "**a b c**"),
            ("# a\n\n- b", "{Control+a}{Control+Shift+X}", "# ~~a~~\n\n- ~~b~~"),
            ("‸**a** [*b*](c)‸", "«Clear formatting»", "a [b](c)"),
            ("a ‸b‸", "{Control+b}{Control+z}", "a b"),
            ("a **b**‸ c", "x", "a **bx** c"),
        )
        expect(self.tool("Bold")).to_have_attribute("aria-pressed", "true")
        expect(self.tool("Italic")).to_have_attribute("aria-pressed", "false")

    def test_keys_act_on_what_is_visible(self) -> None:
        self.open_editor("wrikeys")
        self.check_writing(
            ("a **b**‸ c", "{Backspace}x", "a x c"),
            ("a ‸**bc**", "{Delete}", "a **c**"),
            ("**a** ‸**b**", "{Backspace}", "**ab**"),
            ("a **bc de**‸", "{Control+Backspace}", "a **bc** "),
            ("**a‸b** c‸d", "x", "**ax**d"),
            ("a‸b [c‸d](e)", "{Control+x}", "a[d](e)"),
            ("[ab](c)‸", "{Backspace}x", "[a](c)x"),
            ("a\\*👍🏽‸", "{Backspace}{Backspace}", "a"),
            ("**a‸ b**", "{Enter}", "**a**\n\n**b**"),
            ("a‸b", "{Shift+Enter}", "a  \nb"),
            ("a‸b", "{Shift+Enter}{Backspace}{Enter}{Backspace}", "ab"),
            ("a‸", "{Enter}{Enter}{Enter}{Backspace}{Backspace}b", "a\n\nb"),
            ("a‸\n\nc", "{Enter}{Backspace}b", "ab\n\nc"),
            ("a‸\n\n## b", "{Delete}", "ab"),
            ("a **b** c‸", "{ArrowLeft}" * 4 + "x", "ax **b** c"),
            ("a‸\n\n# b", "{ArrowRight}x{Home}y", "a\n\n# yxb"),
            ("‸a\n\n---\n\n# b", "{ArrowDown}x", "a\n\n---\n\n# xb"),
            ("# ‸a\n\n- ‸b", "{Delete}", "- b"),
            ("‸a **b** [c](d.e) f", "{Control+ArrowRight}" * 3 + "x", "a **b** [c](d.e)x f"),
            ("- a\n- ‸b", "{Control+ArrowLeft}x", "- xa\n- b"),
            (SAMPLE, "{Control+a}x", "x"),
        )

    def test_signs_of_ordinary_text_stay_visible(self) -> None:
        self.open_editor("wrisigns")
        self.check_writing(
            ("", "Lehrer*in, Chef*in", r"Lehrer\*in, Chef\*in"),
            ("**Sum:** 1‸", "*2*3 *a* ***b***", r"**Sum:** 1\*2\*3 *a* ***b***"),
            ("很‸", "*好*", "很*好*"),
            ("", r"\\nas\_a C:\.b", r"\\\\nas\\_a C:\\.b"),
            ("", r"\# `C:\a*b` $\pi$", r"\# `C:\a*b` $\pi$"),
            ("", ">50 came", r"\>50 came"),
            ("", "- >=5", r"- \>=5"),
            ("", "> 50", "> 50"),
            ("", "29. Dezember 2026", r"29\. Dezember 2026"),
            ("", "29.12.", "29.12."),
            ("", "- 3. Stock", r"- 3\. Stock"),
            ("", "1. März 27", r"1\. März 27"),
            ("", "1. Raum 2{Enter}Mai 2", "1. Raum 2\n2. Mai 2"),
            ("1. a\n\nb\n\n‸", "2. c", "1. a\n\nb\n\n2. c"),
            ("```\n‸\n```", "2. c", "```\n2. c\n```"),
        )

    def test_a_word_is_not_wrapped_at_a_hidden_backslash(self) -> None:
        lines = ("i " * count + r"Doktorand\*innen " * 6 for count in range(1, 17, 2))
        self.open_editor("wriwrap", "\n\n".join(lines))
        wrapped = """[...view.state.doc.toString().matchAll(/Dok\\S+/g)].map(({ index }) =>
          view.coordsForChar(index + 12).top - view.coordsForChar(index).top > 5)"""
        self.assertEqual(set(self.page.evaluate(wrapped)), {False})

    def test_headings_lists_quotes_and_code(self) -> None:
        self.open_editor("wriblock")
        self.check_writing(
            ("", "# a{Enter}b{Control+Alt+2}", "# a\n\n## b"),
            ("# ‸a", "{Backspace}", "a"),
            ("# ‸a", "{Enter}{Backspace}", "# a"),
            ("a‸\n===", "{Enter}b", "a\n===\n\nb"),
            ("", "- a{Enter}{Tab}b{Enter}{Enter}c{Enter}{Enter}d", "- a\n  - b\n- c\n\nd"),
            ("", "«Numbered list»a{Enter}{Tab}b{Enter}{Shift+Tab}c", "1. a\n   1. b\n2. c"),
            ("1. a‸\n2. c", "{Enter}b", "1. a\n2. b\n3. c"),
            ("", "«Checklist»a{Control+Enter}{Enter}b", "- [x] a\n- [ ] b"),
            ("‸a\n\nb‸", "«Bulleted list»", "- a\n- b"),
            ("‸- a\n  - b\n- c‸", "«Numbered list»", "1. a\n   1. b\n2. c"),
            ("- a\n- ‸b\n- c", "{Backspace}", "- a\n\nb\n\n- c"),
            ("- a\n- b‸\n  - c", "{Tab}", "- a\n  - b\n    - c"),
            ("", "«Quote»a{Enter}b{Enter}{Enter}c", "> a\n>\n> b\n\nc"),
            ("", "```js{Enter}a{Enter}{Enter}b", "```js\na\n```\n\nb"),
            ("", "«Code block»a{ArrowDown}b", "```\na\n```\n\nb"),
            ("```\n‸a\n```", "{Backspace}", "a"),
            ("a‸b\n\n```\nc‸d\n```", "{Delete}", "a\n\n```\nd\n```"),
            ("a‸", "«Horizontal line»b", "a\n\n---\n\nb"),
            ("a\n\n---\n\n‸b", "{Backspace}", "a\n\nb"),
        )
        self.page.get_by_label("Style").select_option("Heading 3")
        self.write("x")
        self.assertEqual(self.source(), "a\n\n### xb")

    def test_tables(self) -> None:
        self.open_editor("writable")
        table = HEAD + "| c‸ | d |"
        new = "| a b | c\\| |  |\n| --- | --- | --- |\n|  | d |  |\n|  |  |  |"
        self.check_writing(
            ("", "«Table»«Insert table»a b{Tab}c|{Enter}d", new),
            (table, "{Tab}x{Tab}y", HEAD + "| c | x |\n| y |  |"),
            (table, "{Backspace}{Backspace}{Delete}x", HEAD + "| x | d |"),
            (table, "{ArrowRight}x{ArrowUp}y", "| a | by |\n| - | - |\n| c | xd |"),
            (table, "{Shift+Enter}{Control+b}x y", HEAD + "| c<br>**x y** | d |"),
            (table, "{Enter}x", HEAD + "| c | d |\n\nx"),
            (HEAD + "| c‸c | d‸d |", "x", HEAD + "| cx | d |"),
            (HEAD + "|**c‸**||", "x{Tab}y z", HEAD + "|**cx**|y z|"),
            (HEAD + "| c‸ |", "{Tab}x", HEAD + "| c | x |"),
            (table, "«Table»«Add row above»x", HEAD + "| x |  |\n| c | d |"),
            (table, "«Table»«Add column after»x", "| a |  | b |\n| - | --- | - |\n| c | x | d |"),
            ("a‸|b\n-|-\nc|d", "«Table»«Delete column»", "|b|\n|-|\n|d|"),
            (table, "{ArrowUp}«Table»«Delete row»", "| c | d |\n| - | - |"),
            (table, "«Table»«Delete table»", ""),
            ("", "| a | b |{Enter}| - | - |{Enter}c{Tab}d", HEAD + "| c | d |"),
        )
        self.text.click()
        self.write("x")
        self.assertEqual(self.source(), HEAD + "| c | d |\n\nx")

    def test_links(self) -> None:
        self.open_editor("wrilink")
        self.check_writing(
            ("a ‸b‸", "{Control+k}example.org/(x){Enter}c", "a [b](https://example.org/%28x%29)c"),
            ("", "«Link»a@example.org{Tab}[me]{Enter}", "[\\[me\\]](mailto:a@example.org)"),
            ('[a‸b](c "d")', "«Edit link»{Control+a}My plan.md{Enter}", '[ab](My%20plan.md "d")'),
            ("[**a‸b**](c)", "«Remove link»", "**ab**"),
            ("[a‸b](#far-end)\n\n# Far end", "{Alt+Enter}!", "[ab](#far-end)\n\n# Far end!"),
            ("‸a‸", "{Control+k}javascript:alert(1){Enter}", "a"),
        )
        expect(self.page.get_by_text("A link can lead to a web page")).to_be_visible()
        self.check_page(self.visitor)
        self.write("{Escape}")
        address = self.origin(self.visitor) + "/healthz"
        self.set_text(f"[Health]({address}) ‸")
        with self.visitor.context.expect_page() as opened:
            self.text.get_by_role("link").click(modifiers=["Control"])
        expect(opened.value).to_have_url(address)

    def test_replacing_leaves_hidden_marks_alone(self) -> None:
        self.open_editor("wrifind", "Tea, **tea** and [green tea](tea.md)")
        self.write("{Control+f}tea{Enter}")
        expect(self.page.get_by_text("2 of 3")).to_be_visible()
        self.check_page(self.visitor)
        self.write("«Replace»")
        self.page.get_by_label("Replace with").fill("*")
        self.write("«Replace all»{Escape}")
        self.assertEqual(self.source(), "\\*,  and [green \\*](tea.md)")
        expect(self.text).to_be_focused()
        self.check_writing(("a **b** [c](d) e.", "{Control+f}a b c e«Replace all»", "."))

    def test_keyboard_reaches_the_toolbar_and_leaves_the_text(self) -> None:
        self.open_editor("writrap")
        self.check_writing(("- ‸a‸", "{Alt+F10}{ArrowRight}{ArrowRight}{Enter}", "- **a**"))
        self.write("{Escape}{Shift+Tab}")
        expect(self.tool("Bold")).to_be_focused()
        self.set_text(HEAD + "| c‸ | d |")
        self.write("{Escape}{Tab}")
        expect(self.text).not_to_be_focused()
        self.page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        tops = {self.tool(name).evaluate("(x) => x.offsetTop") for name in ("Undo", "Print")}
        self.assertEqual(len(tops), 1)

    def test_input_method_goes_on_while_another_person_types(self) -> None:
        self.open_editor("wriime", "# a ")
        session = self.visitor.context.new_cdp_session(self.page)

        def compose(text: str) -> None:
            cursor = {"selectionStart": len(text), "selectionEnd": len(text)}
            session.send("Input.imeSetComposition", {"text": text, **cursor})

        self.write("{End}{Control+i}")
        compose("に")
        self.insert_remotely(2, "other ")
        compose("にほん")
        self.page.keyboard.insert_text("日本")
        self.wait_for_source("# other a *日本*")
        for text in ("- [ ] ‸", "# ‸", "**a‸** b", "[a](b)‸", "**‸a**", HEAD + "| c | ‸ |", "‸"):
            self.set_text(text)
            compose("に")
            compose("にほん")
            self.page.keyboard.insert_text("日本")
            self.wait_for_source(text.replace("‸", "日本"))

    def test_words_from_the_keyboard_of_a_phone_get_the_chosen_format(self) -> None:
        self.open_editor("wriphone")
        session = self.visitor.context.new_cdp_session(self.page)
        session.send("Emulation.setUserAgentOverride", {"userAgent": "Android 14 Chrome/140.0"})
        self.page.reload()
        self.write("«Bold»")
        for word, shown in (("one", "one"), ("two", "one two")):
            composition = {"text": word, "selectionStart": 3, "selectionEnd": 3}
            session.send("Input.imeSetComposition", composition)
            self.page.keyboard.insert_text(word)
            expect(self.text.locator("strong")).to_have_text(shown)
            self.page.keyboard.insert_text(" ")

    def test_reader_changes_nothing(self) -> None:
        self.open_editor("wriread", "- [ ] a\n- b")
        self.page.evaluate("""() => {
          const { EditorState, Prec, StateEffect } = libraries;
          const readOnly = Prec.highest(EditorState.readOnly.of(true));
          view.dispatch({ effects: StateEffect.appendConfig.of(readOnly) });
        }""")
        self.write("x{Enter}{Delete}{Control+Enter}{Control+a}{Control+b}{Control+x}y{Control+f}")
        expect(self.tool("Next match")).to_be_visible()
        expect(self.tool("Replace all")).to_be_hidden()
        expect(self.tool("Bold")).to_be_disabled()
        expect(self.text.get_by_role("checkbox")).to_be_disabled()
        self.assertEqual(self.source(), "- [ ] a\n- b")

    def test_plain_text_has_no_formatting(self) -> None:
        self.open_editor("wriplain", name="Plan.txt")
        self.check_writing(
            ("a‸", "b«Undo»", "a"),
            ("a", "{Control+f}a«Replace all»{Escape}", ""),
            ("", "- **a**{Enter}{Control+b}2*3", "- **a**\n2*3"),
        )
        expect(self.text).to_contain_text("- **a**")
        expect(self.tool("Bold")).to_have_count(0)

    def test_long_document_is_drawn_in_part_but_outlined_and_printed_whole(self) -> None:
        parts = (
            f"## Part *{x}*\n\n{'Some **words**. ' * 40}\n\n```\n# no\n```\n" for x in range(300)
        )
        self.open_editor("wrilong", "\n".join(parts))
        outline = self.page.get_by_role("navigation", name="Outline")
        expect(outline.get_by_role("button")).to_have_count(300)
        self.write("«Part 150»!")
        expect(self.text.get_by_role("heading", name="Part 150")).to_be_in_viewport()
        expect(self.tool("Part 150!")).to_have_attribute("aria-current", "location")
        expect(self.text).not_to_contain_text("Part 299")

        self.page.evaluate("dispatchEvent(new Event('beforeprint'))")
        self.page.emulate_media(media="print")
        printed = self.page.inner_text("body")
        self.assertTrue(printed.startswith("Part 0\n"))
        self.assertEqual(printed.count("Some words."), 300 * 40)
