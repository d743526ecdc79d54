"""The rules of groups: names, roles that end or return, locks, and what the features are told."""

from __future__ import annotations

from msgspec.structs import replace
from twisted.internet.defer import Deferred

from penncloud.services.base.declarations import Feature
from penncloud.services.base.edits import Base, members_of
from penncloud.services.identity import groups as groups_module
from penncloud.services.identity.accounts import ACCOUNT, BadName, NameTaken, NoSuchAccount
from penncloud.services.identity.groups import (
    MAX_DESCRIPTION,
    MAX_OUTSIDE_MEMBERS,
    BadGroup,
    GroupFull,
    Groups,
    NoSuchGroup,
    find_group,
    find_owner,
    group_members,
    is_same_owner,
)
from penncloud.services.identity.guests.members import with_guest_addresses
from penncloud.services.identity.rows import DELETION_ROW, GUEST, TAGS, USER_ROWS
from penncloud.store.table import Unavailable
from penncloud.store.wire.limits import MAX_GET_RANGES, MAX_SCAN_CELLS
from tests.harness.costs import count_reads
from tests.harness.guests import ADDRESS, add_guest
from tests.harness.memory_table import READS, WRITES, MemoryTable
from tests.services.identity.identity_case import IdentityCase


class Listener(Feature):
    name = "listener"

    def __init__(self, table):
        super().__init__(table)
        self.told, self.is_away = [], False

    async def membership_changed(self, group, user, *, is_member):
        if self.is_away:
            raise Unavailable("away")
        self.told.append(f"+{user}" if is_member else f"-{user}")

    async def group_changed(self, group):
        self.told.append(group)

    async def members_changed(self, group, users):
        self.told.append(list(users))


class GroupCase(IdentityCase):
    """ann manages `lab`, in which bob edits and carl reads."""

    def setUp(self):
        super().setUp()
        self.listener = Listener(self.table)
        self.groups = Groups(
            self.table, self.accounts, self.cloud.jobs, [self.listener], self.cloud.environment.now
        )
        self.do(self.groups.create("lab", members=["ann", "bob", "carl"]))
        self.lab = self.update(managers=["ann"], readers=["carl"])

    def update(self, **changes):
        return self.do(self.groups.update("lab", **changes))

    def stored(self):
        return self.do(find_group(self.table, "lab"))


