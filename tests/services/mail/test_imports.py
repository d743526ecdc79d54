"""Import of mail from files and from a real IMAP server."""

from __future__ import annotations

import mailbox
import os
import shutil
import time
from pathlib import Path

from imapclient import imap_utf7
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.formats.sources import PIECE_BYTES, SourceError
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.services.mail.imports import imap_folder
from penncloud.services.mail.imports.files import MailFiles
from penncloud.services.mail.imports.folder_names import target_name
from penncloud.services.mail.maintenance.cleanup import clean_up
from penncloud.store.table import Unavailable
from tests.processes.ports import free_ports
from tests.services.mail.import_case import (
    CHRISTMAS_S,
    ImapTestCase,
    Imported,
    ImportTestCase,
    mbox_of,
    numbered,
)

PHASE = "servers"

DAY_S = 86400


class FolderNameTests(SynchronousTestCase):
    def test_well_known_folders(self) -> None:
        for name, expected in (
            ("INBOX", "INBOX"),
            ("Sent Items", "Sent"),
            ("Gesendet", "Sent"),
            ("[Gmail]/Sent Mail", "Sent"),
            ("[Google Mail]/Papierkorb", "Trash"),
            ("INBOX/Sent", "Sent"),
            ("Deleted Messages", "Trash"),
            ("Junk E-mail", "Junk"),
            ("Archives/2025", "Archive/2025"),
        ):
            self.assertEqual(target_name(name.split("/")), expected)

    def test_other_folders_keep_their_name(self) -> None:
        for name in ("Work", "Work/Sent", "INBOX/Work", "Bücher"):
            self.assertEqual(target_name(name.split("/")), name)
        self.assertEqual(target_name(["a/b", "c\r\n"]), "a_b/c")

    def test_special_use_has_priority(self) -> None:
        self.assertEqual(target_name(["Archiv"], ["\\HasNoChildren", "\\Sent"]), "Sent")


