"""Chat between browsers on different frontends."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.browser import PHONE, wait_for
from tests.journeys.chat_case import ChatCase, choose, field, message, post, stored, texts
from tests.tiers import second_tier

_OFFLINE = "ERR_INTERNET_DISCONNECTED", "ERR_FAILED", "Failed to fetch"
# Scrolls to one end, and returns how far a visible message moves when the next page is added there.
_JUMP_AT_END = """async (isTop) => {
  const list = document.querySelector(".messages");
  const scroller = list.closest(".message-scroller");
  const end = () => [...list.querySelectorAll("[data-id]")].at(isTop ? 0 : -1);
  const frame = () => new Promise(requestAnimationFrame);
  scroller.scrollTop = isTop ? 0 : scroller.scrollHeight;
  const message = end();
  const before = message.getBoundingClientRect().bottom;
  while (end() === message) await frame();
  await frame();
  return Math.abs(message.getBoundingClientRect().bottom - before);
}"""


class ChatJourney(ChatCase):
    def test_a_conversation_takes_few_positions_and_none_is_lost(self):
        writer = self.with_channel("rosa", self.cluster.frontend_url(1))
        reader = self.new_user("sam", self.cluster.frontend_url(2))
        self.say("sam", "rosa", "joined")
        sam = self.open_channel(reader, "rosa")
        sam.clock.install()
        sent = []
        sam.on(
            "request", lambda x: "/chat/" in x.url and x.url.endswith("/read") and sent.append(x)
        )

        def write(text):
            self.say("rosa", "rosa", text)
            expect(message(sam, text)).to_be_in_viewport()
            sam.clock.run_for(100)
            return message(sam, text).get_attribute("data-id")

        def is_stored(message_id):
            return lambda x: x.url.endswith("/read") and message_id in x.request.post_data

        for number in range(10):
            write(f"Message {number}")
            sam.clock.fast_forward(11_000)
        self.assertLessEqual(len(sent), 6)
        # The clock goes on, so on a slow machine the pause can end before the window is left.
        answers = []
        sam.on("response", lambda x: x.url.endswith("/read") and answers.append(x))
        last = write("Before another window")
        sam.evaluate("dispatchEvent(new Event('blur'))")
        wait_for(sam, lambda: any(map(is_stored(last), answers)), "the position")
        # The fake clock hides that a page was reloaded.
        rosa = self.open_channel(writer)
        post(sam, "Before a reload")
        expect(message(rosa, "Before a reload")).to_be_in_viewport()
        rosa.reload()
        expect(field(rosa)).to_be_focused()
        self.assertEqual(rosa.locator(".new-line").count(), 0)
        write("Before leaving")
        channel = sam.locator(".timeline").get_attribute("data-channel")
        sam.get_by_role("link", name="Browse channels").click()
        expect(sam.locator(".timeline")).to_have_count(0)
        expect(sam.locator(f".channel-link[data-id={channel}] [data-count]")).to_have_text("0")

    @second_tier
    def test_typing_goes_to_the_field(self):
        """After a click on a message, the letters of a sentence must not pin, edit and delete it."""
        idris = self.open_channel(self.with_channel("idris"))
        idris.keyboard.type("one\n")
        message(idris, "one").locator(".message-content").click()
        idris.keyboard.press("Backspace")
        idris.keyboard.type("please wait\n")
        expect(texts(idris)).to_have_text(["one", "please wait"])
        idris.goto(idris.locator(".message-time").first.evaluate("(link) => link.href"))
        expect(message(idris, "one")).to_be_focused()
        idris.keyboard.type("really")
        expect(field(idris)).to_have_value("really")
        # A deletion that could still be undone is sent when the page ends.
        choose(idris, "one", "Delete")
        idris.reload()
        expect(texts(idris)).to_have_text(["please wait"])

    @second_tier
    def test_a_link_leads_to_a_reply_on_a_phone(self):
        visitor = self.with_channel("emil")
        root = self.say("emil", "emil", "Lunch?")["id"]
        replies = [self.say("emil", "emil", f"reply {x}.", thread=root) for x in range(80)]
        page = self.open_channel(visitor)
        page.get_by_role("link", name="80 replies").click()
        link = message(page, "reply 31.").locator(".message-time").get_attribute("href")
        self.assertIn(replies[31]["id"], link)
        page.go_back()
        expect(page.locator(".side-panel")).to_have_count(0)
        page.goto(self.origin(visitor) + "/healthz")
        page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        page.goto(self.cluster.url.rstrip("/") + link)
        expect(page.locator(".side-panel .is-linked", has_text="reply 31.")).to_be_in_viewport()

    @second_tier
    def test_history_loads_without_jumps_in_a_bounded_list(self):
        visitor = self.with_channel("gerd")
        self.add_accounts("hugo")
        self.say("hugo", "gerd", "joined")
        gerd, lines = self.open_channel(visitor), [f"n{number}" for number in range(400)]
        with visitor.ignoring(*_OFFLINE):
            visitor.context.set_offline(True)
            self.say("hugo", "gerd", *lines[:100], frontend=2)
            visitor.context.set_offline(False)
            expect(texts(gerd)).to_have_text(["joined", *lines[:100]])
        gerd.goto(self.origin(visitor) + "/healthz")
        # Each frontend has its own limit for a sender.
        self.say("gerd", "gerd", *lines[100:200])
        self.say("gerd", "gerd", *lines[200:300], frontend=2)
        last = self.say("hugo", "gerd", *lines[300:])
        # A channel opens at the first unread message.
        self.api("gerd", "chat/channels/gerd/read", "PUT", last_read=last["id"])
        self.open_channel(visitor)
        expect(stored(gerd)).to_have_count(50)
        while gerd.locator("a:visible", has_text="Older messages").count():
            self.assertLess(gerd.evaluate(_JUMP_AT_END, True), 1.5)
        expect(texts(gerd)).to_have_text(["joined", *(f"n{number}" for number in range(299))])

        newer = gerd.locator("button:visible", has_text="New messages")
        # As when an image above the view is loaded
        seen = message(gerd, "n100")
        seen.scroll_into_view_if_needed()
        gerd.evaluate("new Promise(requestAnimationFrame)")
        top = seen.bounding_box()["y"]
        message(gerd, "joined").evaluate("(message) => { message.style.height = '400px'; }")
        self.say("hugo", "gerd", "newest", frontend=2)
        expect(newer).to_be_visible()
        self.assertAlmostEqual(seen.bounding_box()["y"], top, delta=1.5)

        self.assertLess(gerd.evaluate(_JUMP_AT_END, False), 1.5)
        expect(texts(gerd)).to_have_text([f"n{number}" for number in range(49, 349)])
        newer.click()
        expect(message(gerd, "newest")).to_be_in_viewport()
