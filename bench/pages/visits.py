"""What the browser does, and how it is measured."""

from __future__ import annotations

import base64
import hashlib
import shutil
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from tempfile import TemporaryDirectory
from typing import Any, Final

from attrs import frozen
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from playwright.sync_api import Page, Playwright

from bench.clouds import Certificate
from bench.pages.line import Line

_QUIET_S: Final = 0.7
_PATIENCE_MS: Final = 120_000
_HELPERS: Final = """
performance.setResourceTimingBufferSize(1000);
addEventListener("mouseup", () => sessionStorage.setItem("clicked", Date.now()), true);
window.shows = (selector) => {
  const [outer, inner] = selector.split(" >>> ");
  const page = inner ? document.querySelector(outer)?.contentDocument : document;
  const hasRun = page?.defaultView.performance.getEntriesByType("navigation")[0]?.domContentLoadedEventEnd;
  return hasRun && page.querySelector(inner ?? outer);
};
"""
_WHEN_SHOWN: Final = """(selector) => shows(selector)
  && new Promise((resolve) => requestAnimationFrame(() => resolve(Date.now())))"""
_COUNT_REQUESTS: Final = """() => {
  const entries = performance.getEntriesByType("resource");
  const sent = entries.filter((each) => each.transferSize && each.initiatorType !== "iframe");
  const isNewPage = !window.isCounted && location.protocol === "https:";
  window.isCounted = true;
  performance.clearResourceTimings();
  return sent.length + isNewPage;
}"""


@frozen
class Click:
    """Selectors. `FRAME >>> ELEMENT` is an element in a frame."""

    name: str
    target: str
    shown: str


@frozen
class Part:
    path: str
    shown: str
    clicks: tuple[Click, ...] = ()


@frozen
class Figures:
    wait_ms: float
    processor_ms: float
    requests: int
    received_kb: float


@contextmanager
def new_profile(playwright: Playwright, certificate: Certificate) -> Iterator[Page]:
    """Yield a page with an empty cache. Only a profile on disk keeps compiled scripts."""
    key = x509.load_pem_x509_certificate(certificate.cert.read_bytes()).public_key()
    digest = hashlib.sha256(key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    # If Chromium only ignored the error, it would cache nothing.
    trust = f"--ignore-certificate-errors-spki-list={base64.b64encode(digest.digest()).decode()}"
    program = shutil.which("chromium-headless-shell") or shutil.which("chromium")
    with TemporaryDirectory() as profile:
        context = playwright.chromium.launch_persistent_context(
            profile, executable_path=program, args=[trust, "--disable-gpu"], reduced_motion="reduce"
        )
        with closing(context):
            context.set_default_timeout(_PATIENCE_MS)
            context.add_init_script(_HELPERS)
            yield context.pages[0]


class Visit:
    def __init__(self, page: Page, line: Line, part: Part, slowdown: int) -> None:
        self._page = page
        self._line = line
        self._part = part
        assert page.context.browser is not None
        self._browser = page.context.browser.new_browser_cdp_session()
        session = page.context.new_cdp_session(page)
        session.send("Emulation.setCPUThrottlingRate", {"rate": slowdown})

    def steps(self) -> Iterator[tuple[str, Figures]]:
        yield "empty cache", self._measure()
        # Chromium stores compiled scripts at their second use.
        for click in self._part.clicks:
            self._measure(click)
        self._measure()
        yield "warm cache", self._measure()
        for click in self._part.clicks:
            yield click.name, self._measure(click)

    def _measure(self, click: Click | None = None) -> Figures:
        """Click, or else load the page."""
        page, line = self._page, self._line
        if click is None and page.url.startswith(line.url):
            page.evaluate("sessionStorage.clear()")  # It would open the new mail again.
        before_s = self._processor_s()
        before_bytes = line.down.sent_bytes
        if click is None:
            page.goto(line.url + self._part.path, wait_until="commit")
        else:
            target = page.locator(f"{click.target}:visible").first
            # Further to the right, a row shows its buttons under the pointer.
            target.click(position={"x": 10, "y": 10}, force=True, no_wait_after=True)
        shown = page.wait_for_function(_WHEN_SHOWN, arg=(click or self._part).shown, polling=10)
        start_ms = page.evaluate("+sessionStorage.clicked" if click else "performance.timeOrigin")
        wait_ms = shown.json_value() - start_ms
        time.sleep(_QUIET_S)
        while line.quiet_s < _QUIET_S:
            page.wait_for_timeout(100)
        used_s = sum(now - before_s.get(pid, 0) for pid, now in self._processor_s().items())
        requests = sum(frame.evaluate(_COUNT_REQUESTS) for frame in page.frames)
        return Figures(
            wait_ms, used_s * 1000, requests, (line.down.sent_bytes - before_bytes) / 1000
        )

    def _processor_s(self) -> dict[int, float]:
        processes: Any = self._browser.send("SystemInfo.getProcessInfo")["processInfo"]
        return {each["id"]: each["cpuTime"] for each in processes}