class MboxTests(ImportTestCase):
    async def import_file(self, content: bytes, folder: str = "INBOX") -> tuple[int, int, int]:
        path = Path(self.mktemp())
        path.write_bytes(content)
        self.path = path
        return await self.run_import(MailFiles(path, folder))

    async def test_file_of_another_program(self) -> None:
        """Python's `mailbox` module writes the file."""
        path = self.mktemp()
        other = mailbox.mbox(path)
        message = mailbox.mboxMessage(b"Subject: one\n\n8-bit: \xe4\xff\n\nFrom now on\n\n\n")
        message.set_flags("RAF")
        message.set_from("a@x", time.gmtime(CHRISTMAS_S))
        other.add(message)
        other.add(b"Subject: two\n\n")
        other.close()
        self.assertEqual(await self.run_import(MailFiles(Path(path))), (2, 0, 0))
        first, second = await self.messages()
        self.assertEqual(
            first.content, b"Subject: one\r\n\r\n8-bit: \xe4\xff\r\n\r\nFrom now on\r\n\r\n\r\n"
        )
        self.assertEqual(first.flags, {"\\Seen", "\\Answered", "\\Flagged"})
        self.assertEqual(first.date, CHRISTMAS_S)
        self.assertEqual((second.content, second.flags), (b"Subject: two\r\n\r\n", frozenset()))

    async def test_quoted_from_lines(self) -> None:
        """One ">" is removed (mboxrd). A line "From" in a text is no separator."""
        text = b"Subject: s\n\n>From a\n>>From b\n> From c\n\nFrom today on\n"
        await self.import_file(mbox_of(text, b"Subject: next\n\n"))
        first, _ = await self.messages()
        self.assertEqual(
            first.content,
            b"Subject: s\r\n\r\nFrom a\r\n>From b\r\n> From c\r\n\r\nFrom today on\r\n",
        )

    async def test_line_endings(self) -> None:
        """LF becomes CRLF, CRLF stays, and a missing one at the end of the file is added."""
        await self.import_file(
            b"From a@x Thu Dec 24 09:00:00 2020\r\nSubject: crlf\r\n\r\na\r\n\r\n"
            b"From a@x Thu Dec 24 09:00:00 2020\nSubject: lf\n\nb\rc\nd"
        )
        self.assertEqual(
            [each.content for each in await self.messages()],
            [b"Subject: crlf\r\n\r\na\r\n", b"Subject: lf\r\n\r\nb\rc\r\nd\r\n"],
        )

    async def test_thunderbird(self) -> None:
        """Thunderbird's separators may have no date, and its files may still contain deleted messages."""
        await self.import_file(
            b"From \nX-Mozilla-Status: 0003\nX-Mozilla-Status2: 00000000\nX-Mozilla-Keys: $label1   \n"
            b"Subject: kept\nDate: Thu, 24 Dec 2020 10:00:00 +0100\n\na\n\n"
            b"From - Mon Jan 01 00:00:00 2024\nX-Mozilla-Status: 0009\nSubject: deleted\n\nb\n"
        )
        (message,) = await self.messages()
        self.assertEqual(message.flags, {"\\Seen", "\\Answered", "$label1"})
        self.assertEqual(message.date, CHRISTMAS_S)
        self.assertTrue(message.content.startswith(b"Subject: kept\r\nDate:"))

    async def test_dovecot(self) -> None:
        """The first message contains data of the server. Keywords are in a field of their own."""
        await self.import_file(
            mbox_of(
                b"Subject: DON'T DELETE THIS MESSAGE\nX-IMAP: 1 2\nStatus: RO\n\ninternal\n",
                b"Subject: s\nStatus: O\nX-Status: T\nX-Keywords: work $Forwarded      \nX-UID: 7\n\n",
            )
        )
        (message,) = await self.messages()
        self.assertEqual(message.flags, {"\\Draft", "work", "$Forwarded"})
        self.assertEqual(message.content, b"Subject: s\r\n\r\n")

    async def test_problems(self) -> None:
        """Too large and damaged messages are reported and skipped."""
        large = b"Subject: large\n\n" + b"x" * self.max_bytes + b"\n"
        counts = await self.import_file(
            b"garbage\n\n" + mbox_of(b"Subject: a\n\n", large, b"\nno header\n", b"Subject: b\n\n")
        )
        self.assertEqual(counts, (2, 0, 3))
        self.assertEqual(await self.subjects(), ["a", "b"])
        self.assertEqual(
            self.problems,
            [
                f"{self.path}, byte 0: the file does not begin with a “From ” line",
                f"{self.path}, byte 56 “large”: the message is larger than 3,000,000 bytes",
                f"{self.path}, byte 3000108: the message is damaged: it has no header",
            ],
        )

    async def test_large_message(self) -> None:
        """A message with long lines that does not fit into one cell."""
        line = b"x" * (PIECE_BYTES - 1) + b"\r\n"  # Its end is divided between two pieces.
        text = b"Subject: large\n\n" + line + b"From " * 400_000 + b"\r\n" + b"x\n" * 200_000
        await self.import_file(mbox_of(text), "Work")
        (message,) = await self.messages("Work")
        self.assertEqual(message.content, text.replace(b"\r\n", b"\n").replace(b"\n", b"\r\n"))

    async def test_missing_file(self) -> None:
        with self.assertRaises(SourceError) as caught:
            await self.run_import(MailFiles(Path("/nowhere/mail")))
        self.assertIn("/nowhere/mail: No such file", str(caught.exception))


