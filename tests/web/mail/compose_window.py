"""An open compose form, for the tests of drafts."""

import json
import re

from tests.web.mail.mail_case import MailCase, multipart


class Window:
    """An open form. With `shows_merged`, it acts as its script does, and otherwise as a page that closes."""

    def __init__(self, browser, url, fields, keep):
        self.browser, self.url, self.fields, self.keep = browser, url, fields, keep

    async def post(self, action="save", file="", accept="application/json", **typed):
        self.fields |= typed
        fields = [*self.fields.items(), *(("keep", key) for key in self.keep)]
        body, headers = multipart(fields, [(file, "text/plain", b"x")] if file else [])
        return await self.browser.send(
            "POST", f"{self.url}/{action}", body, headers | {"accept": accept}
        )

    async def save(self, file="", **typed):
        answer = json.loads((await self.post(file=file, shows_merged="1", **typed)).text)
        if merged := answer.get("merged"):
            self.fields |= merged["fields"] | {"base": merged["base"], "uid": merged["uid"]}
            self.keep = [key for key in self.keep if key not in merged["removed"]]
            self.keep += [each["key"] for each in merged["added"]]
            await self.save(file)
            return merged["notice"]
        self.fields["base"] = answer["base"]
        self.keep = answer.get("attachments", self.keep)
        return ""

    async def leave(self, **typed):
        answer = await self.post(shows_merged="", is_leaving="1", **typed)
        self.fields["base"] = json.loads(answer.text).get("base", self.fields["base"])
        del self.fields["is_leaving"]


class WindowCase(MailCase):
    url, owner = "/mail", "bob"

    @property
    def mailbox(self):
        return self.frontend.context.cloud.mail.mailbox(self.owner)

    async def uids(self, folder="drafts"):
        return [each.uid async for each in self.mailbox.flags(folder)]

    async def open(self, path="", browser=None):
        browser = browser or self.bob
        if not path:
            (uid,) = await self.uids()
            path = f"drafts/{uid}"
        page = (await browser.get(f"{self.url}/{path}")).text
        return Window(
            browser, self.url, self.fields(page), re.findall(r'name="keep" value="(\w+)"', page)
        )

    async def begin(self, **typed):
        computer = await self.open("compose")
        await computer.save(**{"to": "alice", "subject": "Trip", "text": "Hi"} | typed)
        return computer, await self.open()

    async def assert_stored(self, **expected):
        fields = (await self.open()).fields
        self.assertEqual({name: fields[name] for name in expected}, expected)

    async def append(self, message_id, text):
        raw = f"Message-ID: {message_id}\r\nTo: alice\r\nSubject: Trip\r\n\r\n{text}"
        await self.deliver_only(raw.encode(), "drafts")
