"""Base class of the browser tests in which somebody has the Word file `Plan.docx` open."""

from io import BytesIO
from xml.etree import ElementTree
from zipfile import ZipFile

from playwright.sync_api import expect

from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.services.word.documents import SCHEMAS

PATH = "/dav/Plan.docx"
DRAWING = f"{SCHEMAS}/drawingml/2006"
PREFIXES = {"w": f"{SCHEMAS}/wordprocessingml/2006/main", "wp": f"{DRAWING}/wordprocessingDrawing"}


def text_box(page):
    return page.get_by_role("textbox", name="Document content")


def texts_of(elements):
    return ["".join(each.itertext()) for each in elements]


def click(page, *names):
    for name in names:
        page.get_by_role("button", name=name, exact=True).click()


class WordJourney(DocumentJourney):
    def open_file(self, visitor, content):
        self.call(visitor, "PUT", PATH, content)
        visitor.page.goto(self.origin(visitor) + "/files/Plan.docx?open=1")
        wait_for_state(visitor.page, "saved")
        expect(text_box(visitor.page)).to_be_focused()
        return visitor.page

    def stored(self, visitor, part="document"):
        """Save the file, and return a function that finds elements in one of its parts."""
        visitor.page.keyboard.press("Control+s")
        wait_for_state(visitor.page, "saved")
        package = ZipFile(BytesIO(self.call(visitor, "GET", PATH).body()))
        root = ElementTree.fromstring(package.read(f"word/{part}.xml"))
        return lambda path: root.findall(f".//{path}", PREFIXES)
