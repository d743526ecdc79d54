"""What a restore does with each difference in groups, shares, aliases, names and settings."""

from functools import partial
from types import SimpleNamespace

from msgspec.structs import replace

from penncloud.services.base.access_rules import Choices, Difference, keep_present, replaced_key
from penncloud.services.base.audit.entries import AuditEntry
from penncloud.services.base.strictness import EARLIEST, UNION
from penncloud.services.identity.access_rules import was_deleted
from penncloud.services.identity.accounts import _Leaving
from penncloud.services.identity.cloud_settings import DEFAULT_SETTINGS, RENAMED_USERS, SETTINGS_ROW
from penncloud.services.identity.grants import GRANT_ROWS, Grant, Terms
from penncloud.services.identity.invitations import INVITATION_ROW
from penncloud.services.identity.renamed_users import AccountNames
from penncloud.services.identity.rows import (
    ALIAS_ROW,
    DELETION_ROW,
    DELETIONS,
    GROUP_ROW,
    GROUPS,
    Deletion,
    Group,
)
from tests.services.backups.carry_case import USER, CarryCase

ADA, BOTH = ("ada",), ("ada", "bob")


class ComparisonTests(CarryCase):
    def test_choices_select_by_kind_name_and_owner(self):
        selecting = {"all", "share", "all:ada", "share:ada", "all:ada/a/b", "share:ada/a/b"}
        choices = Choices({*selecting, "link", "link:ada", "share:bob", "share:ada/a"})
        self.assertEqual(choices.reopening("share", "ada/a/b"), selecting)

    def test_reopening_is_reported(self):
        comparison = self.comparison(reopened={"share:ada", "share:bob"})
        closed = [comparison.keeps_closed("share", name, "") for name in ("ada", "bob", "eve")]
        self.assertEqual(
            (closed, comparison.used_choices), ([False, False, True], {"share:ada", "share:bob"})
        )
        self.assertEqual(
            [x.kind for x in comparison.consequences], ["reopened", "reopened", "share"]
        )

    def test_uncertainty_is_reported(self):
        comparison = self.comparison()
        comparison.cannot_tell("damage", "ada", "Check it.")
        self.assertEqual([each.effect for each in comparison.consequences], ["unknown"])

    def test_replaced_key_stays_replaced(self):
        for owner, name in ("ada", "ada"), ("", "groups"):
            cell = Difference(self.comparison(), owner, "", "old", "new")
            self.assertEqual(self.do(replaced_key(GROUP_ROW, "", "key").carry(cell)), "new")
            self.assertEqual([each.subject for each in cell.comparison.consequences], [name])

    def test_harmless_cell_keeps_its_present_value(self):
        cells = (Difference(self.comparison(), "", "", "old", each) for each in ("new", None))
        self.assertEqual([self.do(keep_present(each)) for each in cells], ["new", "old"])

    def test_merges_add_nothing_twice(self):
        self.assertEqual(UNION.merge(("a", "b"), ("b", "c")), ("a", "b", "c"))
        self.assertEqual([EARLIEST.merge(2, x) for x in (None, 1, 3)], [2, 1, 2])

    def test_later_owner_of_a_name_counts_as_a_deletion(self):
        for change in ({"created": 2}, {"tag": "2"}, {"leaving": _Leaving("", False)}):
            self.put_account(self.present, "bob", replace(USER, **change))
            deleted = [
                x
                for x in ("ada", "bob", "eve", "nia")
                if self.do(was_deleted(self.comparison(), x))
            ]
            self.assertEqual(deleted, ["bob", "eve"])


