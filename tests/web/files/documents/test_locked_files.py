"""Nobody changes the content of a file that an app has locked, because its next save would erase that."""

from penncloud.services.base.locks import Lock
from penncloud.services.files.tree.entries import Item
from penncloud.services.files.writing.locked_files import FileLocked
from tests.web.files.documents.sheet_case import TABLE, SheetCase, setting


class LockedFileTests(SheetCase):
    def setUp(self):
        super().setUp()
        self.locks = self.cloud.files.trees.locks("ann", can_edit=True)

    def lock(self, *path, user="ann"):
        expires = self.cloud.environment.now() + 3600
        self.do(self.locks.add(Lock("token", path, True, True, "", expires, user)))

    def unlock(self, *path):
        self.do(self.locks.remove(path, "token"))

    def test_api_and_editor_refuse_until_the_lock_ends(self):
        ann = self.sheet()
        for path in (("Lab", "a.csv"), ("Lab",)):
            self.lock(*path)
            for method in ("PUT", "POST"):
                answer = self.cells(method, "range=A2", [["Cy"]], user="bob")
                self.assertEqual((answer.status, answer.json["error"]["code"]), (423, "locked"))
            ann.edit(setting(1, 0, "Cy"))
            self.check_text(TABLE)
            self.assertIn("locked", ann.refusals.pop())
            self.assertEqual(self.cells("GET", "range=A2").json["values"], [["Ada"]])
            self.unlock(*path)
        self.assertEqual(self.cells("PUT", "range=A2", [["Cy"]]).status, 200)

    def test_lock_of_another_file_or_of_somebody_without_access_does_not_count(self):
        self.lock("Lab", "a.md")
        self.lock("Lab", "a.csv", user="eve")
        self.assertEqual(self.cells("PUT", "range=A2", [["Cy"]]).status, 200)

    def test_cells_that_were_confirmed_before_the_lock_wait_and_are_merged(self):
        self.sheet().edit(setting(1, 0, "Cy"))
        self.wait()
        self.lock("Lab", "a.csv")
        self.check_text(TABLE)
        self.put(TABLE.replace("Bo", "Bob").encode())
        self.unlock("Lab", "a.csv")
        self.check_text("name,paid\nCy,007\nBob,2\n")

    def test_edits_of_a_document_wait_and_are_merged(self):
        ann = self.editor("ann", document_id=self.open_page(f"ann/{self.entry('a.md').id}"))
        self.lock("Lab", "a.md")
        ann.type("three\n")
        self.settle()
        self.assertEqual(self.content(self.entry("a.md")), b"one\ntwo\n")
        self.put(b"zero\none\ntwo\n", "a.md")
        self.unlock("Lab", "a.md")
        self.settle()
        self.assertEqual(self.content(self.entry("a.md")), b"zero\none\ntwo\nthree\n")

    def test_upload_in_the_browser_is_refused(self):
        self.lock("Lab", "a.csv")
        query = f"folder={self.folder.id}&name=a.csv&replace={self.entry().version}"
        self.assertEqual(self.request("ann", f"PUT /file/content?{query} new").status, 423)
        self.check_text(TABLE)

    def test_version_is_not_restored(self):
        file = self.put(b"new")
        (version,) = self.do(self.home.versions(file))
        self.lock("Lab", "a.csv")
        with self.assertRaises(FileLocked):
            self.do(self.home.restore_version(Item(file.folder, file.name), version.number))

    def test_plain_text_goes_into_a_copy(self):
        self.lock("Lab", "a.csv")
        body = f'{{"folder": "{self.folder.id}", "name": "a.csv", "text": "new", "etag": "{self.file.etag}"}}'
        self.request("ann", f"POST /file/edit {body}")
        self.check_text(TABLE)
        self.assertEqual(self.content(self.entry("a (version of ann).csv")), b"new")
