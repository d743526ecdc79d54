"""A user whose browser runs no scripts. It follows links and submits forms, and needs no Chromium."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from html.parser import HTMLParser
from urllib.parse import urlencode, urljoin, urlsplit

from tests.journeys.browser import Visitor
from tests.journeys.journey import PASSWORD
from tests.processes.cluster import RunningCluster
from tests.processes.user import User
from tests.waiting import PATIENCE_S, wait_until


class _Page(HTMLParser):
    """The text, links and buttons of a page, and the values that its forms would send."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.text = ""
        self.controls: list[dict] = []  # attributes of links and buttons, with "tag" and "label"
        self.forms: dict[str, dict] = {}  # attributes by id
        self.fields: list[list[str]] = []  # id of the form, name, value
        self._form, self._control, self._field = "", None, None
        self.feed(html)
        self.text = " ".join(self.text.split())

    def handle_starttag(self, tag, pairs):
        attributes = {"form": self._form, **dict(pairs)}
        field = [attributes["form"], attributes.get("name"), attributes.get("value") or ""]
        if tag == "form":
            self._form = attributes.get("id", str(len(self.forms)))
            self.forms[self._form] = attributes
        elif tag in ("a", "button"):
            self._control = {**attributes, "tag": tag, "label": ""}
            self.controls.append(self._control)
        elif tag in ("select", "textarea"):
            self._field = [*field[:2], None]
            self.fields.append(self._field)
        elif tag == "option" and self._field:
            if self._field[2] is None or "selected" in attributes:
                self._field[2] = field[2]
        elif tag == "input" and attributes.get("type") in ("checkbox", "radio"):
            if "checked" in attributes:
                self.fields.append([*field[:2], field[2] or "on"])
        elif tag == "input" and attributes.get("type") != "file":
            self.fields.append(field)

    def handle_data(self, data):
        self.text += data
        if self._control:
            self._control["label"] += data
        if self._field and self.lasttag == "textarea":
            self._field[2] = data.removeprefix("\n")

    def handle_endtag(self, tag):
        if tag == "form":
            self._form = ""
        elif tag in ("a", "button"):
            self._control = None
        elif tag in ("select", "textarea"):
            self._field = None

    def find(self, tag: str, matches: Callable[[str], object]) -> dict:
        """Return the first link or submitting button with a matching label."""
        for each in self.controls:
            label = " ".join(each.get("aria-label", each["label"]).split())
            if each["tag"] == tag and each.get("type") != "button" and matches(label):
                return each
        raise AssertionError(f"the page has no such <{tag}>: {self.text}")