class NameTests(GroupCase):
    def test_refusals_give_their_reason(self):
        self.do(self.cloud.mail.aliases.put("info", ["ann"]))
        for name, error, reason in (
            ("a@example.org", BadName, "not an address in a domain"),
            ("A", BadName, "lowercase"),
            ("ann", NameTaken, "already a user"),
            ("info", NameTaken, "already an alias"),
            ("lab", NameTaken, "already a group"),
        ):
            self.assertIn(reason, str(self.refused(error, self.groups.create(name))))

    def test_members_need_accounts(self):
        self.refused(NoSuchAccount, self.groups.create("club", members=["nobody"]))
        self.refused(NoSuchAccount, self.groups.add("lab", "nobody"))
        self.refused(NoSuchAccount, self.groups.set_members("lab", ["nobody"]))
        self.refused(NoSuchAccount, self.groups.update("lab", members=["nobody"]))
        error = self.refused(NoSuchAccount, self.groups.add("lab", "a@example.org"))
        self.assertIn("not an address in a domain", str(error))

    def test_member_whose_account_is_gone_does_not_block_a_change(self):
        self.do(self.accounts.delete("bob"))
        self.assertTrue(self.update(has_folder=True).has_folder)

    def test_locked_group_is_reported_as_deleted(self):
        self.do(self.cloud.deletions.start_group("lab", actor="ann"))
        self.assertIn("already a group", str(self.refused(NameTaken, self.groups.create("lab"))))
        self.do(self.groups.lock("lab"))
        self.assertIn("was in use before", str(self.refused(NameTaken, self.groups.create("lab"))))

    def test_outside_members_up_to_the_limit(self):
        addresses = [f"{number}@example.org" for number in range(MAX_OUTSIDE_MEMBERS)]
        self.assertCountEqual(self.update(outside=addresses).outside, addresses)

    def test_roles_need_members(self):
        error = self.refused(BadGroup, self.groups.update("lab", readers=["x"], managers=["dora"]))
        self.assertEqual(str(error), "dora is not a member of lab.")

    def test_description_is_trimmed_and_limited(self):
        longest = "x" * MAX_DESCRIPTION
        self.assertEqual(self.update(description=f" {longest} ").description, longest)
        self.refused(BadGroup, self.groups.update("lab", description=longest + "x"))

    def test_longer_description_that_is_stored_does_not_block_other_changes(self):
        self.do(self.table.put(b"groups", b"lab", b'{"description": "%s"}' % (b"x" * 2000)))
        self.assertTrue(self.update(has_folder=True).has_folder)

    def test_impossible_name_needs_no_read(self):
        self.table.unavailable = True
        self.assertEqual(self.do(group_members(self.table, "L/ab")), ())
        self.refused(NoSuchGroup, self.groups.get("L/ab"))

    def test_later_owner_of_a_name_is_another_one(self):
        saved = MemoryTable(rows={row: cells.copy() for row, cells in self.table.rows().items()})
        self.do(self.groups.delete("lab"))
        self.assertFalse(self.do(is_same_owner(self.table, saved, "lab")))
        self.do(DELETION_ROW.open(self.table).put(TAGS["lab"], "2"))
        self.do(self.groups.create("lab"))
        self.do(self.groups.create("club"))
        self.do(
            USER_ROWS.open(self.table, "bob").put(ACCOUNT, replace(self.account("bob"), created=5))
        )
        names = "ann", "bob", "lab", "club"
        self.assertEqual(
            [x for x in names if self.do(is_same_owner(self.table, saved, x))], ["ann"]
        )
        self.assertTrue(self.do(is_same_owner(saved, saved, "lab")))
        self.assertEqual(self.do(find_owner(saved, "lab")), self.lab)

    def test_user_and_group_of_one_name_are_different_owners(self):
        saved = MemoryTable()
        self.do(USER_ROWS.open(saved, "lab").put(ACCOUNT, replace(self.account("bob"), tag="2")))
        for tables in (self.table, saved), (saved, self.table):
            self.assertFalse(self.do(is_same_owner(*tables, "lab")))

    def test_lists_leave_out_locked_groups(self):
        for name in "abcd":
            self.do(self.groups.create(name))
        self.do(self.groups.lock("b"))
        for groups, expected in (
            (self.groups.all(), ["a", "c", "d", "lab"]),
            (self.groups.following("", 3), ["a", "c", "d"]),
            (self.groups.following("c", 3), ["d", "lab"]),
        ):
            self.assertEqual([each.name for each in self.do(groups)], expected)


