"""Texts in old encodings, in each view."""

import html
import json

from msgspec.structs import replace

from penncloud.services.files.documents.access import User
from penncloud.services.files.documents.rows import HEAD
from penncloud.services.files.home.addresses import addresses_of
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.formats.code_pages import decode_file
from penncloud.services.previews.documents import load_reader
from tests.web.files.case import NotesCase

GERMAN = "Viele Grüße aus Köln, die Äpfel sind schön"
DOUBT = "encoding of this file is uncertain"


class CharsetTests(NotesCase):
    async def page(self, url):
        if not hasattr(self, "reader"):
            self.reader = self.frontend.browser()
            await self.reader.log_in("ada")
        return html.unescape((await self.reader.get(url)).text)

    async def editor(self, query=""):
        return await self.page(f"/file/edit?folder={ROOT}&name=a.csv{query}")

    async def test_texts_of_dos_and_macs_are_edited_and_found(self):
        for number, (codec, text) in enumerate(
            (
                ("cp850", GERMAN),
                ("mac-roman", GERMAN),
                ("mac-roman", "La reunión de mañana se hace en la estación"),
                ("cp852", "Nie udało się otworzyć pliku, proszę spróbować później"),
                ("cp437", "╔══════╗\n║ Menü ║\n╚══════╝"),
                ("cp1252", "Windows®XP and Acme™s"),
                ("cp1252", "Revenue of the club (£m), costs in £k and debts in £bn"),
                ("cp1252", "A ticket for the evening costs£5"),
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
        for page in (await self.page(viewer), await self.editor(), await self.editor("&plain=1")):
            self.assertRegex(page, f"(?s){DOUBT}.*&charset=cp1257[^<]*<bdi>Petraitytė<")
        self.assertIn("Aldona Petraitytė</th>", await self.page(f"{viewer}&charset=cp1257"))
        chosen = await self.editor("&plain=1&charset=cp1257")
        self.assertRegex(chosen, "(?s)data-converts.*Aldona Petraitytė</textarea>")

    async def test_a_certain_text_has_no_warning(self):
        for codec, choice in (("utf-8", "cp850"), ("cp1252", "rot13")):
            await self.home.create_file(ROOT, "a.csv", GERMAN.encode(codec), overwrite=True)
            page = await self.editor(f"&plain=1&charset={choice}")
            self.assertIn(GERMAN, page)
            self.assertNotIn(DOUBT, page)

    async def opened_by_version_0_5(self, data):
        documents = self.cloud.documents
        file = await self.home.create_file(ROOT, "a.csv", data.decode("cp1252").encode())
        document = await documents.open_file(
            User("ada"), *await addresses_of(self.home.places, [file])
        )
        file = await self.home.create_file(ROOT, "a.csv", data, overwrite=True)
        row = documents.row(document.id)
        await row.mutate([HEAD.put(replace(await row.get(HEAD), etag=file.etag, codec="cp1252"))])
        return document

    async def test_an_unsure_guess_leaves_a_document_as_it_is(self):
        text = "The name of the button is menuÉdition"
        data = text.encode("cp1252")
        self.assertNotEqual(decode_file(data), text)
        document = await self.opened_by_version_0_5(data)
        self.assertIn(DOUBT, await self.editor())
        self.assertEqual(str((await self.cloud.documents.save(document.id)).text), text)
