"""The dialects of mbox files, and the labels of Google Takeout."""

from __future__ import annotations

import codecs
import re
import tracemalloc
from itertools import chain, repeat

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.imports.gmail_labels import LabelReader
from penncloud.services.mail.imports.mbox import read_mbox
from penncloud.services.mail.imports.source import SourceMessage, text_pieces
from tests.services.mail.files import SEPARATOR, FilesTestCase, crlf, letter, mbox, zip_of
from tests.services.mail.import_case import CHRISTMAS_S, mbox_of

QUICK = settings(max_examples=100, derandomize=True, deadline=None, database=None)
THREE = [crlf(letter(number)) for number in (1, 2, 3)]


def read(data: bytes, piece_bytes: int = 10**6, max_bytes: int = 10**6) -> list[SourceMessage]:
    pieces = (data[at : at + piece_bytes] for at in range(0, len(data), piece_bytes))
    return list(read_mbox(text_pieces(pieces), "file", lambda: 1.0, max_bytes, "INBOX"))


def texts(data: bytes, piece_bytes: int = 10**6) -> list[bytes | str]:
    return [each.problem or b"".join(each.content.pieces()) for each in read(data, piece_bytes)]


def counted(subject: object, text: bytes, error: int = 0, fields: bytes = b"") -> bytes:
    return letter(subject, text, b"%bContent-Length: %d\n" % (fields, len(text) + error))