class RoleTests(GroupCase):
    def test_reader_returns_as_an_editor_only_if_administrators_do_both_steps(self):
        for removal, addition in (True, True), (True, False), (False, True), (False, False):
            self.do(self.groups.remove("lab", "carl", is_delegated=removal))
            group = self.do(self.groups.add("lab", "carl", is_delegated=addition))
            self.assertEqual(group.readers, ("carl",) if removal or addition else ())
            self.assertEqual((group.former_readers, group.absent_readers), ((), ()))

    def test_manager_whom_a_directory_has_removed_gets_the_role_back(self):
        self.do(self.groups.remove("lab", "ann", is_delegated=True))
        self.assertEqual(self.do(self.groups.restore_managers("lab", ["ann"])).managers, ())
        group = self.do(self.groups.add("lab", "ann", is_delegated=True))
        self.assertEqual((group.managers, group.former_managers), ((), ("ann",)))
        self.update(members=group.members)
        group = self.do(self.groups.restore_managers("lab", ["ann", "bob"]))
        self.assertEqual(replace(group, changes=()), replace(self.lab, changes=()))

    def test_removal_by_an_administrator_ends_that_claim(self):
        for remove in (
            lambda: self.do(self.groups.remove("lab", "ann")),
            lambda: (self.do(self.groups.add("lab", "ann")), self.update(members=["bob"])),
        ):
            self.update(members=["ann", "bob"], managers=["ann"])
            self.do(self.groups.remove("lab", "ann", is_delegated=True))
            remove()
            self.do(self.groups.add("lab", "ann"))
            self.assertEqual(self.do(self.groups.restore_managers("lab", ["ann"])).managers, ())

    def test_deleted_user_leaves_no_role_to_the_next_owner_of_the_name(self):
        self.update(managers=["ann", "bob"])
        self.do(self.groups.add("lab", "dora"))
        self.update(readers=["carl", "dora"])
        self.do(self.groups.remove("lab", "ann", "bob", "carl", "dora", is_delegated=True))
        for name in ("ann", "carl"):
            self.do(self.groups.forget(name))
        group = self.stored()
        self.assertEqual((group.former_readers, group.absent_readers), (("dora",), ("dora",)))
        self.assertEqual(
            (group.former_managers, group.absent_managers), (("(deleted)", "bob"), ("bob",))
        )

    def test_edits_keep_the_roles_and_groups_that_were_added_meanwhile(self):
        base = Base.of(members_of("readers", []))
        self.assertEqual(
            self.do(self.groups.update("lab", base, readers=["bob"])).readers, ("bob", "carl")
        )
        for name in ("club", "choir"):
            self.do(self.groups.create(name))
        self.do(self.groups.set_groups("bob", ["club"], Base.of(members_of("groups", []))))
        self.assertEqual(self.do(self.groups.of("bob")), ["club", "lab"])

    def test_groups_of_one_user_are_set_without_needless_writes(self):
        for name, members in ("club", []), ("choir", ["bob"]), ("band", []):
            self.do(self.groups.create(name, members=members))
        self.listener.told.clear()
        self.do(self.groups.set_groups("bob", ["club", "choir"]))
        self.assertEqual(self.do(self.groups.of("bob")), ["choir", "club"])
        self.assertEqual(self.listener.told, ["+bob", ["bob"], "-bob", ["bob"]])


class LockTests(GroupCase):
    def test_lock_ends_all_access_until_it_is_undone(self):
        for _ in range(2):
            self.do(self.groups.lock("lab"))
        self.assertEqual(self.stored().members, ())
        self.assertEqual(self.stored().before_lock.members, self.lab.members)
        self.assertEqual(
            (self.stored().before_lock.name, self.stored().before_lock.changes), ("", ())
        )
        self.refused(NoSuchGroup, self.groups.add("lab", "dora"))
        for _ in range(2):
            self.do(self.groups.unlock("lab"))
        self.assertEqual(self.stored(), replace(self.lab, changes=()))

    def test_deletion_of_a_larger_group_starts_with_as_many_reads(self):
        cloud, costs = self.cloud, []
        for name, members in ("pair", ["ann"]), ("trio", ["ann", "bob", "carl"]):
            self.do(cloud.groups.create(name, members=members))
            self.do(cloud.groups.update(name, has_folder=True))
            self.store_file(name)
            reads = count_reads(self.table, b"files/", b"grants/", b"memberships")
            self.do(cloud.deletions.start_group(name, actor="ann"))
            costs.append(reads["requests"])
        self.assertEqual(costs[0], costs[1])

    def test_job_removes_a_deleted_group_from_its_members(self):
        cloud = self.cloud
        for name, is_erased in ("kept", False), ("erased", True):
            self.do(cloud.groups.create(name, members=["ann"]))
            self.do(cloud.groups.update(name, has_folder=True, has_channel=True))
            self.store_file(name)
            self.do(cloud.deletions.start_group(name, actor="ann"))
            self.assertEqual(self.do(cloud.groups.of("ann")), ["lab"])
            self.assertEqual(self.do(cloud.files.home("ann").places.mounted()), [])
            if is_erased:
                self.do(cloud.deletions.erase(name, actor="ann"))
            self.do(cloud.deletions.complete(name))
            self.assertEqual(self.do(cloud.groups.candidates("ann")), ["lab"])
            self.assertEqual(self.do(cloud.files.tree("ann").mounts()), {})
            self.assertFalse([x for x in self.table.rows()[b"chat-lists/ann"] if b"in/" in x])

    def store_file(self, group):
        home = self.cloud.files.home("ann")
        self.do(home.create_file(self.do(home.resolve([group])).id, "plan.txt", b"x"))

    def test_user_who_is_deleted_meanwhile_does_not_return(self):
        self.do(self.groups.lock("lab"))
        self.do(self.groups.forget("bob"))
        self.do(self.groups.unlock("lab"))
        self.assertEqual(self.stored().members, ("ann", "carl"))

    def test_nothing_is_written_without_a_reason(self):
        writes = self.table.record(WRITES)
        for method in (
            self.groups.lock,
            self.groups.unlock,
            self.groups.delete,
            self.groups.forget,
        ):
            self.do(method("dora"))
        self.assertEqual(writes, [])

    def test_group_that_is_deleted_while_a_user_is_forgotten_stays_deleted(self):
        self.before_next_write(self.groups.delete("lab"), b"groups")
        self.do(self.groups.forget("bob"))
        self.assertIsNone(self.stored())