class MaildirTests(ImportTestCase):
    async def test_folders_flags_and_dates(self) -> None:
        root = Path(self.mktemp())
        for folder in (".", ".Work.2026", ".Entw&APw-rfe", ".Leer"):
            for place in ("cur", "new", "tmp"):
                (root / folder / place).mkdir(parents=True)
        (root / "dovecot-keywords").write_text("0 $Forwarded\n1 work\n")
        (root / "new/1608800401.M1.host").write_bytes(b"Subject: 2\n\nunread")
        old = root / "cur/1608800400.M2.host,S=9:2,FSb"
        old.write_bytes(b"Subject: 1\r\n\r\nCRLF \xfc\r\n")
        appended = root / ".Work.2026/cur/1700000000.M3.host:2,RS"
        appended.write_bytes(b"Subject: 3\n\n")
        os.utime(appended, (CHRISTMAS_S, CHRISTMAS_S))
        (root / ".Entw&APw-rfe/cur/1608800400.M4.host:2,D").write_bytes(b"Subject: 4\n\n")
        (root / "cur/1608800402.M5.host:2,S").write_bytes(b"")

        self.assertEqual(await self.run_import(MailFiles(root)), (4, 0, 1))
        self.assertEqual(
            self.problems,
            [f"{root}/cur/1608800402.M5.host:2,S: the message is damaged: it has no header"],
        )
        self.assertEqual(
            await self.messages(),
            [
                Imported(
                    b"Subject: 1\r\n\r\nCRLF \xfc\r\n",
                    frozenset({"\\Seen", "\\Flagged", "work"}),
                    CHRISTMAS_S,
                ),
                Imported(b"Subject: 2\r\n\r\nunread", frozenset(), CHRISTMAS_S + 1),
            ],
        )
        (work,) = await self.messages("Work/2026")
        self.assertEqual((work.flags, work.date), ({"\\Seen", "\\Answered"}, CHRISTMAS_S))
        self.assertEqual(await self.subjects("Drafts"), ["4"])
        self.assertIn("Leer", await self.folder_names())

    async def test_no_maildir(self) -> None:
        with self.assertRaises(SourceError):
            await self.run_import(MailFiles(Path(self.mktemp())))


class RepeatedImportTests(ImportTestCase):
    """An import can be interrupted and repeated at any time."""

    def setUp(self) -> None:
        super().setUp()
        self.path = Path(self.mktemp())
        self.path.write_bytes(mbox_of(*numbered(200)))
        self.source = MailFiles(self.path)
        self.expected = [str(number) for number in range(200)]

    async def test_order(self) -> None:
        """Messages keep their order, although many are stored at the same time."""
        self.assertEqual(await self.run_import(self.source), (200, 0, 0))
        self.assertEqual(await self.subjects(), self.expected)
        self.assertEqual(self.parts, sorted(self.parts))
        self.assertEqual(self.parts[-1], 1.0)
        status = await self.box.folder("inbox")
        self.assertEqual((status.messages, status.unread), (200, 200))

    async def test_interruptions(self) -> None:
        """The store becomes unavailable after any number of mutations, and answers may be lost."""
        table = self.world.table
        self.path.write_bytes(mbox_of(*numbered(400)))
        for number in range(10):
            table.mutations_left, table.loses_responses = 13 * number, number % 2 == 0
            with self.assertRaises(Unavailable):
                await self.run_import(self.source)
        table.mutations_left = None
        self.world.clock.advance(30 * DAY_S)
        added, present, _ = await self.run_import(self.source)
        self.assertEqual(added + present, 400)
        self.assertGreater(present, 0)
        self.world.clock.advance(2 * DAY_S)
        await self.world.mail.garbage_collector.collect()
        self.assertEqual(len(self.world.rows(b"message/")), 400)
        self.assertEqual(await self.subjects(), [str(number) for number in range(400)])

    async def test_deleted_messages_do_not_come_back(self) -> None:
        await self.run_import(self.source)
        await self.box.editor.delete("inbox", range(1, 151))
        await self.box.editor.move("inbox", [151], "archive")
        self.world.clock.advance(30 * DAY_S)
        await clean_up(self.box)
        self.path.write_bytes(self.path.read_bytes() + mbox_of(*numbered(1, 200)))
        self.assertEqual(await self.run_import(self.source), (1, 200, 0))
        self.assertEqual(await self.subjects(), [str(number) for number in range(151, 201)])

    async def test_folder_that_contains_others(self) -> None:
        """Mail can be imported into a folder that existed only because of the folders in it."""
        await self.run_import(MailFiles(self.path, "Work/2026"))
        self.assertEqual(await self.run_import(MailFiles(self.path, "Work")), (200, 0, 0))
        self.assertEqual(await self.subjects("Work"), self.expected)

    async def test_deleted_folders_do_not_come_back(self) -> None:
        await self.run_import(MailFiles(self.path, "Work"))
        await self.box.editor.delete_folder(await self.folder_id("Work"))
        self.assertEqual(await self.run_import(MailFiles(self.path, "Work")), (0, 200, 0))
        self.assertNotIn("Work", await self.folder_names())

    async def test_changed_flags(self) -> None:
        """A message is the same after another program has changed its flags in the file."""
        await self.run_import(self.source)
        text = self.path.read_bytes().replace(b"\nSubject", b"\nStatus: RO\nSubject")
        self.path.write_bytes(text)
        self.assertEqual(await self.run_import(self.source), (0, 200, 0))

    async def test_repeated_message(self) -> None:
        """A message that the file has twice is imported once, and no unused body remains."""
        self.path.write_bytes(mbox_of(*numbered(3), *numbered(3), *numbered(30, 3), *numbered(1)))
        self.assertEqual(await self.run_import(self.source), (33, 4, 0))
        self.assertEqual(len(self.world.rows(b"message/")), 33)

    async def test_quota(self) -> None:
        self.quota_bytes = 3000
        with self.assertRaises(QuotaExceeded):
            await self.run_import(self.source)
        self.assertLessEqual((await self.world.cloud.quotas.usage("bob")).parts["mail"], 3000)
        self.quota_bytes = 0
        await self.run_import(self.source)
        self.assertEqual(await self.subjects(), self.expected)


