"""What the galleries and lists of the phone apps ask for."""

from io import BytesIO
from random import Random

import pillow_heif
from PIL import Image
from twisted.internet import reactor

from penncloud.services.files.contents import photo_sizes
from penncloud.services.files.contents.photo_sizes import PhotoSizes
from penncloud.services.previews.renderer import Renderer
from penncloud.store.table import scan_all
from tests.harness.jobs import run_due_jobs
from tests.web.dav.client import DAV, proppatch
from tests.web.nextcloud.client import FILES, NC, ClientCase

SHARES = "apps/files_sharing/api/v1/shares"


def photo(kind="JPEG", size=(60, 40), orientation=1, **options):
    pillow_heif.register_heif_opener()
    exif, output = Image.Exif(), BytesIO()
    exif[0x0112] = orientation
    image = Image.frombytes("RGB", size, Random(1).randbytes(3 * size[0] * size[1]))
    image.save(output, kind, exif=exif.tobytes(), **options)
    return output.getvalue()


class PhotoTests(ClientCase):
    @property
    def cloud(self):
        return self.frontend.context.cloud

    async def sizes(self, address=FILES):
        return {
            path.rpartition("/")[2]: (int(size.findtext("width")), int(size.findtext("height")))
            for path, found in (await self.list(address, "nc:metadata-photos-size")).items()
            for size in found.values()
        }

    async def run_jobs(self):
        for _ in range(5):
            self.now += 11
            await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)

    async def share(self, path, **fields):
        await self.cloud.accounts.create("bob", "correct horse")
        await self.ocs("POST", SHARES, path=path, shareType=0, shareWith="bob", **fields)

    async def test_confined_process_measures_existing_photos_upright(self):
        expected = {"large.webp": (700, 600)}
        await self.put("large.webp", photo("WEBP", (700, 600), lossless=True, method=0))
        await self.put("damaged.jpg", photo()[:30])
        for kind in ("jpeg", "png", "webp", "tiff", "avif", "heif"):
            for orientation, size in ((3, (60, 40)), (6, (40, 60))):
                await self.put(f"{orientation}.{kind}", photo(kind, orientation=orientation))
                expected[f"{orientation}.{kind}"] = size
        self.assertEqual(await self.sizes(), {})
        while await PhotoSizes(self.cloud.files.tree("ann")).update(Renderer(reactor)):
            pass
        self.assertEqual(await self.sizes(), expected)

    async def test_size_follows_the_content_and_the_name(self):
        await self.put("a.jpg", photo())
        await self.put("b.part", photo())
        await self.run_jobs()
        self.assertEqual(await self.sizes(), {"a.jpg": (60, 40)})
        await self.put("a.jpg", photo(size=(8, 9)))
        await self.check(201, "MOVE", f"{FILES}/b.part", destination=f"{FILES}/b.jpg")
        self.assertEqual(await self.sizes(), {})
        await self.run_jobs()
        self.assertEqual(await self.sizes(), {"a.jpg": (8, 9), "b.jpg": (60, 40)})

    async def test_sizes_of_deleted_photos_are_removed(self):
        await self.put("a.jpg", photo())
        await self.put("b.jpg", photo())
        await self.run_jobs()
        self.now += 86_400
        await self.check(204, "DELETE", f"{FILES}/a.jpg")
        await self.run_jobs()
        cells = [each async for each in scan_all(self.table, b"photo-sizes/ann", b"size/")]
        self.assertEqual((len(cells), list(await self.sizes())), (1, ["b.jpg"]))

    async def test_many_photos_are_scanned_after_a_day_only_if_a_size_is_missing(self):
        self.patch(photo_sizes, "_PHOTOS_PER_INTERVAL", 1)
        await self.put("a.jpg", photo())
        await self.run_jobs()
        [size] = [each async for each in scan_all(self.table, b"photo-sizes/ann", b"size/")]
        await self.table.delete(b"photo-sizes/ann", size.col)
        self.now += 86_400
        await self.put("b.jpg", photo())
        for expected in (["b.jpg"], ["a.jpg", "b.jpg"]):
            await self.run_jobs()
            self.assertEqual(list(await self.sizes()), expected)

    async def test_shared_photos_have_sizes(self):
        await self.put("Trip/a.jpg", photo(), x_nc_webdav_auto_mkcol="1")
        await self.share("/Trip")
        await self.run_jobs()
        self.log_in("bob", "correct horse")
        self.assertEqual(await self.sizes("/remote.php/dav/files/bob/Trip"), {"a.jpg": (60, 40)})

    async def test_only_the_owner_sees_the_sharees(self):
        await self.put("a.jpg", b"x")
        await self.share("/a.jpg")
        for user, expected in (("ann", ["bob", "bob", "0"]), ("bob", [])):
            self.log_in(user, "correct horse")
            [found] = (await self.list("/remote.php/webdav/a.jpg", "nc:sharees")).values()
            self.assertEqual(list(found[f"{NC}sharees"].itertext()), expected)

    async def test_video_of_a_live_photo_is_hidden(self):
        tag = "metadata-files-live-photo"
        for name, expected in (("a.heic", "false"), ("a.mov", "true")):
            await self.put(name, b"x")
            self.assertEqual(await self.text(f"{FILES}/{name}", "nc:hidden"), "false")
            body = proppatch(f'<{tag} xmlns="{NC[1:-1]}">7</{tag}>')
            await self.check(207, "PROPPATCH", f"{FILES}/{name}", body)
            self.assertEqual(await self.text(f"{FILES}/{name}", "nc:hidden"), expected)
            # The iOS app looks for the prefix.
            answer = await self.check(207, "PROPFIND", f"{FILES}/{name}")
            self.assertIn(f">7</nc:{tag}>", answer.text)

    async def test_preview_keeps_its_aspect_on_request(self):
        await self.put("a.jpg", photo(size=(300, 600)))
        answer = await self.check(200, "GET", "/index.php/core/preview.png?file=a.jpg&x=256&a=1")
        self.assertEqual(Image.open(BytesIO(answer.body)).size, (240, 480))

    async def test_unchanged_avatar_is_not_sent_again(self):
        etag = (await self.check(200, "GET", "/index.php/avatar/ann/64")).header("etag")
        await self.check(304, "GET", "/index.php/avatar/ann/64", if_none_match=etag)

    async def test_deleted_photos_have_a_type_and_a_preview(self):
        for path in ("a.jpg", "Trip/b.jpg"):
            await self.put(path, photo(), x_nc_webdav_auto_mkcol="1")
            number = await self.text(f"{FILES}/{path}", "oc:fileid")
            address = f"/index.php/apps/files_trashbin/preview?fileId={number}&x=64&y=64"
            await self.check(404, "GET", address)
            await self.check(204, "DELETE", f"{FILES}/{path.partition('/')[0]}")
            await self.check(200, "GET", address)
        trash = "/remote.php/dav/trashbin/ann/trash"
        listed = (await self.list(trash, "d:getcontenttype", "nc:has-preview")).values()
        self.assertIn(
            {f"{DAV}getcontenttype": "image/jpeg", f"{NC}has-preview": "true"},
            [{name: value.text for name, value in each.items()} for each in listed],
        )
