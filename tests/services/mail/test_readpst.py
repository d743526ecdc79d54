"""Import of what readpst writes. The files have the form of those of readpst 0.6.76."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.formats.archives import File
from penncloud.services.mail.imports.upload import UploadedMail
from penncloud.services.mail.message import contents
from penncloud.services.mail.message.summary import summarize
from tests.services.mail.files import FilesTestCase, letter, mbox, zip_of
from tests.services.mail.forms import PNG, encoded, multi, part
from tests.services.mail.import_case import CHRISTMAS_S

READ = b"Status: RO\n"
EVENT = b"BEGIN:VCALENDAR\nVERSION:2.0\nEND:VCALENDAR\n"
CARD = b"BEGIN:VCARD\nFN:Ben\nEND:VCARD\n"
RTF = rb"{\rtf1\ansi{\fonttbl{\f0 Arial;}}Gr\'fc\'dfe\par Ben}"


def single(subject: int, status: bytes = b"", run: int = 1) -> bytes:
    boundary = b"--boundary-LibPST-iamunique-%d_-_-" % run
    fields = (
        b'Date: Thu, 24 Dec 2020 09:00:00 +0000\nContent-Type: multipart/mixed;\n\tboundary="%b"\n'
    )
    text = b'\n--%b\nContent-Type: text/html\n\n<img src="cid:a.png@01D">\n--%b--\n\n'
    return letter(subject, text % (boundary, boundary), status + fields % boundary)


def boxed(subject: int, status: bytes = b"", run: int = 1) -> bytes:
    return b'From "ben@other.test" Thu Dec 24 18:00:00 2020\n' + single(subject, status, run)


class LayoutTests(FilesTestCase):
    async def test_all_layouts_and_conversions_give_the_same_mail(self) -> None:
        folders = ("Ada/Innboks", "Ada/Innboks/Lab", "Ada/Sendte elementer")
        kmail = [
            "".join(f".{name}.directory/" for name in each.split("/")) + each.split("/")[-1]
            for each in folders
        ]
        layouts = (
            (folders, "/mbox", boxed, {"Ada/.type": b"0\n", "Ada/Innboks/.size": b"1 1\n"}),
            (folders, "/mbox00000001", boxed, {}),
            (kmail, ".mbox", boxed, {}),
            (folders, "/1", single, {}),
            (folders, "/1.eml", single, {"Ada/Innboks/1.msg": b"\xd0\xcf\x11\xe0"}),
        )
        for run, (paths, ending, form, others) in enumerate(layouts):
            files = {
                path + ending: form(n, b"" if n else READ, run) for n, path in enumerate(paths)
            }
            self.assertEqual(
                await self.import_tree(files | others), (0, 3, 0) if run else (3, 0, 0)
            )
        self.assertEqual(await self.overview(), {"INBOX": ["0"], "INBOX/Lab": ["1"], "Sent": ["2"]})
        (read,), (unread,) = await self.messages(), await self.messages("Sent")
        self.assertEqual((read.flags, read.date, unread.flags), ({"\\Seen"}, CHRISTMAS_S, set()))
        self.assertEqual(self.notes, [])

    async def test_upload_is_the_same_mail(self) -> None:
        await self.import_file(boxed(1))
        file = File("mbox", "mbox", 0, None, lambda: iter([boxed(1, run=2)]))
        self.assertEqual(await self.run_import(UploadedMail(file, "")), (0, 1, 0))

    async def test_folders_side_by_side(self) -> None:
        await self.import_tree(
            {"Skickat.mbox": boxed(1), "Lab.mbox": boxed(2), "Lab.mbox00000001": boxed(3)}
        )
        self.assertEqual(await self.overview(), {"Sent": ["1"], "Lab": ["2", "3"]})

    async def test_archive_without_an_inbox(self) -> None:
        await self.import_tree(
            {"Personal Folders/Lab/mbox": boxed(1), "Personal Folders/new/mbox": boxed(2)}
        )
        self.assertEqual(await self.overview(), {"Lab": ["1"], "new": ["2"]})

    async def test_folders_with_the_names_of_a_maildir(self) -> None:
        names = ("A/1", "A/new/1", "A/tmp/1", "B/cur/1", "C/cur/1.eml")
        files = dict.fromkeys(names, single(1)) | {"B/cur/1-a.png": PNG}
        self.assertEqual(await self.import_tree(files), (5, 0, 0))
        self.assertEqual(set(await self.overview()), {"A", "A/new", "A/tmp", "B/cur", "C/cur"})

    async def test_folder_that_release_0_5_took_for_a_maildir(self) -> None:
        await self.import_tree({"Lab/new/1.host": single(1, READ)})
        await self.empty_marks()
        files = {"Lab/new/1": single(1, READ), "Lab/new/2": single(2)}
        self.assertEqual(await self.import_tree(files), (1, 1, 0))
        self.assertEqual(await self.overview(), {"Lab": ["1"], "Lab/new": ["2"]})

    async def test_other_converters(self) -> None:
        await self.import_tree({"Inbox/Inbox.mbox": mbox(1), "Inbox/Lab/mbox": mbox(2)})
        await self.import_tree({"Old/mbox": mbox(3), "Old/other": mbox(4)})
        self.assertEqual(
            set(await self.overview()), {"INBOX", "INBOX/Lab", "Old/mbox", "Old/other"}
        )

    async def test_separate_attachments_are_put_back(self) -> None:
        attached = {"1-a.png": PNG, "1-a.png-1": b"second", "1-Grüße.eml": letter(9)}
        self.assertEqual(
            await self.import_tree({"1": single(1), "11": single(1), **attached}), (2, 0, 0)
        )
        found = contents.read((await self.messages())[0].content).attachments
        self.assertEqual(
            [(each.part.filename, each.part.content_id, each.content()) for each in found],
            [("Grüße.eml", "", letter(9)), ("a.png", "a.png@01D", PNG), ("a.png", "", b"second")],
        )

    async def test_attachments_that_cannot_be_put_back(self) -> None:
        self.max_bytes = 5000
        files = {"1": single(1), "1-a.doc": b"x" * 4000, "2": single(2)[:-9], "2-a.doc": b"x"}
        files |= {"1-b.doc": b"b", "1-c.doc": b"x" * 6000}
        self.assertEqual(await self.import_tree(files), (2, 0, 0))
        found = [contents.read(each.content).attachments for each in await self.messages()]
        self.assertEqual([[each.content() for each in parts] for parts in found], [[b"b"], [b"x"]])
        self.assertRegex(" ".join(self.notes), "a.doc: .*larger.*c.doc: .*larger.*cut off")
        self.max_bytes = 50_000
        self.assertEqual(await self.import_tree(files), (1, 1, 0))

    async def test_unreadable_attachment(self) -> None:
        archive = bytearray(zip_of({"1-a.doc": b"text", "1": single(1)}))
        archive[archive.index(b"1-a.doc") + 8] ^= 0xFF
        self.assertEqual(await self.import_file(bytes(archive), "a.zip"), (1, 0, 0))
        self.assertIn("without its attachment a.doc", self.notes[0])

    async def test_calendars_and_contacts_get_advice(self) -> None:
        files = {"Inbox/mbox": boxed(1), "A/contacts": CARD, "B/1": EVENT, "B/2": EVENT}
        self.assertEqual(await self.import_tree(files), (1, 0, 0))
        contacts, calendar = self.notes
        self.assertRegex(contacts, "A/contacts: .*penncloud import contacts")
        self.assertRegex(calendar, "B: 2 files .*penncloud import calendar")

    async def test_mail_that_release_0_5_imported_is_not_added_again(self) -> None:
        """An .eml file with the text that this release stored leaves the same token."""
        await self.import_file(single(1)[:-1], "a.eml", "INBOX/mbox")
        await self.import_file(single(2), "a.eml", "Lab")
        await self.empty_marks()
        files = {"Ada/Inbox/mbox": boxed(1, READ), "Ada/Lab/1": single(2), "Ada/Lab/1-a.png": PNG}
        self.assertEqual(await self.import_tree(files), (0, 2, 0))
        self.assertEqual(await self.import_tree(files, folder="Again"), (2, 0, 0))


class RtfBodyTests(SynchronousTestCase):
    body = encoded('application/rtf; name="rtf-body.rtf"', RTF)

    def test_rtf_is_the_text_if_there_is_no_other(self) -> None:
        blank = part("text/plain", " ")
        for raw in (
            multi("mixed", self.body),
            multi("mixed", blank, self.body),
            encoded("text/rtf", RTF),
        ):
            found = contents.read(raw)
            self.assertEqual([each.plain_text(99) for each in found.formatted], ["Grüße\nBen"])
            self.assertEqual([each.content() for each in found.attachments], [RTF])
            self.assertEqual(summarize(raw, len(raw)).snippet, "Grüße Ben")
            self.assertEqual("".join(contents.all_texts(raw)).split(), ["Grüße", "Ben"])

    def test_other_rtf_is_only_a_file(self) -> None:
        for raw, snippet in (
            (multi("mixed", part("text/plain", "Text"), self.body), "Text"),
            (multi("mixed", encoded('application/rtf; name="cv.rtf"', RTF)), ""),
        ):
            self.assertEqual(summarize(raw, len(raw)).snippet, snippet)

    def test_long_rtf_is_cut(self) -> None:
        found = contents.read(self.body, budget=contents.Budget(rtf_body_bytes=len(RTF) - 3))
        self.assertEqual((found.plain[0].plain_text(99), found.is_cut), ("Grüße\nB", True))
