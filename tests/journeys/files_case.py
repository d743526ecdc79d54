"""Base class of the browser tests that begin with some files."""

from __future__ import annotations

import json
from collections.abc import Mapping
from urllib.parse import urlencode

from playwright.sync_api import Locator, Page

from penncloud.services.files.tree.entries import ROOT
from tests.journeys.browser import Visitor
from tests.journeys.journey import Journey
from tests.journeys.scriptless import ScriptlessUser, in_session_of


def row(page: Page, name: str) -> Locator:
    return page.locator(f'tr[data-name="{name}"]:visible')


def choose_new(page: Page, item: str) -> None:
    page.get_by_role("button", name="New", exact=True).click()
    page.locator("#new-menu").get_by_role("button", name=item).click()


def store_files(user: ScriptlessUser, files: Mapping[str, bytes]) -> None:
    """Store contents by their paths. A path with a final slash is a folder, and precedes its files."""
    ids = {"": ROOT}
    for path, content in files.items():
        above, _, name = path.removesuffix("/").rpartition("/")
        place = {"folder": ids[above], "name": name}
        if path.endswith("/"):
            ids[path.removesuffix("/")] = user.call("/file/folder", place)["entry"]["id"]
        else:
            answer = user.request("PUT", f"/file/content?{urlencode(place)}", [content])
            assert answer.status == 201, answer


def replace_file(user: ScriptlessUser, name: str, content: bytes) -> None:
    """Store a new version of a file in the root folder."""
    place = {"folder": ROOT, "name": name}
    version = json.loads(user.get(f"/file/entry?{urlencode(place)}"))["entry"]["version"]
    answer = user.request("PUT", f"/file/content?{urlencode(place)}&replace={version}", [content])
    assert answer.status < 300, answer


class FilesCase(Journey):
    def user_with(self, name: str, files: Mapping[str, bytes]) -> Visitor:
        """Return a new user with these files, see `store_files`."""
        visitor = self.new_user(name)
        store_files(in_session_of(visitor), files)
        return visitor

    def open_folder(self, name: str, files: Mapping[str, bytes]) -> Visitor:
        """Return a new user who looks at these files."""
        visitor = self.user_with(name, files)
        visitor.page.goto(self.origin(visitor) + "/files/")
        return visitor