class ScriptlessUser(User):
    """The methods that lead to a page return its text. `html` is its source, and `status` its status."""

    def go(self, path: str, method: str = "GET", body: bytes = b"", kind: str = "") -> str:
        """Open a page. Of an absolute address, only the path and the query are used."""
        self.path = urlsplit(path)._replace(scheme="", netloc="", fragment="").geturl()
        headers = {"content-type": kind} if kind else {}
        # Only scripts send the token in a header, and they get other answers.
        browser = User(self.url, self.name, self.cookies, timeout_s=self.timeout_s)
        answer = browser.request(method, self.path, [body] if body else (), headers)
        if answer.status in (302, 303):
            location = {name.lower(): value for name, value in answer.headers.items()}["location"]
            return self.go(urljoin(self.path, location))
        self.status, self.html = answer.status, answer.body.decode()
        self._page = _Page(self.html)
        self.csrf = next((x[2] for x in self._page.fields if x[1] == "csrf"), self.csrf)
        return self._page.text

    def follow(self, label: str) -> str:
        """Follow the first link whose label contains `label`."""
        return self.go(urljoin(self.path, self._page.find("a", lambda x: label in x)["href"]))

    def submit(self, label: str, /, *, expect: int = 200, **changes: str | bytes | None) -> str:
        """Change fields, and press the button whose label matches the pattern `label`.

        Bytes are the content of a file, and None clears a checkbox. `expect` is the status.
        """
        button = self._page.find("button", re.compile(label).fullmatch)
        form = self._page.forms[button["form"]]
        fields = [
            (name, value or "")
            for owner, name, value in self._page.fields
            if owner == button["form"] and name not in changes
        ]
        fields += [*changes.items(), (button.get("name"), button.get("value", ""))]
        fields = [(name, value) for name, value in fields if name and value is not None]
        action = urljoin(self.path, button.get("formaction") or form.get("action", ""))
        if form.get("enctype") == "multipart/form-data":
            text = self.go(action, "POST", _multipart(fields), "multipart/form-data; boundary=part")
        else:
            body = urlencode(fields).encode()
            text = self.go(action, "POST", body, "application/x-www-form-urlencoded")
        assert self.status == expect, f"{label}: {self.status}: {text}"
        return text

    def call(self, path: str, form: dict[str, str] | None = None, /, **fields):
        """Post a form or else JSON, as the script of a page does. Return the JSON of the answer."""
        kind = "json" if form is None else "x-www-form-urlencoded"
        body = json.dumps(fields) if form is None else urlencode(form)
        headers = {"content-type": f"application/{kind}", "accept": "application/json"}
        answer = self.request("POST", path, [body.encode()], headers)
        assert answer.status < 300, answer
        return json.loads(answer.body)

    @contextmanager
    def hearing(self, topic: str, text: str = "") -> Iterator[None]:
        """Wait after the block for an event with `text`. The topic has to begin with its present state."""
        with self.open("GET", f"/events?topics={topic}") as stream:

            def next_event() -> str:
                for line in stream:
                    if line == f"event: {topic}\n".encode():
                        return next(stream).decode()
                raise AssertionError(f"the stream of {topic} has ended")

            next_event()
            yield
            while text not in next_event():
                pass


def signed_up(url: str, name: str) -> ScriptlessUser:
    """Return a new user, for a part of a test that needs no browser."""
    user = ScriptlessUser(url, name, timeout_s=PATIENCE_S)
    user.sign_up(PASSWORD)
    return user


def in_session_of(visitor: Visitor) -> ScriptlessUser:
    """Return a client with the visitor's cookies, which prepares data much faster than its pages."""
    cookies = {each["name"]: each["value"] for each in visitor.context.cookies()}
    url = urljoin(visitor.page.url, "/")
    user = ScriptlessUser(url, visitor.name, cookies, timeout_s=PATIENCE_S)
    user.go("/account/phone")  # a small page with the CSRF token
    return user


def frontends_of_new_visitors(cluster: RunningCluster) -> set[str]:
    """Return the frontends that the load balancer chooses for some visitors."""
    visitors = [ScriptlessUser(cluster.url, "", timeout_s=PATIENCE_S) for _ in range(4)]
    for each in visitors:
        each.go("/")
    return {each.cookies["penncloud_frontend"] for each in visitors}


def wait_until_indexed(cluster: RunningCluster, user: User, word: str) -> None:
    """Let the words of a user's new files be read now, and wait until the search finds one."""
    # The command fails if the job has run already.
    cluster.penncloud("job", "retry", "files-indexing", user.name, expect=None)
    marked, path = f"<mark>{word}</mark>".encode(), f"/file/search?q={word}"
    wait_until(lambda: marked in user.get(path), f"{word} is not found", PATIENCE_S)


def _multipart(fields: list[tuple[str, str | bytes]]) -> bytes:
    body = b""
    for name, value in fields:
        file, data = ("", value.encode()) if isinstance(value, str) else ('; filename="a"', value)
        body += f'--part\r\nContent-Disposition: form-data; name="{name}"{file}\r\n\r\n'.encode()
        body += data + b"\r\n"
    return body + b"--part--\r\n"
