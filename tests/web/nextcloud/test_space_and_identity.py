"""Saving, versions, quotas and the trash as programs see them."""

from __future__ import annotations

import hashlib
from base64 import b64encode

from penncloud.web.nextcloud import _uploads
from tests.web.nextcloud.client import FILES, ClientCase

_UPLOAD = "/remote.php/dav/uploads/ann/up"


class QuotaCase(ClientCase):
    async def limit(self, quota: int) -> None:
        await self.frontend.context.cloud.accounts.set_quota("ann", quota)

    async def share_of_bob(self) -> None:
        """Let Ann edit the folder `ours` of Bob, who has 100 kB."""
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        await context.cloud.accounts.set_quota("bob", 100_000)
        folder = await context.cloud.files.home("bob").create_folder("root", "ours")
        await context.cloud.files.shares("bob").share(folder, "ann", can_edit=True)


class SavingTests(ClientCase):
    async def test_sequence_of_office_keeps_id_and_link(self) -> None:
        file_id = (await self.put("a.docx", b"old")).header("oc-fileid")
        link = await self.ocs(
            "POST", "apps/files_sharing/api/v1/shares", path="/a.docx", shareType=3
        )
        await self.put("~WRD1.tmp", b"new")
        for source, target in (("a.docx", "~WRL2.tmp"), ("~WRD1.tmp", "a.docx")):
            moved = await self.check(
                201, "MOVE", f"{FILES}/{source}", destination=f"{FILES}/{target}", overwrite="F"
            )
            self.assertEqual(moved.header("oc-fileid"), file_id)
        await self.check(204, "DELETE", f"{FILES}/~WRL2.tmp")
        self.assertEqual(
            (await self.check(200, "GET", f"/s/{link['token']}?download=1")).text, "new"
        )


class SpaceTests(QuotaCase):
    async def test_version_is_deleted(self) -> None:
        for content in (b"1", b"2"):
            await self.put("a", content)
        versions = (
            f"/remote.php/dav/versions/ann/versions/{await self.text(f'{FILES}/a', 'oc:fileid')}"
        )
        _, version = await self.list(versions, "d:getcontentlength")
        await self.check(204, "DELETE", version)
        await self.check(404, "GET", version)

    async def test_versions_give_way_and_a_refusal_names_them(self) -> None:
        await self.limit(100_000)
        for number in range(3):
            await self.put("a", bytes([number]) * 30_000)
            self.now += 100
        refused = await self.check(507, "PUT", f"{FILES}/b", bytes(80_000))
        self.assertIn("files 30 kB, previous versions 60 kB", refused.text)
        await self.put("b", bytes(30_000))

    async def test_chunks_use_the_quota_of_the_announced_folder(self) -> None:
        await self.limit(1000)
        await self.share_of_bob()
        for status, path, size in (
            (507, "f", 5000),
            (507, "ours/f", 200_000),
            (201, "ours/f", 5000),
        ):
            await self.check(
                status, "MKCOL", _UPLOAD, destination=f"{FILES}/{path}", oc_total_length=str(size)
            )
        await self.check(201, "PUT", f"{_UPLOAD}/1", bytes(5000))
        await self.check(201, "MOVE", f"{_UPLOAD}/.file", destination=f"{FILES}/ours/f")

    async def test_tus_uses_the_quota_of_the_folder(self) -> None:
        await self.limit(1000)
        await self.share_of_bob()
        for status, path in ((507, b"/"), (201, b"/ours")):
            await self.check(
                status,
                "POST",
                "/files/tus",
                bytes(5000),
                tus_resumable="1.0.0",
                upload_length="5000",
                content_type="application/offset+octet-stream",
                upload_metadata=f"filename Zg==,path {b64encode(path).decode()}",
            )
        self.assertEqual(await self.text(f"{FILES}/ours/f", "d:getcontentlength"), "5000")

    async def test_chunks_with_another_checksum_are_refused(self) -> None:
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"abc")
        for status, content in ((400, b"abd"), (201, b"abc")):
            checksum = f"SHA256:{hashlib.sha256(content).hexdigest()}"
            await self.check(
                status, "MOVE", f"{_UPLOAD}/.file", destination=f"{FILES}/f", oc_checksum=checksum
            )

    async def test_checksum_that_is_not_verified_is_not_stored(self) -> None:
        self.patch(_uploads, "_MAX_CHECKED_BYTES", 2)
        await self.check(201, "MKCOL", _UPLOAD)
        await self.check(201, "PUT", f"{_UPLOAD}/1", b"abc")
        checksum = f"SHA256:{hashlib.sha256(b'abd').hexdigest()}"
        await self.check(
            201, "MOVE", f"{_UPLOAD}/.file", destination=f"{FILES}/f", oc_checksum=checksum
        )
        file = await self.frontend.context.cloud.files.home("ann").lookup(["f"])
        self.assertEqual(file.checksum, "")


class DeletedFolderTests(ClientCase):
    async def test_listed_files_are_restored_and_deleted(self) -> None:
        for name in "ab":
            await self.put(f"Trip/{name}", b"abc", x_nc_webdav_auto_mkcol="1")
        await self.check(204, "DELETE", f"{FILES}/Trip")
        trash = "/remote.php/dav/trashbin/ann"
        _, folder = await self.list(f"{trash}/trash", "oc:id")
        _, first, second = await self.list(folder, "oc:id")
        await self.check(201, "MOVE", first, destination=f"{trash}/restore/a")
        await self.check(204, "DELETE", second)
        await self.check(201, "MOVE", folder, destination=f"{trash}/restore/Trip")
        listed = await self.list(f"{FILES}/Trip", "oc:id")
        self.assertEqual(list(listed), [f"{FILES}/Trip/", f"{FILES}/Trip/a"])
        self.assertEqual(await self.text(f"{FILES}/Trip", "oc:size"), "3")
