"""Inviting machines through the API and the admin console."""

import html
import os
import re

from penncloud.platform import container
from penncloud.store.coordinator import admission_messages as messages
from tests.web.api.case import ApiCase
from tests.web.api.joining_case import FakeCoordinators

PATH = "/machine-invitations"


class MachineInvitationTests(ApiCase):
    def use_coordinators(self):
        object.__setattr__(self.frontend.context, "directory", FakeCoordinators())

    async def test_invite_list_and_revoke(self):
        self.use_coordinators()
        refusal = await self.admin.refusal("POST", PATH, {"password": "wrong"})
        self.assertEqual(refusal, (409, "invitation_refused"))
        made = await self.admin.call("POST", PATH, {"password": "right", "minutes": 2})
        self.assertEqual(messages.parse_token(made["token"]).coordinators, ("10.0.0.1:8600",))
        [listed] = (await self.admin.call("GET", PATH))["invitations"]
        self.assertEqual((listed["id"], listed["expires"]), (made["id"], "1970-01-01T00:02:00Z"))
        await self.admin.call("DELETE", f"{PATH}/{made['id']}")
        refusal = await self.admin.refusal("DELETE", f"{PATH}/{made['id']}")
        self.assertEqual(refusal, (404, "no_such_invitation"))
        actions = [entry.action for entry in (await self.cloud.audit.page(limit=2)).entries]
        self.assertEqual(actions, ["revoke machine invitation", "invite machine"])

    async def test_page(self):
        browser = self.frontend.browser()
        await browser.log_in("admin")
        self.assertIn("PostgreSQL", (await browser.get("/admin/add-machine")).text)
        self.use_coordinators()
        self.assertEqual((await browser.post("/admin/add-machine", {"password": "no"})).status, 409)
        page = (await browser.post("/admin/add-machine", {"password": "right"})).text
        [command] = re.findall(r'<code class="secret">(penncloud join [^<]+)<', html.unescape(page))
        self.assertEqual(messages.parse_token(command).pin, bytes(32))
        # Without the option, the machine runs in the terminal, and not after a reboot.
        self.assertEqual(command.split()[3:], ["--data", "/var/lib/penncloud"])
        self.assertIn(f'data-copy="{command}"', page)
        self.assertNotIn(command, (await browser.get("/admin/add-machine")).text)

    async def test_page_in_a_container(self):
        self.patch(os, "environ", os.environ | {container.VARIABLE: "cloud"})
        browser = self.frontend.browser()
        await browser.log_in("admin")
        self.use_coordinators()
        page = (await browser.post("/admin/add-machine", {"password": "right"})).text
        self.assertIn("docker compose up", page)
        self.assertNotIn("systemd", page)
