"""Pasted pictures, and relative paths."""

import re
from html import unescape
from io import BytesIO
from urllib.parse import unquote

import pillow_heif
from PIL import Image

from penncloud.services.files.documents import pasted_pictures
from penncloud.services.files.tree.entries import ROOT, Item
from tests.web.files.documents.feature_cases import PNG, PictureCase


class PictureTests(PictureCase):
    def setUp(self):
        super().setUp()
        self.do(self.shares.share(self.file, "eve", can_edit=True))

    def names(self, *path):
        folder = self.do(self.home.lookup(["Lab", *path]))
        return [each.name for each in self.do(self.home.list(folder.id)).entries]

    def test_picture_is_stored_once_beside_the_file(self):
        path = self.paste("eve").json["path"]
        self.assertRegex(path, r"^a-pictures-\w{6}/My-photo-\w{8}\.png$")
        self.assertEqual(self.paste("eve").json["path"], path)
        folder, name = path.split("/")
        self.assertEqual(self.names(folder), [name])
        self.assertEqual(self.content(self.do(self.home.lookup(["Lab", folder, name]))), PNG)
        for user in ("ann", "bob", "eve"):
            self.check_shown(user, f"./{path}")

    def test_removed_picture_leaves_a_folder_before_it_is_shared(self):
        kept, removed = (self.paste(query=f"name=x.png&upload={x}").json["path"] for x in "12")
        self.editor("ann").type(f"![]({kept})")
        self.wait()
        for _ in range(2):
            self.do(self.cloud.sharing.share("ann", self.folder, ["eve"], can_edit=False))
        folder, name = kept.split("/")
        self.assertEqual(self.names(folder), [name])
        self.do(self.home.lookup(["Images removed from documents", removed.split("/")[1]]))
        self.check_shown("ann", removed)

    def test_any_name_gives_a_new_picture(self):
        names = "", "", "../a.md", "Größe (1)%23.html", "%00", "界" * 300
        paths = {self.paste("eve", query=f"name={each}").json["path"] for each in names}
        self.assertEqual(len(paths), len(names))
        for path in paths:
            self.check_shown("eve", path)

    def test_other_files_are_refused(self):
        for content in (b"", b" <svg onload='x()'/>", b"%PDF-1.7 and more"):
            self.assertIn("must be a PNG", self.paste(content=content).body)
        self.assertEqual(self.names(), ["a.md"])

    def test_quota_of_the_owner_counts(self):
        self.do(self.cloud.accounts.set_quota("ann", 10))
        self.assertEqual(self.paste("eve").status, 507)
        self.assertEqual(self.names(), ["a.md"])

    def test_number_is_limited(self):
        self.patch(pasted_pictures, "MAX_PICTURES", 2)
        self.assertEqual([self.paste(query="").status for _ in range(3)], [200, 200, 400])

    def test_path_gives_no_access_and_reveals_no_name(self):
        self.put(PNG, "near by.png")
        self.do(self.home.create_file(ROOT, "top.png", PNG))
        self.check_shown("bob", "near%20by.png")
        self.check_shown("ann", "../top.png")
        refused = [("eve", "near%20by.png"), ("bob", "../top.png")]
        refused += [("ann", x) for x in ("none.png", "/top.png", "../../top.png", "%00", "a.md/x")]
        for route in ("picture", "link"):
            answers = {self.get(*each, route).summary for each in refused}
            self.assertEqual([each[:3] for each in answers], ["404"])

    def test_another_file_under_a_pasted_name_is_not_shown(self):
        path = self.paste().json["path"]
        file = self.do(self.home.lookup(["Lab", *path.split("/")]))
        self.do(self.home.delete([Item(file.folder, file.name)]))
        self.wait()
        self.do(self.home.create_file(file.folder, file.name, PNG))
        self.assertEqual(self.get("eve", path).status, 404)

    def test_new_content_of_a_picture_needs_access_to_its_file(self):
        path = self.paste().json["path"]
        file = self.do(self.home.lookup(["Lab", *path.split("/")]))
        self.do(self.home.create_file(file.folder, file.name, PNG + b"!", overwrite=True))
        self.assertEqual([self.get(each, path).status for each in ("eve", "bob")], [404, 200])

    def test_picture_shows_after_the_document_is_moved(self):
        path = self.paste().json["path"]
        self.do(self.home.move([Item(self.folder.id, "a.md")], ROOT))
        self.check_shown("eve", path)

    def test_heic_is_converted(self):
        photo = BytesIO()
        pillow_heif.from_pillow(Image.new("RGB", (64, 64))).save(photo)
        path = self.paste(content=photo.getvalue()).json["path"]
        self.assertIn("WEBP", self.get("eve", path).body)

    def test_link_leads_to_the_viewer_of_each_visitor(self):
        self.put(b"b", "b c.md")
        self.do(self.cloud.files.home("bob").rename(Item(ROOT, "Lab"), "Theirs"))
        token = self.do(self.shares.create_link(self.folder)).token
        for user, path, url in (
            ("ann", "b%20c.md#top", "/files/Lab/b%20c.md?open=1#top"),
            ("bob", "b%20c.md", "/files/Theirs/b%20c.md?open=1"),
            ("eve", f"b%20c.md&link={token}", f"/s/{token}/b%20c.md?open=1"),
            ("eve", f".&link={token}", f"/s/{token}"),
        ):
            self.assertEqual(self.get(user, path, "link").find(r"(?i)location: (\S+)"), url)

    def test_path_leads_into_a_shared_folder(self):
        self.put(PNG, "p.png")
        own = self.do(self.cloud.files.home("bob").create_file(ROOT, "own.md", b""))
        self.document_id = self.open_page(f"bob/{own.id}", "bob")
        self.check_shown("bob", "Lab/p.png")


