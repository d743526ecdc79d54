"""Chromium with checks of all visited pages.

A `Visitor` has its own cookies. It records violations of the content security policy, uncaught
exceptions and errors in the console, which include responses with status 400 or higher. `Visitor.check`
raises an error if there were any.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final

from playwright.sync_api import (
    Browser,
    BrowserContext,
    ConsoleMessage,
    Locator,
    Page,
    sync_playwright,
)

from tests.journeys.accessibility import find_faults

# How long a step may take on a busy machine with two cores. A failing test waits for so long.
PATIENCE_MS: Final = 30_000
DESKTOP: Final = (1280, 800)
PHONE: Final = (390, 844)

_FLAGS: Final = [
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    # For calls: a camera with a moving picture, a microphone that beeps, and a machine without a network.
    "--use-fake-device-for-media-stream",
    "--use-fake-ui-for-media-stream",
    "--allow-loopback-in-peer-connection",
    # Reusing a frame for its next page saves a tenth of the time. This replaces Playwright's own list.
    "--enable-features=CDPScreenshotNew,RenderDocument:level/crashed-frame",
]

_REPORT_VIOLATIONS: Final = """
addEventListener("securitypolicyviolation", (event) =>
  console.error("CSP: " + event.violatedDirective + " " + event.blockedURI + " " + event.sample));
"""

# Tests get the page's own instance of a module with `await pageModule("js/core/http.js")`.
_PAGE_MODULE: Final = """
window.pageModule = async (name) => {
  const { src } = document.querySelector("script[src*='js/core/page.js']");
  return src.includes("/joined/") ? (await import(src)).load(name) : import(new URL(`../../${name}`, src));
};
"""

_SIDEWAYS: Final = """() => {
  const width = document.documentElement.clientWidth;
  if (document.documentElement.scrollWidth <= width) return [];
  return [...document.querySelectorAll("body *")]
    .filter((one) => one.getBoundingClientRect().right > width + 1)
    .slice(0, 5)
    .map((one) => one.outerHTML.slice(0, 120));
}"""


def find_chromium() -> str | None:
    """Return the path of the browser, if it is installed."""
    return shutil.which("chromium") or shutil.which("chromium-browser")


class Visitor:
    """Browser window with its own cookies."""

    def __init__(self, name: str, context: BrowserContext) -> None:
        self.name = name
        self.context = context
        self.problems: list[str] = []
        self._ignored: list[str] = []
        context.set_default_timeout(PATIENCE_MS)
        context.add_init_script(_REPORT_VIOLATIONS + _PAGE_MODULE)
        context.on("page", self._watch)
        self.page: Page = context.new_page()

    def _watch(self, page: Page) -> None:
        page.on("console", lambda message: self._console(message, page.url))
        page.on("pageerror", lambda error: self._note(f"uncaught: {error}", page.url))

    def _console(self, message: ConsoleMessage, url: str) -> None:
        if message.type == "error":
            self._note(message.text, f"{url} (from {message.location['url']})")

    def _note(self, text: str, url: str) -> None:
        if not any(part in text for part in self._ignored):
            self.problems.append(f"{self.name} at {url}: {text}")

    @contextmanager
    def ignoring(self, *parts: str) -> Iterator[None]:
        """Ignore problems with one of `parts` within the block."""
        self._ignored.extend(parts)
        try:
            yield
        finally:
            for part in parts:
                self._ignored.remove(part)

    def check(self) -> None:
        """Raise AssertionError if there were problems on any page."""
        problems, self.problems = self.problems, []
        if problems:
            raise AssertionError("\n".join(problems))

    def check_accessibility(self) -> None:
        """Raise AssertionError if axe-core reports serious problems on the present page."""
        if findings := find_faults(self.page):
            raise AssertionError(f"{self.page.url}:\n" + "\n".join(findings))

    def slow_down(self, latency_ms: int = 300) -> None:
        """Delay each request of the page, as a slow network does."""
        session = self.context.new_cdp_session(self.page)
        session.send("Network.enable")
        conditions = {"offline": False, "downloadThroughput": -1, "uploadThroughput": -1}
        session.send("Network.emulateNetworkConditions", conditions | {"latency": latency_ms})

    def check_phone_width(self) -> None:
        """Raise AssertionError if the present page is wider than a phone."""
        self.page.set_viewport_size({"width": PHONE[0], "height": PHONE[1]})
        try:
            too_wide = self.page.evaluate(_SIDEWAYS)
        finally:
            self.page.set_viewport_size({"width": DESKTOP[0], "height": DESKTOP[1]})
        if too_wide:
            raise AssertionError(f"{self.page.url} is wider than a phone:\n" + "\n".join(too_wide))

    def close(self) -> None:
        self.context.close()


class Chromium:
    """Browser processes. Chromium's headless shell is preferred, because it is twice as fast."""

    def __init__(self, executable: str) -> None:
        self._playwright = sync_playwright().start()
        self._executable = executable
        self._browsers: dict[str, Browser] = {}  # by executable

    def visitor(self, name: str, *, needs_full_browser: bool = False, **options: Any) -> Visitor:
        """Open a new window. `options` are those of Browser.new_context."""
        shell = None if needs_full_browser else shutil.which("chromium-headless-shell")
        path = shell or self._executable
        if path not in self._browsers:
            # In the locale C, Chromium cannot open files whose names are not ASCII.
            environment = {**os.environ, "LC_ALL": "C.UTF-8"}
            self._browsers[path] = self._playwright.chromium.launch(
                executable_path=path, args=_FLAGS, env=environment
            )
        size = {"width": DESKTOP[0], "height": DESKTOP[1]}
        # Installing the service worker in each new profile would take time.
        usual = {"viewport": size, "color_scheme": "light", "service_workers": "block"}
        usual["reduced_motion"] = "reduce"  # each frame of a transition is painted by the processor
        settings: dict[str, Any] = usual | options
        return Visitor(name, self._browsers[path].new_context(**settings))

    def close(self) -> None:
        for browser in self._browsers.values():
            browser.close()
        self._playwright.stop()


