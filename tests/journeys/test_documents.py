"""Writing a document together."""

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.document_case import (
    DocumentJourney,
    run_in_editor,
    source,
    text_box,
    wait_for_state,
)


class TogetherJourney(DocumentJourney):
    def test_two_people_write_and_undo_only_their_own(self):
        ann, bob = self.open_together("# Plan\r\n\r\none\r\n", "dora.d", "dirk.d")
        self.type_at(ann.page, "Control+End", "two 😀")
        self.wait_for_text("# Plan\n\none\ntwo 😀", bob.page)
        self.type_at(bob.page, "Control+End", " three")
        self.wait_for_text("# Plan\n\none\ntwo 😀 three", ann.page)
        expect(ann.page.get_by_role("button", name="Also here: dirk.d")).to_be_visible()
        expect(ann.page.locator('.other-caret[data-name="dirk.d"]')).to_be_visible()
        # ann's cursor has stayed before the word that bob has typed there.
        caret = "document.querySelector('.other-caret')?.getBoundingClientRect()"
        distance = f"{caret}.left - view.coordsAtPos(18).left"
        wait_for(
            bob.page, lambda: run_in_editor(bob.page, f"Math.abs({distance}) < 3"), "ann's cursor"
        )
        self.check_page(ann)
        for _ in "two 😀":
            ann.page.keyboard.press("Control+z")
        self.wait_for_text("# Plan\n\none\n three", ann.page, bob.page)
        self.wait_for_file(ann, "# Plan\r\n\r\none\r\n three")

        self.put(ann, "# New plan\r\n\r\none\r\n three")
        self.wait_for_text("# New plan\n\none\n three", ann.page, bob.page)

        ann.page.get_by_role("button", name="Share").click()
        ann.page.get_by_role("dialog").get_by_role("button", name="Remove").click()
        expect(bob.page.get_by_text("is not shared with you")).to_be_visible()
        expect(text_box(bob.page)).not_to_be_editable()

    def test_text_of_a_tab_that_was_closed_offline_arrives_once(self):
        ann, bob = self.open_together("one\ntwo\n", "olga.d", "omar.d")
        with self.offline(bob):
            self.type_at(bob.page, "Control+End", "three")
            self.type_at(ann.page, "Control+Home", "zero ")
            url = bob.page.url
            bob.page.close()
        pages = [bob.context.new_page(), bob.context.new_page()]
        for each in pages:
            each.goto(url)
        self.wait_for_text("zero one\ntwo\nthree", ann.page, *pages)

    def test_unsent_text_of_a_guest_outlasts_the_login_page(self):
        (ann,) = self.open_together("one\n", "gudrun.d")
        link = self.call(ann, "POST", "/api/v1/links", {"path": "/Plan.md", "can_edit": True})
        guest, url = self.new_visitor("guest"), f"{self.origin(ann)}/s/{link.json()['id']}?edit=1"
        guest.page.goto(url)
        wait_for_state(guest.page, "saved")
        with self.offline(guest):
            self.type_at(guest.page, "Control+End", "two")
            guest.page.close()
        page = guest.context.new_page()
        page.goto(self.origin(ann) + "/login")
        self.assertNotEqual(page.evaluate("localStorage.length"), 0)
        page.goto(url)
        self.wait_for_text("one\ntwo", ann.page, page)

    def test_an_open_editor_keeps_nothing_after_a_logout(self):
        (ann,) = self.open_together("secret\n", "lotte.d")
        with self.offline(ann):
            ann.page.evaluate("localStorage.clear()")  # as the login page does in another tab
            self.type_at(ann.page, "Control+End", "x")
            self.assertNotIn("document:", ann.page.evaluate("JSON.stringify(localStorage)"))
        self.wait_for_file(ann, "secret\nx")

    def test_offline_typing_cursor_and_undo_outlast_a_renewal_for_a_differing_checksum(self):
        ann, bob = self.open_together("one\ntwo\n", "rena.d", "reto.d")
        with self.offline(bob):
            self.type_at(bob.page, "Control+End", "3")
            # A deletion with this origin is not sent, so only the checksum can reveal it.
            generation = run_in_editor(ann.page, "shared.generation")
            run_in_editor(
                ann.page, "shared.text.doc.transact(() => shared.text.delete(4, 4), shared)"
            )
            self.type_at(ann.page, "Control+Home", "zero ")
            wait_for(
                ann.page,
                lambda: run_in_editor(ann.page, "shared.generation") != generation,
                "a new generation",
            )
            self.assertEqual(run_in_editor(ann.page, "shared.text.toString()"), "zero one\ntwo\n")
        self.wait_for_text("zero one\ntwo\n3", ann.page, bob.page)
        bob.page.keyboard.press("Control+z")
        bob.page.keyboard.type("4")
        self.wait_for_text("zero one\ntwo\n4", ann.page, bob.page)

    def test_refused_text_is_given_back(self):
        ann, bob = self.open_together("one\n", "gina.d", "gert.d")
        with self.offline(bob):
            self.type_at(bob.page, "Control+End", "mine")
            self.share(ann, "gert.d", can_edit=False)
        with bob.page.expect_download() as download:
            bob.page.get_by_role("button", name="Download your text").click()
        self.assertEqual(download.value.path().read_text(), "one\nmine")
        self.wait_for_text("one\n", ann.page, bob.page)

    def test_texts_of_a_forgotten_generation_each_become_a_copy(self):
        (ann,) = self.open_together("one\n", "cora.d")
        key = "document:cora.d:" + ann.page.locator("[data-document]").get_attribute(
            "data-document"
        )
        for tab in ("first", "second"):
            left = {
                f"{key}:{tab}": '{"generation": "old", "updates": ["AAA="]}',
                f"text:{key}:{tab}": tab,
            }
            ann.page.evaluate("(left) => { Object.assign(localStorage, left); }", left)
        ann.page.reload()
        texts = set()
        for _ in range(2):
            url = ann.page.get_by_role("link", name="Open the copy").get_attribute("href")
            texts.add(
                self.call(ann, "GET", "/api/v1/text?path=/" + url.partition("name=")[2]).json()[
                    "text"
                ]
            )
            ann.page.get_by_role("button", name="Dismiss").click()
        self.assertEqual(texts, {"first", "second"})

    def test_text_that_a_file_cannot_have_is_kept_out(self):
        (ann,) = self.open_together("😀", "kurt.d")
        run_in_editor(ann.page, r"view.dispatch({changes: {from: 1, insert: 'a\0'}})")
        self.wait_for_file(ann, "\ufffda\ufffd\ufffd")
        run_in_editor(ann.page, "view.dispatch({changes: {from: 0, insert: 'é'.repeat(5e5)}})")
        expect(ann.page.get_by_text("A document can have up to")).to_be_visible()
        self.assertEqual(len(source(ann.page)), 4)

    def test_thousands_of_replacements_and_a_long_paste_are_divided(self):
        (ann,) = self.open_together("a b\n" * 3000, "tess.d")
        changes = (
            "Array.from({length: 3000}, (_, i) => ({from: 4 * i, to: 4 * i + 1, insert: 'xy'}))"
        )
        run_in_editor(ann.page, f"view.dispatch({{changes: {changes}}})")
        wait_for_state(ann.page, "saved")
        self.wait_for_file(ann, "xy b\n" * 3000)

        run_in_editor(
            ann.page,
            "void (window.sizes = [], shared.text.doc.on('update', (x) => sizes.push(x.length)))",
        )
        changes = r"[{from: 0, insert: 'a long 😀\n'.repeat(12000)}, {from: 2, to: 15000}]"
        run_in_editor(ann.page, f"view.dispatch({{changes: {changes}}})")
        self.assertLess(max(ann.page.evaluate("sizes")), 100_000)
        self.wait_for_file(ann, "a long 😀\n" * 12000 + "xy")
