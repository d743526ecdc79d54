"""A transfer shows a deleted owner's data only to the new owner, and keeps a group's channel."""

from __future__ import annotations

from msgspec.structs import replace

from penncloud.services.base.consequences import Action
from penncloud.services.base.rights import SYSTEM
from penncloud.services.calendars.birthdays import Birthdays
from penncloud.services.chat.model import NoSuchChannel
from penncloud.services.files.lifecycle.inheritance import CannotTransfer
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.tree.entries import team_folder_id
from penncloud.services.leaving.deletions import DeletionRefused
from penncloud.services.migrations.files_transfers import EARLIER_TRANSFERS
from tests.harness.chat import latest, say
from tests.services.leaving_world import KeptCase


class PreviewTests(KeptCase):
    def test_the_preview_says_what_the_new_owner_does_not_get(self):
        action = Action("delete", "leavy", new_owner="heir")
        preview = self.do(self.cloud.previews.of(action, actor="admin"))
        [text] = [each.text for each in preview.consequences if each.kind == "data"]
        exceptions = text.partition("goes to heir, except: ")[2]
        for each in ("private events", "the Trash page", "trash of files", "Trash and Junk"):
            self.assertIn(each, exceptions)


class TeamFolderTests(KeptCase):
    def setUp(self):
        super().setUp()
        self.do(self.cloud.groups.update("team", has_folder=True))
        self.shares = self.cloud.files.shares("team")
        self.folder = self.do(self.cloud.files.tree("team").find_id(team_folder_id("team")))[1]

    def refusal(self):
        refusal = self.fails(DeletionRefused, self.deletions.start("leavy", "team", actor="admin"))
        preview = self.cloud.previews.of(Action("delete", "leavy", new_owner="team"), actor="admin")
        self.assertEqual(self.fails(DeletionRefused, preview), refusal)
        self.assertFalse(self.do(self.cloud.accounts.get("leavy")).is_leaving)
        return refusal

    def test_public_link_refuses_the_transfer(self):
        self.do(self.shares.create_link(self.folder))
        self.assertIn("Revoke the link", self.refusal())

    def test_share_refuses_the_transfer(self):
        self.do(self.shares.share(self.folder, "heir", can_edit=False))
        self.assertIn("shared with heir", self.refusal())

    def test_links_that_would_not_show_the_files_are_no_obstacle(self):
        self.do(self.shares.create_link(self.folder, can_upload=True))
        file = self.do(self.world.upload("team", "a.txt", b"a", self.folder.id))
        self.do(self.shares.create_link(file))
        self.delete("leavy", "team")
        self.assertEqual(self.do(self.world.read("other", "team", "leavy", "note.txt")), b"a note")

    def test_link_that_appears_during_the_transfer_holds_the_files_back(self):
        self.do(self.shares.create_link(self.folder))
        [files] = [each for each in self.cloud.features if each.name == "files"]
        self.fails(CannotTransfer, files.hand_over("leavy", "team"))
        self.assertFalse(self.do(self.cloud.files.tree("team").list(self.folder.id)).entries)

    def test_link_under_which_an_earlier_release_has_put_files_expires_once(self):
        self.delete("leavy", "team")
        self.world.clock.advance(1)
        later = self.do(self.shares.create_link(self.folder))
        earlier = replace(self.do(self.shares.create_link(self.folder)), created=1.0)
        self.do(self.shares.change_link(earlier))
        self.do(self.cloud.job_runner.run_now(EARLIER_TRANSFERS))
        self.fails(NoSuchLink, self.cloud.files.open_link(earlier.token))
        self.do(self.cloud.files.open_link(later.token))
        self.do(self.shares.change_link(earlier))
        self.do(self.cloud.job_runner.run_now(EARLIER_TRANSFERS))
        self.do(self.cloud.files.open_link(earlier.token))

    def test_link_that_was_opened_after_the_transfer_stays(self):
        link = self.do(self.shares.create_link(self.folder, can_upload=True))
        self.world.clock.advance(1)
        self.delete("leavy", "team")
        self.world.clock.advance(1)
        self.do(self.cloud.sharing.change_link("other", link.token, can_upload=False))
        self.do(self.cloud.job_runner.run_now(EARLIER_TRANSFERS))
        self.do(self.cloud.files.open_link(link.token))


