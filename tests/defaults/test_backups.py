"""The command, the admin console and the API treat backups alike."""

import contextlib
import io
import sys

from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.plan import Plan
from penncloud.services.backups.plan.state import Made
from penncloud.services.cloud import Cloud
from tests.cli.backups.case import LocalCloudCase
from tests.services.backups.case import storage_on
from tests.web.api.case import ApiCase

NAMES = [f"202311{day}T030000Z" for day in (10, 11, 12)]
ONLY_ONE = {"keep_latest": 1, "keep_daily": 0, "keep_weekly": 0, "keep_monthly": 0}


async def record_backups(plans):
    stored, _ = await plans.read()
    for name in NAMES:
        await plans.record_backup(Made(name, 1.7e9, stored.plan.target, 1, 1), stored)


class CommandTests(LocalCloudCase):
    def setUp(self):
        super().setUp()
        self.patch(sys, "stdin", io.StringIO())
        cloud = self.world.cloud
        directory = self.connector.directory
        self.plans = Cloud(
            cloud.table, cloud.environment, cloud.cluster, directory=directory
        ).backup_plans
        self.plan("set", self.target)

    def stored(self):
        return self.successResultOf(self.plans.read())[0]

    def test_a_new_plan_has_the_defaults_and_a_key(self):
        self.assertEqual(self.stored().plan, Plan(target=self.target, machine="machine-1"))
        self.assertTrue(self.plan("show-key")[0])

    def test_a_change_names_the_backups_that_it_deletes(self):
        self.successResultOf(record_backups(self.plans))
        change = "set", self.target, *(f"--{x.replace('_', '-')}={n}" for x, n in ONLY_ONE.items())
        self.assertRaisesRegex(ConfigurationError, ", ".join(NAMES[:2]), self.plan, *change)
        self.assertEqual(self.stored().plan.keep_latest, 3)
        self.assertIn(NAMES[0], self.plan(*change, "--yes")[1])
        self.assertEqual(self.stored().plan.keep_latest, 1)

    def test_confirming_a_change_of_the_console_names_them_too(self):
        self.successResultOf(record_backups(self.plans))
        plan = replace(self.stored().plan, **ONLY_ONE)
        self.successResultOf(self.plans.set("admin", plan, may_delete=NAMES))
        self.assertRaisesRegex(ConfigurationError, NAMES[0], self.plan, "set", self.target)

    def test_the_keys_of_existing_backups_are_deleted_only_after_a_confirmation(self):
        self.successResultOf(record_backups(self.plans))
        self.assertRaisesRegex(ConfigurationError, "recovery keys", self.plan, "remove")
        self.assertTrue(self.plan("show-key")[0])

    def test_a_plan_that_cannot_be_confirmed_fails_the_command(self):
        with contextlib.redirect_stdout(io.StringIO()) as output:
            code = self.connector.call("backup-plan", "set", "s3://b", f"--data={self.mktemp()}")
        self.assertIn("not confirmed", output.getvalue())
        self.assertEqual(code, 1)

    def test_a_bucket_gets_no_unencrypted_backup_unasked(self):
        target = "s3://saved/cloud?endpoint=http://127.0.0.1:1"
        self.assertRaisesRegex(
            ConfigurationError, "--no-encryption", self.run_command, "backup", target
        )


class WebTests(ApiCase):
    async def set_up_plan(self):
        self.frontend.directory.set(storage_on(1))
        await self.cloud.backup_plans.set("admin", Plan(target="/mnt/b"))
        await record_backups(self.cloud.backup_plans)

    async def plan(self):
        return (await self.cloud.backup_plans.status()).plan

    async def test_a_new_plan_has_the_defaults_and_a_key(self):
        self.frontend.directory.set(storage_on(1))
        api, browser = self.admin, self.frontend.browser()
        await browser.log_in("admin")
        expected = Plan(target="s3://b")
        self.assertTrue(
            (await api.call("PUT", "/backups/plan", {"target": "s3://b"}))["recovery_key"]
        )
        self.assertEqual(await self.plan(), expected)
        await api.call("DELETE", "/backups/plan")
        sheet = await browser.post("/admin/backups", {"target": "s3://b"})
        self.assertRegex(sheet.text, r"(?:[0-9A-Z]{4}-){7}")
        self.assertEqual(await self.plan(), expected)

    async def test_the_api_names_the_backups_that_a_change_deletes(self):
        await self.set_up_plan()
        api, change = self.admin, {"target": "/mnt/b", **ONLY_ONE}
        for agreed in ([], NAMES[:1]):
            refusal = await api.refusal("PUT", "/backups/plan", change | {"delete_backups": agreed})
            self.assertEqual(refusal, (409, "deletes_backups"))
        self.assertIn(", ".join(NAMES[:2]), api.message)
        await api.call("PUT", "/backups/plan", change | {"delete_backups": NAMES[:2]})
        self.assertEqual((await self.plan()).keep_latest, 1)

    async def test_the_console_names_the_backups_that_a_change_deletes(self):
        await self.set_up_plan()
        browser = self.frontend.browser()
        await browser.log_in("admin")
        change = {"target": "/mnt/b"} | {name: str(x) for name, x in ONLY_ONE.items()}
        agreed = " ".join(NAMES[:2])
        page = await browser.post("/admin/backups", change)
        self.assertIn(f'name="delete_backups" value="{agreed}"', page.text)
        self.assertEqual((await self.plan()).keep_latest, 3)
        await browser.post("/admin/backups", change | {"delete_backups": agreed})
        self.assertEqual((await self.plan()).keep_latest, 1)
