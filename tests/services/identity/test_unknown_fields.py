"""Changes to accounts, profiles, grants and settings keep the fields of a later release."""

from penncloud.platform.stored import unknown_fields
from penncloud.services.base.notifications import Settings
from penncloud.services.base.restoration import Restoration
from penncloud.services.identity.accounts import Account, ProviderLink, _Leaving
from penncloud.services.identity.cloud_settings import Settings as SettingsOfCloud
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.grants import Grant, Terms
from penncloud.services.identity.profiles import PROFILE, Person
from penncloud.services.identity.rows import USER_ROWS, Group
from penncloud.services.notifications.feature import NotificationsFeature
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import MemoryTable
from tests.harness.unknown_fields import add_unknown_fields, structs_without_unknown, with_unknown
from tests.services.identity.owners_case import OwnersCase


class UnknownFieldTests(OwnersCase):
    def check(self, create, change, *classes):
        self.run_now(create)
        self.run_now(add_unknown_fields(self.table))
        self.run_now(change)
        self.assertEqual(structs_without_unknown(self.table, *classes), [])

    def give(self, item="a", **options):
        return self.grants.give("notes", "ann", item, "bob", can_edit=True, **options)

    def test_a_grant_whose_known_terms_are_lifted(self):
        self.check(self.give(terms=Terms(denied=("download",))), self.give(), Grant, Terms)

    def test_a_grant_that_replaces_another(self):
        self.check(self.give(), self.give("b", replaces="a"), Grant, Terms)

    def test_an_inherited_grant(self):
        self.check(
            self.give(), self.grants.hand_over("notes", "ann", "dora", {"a": "b"}), Grant, Terms
        )

    def test_a_grant_to_an_audience(self):
        first, second = (self.grants.give_to_audience("notes", "ann", "a", "all", x) for x in "xy")
        self.check(first, second, Grant, Terms)

    def test_a_profile_and_its_copies(self):
        first, second = (self.cloud.people.update("ann", full_name=x) for x in ("Ann", "Ann Ash"))
        self.check(first, second, Person)

    def test_the_directory_follows_a_change_of_only_such_a_field(self):
        self.run_now(USER_ROWS.open(self.table, "ann").put(PROFILE, with_unknown(Person())))
        self.run_now(self.cloud.people.follow("ann"))
        self.assertTrue(unknown_fields(self.run_now(self.cloud.people.get_many(["ann"]))["ann"]))

    def test_a_restored_profile(self):
        saved = cloud_on(MemoryTable(), self.world.environment)
        self.run_now(
            USER_ROWS.open(saved.table, "ann").put(PROFILE, with_unknown(Person(pronouns="she")))
        )
        restoration = Restoration("ann", "2027-03-01", lambda *_: None)
        restoration.is_new_owner = True
        self.run_now(
            self.cloud.feature(IdentityFeature).restore(saved.feature(IdentityFeature), restoration)
        )
        person = self.run_now(self.cloud.people.get("ann"))
        self.assertEqual(person.pronouns, "she")
        self.assertTrue(unknown_fields(person))

    def test_a_group(self):
        self.check(self.groups.add("lab", "ann"), self.groups.update("lab", readers=["ann"]), Group)

    def test_a_locked_account_with_another_heir(self):
        lock = self.cloud.accounts.lock
        self.check(lock("ann", "bob"), lock("ann", ""), Account, _Leaving)

    def test_a_revoked_link_to_a_provider(self):
        link = self.cloud.accounts.set_link("ann", ProviderLink("https://id.test", "1"))
        self.check(link, self.cloud.user_admin.revoke("admin", "ann"), Account, ProviderLink)

    def test_the_settings_of_the_cloud(self):
        first, second = (self.cloud.settings.change("ann", sign_up=x) for x in ("open", "closed"))
        self.check(first, second, SettingsOfCloud)

    def test_the_settings_of_notifications(self):
        choices = self.cloud.feature(NotificationsFeature).choices
        first, second = (choices.change("ann", {"missed_mail": x}) for x in ("off", "mailbox"))
        self.check(first, second, Settings)
