"""The requests for the personal dictionary, which static/js/word/spelling/personal-dictionary.js sends."""

from __future__ import annotations

from typing import Final

import msgspec

from penncloud.services.identity.personal_dictionary import BadWord, PersonalDictionary
from penncloud.web.core.application import Application, json_response
from penncloud.web.core.context import Pages
from penncloud.web.core.request import WebRequest

_PATH: Final = "/file/word/dictionary"


class _Change(msgspec.Struct):
    word: str
    is_listed: bool


class DictionaryRoutes(Pages):
    def mount(self, app: Application) -> None:
        app.route(_PATH, guests=True)(self.words)
        app.route(_PATH, methods=["POST"], guests=True, errors={BadWord: 400})(self.change)

    async def words(self, request: WebRequest) -> bytes:
        return json_response(request, {"words": await self._dictionary(request).words()})

    async def change(self, request: WebRequest) -> bytes:
        change, dictionary = request.json(_Change), self._dictionary(request)
        apply = dictionary.add if change.is_listed else dictionary.remove
        return json_response(request, {"words": await apply(change.word)})

    def _dictionary(self, request: WebRequest) -> PersonalDictionary:
        return PersonalDictionary(self._cloud.table, request.login.name)