class CalendarTests(KeptCase):
    def test_birthdays_do_not_appear_in_a_published_calendar(self):
        [feature] = [each for each in self.cloud.features if each.name == "calendars"]
        for user in ("leavy", "heir"):
            self.do(Birthdays(feature.calendars).show(user, [("Kim", 1990, 5, 1)]))
        [view] = [x for x in self.do(feature.calendars.owned_by("heir")) if x.has_birthdays]
        self.do(feature.sharing.set_link(view, "read"))
        refusal = self.fails(DeletionRefused, self.deletions.start("leavy", "heir", actor="admin"))
        self.assertIn("shared or published", refusal)


class ChannelTests(KeptCase):
    def setUp(self):
        super().setUp()
        self.do(self.cloud.groups.update("team", has_channel=True))
        self.do(say(self.cloud, "other", "The plan", channel="team"))
        self.channels = self.cloud.chat.channels

    def check_kept_for(self, members, managers):
        self.wait(14)
        self.wait(1)
        self.assertEqual(self.world.rows(b"files/team"), [])
        [channel] = [x.channel for x in self.do(self.channels.browse(SYSTEM))[0][1:]]
        self.assertEqual((channel.is_private, channel.managers), (True, managers))
        self.assertEqual([x.text for x in self.do(latest(self.cloud, channel.id))], ["The plan"])
        for user in ("admin", "heir", "leavy", "other"):
            listed = [each.channel.id for each in self.do(self.cloud.chat.lists.of(user))]
            self.assertEqual(channel.id in listed, user in members, user)
            if user not in members:
                self.fails(NoSuchChannel, self.channels.open(user, "team"))

    def test_user_gets_the_channel(self):
        self.delete("team", "heir", is_group=True)
        self.check_kept_for({"heir"}, ("heir",))

    def give_to_lab(self, **settings):
        self.do(self.cloud.groups.create("lab", members=["heir", "other"]))
        self.do(self.cloud.groups.update("lab", has_folder=True, managers=["other"], **settings))
        self.do(self.deletions.start_group("team", "lab", actor="admin", erase_now=True))
        self.do(self.deletions.complete("team"))

    def check_follows_lab(self):
        self.fails(NoSuchChannel, self.channels.open("leavy", "team"))
        access = self.do(self.channels.open("other", "team"))
        self.assertTrue(self.do(access.may_manage()))
        self.do(self.cloud.groups.remove("lab", "heir"))
        self.fails(NoSuchChannel, self.channels.open("heir", "team"))
        self.do(self.cloud.groups.add("lab", "admin"))
        self.wait(1)
        self.assertIn("team", [x.channel.name for x in self.do(self.cloud.chat.lists.of("admin"))])
        texts = [x.text for x in self.do(latest(self.cloud, access.channel.id))]
        self.assertEqual(texts, ["The plan"])
        self.delete("lab", is_group=True)
        self.wait(15)
        rows = {row for row, _ in self.world.mentions(access.channel.id)}
        self.assertFalse(rows & {"chat-directory", f"chat/{access.channel.id}"})

    def test_group_without_a_channel_gets_the_channel(self):
        self.give_to_lab()
        self.check_follows_lab()

    def test_group_gets_a_further_channel(self):
        self.give_to_lab(has_channel=True)
        self.do(self.channels.open("heir", "lab"))
        self.check_follows_lab()

    def test_group_whose_channel_is_off_is_refused(self):
        self.do(self.cloud.groups.create("lab", members=["heir"]))
        self.do(self.cloud.groups.update("lab", has_folder=True, has_channel=True))
        self.do(self.cloud.groups.update("lab", has_channel=False))
        starting = self.deletions.start_group("team", "lab", actor="admin")
        self.assertIn("Turn it on", self.fails(DeletionRefused, starting))

    def test_channel_returns_with_a_restored_group(self):
        self.delete("team", is_group=True)
        self.fails(NoSuchChannel, self.channels.open("other", "team"))
        self.do(self.deletions.cancel("team", actor="admin"))
        channel = self.do(self.channels.open("other", "team")).channel
        self.assertEqual([x.text for x in self.do(latest(self.cloud, channel.id))], ["The plan"])
