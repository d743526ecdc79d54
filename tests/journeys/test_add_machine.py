"""Inviting a machine in the admin console and with commands."""

import json

from playwright.sync_api import expect

from penncloud.deploy.machines.admission import parse_token
from tests.journeys.journey import Journey
from tests.tiers import second_tier


@second_tier
class AddMachineJourney(Journey):
    def test_invite_and_revoke(self):
        self.cluster.penncloud("node", "password", stdin=b"words for machines\n")
        admin = self.administrator()
        page = admin.page
        page.goto(self.origin(admin) + "/admin/servers")
        page.get_by_role("link", name="Add a machine").click()
        page.get_by_label("Password for adding machines").fill("words for machines")
        page.get_by_role("button", name="Create command").click()
        shown = parse_token(page.locator("code.secret").inner_text())
        self.check_page(admin)

        output = self.cluster.penncloud("node", "invite").stdout.decode()
        self.assertIn("--data /var/lib/penncloud", output)
        printed = parse_token(output.split()[-1])
        self.assertEqual(printed.pin, shown.pin)
        page.get_by_role("button", name="Revoke invitation").first.click()
        expect(page.get_by_text("Invitation revoked.")).to_be_visible()
        expect(page.locator("ul.list li")).to_contain_text(["(command line)"])
        listed = json.loads(self.cluster.penncloud("node", "invitations", "--json").stdout)
        self.cluster.penncloud("node", "revoke", listed["invitations"][0]["id"])
        page.reload()
        expect(page.locator("ul.list li")).to_have_count(0)
