"""The words that a user adds to the spell check."""

import json
from io import BytesIO
from zipfile import ZipFile

from penncloud.services.identity import personal_dictionary
from penncloud.services.identity.personal_dictionary import PersonalDictionary
from tests.web.api.case import ApiCase

PATH = "/file/word/dictionary"


class PersonalDictionaryTests(ApiCase):
    async def setUp(self):
        await super().setUp()
        self.browser = self.frontend.browser()
        await self.browser.log_in("ada")
        await self.browser.get("/files")

    async def change(self, word, *, is_listed=True):
        body = json.dumps({"word": word, "is_listed": is_listed}).encode()
        headers = {"content-type": "application/json", "x-csrf-token": self.browser.csrf}
        return await self.browser.send("POST", PATH, body, headers)

    async def words(self):
        return json.loads((await self.browser.get(PATH)).text)["words"]

    async def test_a_user_adds_and_removes_own_words(self):
        for word in ("Zürichsee", "qPCR", "qPCR", "Okonkwo"):
            await self.change(word)
        await self.change("Okonkwo", is_listed=False)
        self.assertEqual(await self.words(), ["Zürichsee", "qPCR"])
        self.assertEqual(await PersonalDictionary(self.cloud.table, "grace").words(), [])

    async def test_words_and_their_number_are_bounded(self):
        self.patch(personal_dictionary, "MAX_WORDS", 1)
        for word in ("", "two words", "a\0", "x" * 61):
            self.assertEqual((await self.change(word)).status, 400, word)
        statuses = [(await self.change(word)).status for word in ("one", "one", "two")]
        self.assertEqual(statuses, [200, 200, 400])

    async def test_the_words_are_exported_and_deleted_with_the_account(self):
        await self.change("qPCR")
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        archive = ZipFile(BytesIO(b"".join(pieces)))
        [name] = [each for each in archive.namelist() if each.endswith("dictionary.txt")]
        self.assertEqual(archive.read(name), b"qPCR\n")
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        self.assertEqual(await PersonalDictionary(self.cloud.table, "ada").words(), [])
