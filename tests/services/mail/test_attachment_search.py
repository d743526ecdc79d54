"""Search finds the words in PDF and office attachments."""

import mimetypes

from twisted.internet import reactor

from penncloud.services.formats.media_types import media_type
from penncloud.services.mail.search.attachment_texts import ATTACHMENT_TEXTS, documents_in
from penncloud.services.mail.search.attachment_words import AttachmentWords
from penncloud.services.previews.renderer import Renderer
from tests.services.mail.attached_files import PDF, with_files
from tests.services.previews.office_files import sample
from tests.services.search_case import SearchCase, message


class AttachmentSearchTests(SearchCase):
    async def read_attachments(self):
        words = AttachmentWords(self.index, Renderer(reactor))
        while await words.step():
            pass

    def test_a_document_without_an_extension_is_known_by_its_type_on_any_machine(self):
        self.patch(mimetypes, "_db", mimetypes.MimeTypes())
        for extension in ("docx", "xlsm", "odt", "pdf"):
            kind = media_type(f"file.{extension}")
            mail = f'Content-Type: {kind}; name="Plan"\r\n\r\ncontent'.encode()
            self.assertEqual([each.name for each in documents_in(mail)], [f"file.{extension}"])

    async def test_indexed_mail_gains_the_words_and_loses_them_when_it_is_deleted(self):
        await self.deliver(with_files("Lab", ("broken.pdf", b"%PDF"), ("Report.PDF", PDF)))
        await self.deliver(message("Plain", "A centrifuge"))
        await self.deliver(with_files("Office", ("budget.xlsx", sample("budget.xlsx"))))
        self.assertEqual(await self.find("centrifuge"), ["Plain"])
        await self.read_attachments()
        for query, expected in (
            ("centrifuge", ["Plain", "Lab"]),
            ("zürich", ["Office"]),
            ("subject:lab centrif*", ["Lab"]),
            ('"Blue centrifuge"', ["Lab"]),
            ('"centrifuge blue"', []),
            ("file -centrifuge", ["Office"]),
            ("subject:centrifuge", []),
        ):
            self.assertEqual(await self.find(query), expected, query)
        await self.box.editor.delete("inbox", [1])
        await self.index.purge()
        self.assertEqual(len(await self.index.row.keys(ATTACHMENT_TEXTS)), 1)
        self.assertEqual(await self.find("centrifuge OR zürich"), ["Office", "Plain"])
