"""Sends the requests of a call's window."""

import json

from tests.web.files.case import HTML, address


class Window:
    def __init__(self, browser, url, secret, csrf):
        self._browser, self._url, self._secret, self._csrf = browser, url, secret, csrf
        self.known = {}
        self.id = ""

    @classmethod
    async def open(cls, browser, url, secret):
        page = await browser.get(url, **HTML)
        assert page.status == 200, page.status
        return cls(
            browser, url, secret.ljust(16, "-"), address('name="csrf" content="(.+?)"', page.text)
        )

    async def post(self, route, **fields):
        """Return the status and the JSON."""
        headers = {"accept": "application/json", "content-type": "application/json"}
        body = json.dumps({"secret": self._secret} | fields).encode()
        answer = await self._browser.send(
            "POST", f"{self._url}/{route}", body, headers | {"x-csrf-token": self._csrf}
        )
        return answer.status, json.loads(answer.body)

    async def sync(self, **fields):
        """Return the view. Without a `cursor`, the server does not wait."""
        status, view = await self.post("sync", known=self.known, **fields)
        assert status == 200, (status, view)
        self.id = view["id"]
        self.known |= {sender: each["version"] for sender, each in view["signals"].items()}
        return view

    async def labels(self, **fields):
        return [each["label"] for each in (await self.sync(**fields))["peers"]]