class ViewAndCopyTests(PictureCase):
    """The text names a pasted picture and a private one. eve can read only the document."""

    def setUp(self):
        super().setUp()
        self.path = self.paste(query="name=Gr%C3%B6%C3%9Fe.png").json["path"]
        self.paste(query="name=removed.png")
        self.pictures = self.entry(self.path.partition("/")[0])
        self.do(self.home.create_file(self.pictures.id, "private.png", PNG))
        self.put(f"![a]({self.path}) ![b]({self.pictures.name}/private.png)".encode())
        self.do(self.shares.share(self.file, "eve", can_edit=False))
        self.item = Item(self.folder.id, "a.md")

    def sources(self, url, user="eve"):
        page = self.request(user, f"GET {url}").body
        return [unescape(each) for each in re.findall(r'<img src="([^"]+)" alt="[ab]"', page)]

    def shown(self, sources):
        return ["pixels" in self.request("eve", f"GET {each}").body for each in sources]

    def check_viewer(self, url, query=""):
        self.assertEqual(self.shown(self.sources(f"{url}?preview=1{query}")), [True, False])

    def check_link(self, owner, *path):
        file = self.do(self.cloud.files.home(owner).lookup(path))
        self.check_viewer(f"/s/{self.do(self.cloud.files.shares(owner).create_link(file)).token}")

    def picture_folders(self, user, folder_id=ROOT):
        entries = self.do(self.cloud.files.home(user).list(folder_id)).entries
        return [each for each in entries if "-pictures-" in each.name]

    def transfer(self, method, *paths):
        """bob takes entries of ann's folder to his own files, each with a request."""
        for path in paths:
            line = f"{method} /dav/Lab/{path}"
            answer = self.request("bob", line, destination=f"/dav/{path}", overwrite="F")
            self.assertEqual(answer.status, 201)

    def check_transferred(self, folders):
        self.delete_originals()
        self.check_link("bob", "a.md")
        self.assertEqual(len(self.picture_folders("bob")), folders)

    def delete_originals(self):
        self.do(self.home.delete_forever(Item(ROOT, "Lab")))

    def test_viewer_link_and_version_show_only_the_pasted_picture(self):
        self.check_viewer("/files/a.md")
        self.do(self.home.move([self.item], ROOT, "b.md"))
        self.check_link("ann", "b.md")
        file = self.do(self.home.create_file(ROOT, "b.md", b"later", overwrite=True))
        number = self.do(self.home.versions(file))[-1].number
        self.check_viewer("/files/a.md", f"&version={number}")

    def test_access_ends_with_the_share(self):
        sources = self.sources("/files/a.md?preview=1")
        self.assertEqual(self.shown(sources), [True, False])
        self.do(self.shares.unshare(self.file.id, "eve"))
        self.assertEqual(self.shown(sources), [False, False])

    def test_copy_in_the_same_folder_uses_the_same_files(self):
        size = self.entry(self.pictures.name).size
        self.do(self.home.copy(self.item, self.folder.id, "b.md"))
        self.check_link("ann", "Lab", "b.md")
        self.assertEqual(self.entry(self.pictures.name).size, size)

    def test_copies_outlast_the_original(self):
        self.do(self.home.copy(Item(ROOT, "Lab"), ROOT, "Other"))
        self.do(self.home.create_file(ROOT, "old.md", b"old"))
        self.do(self.home.copy(self.item, ROOT, "old.md", overwrite=True))
        self.delete_originals()
        self.check_link("ann", "Other", "a.md")
        self.check_link("ann", "old.md")

    def test_reader_copies_only_the_pasted_pictures_of_the_text(self):
        self.assertEqual(self.request("eve", "COPY /dav/a.md", destination="/dav/b.md").status, 201)
        self.delete_originals()
        self.check_viewer("/files/b.md")
        [folder] = self.picture_folders("eve")
        self.assertEqual(folder.size, len(PNG))

    def test_pictures_follow_a_move_to_another_owner(self):
        home = self.cloud.files.home("bob")
        self.do(home.move([Item(self.do(home.lookup(["Lab"])).id, "a.md")], ROOT)).single()
        self.delete_originals()
        self.check_link("bob", "a.md")

    def test_copy_without_space_for_pictures_shows_the_original_files(self):
        self.do(self.cloud.accounts.set_quota("eve", self.entry().size + 1))
        self.do(self.cloud.files.home("eve").copy(Item(ROOT, "a.md"), ROOT, "b.md"))
        self.check_viewer("/files/b.md")

    def test_copy_does_not_reveal_another_file_at_the_path(self):
        folder = self.do(self.home.create_folder(ROOT, self.pictures.name))
        self.do(self.home.create_file(folder.id, unquote(self.path.partition("/")[2]), b"secret"))
        self.do(self.home.copy(self.item, ROOT))
        self.check_link("ann", "a.md")

    def test_pictures_elsewhere_in_a_folder_follow_its_move_to_another_owner(self):
        archive = self.do(self.home.create_folder(self.folder.id, "Archive"))
        self.do(self.home.move([self.item], archive.id)).single()
        theirs = self.do(self.cloud.files.home("eve").create_folder(ROOT, "Team"))
        self.do(self.cloud.files.shares("eve").share(theirs, "ann", can_edit=True))
        home = self.cloud.files.home("ann")
        self.do(home.move([Item(ROOT, "Lab")], self.do(home.lookup(["Team"])).id)).single()
        self.check_link("eve", "Team", "Lab", "Archive", "a.md")

    def test_copies_onto_a_document_keep_the_limit_of_its_pictures(self):
        self.document_id = self.open_page(f"ann/{self.put(b'', 'b.md').id}")
        self.paste()
        self.do(self.shares.share(self.entry("b.md"), "eve", can_edit=False))
        self.patch(pasted_pictures, "MAX_PICTURES", 1)
        self.do(self.home.copy(self.item, self.folder.id, "b.md", overwrite=True))
        self.assertEqual(self.get("eve", self.path).status, 404)

    def test_document_and_its_pictures_move_together_in_any_order(self):
        home = self.cloud.files.home("bob")
        lab = self.do(home.lookup(["Lab"])).id
        self.do(home.move([Item(lab, "a.md"), Item(lab, self.pictures.name)], ROOT))
        self.assertEqual(self.do(home.lookup([self.pictures.name])).size, 3 * len(PNG))

    def test_folder_is_copied_after_the_document(self):
        self.transfer("COPY", "a.md", self.pictures.name)
        self.check_transferred(folders=2)

    def test_folder_is_copied_before_the_document(self):
        self.transfer("COPY", self.pictures.name, "a.md")
        self.check_transferred(folders=1)

    def test_folder_is_moved_after_the_document(self):
        self.transfer("MOVE", "a.md", self.pictures.name)
        self.check_transferred(folders=2)

    def test_folder_is_moved_before_the_document(self):
        self.transfer("MOVE", self.pictures.name, "a.md")
        self.check_transferred(folders=1)

    def test_pictures_that_follow_one_by_one_can_replace_the_new_folder(self):
        self.transfer("COPY", "a.md")
        [added] = self.picture_folders("bob")
        self.assertEqual(self.request("bob", f"MKCOL /dav/{self.pictures.name}").status, 201)
        self.transfer("COPY", self.path)
        self.do(self.cloud.files.home("bob").delete_forever(Item(ROOT, added.name)))
        self.check_transferred(folders=1)

    def test_document_adds_nothing_to_a_folder_that_a_program_fills(self):
        self.request("bob", f"MKCOL /dav/{self.pictures.name}")
        self.transfer("COPY", "a.md", self.path)
        self.check_transferred(folders=2)

    def test_further_copies_add_no_folders(self):
        first = self.do(self.home.create_folder(ROOT, "First"))
        for _ in range(2):
            self.do(self.home.copy(self.item, first.id, overwrite=True))
        self.do(self.home.copy(Item(first.id, "a.md"), first.id, "b.md"))
        second = self.do(self.home.copy(Item(ROOT, "First"), ROOT, "Second"))
        self.delete_originals()
        self.do(self.home.delete_forever(Item(ROOT, "First")))
        self.check_link("ann", "Second", "b.md")
        self.assertEqual([each.size for each in self.picture_folders("ann", second.id)], [len(PNG)])

    def test_folder_of_a_copy_is_moved_before_the_copy(self):
        self.transfer("COPY", "a.md")
        home = self.cloud.files.home("bob")
        target = self.do(home.create_folder(self.do(home.lookup(["Lab"])).id, "Back"))
        for name in (self.picture_folders("bob")[0].name, "a.md"):
            self.do(home.move([Item(ROOT, name)], target.id)).single()
        self.check_link("ann", "Lab", "Back", "a.md")
