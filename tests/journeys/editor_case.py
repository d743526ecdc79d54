"""Base class of the tests of the editor of documents.

In their texts, "‸" marks the cursor, and two of them a selection.
"""

from __future__ import annotations

import re
from typing import Any, Final

from playwright.sync_api import Locator

from penncloud.services.files.tree.entries import ROOT
from tests.journeys.browser import wait_for
from tests.journeys.journey import Journey
from tests.journeys.scriptless import in_session_of

_EXPOSE: Final = """async () => {
  window.libraries = await import(document.querySelector("link[href$='editor/libraries.mjs']").href);
  Object.assign(window, await (await pageModule("js/documents/main.js")).opened);
}"""
_SET_TEXT: Final = """(parts) => {
  const changes = { from: 0, to: view.state.doc.length, insert: parts.join("") };
  const anchor = parts[0].length;
  const selection = { anchor, head: anchor + (parts.length > 2 ? parts[1].length : 0) };
  view.dispatch({ changes, selection, annotations: libraries.Transaction.addToHistory.of(false) });
  view.dispatch({ selection, userEvent: "select" });
  view.focus();
}"""


class EditorJourney(Journey):
    def open_editor(self, user_name: str, text: str = "", name: str = "Plan.md") -> None:
        self.visitor = self.new_user(user_name)
        self.page = self.visitor.page
        self.user = in_session_of(self.visitor)
        self.user.upload(name, text.encode())
        self.page.goto(f"{self.origin(self.visitor)}/file/edit?folder={ROOT}&name={name}")
        self.text = self.page.get_by_role("textbox", name="Text", exact=True)
        self.text.wait_for()
        self.page.evaluate(_EXPOSE)

    def tool(self, name: str) -> Locator:
        return self.page.get_by_role("button", name=name, exact=True)

    def set_text(self, text: str) -> None:
        self.page.evaluate(_SET_TEXT, text.split("‸"))

    def source(self) -> Any:
        return self.page.evaluate("view.state.doc.toString()")

    def wait_for_source(self, text: str) -> None:
        wait_for(self.page, lambda: self.source() == text, repr(text))

    def write(self, keys: str) -> None:
        """Type text, press the keys in braces, and click the buttons in guillemets."""
        for key, button, text in re.findall(r"\{(.+?)\}|«(.+?)»|([^{«]+)", keys):
            if key:
                self.page.keyboard.press(key)
            elif button:
                self.tool(button).click()
            else:
                self.page.keyboard.type(text)

    def check_writing(self, *cases: tuple[str, str, str]) -> None:
        """Check cases of a text, what the user does, and the resulting source."""
        wrong = []
        for before, keys, after in cases:
            self.set_text(before)
            self.write(keys)
            if (source := self.source()) != after:
                wrong.append(f"{before!r} with {keys!r} gives {source!r}, not {after!r}")
        self.assertFalse(wrong, "\n".join(wrong))

    def insert_remotely(self, position: int, text: str) -> None:
        """Let a second editor insert `text`, and wait until it has arrived."""
        other = self.visitor.context.new_page()
        other.goto(self.page.url)
        other.evaluate(_EXPOSE)
        other.evaluate(
            "(changes) => view.dispatch({ changes })", {"from": position, "insert": text}
        )
        wait_for(self.page, lambda: text in self.source(), "the other's change")
        other.close()
