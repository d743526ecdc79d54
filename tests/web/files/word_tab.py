"""Sends the requests of the page of a Word file."""

import json
import re
from io import BytesIO
from itertools import count
from urllib.parse import urlencode
from zipfile import ZipFile

from penncloud.services.files.feature import FilesFeature
from penncloud.services.word.word_files import WordFiles
from tests.services.word.documents import LocalRenderer, document, paragraph

_IDS = count()


def check_in_process(cloud):
    cloud.feature(FilesFeature).word.word_files = WordFiles(LocalRenderer())


def with_text(text):
    unused = dict.fromkeys(("image", "oleObject", "chart", "footnotes", "endnotes"))
    return document(paragraph(text), **unused)


def text_of(content):
    return re.sub("<[^>]*>", "", ZipFile(BytesIO(content)).read("word/document.xml").decode())


class WordTab:
    @classmethod
    async def open(cls, browser, url, **query):
        tab = cls()
        tab.browser, tab.sequence = browser, 0
        tab.page = await browser.get(url, accept="text/html")
        tab.url = f"/file/document/{re.search('data-document=.(.+?). ', tab.page.text)[1]}/word"
        tab.query = {"tab": f"{next(_IDS):016}", "session": f"{next(_IDS):016}", **query}
        tab.inspection = json.loads((await tab.send("GET", "/inspection")).body)
        return tab

    def send(self, method, route, body=None, **query):
        headers = {"accept": "application/json", "x-csrf-token": self.browser.csrf}
        url = f"{self.url}{route}?{urlencode(self.query | query)}"
        return self.browser.send(method, url, body, headers | {"content-type": "application/json"})

    async def state(self):
        return json.loads((await self.send("GET", "")).body)

    async def lock(self, action):
        answer = await self.send("POST", "/lock", json.dumps({"action": action}).encode())
        return json.loads(answer.body)["lock"]

    def post(self, content, **query):
        self.sequence += 1
        base = self.inspection["digest"]
        return self.send("POST", "/content", content, sequence=self.sequence, base=base, **query)

    async def save(self, content, **query):
        answer = await self.post(content, **query)
        assert answer.status == 200, answer.text
        return json.loads(answer.body)
