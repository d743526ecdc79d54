"""The routes of the installed app."""

import json
import re
import tracemalloc
from io import BytesIO

from PIL import Image

from tests.web.api.case import ApiCase


class AppTests(ApiCase):
    async def test_manifest_and_its_icons_need_no_login(self):
        browser = self.frontend.browser()
        answer = await browser.get("/manifest.webmanifest")
        self.assertEqual(answer.header("content-type"), "application/manifest+json")
        manifest = json.loads(answer.body)
        self.assertIn("maskable", [each["purpose"] for each in manifest["icons"]])
        apple = {"src": "/apple-touch-icon.png", "sizes": "180x180"}
        for icon in (*manifest["icons"], apple):
            width, height = Image.open(BytesIO((await browser.get(icon["src"])).body)).size
            self.assertEqual(f"{width}x{height}", icon["sizes"])
        self.assertEqual((await browser.get("/icons/other.png")).status, 404)

    async def test_service_worker_is_the_same_for_all_and_changes_with_the_static_files(self):
        browser = self.frontend.browser()
        await browser.log_in("ada")
        answer = await browser.get("/service-worker.js")
        self.assertEqual(
            answer.body, (await self.frontend.browser().get("/service-worker.js")).body
        )
        self.assertEqual(answer.header("cache-control"), "no-store")
        settings = json.loads(re.match(r"const SETTINGS = (.*);\n", answer.text)[1])
        self.assertIn(settings["version"], self.frontend.context.static_url("js/core/page.js"))
        used = re.findall(r'"(/static/[^"]*)"', settings["offlinePage"])
        self.assertEqual(set(used), set(settings["offlineFiles"]))
        for url in used:
            self.assertEqual((await browser.get(url)).status, 200)

    async def test_share_that_reaches_the_server_is_reported_as_lost(self):
        browser = self.frontend.browser()
        await browser.log_in("ada")
        answer = await browser.send("POST", "/share", b"x" * 1000, {"origin": "null"})
        self.assertEqual(answer.status, 303)
        self.assertIn("share it again", (await browser.get(answer.header("location"))).text)

    async def test_share_of_a_visitor_is_not_kept_in_memory(self):
        browser, video = self.frontend.browser(), bytes(20_000_000)
        tracemalloc.start()
        self.addCleanup(tracemalloc.stop)
        answer = await browser.send("POST", "/share", video)
        self.assertEqual(answer.header("location"), "/share?problem=lost")
        self.assertLess(tracemalloc.get_traced_memory()[1], len(video) // 2)

    async def test_page_that_the_service_worker_loads_leads_to_the_login(self):
        browser = self.frontend.browser()
        page = await browser.get("/share", sec_fetch_mode="same-origin", accept="text/html,*/*")
        self.assertEqual(page.header("location"), "/login?next=%2Fshare")
        script = await browser.get("/share", sec_fetch_mode="same-origin", accept="*/*")
        self.assertEqual(script.status, 401)
