"""Chat between browsers on different frontends."""

from __future__ import annotations

from playwright.sync_api import expect

from tests.journeys.browser import PHONE
from tests.journeys.journey import PASSWORD, Journey
from tests.web.api.case import basic

_OFFLINE = "ERR_INTERNET_DISCONNECTED", "ERR_FAILED", "Failed to fetch"
POST_MANY = """async ([texts, thread]) => {
  const channel = document.querySelector(".timeline").dataset.channel;
  const headers = {"x-csrf-token": document.querySelector("meta[name=csrf]").content};
  for (const text of texts) {
    const body = JSON.stringify({id: crypto.randomUUID(), text, thread});
    await fetch(`/chat/c/${channel}/messages`, {method: "POST", headers, body});
  }
}"""
_MARK_READ = """async (message) => {
  const channel = document.querySelector(".timeline").dataset.channel;
  const headers = {"x-csrf-token": document.querySelector("meta[name=csrf]").content};
  await fetch(`/chat/c/${channel}/read`, {method: "POST", headers, body: JSON.stringify({message})});
}"""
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


def field(place):
    return place.locator(".message-writing textarea").first


def post(place, text):
    field(place).fill(text)
    field(place).press("Enter")


def stored(place):
    return place.locator(".message[data-id]:visible")


def message(place, text):
    return stored(place).filter(has_text=text).first


def texts(place):
    return stored(place).locator(".message-content")


def choose(place, text, action):
    message(place, text).locator(".message-content").click()
    place.get_by_role("button", name="More actions").click()
    place.locator("#message-menu").get_by_role("button", name=action).click()


def press_on_last(place, key):
    field(place).press("Shift+Tab")
    place.keyboard.press("ArrowUp")
    stored(place).last.press(key)


