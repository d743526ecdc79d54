"""A form of a page, which is filled in and sent as a browser does it."""

from urllib.parse import urlencode, urljoin

from bs4 import BeautifulSoup


class OpenForm:
    def __init__(self, browser, path, html, field, selector="form"):
        self._browser = browser
        page = BeautifulSoup(html, "html.parser")
        self._form = next(x for x in page.select(selector) if x.find(attrs={"name": field}))
        self.action = urljoin(path, self._form.get("action", ""))
        self.is_multipart = self._form.get("enctype") == "multipart/form-data"
        self.fields = {}
        for control in self._form.select(":is(input, select, textarea)[name]:not([disabled])"):
            if not control.find_parent("template"):
                self.fields.setdefault(control["name"], []).extend(_values_of(control))
        button = self._form.select_one("button:not([type=button], [form])")
        if button and button.has_attr("name"):
            self.fields[button["name"]] = [button.get("value", "")]

    @classmethod
    async def load(cls, browser, path, field, selector="form"):
        return cls(browser, path, (await browser.get(path)).text, field, selector)

    def value(self, name):
        """Return the first value of a field, after the empty one that precedes a checkbox."""
        values = self.fields[name]
        return next(filter(None, values), values[0] if values else None)

    def fill(self, name, value):
        self.fields[name][:1] = [] if value is None else [value]
        return self

    def choose(self, label):
        """Check each radio button whose label begins with a text."""
        for radio in self._form.select("label > [type=radio]"):
            if radio.parent.get_text().strip().startswith(label):
                self.fill(radio["name"], radio["value"])
        return self

    async def submit(self):
        headers = {"content-type": "application/x-www-form-urlencoded"}
        body = urlencode(self.fields, doseq=True).encode()
        return await self._browser.send("POST", self.action, body, headers)


def _values_of(control):
    if control.name == "textarea":
        return [control.get_text().removeprefix("\n")]
    if control.name == "select":
        options = control.select("option[selected]") or control.select("option")[:1]
        return [each.get("value", each.get_text().strip()) for each in options]
    if control.get("type") in ("checkbox", "radio"):
        return [control.get("value", "on")] if control.has_attr("checked") else []
    if control.get("type") in ("file", "submit"):
        return []
    return [control.get("value", "")]