class SeparatorTests(SynchronousTestCase):
    def test_encodings_and_line_ends(self) -> None:
        data = mbox(1, 2, 3)
        for variant in (
            codecs.BOM_UTF8 + data,
            b"".join(codecs.BOM_UTF8 + mbox(number) for number in (1, 2, 3)),
            b"\n\n" + data,
            crlf(data),
            data.replace(b"\n", b"\r"),
            crlf(data).decode().encode("utf-16"),
            data.replace(b"Hello\n\n", b"Hello\n"),
            data.partition(b"\n")[2],
            data.rstrip(),
        ):
            self.assertEqual(texts(variant), THREE, variant)

    def test_zero_bytes_after_a_crash_do_not_hide_a_message(self) -> None:
        data = mbox(1) + bytes(5000) + mbox(2) + bytes(1) + mbox(3) + bytes(100)
        for piece_bytes in (7, 10**6):
            self.assertEqual(texts(data, piece_bytes), THREE)

    def test_forms_of_separators(self) -> None:
        for line, date in (
            (b"From a@x  Thu Dec 24 09:00:00 2020", CHRISTMAS_S),
            (b"From a@x Thu Dec 24 09:00 2020", CHRISTMAS_S),
            (b"From a@x Fri Dec  4 09:00:00 2020", CHRISTMAS_S - 20 * 86400),
            (b"From a@x Thu Dec 24 10:00:00 2020 +0100", CHRISTMAS_S),
            (b"From 1686951@xxx Thu Dec 24 10:00:00 +0100 2020", CHRISTMAS_S),
            (b"From a@x Thu Dec 24 04:00:00 EST 2020", CHRISTMAS_S),
            (b"From a@x Thu, 24 Dec 2020 10:00:00 +0100", CHRISTMAS_S),
            (b"From a@x\tthu dec 24 09:00:00 2020 ", CHRISTMAS_S),
            (b'From "Ben B"@x Thu Dec 24 09:00:00 2020 remote from uunet', CHRISTMAS_S),
            (b"From ben at other.test  Thu Dec 24 09:00:00 2020", CHRISTMAS_S),
            (b"From ???@??? Thu Dec 24 09:00:00 2020", CHRISTMAS_S),
            (b"From Sun@x Thu Dec 24 09:00:00 2020", CHRISTMAS_S),
            (b"From  Thu Dec 24 09:00:00 2020", CHRISTMAS_S),
            (b"From mboxrd@z Thu Jan  1 00:00:00 1970", None),
            (b"From " + b"a" * 40 + b" Mon Sep 17 00:00:00 2001", None),
            (b"From - Thu Dec 24 09:00:00 2020", None),
            ("From - Di Mär 03 10:00:00 2026".encode(), None),
            (b"From a@x 2020-12-24 09:00:00", None),
            (b"From a@x", None),
            (b"From nobody", None),
            (b"From -", None),
            (b"From ", None),
        ):
            for end in (b"\n", b""):
                data = b"".join(line + b"\n" + letter(number) + end for number in (1, 2, 3))
                self.assertEqual(texts(data), THREE, line)
                self.assertEqual(read(data)[1].date, date, line)

    def test_different_separators_in_one_file(self) -> None:
        data = mbox(1) + b"From a@x\n" + letter(2) + b"\nFrom \n" + letter(3)
        self.assertEqual(texts(data), THREE)

    def test_text_that_begins_with_from(self) -> None:
        for text in (
            b"Dear all,\n\nFrom 10:00 on 4 May 2026 the office is closed.\nThe key is at the desk.\n",
            b"\nFrom 10:00 on 4 May 2026\nPlace: the desk\n",
            b"\nFrom Tue, 3 Mar 2026 10:00\n\nuntil noon\n",
            b"\nFrom 10:00 on 4 May 2026\nFrom: Berlin\nTo: Paris\n",
            b"\nFrom - Berlin\nTo: Paris\n",
            b"\nFrom ben@other.test\nTo: Ada\nSubject: test\n",
            b"\nFrom the log:\nDate: today\nSubject: test\n",
            b"\nFrom Ben\nTo: Ada\nSubject: test\n",
            b"\nFrom \n\nBen\n",
            b"\nFrom ben@other.test\nwith love\n",
            b"It looks like\n" + SEPARATOR + b"in the file.\n",
            b"A patch:\n\nFrom " + b"a" * 40 + b" Mon Sep 17 00:00:00 2001\n" + letter("patch"),
        ):
            data = mbox_of(letter(1), letter(2, text), letter(3))
            self.assertEqual(texts(data), [THREE[0], crlf(letter(2, text)), THREE[2]])

    def test_content_length_protects_a_whole_mbox_in_the_text(self) -> None:
        text = b">From here\n\n" + mbox("inner") + b"End\n"
        data = mbox_of(counted(1, text), counted(2, text))
        for variant in (data, crlf(data), data[:-1]):
            self.assertEqual(texts(variant), [crlf(letter(1, text)), crlf(letter(2, text))])

    def test_wrong_content_length_is_ignored(self) -> None:
        for error in (-6, -3, -1, 1, 2, 30, 100, 10**5, 10**11):
            data = mbox_of(*(counted(number, b"Hello\n", error) for number in (1, 2, 3)))
            self.assertEqual(texts(data), THREE, error)

    def test_quotes_stay_only_if_the_program_does_not_quote(self) -> None:
        for fields, expected in (
            (b"", b"From a\n"),
            (b"X-UID: 4\n", b">From a\n"),
            (b"Lines: 1\n", b">From a\n"),
        ):
            data = mbox_of(counted(1, b">From a\n", fields=fields))
            self.assertEqual(texts(data), [crlf(letter(1, expected))])

    def test_memory_does_not_depend_on_the_file(self) -> None:
        pieces = chain([mbox(1), SEPARATOR], repeat(b"x" * 99_999 + b"\n", 300), [b"\n", mbox(2)])
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        found = list(read_mbox(pieces, "file", lambda: 1.0, 1000, "INBOX"))
        self.assertLess(tracemalloc.get_traced_memory()[1], 3_000_000)
        self.assertEqual([bool(each.problem) for each in found], [False, True, False])

    lines = st.sampled_from(
        [
            b"\n",
            b"a\n",
            b"From \n",
            b">From a\n",
            SEPARATOR,
            b"Subject: b\n",
            b"Content-Length: 2\n",
        ]
    )

    @QUICK
    @given(st.lists(st.lists(lines).map(b"".join), min_size=1, max_size=4), st.integers(1, 60))
    def test_mboxrd_and_mboxcl2_keep_any_text(self, bodies: list[bytes], piece_bytes: int) -> None:
        expected = [crlf(letter(1, each)) for each in bodies]
        quoted = (letter(1, re.sub(rb"(?m)^(>*From )", rb">\1", each)) for each in bodies)
        self.assertEqual(texts(mbox_of(*quoted), piece_bytes), expected)
        verbatim = (counted(1, each, fields=b"X-UID: 1\n") for each in bodies)
        self.assertEqual(texts(mbox_of(*verbatim), piece_bytes), expected)

    @QUICK
    @given(st.lists(lines | st.binary(max_size=4) | st.just(b"\r")), st.integers(1, 60))
    def test_any_bytes_are_read_alike_in_any_pieces(self, parts: list[bytes], size: int) -> None:
        data = SEPARATOR + b"".join(parts)
        self.assertEqual(texts(data, size), texts(data))


