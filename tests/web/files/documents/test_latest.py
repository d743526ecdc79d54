"""Whoever reads a file gets the edits that its editor has confirmed, also before the editor writes them."""

import json

from penncloud.services.base.locks import Lock
from penncloud.services.files.home.latest import with_edits
from penncloud.services.files.tree.entries import ROOT, Item
from tests.web.files.documents.case import DocumentCase
from tests.web.files.documents.sheet_case import SheetCase


class ReadingChecks:
    def edit(self):
        """Return a word that is confirmed, but not in the file."""
        word = f"Edit{next(self._ids)}x"
        self.typist.type(word)
        self.wait()
        self.assertEqual(self.typist.unconfirmed, [])
        self.assertNotIn(word.encode(), self.content())
        return word

    def check(self, user, *requests):
        for request in requests:
            word = self.edit()
            self.assertIn(word, self.request(user, request).text, request)

    def test_downloads_of_the_owner_and_a_recipient(self):
        name, lab = self.file.name, self.folder.id
        for user, folder in (("ann", lab), ("bob", f"{lab}:{lab}")):
            self.check(
                user,
                f"GET /files/Lab/{name}",
                f"GET /files/Lab/{name}?preview=1",
                f"GET /dav/Lab/{name}",
                f"GET /remote.php/dav/files/{user}/Lab/{name}",
                f"GET /file/zip?folder={folder}",
                f"GET /file/zip?folder={ROOT}",
                f"POST /file/zip folder={folder}&item=:{name}",
            )

    def test_a_file_that_is_shared_by_itself(self):
        self.do(self.shares.share(self.file, "eve", can_edit=False))
        name = self.file.name
        self.check("eve", f"GET /files/{name}", f"GET /dav/{name}", f"GET /file/zip?folder={ROOT}")

    def test_links(self):
        token, name = self.do(self.shares.create_link(self.folder)).token, self.file.name
        self.check(
            "eve",
            f"GET /s/{token}/{name}?download=1",
            f"GET /s/{token}?download=1",
            f"GET /public.php/dav/files/{token}/{name}",
        )

    def test_the_headers_of_a_sync_client_describe_the_new_content(self):
        self.edit()
        answer = self.request("ann", f"GET /remote.php/dav/files/ann/Lab/{self.file.name}")
        self.assertEqual(answer.head.count(self.entry().etag), 2)
        self.assertNotIn(self.file.etag, answer.head)

    def test_a_copy_in_the_same_folder(self):
        word = self.edit()
        copy = self.do(self.home.copy(Item(self.folder.id, self.file.name), self.folder.id, "b"))
        self.assertIn(word.encode(), self.content(copy))

    def test_a_copy_of_the_folder(self):
        word = self.edit()
        self.do(self.home.copy(Item(ROOT, "Lab"), ROOT, "Copy"))
        copy = self.do(self.home.lookup(["Copy", self.file.name]))
        self.assertIn(word.encode(), self.content(copy))

    def test_an_attachment_in_chat(self):
        self.do(self.cloud.chat.channels.create("ann", "plans", members=[]))
        word, body = self.edit(), json.dumps({"path": f"{self.folder.id}/{self.file.name}"})
        attached = self.request("ann", f"POST /chat/c/plans/attachments/copy {body}").json
        self.assertIn(word, self.request("ann", f"GET {attached['url']}").text)

    def test_an_attachment_of_a_mail(self):
        word, path = self.edit(), f"{self.folder.id}/{self.file.name}"
        form = f"multipart token={'a' * 32}&to=ann&subject=Hello&text=Hello&cloud={path}"
        self.assertLess(self.request("ann", f"POST /mail/send {form}").status, 400)
        self.assertIn(word.encode(), self.content())

    def test_a_download_has_the_edits_that_wait_for_space(self):
        token, name = self.do(self.shares.create_link(self.folder)).token, self.file.name
        self.do(self.cloud.accounts.set_quota("ann", 9))
        self.check("bob", f"GET /files/Lab/{name}?download=1", f"GET /s/{token}/{name}?download=1")
        self.assertIn(self.content().decode(), self.request("ann", f"GET /dav/Lab/{name}").text)

    def test_a_download_has_the_edits_that_wait_for_a_lock(self):
        word, path = self.edit(), ("Lab", self.file.name)
        lock = Lock("token", path, True, True, "", self.cloud.environment.now() + 3600, "ann")
        self.do(self.cloud.files.trees.locks("ann", can_edit=True).add(lock))
        self.assertIn(word, self.request("bob", f"GET /files/Lab/{path[1]}?download=1").text)
        self.assertNotIn(word, self.request("ann", f"GET /dav/Lab/{path[1]}").text)

    def test_the_editor_saves_after_the_file_was_looked_up(self):
        word, earlier = self.edit(), self.entry()
        self.wait(15)
        self.assertIn(word.encode(), self.content(self.do(with_edits(self.home, earlier))))


class DocumentReadingTests(ReadingChecks, DocumentCase):
    def setUp(self):
        super().setUp()
        self.typist = self.editor("bob", frontend=1)


class SheetReadingTests(ReadingChecks, SheetCase):
    def setUp(self):
        super().setUp()
        self.typist = self.sheet("bob", frontend=1)
