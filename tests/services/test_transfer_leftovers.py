"""A transfer gives the former owner no way back in, and the new owner nothing that was deleted."""

from __future__ import annotations

from types import SimpleNamespace

from msgspec.structs import replace

from penncloud.services.base.consequences import Action
from penncloud.services.base.records import UNKNOWN
from penncloud.services.files.shares.links import LINKS, NoSuchLink
from penncloud.services.identity.grants import Terms
from penncloud.services.leaving.deletions import NotConfirmed
from penncloud.services.mail.mailbox.cells import DELETED
from penncloud.services.migrations.files_transfers import EARLIER_TRANSFERS
from tests.services.forms.case import NOTE, FormsCase
from tests.services.leaving_world import DAY_S, KeptCase
from tests.services.mail.leaving_steps import add, letter


class LinkTests(KeptCase):
    def check_paused_until_resumed_by(self, user):
        token, given = self.world.link.token, self.cloud.given_access
        self.fails(NoSuchLink, self.cloud.files.open_link(token))
        [paused] = self.do(given.paused(user))
        self.do(given.resume(user, [paused.id]))
        self.do(self.cloud.job_runner.run_now(EARLIER_TRANSFERS))
        self.do(self.cloud.files.open_link(token))

    def test_new_owner_resumes_a_link(self):
        preview = self.cloud.previews.of(Action("delete", "leavy", new_owner="heir"), actor="admin")
        self.assertIn("is paused until heir resumes it", str(self.do(preview)))
        self.delete("leavy", "heir")
        self.check_paused_until_resumed_by("heir")

    def test_member_resumes_a_link_that_a_group_gets(self):
        self.do(self.cloud.groups.update("team", has_folder=True))
        self.delete("leavy", "team")
        self.check_paused_until_resumed_by("other")

    def test_link_that_an_earlier_release_has_transferred_is_paused_once(self):
        files = self.cloud.files
        own = self.do(self.world.upload("heir", "own.txt", b"own"))
        own_link = self.do(files.shares("heir").create_link(own))
        self.world.clock.advance(1)
        self.delete("leavy", "heir")
        working = replace(self.world.link, creator=UNKNOWN)
        self.do(files.as_owner("heir").writable_row().put(LINKS[working.token], working))
        self.do(self.cloud.job_runner.run_now(EARLIER_TRANSFERS))
        self.check_paused_until_resumed_by("heir")
        self.do(files.open_link(own_link.token))
        self.assertIn("paused", str(self.do(self.cloud.notifications.news("heir"))))


class FormTests(FormsCase):
    def test_new_owner_resumes_the_link(self):
        self.create(NOTE, is_public=True)
        self.do(self.feature.hand_over("ada", "cyd"))
        self.assertIsNone(self.open(None))
        [paused] = self.do(self.cloud.given_access.paused("cyd"))
        self.do(self.cloud.given_access.resume("cyd", [paused.id]))
        self.do(self.feature.hand_over("ada", "cyd"))
        self.assertEqual(self.open(None).form.owner, "cyd")


class MailTests(KeptCase):
    def test_deleted_mail_is_only_in_the_export_and_needs_no_space(self):
        folders = self.cloud.mail.mailbox("leavy").folder_list
        world = SimpleNamespace(mail=self.cloud.mail, bodies=self.cloud.mail.bodies)
        below = self.do(folders.create("Trash/Old"))
        self.do(add(world, "leavy", "inbox", letter("gone 0"), flags=frozenset({DELETED})))
        size = self.do(self.cloud.quotas.usage("leavy")).total
        for number, folder in enumerate(("trash", "junk", below.id), 1):
            self.do(add(world, "leavy", folder, letter(f"gone {number}")))
        self.do(self.cloud.accounts.set_quota("heir", size))
        self.delete("leavy", "heir")
        of_new_owner, of_leaver = (b"".join(self.exported(x).values()) for x in ("heir", "leavy"))
        self.assertIn(b"Only mine", of_new_owner)
        for number in range(4):
            self.assertNotIn(b"gone %d" % number, of_new_owner)
            self.assertIn(b"gone %d" % number, of_leaver)


class GroupTests(KeptCase):
    def test_only_an_unused_group_is_deleted_without_a_confirmation(self):
        for name in ("sharing", "external", "unused"):
            self.do(self.cloud.groups.create(name))
        self.do(self.cloud.groups.update("external", outside=["kim@example.net"]))
        file = self.do(self.world.upload("other", "a.txt", b"a"))
        shares = self.cloud.files.shares("other")
        self.do(shares.share(file, "sharing", can_edit=False, is_group=True))
        for name in ("team", "sharing", "external"):
            self.fails(NotConfirmed, self.deletions.delete_group(name, actor="admin"))
            self.do(self.deletions.delete_group(name, actor="admin", is_confirmed=True))
        self.do(self.deletions.delete_group("unused", actor="admin"))


class ClockTests(KeptCase):
    def share_for(self, days):
        file = self.do(self.world.upload("other", "a.txt", b"a"))
        terms = Terms(expires=self.world.environment.now() + days * DAY_S)
        self.do(self.cloud.files.shares("other").share(file, "heir", can_edit=False, terms=terms))
        return file

    def test_clock_that_is_ahead_does_not_delete_a_share(self):
        file, shares = self.share_for(10), self.cloud.files.shares("other")
        self.world.clock_error_s = 365 * DAY_S
        self.do(shares.remove_expired())
        self.world.clock_error_s = 0
        self.assertEqual(self.do(self.world.read("heir", "a.txt")), b"a")
        self.world.clock.advance(10 * DAY_S)
        self.do(shares.remove_expired())
        self.assertEqual(self.do(shares.grants(file.id)), [])
