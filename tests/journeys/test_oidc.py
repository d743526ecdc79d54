"""Logging in with the organisation's account, at the provider of the npm package oidc-provider."""

from __future__ import annotations

import json
import shutil
import subprocess
from base64 import b64encode
from pathlib import Path

from playwright.sync_api import Page, expect
from twisted.trial.unittest import SkipTest

from tests.journeys.journey import ADMIN_PASSWORD, Journey
from tests.processes.cluster import RunningCluster
from tests.tiers import second_tier

_PROVIDER = Path(__file__).with_name("oidc_provider.mjs")
_SECRET = "a secret+with:signs"


@second_tier
class OidcJourney(Journey):
    def start(self) -> tuple[RunningCluster, subprocess.Popen[str]]:
        """Return a cloud of its own, because the provider is in its configuration, and the provider."""
        if not (
            shutil.which("node") and (_PROVIDER.parents[2] / "node_modules/oidc-provider").exists()
        ):
            raise SkipTest("the npm package oidc-provider is not installed")
        provider = subprocess.Popen(
            ["node", _PROVIDER, _SECRET],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        self.addCleanup(provider.communicate)
        self.addCleanup(provider.kill)
        settings = {
            "issuer": provider.stdout.readline().strip(),
            "client_id": "cloud",
            "name": "Example",
            "allow": "@example.org",
            "groups": "lab",
        }
        options = [f"--set=http.oidc_{key}={value}" for key, value in settings.items()]
        cloud = RunningCluster(self.mktemp(), ["--single", *options])
        cloud.layout.etc.mkdir(parents=True)
        cloud.layout.configuration("http-1").write_text(f'[http]\noidc_client_secret = "{_SECRET}"')
        self.addCleanup(cloud.kill_all)
        cloud.start()
        print(f"{cloud.url}login/oidc/callback", file=provider.stdin, flush=True)
        self.assertIn("ready\n", provider.stdout)
        return cloud, provider

    def pass_provider(self, page: Page, name: str) -> None:
        page.get_by_label("Who").fill(name)
        page.get_by_role("button", name="Go").click()

    def test_new_user_and_linked_administrator(self) -> None:
        cloud, provider = self.start()
        cloud.penncloud("group", "create", "lab")
        findings = json.loads(cloud.penncloud("doctor", "--json", expect=None).stdout)["findings"]
        self.assertEqual([each["level"] for each in findings if each["subject"] == "oidc"], ["ok"])

        # The first login begins in a sync client.
        mary = self.new_visitor("mary")
        page, app = mary.page, mary.context.request
        flow = app.post(f"{cloud.url}index.php/login/v2").json()
        page.goto(flow["login"])
        self.check_page(mary)
        page.get_by_role("link", name="Log in with Example").click()
        self.pass_provider(page, "mary")
        expect(page.get_by_role("heading", name="Welcome")).to_be_visible()
        self.check_page(mary)
        page.get_by_role("button", name="Create account").click()
        page.get_by_role("button", name="Allow access").click()
        expect(page.get_by_role("heading", name="App connected")).to_be_visible()
        granted = app.post(flow["poll"]["endpoint"], form={"token": flow["poll"]["token"]}).json()
        basic = b64encode(f"mary:{granted['appPassword']}".encode()).decode()
        account = app.get(f"{cloud.url}api/v1/account", headers={"authorization": f"Basic {basic}"})
        self.assertEqual(account.json()["groups"], ["lab"])

        page.goto(f"{cloud.url}account")
        self.check_page(mary)
        page.get_by_role("link", name="Devices and apps").click()
        page.wait_for_url("**=devices")
        page.get_by_text("New token").click()
        self.check_page(mary)
        page.get_by_role("link", name="Confirm with Example").click()
        self.pass_provider(page, "mary")
        page.locator("#tokens").get_by_label("Name").fill("Report")
        page.locator("#tokens").get_by_role("checkbox").first.check()
        page.get_by_role("button", name="Create token").click()
        expect(page.get_by_text("New token.")).to_be_visible()

        admin = self.new_visitor("admin")
        page = admin.page
        self.log_in(admin, "admin", ADMIN_PASSWORD, cloud.url)
        page.goto(f"{cloud.url}account?section=security")
        page.get_by_role("link", name="Link your account").click()
        self.check_page(admin)
        page.get_by_label("Current password").fill(ADMIN_PASSWORD)
        page.get_by_role("button", name="Continue with Example").click()
        self.pass_provider(page, "boss")
        expect(page.get_by_text("Your account is linked.")).to_be_visible()
        self.log_out(page)
        page.get_by_role("link", name="Log in with Example").click()
        expect(page.get_by_role("heading", name="Hello, admin")).to_be_visible()

        provider.kill()
        self.log_out(page)
        self.log_in(admin, "admin", ADMIN_PASSWORD, cloud.url)