class FollowTests(GroupCase):
    def told(self, change):
        self.listener.told = []
        self.do(change)
        return self.listener.told

    def test_features_are_told_of_each_change_once(self):
        self.assertEqual(
            self.told(self.groups.add("lab", "dora", "bob")), ["+dora", ["bob", "dora"]]
        )
        self.assertEqual(self.told(self.groups.remove("lab", "dora")), ["-dora", ["dora"]])
        self.assertEqual(self.told(self.groups.remove("lab", "dora")), [["dora"]])
        self.assertEqual(self.do(self.groups.candidates("dora")), [])
        self.assertEqual(
            self.told(self.groups.set_members("lab", ["ann", "bob"])), ["-carl", "lab"]
        )
        self.assertEqual(self.told(self.groups.delete("lab")), ["-ann", "-bob", "lab"])

    def test_new_member_takes_one_write_of_the_index(self):
        writes = self.table.record(WRITES)
        self.do(self.groups.add("lab", "dora"))
        self.assertEqual([each.row for each in writes].count(b"memberships"), 1)

    def test_member_who_returns_after_an_interrupted_removal_is_told_again(self):
        self.listener.is_away = True
        self.do(self.groups.remove("lab", "bob"))
        self.listener.is_away = False
        self.assertEqual(self.told(self.groups.add("lab", "bob")), ["+bob", ["bob"]])

    def test_groups_of_several_users_take_one_read_of_the_index(self):
        requests = self.table.record(READS)
        found = self.do(self.groups.of_each(["dora", "ann"]))
        self.assertEqual(found, {"ann": ["lab"], "dora": []})
        self.assertEqual([each.row for each in requests], [b"memberships", b"groups"])

    def test_user_with_more_groups_than_that_read_returns(self):
        names = [f"g{number:03}" for number in range(MAX_SCAN_CELLS // MAX_GET_RANGES + 1)]
        for name in names:
            self.do(self.groups.create(name, members=["dora"]))
        users = ["dora", *(f"u{number}" for number in range(MAX_GET_RANGES - 1))]
        self.assertEqual(self.do(self.groups.of_each(users))["dora"], names)

    def test_change_ends_only_when_the_features_have_been_told(self):
        answer = Deferred()
        self.table.before(WRITES, lambda request: answer if request.row == b"memberships" else None)
        change = Deferred.fromCoroutine(self.groups.add("lab", "dora"))
        self.assertNoResult(change)
        answer.callback(None)
        self.assertIn("dora", self.successResultOf(change).members)


class NewGroupTests(IdentityCase):
    def test_a_rename_during_the_creation_keeps_its_name(self):
        self.before_next_write(self.cloud.renaming.rename("ann", "bob", "lab"), b"groups")
        self.refused(NameTaken, self.cloud.groups.create("lab"))
        self.assertIsNone(self.do(find_group(self.table, "lab")))

    def test_only_a_later_owner_of_a_name_is_dated(self):
        self.do(DELETION_ROW.open(self.table).put(TAGS["lab"], "2"))
        created = [self.do(self.cloud.groups.create(each)).created for each in ("lab", "club")]
        self.assertEqual(created, [self.now, 0])

    def test_many_names_find_only_existing_groups(self):
        lab = self.do(self.cloud.groups.create("lab"))
        found = self.do(self.cloud.groups.find_all(["lab", *(f"gone{x}" for x in range(100))]))
        self.assertEqual([each.name for each in found], [lab.name])


class GuestTests(IdentityCase):
    def setUp(self):
        super().setUp()
        self.groups, self.guest = self.cloud.groups, self.do(add_guest(self.cloud))
        self.do(self.groups.create("lab", members=["bob"]))

    def roles(self, name):
        group = self.do(self.groups.get(name))
        return group.members, group.readers

    def test_only_an_administrator_adds_a_guest_and_never_as_a_manager(self):
        self.refused(NoSuchAccount, self.groups.add("lab", self.guest, is_delegated=True))
        self.do(self.groups.add("lab", self.guest))
        self.refused(BadGroup, self.groups.update("lab", managers=[self.guest]))

    def test_a_guest_who_is_being_removed_stays_but_joins_no_group(self):
        self.do(self.groups.add("lab", self.guest))
        row = USER_ROWS.open(self.table, self.guest)
        self.do(row.update(GUEST, lambda old: replace(old, is_leaving=True)))
        self.refused(NoSuchAccount, self.groups.create("club", members=[self.guest]))
        self.do(self.groups.set_members("lab", [self.guest, "carl"]))

    def test_mail_skips_only_the_guests_whose_access_has_ended(self):
        other = self.do(add_guest(self.cloud, "other@outside.example"))
        group = self.do(self.groups.add("lab", self.guest, other))
        for ended, address in ((other, ADDRESS), (self.guest, "other@outside.example")):
            row = USER_ROWS.open(self.table, ended)
            guest = self.do(row.get(GUEST))
            self.do(row.put(GUEST, replace(guest, is_leaving=True)))
            found = self.do(with_guest_addresses(self.table, group, self.now))
            self.assertEqual(found.outside, (address,))
            self.do(row.put(GUEST, guest))

    def test_the_limit_of_guests_can_be_reached(self):
        self.patch(groups_module, "MAX_GUESTS", 1)
        self.do(self.groups.add("lab", self.guest))
        other = self.do(add_guest(self.cloud, "other@outside.example"))
        self.refused(GroupFull, self.groups.add("lab", other))

    def test_a_successor_gets_the_present_memberships_and_keeps_the_own_roles(self):
        for name in ("edits", "reads", "both", "left", "locked"):
            self.do(self.groups.create(name, members=[self.guest]))
            self.do(self.groups.update(name, readers=[] if name == "edits" else [self.guest]))
        self.do(self.groups.add("both", "dora"))
        self.do(self.groups.remove("left", self.guest, is_delegated=True))
        self.do(self.groups.lock("locked"))
        self.do(self.groups.forget(self.guest, "dora"))
        self.assertEqual(self.do(self.groups.of("dora")), ["both", "edits", "reads"])
        self.refused(NoSuchGroup, self.groups.get("locked"))
        self.do(self.groups.unlock("locked"))
        editor, reader = (("dora",), ()), (("dora",), ("dora",))
        found = [self.roles(each) for each in ("edits", "reads", "both", "left", "locked")]
        self.assertEqual(found, [editor, reader, editor, ((), ()), reader])
