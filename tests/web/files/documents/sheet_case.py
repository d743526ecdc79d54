"""Editors of a spreadsheet that speak the protocol of the page. They adapt no change."""

import json
from base64 import b64encode

from penncloud.services.files.documents.access import User
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.home.latest import with_edits
from penncloud.web.core.request import SESSION_COOKIE
from tests.rights.sockets import SocketClient
from tests.web.files.documents.case import DocumentCase, Editor

TABLE = "name,paid\nAda,007\nBo,2\n"


def setting(row, column, value):
    return {"op": "set", "sheet": 1, "cells": [[row, column, value]]}


def insertion(at, count=1):
    return {"op": "insert", "sheet": 1, "axis": "rows", "at": at, "count": count}


class SheetEditor(Editor):
    def __init__(self, open_socket, client_id, tip):
        self.greeting = {"tab": str(client_id), "version": 1}
        self.position, self.key = tip["position"], tip["key"]
        self.entries, self.answers, self._changes = [], [], 0
        super().__init__(open_socket, client_id)

    def connect(self):
        self.socket, self.ending = self._open_socket(), ""
        self._is_ready = self._is_sending = False
        self.send("hello", position=self.position, generation=self.key, **self.greeting)

    @property
    def text(self):
        return json.dumps(self.entries)

    @property
    def operations(self):
        return [each for entry in self.entries for each in entry.get("operations", ())]

    def edit(self, *operations, **fields):
        self._changes += 1
        self.unconfirmed.append(
            {"id": f"{self._client_id}-{self._changes}", "operations": operations, **fields}
        )

    def type(self, text):
        self.edit(setting(5, 0, text))

    def _update(self):
        change = json.dumps({"base": self.position} | self.unconfirmed[0])
        return {"generation": "", "update": b64encode(change.encode()).decode()}

    def _receive(self, message):
        kind = message["type"]
        if kind == "state":
            self._is_ready, self.people, self.doc = True, message["people"], self.entries
        elif kind == "entries":
            for each in message["entries"]:
                assert each["after"] == self.key
                self.position, self.key = self.position + 1, each["key"]
                self.entries.append(each)
                self.unconfirmed = [x for x in self.unconfirmed if x["id"] != each.get("id")]
        elif kind in ("stored", "behind", "expired"):
            self.answers.append(kind)
            self._is_sending = False
            self.unconfirmed = [x for x in self.unconfirmed if "base" not in x]
        else:
            super()._receive(message)


class SheetCase(DocumentCase):
    """`Lab` also has the file `a.csv`."""

    def setUp(self):
        super().setUp()
        # Some tests set up several clouds.
        self.addCleanup(lambda editors: [each.disconnect() for each in editors], self._editors)
        self.sheets = self.cloud.feature(FilesFeature).sheets
        self.file = self.put(TABLE.encode())
        self.document_id = self.open_sheet(self.file)

    def open_sheet(self, file):
        return self.do(self.sheets.open_file(User("ann"), Address("ann", file.id))).id

    def put(self, content, name="a.csv"):
        return super().put(content, name)

    def entry(self, name="a.csv"):
        return super().entry(name)

    def load(self, user="ann"):
        return self.request(user, f"GET /file/document/{self.document_id}/workbook")

    def sheet(self, user="ann", *, frontend=0, tip=None):
        target, site = f"/file/document/{self.document_id}/socket?as=sheet", self._sites[frontend]
        headers = [("cookie", f"{SESSION_COOKIE}={self.sessions[user].cookie}")]
        tip = tip or self.load(user).json["tip"]
        editor = SheetEditor(
            lambda: SocketClient(self.servers, target, headers, site), next(self._ids), tip
        )
        self._editors.append(editor)
        self.wait()
        return editor

    def cells(self, method, query="", values=None, *, user="ann", name="a.csv", **headers):
        body = "" if values is None else json.dumps({"values": values})
        return self.request(
            user, f"{method} /api/v1/cells?path=/Lab/{name}&{query} {body}", **headers
        )

    def downloaded(self, name="a.csv"):
        return self.content(self.do(with_edits(self.home, self.entry(name))))

    def unsaved_news(self, user):
        news = self.do(self.cloud.notifications.news(user))
        return [each for each in news.notifications if each.kind == "unsaved_edits"]

    def poison(self, word, error):
        """Let each save fail whose operations have a word."""
        apply = self.sheets.spreadsheets.apply

        async def failing(client, kind, content, operations):
            if word in operations:
                raise error
            return await apply(client, kind, content, operations)

        self.patch(self.sheets.spreadsheets, "apply", failing)
