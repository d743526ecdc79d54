"""Base class of the browser tests in which people have the document `Plan.md` open."""

from base64 import b64encode
from contextlib import contextmanager

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.journey import PASSWORD, Journey

_OPENED = "(await pageModule('js/documents/main.js')).opened"


def run_in_editor(page, expression):
    """Evaluate an expression that can use `view` and `shared`."""
    return page.evaluate(
        f"async () => {{ const {{view, shared}} = await {_OPENED}; return {expression}; }}"
    )


def source(page):
    return run_in_editor(page, "view.state.doc.toString()")


def text_box(page):
    return page.get_by_role("textbox", name="Text", exact=True)


def wait_for_state(page, state):
    expect(page.locator("[data-document]")).to_have_attribute("data-state", state)


class DocumentJourney(Journey):
    def open_together(self, text, *names):
        """Return new users, at alternating frontends. The first owns the file, and all can edit it."""
        visitors = [
            self.new_user(x, self.cluster.frontend_url(i % 2 + 1)) for i, x in enumerate(names)
        ]
        self.put(visitors[0], text)
        for name in names[1:]:
            self.share(visitors[0], name, can_edit=True)
        for each in visitors:
            each.page.goto(self.origin(each) + "/file/edit?folder=root&name=Plan.md")
            wait_for_state(each.page, "saved")
        return visitors

    def call(self, visitor, method, path, data=None):
        headers = {
            "authorization": "Basic " + b64encode(f"{visitor.name}:{PASSWORD}".encode()).decode()
        }
        answer = visitor.context.request.fetch(
            self.origin(visitor) + path, method=method, headers=headers, data=data
        )
        self.assertTrue(answer.ok, answer.text())
        return answer

    def put(self, visitor, text):
        self.call(visitor, "PUT", "/dav/Plan.md", text.encode())

    def share(self, owner, name, *, can_edit):
        self.call(
            owner,
            "POST",
            "/api/v1/shares",
            {"path": "/Plan.md", "recipient": name, "can_edit": can_edit},
        )

    def type_at(self, page, key, text):
        text_box(page).press(key)
        page.keyboard.type(text)

    @contextmanager
    def offline(self, visitor):
        self.enterContext(visitor.ignoring("ERR_INTERNET_DISCONNECTED", "WebSocket"))
        visitor.context.set_offline(True)
        wait_for_state(visitor.page, "offline")
        yield
        visitor.context.set_offline(False)

    def wait_for_text(self, text, *pages):
        for page in pages:
            wait_for(page, lambda page=page: source(page) == text, f"the text {text!r}")

    def wait_for_file(self, visitor, text):
        wait_for(
            visitor.page,
            lambda: self.call(visitor, "GET", "/dav/Plan.md").text() == text,
            "the file",
        )