def wait_for[T](
    page: Page, condition: Callable[[], T | None], what: str, timeout_ms: int = PATIENCE_MS
) -> T:
    """Wait until `condition` returns a true value, and return it."""
    deadline = time.monotonic() + timeout_ms / 1000
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"waited in vain for {what}")
        page.wait_for_timeout(100)
    return found


def intercept(page: Page, pattern: Any, handler: Any, **options: Any) -> None:
    """Call `page.route`, and wait until it applies. A loaded page can send requests past a new route."""
    page.route(pattern, handler, **options)
    page.route("**/healthz?probe", lambda route: route.fulfill(status=204))
    is_routed = "fetch('/healthz?probe').then((answer) => answer.status === 204)"
    wait_for(page, lambda: page.evaluate(is_routed), "the route")


def paste(field: Locator, texts: dict[str, str]) -> None:
    """Paste what another program has copied. `texts` are by media type."""
    field.evaluate(
        """(field, texts) => {
          const clipboardData = new DataTransfer();
          Object.entries(texts).forEach(([type, text]) => clipboardData.setData(type, text));
          const options = { clipboardData, bubbles: true, cancelable: true };
          field.dispatchEvent(new ClipboardEvent("paste", options));
        }""",
        texts,
    )


def describe(value: object) -> str:
    """Format a value for an error message."""
    return json.dumps(value, indent=1, default=str)


class Held:
    """Keeps back the requests to an address, until the test lets them pass."""

    def __init__(self, page, pattern):
        self._routes = []
        self._is_holding = True
        intercept(page, re.compile(pattern), self._hold)

    def _hold(self, route):
        if self._is_holding:
            self._routes.append(route)
        else:
            route.continue_()

    def release(self):
        self._is_holding = False
        for route in self._routes:
            route.continue_()
