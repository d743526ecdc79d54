"""The export of mail, and its import into another mailbox."""

from __future__ import annotations

import json
import mailbox
import tempfile
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.internet.defer import Deferred

from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.mail.export import export_mailbox
from penncloud.services.mail.imports.files import MailFiles
from penncloud.services.mail.settings.filters import Filter
from penncloud.services.mail.settings.mail_settings import MailSettings, change_settings
from tests.services.mail.test_imports import Imported, ImportTestCase
from tests.services.mail.test_leaving import add, letter, subjects
from tests.services.mail.world import START_S

SEPARATOR = b"From ben@other.test Thu Dec 24 09:00:00 2020\r\nFrom: a@x\r\nSubject: no\r\n\r\n"
HARD = [
    letter("quotes", text=b"From me\r\n>From you\r\n\r\n" + SEPARATOR + b">>From"),
    letter("hidden", text=b"\0" + SEPARATOR + b"\xef\xbb\xbf" + SEPARATOR + b"\0\0"),
    letter("status", b"Status: RO\r\nX-Mozilla-Status: 0008\r\nLines: 1\r\nX-IMAP: 1 1\r\n"),
    letter("length", b"Content-Length: 7\r\n", b"bare\nends\rand more\r\n\r\n\r\n"),
    letter("large", text=b">>From here\r\nFrom there\r\n" * 50_000),
    b"From the start",
]
PARTS = [b"From ", b"Fro", b">", b"\n", b"\r\n", b"\0", b"x", SEPARATOR]


class ExportTests(ImportTestCase):
    """Alice exports, and bob imports."""

    async def export(self, owner="alice", files=None):
        directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.largest_piece, self.lost = 0, []
        async for each in files or self.world.mail.export(owner):
            path = directory / each.path
            path.parent.mkdir(parents=True, exist_ok=True)
            with path.open("xb") as file:
                async for piece in each.content:
                    if not isinstance(piece, bytes):
                        self.lost.append(piece)
                        continue
                    self.largest_piece = max(self.largest_piece, len(piece))
                    file.write(piece)
        return directory

    async def export_and_import(self):
        with closing(MailFiles(await self.export())) as source:
            await self.run_import(source)
        self.assertEqual(self.problems, [])

    async def test_messages_are_read_back_byte_for_byte(self):
        flags = ["\\Seen", "\\Answered", "\\Flagged", "\\Draft", "\\Deleted", "$Forwarded"]
        expected = [
            Imported(content, frozenset({flag, *(f"k-{n}" for n in range(9 * i))}), START_S + i)
            for i, (content, flag) in enumerate(zip(HARD, flags, strict=True))
        ]
        for each in expected:
            await add(self.world, "alice", "inbox", each.content, flags=each.flags, date=each.date)
        await self.export_and_import()
        for found, each in zip(await self.messages(), expected, strict=True):
            self.assertEqual(found, each)
        self.assertLess(self.largest_piece, len(HARD[4]))

    @settings(derandomize=True, max_examples=40, deadline=None, database=None)
    @given(st.lists(st.lists(st.sampled_from(PARTS), min_size=1).map(b"".join), min_size=1))
    def test_any_content_in_any_pieces(self, pieces):
        async def read(message_id):
            for piece in pieces:
                yield piece

        async def check():
            await add(self.world, "alice", "inbox", b"".join(pieces))
            mailbox, bodies = self.world.mail.mailbox("alice"), SimpleNamespace(read=read)
            directory = await self.export(files=export_mailbox(mailbox, bodies, [], []))
            with closing(MailFiles(directory)) as source:
                await self.run_import(source)
            self.assertEqual([each.content for each in await self.messages()], [b"".join(pieces)])

        self.setUp()
        self.successResultOf(Deferred.fromCoroutine(check()))

    async def test_other_programs_read_messages_and_flags(self):
        flags = frozenset({"\\Seen", "\\Flagged", "work"})
        await add(self.world, "alice", "inbox", letter("a"), flags=flags, return_path="b@x.org")
        await add(self.world, "alice", "inbox", HARD[0])
        with closing(mailbox.mbox(await self.export() / "INBOX.mbox")) as box:
            first, second = box
            self.assertTrue(box.get_bytes(0).endswith(b"Return-Path: <b@x.org>\r\n" + letter("a")))
        self.assertEqual((first.get_flags(), second.get_flags()), ("ROF", "O"))
        self.assertEqual((first["X-Mozilla-Status"], first["X-Mozilla-Keys"]), ("0005", "work"))

    async def test_labels_with_commas_in_their_keywords_return_whole(self):
        labels = self.world.mail.mailbox("alice").label_list
        flags = frozenset([(await labels.create(x)).keyword for x in ("Smith, Ann", "保险")])
        await add(self.world, "alice", "inbox", letter("a"), flags=flags)
        await self.export_and_import()
        self.assertEqual([each.flags for each in await self.messages()], [flags])
        exported = json.loads((await self.export() / "settings.json").read_text())
        self.assertEqual([each["name"] for each in exported["labels"]], ["Smith, Ann", "保险"])

    async def test_names_of_folders_are_safe_paths(self):
        names = ["../..", "a:b", "a?b", "Lab", "lab/2026", "Größe/cur/x", "NUL", "ü" * 200]
        for number, name in enumerate(names):
            folder = await self.world.mail.mailbox("alice").folder_list.create(name)
            await add(self.world, "alice", folder.id, letter(str(number)))
        await self.export_and_import()
        paths = [
            "__/__",
            "a_b",
            "a_b (2)",
            "Lab",
            "lab (2)/2026",
            "Größe/cur_/x",
            "_NUL",
            "ü" * 120,
        ]
        for number, path in enumerate(paths):
            self.assertEqual(await self.subjects(path), [str(number)])

    async def test_settings_and_addresses(self):
        mail = self.world.mail
        await mail.aliases.put("info", ["alice"])
        await mail.suggestions.add("alice", [NamedAddress("Ben", "ben@x.org")])
        chosen = MailSettings([Filter("from", "ben", "archive")], signature="Grüße")
        await change_settings(mail.mailbox("alice"), lambda _: chosen)
        found = {x.stem: json.loads(x.read_text()) for x in (await self.export()).glob("*.json")}
        self.assertEqual(found["settings"]["signature"], "Grüße")
        self.assertEqual(found["filters"], [{"field": "from", "text": "ben", "folder": "Archive"}])
        self.assertEqual(found["addresses"]["own"], ["alice@penncloud", "info@penncloud"])
        self.assertEqual(
            found["addresses"]["written_to"], [{"name": "Ben", "address": "ben@x.org"}]
        )

    async def test_no_mailbox_is_created(self):
        await self.export()
        self.assertEqual(self.world.rows(b"mail/"), [])

    async def test_message_whose_end_is_lost_does_not_harm_the_next(self):
        await add(self.world, "alice", "inbox", letter("large", text=b"x" * CHUNK_BYTES))
        await add(self.world, "alice", "inbox", letter("next"))
        await self.world.table.delete(self.world.rows(b"blob/")[-1], b"data")
        await self.export_and_import()
        self.assertEqual(await subjects(self.world, "bob"), {"INBOX": ["large", "next"]})
        self.assertRegex(self.lost[0].text, "“large”.* is cut off")