class GroupTests(CarryCase):
    def check(self, saved, present, changes, kinds):
        carry = partial(self.carry, GROUP_ROW, "NAME", key="lab")
        self.assertKeepsClosed(carry, saved, present, replace(saved, **changes), kinds)

    def test_deleted_group_returns_empty(self):
        saved = Group(BOTH, readers=ADA, managers=ADA, outside=("a@b.c",), is_list=True)
        empty = {"members": (), "readers": (), "managers": (), "outside": (), "is_list": False}
        for present in (None, replace(saved, tag="2")):
            self.check(saved, present, empty, "group")
            self.assertIn("(ada, bob). To add them: `penncloud group add lab ada bob`", self.text)
        self.check(Group(is_list=True), None, empty, "group")
        self.assertIn("(nobody). [group:lab]", self.text)

    def test_unchanged_and_new_roles_are_as_in_the_backup(self):
        saved = Group(("ada", "bob", "eve"), readers=ADA, managers=("bob",), outside=("a@b.c",))
        self.check(saved, replace(saved, members=(*BOTH, "nia"), managers=BOTH), {}, "")
        saved = Group(former_readers=BOTH, absent_readers=ADA, former_managers=ADA)
        self.check(saved, Group(former_readers=("nia",), absent_readers=("nia",)), {}, "")

    def test_lost_roles_stay_lost(self):
        demoted = {"managers": (), "former_managers": ADA}
        self.check(Group(BOTH, managers=ADA), Group(BOTH), demoted, "membership")
        self.check(
            Group(BOTH), Group(BOTH, readers=BOTH), {"readers": BOTH}, "membership membership"
        )
        self.check(Group(("bob", "eve")), Group(), {"members": ("eve",)}, "membership")

    def test_members_after_a_deleted_one_are_checked_too(self):
        self.put_account(self.saved, "abe", USER)
        self.check(Group(("abe", "ada")), Group(), {"members": ("abe",)}, "membership")

    def test_removed_members_keep_only_their_claims_to_roles(self):
        claims = {"former_readers": ADA, "absent_readers": ADA, "absent_managers": ("bob",)}
        saved = Group(BOTH, readers=ADA, managers=("bob",))
        present = Group(**{**claims, "absent_managers": BOTH})
        changes = {"members": (), "readers": (), "managers": (), "former_managers": ("bob",)}
        self.check(saved, present, {**changes, **claims}, "membership membership")

    def test_claim_to_the_manager_role_needs_both(self):
        saved = Group(absent_managers=BOTH)
        self.check(saved, Group(ADA, managers=ADA, absent_managers=("bob",)), {}, "")
        self.check(saved, Group(absent_managers=ADA), {"absent_managers": ADA}, "membership")

    def test_settings_and_outside_members_need_both(self):
        saved = Group(outside=("a@b.c", "b@b.c"), has_folder=True)
        changes = {"outside": ("b@b.c",), "has_folder": False, "members_only": True}
        self.check(saved, replace(saved, **changes), changes, "forwarding setting setting")
        self.assertIn(
            "does not go to a@b.c. [forwarding:lab] The folder of lab stays switched off.",
            self.text,
        )
        self.assertIn("only from members", self.text)
        restored, _ = self.carry(GROUP_ROW, "NAME", saved, Group(), reopened={"forwarding"})
        self.assertEqual(restored, replace(saved, has_folder=False))


class ShareTests(CarryCase):
    def share(self, saved, present, grantee="bob", **options):
        key = f"notes/0123456789/{grantee}"
        return self.carry(GRANT_ROWS, "to/FEATURE/ITEM/GRANTEE", saved, present, key=key, **options)

    def test_limits_and_makers_stay(self):
        saved = Grant(0, True, maker="ada", earlier_makers=("eve",))
        present = Grant(
            0, False, maker="bob", earlier_makers=("", "ada"), terms=Terms(5, ("copy",))
        )
        expected = replace(present, maker="ada", earlier_makers=("eve", "bob"))
        self.assertKeepsClosed(self.share, saved, present, expected, "share")

    def test_share_returns_only_with_a_deleted_owner_or_grantee(self):
        for name, tag in ("lab", ""), ("reused", "2"), ("gone", None):
            self.do(GROUP_ROW.open(self.saved).put(GROUPS[name], Group()))
            if tag is not None:
                self.do(GROUP_ROW.open(self.present).put(GROUPS[name], Group(tag=tag)))
        names = "bob", "eve", "gone", "@lab", "@reused", "@gone", "@unknown"
        self.assertEqual(
            [x for x in names if self.share(Grant(0), None, x)[0]], ["eve", "@reused", "@gone"]
        )
        self.assertEqual(self.share(Grant(0), None, owner="eve"), (Grant(0), ""))

    def test_share_is_named_as_well_as_possible(self):
        async def name_item(*_):
            return "Plan"

        self.share(Grant(0), None)
        self.assertEqual(
            self.text,
            "The share “notes 0123456789” of ada with bob stays ended. [share:ada/01234567]",
        )
        self.share(Grant(0, terms=Terms(label="Room")), None)
        self.assertIn("“Room”", self.text)
        self.namers["notes"] = name_item
        self.share(Grant(0, terms=Terms(label="Room")), None)
        self.assertIn("“Plan”", self.text)


