"""The spell check of Word files."""

import re
from io import BytesIO
from zipfile import ZipFile

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.word_pages import word_file
from tests.services.word.documents import paragraph
from tests.tiers import second_tier

PATH = "/dav/Plan.docx"
# The words that have an underline drawn over them, each with its middle.
_MARKED = """() => {
  const boxes = [...document.querySelectorAll(".misspelled")].map((each) => each.getBoundingClientRect());
  const texts = document.createTreeWalker(document.querySelector(".docx-pages"), NodeFilter.SHOW_TEXT);
  const found = [];
  while (texts.nextNode()) {
    for (const { 0: word, index } of texts.currentNode.data.matchAll(/\\p{L}+/gu)) {
      const range = new Range();
      range.setStart(texts.currentNode, index);
      range.setEnd(texts.currentNode, index + word.length);
      const { left, top, width, height } = range.getBoundingClientRect();
      const [x, y] = [left + width / 2, top + height / 2];
      if (boxes.some((box) => box.left < x && x < box.right && box.top < y && y < box.bottom)) {
        found.push([word, [x, y]]);
      }
    }
  }
  return found;
}"""


def formatted(text, properties):
    return f'<w:r><w:rPr>{properties}</w:rPr><w:t xml:space="preserve">{text}</w:t></w:r>'


def wait_for_marks(page, *words):
    def marked():
        return sorted(word for word, _ in page.evaluate(_MARKED))

    wait_for(page, lambda: marked() == sorted(words), f"marks on {words}")


def right_click(page, word):
    page.mouse.click(*dict(page.evaluate(_MARKED))[word], button="right")


class SpellingTests(DocumentJourney):
    def open_file(self, visitor, *paragraphs):
        self.call(visitor, "PUT", PATH, word_file(*paragraphs))
        visitor.page.goto(self.origin(visitor) + "/files/Plan.docx?open=1")
        wait_for_state(visitor.page, "saved")
        return visitor.page

    @second_tier
    def test_mistakes_are_marked_corrected_and_added_to_the_dictionary(self):
        visitor = self.new_user("sam.spelling")
        requested = []
        visitor.context.on("request", lambda request: requested.append(request.url))
        german = formatted("Haustürschlüssel Feler", '<w:lang w:val="de-DE"/>')
        code = formatted("printf", "<w:noProof/>")
        page = self.open_file(
            visitor, paragraph("We recieve Okonkwo."), paragraph(german), paragraph(code)
        )
        wait_for_marks(page, "recieve", "Okonkwo", "Feler")
        loaded = re.findall(r"dictionaries/(.*?)/words", "\n".join(requested))
        self.assertEqual(loaded, ["en", "de"])

        right_click(page, "Feler")
        expect(page.get_by_role("button", name="Fehler", exact=True)).to_be_visible()
        visitor.check_accessibility()
        page.get_by_role("button", name="Fehler", exact=True).click()
        wait_for_marks(page, "recieve", "Okonkwo")
        page.keyboard.press("F7")
        expect(page.get_by_role("button", name="receive", exact=True)).to_be_focused()
        page.keyboard.press("Enter")
        page.keyboard.press("End")
        page.keyboard.type(" Teh unfinis")
        wait_for_marks(page, "Okonkwo", "Teh")
        page.keyboard.press("Home")
        wait_for_marks(page, "Okonkwo", "Teh", "unfinis")
        right_click(page, "Okonkwo")
        page.get_by_role("button", name="Add to personal dictionary").click()
        wait_for_marks(page, "Teh", "unfinis")

        page.keyboard.press("Control+s")
        wait_for_state(page, "saved")
        stored = ZipFile(BytesIO(self.call(visitor, "GET", PATH).body())).read("word/document.xml")
        text = re.sub("<.*?>", "", stored.decode())
        self.assertIn("We receive Okonkwo. Teh unfinisHaustürschlüssel Fehler", text)
        page.reload()
        wait_for_state(page, "saved")
        wait_for_marks(page, "Teh", "unfinis")
        page.get_by_role("button", name="Spelling", exact=True).click()
        page.get_by_role("button", name="Personal dictionary", exact=True).click()
        page.get_by_role("button", name="Remove Okonkwo").click()
        wait_for_marks(page, "Okonkwo", "Teh", "unfinis")
        self.check_page(visitor)

    @second_tier
    def test_f7_scrolls_to_the_word_and_only_if_it_is_out_of_sight(self):
        text = f"{'A fine sentence. ' * 250}Feler"
        page = self.open_file(self.new_user("sid.spelling"), paragraph("Teh"), paragraph(text))
        wait_for_marks(page, "Teh", "Feler")
        page.set_viewport_size({"width": 1280, "height": 600})
        page.keyboard.press("F7")
        expect(page.get_by_role("button", name="The", exact=True)).to_be_focused()
        expect(page.locator(".word-editor")).to_have_js_property("scrollTop", 0)
        page.keyboard.press("Escape")
        page.keyboard.press("F7")
        expect(page.get_by_label("Suggestions for “Feler”")).to_be_visible()
        expect(page.locator(".misspelled").last).to_be_in_viewport(ratio=1)

    @second_tier
    def test_a_mark_goes_at_once_when_a_letter_completes_its_word(self):
        """The next check waits for a pause in typing, which never comes here."""
        page = self.open_file(self.new_user("sol.spelling"), paragraph("rong Teh wor"))
        wait_for_marks(page, "rong", "Teh", "wor")
        page.evaluate("() => { Worker.prototype.postMessage = () => {}; }")
        page.keyboard.type("w")
        wait_for_marks(page, "Teh", "wor")
        page.keyboard.press("End")
        page.keyboard.type("d")
        wait_for_marks(page, "Teh")

    @second_tier
    def test_it_recovers_from_a_failed_download_and_can_be_turned_off(self):
        visitor = self.new_user("sue.spelling")
        visitor.context.route("**/words.txt", lambda route: route.abort(), times=1)
        with visitor.ignoring("words.txt", "ERR_FAILED"):
            page = self.open_file(visitor, paragraph("We recieve it."))
            expect(page.get_by_text("The spell check could not be loaded.")).to_be_visible()
        page.evaluate("dispatchEvent(new Event('online'))")
        wait_for_marks(page, "recieve")
        page.get_by_role("button", name="Spelling", exact=True).click()
        page.get_by_role("button", name="Turn off spell check").click()
        wait_for_marks(page)
        page.reload()
        wait_for_state(page, "saved")
        page.get_by_role("button", name="Spelling", exact=True).click()
        self.assertEqual([x.url for x in page.workers if "spelling" in x.url], [])
        page.get_by_role("button", name="Turn on spell check").click()
        wait_for_marks(page, "recieve")
