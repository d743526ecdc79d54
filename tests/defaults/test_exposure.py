"""The page and the command for applications have the same defaults and refusals. The API has neither."""

import contextlib
import io
import json

from penncloud.deploy.data_directory.layout import Layout
from penncloud.platform.config import Http
from penncloud.services.applications.settings import BadApplication
from tests.cli.command_case import CommandCase
from tests.web.api.case import ApiCase

CLOUD = "https://cloud.test/"
WIKI = "https://wiki.test/back"
ON_THE_CLOUDS_HOST = "https://cloud.test:8443/back"


class CommandTests(CommandCase):
    def add(self, *options):
        with contextlib.redirect_stderr(io.StringIO()):
            self.run_command("app", "add", "Wiki", *options)
            return json.loads(self.run_command("app", "show", "Wiki", "--json"))

    def test_all_users_are_the_default_without_groups(self):
        self.assertTrue(self.add("--redirect-uri", WIKI)["allows_all_users"])

    def test_with_groups_the_administrator_chooses(self):
        self.run_command("group", "create", "lab")
        with self.assertRaisesRegex(BadApplication, "--all-users"):
            self.add("--redirect-uri", WIKI)
        self.assertTrue(self.add("--redirect-uri", WIKI, "--all-users")["allows_all_users"])

    def test_the_clouds_host_is_refused(self):
        data = self.mktemp()
        path = Layout.at(data).first_configuration("http")
        path.parent.mkdir(parents=True)
        path.write_text(f'[http]\nlb_url = "{CLOUD}"\n')
        options = ("--data", data, "--redirect-uri", ON_THE_CLOUDS_HOST)
        self.assertRaises(BadApplication, self.add, *options)
        self.add("--redirect-uri", WIKI)
        self.assertRaises(BadApplication, self.run_command, "app", "set", "Wiki", *options)


class PageTests(ApiCase):
    config = Http(id="http-1", port=0, lb_url=CLOUD)

    async def console(self):
        browser = self.frontend.browser()
        await browser.log_in("admin")
        return browser

    async def has_all_users(self):
        page = await (await self.console()).get("/admin/add-application")
        return 'value="all" checked' in page.text

    async def test_all_users_are_the_default_without_groups(self):
        self.assertTrue(await self.has_all_users())

    async def test_with_groups_the_administrator_chooses(self):
        await self.cloud.groups.create("lab")
        self.assertFalse(await self.has_all_users())

    async def test_the_clouds_host_is_refused(self):
        fields = {"name": "Wiki", "redirect_uris": ON_THE_CLOUDS_HOST, "users": "all"}
        answer = await (await self.console()).post("/admin/add-application", fields)
        self.assertIn("host name of its own", answer.text)
