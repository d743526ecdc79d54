"""A channel that loses its last manager gets another one, and a newcomer cannot take it over."""

from penncloud.services.base.rights import SYSTEM, NotAllowed
from penncloud.services.chat.model import BadChannel
from tests.harness.jobs import run_due_jobs
from tests.services.chat.case import ChatCase


class SuccessionTests(ChatCase):
    def lab(self, **settings):
        """anna manages it, and carl has been in it longer than berta."""
        access = self.create(**settings)
        self.do(self.channels.add(access, ["carl", "berta"]))
        return access

    def managers(self):
        return self.open(SYSTEM, "lab").channel.managers

    def disable(self, user):
        self.do(self.cloud.user_admin.set_enabled("admin", user, False))

    def test_the_longest_member_follows_a_manager_who_leaves_and_is_told(self):
        self.do(self.channels.remove(self.lab(), "anna"))
        self.assertEqual(self.managers(), ("carl",))
        news = self.do(self.cloud.notifications.news("carl")).notifications
        self.assertIn("You have become a manager of #lab", [each.title for each in news])
        returned = self.do(self.channels.join(self.open("anna", "lab")))
        self.refuses(NotAllowed, self.channels.remove(returned, "berta"))

    def test_a_removed_manager_of_a_private_channel_gets_a_successor(self):
        self.lab(is_private=True)
        self.do(self.chat.admin.remove("admin", "lab", ["anna"]))
        self.assertEqual(self.managers(), ("carl",))

    def test_a_deleted_manager_gets_a_successor_who_is_not_disabled(self):
        self.lab()
        self.disable("carl")
        self.do(self.chat.delete("anna"))
        self.assertEqual(self.managers(), ("berta",))

    def test_a_disabled_manager_stays_one_beside_the_successor(self):
        self.lab()
        self.disable("anna")
        self.assertEqual(self.managers(), ("anna", "carl"))

    def sweep(self, owner):
        self.do(self.cloud.jobs.schedule_owner(owner))
        self.clock.advance(3600)
        self.do(run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment))

    def test_the_sweep_names_a_successor_for_a_manager_whom_version_0_4_has_disabled(self):
        self.create(members=["carl"])
        self.sweep("anna")
        self.assertEqual(self.managers(), ("anna",))
        self.do(self.cloud.accounts.set_enabled("anna", False))
        self.do(self.channels.join(self.open("berta", "lab")))
        for _ in range(2):
            self.sweep("anna")
            self.assertEqual(self.managers(), ("anna", "carl"))

    def test_two_managers_who_leave_at_the_same_time_get_one_successor(self):
        self.do(self.channels.update(self.lab(), managers=("anna", "berta")))
        anna, berta = self.open("anna", "lab"), self.open("berta", "lab")
        self.do(self.channels.remove(anna, "anna"))
        self.assertEqual(self.managers(), ("berta",))
        self.do(self.channels.remove(berta, "berta"))
        self.assertEqual(self.managers(), ("carl",))

    def test_whoever_joins_a_channel_without_managers_does_not_manage_it(self):
        self.create(user=SYSTEM, members=["anna", "berta"])
        joined = self.do(self.channels.join(self.open("carl", "lab")))
        for access in (joined, self.open("carl", "lab")):
            self.refuses(NotAllowed, self.channels.remove(access, "anna"))
        self.assertEqual(self.managers(), ())

    def test_no_member_manages_a_channel_without_managers(self):
        self.create(user=SYSTEM, is_private=True, members=["anna", "berta"])
        anna = self.open("anna", "lab")
        self.refuses(NotAllowed, self.channels.update(anna, is_private=False, is_confirmed=True))
        self.refuses(NotAllowed, self.channels.update(anna, managers=("anna",)))
        self.refuses(NotAllowed, self.channels.remove(anna, "berta"))

    def test_the_last_member_can_leave_a_channel_that_nobody_can_archive(self):
        self.create(user=SYSTEM, is_private=True, members=["anna"])
        self.do(self.channels.remove(self.open("anna", "lab"), "anna"))

    def test_a_manager_cannot_leave_a_channel_without_managers(self):
        self.create()
        self.refuses(BadChannel, self.channels.update(self.open("anna", "lab"), managers=()))

    def test_writing_and_adding_oneself_are_joining_too(self):
        for name in ("one", "two"):
            self.create(name, user=SYSTEM, members=["anna"])
        self.say("hello", "carl", channel="one")
        self.do(self.channels.add(self.open("carl", "two"), ["carl"]))
        for name in ("one", "two"):
            self.assertFalse(self.do(self.open("carl", name).may_manage()))
