"""Edits a document in Chromium, with keys, the clipboard and the toolbar.

A seed chooses each place from the XML. The editor's `showPassage` selects a phrase there, and the rest are
input events. The page is the editor alone, and its files come from the working tree, without a server.
"""

from __future__ import annotations

import base64
import mimetypes
import random
import re
from collections.abc import Callable, Iterator
from typing import Final
from xml.etree.ElementTree import Element

import jinja2
from playwright.sync_api import Page, Route

from bench.revisions import ROOT
from bench.word_survival.xml_diff import Document, Edit, W, name_of

ORIGIN: Final = "https://word.invalid"
_STYLES: Final = (
    "css/penncloud",
    "css/fields",
    "css/overlays",
    "vendor/word/editor",
    "css/document-editor",
    "css/word-editor",
)
_PHRASE_CHARS: Final = 24
_SCRIPT: Final = """async (encoded) => {
  const { createEditor } = await import("/static/js/word/editor/editor.js");
  await import("/static/js/core/menu.js");
  window.editor?.destroy();
  window.editor = null;
  window.changes = 0;
  const bytes = Uint8Array.fromBase64(encoded);
  const options = { bytes, isReadOnly: false, onChange: () => changes++ };
  try {
    window.editor = await createEditor(document.querySelector("#pages"), options);
  } catch (error) {
    return `${error.cause ?? error}`;
  }
  return "";
}"""
_PRINT: Final = """() => {
  dispatchEvent(new Event("beforeprint"));
  const texts = [...document.querySelector(".word-printout").children].map((page) => page.textContent);
  dispatchEvent(new Event("afterprint"));
  return texts;
}"""
_WRITE_CLIPBOARD: Final = """(texts) => navigator.clipboard.write([new ClipboardItem(
  Object.fromEntries(Object.entries(texts).map(([type, text]) => [type, new Blob([text], { type })])))])"""


def _toolbar() -> str:
    def translate(text: str, **values: object) -> str:
        return text.format(**values) if values else text

    core, files = (
        jinja2.FileSystemLoader(ROOT / f"penncloud/web/{each}/templates")
        for each in ("core", "files")
    )
    loader = jinja2.ChoiceLoader([core, jinja2.PrefixLoader({"files": files})])
    templates = jinja2.Environment(loader=loader, autoescape=True)
    templates.globals.update(tr=translate, trc=lambda _, text, **values: translate(text, **values))
    return templates.get_template("files/word-toolbar.html").render()