class StatusTests(SynchronousTestCase):
    def test_flags(self) -> None:
        for fields, expected in (
            (b"Status: RO\nX-Status: ADFT\n", "\\Seen \\Answered \\Deleted \\Flagged \\Draft"),
            (b"Status: Approved\nX-Status: Done\n", ""),
            (b"X-Keywords: one,\n two\n", "one two"),
            ("X-Keywords: Büro a(b)\n".encode(), "B&APw-ro a_b_"),
            (b"X-Mozilla-Status: 1005\n", "\\Seen \\Flagged $Forwarded"),
            (b"X-Mozilla-Status: -1\nX-Mozilla-Status2: 00200000\n", "\\Deleted"),
        ):
            (message,) = read(mbox_of(letter(1, fields=fields)))
            self.assertEqual(message.flags, set(expected.split()))

    def test_field_x_imap_alone_does_not_hide_a_message(self) -> None:
        data = mbox_of(letter(1), letter(2, fields=b"X-IMAP: 1 2\n"), letter(3))
        self.assertEqual(texts(data), THREE)


class LabelTests(SynchronousTestCase):
    def test_folders_and_flags(self) -> None:
        for value, folders, flags in (
            ("Inbox,Opened,Starred", ["INBOX"], "\\Seen \\Flagged"),
            ("Archived,Important,Category Updates,Unread", ["Archive"], "$Important $label1"),
            ("Inbox,Sent,Lab/2026,Opened,Unread", ["INBOX", "Sent", "Lab/2026"], ""),
            ('"Trips, 2026","The ""Lab""",Unread', ["Trips, 2026", 'The "Lab"'], ""),
            ("Trash,Inbox,Lab", ["Trash"], "\\Seen"),
            ("Spam,Category Promotions,Unread", ["Junk"], ""),
            ("Drafts", ["Drafts"], "\\Seen \\Draft"),
            ("Inbox,IMAP_$Forwarded,Unread", ["INBOX"], "$Forwarded"),
            ("Inbox,Wichtig,Category Theory", ["INBOX", "Wichtig", "Category Theory"], "\\Seen"),
            ("Archived,Bulk,a//b", ["Bulk", "a/_/b"], "\\Seen"),
            ("=?UTF-8?Q?Posteingang,Ge=C3=B6ffnet,Kategorie:_=22Foren=22?=", ["INBOX"], "\\Seen"),
            ("=?UTF-8?Q?Archiv=C3=A9s,Env?= =?UTF-8?Q?oy=C3=A9,Non_lus?=", ["Sent"], ""),
            ("Posteingang,Kategorie_Foren", ["INBOX"], "\\Seen"),
            ("Recibidos,No leídos,Destacado,Año", ["INBOX", "Año"], "\\Flagged"),
            ("受信トレイ,未読", ["INBOX"], ""),
            ("Innboks,Åpnet,Kategori: Reklame", ["INBOX"], "\\Seen"),
            ("=?UTF-8?Q?Odesl=C3=A1no,Nep=C5=99e=C4=8Dten=C3=A9?=", ["Sent"], ""),
            ("Doručené,Důležité", ["INBOX"], "\\Seen $Important $label1"),
            ("Roskakori,Tähdellä merkityt", ["Trash"], "\\Seen \\Flagged"),
            ("\u200fנשלח,לא נקרא", ["Sent"], ""),
            ("Inbox,Utkast,-", ["INBOX", "Utkast", "-"], "\\Seen"),
            ("", ["Archive"], "\\Seen"),
        ):
            labels = LabelReader([value]).read(value)
            self.assertEqual((labels.folders, labels.flags), (folders, set(flags.split())), value)


def takeout(*labels: bytes) -> bytes:
    fields = (b"X-GM-THRID: 17\nX-Gmail-Labels: %b\n" % each for each in labels)
    return mbox_of(*(letter(number, fields=each) for number, each in enumerate(fields, 1)))


