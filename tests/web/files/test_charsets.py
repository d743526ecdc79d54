"""Texts in old encodings, in each view."""

import html
import json

from msgspec.structs import replace

from penncloud.services.base.rights import Edit
from penncloud.services.files.documents.access import User
from penncloud.services.files.documents.rows import HEAD
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.home.addresses import addresses_of
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.previews.documents import load_reader
from tests.web.files.case import NotesCase

GERMAN = "Viele Grüße aus Köln, die Äpfel sind schön"
DOUBT = "This file is read as"


class CharsetTests(NotesCase):
    async def page(self, url):
        if not hasattr(self, "reader"):
            self.reader = self.frontend.browser()
            await self.reader.log_in("ada")
        return html.unescape((await self.reader.get(url)).text)

    async def editor(self, query=""):
        return await self.page(f"/file/edit?folder={ROOT}&name=a.csv{query}")

    async def test_texts_in_code_pages_are_edited_and_found(self):
        for number, (codec, text) in enumerate(
            (
                ("cp1252", GERMAN),
                ("cp1250", "Nie udało się otworzyć pliku, proszę spróbować później"),
            )
        ):
            path, data = f"/{number}.txt", text.encode(codec)
            entry = await self.home.create_file(ROOT, path[1:], data)
            self.assertEqual((await self.read(self.ada, path))["text"], text)
            await self.save(self.ada, path, f"{text} ü", entry.etag)
            self.assertEqual(await self.content(path), f"{text} ü".encode(codec))
            request = json.dumps([["txt", len(data)]]).encode() + b"\n" + data
            words = load_reader(request, lambda: None)(b"")
            self.assertEqual([each for each in text.split() if each.encode() not in words], [])

    async def test_each_view_tells_its_doubt_and_offers_other_readings(self):
        await self.home.create_file(ROOT, "a.csv", "Aldona Petraitytė".encode("cp1257"))
        viewer = "/files/a.csv?preview=1"
        self.assertRegex(await self.editor(), f"(?s){DOUBT}.*Windows-1257: Petraitytė<")
        for page in (await self.page(viewer), await self.editor("&plain=1")):
            self.assertRegex(page, f"(?s){DOUBT}.*&charset=cp1257[^<]*<bdi>Petraitytė<")
        self.assertIn("Aldona Petraitytė</th>", await self.page(f"{viewer}&charset=cp1257"))
        chosen = await self.editor("&plain=1&charset=cp1257")
        self.assertRegex(chosen, "(?s)data-converts.*Aldona Petraitytė</textarea>")

    async def test_the_api_reads_and_saves_in_a_given_encoding(self):
        entry = await self.home.create_file(ROOT, "a.txt", GERMAN.encode("mac-roman"))
        found = await self.ada.call("GET", "/text?path=/a.txt&encoding=macintosh")
        self.assertEqual((found["text"], found["charset"]), (GERMAN, "MAC-ROMAN"))
        body = {"path": "/a.txt", "text": "Süd", "etag": entry.etag, "encoding": found["charset"]}
        await self.ada.call("PUT", "/text", body)
        self.assertEqual(await self.content("/a.txt"), "Süd".encode("mac-roman"))

    async def choose_in_editor(self, name, text, codec, *, is_text):
        file = await self.home.create_file(ROOT, name, text.encode(codec))
        address = (await addresses_of(self.home.places, [file]))[0]
        document = await self.cloud.documents.open_file(User("ada"), address, as_text=is_text)
        await self.cloud.feature(FilesFeature).sheets.choose_codec(
            document.require(Edit), codec, is_text=is_text
        )

    async def test_the_choice_in_an_editor_applies_to_the_api_and_the_viewer(self):
        for name, is_text in (("a.txt", True), ("a.csv", False)):
            await self.choose_in_editor(name, GERMAN, "mac-roman", is_text=is_text)
            self.assertEqual((await self.read(self.ada, f"/{name}"))["text"], GERMAN)
            viewer = f"/files/{name}?preview=1"
            self.assertIn("read as MAC-ROMAN", await self.page(viewer))
            self.assertIn("read as CP850", await self.page(f"{viewer}&charset=cp850"))

    async def test_saves_of_the_api_keep_the_encoding_that_was_chosen_in_an_editor(self):
        await self.choose_in_editor("a.txt", GERMAN, "mac-roman", is_text=True)
        for word in ("Süd", "Öl"):
            found = await self.read(self.ada, "/a.txt")
            await self.save(self.ada, "/a.txt", f"{found['text']} {word}", found["etag"])
        self.assertEqual(await self.content("/a.txt"), f"{GERMAN} Süd Öl".encode("mac-roman"))

    async def test_unicode_has_no_warning_and_no_other_reading(self):
        await self.home.create_file(ROOT, "a.csv", GERMAN.encode())
        for url in ("/files/a.csv?preview=1", f"/file/edit?folder={ROOT}&name=a.csv&plain=1"):
            page = await self.page(f"{url}&charset=cp850")
            self.assertIn("Grüße", page)
            self.assertNotIn(DOUBT, page)

    async def test_a_file_with_bytes_that_the_detected_encoding_lacks_can_be_edited(self):
        await self.home.create_file(ROOT, "a.csv", GERMAN.encode("cp850"))
        self.assertIn(GERMAN, await self.editor("&plain=1&charset=cp850"))
        self.assertIn(DOUBT, await self.editor("&plain=1&charset=rot13"))

    async def test_a_document_keeps_the_encoding_in_which_it_was_read(self):
        documents = self.cloud.documents
        file = await self.home.create_file(ROOT, "a.csv", GERMAN.encode())
        document = await documents.open_file(
            User("ada"), *await addresses_of(self.home.places, [file])
        )
        file = await self.home.create_file(
            ROOT, "a.csv", GERMAN.encode("mac-roman"), overwrite=True
        )
        row = documents.row(document.id)
        await row.mutate(
            [HEAD.put(replace(await row.get(HEAD), etag=file.etag, codec="mac-roman"))]
        )
        self.assertIn("read as MAC-ROMAN", await self.editor())
        self.assertEqual(str((await documents.save(document.id)).text), GERMAN)
