"""Which of the unbound addresses of earlier releases the conversion keeps, by the times in the audit log."""

from msgspec.structs import replace

from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.bindings import bind, retire_name
from penncloud.services.identity.rows import GROUP_ROW, GROUPS, USER_ROWS
from penncloud.services.mail.settings.mail_settings import (
    AutoForward,
    change_settings,
    read_settings,
)
from penncloud.services.migrations.bound_addresses import bind_old_addresses
from tests.services.identity.identity_case import PASSWORD, IdentityCase

KIM, DORA = "kim@penncloud", "dora@penncloud"


class BindingTests(IdentityCase):
    def log(self, action, target):
        self.now += 1
        self.do(self.cloud.audit.record("ann", action, target))
        self.now += 1

    def forward(self, user, bindings=()):
        def change(old):
            return replace(old, forwarding=AutoForward((DORA, KIM)), bindings=bindings)

        self.do(change_settings(self.cloud.mail.mailbox(user), change))
        self.log("forward mail", f"{user} to {DORA}, {KIM}")

    def set_recovery_address(self, user):
        account = replace(self.account(user), recovery_address=KIM)
        self.do(USER_ROWS.open(self.table, user).put(ACCOUNT, account))

    def sign_up(self, name):
        self.now += 1
        self.do(self.accounts.create(name, PASSWORD))

    def convert(self):
        self.do(bind_old_addresses(self.cloud))

    def targets(self, user):
        """Return the stored forwarding addresses, none of which may have ended."""
        settings = self.do(read_settings(self.cloud.mail.mailbox(user)))
        targets = settings.forwarding_targets
        self.assertEqual(self.do(self.cloud.references.ended(targets, settings.bindings)), set())
        return targets

    def assert_only_bob_forwards_to_kim(self):
        self.convert()
        self.assertEqual([self.targets(x) for x in ("ann", "bob")], [{DORA}, {DORA, KIM}])

    def test_a_forward_stays_if_it_is_younger_than_the_user(self):
        self.forward("ann")
        self.do(retire_name(self.table, "kim"))
        self.sign_up("kim")
        self.forward("bob")
        self.assert_only_bob_forwards_to_kim()

    def test_a_group_gets_its_age_from_the_log_once(self):
        self.forward("ann")
        self.do(retire_name(self.table, "kim"))
        for name in ("kim", "club"):
            group = self.do(self.cloud.groups.create(name))
            self.do(GROUP_ROW.open(self.table).put(GROUPS[name], replace(group, created=0.0)))
            self.log("create group", name)
        self.log("create group", "gone")
        self.forward("bob")
        self.assert_only_bob_forwards_to_kim()
        self.log("create group", "kim")
        self.convert()
        created = [self.do(self.cloud.groups.get(each)).created for each in ("kim", "club")]
        self.assertEqual(created, [self.account("ann").created + 3, 0])

    def test_a_forward_stays_if_it_is_younger_than_the_deletion_of_an_alias(self):
        self.forward("ann")
        self.log("delete alias", "Kim@penncloud")
        self.sign_up("kim")
        self.forward("bob")
        self.assert_only_bob_forwards_to_kim()
        self.assertEqual(self.do(bind(self.table, ["kim"])), (), "the user's identity has changed")

    def test_the_free_name_of_an_alias_is_retired_once(self):
        self.forward("ann")
        self.log("delete alias", "kim")
        self.convert()
        self.assertEqual(self.targets("ann"), {DORA})
        bindings = self.do(bind(self.table, ["kim"]))
        self.convert()
        self.assertEqual(self.do(bind(self.table, ["kim"])), bindings)

    def test_an_alias_that_was_created_again_keeps_its_forwards(self):
        self.forward("ann")
        self.log("delete alias", "kim")
        self.do(self.cloud.mail.aliases.put("kim", ["carl"]))
        self.convert()
        self.assertEqual(self.targets("ann"), {DORA, KIM})

    def test_a_bound_forward_stays_whatever_the_log_says(self):
        self.do(retire_name(self.table, "kim"))
        self.forward("bob", self.do(bind(self.table, ["kim"])))
        self.sign_up("kim")
        self.convert()
        self.assertEqual(self.targets("bob"), {DORA, KIM})

    def test_a_bound_forward_does_not_protect_another_one(self):
        for name in ("dora", "kim"):
            self.do(retire_name(self.table, name))
        self.forward("bob", self.do(bind(self.table, ["dora"])))
        self.convert()
        self.assertEqual(self.targets("bob"), {DORA})

    def test_a_recovery_address_stays_only_if_its_account_is_younger_than_the_owner(self):
        self.do(retire_name(self.table, "kim"))
        for name in ("kim", "eve"):
            self.sign_up(name)
        for name in ("ann", "eve"):
            self.set_recovery_address(name)
        self.convert()
        self.assertEqual(self.account("ann").recovery_address, "")
        self.assertEqual(self.do(self.cloud.references.recovery_address(self.account("eve"))), KIM)

    def test_only_the_ended_outside_members_of_a_group_are_removed(self):
        group = replace(self.do(self.cloud.groups.create("lab")), outside=(DORA, KIM))
        self.do(GROUP_ROW.open(self.table).put(GROUPS["lab"], group))
        self.do(retire_name(self.table, "kim"))
        self.convert()
        self.assertEqual(self.do(self.cloud.groups.get("lab")).outside, (DORA,))
