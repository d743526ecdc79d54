"""The commands that share take outside addresses."""

import contextlib
import io

from penncloud.cli._main import run
from penncloud.services.files.tree.entries import ROOT
from tests.harness.guests import ADDRESS, record_notices
from tests.harness.memory_connector import MemoryConnector
from tests.services.chat.slack_case import SlackCase


class GuestShareTests(SlackCase):
    def command(self, line):
        with contextlib.redirect_stdout(io.StringIO()) as out:
            code = run(line.split(), MemoryConnector(self.cloud, directory=self.directory))
        self.assertEqual(code, 0, line)
        return out.getvalue()

    def test_a_guest_is_added_listed_and_removed_by_the_address(self):
        do, cloud, mails = self.successResultOf, self.cloud, record_notices(self, self.cloud)
        do(cloud.settings.change("admin", guests="administrators"))
        do(cloud.files.home("anna").create_folder(ROOT, "Plans"))
        self.command("channel create deal --private")
        self.command("group create board")
        for adding, listing, removing in (
            ("share add anna /Plans", "share list anna", "share remove anna /Plans"),
            (
                "calendar share anna default",
                "calendar shares anna default",
                "calendar unshare anna default",
            ),
            ("channel add deal", "channel show deal", "channel remove deal"),
            ("group add board", "group show board", "group remove board"),
        ):
            self.command(f"{adding} {ADDRESS} --url https://cloud.example")
            self.assertIn("https://cloud.example/guest/login?", mails.pop()[2])
            self.assertIn(ADDRESS, self.command(listing))
            self.command(f"{removing} {ADDRESS}")
            self.assertNotIn(ADDRESS, self.command(listing))