class ChatJourney(Journey):
    def meet(self, *names):
        """Return users on different frontends, who have opened a new channel."""
        visitors = []
        for number, name in enumerate(names, 1):
            url = self.cluster.frontend_url(number)
            visitor = self.new_user(name, at=f"{url}/login")
            api, headers = f"{url}/api/v1/chat/channels", {"authorization": basic(name, PASSWORD)}
            if visitors:
                path, body = f"{api}/{names[0]}/messages", {"text": "joined"}
            else:
                path, body = api, {"name": name}
            self.assertTrue(visitor.context.request.post(path, data=body, headers=headers).ok)
            visitor.page.goto(f"{url}/chat/c/{names[0]}")
            visitors.append(visitor)
        return visitors

    def test_a_conversation_takes_few_positions_and_none_is_lost(self):
        rosa, sam = (each.page for each in self.meet("rosa", "sam"))
        sam.clock.install()
        sent = []
        sam.on(
            "request", lambda x: "/chat/" in x.url and x.url.endswith("/read") and sent.append(x)
        )

        def write(text):
            post(rosa, text)
            expect(message(sam, text)).to_be_in_viewport()
            sam.clock.run_for(100)
            return message(sam, text).get_attribute("data-id")

        def is_stored(message_id):
            return lambda x: x.url.endswith("/read") and message_id in x.request.post_data

        for number in range(10):
            write(f"Message {number}")
            sam.clock.fast_forward(11_000)
        self.assertLessEqual(len(sent), 6)
        last = write("Before another window")
        with sam.expect_response(is_stored(last)):
            sam.evaluate("dispatchEvent(new Event('blur'))")
        # The fake clock hides that a page was reloaded.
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

    def test_conversation(self):
        """Each one sees at once what the other one writes and changes, also after a lost connection."""
        visitor, other = self.meet("carl", "dora")
        carl, dora = visitor.page, other.page
        post(carl, "The freezer is warn <b>&amp;amp;")
        expect(message(dora, "The freezer is warn <b>&amp;")).to_be_visible()
        field(carl).press("ArrowUp")
        carl.get_by_label("Edit message").fill("The freezer is warm")
        carl.keyboard.press("Enter")
        expect(message(dora, "is warm")).to_contain_text("(edited)")
        expect(field(carl)).to_be_focused()

        press_on_last(dora, "t")
        post(dora.locator(".side-panel"), "Which one?")
        carl.get_by_role("link", name="1 reply").click()
        expect(texts(carl.locator(".side-panel"))).to_have_text(
            ["The freezer is warm", "Which one?"]
        )
        self.check_page(visitor)
        carl.go_back()
        expect(carl.locator(".side-panel")).to_have_count(0)
        dora.keyboard.press("Escape")

        # The first message is stored, but neither the response nor the second message gets through.
        def cut_off(route):
            if "first" in route.request.post_data:
                route.fetch()
            route.abort()

        with visitor.ignoring(*_OFFLINE):
            carl.route("**/messages", cut_off)
            post(carl, "first")
            post(carl, "second")
            expect(carl.locator(".is-waiting", has_text="second")).to_contain_text("Not sent yet")
            expect(message(dora, "first")).to_be_visible()
            carl.reload()
            carl.unroute("**/messages")
            for page in (carl, dora):
                expect(texts(page)).to_have_text(
                    ["joined", "The freezer is warm", "first", "second"]
                )
        expect(carl.locator(".is-waiting")).to_have_count(0)

        choose(carl, "first", "Delete")
        carl.get_by_role("button", name="Undo").click()
        choose(carl, "second", "Delete")
        carl.reload()
        for page in (carl, dora):
            expect(texts(page)).to_have_text(["joined", "The freezer is warm", "first"])

    def test_typing_goes_to_the_field(self):
        """After a click on a message, the letters of a sentence must not pin, edit and delete it."""
        idris = self.meet("idris")[0].page
        expect(field(idris)).to_be_focused()
        idris.keyboard.type("one\n")
        message(idris, "one").locator(".message-content").click()
        idris.keyboard.press("Backspace")
        idris.keyboard.type("please wait\n")
        expect(texts(idris)).to_have_text(["one", "please wait"])
        idris.goto(idris.locator(".message-time").first.evaluate("(link) => link.href"))
        expect(message(idris, "one")).to_be_focused()
        idris.keyboard.type("really")
        expect(field(idris)).to_have_value("really")

    def test_another_tab_sends_what_a_closed_one_has_left(self):
        (visitor,) = self.meet("jens")
        other = visitor.context.new_page()
        other.route("**/messages", lambda route: route.abort())
        with visitor.ignoring(*_OFFLINE):
            other.goto(visitor.page.url)
            post(other, "left behind")
            expect(other.locator(".is-waiting")).to_contain_text("Not sent yet")
            other.close()
        expect(texts(visitor.page)).to_have_text(["left behind"])

    def test_enter_chooses_what_was_meant(self):
        (visitor,) = self.meet("kasimir")
        kasimir = visitor.page
        for name in ("lorenz", "moritz"):
            self.new_user(name)
        api, headers = (
            f"{self.origin(visitor)}/api/v1/chat",
            {"authorization": basic("kasimir", PASSWORD)},
        )
        send = kasimir.request.post
        self.assertTrue(send(f"{api}/channels", data={"name": "27-kasimir"}, headers=headers).ok)
        three = send(f"{api}/conversations", data={"people": ["lorenz", "moritz"]}, headers=headers)
        send(f"{api}/channels/{three.json()['id']}/messages", data={"text": "hi"}, headers=headers)
        kasimir.reload()

        field(kasimir).press_sequentially("issue #27")
        expect(kasimir.get_by_role("option", name="27-kasimir")).to_be_visible()
        kasimir.keyboard.press("Enter")
        expect(texts(kasimir)).to_have_text(["issue #27"])

        kasimir.keyboard.press("Control+k")
        kasimir.keyboard.type("lorenz\n")
        expect(kasimir.get_by_role("heading", level=1)).to_contain_text("lorenz")
        expect(kasimir.get_by_role("heading", level=1)).not_to_contain_text("moritz")

    def test_reactions_pins_links_and_refusals(self):
        visitor, other = self.meet("emil", "fritz")
        emil, fritz = visitor.page, other.page
        post(emil, "Lunch?")
        expect(message(fritz, "Lunch?")).to_be_visible()
        press_on_last(fritz, "r")
        fritz.keyboard.type("pizza")
        fritz.get_by_text("🍕").first.click()
        emil.get_by_role("button", name="🍕 1", pressed=False).click()
        expect(fritz.get_by_role("button", name="🍕 2", pressed=True)).to_be_visible()

        fritz.locator("[data-pins]").click()
        expect(fritz.get_by_text("Nothing is pinned.")).to_be_visible()
        choose(emil, "Lunch?", "Pin")
        expect(texts(fritz.locator(".pins"))).to_have_text(["Lunch?"])
        self.check_page(other)

        choose(fritz, "Lunch?", "Mark as unread")
        expect(fritz.locator(".new-line + .message")).to_contain_text("Lunch?")
        fritz.reload()
        expect(fritz.locator(".new-line + .message")).to_contain_text("Lunch?")

        with visitor.ignoring("429"):
            refusal = {"status": 429, "json": {"error": "Too fast."}}
            emil.route("**/messages", lambda route: route.fulfill(**refusal), times=1)
            post(emil, "precious")
            expect(emil.get_by_role("alert").filter(has_text="Too fast.")).to_be_visible()
            expect(field(emil)).to_have_value("precious")

        root = message(emil, "Lunch?").get_attribute("data-id")
        emil.evaluate(POST_MANY, [[f"reply {number}." for number in range(80)], root])
        emil.get_by_role("link", name="80 replies").click()
        link = message(emil, "reply 31.").locator(".message-time").get_attribute("href")
        fritz.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        fritz.goto(self.origin(other) + link)
        expect(fritz.locator(".side-panel .is-linked", has_text="reply 31.")).to_be_in_viewport()

    def test_history_loads_without_jumps_in_a_bounded_list(self):
        visitor, other = self.meet("gerd", "hugo")
        gerd, hugo = visitor.page, other.page
        with visitor.ignoring(*_OFFLINE):
            visitor.context.set_offline(True)
            hugo.evaluate(POST_MANY, [[f"n{number}" for number in range(100)], ""])
            visitor.context.set_offline(False)
            expect(texts(gerd)).to_have_text(["joined", *(f"n{number}" for number in range(100))])
        gerd.evaluate(POST_MANY, [[f"n{number}" for number in range(100, 200)], ""])
        # Each frontend has its own limit for a sender.
        urls = gerd.url, hugo.url
        for page, url, first in ((gerd, urls[1], 200), (hugo, urls[0], 300)):
            page.goto(url)
            page.evaluate(POST_MANY, [[f"n{number}" for number in range(first, first + 100)], ""])
        # The page stores its position later, and a channel opens at the first unread message.
        gerd.evaluate(_MARK_READ, message(gerd, "n399").get_attribute("data-id"))
        gerd.reload()
        expect(stored(gerd)).to_have_count(50)
        while gerd.get_by_role("link", name="Older messages").count():
            self.assertLess(gerd.evaluate(_JUMP_AT_END, True), 1.5)
        expect(texts(gerd)).to_have_text(["joined", *(f"n{number}" for number in range(299))])

        # As when an image above the view is loaded
        seen = message(gerd, "n100")
        seen.scroll_into_view_if_needed()
        gerd.evaluate("new Promise(requestAnimationFrame)")
        top = seen.bounding_box()["y"]
        message(gerd, "joined").evaluate("(message) => { message.style.height = '400px'; }")
        post(hugo, "newest")
        expect(gerd.get_by_role("button", name="New messages")).to_be_visible()
        self.assertAlmostEqual(seen.bounding_box()["y"], top, delta=1.5)

        self.assertLess(gerd.evaluate(_JUMP_AT_END, False), 1.5)
        expect(texts(gerd)).to_have_text([f"n{number}" for number in range(49, 349)])
        gerd.get_by_role("button", name="New messages").click()
        expect(message(gerd, "newest")).to_be_in_viewport()

    def test_drafts_are_private(self):
        """Drafts are not shown to another user of the same tab."""
        url = self.cluster.frontend_url(1)
        ilka = self.new_user("ilka", at=f"{url}/login")
        ilka.page.goto(f"{url}/chat")
        field(ilka.page).fill("for ilka's eyes")
        ilka.page.reload()
        expect(field(ilka.page)).to_have_value("for ilka's eyes")
        self.log_out(ilka.page)
        self.sign_up(ilka, "ines")
        ilka.page.goto(f"{url}/chat")
        expect(field(ilka.page)).to_have_value("")
