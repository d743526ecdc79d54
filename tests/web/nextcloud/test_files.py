from __future__ import annotations

import hashlib

from tests.web.nextcloud.client import FILES, NC, OC, ClientCase

_CHECKSUM = f"SHA1:{hashlib.sha1(b'abc').hexdigest()}"
_UPLOAD = "/remote.php/dav/uploads/ann/upload-1"


class PropertyTests(ClientCase):
    async def test_etag_of_the_root_changes_with_everything_below(self) -> None:
        """Clients look for changes only if the ETag of the root has changed."""
        await self.check(201, "MKCOL", f"{FILES}/folder")
        etags = {await self.text(f"{FILES}/", "d:getetag")}
        await self.put("folder/file", b"1")
        etags.add(await self.text(f"{FILES}/", "d:getetag"))
        await self.put("folder/file", b"2")
        etags.add(await self.text(f"{FILES}/", "d:getetag"))
        self.assertEqual(len(etags), 3)
        self.assertIn(await self.text(f"{FILES}/", "d:getetag"), etags)

    async def test_ids_survive_renames(self) -> None:
        """Stable ids let clients rename their copies instead of downloading them again."""
        answer = await self.put("old", b"x")
        file_id = await self.text(f"{FILES}/old", "oc:id")
        self.assertEqual(answer.header("oc-fileid"), file_id)
        number = await self.text(f"{FILES}/old", "oc:fileid")
        self.assertRegex(file_id, f"^0*{number}[a-z]+$")
        self.assertLess(int(number), 2**63)
        destination = f"{self.frontend.url}{FILES}/new"
        await self.check(201, "MOVE", f"{FILES}/old", destination=destination)
        self.assertEqual(await self.text(f"{FILES}/new", "oc:id"), file_id)

    async def test_properties(self) -> None:
        await self.put("folder-less", b"abc", oc_checksum=_CHECKSUM, x_oc_mtime="1600000000")
        await self.check(201, "MKCOL", f"{FILES}/folder")
        await self.put("folder/file", b"abcd")
        names = ("oc:size", "oc:permissions", "oc:checksums", "oc:owner-id", "nc:is-encrypted")
        found = await self.list(f"{FILES}/", *names)
        file, folder = found[f"{FILES}/folder-less"], found[f"{FILES}/folder/"]
        self.assertEqual("".join(file[f"{OC}checksums"].itertext()), _CHECKSUM)
        self.assertEqual(file[f"{OC}permissions"].text, "RGDNVW")
        self.assertEqual(folder[f"{OC}permissions"].text, "RGDNVCK")
        self.assertEqual(folder[f"{OC}size"].text, "4")
        self.assertEqual(folder[f"{OC}owner-id"].text, "ann")
        self.assertEqual(folder[f"{NC}is-encrypted"].text, "0")
        answer = await self.check(200, "GET", "/remote.php/webdav/folder-less")
        self.assertEqual(answer.header("oc-checksum"), _CHECKSUM)

    async def test_files_of_another_user(self) -> None:
        await self.frontend.context.cloud.accounts.create("bob", "correct horse")
        await self.check(404, "PROPFIND", "/remote.php/dav/files/bob/")
        await self.check(403, "MKCOL", "/remote.php/dav/uploads/bob/1")
        await self.check(403, "PROPFIND", "/remote.php/dav/trashbin/bob/trash")

    async def test_shared_folder(self) -> None:
        """Clients see whose folder it is and what they may do in it."""
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        files = context.cloud.files
        folder = await files.home("bob").create_folder("root", "Photos")
        await files.home("bob").create_folder(folder.id, "2026")
        await files.shares("bob").share(folder, "ann", can_edit=False)
        self.assertEqual(await self.text(f"{FILES}/Photos", "oc:permissions"), "SGDNV")
        self.assertEqual(await self.text(f"{FILES}/Photos", "oc:owner-id"), "bob")
        self.assertEqual(await self.text(f"{FILES}/Photos/2026", "oc:permissions"), "SG")
        await files.shares("bob").share(folder, "ann", can_edit=True)
        self.assertEqual(await self.text(f"{FILES}/Photos/2026", "oc:permissions"), "SGDNVCK")