class NameTests(CarryCase):
    def alias(self, saved, present, **options):
        return self.carry(ALIAS_ROW, "LOCAL\0DOMAIN", saved, present, key="info\0", **options)

    def usernames(self, saved, present):
        return self.carry(SETTINGS_ROW, "renamed-users", saved, present)

    def test_alias_leads_to_those_in_both_and_to_deleted_users(self):
        self.assertKeepsClosed(self.alias, (*BOTH, "eve"), ("ada", "nia"), ("ada", "eve"), "alias")
        self.assertEqual(self.text, "Mail to info does not go to bob. [alias:info]")
        self.assertKeepsClosed(self.alias, BOTH, None, None, "alias")

    def test_alias_does_not_take_the_mail_of_a_renamed_user(self):
        for key, expected in ("ada", ADA), ("nia", ("ada", "eve")):
            self.do(
                SETTINGS_ROW.open(self.present).put(
                    RENAMED_USERS, {key: AccountNames("info", ("info",))}
                )
            )
            self.assertEqual(self.alias(("ada", "eve"), ADA)[0], expected)

    def test_names_stay_only_with_the_accounts_of_the_backup(self):
        present = {key: AccountNames(f"{key}2", (f"{key}2",)) for key in ("nia", "eve", "ada")}
        self.assertEqual(self.usernames(None, present), ({"ada": present["ada"]}, ""))
        for created, expected in (1, {"eve": present["eve"]}), (2, None):
            deletion = Deletion(AuditEntry(0, "", "", ""), "eve", account_created=created)
            self.do(DELETION_ROW.open(self.present).put(DELETIONS["eve"], deletion))
            self.assertEqual(self.usernames(None, {"eve": present["eve"]}), (expected, ""))

    def test_name_returns_to_its_owner_in_the_backup(self):
        saved = {"bob": AccountNames("rob", ("rob",)), "ada": AccountNames("a", ("a",))}
        restored, kinds = self.usernames(
            saved, {"ada": AccountNames("rob", ("a", "b", "eve", "rob"))}
        )
        self.assertEqual(restored, {**saved, "ada": AccountNames("ada", ("a", "b"))})
        self.assertEqual(kinds, "username username")
        self.assertEqual(
            self.usernames(None, {"ada": AccountNames("eve", ("eve",))}), (None, "username")
        )
        self.assertEqual(self.usernames(saved, None), (saved, ""))


class SettingTests(CarryCase):
    def rule(self, pattern):
        return partial(self.carry, SETTINGS_ROW, pattern)

    def test_invitation(self):
        invitation = partial(self.carry, INVITATION_ROW, "HASH")
        saved = SimpleNamespace(creator="ada", note="")
        self.assertEqual(invitation(saved, saved), (saved, ""))
        self.assertKeepsClosed(invitation, saved, None, None, "invitation")

    def test_sign_up(self):
        is_open, closed = (replace(DEFAULT_SETTINGS, sign_up=x) for x in ("open", "closed"))
        self.assertKeepsClosed(self.rule("settings"), None, closed, closed, "setting")
        self.assertKeepsClosed(self.rule("settings"), is_open, None, DEFAULT_SETTINGS, "setting")
        self.assertEqual(self.rule("settings")(None, is_open), (None, ""))

    def test_guests(self):
        for present, expected in (None, "off"), ("administrators", "administrators"):
            self.assertKeepsClosed(self.rule("guests"), "users", present, expected, "setting")

    def test_features(self):
        parts = self.rule("parts")
        self.assertKeepsClosed(parts, None, {"a": True, "b": False}, {"b": False}, "setting")
        self.assertKeepsClosed(parts, {"a": True}, None, None, "setting")
        saved = {"a": False, "b": False, "c": True}
        self.assertEqual(parts(saved, {"b": False, "c": True}), (saved, ""))
