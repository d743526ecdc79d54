"""Damaged cells get the names of the items to which they belong."""

from penncloud.services.base.blobs import chunk_cells
from penncloud.services.collections.collections import DEFAULT
from penncloud.services.damage.naming import find_items
from penncloud.services.files.tree.cells import entry_column
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.forms.rows import FILES, FORM_ROWS
from penncloud.services.identity.rows import USER_INDEX_ROW, USER_NAMES
from tests.harness.chat import attach
from tests.services.damage.case import PHOTO, DamageCase
from tests.services.forms.case import FILE, FormsCase


class FileTests(DamageCase):
    def test_a_chunk_gets_the_path_of_its_file(self):
        folder = self.do(self.home.create_folder(ROOT, "Photos"))
        self.upload("intact.jpg", folder=folder.id)
        photo = self.upload("a.jpg", folder=folder.id)
        self.damage_blob(photo.blob)
        [item] = self.items()
        self.assertEqual(item.label, "alice: the file “Photos/a.jpg”")
        self.assertIn(folder.id, item.url)

    def test_a_part_of_a_joined_file_gets_its_path(self):
        uploads = self.cloud.files.partial_uploads("alice")
        self.do(uploads.create("u"))
        for number in (1, 2):
            part = self.do(uploads.write_part("u", number))
            self.do(part.write(PHOTO))
            self.do(part.finish())
        self.do(uploads.finish("u", ROOT, "video.mp4"))
        self.damage_blob(
            self.do(self.tree.blobs.parts(self.do(self.tree.find(ROOT, "video.mp4")).blob))[1]
        )
        self.assertEqual(self.labels(), ["alice: the file “video.mp4”"])

    def test_versions_and_the_trash_are_told_apart(self):
        first = self.upload("a.jpg")
        self.upload("a.jpg", b"new", replace=first.version)
        folder = self.do(self.home.create_folder(ROOT, "Old"))
        below, deleted = self.upload("b.jpg", folder=folder.id), self.upload("c.jpg")
        self.do(self.home.delete([Item(ROOT, "Old"), Item(ROOT, "c.jpg")]))
        for each in (first, below, deleted):
            self.damage_blob(each.blob)
        self.assertEqual(
            self.labels(),
            [
                "alice: the file “Old/b.jpg” in the trash",
                "alice: the file “c.jpg” in the trash",
                "alice: the version of 2023-11-14 of the file “a.jpg”",
            ],
        )

    def test_a_damaged_entry_hides_no_other_file(self):
        self.upload("a.jpg")
        self.damage_blob(self.upload("b.jpg").blob)
        self.table.damage(b"files/alice", entry_column(ROOT, "file", "a.jpg").name)
        self.assertEqual(self.labels(), ["alice: the file “a.jpg”", "alice: the file “b.jpg”"])

    def test_previews_are_not_needed(self):
        self.do(self.table.put(b"preview/abc", b"picture", b"webp"))
        self.table.damage(b"preview/abc", b"picture")
        self.assertEqual([each.is_needed for each in self.items()], [False])


class OtherItemTests(DamageCase):
    def test_a_chat_attachment_gets_its_name(self):
        self.do(attach(self.cloud, "bob", "plan.pdf", PHOTO))
        self.table.damage(self.world.rows(b"blob/")[0], b"data")
        self.assertEqual(self.labels(), ["bob: the chat attachment “plan.pdf” of 2023-11-14"])

    def test_a_contact_gets_its_name(self):
        self.table.damage(*self.add_contact("Ada Lovelace"))
        self.assertEqual(self.labels(), ["alice: “Ada Lovelace” in “Contacts”"])

    def test_any_other_cell_is_named_by_row_and_column(self):
        self.do(self.table.put(b"own\xff", b"data", b"value"))
        self.table.damage(b"own\xff", b"data")
        self.assertEqual(self.labels(), ["the column “data” of the row “own%FF”"])


class FormTests(FormsCase):
    def test_an_uploaded_file_gets_its_name_and_its_form(self):
        self.do(USER_INDEX_ROW.open(self.table).mark(USER_NAMES["ada"]))
        self.create(FILE)
        self.do(self.upload("bob", PHOTO))
        [file] = self.do(FORM_ROWS.open(self.table, self.form.id).values(FILES))
        row, column, _ = next(chunk_cells(file.blob))
        [item] = self.do(find_items(self.cloud, [(row, column)]))
        self.assertEqual(item.label, "ada: the file “me.png” in a response to the form “Fair”")


class CollectionTests(DamageCase):
    def test_a_damaged_contact_hides_no_other_and_can_be_removed(self):
        cells = sorted(self.add_contact(name) for name in ("Ada", "Bea", "Cy"))
        self.table.damage(*cells[1])
        contents = self.do(self.cloud.address_books.open("alice", DEFAULT)).stored()

        async def read_all():
            return [each.name async for each in contents.all_objects()]

        names = [column.rpartition(b"/")[2].decode() for _, column in cells]
        self.assertEqual(self.do(read_all()), [names[0], names[2]])
        self.assertEqual(len(self.do(contents.objects(names))), 2)
        [item] = self.items()
        self.do(item.remove())
        left = self.table.rows()[b"contacts/alice"].items()
        mentions = [value for column, (_, value) in left if names[1].encode() in column + value]
        self.assertEqual(len(mentions), 1)  # the deletion in the log
        self.assertEqual(
            self.do(self.cloud.address_books.open("alice", DEFAULT)).collection.count, 2
        )
