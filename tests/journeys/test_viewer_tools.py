"""The viewer: sharing, versions, notebooks, and page numbers and the search in PDF files."""

from __future__ import annotations

from playwright.sync_api import expect

from penncloud.platform.i18n.catalogues import PSEUDO
from tests.journeys.browser import DESKTOP, PHONE
from tests.journeys.files_case import FilesCase, replace_file
from tests.journeys.scriptless import (
    in_session_of,
    signed_up,
)
from tests.services.previews.notebooks import PNG, code, notebook, printed, prose, result
from tests.services.previews.sample_files import pdf_with_pages
from tests.tiers import second_tier


@second_tier
class ViewerToolsJourney(FilesCase):
    def test_input_methods_and_right_to_left(self) -> None:
        pdf = pdf_with_pages([[f"Chapter {number}"] for number in range(1, 5)])
        visitor = self.user_with("yuki", {"a.pdf": pdf, "b.txt": b"b"})
        page = visitor.page
        page.set_extra_http_headers({"Accept-Language": PSEUDO})
        page.goto(self.origin(visitor) + "/files/")
        page.get_by_role("link", name="a.pdf", exact=True).click()
        expect(page.locator("[data-pdf-count]")).to_have_text("4")
        number = page.locator("[data-pdf-number] input")
        number.fill("\uff13")
        number.dispatch_event("keydown", {"key": "Escape", "isComposing": True})
        expect(number).to_be_focused()
        number.press("Enter")
        expect(number).to_have_value("3")
        expect(page.locator("[data-viewer-next]")).to_be_visible()
        page.keyboard.press("ArrowLeft")
        expect(page.locator("#viewed-name")).to_have_text("b.txt")

    def test_page_numbers_and_search_in_a_pdf_file(self) -> None:
        pages = [[f"Chapter {number}"] for number in range(1, 13)]
        pages[1] += ["The Café budget (draft)"]
        pages[9] += ["A large CAFE bud-", "get, and one more cafe", "budget"]
        visitor = self.open_folder("viveka", {"a.pdf": pdf_with_pages(pages), "b.txt": b"b"})
        page = visitor.page
        number, current = page.get_by_label("Page", exact=True), page.locator("mark[aria-current]")
        status = page.get_by_role("search", name="This file").get_by_role("status")
        page.get_by_role("link", name="a.pdf", exact=True).click()
        expect(page.get_by_text("of 12")).to_be_visible()
        page.keyboard.type("g7\n")
        expect(page.get_by_text("Chapter 7")).to_be_in_viewport()
        expect(number).to_have_value("7")
        page.keyboard.type("g99\n")
        expect(page.get_by_text("Chapter 12")).to_be_in_viewport()
        page.locator('[data-page="5"]').evaluate("page => page.scrollIntoView()")
        expect(number).to_have_value("5")
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        expect(page.get_by_text("Chapter 5")).to_be_in_viewport()
        page.set_viewport_size({"width": DESKTOP[0], "height": DESKTOP[1]})

        page.keyboard.press("Control+f")
        page.keyboard.press("ArrowRight")
        page.keyboard.insert_text("cafe budget")
        expect(status).to_have_text("2 of 3")
        expect(current).to_have_text(["CAFE bud-", "get"])
        expect(current.first).to_be_in_viewport()
        expect(number).to_have_value("10")
        self.check_page(visitor)
        page.keyboard.press("Enter")
        expect(current).to_have_text(["cafe", "budget"])
        page.get_by_role("button", name="Next match").click()
        expect(status).to_have_text("1 of 3")
        expect(current).to_have_text(["Café budget"])
        expect(current).to_be_in_viewport()
        page.keyboard.press("/")
        page.keyboard.insert_text("(draft")
        expect(status).to_have_text("1 of 1")
        page.keyboard.insert_text("s")
        expect(status).to_have_text("No matches")
        page.keyboard.press("Escape")
        expect(page.get_by_label("Find in this file")).to_have_value("")
        expect(page.get_by_role("region", name="Content")).to_be_focused()
        page.keyboard.press("Escape")
        expect(page.get_by_role("dialog")).to_be_hidden()

    def test_share_copy_link_and_versions_with_latency(self) -> None:
        bob = signed_up(self.cluster.url, "vasco")
        visitor = self.user_with("valeska", {"plan.txt": b"# Draft", "z.txt": b"last"})
        page = visitor.page
        replace_file(in_session_of(visitor), "plan.txt", b"# Final")
        visitor.context.grant_permissions(["clipboard-read", "clipboard-write"])
        page.goto(self.origin(visitor) + "/files/")
        visitor.slow_down()
        page.get_by_role("link", name="plan.txt", exact=True).click()
        viewer = page.get_by_role("article", name="plan.txt")
        viewer.get_by_role("link", name="Share").click()
        dialog = page.get_by_role("dialog", name="Share “plan.txt”")
        dialog.get_by_label("Add people or groups").fill("vasco")
        dialog.get_by_role("button", name="Share", exact=True).click()
        expect(dialog.get_by_role("button", name="Remove vasco")).to_be_visible()
        visitor.check_accessibility()
        page.keyboard.press("Escape")
        expect(dialog).to_be_hidden()
        viewer.get_by_role("button", name="Copy link").click()
        expect(viewer.get_by_text("Link copied.")).to_be_visible()
        bob.go(page.evaluate("navigator.clipboard.readText()"))
        self.assertIn("# Final", bob.html)

        viewer.get_by_role("button", name="Versions").click()
        viewer.get_by_role("link", name="7 B").last.click()
        expect(viewer.get_by_text("# Draft")).to_be_visible()
        self.check_page(visitor)
        viewer.get_by_role("button", name="Restore").click()
        expect(viewer.get_by_text("Version restored.")).to_be_visible()
        expect(viewer.get_by_text("Previous version")).to_be_hidden()
        expect(viewer.get_by_text("# Draft")).to_be_visible()
        page.keyboard.press("z")
        expect(viewer.get_by_text("# Final")).to_be_visible()
        page.go_back()
        expect(page.get_by_role("link", name="plan.txt").first).to_be_focused()

    def test_quick_keys_lead_to_a_notebook_with_latency(self) -> None:
        table = "<table><tr><th>n</th></tr><tr><td>42</td></tr></table><script>alert(1)</script>"
        cells = notebook(
            prose("# Growth\n- [x] measure\n- [ ] publish"),
            code("plot()", printed("wide " * 80), result({"image/png": PNG, "text/plain": "Plot"})),
            code("frame", result({"text/html": table})),
        )
        visitor = self.open_folder("vilma", {"1.txt": b"one", "2.txt": b"two", "3.ipynb": cells})
        page = visitor.page
        visitor.slow_down()
        page.get_by_role("link", name="1.txt", exact=True).click()
        page.keyboard.press("ArrowRight")
        page.keyboard.press("ArrowRight")
        expect(page.get_by_role("img", name="Plot")).to_have_js_property("naturalWidth", 300)
        expect(page.get_by_role("cell", name="42", exact=True)).to_be_visible()
        expect(page.get_by_role("checkbox", name="Done", checked=True)).to_have_count(1)
        expect(page.get_by_role("checkbox", name="Done", checked=False)).to_have_count(1)
        self.check_page(visitor)
        page.keyboard.press("Escape")
        expect(page.get_by_role("link", name="3.ipynb", exact=True)).to_be_focused()