class Editor:
    """The editor in a page. An edit returns None if the document has no place for it."""

    def __init__(self, page: Page) -> None:
        self._page = page
        self._keys = page.keyboard
        page.context.route("**/*", _serve)
        self.reset()

    def reset(self) -> None:
        self._page.goto(ORIGIN)

    def open(self, content: bytes) -> str:
        """Show a document. Return the reason if the editor refuses it."""
        reason = str(self._page.evaluate(_SCRIPT, base64.b64encode(content).decode()))
        if not reason:  # The arrow keys need the later pages, and going to the end lays them out.
            self._page.evaluate("editor.focus()")
            self._keys.press("Control+End")
        return reason

    def save(self) -> bytes:
        return base64.b64decode(self._page.evaluate("async () => (await editor.save()).toBase64()"))

    @property
    def deleted_letters(self) -> int:
        return int(self._page.evaluate("editor.deletedLetters()"))

    def pages(self) -> list[str]:
        """Return the text of each page. Printing paints them all, and not only those on the screen."""
        return list(self._page.evaluate(_PRINT))

    @property
    def changes(self) -> int:
        """How often the editor has reported a change."""
        return int(self._page.evaluate("changes"))

    def edits(self) -> list[Callable[[Places], Edit | None]]:
        """Return the edits. Deletions come first, so that the final document has all that was typed."""
        return [
            self.delete_paragraphs,
            self.delete_row,
            self.join_paragraphs,
            self.cut_and_paste,
            self.type_text,
            self.split_paragraph,
            self.insert_row,
            self.add_list_item,
            self.toggle_list,
            self.paste,
        ]

    def type_text(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("middle")):
            return None
        self._keys.type("Qzä<&")
        return Edit("type", inserted="Qzä<&")

    def split_paragraph(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("middle")):
            return None
        self._keys.press("Enter")
        return Edit("split a paragraph", growth={"p": 1})

    def join_paragraphs(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("end", places.can_be_joined)):
            return None
        self._keys.press("Delete")
        return Edit("join paragraphs", growth={"p": -1})

    def delete_paragraphs(self, places: Places) -> Edit | None:
        if not (phrase := self._select(places.phrases("end", places.has_next_paragraph))):
            return None
        for _ in range(3):
            self._keys.press("Shift+ArrowDown")
        selected = self._copy() or phrase
        self._keys.press("Backspace")
        return Edit("delete paragraphs", selected=selected, growth={"p": -1, "text": -1})

    def cut_and_paste(self, places: Places) -> Edit | None:
        if not (phrase := self._select(places.phrases("middle", places.has_next_paragraph))):
            return None
        for _ in range(2):
            self._keys.press("Shift+ArrowDown")
        selected = self._copy() or phrase
        for key in ("Control+x", "Control+v"):
            if not self._press_and_wait(key):
                break
        else:
            self._keys.type("Qzm")
        return Edit("cut and paste", inserted="Qzm", selected=selected, is_restored=True)

    def add_list_item(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("end", places.is_list_item)):
            return None
        self._keys.press("Enter")
        self._keys.type("Qzi")
        return Edit("add a list item", inserted="Qzi", growth={"p": 1})

    def toggle_list(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("middle")):
            return None
        self._press_button(places.random.choice(["Bulleted list", "Numbered list"]))
        return Edit("toggle a list", formats=True)

    def insert_row(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("end", places.is_in_row)):
            return None
        self._press_button("Add row below", menu="Table")
        return Edit("insert a row", growth={"tr": 1, "p": 1})

    def delete_row(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("end", places.is_in_row)):
            return None
        self._press_button("Delete row", menu="Table")
        return Edit("delete a row", selected=places.text_of_row(), growth={"tr": -1})

    def paste(self, places: Places) -> Edit | None:
        if not self._place_caret(places.phrases("middle")):
            return None
        html = "<p>Qzp <b>bold</b></p><ul><li>Qzl</li></ul><p>Qze</p>"
        texts = {"text/html": html, "text/plain": "Qzp bold\nQzl\nQze"}
        self._page.evaluate(_WRITE_CLIPBOARD, texts)
        self._press_and_wait("Control+v")
        return Edit("paste", inserted="Qzp bold Qzl Qze", growth={"p": 1}, formats=True)

    def _select(self, phrases: Iterator[str]) -> str:
        """Select the first phrase that the editor finds, and return it, if any."""
        script = "(text) => (editor.focus(), editor.showPassage(text))"
        return next((each for each in phrases if self._page.evaluate(script, each)), "")

    def _place_caret(self, phrases: Iterator[str]) -> bool:
        if is_found := bool(self._select(phrases)):
            self._keys.press("ArrowRight")
        return is_found

    def _copy(self) -> str:
        """Return the selected text. The editor does not copy a selection with an embedded object."""
        self._page.evaluate("navigator.clipboard.writeText('')")
        self._keys.press("Control+c")
        script = "async () => (await navigator.clipboard.readText()) || getSelection().toString()"
        return str(self._page.evaluate(script))

    def _press_and_wait(self, key: str) -> bool:
        """Press a key whose edit takes time. Return whether the editor has reported a change."""
        changes = self.changes
        self._keys.press(key)
        for _ in range(50):
            if self.changes > changes:
                return True
            self._page.wait_for_timeout(40)
        return False

    def _press_button(self, name: str, menu: str = "") -> None:
        """Click a button of the toolbar. If it is disabled, the judge says that nothing has happened."""
        toolbar = self._page.locator("[data-word-toolbar]")
        if menu:
            toolbar.locator(f"button[aria-label='{menu}']").click(force=True)
        selector = f".menu button:text-is('{name}')" if menu else f"button[aria-label='{name}']"
        toolbar.locator(selector).click(force=True)
        if toolbar.locator(":popover-open").count():
            self._keys.press("Escape")


