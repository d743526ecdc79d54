"""What a member of a group has made or had gives no right after the membership or the role."""

from datetime import date

from penncloud.services.base.rights import Right
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.view import LINK
from penncloud.services.collections.collections import NoSuchCollection
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.sharing import id_of_share
from penncloud.services.files.tree.entries import NoSuchEntry
from penncloud.services.identity.accounts import ProviderLink
from penncloud.services.identity.administration import OwnGroups
from tests.services.identity.lab_case import LabCase
from tests.services.leaving_world import PASSWORD

KEY = "lab~default"


class ReaderTests(LabCase):
    def setUp(self):
        super().setUp()
        self.managed = OwnGroups(self.groups, self.cloud.user_admin, "ada")

    def test_a_reader_whom_a_manager_has_removed_returns_as_a_reader(self):
        everybody = ["ada", "bob", "rita"]
        for add in (
            lambda: self.managed.add_members("lab", ["rita"]),
            lambda: self.groups.add("lab", "rita"),
            lambda: self.groups.set_members("lab", everybody),
            lambda: self.groups.update("lab", members=everybody),
        ):
            self.assertEqual(self.do(self.managed.remove_member("lab", "rita")).readers, ())
            self.change(description="Changed meanwhile", readers=[])
            self.assertEqual(self.do(add()).readers, ("rita",))

    def test_a_manager_adds_a_reader_whom_an_administrator_has_removed_as_a_reader(self):
        self.remove("rita")
        self.assertEqual(
            self.do(self.managed.add_members("lab", ["gus", "rita"])).readers, ("rita",)
        )

    def test_an_administrator_ends_the_role_for_good(self):
        for readers in (("rita",), ()):
            self.do(self.managed.remove_member("lab", "rita"))
            self.assertEqual(self.do(self.managed.add_members("lab", ["rita"])).readers, readers)
            self.change(readers=[])

    def test_the_name_of_a_deleted_user_keeps_no_role(self):
        self.change(managers=["ada", "rita"], readers=[])
        self.change(readers=["rita"])
        self.do(self.groups.remove("lab", "rita", is_delegated=True))
        self.delete("rita")
        self.assertNotIn(("groups", "lab"), self.world.mentions("rita"))


class CalendarTests(LabCase):
    def setUp(self):
        super().setUp()
        self.sharing = self.cloud.feature(CalendarsFeature).sharing

    def view(self, user="ada"):
        return self.do(self.cloud.calendars.open(user, "default" if user == "lab" else KEY))

    def access(self, user="ada"):
        return {x.key: x.right for x in self.do(self.cloud.calendars.of(user))}.get(KEY)

    def link(self, user="ada", right="read"):
        return self.do(self.sharing.set_link(self.view(user), right)).path.rpartition("/")[2]

    def link_as_in_0_4(self):
        old, secret = self.view().collection, "a" * 32
        self.do(
            self.cloud.calendars.collections.update(
                old, properties={**old.properties, LINK: secret}
            )
        )
        return secret

    def works(self, secret):
        try:
            return bool(self.do(self.sharing.open_link("lab", secret)))
        except NoSuchCollection:
            return False

    def check_each_loss_suspends(self, secret):
        for lose in (
            self.remove,
            lambda: self.change(managers=["bob"]),
            lambda: self.change(readers=["ada"]),
            lambda: self.change(has_calendar=False),
            lambda: self.do(self.cloud.accounts.set_enabled("ada", False)),
            lambda: self.delete("ada"),
        ):
            self.reset()
            self.assertTrue(self.works(secret))
            lose()
            self.assertFalse(self.works(secret))
        self.world.clock.advance(1)
        self.do(self.cloud.accounts.create("ada", PASSWORD))
        self.reset()
        self.assertFalse(self.works(secret))

    def test_shares_give_their_maker_nothing_and_stay_for_others(self):
        for right, access in (("busy", Right.NONE), ("write", Right.EDIT)):
            self.reset()
            self.do(self.sharing.share(self.view(), ["ada", "club"], right))
            self.change(readers=["ada"])
            self.assertEqual(self.access(), Right.READ)
            self.remove()
            self.assertEqual([self.access(), self.access("gus")], [None, access])
            self.assertEqual(
                [x.name for x in self.do(self.sharing.shares(self.view("bob")))], ["club"]
            )

    def test_a_share_that_another_manager_changes_gives_its_maker_nothing(self):
        self.do(self.sharing.share(self.view(), ["club"], "write"))
        self.remove()
        for right in ("write", "read", "busy", "write"):
            self.do(self.sharing.share(self.view("bob"), ["club"], right))
            self.assertIsNone(self.access(), right)
            self.assertIsNotNone(self.access("gus"), right)

    def test_a_link_pauses_when_its_makers_access_from_a_provider_lapses(self):
        secret = self.link()
        self.do(
            self.cloud.accounts.set_link("ada", ProviderLink("https://id.example", "1", ends=1))
        )
        self.assertFalse(self.works(secret))

    def test_a_share_by_another_manager_or_by_a_command_stays(self):
        for maker in ("bob", "lab"):
            self.reset()
            self.do(self.sharing.share(self.view(maker), ["ada"], "read"))
            self.remove()
            self.assertEqual(self.access(), Right.READ)

    def test_a_link_works_while_its_maker_manages_the_calendar(self):
        self.check_each_loss_suspends(self.link())

    def test_a_link_of_version_0_4_depends_on_every_manager(self):
        self.link("bob")
        self.check_each_loss_suspends(self.link_as_in_0_4())

    def test_a_link_of_version_0_4_works_while_no_manager_loses_the_right(self):
        secret = self.link_as_in_0_4()
        for change in (
            lambda: self.change(description="Changed"),
            lambda: self.do(self.groups.add("lab", "gus")),
            lambda: self.change(managers=["ada", "bob", "gus"]),
            lambda: self.do(self.groups.set_members("lab", ["ada", "bob", "gus", "rita"])),
            lambda: self.do(self.cloud.accounts.set_enabled("rita", False)),
            lambda: self.remove("rita"),
            lambda: self.delete("rita"),
        ):
            change()
            self.assertTrue(self.works(secret))

    def test_a_link_also_depends_on_the_manager_who_lets_it_show_more(self):
        self.link("bob", "busy")
        self.check_each_loss_suspends(self.link())

    def test_the_link_of_another_manager_or_of_a_command_stays(self):
        for maker in ("bob", "lab"):
            self.reset()
            self.do(self.sharing.set_link(self.view(), None))
            secret = self.link(maker)
            self.link("ada", "busy")
            self.remove()
            self.assertTrue(self.works(secret))

    def test_a_suspended_link_is_listed_and_can_be_taken_over(self):
        secret = self.link()
        self.remove()
        [listed] = self.do(self.cloud.link_admin.following("", 10))
        self.assertEqual((listed.state, listed.creator), ("suspended", "ada"))
        self.link("bob")
        self.assertTrue(self.works(secret))

    def test_a_new_group_with_an_old_name_has_no_shares_or_links(self):
        self.do(self.sharing.share(self.view(), ["gus"], "read"))
        self.do(self.sharing.share(self.do(self.cloud.calendars.open("gus")), ["lab"], "read"))
        secret = self.link()
        self.delete("lab")
        self.do(self.groups.create("lab"))
        self.reset()
        self.assertEqual((self.access("gus"), self.works(secret)), (None, False))
        self.assertEqual([x.key for x in self.do(self.cloud.calendars.of("bob"))], ["default", KEY])