def placeholder(subject: str = "Retrieval using the IMAP4 protocol failed: 7") -> bytes:
    return f'From: Microsoft Exchange Server 2010\r\nSubject: {subject}\r\n\r\nSubject: "Plan"\r\n'.encode()


class ExchangeTests(ImapTestCase):
    greeting = "The Microsoft Exchange IMAP4 service is ready."

    async def test_only_mail_is_imported(self) -> None:
        for folder in ("Kalender", "Kalender/Feiertage", "Contacts", "Oppgaver", "Notes", "Empty"):
            self.client.create(folder)
        self.append("Kalender/Feiertage", placeholder("Fehler mit dem IMAP4-Protokoll: 3"))
        self.append("Kalender", placeholder())
        self.append("Kalender", b"From: a@x\r\nContent-Type: text/calendar\r\n\r\nBEGIN:")
        self.append("Contacts", b"Subject: Ben Miller\r\n\r\n")
        self.append("Contacts", b"From: a@x\r\nContent-Class: urn:content-classes:person\r\n\r\n")
        self.append("Contacts", b"From: a@x\r\nTo: b@x\r\nSubject: real\r\n\r\n")
        self.append("Contacts", b"Subject: draft\r\n\r\n", r"\Draft")
        self.append("Notes", b"Subject: note\r\n\r\ntext")
        self.append("INBOX", placeholder())
        self.append("INBOX", b"Received: by x\r\n" + placeholder("News about IMAP4"))
        before = await self.folder_names()
        self.assertEqual(await self.run_import(self.account()), (4, 0, 0))
        self.assertEqual(await self.folder_names() - before, {"Contacts", "Notes", "Empty"})
        self.assertEqual(await self.subjects("Contacts"), ["real", "draft"])
        notes = dict(each.split(": ", 1) for each in self.notes)
        self.assertRegex(notes["Kalender"], "^2 items .*import calendar")
        self.assertRegex(notes["Contacts"], "^2 items .*import contacts")
        self.assertRegex(notes["INBOX"], "^1 item .*“Plan”")
        self.assertIn("no mail", notes["Oppgaver"])
        # Only what may be mail is tried again.
        self.notes.clear()
        self.assertEqual(await self.run_import(self.account()), (0, 4, 0))
        self.assertEqual({each.split(":")[0] for each in self.notes}, {"INBOX", "Oppgaver"})
        self.assertNotIn("Kalender", await self.folder_names())


