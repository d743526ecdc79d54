"""The installed app, with its service worker."""

from __future__ import annotations

from playwright.sync_api import Page, expect

from tests.journeys.browser import wait_for
from tests.journeys.journey import PASSWORD, Journey

# The request that a phone's share sheet causes.
_SHARE = """([text, names]) => {
  const form = Object.assign(document.createElement("form"), {
    action: "/share", method: "post", enctype: "multipart/form-data" });
  const files = new DataTransfer();
  names.forEach((name) => files.items.add(new File(["content of " + name], name)));
  for (const field of [{ name: "text", value: text }, { name: "files", type: "file" }]) {
    form.append(Object.assign(document.createElement("input"), field));
  }
  form.elements.files.files = files.files;
  document.body.append(form);
  form.submit();
}"""
_STORED = """async () => {
  const opened = await Promise.all((await caches.keys()).map((name) => caches.open(name)));
  const cached = await Promise.all(opened.map((cache) => cache.keys()));
  const urls = cached.flat().map(({ url }) => url).filter((url) => !url.includes("/static/"));
  const databases = (await indexedDB.databases()).map(({ name }) => name);
  const keys = [...Object.keys(localStorage), ...Object.keys(sessionStorage)];
  return [...urls, ...databases, ...keys.filter((key) => key !== "shared-seen")];
}"""


class AppJourney(Journey):
    service_workers = "allow"

    def test_sharing_outlasts_a_login_and_nothing_outlasts_a_logout(self) -> None:
        uma = self.new_user("uma-app", at_home=True)
        page = uma.page
        wait_for(page, lambda: page.evaluate("!!navigator.serviceWorker.controller"), "the worker")
        self.share(page, "", "private.txt")
        expect(page.get_by_text("private.txt")).to_be_visible()
        page.evaluate("localStorage.draft = sessionStorage.draft = 'x'; void indexedDB.open('x')")
        self.log_out(page)
        expect(page.get_by_role("heading", name="Log in")).to_be_visible()
        wait_for(page, lambda: not page.evaluate(_STORED), "an empty browser")

        self.share(page, "https://example.org/?a=<b>", "sky.jpg")
        expect(page.get_by_text("What you shared is not saved yet")).to_be_visible()
        page.get_by_label("Name").fill("uma-app")
        page.get_by_label("Password").fill(PASSWORD)
        page.get_by_role("button", name="Log in", exact=True).click()
        items = page.get_by_role("list", name="Shared items").locator(".text")
        expect(items).to_have_text(["sky.jpg", "https://example.org/?a=<b>"])
        self.check_page(uma)
        page.get_by_role("button", name="Save in a folder").click()
        page.get_by_role("button", name="Save here").click()
        expect(page.get_by_text("2 files saved")).to_be_visible()
        read = "(name) => fetch('/files/' + name).then((response) => response.text())"
        self.assertEqual(page.evaluate(read, "sky.jpg"), "content of sky.jpg")
        self.assertEqual(page.evaluate(read, "Shared text.txt"), "https://example.org/?a=<b>")

        self.share(page, "for the chat", "plan.txt")
        page.get_by_role("button", name="Open in chat").click()
        expect(page.get_by_label("Message", exact=True)).to_have_value("for the chat")
        expect(page.get_by_role("list", name="Attached files")).to_contain_text("plan.txt")
        wait_for(page, lambda: "/share/" not in str(page.evaluate(_STORED)), "an empty cache")

    def share(self, page: Page, text: str, *names: str) -> None:
        with page.expect_navigation():
            page.evaluate(_SHARE, [text, names])
