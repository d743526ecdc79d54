"""The page "Backups" and its endpoints."""

import base64
import html
import re
import shlex

from penncloud.platform.i18n import prefixed, tr
from penncloud.services.backups.plan.recovery_key import RecoveryKey
from penncloud.services.formats import base64url
from penncloud.store.table import BACKUP_PLAN, BACKUP_ROW
from tests.services.backups.case import storage_on
from tests.web.api.case import ApiCase

BUCKET = "s3://saved/cloud?endpoint=http://127.0.0.1:1"
ACCESS = {"access_key_id": "tester", "secret_access_key": "very/secret"}
KEY = re.compile(r"(?:[0-9A-Z]{4}-){7}[0-9A-Z]{4}")


class BackupPageTests(ApiCase):
    async def log_in(self, name="admin"):
        self.frontend.directory.set(storage_on(1))
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def test_printed_commands_name_the_saved_target(self):
        browser = await self.log_in()
        sheet = await browser.post("/admin/backups", {"target": " “/mnt/Ann's backup” "})
        commands = re.findall("<code>(penncloud .*?)</code>", html.unescape(sheet.text))
        self.assertEqual(["/mnt/Ann's backup" in shlex.split(x) for x in commands], [True, True])

    async def test_note_about_an_unmounted_disk_is_translated_and_marks_its_command(self):
        browser = await self.log_in()
        await browser.post("/admin/backups", {"target": "/mnt/<b>"})
        stored, _ = await self.cloud.backup_plans.read()
        note = prefixed(
            "/mnt/<b>", tr("its disk is not mounted, so run `mount {path}`", path="/mnt")
        )
        await self.cloud.backup_plans.record_advice(stored, (note,))
        page = await browser.send("GET", "/admin/backups", b"", {"Accept-Language": "de"})
        self.assertRegex(page.text, "/mnt/&lt;b&gt;: die Festplatte .* <code>mount /mnt</code>")

    async def test_key_is_shown_once_and_can_be_tested(self):
        browser = await self.log_in()
        self.assertIn("Never", (await browser.get("/admin/backups")).text)
        sheet = await browser.post("/admin/backups", {"target": "/mnt/backup", "at": "4:30"})
        self.assertIn("no-store", sheet.header("cache-control"))
        key = KEY.search(sheet.text)[0]
        await browser.post("/admin/backups", {"target": "/mnt/backup", "at": "4:30"})
        page = (await browser.get("/admin/backups")).text
        self.assertIn('value="04:30"', page)
        self.assertNotRegex(page, KEY)
        answer = await browser.post(
            "/admin/backups/test-key", {"key": key.lower().replace("-", " ")}
        )
        self.assertEqual(answer.status, 303)
        other = await browser.post("/admin/backups/test-key", {"key": RecoveryKey(bytes(16)).text})
        self.assertIn("belongs to other backups", other.text)

    async def test_refused_form_keeps_its_values_but_no_secret(self):
        browser = await self.log_in()
        answer = await browser.post(
            "/admin/backups", {"target": "<b>", "keep_daily": "9", **ACCESS}
        )
        self.assertIn("must begin with /", answer.text)
        self.assertIn('value="&lt;b&gt;"', answer.text)
        self.assertNotIn("very/secret", answer.text)
        self.assertIsNone((await self.admin.call("GET", "/backups"))["plan"])

    async def test_empty_or_invalid_count_is_refused(self):
        browser = await self.log_in()
        for text in ("", "seven", "101"):
            form = {"target": "/mnt/backup", "keep_daily": text}
            answer = await browser.post("/admin/backups", form)
            self.assertIn("“Daily backups to keep” must be a number from 0 to 100", answer.text)
        self.assertIsNone((await self.admin.call("GET", "/backups"))["plan"])

    async def test_secrets_stay_when_the_form_is_saved_again_and_are_shown_nowhere(self):
        saved = await self.admin.call("PUT", "/backups/plan", {"target": BUCKET, **ACCESS})
        browser = await self.log_in()
        await browser.post(
            "/admin/backups", {"target": BUCKET, "every": "hour", "access_key_id": "tester"}
        )
        stored, _ = await self.cloud.backup_plans.read()
        self.assertEqual(
            (stored.plan.every, stored.credentials), ("hour", ("tester", "very/secret"))
        )
        self.assertEqual(stored.key.text, saved["recovery_key"])
        cell = f"row={base64url.encode(BACKUP_ROW)}&col={base64url.encode(BACKUP_PLAN)}"
        texts = [str(await self.admin.call("GET", "/backups"))]
        for path in ("backups", "audit", "cells?prefix=backup", f"cells/value?{cell}"):
            texts.append((await browser.get(f"/admin/{path}")).text)
        self.assertEqual(["(hidden" in text for text in texts[-2:]], [True, True])
        for secret in ("very/secret", stored.key.text, base64.b64encode(stored.secret).decode()):
            self.assertNotIn(secret, "".join(texts))

    async def test_api_controls_the_plan(self):
        self.assertEqual(await self.admin.refusal("POST", "/backups/plan/run"), (409, "no_plan"))
        plan = {"target": BUCKET, "recovery_key": RecoveryKey(bytes(16)).text}
        self.assertEqual(
            await self.admin.call("PUT", "/backups/plan", plan), {"recovery_key": None}
        )
        await self.admin.call("POST", "/backups/plan/pause")
        status = await self.admin.call("GET", "/backups")
        self.assertEqual((status["key_id"], status["next"]), (RecoveryKey(bytes(16)).id, None))
        await self.admin.call("DELETE", "/backups/plan")
        self.assertEqual(await self.frontend.table.get(BACKUP_ROW, BACKUP_PLAN), None)

    async def test_users_can_do_nothing(self):
        browser = await self.log_in("ada")
        self.assertEqual((await browser.get("/admin/backups")).status, 403)
        self.assertEqual((await browser.post("/admin/backups", {"target": "/mnt/b"})).status, 403)
        self.assertEqual(
            (await self.ada.refusal("PUT", "/backups/plan", {"target": BUCKET}))[0], 403
        )
        self.assertIsNone((await self.admin.call("GET", "/backups"))["plan"])