class ImapTests(ImapTestCase):
    async def test_other_servers_keep_folders_with_the_names_of_exchange(self) -> None:
        for folder in ("Calendar", "Tasks"):
            self.client.create(folder)
        self.append("Calendar", b"Subject: a\r\n\r\n")
        self.append("Calendar", placeholder())
        self.assertEqual(await self.run_import(self.account()), (1, 0, 0))
        self.assertIn("Tasks", await self.folder_names())

    async def test_folders_flags_and_dates(self) -> None:
        content = b"Subject: a\r\n\r\n\xe4\r\nFrom b\r\n"
        self.append("INBOX", content, r"\Seen \Answered work")
        for folder in ("Work", "Work/2026", '"Sent Items"', "Entw&APw-rfe", "Empty"):
            self.client.create(folder)
        self.append("Work/2026", b"Subject: b\r\n\r\n")
        self.append('"Sent Items"', b"Subject: c\r\n\r\n", r"\Flagged")
        self.append("Entw&APw-rfe", b"Subject: d\r\n\r\n", r"\Draft")
        self.assertEqual(await self.run_import(self.account()), (4, 0, 0))
        self.assertEqual(
            await self.messages(),
            [Imported(content, frozenset({"\\Seen", "\\Answered", "work"}), CHRISTMAS_S)],
        )
        self.assertEqual(await self.subjects("Work/2026"), ["b"])
        self.assertEqual((await self.messages("Sent"))[0].flags, {"\\Flagged"})
        self.assertEqual((await self.messages("Drafts"))[0].flags, {"\\Draft"})
        self.assertIn("Empty", await self.folder_names())

    async def test_all_mail(self) -> None:
        """From a folder that shows all mail, only messages that are in no other folder are imported."""
        self.client.create("Alles")
        for folder, number in (("INBOX", 1), ("Alles", 1), ("Alles", 2)):
            self.append(folder, b"Subject: %d\r\n\r\n" % number)
        self.assertEqual(await self.run_import(self.account()), (2, 1, 0))
        self.assertEqual((await self.subjects(), await self.subjects("Archive")), (["1"], ["2"]))

    async def test_interruptions(self) -> None:
        """Messages that were read before are not read again, except those that were too large."""
        for content in numbered(60):
            self.append("INBOX", content)
        self.append("INBOX", b"Subject: large\r\n\r\n" + b"x" * 2_000_000)
        self.max_bytes = 1_000_000
        self.world.table.mutations_left = 40
        with self.assertRaises(Unavailable):
            await self.run_import(self.account())
        self.world.table.mutations_left = None
        await self.run_import(self.account())
        self.assertEqual(await self.subjects(), [str(number) for number in range(60)])
        self.assertIn("INBOX, UID 61 “large”: the message is larger than", self.problems[-1])

        self.append("INBOX", b"Subject: new\r\n\r\n")
        self.max_bytes = 3_000_000
        self.assertEqual(await self.run_import(self.account()), (2, 60, 0))
        large = (await self.messages())[-2].content
        self.assertEqual(large, b"Subject: large\r\n\r\n" + b"x" * 2_000_000)

    async def test_recreated_folder(self) -> None:
        """UIDs of another UIDVALIDITY mean other messages."""
        for text in (b"Subject: old\r\n\r\n", b"Subject: new\r\n\r\n"):
            self.client.create("Work")
            self.append("Work", text)
            await self.run_import(self.account())
            self.client.delete("Work")
        self.assertEqual(await self.subjects("Work"), ["old", "new"])

    async def test_files_of_the_server(self) -> None:
        """The same messages are not imported again from the server's Maildir."""
        self.append("INBOX", b"Subject: a\r\n\r\n\xe4\r\n", r"\Seen work")
        self.client.create("Work/2026")
        self.append("Work/2026", b"Subject: b\r\n\r\nb\r\n")
        copy = self.mktemp()
        shutil.copytree(self.server.maildir("ada"), copy)
        self.assertEqual(await self.run_import(MailFiles(Path(copy))), (2, 0, 0))
        before = await self.messages()
        self.assertEqual((before[0].flags, before[0].date), ({"\\Seen", "work"}, CHRISTMAS_S))
        self.assertEqual(await self.run_import(self.account()), (0, 2, 0))

    async def test_unusual_names_and_keywords(self) -> None:
        names = ["007", "a[b", "NIL", 'say "hi"', "back\\slash", "R&D", "Bücher", " spaces "]
        for name in names:
            encoded = imap_utf7.encode(name).decode().replace("\\", "\\\\").replace('"', '\\"')
            self.client.create(f'"{encoded}"')
            self.append(f'"{encoded}"', b"Subject: a\r\n\r\n", "2026 work")
        self.assertEqual(await self.run_import(self.account()), (len(names), 0, 0))
        for name in names:
            self.assertEqual((await self.messages(name))[0].flags, {"2026", "work"})

    async def test_unreadable_folder_does_not_stop_the_others(self) -> None:
        for folder in ("A", "B", "C"):
            self.client.create(folder)
            self.append(folder, b"Subject: a\r\n\r\n")
        locked = self.server.maildir("ada") / ".B" / "cur"
        locked.chmod(0)
        self.addCleanup(locked.chmod, 0o700)
        self.assertEqual(await self.run_import(self.account()), (2, 0, 1))
        self.assertIn("B: the server does not send the folder", self.problems[0])

    async def test_message_at_which_the_server_disconnects(self) -> None:
        """It is named, the others are imported, and the next import tries it again."""
        for content in numbered(15):
            self.append("INBOX", content, r"\Seen")
        files = self.server.maildir("ada").glob("cur/*")
        locked = next(each for each in files if each.read_bytes().startswith(b"Subject: 3"))
        locked.chmod(0)
        self.assertEqual(await self.run_import(self.account()), (14, 0, 1))
        self.assertIn("INBOX, UID 4: the server closes the connection", self.problems[0])
        locked.chmod(0o600)
        self.assertEqual(await self.run_import(self.account()), (1, 14, 0))

    async def test_any_number_of_failures_is_tried_again(self) -> None:
        self.patch(imap_folder, "_MAX_FAILED", 2)
        for content in numbered(5):
            self.append("INBOX", content)
        self.max_bytes = 5
        self.assertEqual(await self.run_import(self.account()), (0, 0, 5))
        self.max_bytes = 1000
        self.assertEqual(await self.run_import(self.account()), (5, 0, 0))

    async def test_message_that_begins_with_a_from_line(self) -> None:
        self.append("INBOX", b"From a@x Thu Dec 24 09:00:00 2020\r\nSubject: a\r\n\r\n")
        self.assertEqual(await self.run_import(self.account()), (1, 0, 0))

    async def test_password_that_is_not_ascii_reaches_the_server(self) -> None:
        with self.assertRaisesRegex(SourceError, "login failed: .*Authentication failed"):
            await self.run_import(self.account(password="geheimß"))

    async def test_refused_connections(self) -> None:
        for options, expected in (
            ({"password": "wrong"}, "login failed: .*Authentication failed"),
            ({"port": free_ports(1)}, "localhost: the server refuses the connection;"),
            ({"tls": True}, "CERTIFICATE_VERIFY_FAILED"),
            ({"port": self.server.tls_port, "tls": True}, "CERTIFICATE_VERIFY_FAILED"),
        ):
            with self.assertRaisesRegex(SourceError, expected):
                await self.run_import(self.account(**options))

    async def test_tls(self) -> None:
        self.append("INBOX", b"Subject: a\r\n\r\n")
        os.environ["SSL_CERT_FILE"] = str(self.authority.out / "ca.pem")
        self.addCleanup(os.environ.pop, "SSL_CERT_FILE")
        account = self.account(port=self.server.tls_port, tls=True)
        self.assertEqual(await self.run_import(account), (1, 0, 0))
        with_starttls = self.account(tls=True)
        self.assertEqual(await self.run_import(with_starttls), (0, 1, 0))
