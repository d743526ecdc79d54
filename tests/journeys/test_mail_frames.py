"""HTML mail that the page's script puts into a cached frame."""

from __future__ import annotations

import smtplib

from playwright.sync_api import Locator, Page, Request, Route, expect

from tests.journeys.browser import Visitor, wait_for
from tests.journeys.mail_case import MailCase
from tests.services.mail.forms import message, part
from tests.tiers import second_tier

FRAME = "iframe.html"
HTML = (
    "<style>p { color: rgb(1, 2, 3); background: url(https://shop.example/a) }</style>"
    '<a href="#end">Down</a><img src="https://shop.example/b">'
    '<div style="height: 3000px; background: url(https://shop.example/c)"></div>'
    '<p id="end">The end</p>'
)
IMAGE = '<svg xmlns="http://www.w3.org/2000/svg" width="10" height="2000"/>'
_TRANSFERRED = "it => it.contentWindow.performance.getEntriesByType('navigation')[0].transferSize"


@second_tier
class FramesJourney(MailCase):
    def reader(self, name: str) -> Visitor:
        visitor = self.new_user(name)
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            smtp.sendmail("nils@example.org", name, message(part("text/html", HTML), "News"))
        return visitor

    def shown_end(self, page: Page, height: int = 3000) -> Locator:
        """Wait until the text has its style and its height, and return its last paragraph."""
        frame = page.locator(FRAME)
        wait_for(page, lambda: frame.evaluate("it => it.clientHeight") > height, "the height")
        end = page.frame_locator(FRAME).get_by_text("The end")
        expect(end).to_have_css("color", "rgb(1, 2, 3)")
        return end

    def test_the_frame_needs_no_request_and_keeps_its_text(self) -> None:
        reader = self.reader("framke")
        page, frame = reader.page, reader.page.locator(FRAME)
        self.open(reader, "News")
        self.shown_end(page)
        page.go_back()
        expect(frame).to_have_count(0)
        page.go_forward()
        end = self.shown_end(page)
        self.assertEqual(frame.evaluate(_TRANSFERRED), 0)
        page.frame_locator(FRAME).get_by_text("Down").click()
        expect(end).to_be_in_viewport()
        for step in ("it.contentWindow.location.reload()", "it.parentNode.append(it)"):
            frame.evaluate(f"it => new Promise((done) => {{ it.onload = () => done(); {step}; }})")
            self.shown_end(page)
        page.goto(self.origin(reader) + "/healthz")
        page.go_back()
        self.shown_end(page)

    def test_images_load_only_on_request(self) -> None:
        reader = self.reader("framila")
        requested: list[Request] = []

        def answer(route: Route) -> None:
            requested.append(route.request)
            route.fulfill(content_type="image/svg+xml", body=IMAGE)

        reader.context.route("https://shop.example/**", answer)
        self.open(reader, "News")
        self.shown_end(reader.page)
        self.assertEqual(requested, [])
        reader.page.get_by_role("link", name="Show images").click()
        self.shown_end(reader.page, height=5000)
        self.assertTrue(reader.page.locator(FRAME).get_attribute("data-body"))
        wait_for(reader.page, lambda: len(requested) >= 3, "the backgrounds")
        # For backgrounds, Chromium ignores the policy and sends the origin, also in a whole document.
        image = next(each for each in requested if each.url.endswith("/b"))
        self.assertNotIn("referer", image.all_headers())

    def test_an_error_page_is_not_filled(self) -> None:
        """A proxy's error page has no policy, and another release's cannot be shown in a frame."""
        reader = self.reader("framund")
        page = reader.page
        headers = {"content-type": "text/html"}
        reader.context.route(
            "**/mail-frame", lambda route: route.fulfill(status=404, headers=headers, body="No")
        )
        with reader.ignoring("404", "X-Frame-Options"):
            for option in ("SAMEORIGIN", "DENY"):
                headers["x-frame-options"] = option
                self.open(reader, "News")
                expect(page.locator(FRAME)).to_have_attribute("src", "/mail/inbox/1/html")
                self.shown_end(page)
                page.go_back()
                expect(page.locator(FRAME)).to_have_count(0)