class FolderTests(LabCase):
    def setUp(self):
        super().setUp()
        self.sharing = self.cloud.sharing
        self.do(self.cloud.files.home("ada").create_folder(self.find("ada", "lab").id, "Plans"))

    def find(self, user, *names):
        return self.do(self.cloud.files.home(user).lookup(names))

    def share(self, user, *names):
        entry = self.find(user, *names)
        self.do(self.sharing.share(user, entry, ["club"], can_edit=True, sends_mail=False))

    def names(self):
        return [self.do(self.world.names(user)) for user in ("ada", "gus")]

    def test_a_share_with_another_group_of_its_maker_stays_only_for_the_others(self):
        self.share("ada", "lab")
        self.share("ada", "lab", "Plans")
        self.remove()
        self.assertEqual(self.names(), [[], ["Plans", "lab"]])
        self.assertEqual(self.do(self.cloud.files.tree("ada").mounts()), {})
        self.do(self.groups.remove("club", "ada"))
        self.do(self.groups.add("club", "ada"))
        self.assertEqual(self.names()[0], [])
        self.assertRaises(NoSuchEntry, self.find, "ada", "lab", "Plans")
        self.share("bob", "lab", "Plans")
        self.assertEqual(self.names()[0], [])
        self.do(
            self.sharing.delete_share("bob", id_of_share(self.find("bob", "lab", "Plans"), "club"))
        )
        self.share("bob", "lab", "Plans")
        self.assertEqual(self.names()[0], ["Plans"])

    def test_a_member_who_shares_with_another_of_her_groups_loses_nothing(self):
        self.share("ada", "lab")
        self.share("ada", "lab", "Plans")
        self.assertEqual(self.names(), [["Plans", "lab"]] * 2)
        self.do(self.cloud.files.home("ada").create_folder(self.find("ada", "Plans").id, "new"))
        for name, change in (("out", self.groups.remove), ("in", self.groups.add)):
            self.do(change("club", "ada"))
            plans = self.find("ada", "lab", "Plans")
            self.do(self.cloud.files.home("ada").create_folder(plans.id, name))
            self.find("gus", "Plans", name)

    def test_handing_over_gives_a_former_member_nothing_back(self):
        self.share("ada", "lab")
        self.remove()
        self.delete("lab", new_owner="bob")
        self.assertEqual(self.names(), [[], ["lab"]])

    def test_handing_over_keeps_the_share_for_a_maker_who_is_a_member(self):
        self.share("ada", "lab", "Plans")
        self.delete("lab", new_owner="bob")
        self.assertEqual(self.names(), [["Plans"], ["Plans"]])

    def test_a_link_also_depends_on_the_member_who_lifts_one_of_its_limits(self):
        def visit():
            self.do(self.cloud.files.open_link(token))

        limits = {"last_day": date(2030, 1, 1), "password": "a secret", "can_upload": True}
        for lifted in ({"last_day": None}, {"password": ""}, {"can_upload": False}):
            self.reset()
            token = self.do(self.sharing.create_link("bob", self.find("bob", "lab"), **limits)).id
            self.do(self.sharing.change_link("ada", token, **lifted))
            visit()
            self.remove()
            self.assertRaises(NoSuchLink, visit)
            self.do(self.sharing.change_link("bob", token))
            self.reset()
            self.do(self.sharing.change_link("ada", token, last_day=date(2029, 1, 1)))
            self.remove()
            visit()