class TakeoutTests(FilesTestCase):
    export = takeout(b"Inbox,Opened,Starred", b"Archived,Unread,Lab/2026,Old\n trips", b"Sent")
    expected = {"INBOX": ["1"], "Lab/2026": ["2"], "Old trips": ["2"], "Sent": ["3"]}

    async def test_labels_become_folders_and_flags(self) -> None:
        self.assertEqual(await self.import_file(self.export), (4, 0, 0))
        self.assertEqual(await self.overview(), self.expected)
        self.assertEqual((await self.messages())[0].flags, {"\\Seen", "\\Flagged"})
        self.assertEqual((await self.messages("Lab/2026"))[0].flags, set())

    async def test_unknown_language_is_reported_once(self) -> None:
        await self.import_file(takeout(b"Lab", b"Inbox"))
        await self.import_file(takeout(b"Spam"))
        self.assertEqual(self.notes, [])
        self.assertEqual(
            await self.import_file(takeout(b"Enirkesto", b"Spam", b"Sendita")), (3, 0, 0)
        )
        (note,) = self.notes
        self.assertRegex(note, "none of Gmail's own labels.* Enirkesto, Sendita")

    async def test_trash_of_another_language_is_a_label_of_the_user(self) -> None:
        await self.import_file(takeout(b"Inbox,Opened", b"Kuka", b"Trash", b"Kosz"))
        self.assertEqual(
            await self.overview(), {"INBOX": ["1"], "Kuka": ["2"], "Trash": ["3"], "Kosz": ["4"]}
        )

    async def test_labels_of_the_user_are_kept_wherever_they_are_in_the_file(self) -> None:
        own = (b"Kuka", b"Wichtig,Papierkorb,Opened", b"Archiviert", b"Inbox,Prullenbak", b"Bin")
        await self.import_file(takeout(*own, b"Junk,Corbeille/2020", b"Trash,Unread"))
        self.assertEqual(
            await self.overview(),
            {"Kuka": ["1"], "Wichtig": ["2"], "Papierkorb": ["2"], "Archiviert": ["3"]}
            | {"INBOX": ["4"], "Prullenbak": ["4"], "Bin": ["5"], "Junk (Gmail)": ["6"]}
            | {"Corbeille/2020": ["6"], "Trash": ["7"]},
        )

    async def test_english_labels_in_a_german_account(self) -> None:
        export = takeout(b"Papierkorb", b"Posteingang,trash", b"Archiviert,Archived")
        await self.import_file(export)
        self.assertEqual(
            await self.overview(),
            {"Trash": ["1"], "INBOX": ["2"], "trash (Gmail)": ["2"], "Archived": ["3"]},
        )

    async def test_joined_exports_in_two_languages(self) -> None:
        await self.import_file(takeout(b"Inbox,Opened", b"Innboks,Ulest"))
        self.assertEqual(await self.overview(), {"INBOX": ["1", "2"]})

    async def test_each_copy_of_a_large_message_is_whole(self) -> None:
        text = b"".join(b"%d\n" % number for number in range(300_000))
        message = letter(1, text, b"X-Gmail-Labels: A,B\n")
        await self.import_file(mbox_of(message))
        for folder in "AB":
            self.assertEqual((await self.messages(folder))[0].content, crlf(message))

    async def test_archive_with_a_file_for_each_label(self) -> None:
        files = {
            "Takeout/archive_browser.html": b"<html>",
            "Takeout/Mail/All mail Including Spam and Trash.mbox": self.export,
            "Takeout/Mail/Starred.mbox": takeout(b"Inbox,Opened,Starred"),
            "Takeout/Mail/User Settings/Filters.json": b"{}",
        }
        before = await self.folder_names()
        self.assertEqual(await self.import_file(zip_of(files), "takeout.zip"), (4, 1, 0))
        self.assertEqual(await self.overview(), self.expected)
        self.assertEqual(await self.folder_names() - before, {"Lab", "Lab/2026", "Old trips"})

    async def test_named_folder_is_taken_literally(self) -> None:
        typed = ("Bulk", "Deleted/2020", "INBOX/Spam", "[Gmail]/Bin", "junk", "inbox", "SENT/2020")
        for folder in typed:
            await self.import_file(takeout(b"Inbox"), folder=folder)
        self.assertEqual(set(await self.overview()), {*typed[:4], "Junk", "INBOX", "Sent/2020"})

    async def test_named_folder_contains_the_labels(self) -> None:
        await self.import_file(self.export, folder="Gmail")
        self.assertEqual(
            set(await self.overview()), {"Gmail", "Gmail/Lab/2026", "Gmail/Old trips", "Gmail/Sent"}
        )

    async def test_later_export_with_other_flags_adds_nothing(self) -> None:
        await self.import_file(takeout(b"Inbox,Unread"))
        self.assertEqual(await self.import_file(takeout(b"Inbox,Opened,Starred")), (0, 1, 0))

    async def test_labels_do_not_move_what_thunderbird_has_filed(self) -> None:
        fields = b"X-Mozilla-Status: 0001\nX-Gmail-Labels: Trash\n"
        await self.import_tree({"Lab": mbox_of(letter(1, fields=fields))})
        self.assertEqual(await self.overview(), {"Lab": ["1"]})