class ChunkTests(ClientCase):
    async def finish(self, name: str, status: int = 201, **headers: str) -> str:
        """Put the chunks together. Return the id of the file."""
        destination = f"{self.frontend.url}{FILES}/{name}"
        answer = await self.check(
            status, "MOVE", f"{_UPLOAD}/.file", destination=destination, **headers
        )
        return answer.header("oc-fileid")

    async def test_interrupted_upload_continues(self) -> None:
        """The Android app resumes by adding up the sizes of the chunks on the server."""
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/000002", b"def")
        await self.check(201, "PUT", f"{_UPLOAD}/000001", b"abc")
        await self.check(405, "MKCOL", _UPLOAD)
        found = await self.list(_UPLOAD, "d:getcontentlength", "d:resourcetype")
        self.assertEqual(list(found), [f"{_UPLOAD}/", f"{_UPLOAD}/00001", f"{_UPLOAD}/00002"])
        self.assertEqual(found[f"{_UPLOAD}/00002"]["{DAV:}getcontentlength"].text, "3")
        await self.check(201, "PUT", f"{_UPLOAD}/000003", b"g")
        file_id = await self.finish("file", x_oc_mtime="1600000000", oc_total_length="7")
        self.assertEqual(await self.text(f"{FILES}/file", "oc:id"), file_id)
        answer = await self.check(200, "GET", f"{FILES}/file")
        self.assertEqual(answer.body, b"abcdefg")
        self.assertEqual(answer.header("last-modified"), "Sun, 13 Sep 2020 12:26:40 GMT")
        await self.check(404, "PROPFIND", _UPLOAD)

    async def test_response_was_lost(self) -> None:
        """The client repeats the last request."""
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"abc")
        file_id = await self.finish("file", oc_total_length="3")
        self.assertEqual(await self.finish("file", 204, oc_total_length="3"), file_id)

    async def test_missing_chunk(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"abc")
        await self.finish("file", 400, oc_total_length="6")
        await self.check(201, "PUT", f"{_UPLOAD}/2", b"def")
        await self.finish("file", oc_total_length="6")

    async def test_changed_destination(self) -> None:
        """A client does not replace a content that it does not know."""
        etag = (await self.put("file", b"old")).header("etag")
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"new")
        await self.put("file", b"changed elsewhere")
        await self.finish("file", 412, If=f"<{FILES}/file> ([{etag}])")
        await self.finish("file", 412, if_match=etag)
        self.assertEqual((await self.check(200, "GET", f"{FILES}/file")).text, "changed elsewhere")

    async def test_cancelled_upload(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"abc")
        await self.check(204, "DELETE", f"{_UPLOAD}/1")
        self.assertEqual(len(await self.list(_UPLOAD, "d:getcontentlength")), 1)
        await self.check(204, "DELETE", _UPLOAD)
        await self.check(404, "PUT", f"{_UPLOAD}/1", b"abc")

    async def test_invalid_number_of_a_chunk(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        for number in ("x", "1" * 5000):
            await self.check(400, "PUT", f"{_UPLOAD}/{number}", b"abc")


class TrashTests(ClientCase):
    async def test_restore(self) -> None:
        trash = "/remote.php/dav/trashbin/ann/trash"
        await self.check(201, "MKCOL", f"{FILES}/folder")
        await self.put("folder/file", b"abc")
        await self.check(204, "DELETE", f"{FILES}/folder/file")
        names = ("nc:trashbin-filename", "nc:trashbin-original-location", "oc:id")
        found = await self.list(trash, *names)
        [address] = set(found) - {f"{trash}/"}
        self.assertEqual(found[address][f"{NC}trashbin-original-location"].text, "folder/file")
        self.assertTrue((found[address][f"{OC}id"].text or "").isdecimal())
        destination = f"{self.frontend.url}/remote.php/dav/trashbin/ann/restore/file"
        await self.check(201, "MOVE", address, destination=destination)
        self.assertEqual((await self.check(200, "GET", f"{FILES}/folder/file")).text, "abc")

        await self.check(204, "DELETE", f"{FILES}/folder")
        [address] = set(await self.list(trash, "oc:id")) - {f"{trash}/"}
        self.assertIn(f"{address}file", await self.list(address, "oc:id"))
        await self.check(204, "DELETE", trash)
        self.assertEqual(len(await self.list(trash, "oc:id")), 1)

    async def test_deleted_folder_with_ampersand(self) -> None:
        """An ampersand can be unencoded in a URL, but must be escaped in XML."""
        await self.check(201, "MKCOL", f"{FILES}/folder")
        await self.put("folder/a&b/file", b"abc", x_nc_webdav_auto_mkcol="1")
        await self.check(204, "DELETE", f"{FILES}/folder")
        trash = "/remote.php/dav/trashbin/ann/trash"
        [address] = set(await self.list(trash, "oc:id")) - {f"{trash}/"}
        self.assertIn(f"{address}a&b/file", await self.list(f"{address}a&b", "oc:id"))

    async def test_versions(self) -> None:
        for content in (b"1", b"22", b"333"):
            await self.put("file", content)
            self.now += 3600
        number = await self.text(f"{FILES}/file", "oc:fileid")
        address = f"/remote.php/dav/versions/ann/versions/{number}"
        found = await self.list(address, "d:getcontentlength")
        _, latest, oldest = found
        self.assertEqual((await self.check(200, "GET", latest)).text, "22")
        destination = f"{self.frontend.url}/remote.php/dav/versions/ann/restore/{number}"
        await self.check(201, "MOVE", oldest, destination=destination)
        self.assertEqual((await self.check(200, "GET", f"{FILES}/file")).text, "1")
