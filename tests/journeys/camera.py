"""Opens pages of the demo cloud, and saves them as pictures for the manual."""

from __future__ import annotations

from io import BytesIO
from pathlib import Path
from typing import Final

from PIL import Image
from playwright.sync_api import Locator, Page, expect

from penncloud.cli.demo.samples import PASSWORD
from tests.journeys.browser import Chromium
from tests.journeys.shared import VisitedCluster

# So that the pages load quickly.
_MAX_PICTURE_BYTES: Final = 200 * 1024


def log_in(cluster: VisitedCluster, browser: Chromium, name: str) -> Page:
    page = browser.visitor(name, base_url=cluster.frontend_url(1), locale="en-US").page
    page.goto("/login")
    page.get_by_label("Username").fill(name)
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_role("button", name="Log in", exact=True).click()
    expect(page.get_by_role("heading", name=f"Hello, {name}")).to_be_visible()
    return page


class Camera:
    """Takes pictures of one browser tab."""

    def __init__(self, page: Page, target: Path) -> None:
        self._page = page
        self._target = target

    def _open(self, path: str, height: int = 760, width: int = 1280) -> None:
        self._page.set_viewport_size({"width": width, "height": height})
        self._page.goto(path)

    def _save(self, name: str, part: Locator | Page | None = None) -> None:
        """Save the tab, a part of it, or another tab. With 256 colours, the file is much smaller."""
        page = part if isinstance(part, Page) else self._page
        page.wait_for_load_state("load")
        page.evaluate("document.fonts.ready")
        page.mouse.move(0, 0)
        picture = (part or page).screenshot(animations="disabled", caret="hide")
        path = self._target / f"{name}.png"
        reduced = Image.open(BytesIO(picture)).quantize(method=Image.Quantize.MAXCOVERAGE, kmeans=1)
        reduced.save(path, optimize=True)
        if path.stat().st_size > _MAX_PICTURE_BYTES:
            raise SystemExit(f"{path} is larger than {_MAX_PICTURE_BYTES} bytes")