class Places:
    """Chooses places in the body of a document."""

    def __init__(self, document: Document, seeded: random.Random) -> None:
        self.random = seeded
        self._parents = {child: parent for parent in document.root.iter() for child in parent}
        self._texts = {
            each: "".join(x.text or "" for x in each.iter(f"{W}t"))
            for each in document.root.iter(f"{W}p")
        }
        self._all_text = "\n".join(self._texts.values())
        self._chosen = document.root

    def phrases(
        self, where: str, suits: Callable[[Element], bool] = lambda _: True
    ) -> Iterator[str]:
        """Yield unique phrases that end in the "middle" or at the "end" of some paragraphs."""
        paragraphs = [each for each, text in self._texts.items() if len(text.strip()) > 1]
        self.random.shuffle(paragraphs)
        for paragraph in filter(suits, paragraphs[:300]):
            text = self._texts[paragraph]
            end = len(text) if where == "end" else self.random.randrange(1, len(text))
            phrase = text[:end][-_PHRASE_CHARS:]
            is_unique = self._all_text.count(phrase.strip()) == 1
            if is_unique and re.search(r"\w", phrase) and self._is_ordinary(paragraph):
                self._chosen = paragraph
                yield phrase

    def has_next_paragraph(self, paragraph: Element) -> bool:
        siblings = list(self._parents[paragraph])
        return [name_of(x) for x in siblings[siblings.index(paragraph) + 1 :][:1]] == ["p"]

    def can_be_joined(self, paragraph: Element) -> bool:
        """Return whether Delete after the last word reaches the paragraph's end, and not a space or note."""
        runs = list(paragraph.iter(f"{W}r"))
        last = runs[-1][-1] if runs and len(runs[-1]) else paragraph
        ends_with_word = name_of(last) == "t" and bool((last.text or "")[-1:].strip())
        return ends_with_word and self.has_next_paragraph(paragraph)

    def is_list_item(self, paragraph: Element) -> bool:
        return paragraph.find(f"{W}pPr/{W}numPr") is not None

    def is_in_row(self, paragraph: Element) -> bool:
        rows = [each for each in self._ancestors(paragraph) if name_of(each) == "tr"]
        return bool(rows) and len(self._parents[rows[0]].findall(f"{W}tr")) > 1

    def text_of_row(self) -> str:
        """Return the text of the row in which the last phrase is."""
        row = next(each for each in self._ancestors(self._chosen) if name_of(each) == "tr")
        return "".join(each.text or "" for each in row.iter(f"{W}t"))

    def _is_ordinary(self, paragraph: Element) -> bool:
        """Return False for a text box, a table of contents, and a placeholder, which typing replaces."""
        around = list(self._ancestors(paragraph))
        controls = [each for each in (*around, *paragraph.iter()) if name_of(each) == "sdt"]
        return not (
            any(name_of(each) == "txbxContent" for each in around)
            or any(each.find(f"{W}sdtPr/{W}showingPlcHdr") is not None for each in controls)
            or any("PAGEREF" in (each.text or "") for each in paragraph.iter(f"{W}instrText"))
        )

    def _ancestors(self, element: Element) -> Iterator[Element]:
        while element in self._parents:
            element = self._parents[element]
            yield element


def _serve(route: Route) -> None:
    path = route.request.url.removeprefix(ORIGIN).partition("?")[0]
    file = ROOT / path.lstrip("/")
    if path == "/":
        styles = "".join(f'<link rel="stylesheet" href="/static/{x}.css">' for x in _STYLES)
        page = (
            f'<!doctype html><html lang="en"><meta charset="utf-8">{styles}'
            '<body style="display: flex; flex-direction: column; height: 100vh">'
            f'{_toolbar()}<div id="pages"></div><div id="notices"><div data-notice></div></div>'
        )
        route.fulfill(body=page, content_type="text/html")
    elif path.startswith("/static/") and file.is_file():
        route.fulfill(path=file, content_type=mimetypes.guess_type(path)[0])
    else:
        route.abort()
