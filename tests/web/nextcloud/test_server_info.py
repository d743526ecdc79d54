from __future__ import annotations

import json
from io import BytesIO
from xml.etree import ElementTree

from PIL import Image

from penncloud.platform.config import Cluster
from tests.web.nextcloud.client import FILES, ClientCase


class ServerInfoTests(ClientCase):
    cluster = Cluster(quota_gb=1.0)

    async def test_detection(self) -> None:
        """Clients detect the server before they have a password."""
        del self.browser.headers["Authorization"]
        status = json.loads((await self.check(200, "GET", "/status.php")).body)
        self.assertEqual(status["productname"], "PennCloud")
        self.assertGreaterEqual(int(status["version"].split(".")[0]), 30)
        await self.check(204, "GET", "/index.php/204")
        capabilities = (await self.ocs("GET", "cloud/capabilities", "v1"))["capabilities"]
        self.assertEqual(capabilities["dav"]["chunking"], "1.0")

    async def test_xml(self) -> None:
        """Without `format=json`, responses are XML."""
        answer = await self.check(200, "GET", "/ocs/v1.php/cloud/user")
        self.assertIn("application/xml", answer.header("content-type"))
        document = ElementTree.fromstring(answer.body)
        self.assertEqual(document.findtext("meta/statuscode"), "100")
        self.assertEqual(document.findtext("data/id"), "ann")

    async def test_quota(self) -> None:
        await self.put("file", b"abc")
        quota = (await self.ocs("GET", "cloud/user"))["quota"]
        self.assertEqual((quota["used"], quota["quota"]), (3, 10**9))

    async def test_unknown_function(self) -> None:
        """The first version of the API has the error only in the body."""
        await self.check(404, "GET", "/ocs/v2.php/apps/unknown/x?format=json")
        await self.check(200, "GET", "/ocs/v1.php/apps/unknown/x?format=json")
        self.assertEqual((await self.ocs_status("GET", "apps/unknown/x", "v1"))[0], 404)

    async def test_apps(self) -> None:
        """The server lists the apps for the menu of the desktop client."""
        apps = await self.ocs("GET", "core/navigation/apps", absolute="true")
        self.assertIn(f"{self.frontend.url}/files", [app["href"] for app in apps])

    async def test_preview(self) -> None:
        """Photos have previews, also in a folder that another user shares."""
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        files = context.cloud.files
        folder = await files.home("bob").create_folder("root", "Photos")
        await files.shares("bob").share(folder, "ann", can_edit=True)
        photo = BytesIO()
        Image.new("RGB", (800, 600), "#123456").save(photo, "PNG")
        await self.put("Photos/a.png", photo.getvalue())
        address = f"{FILES}/Photos/a.png"
        self.assertEqual(await self.text(address, "nc:has-preview"), "true")
        number = await self.text(address, "oc:fileid")
        for url, size in (
            (f"/index.php/core/preview?fileId={number}&x=256&y=256&a=1", (480, 360)),
            ("/index.php/core/preview.png?file=/Photos/a.png&x=1080&y=-1", (800, 600)),
            ("/index.php/apps/files/api/v1/thumbnail/256/256/Photos/a.png", (480, 360)),
        ):
            answer = await self.check(200, "GET", url)
            self.assertEqual(Image.open(BytesIO(answer.body)).size, size)
        await self.check(404, "GET", "/index.php/core/preview?fileId=123&x=1&y=1")

    async def test_avatar(self) -> None:
        for url in ("/remote.php/dav/avatars/ann/128.png", "/index.php/avatar/ann/100"):
            answer = await self.check(200, "GET", url)
            self.assertEqual(answer.header("content-type"), "image/png")
            self.assertEqual(Image.open(BytesIO(answer.body)).size, (128, 128))
        await self.check(404, "GET", "/index.php/avatar/No One/64".replace(" ", "%20"))
