"""Base class of the browser tests of chat. The cases that need no browser are in tests/static."""

import json

from playwright.sync_api import expect

from tests.journeys.journey import PASSWORD, Journey
from tests.journeys.scriptless import signed_up
from tests.processes.user import User
from tests.waiting import PATIENCE_S
from tests.web.api.case import basic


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


class ChatCase(Journey):
    def add_accounts(self, *names):
        for name in names:
            signed_up(self.cluster.url, name)

    def api(self, user, path, method="POST", *, frontend=1, **body):
        """Call the API at a frontend, for the user with this name."""
        client = User(self.cluster.frontend_url(frontend), user, timeout_s=PATIENCE_S)
        headers = {"authorization": basic(user, PASSWORD), "content-type": "application/json"}
        answer = client.request(method, f"/api/v1/{path}", [json.dumps(body).encode()], headers)
        self.assertLess(answer.status, 300, answer.body)
        return json.loads(answer.body or "null")

    def say(self, user, channel, *lines, **options):
        """Post messages, and return the last one."""
        path = f"chat/channels/{channel}/messages"
        return [self.api(user, path, text=each, **options) for each in lines][-1]

    def with_channel(self, user, at="", **options):
        """Return a new user, who has a channel with the same name."""
        visitor = self.new_user(user, at)
        self.api(user, "chat/channels", name=user, **options)
        return visitor

    def open_channel(self, visitor, channel=""):
        visitor.page.goto(f"{self.origin(visitor)}/chat/c/{channel or visitor.name}")
        expect(field(visitor.page)).to_be_focused()
        return visitor.page
