"""What is typed into a message in browsers: reloads, directions and times."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.mail_case import MailCase
from tests.tiers import second_tier

# Whether the text of a paragraph is nearer to its right edge.
_IS_AT_THE_RIGHT = """(block) => {
  const range = document.createRange();
  range.selectNodeContents(block.firstChild);
  const [text, box] = [range.getBoundingClientRect(), block.getBoundingClientRect()];
  return box.right - text.right < text.left - box.left;
}"""


class TypingJourney(MailCase):
    @second_tier
    def test_last_words_survive_a_reload_and_closing_the_tab(self):
        severin = self.new_user("severin")
        page, origin = severin.page, self.origin(severin)
        editor = page.get_by_role("textbox", name="Message")
        page.goto(origin + "/mail/compose")
        with severin.ignoring("ERR_", "/mail/save"):
            # The page is reloaded before the server has the words.
            severin.context.route("**/mail/save", lambda route: route.abort())
            page.get_by_label("Subject").fill("Unsaved")
            editor.press_sequentially("one")
            page.reload()
            expect(editor).to_have_text("one")
            expect(page.get_by_label("Subject")).to_have_value("Unsaved")
            severin.context.unroute("**/mail/save")
            expect(page.get_by_text("Draft saved")).to_be_visible()
            page.goto(origin + "/mail/drafts")
            self.line(page, "Unsaved").click()
            expect(editor).to_have_text("one")
            # A browser can reload the address that the page had a moment ago.
            first_url = page.url
            severin.context.route("**/mail/save", lambda route: route.abort())
            page.route(
                "**/*saved=*",
                lambda route: route.fulfill(status=302, headers={"location": first_url}),
                times=1,
            )
            editor.fill("one two")
            page.wait_for_url("**/*saved=*")
            page.reload()
            expect(editor).to_have_text("one two")
            severin.context.unroute("**/mail/save")
            editor.fill("one two three")
            page.reload()
            expect(editor).to_have_text("one two three")
        # The tabs share a process. Chromium kills a process that is slow to close its last tab.
        with page.expect_popup() as opened:
            page.evaluate("void open(location.href)")
        tab = opened.value
        tab.wait_for_url("**/mail/**")
        page.goto(origin + "/mail")
        tab.get_by_label("Subject").fill("Closed")
        with tab.expect_event("close"):
            tab.close(run_before_unload=True)
        page.goto(origin + "/mail/drafts")
        expect(self.line(page, "Closed")).to_be_visible()
        expect(page.locator(".message-list .subject")).to_have_count(1)

    @second_tier
    def test_a_name_that_is_begun_while_the_form_loads_stays_one_recipient(self):
        user = self.new_user("halvard")
        page, held, checked = user.page, [], []
        page.on("request", lambda sent: sent.url.endswith("/chips") and checked.append(sent))
        page.route("**/mail/compose?inline=1", lambda route, _: held.append(route))
        page.goto(self.origin(user) + "/mail")
        page.keyboard.type("chalv")
        expect(page.locator(".docked .early").get_by_label("To")).to_have_value("halv")
        wait_for(page, lambda: held, "the request for the form")
        with page.expect_request("**/*q=halv"):
            held[0].continue_()
        self.assertEqual(checked, [])
        page.keyboard.type("ard,")
        expect(page.frame_locator(".docked iframe").locator(".chip")).to_contain_text(["halvard"])

    @second_tier
    def test_reply_in_hebrew_from_another_time_zone(self):
        tamar = self.new_user("tamar")
        page = tamar.page
        devtools = tamar.context.new_cdp_session(page)
        devtools.send("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Tokyo"})
        self.deliver("tamar@penncloud", ["Question"])
        self.open(tamar, "Question")
        page.get_by_role("link", name="Reply", exact=True).click()
        editor = self.reply_form(page).get_by_role("textbox", name="Message")
        expect(editor).to_contain_text(re.compile("at ..:.. JST, nils@example.org wrote:"))
        page.keyboard.insert_text("שלום עולם!")
        page.keyboard.press("Enter")
        page.keyboard.insert_text("Hello")
        wait_for(
            page,
            lambda: editor.get_by_text("עולם").evaluate(_IS_AT_THE_RIGHT),
            "Hebrew at the right",
        )
        self.assertFalse(editor.get_by_text("Hello").evaluate(_IS_AT_THE_RIGHT))
        self.check_page(tamar)