class EarlierImportTests(FilesTestCase):
    """An .eml file with the text that release 0.3 stored leaves the same token as that release."""

    async def test_takeout_that_went_into_one_folder(self) -> None:
        stored = letter(1, fields=b"X-GM-THRID: 17\nX-Gmail-Labels: Sent,Lab\n")
        await self.import_file(stored, "a.eml", "Gmail")
        await self.empty_marks()
        self.assertEqual(await self.import_file(takeout(b"Sent,Lab")), (0, 2, 0))

    async def test_takeout_whose_language_was_unknown(self) -> None:
        await self.import_file(letter(1), "a.eml", "Innboks")
        await self.empty_marks()
        self.assertEqual(await self.import_file(takeout(b"Innboks,Ulest", b"Innboks")), (1, 1, 0))
        self.assertEqual(await self.overview(), {"Innboks": ["1"], "INBOX": ["2"]})

    async def test_message_whose_wrong_folder_is_gone_is_added_only_if_it_is_gone_too(self) -> None:
        message_id = b"Message-ID: <1@x>\n"
        await self.import_file(letter(1, fields=message_id), "a.eml", "Innboks")
        await self.empty_marks()
        wrong = (await self.box.folders())[-1].folder
        await self.box.folder_list.rename(wrong.id, "Old")
        labels = b"X-GM-THRID: 17\nX-Gmail-Labels: Innboks,Ulest\n"
        export = mbox_of(letter(1, fields=labels + message_id))
        self.assertEqual(await self.import_file(export), (0, 1, 0))
        await self.box.editor.delete(wrong.id, [1])
        self.assertEqual(await self.import_file(export), (1, 0, 0))

    async def test_a_new_label_and_another_parent_folder_get_their_copies(self) -> None:
        await self.import_file(takeout(b"Inbox"))
        await self.empty_marks()
        self.assertEqual(await self.import_file(takeout(b"Inbox,Lab")), (1, 1, 0))
        self.assertEqual(await self.import_file(takeout(b"Inbox"), folder="Gmail"), (1, 0, 0))

    async def test_label_that_was_taken_for_junk(self) -> None:
        await self.import_file(letter(1), "a.eml", "Junk")
        await self.empty_marks()
        self.assertEqual(await self.import_file(takeout(b"Junk", b"Junk")), (1, 1, 0))
        self.assertEqual(await self.overview(), {"Junk": ["1"], "Junk (Gmail)": ["2"]})

    async def test_text_whose_quotes_were_removed(self) -> None:
        await self.import_file(letter(1, b"From a\n"), "a.eml")
        data = mbox_of(counted(1, b">From a\n", fields=b"X-UID: 1\n"))
        self.assertEqual(await self.import_file(data), (0, 1, 0))
        self.assertEqual(await self.import_file(data, folder="Lab"), (1, 0, 0))

    async def test_different_messages_with_one_message_id_are_kept(self) -> None:
        messages = (letter(1, text, b"Message-ID: <1@x>\n") for text in (b"a\n", b"b\n"))
        self.assertEqual(await self.import_file(mbox_of(*messages)), (2, 0, 0))
