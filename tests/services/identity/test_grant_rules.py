"""The rules of grants: expiry, pauses, makers, audiences, and what watchers get to know."""

from __future__ import annotations

import contextlib
import math
from functools import partial

from msgspec.structs import replace

from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import CachedReads, RowKind
from penncloud.services.base.rights import Edit, Manage, NotAllowed, Read, Right, check_right
from penncloud.services.identity import grants
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.audiences import AUDIENCE, AudienceSource
from penncloud.services.identity.grants import (
    GRANT_CELLS,
    MAX_GRANTS,
    Access,
    CannotGrant,
    Grant,
    Grants,
    Terms,
    has_lost_right,
    link_maker,
    may_purge,
    member_right,
)
from penncloud.services.identity.group_changes import AccessStamp
from penncloud.services.identity.rows import USER_ROWS, Group
from penncloud.store.table import Conflict
from tests.harness.guests import add_guest
from tests.harness.memory_table import READS, SCANS, WRITES
from tests.services.identity.identity_case import START_S, IdentityCase

NONE, READ, EDIT, MANAGE = Right


class Rooms(AudienceSource):
    def __init__(self):
        self.people = {}

    async def includes(self, key, user):
        return user in self.people.get(key, ())

    async def members(self, key):
        return self.people[key]

    async def stamp(self, key):
        return AccessStamp(" ".join(self.people[key]))


class Memos(Feature):
    name = "memos"

    def __init__(self, table):
        super().__init__(table)
        self.rooms = Rooms()

    def offers(self):
        return [object(), self.rooms]


class Boards(Feature):
    """Has its grants in its own rows, and can be switched off for a group."""

    name = "boards"
    grant_rows = RowKind("boards/{owner}", "The boards of an owner.", includes=[GRANT_CELLS])
    rows = (grant_rows,)
    group_switch = "has_folder"

    def offers(self):
        return [Rooms()]


class GrantsCase(IdentityCase):
    """bob and carl are in the group `lab`."""

    feature = "memos"

    def setUp(self):
        super().setUp()
        self.groups, memos = self.cloud.groups, Memos(self.table)
        self.rooms, features = memos.rooms.people, [Boards(self.table), memos]
        reads = CachedReads(self.table, self.environment.now)
        self.grants = Grants(
            self.table, self.environment, self.accounts, self.groups, features, reads
        )
        self.do(self.groups.create("lab", members=["bob", "carl"]))

    def call(self, method, *arguments, **options):
        return self.do(getattr(self.grants, method)(self.feature, *arguments, **options))

    def give(self, grantee, item="a", owner="ann", can_edit=False, **options):
        return self.call("give", owner, item, grantee, can_edit=can_edit, **options)

    def give_to_room(self, *people, item="a", key="r:1"):
        self.rooms[key] = people
        self.call("give_to_audience", "ann", item, f"memos:{key}", "Room")

    def grant(self, item="a", owner="ann"):
        found = self.call("given", owner, item)
        self.assertEqual(len(found), 1)
        return found[0]

    def right(self, user, item="a", owner="ann"):
        """Return a right, on which the check of one item and that of many have to agree."""
        many = self.call("accesses", {owner: [item]}, user)
        right = self.call("right", owner, item, user)
        self.assertEqual({key: each.right for key, each in many.items()}, {(owner, item): right})
        return right

    def received(self, name, **options):
        return [(each.owner, each.item) for each in self.call("received", name, **options)]

    def cells(self):
        rows = self.table.rows()
        return [x for row in rows if row.startswith((b"grants/", b"boards/")) for x in rows[row]]


class RightTests(GrantsCase):
    def test_each_right_includes_the_lower_ones(self):
        def passes(right, level):
            with contextlib.suppress(NotAllowed):
                check_right(right, level, "No.")
                return True

        for level, expected in (
            (Read, [READ, EDIT, MANAGE]),
            (Edit, [EDIT, MANAGE]),
            (Manage, [MANAGE]),
        ):
            self.assertEqual([each for each in Right if passes(each, level)], expected)

    def test_managers_purge_or_else_all_editors(self):
        group = Group(("ann", "bob", "carl"), readers=("carl",))
        for each, expected in (
            (group, ["ann", "bob"]),
            (replace(group, managers=("ann", "carl")), ["ann"]),
            (replace(group, managers=("carl",)), ["ann", "bob"]),
            (None, []),
        ):
            self.assertEqual([x for x in (*group.members, "dora") if may_purge(each, x)], expected)

    def test_an_action_needs_a_sufficient_grant_that_does_not_deny_it(self):
        limited = Grant(0, can_edit=True, terms=Terms(denied=("copy",)))
        for access, action, needed, expected in (
            (Access(EDIT), "copy", EDIT, True),
            (Access(READ), "copy", EDIT, False),
            (Access(NONE, (limited,)), "print", EDIT, True),
            (Access(NONE, (limited,)), "copy", READ, False),
            (Access(NONE, (limited, Grant(0))), "copy", READ, True),
            (Access(NONE, (limited, Grant(0))), "copy", EDIT, False),
        ):
            self.assertEqual(access.allows(action, needed), expected, (access, action, needed))

    def test_next_expiry(self):
        given = tuple(Grant(0, terms=Terms(expires=each)) for each in (None, 7, 5))
        self.assertEqual(Access(NONE, given).next_expiry, 5)
        self.assertEqual(Access(NONE, given[:1]).next_expiry, math.inf)

    def test_owners_manage_and_strangers_have_nothing(self):
        self.give("lab")
        self.assertEqual([self.right(x) for x in ("ann", "bob", "dora")], [MANAGE, READ, NONE])
        self.assertEqual(self.call("granted", "ann", "a", "bob"), READ)

    def test_grant_ends_at_its_expiry_even_in_a_cache(self):
        self.give("bob", terms=Terms(expires=self.now + 60))
        right = self.cached(partial(self.grants.right, "memos", "ann", "a", "bob"))
        self.now += 59
        self.assertEqual((right(), self.right("bob")), (READ, READ))
        self.now += 1
        self.assertEqual((right(), self.right("bob")), (NONE, NONE))

    def test_expired_grant_does_not_defeat_a_cache(self):
        self.give("bob", terms=Terms(expires=self.now))
        right = self.cached(partial(self.grants.right, "memos", "ann", "a", "bob"))
        requests = self.table.record(READS)
        self.assertEqual((right(), [each.kind for each in requests]), (NONE, ["stamps"]))

    def test_grants_of_a_disabled_owner_give_nothing(self):
        self.give("bob")
        self.do(self.accounts.set_enabled("ann", False))
        self.assertEqual(self.right("bob"), NONE)

    def test_cells_that_a_check_reads(self):
        columns, _ = self.grants.cells_of_right("memos", "a", "bob")
        self.assertEqual([each.name for each in columns], [b"to/memos/a/bob"])

    def test_groups_count_only_where_they_can_give_more(self):
        self.give("lab")
        for terms, expected in (Terms(), ["bob"]), (Terms(denied=("copy",)), ["bob", "lab"]):
            self.give("bob", terms=terms)
            access = self.call("access", "ann", "a", "bob")
            self.assertEqual([each.grantee for each in access.grants], expected)
        self.give("bob", can_edit=True)
        scans = self.table.record(SCANS)
        self.assertEqual((self.call("right", "ann", "a", "bob"), scans), (EDIT, []))

    def test_group_with_the_feature_switched_off_gives_nothing(self):
        self.feature = "boards"
        self.give("dora", owner="lab")
        self.assertEqual(self.right("dora", owner="nobody"), NONE)
        for is_on, expected in (False, [NONE, NONE]), (True, [EDIT, READ]):
            group = self.do(self.groups.update("lab", has_folder=is_on))
            self.assertEqual([self.right(x, owner="lab") for x in ("bob", "dora")], expected)
            self.assertEqual(self.call("owning_group", "lab"), group if is_on else None)

    def test_user_hides_a_group_of_the_same_name(self):
        self.do(self.table.put(b"groups", b"ann", b'{"members": ["bob"]}'))
        self.assertEqual((self.call("owning_group", "ann"), self.right("bob")), (None, NONE))

    def test_item_is_not_confused_with_one_below_it(self):
        self.give("bob", "a/b")
        self.assertEqual(self.call("given", "ann", "a"), [])
        self.assertEqual([self.call("has_grants", "ann", x) for x in ("a/b", "b")], [True, False])

    def test_lists_of_any_length_and_full_pages_give_the_same_grants(self):
        self.do(self.groups.create("club", members=["dora"]))
        self.give("club")
        self.give("lab", can_edit=True)
        self.give("dora", "b", can_edit=True)
        self.give("bob", "c")
        # Their cells are among those of "a" to groups, and those of "b".
        self.give("lab", "a/@")
        self.give("bob", "b/below", can_edit=True)
        given = [each for item in "ab" for each in self.call("given", "ann", item)]
        self.assertEqual([each.grantee for each in given], ["club", "lab", "dora"])
        for page_cells, length in ((1000, 0), (1000, 40), (2, 0)):
            self.patch(grants, "MAX_SCAN_CELLS", page_cells)
            items = ["a", "b", *map(str, range(length))]
            found = self.call("accesses", {"ann": items}, "bob")
            rights = {item: each.right for (_, item), each in found.items() if each.right}
            self.assertEqual(rights, {"a": EDIT})
            self.assertEqual(self.call("given_for", "ann", items), given)

    def test_membership_alone_gives_a_guest_nothing(self):
        guest = self.do(add_guest(self.cloud))
        group = Group(name="lab", members=("bob", guest))
        self.assertEqual([member_right(group, each) for each in group.members], [EDIT, NONE])

    def test_checks_of_one_item_read_no_grants_of_others(self):
        self.do(self.table.put(b"grants/ann", b"to/memos/b/bob", b"fails if it is read"))
        self.assertEqual(self.call("given", "ann", "a"), [])
        self.assertEqual(self.call("stamp", "ann", "a"), self.call("stamp", "ann", "c"))

    def test_many_items_need_no_read_of_a_group_that_decides_nothing(self):
        self.give("bob")
        self.give_to_room("ann", "bob", item="b")
        requests = self.table.record(READS)
        self.assertEqual((self.call("accesses", {}, "bob"), requests), ({}, []))
        self.call("accesses", {"ann": ["a", "b"]}, "bob")
        self.assertNotIn(b"groups", [each.row for each in requests])

    def test_stale_index_of_members_gives_nothing(self):
        self.give("lab")
        self.do(self.table.put(b"groups", b"lab", b'{"members": ["carl"]}'))
        self.assertEqual(self.right("bob"), NONE)


class MakerTests(GrantsCase):
    def reuse_name(self, name):
        self.do(USER_ROWS.open(self.table, name).put(ACCOUNT, replace(self.account(name), tag="2")))

    def test_makers_get_nothing_from_their_grant_after_leaving(self):
        self.do(self.groups.create("club", members=["bob", "carl", "dora"]))
        for maker in ("bob", "carl", "carl"):
            self.give("club", owner="lab", maker=maker)
        grant = self.grant(owner="lab")
        self.assertEqual((grant.maker, grant.earlier_makers), ("carl", ("bob",)))
        self.do(self.groups.set_members("lab", []))
        rights = [self.right(each, owner="lab") for each in ("bob", "carl", "dora")]
        self.assertEqual(rights, [NONE, NONE, READ])

    def test_later_owner_of_a_name_is_no_maker(self):
        self.give("dora", owner="lab", maker="dora")
        self.assertEqual(self.right("dora", owner="lab"), NONE)
        self.reuse_name("dora")
        self.assertEqual(self.right("dora", owner="lab"), READ)

    def test_other_users_are_ruled_out_without_a_read(self):
        self.give("dora", owner="lab", maker="bob")
        grant, self.table.unavailable = self.grant(owner="lab"), True
        self.assertFalse(self.do(self.grants.is_made_by(grant, "dora")))

    def test_replaced_grant_ends_and_passes_on_its_makers(self):
        self.give("dora", "a", "lab", maker="bob")
        self.give("dora", "b", "lab", maker="carl", replaces="a")
        self.assertEqual(self.grant("", "lab").makers, {"bob", "carl"})

    def test_link_ends_with_the_right_of_its_maker(self):
        def has_lost(name, made_s=START_S):
            return self.do(has_lost_right(self.table, group, name, made_s, self.now))

        group = Group(("ann", "bob", "carl", "gone"), readers=("carl",))
        self.do(self.accounts.set_enabled("ann", False))
        self.assertEqual([x for x in (*group.members, "dora") if not has_lost(x)], ["bob"])
        self.assertTrue(has_lost("bob", START_S - 1))
        self.reuse_name("bob")
        self.assertTrue(has_lost("bob"))

    def test_link_is_never_older_than_its_maker(self):
        for name, now, expected in ("bob", 5, START_S), ("bob", 2e6, 2e6), ("lab", 5, 5):
            self.assertEqual(self.do(link_maker(self.table, name, now)), (name, expected))

    def test_new_owner_keeps_only_former_members_as_makers(self):
        self.feature = "boards"
        for maker in ("", "lab", "bob", "carl"):
            self.give("ann", "a", "lab", maker=maker)
        self.give("dora", "a", "lab")
        self.give("carl", "a", "lab", maker="carl")
        self.give("ann", "0", "lab")
        self.do(self.groups.remove("lab", "carl"))
        version = self.table.version
        self.call("hand_over", "lab", "dora", {"a": "b"})
        copy = self.grant("", "dora")
        self.assertEqual((copy.item, copy.grantee, copy.maker), ("b", "ann", "dora"))
        self.assertEqual(copy.earlier_makers, ("carl",))
        self.assertGreater(copy.since, version)


class ChangeTests(GrantsCase):
    feature = "boards"

    def test_only_a_lifted_limit_widens_a_grant(self):
        def give(**terms):
            self.now += 1
            self.assertFalse(self.give("bob", terms=Terms(**terms)))
            return self.grant().created - START_S, self.grant().opened - START_S

        self.give("bob", terms=Terms(expires=3e6, denied=("copy",)))
        since = self.grant().since
        self.assertEqual(give(expires=2e6, denied=("copy", "print")), (0, 0))
        self.assertEqual(give(expires=2e6, denied=("copy",)), (0, 2))
        self.assertEqual(give(expires=2e6, denied=("copy",), note="Hi"), (0, 2))
        self.assertEqual(give(denied=("copy",)), (0, 4))
        self.assertEqual(give(expires=2e6, denied=("copy",)), (0, 4))
        self.assertEqual(give(expires=2e6, denied=("copy",)), (6, 6))
        self.now += 1
        self.give("bob", can_edit=True)
        self.assertEqual((self.grant().created, self.grant().since), (self.now, since))

    def test_expired_grant_is_given_anew(self):
        self.give("bob", terms=Terms(expires=self.now))
        since = self.grant().since
        self.assertTrue(self.give("bob"))
        self.assertGreater(self.grant().since, since)

    def test_start_of_a_grant_outlasts_a_new_version_of_its_cell(self):
        self.give("bob")
        since, column = self.grant().since, b"grant/a/bob"
        value = self.do(self.table.get(b"boards/ann", column)).value
        self.do(self.table.put(b"boards/ann", column, value))
        self.assertEqual(self.grant().since, since)

    def test_grant_takes_one_write_once_its_start_is_known(self):
        for self.feature in ("memos", "boards"):
            self.give("bob")
            writes = self.table.record(WRITES)
            self.give("bob", can_edit=True)
            self.assertEqual(sum(each.row.endswith(b"/ann") for each in writes), 1)

    def test_cell_leaves_out_what_its_name_says(self):
        self.feature = "memos"
        self.give("lab", terms=Terms())
        cell = self.do(self.table.get(b"grants/ann", b"to/memos/a/@lab"))
        self.assertEqual(cell.value, b'{"created":1000000.0}')

    def test_pause_and_resumption(self):
        self.give("bob")
        grant = self.grant()
        self.assertFalse(self.call("resume", grant, "ann"))
        self.call("pause", grant)
        self.assertEqual(self.right("bob"), NONE)
        self.now, version = self.now + 5, self.table.version
        self.assertTrue(self.call("resume", grant, "ann"))
        self.assertEqual(self.right("bob"), READ)
        self.assertEqual(self.grant(), replace(grant, widened=self.now, since=version + 1))

    def test_revoked_grant_is_neither_paused_nor_resumed(self):
        self.give("bob")
        grant = self.grant()
        self.call("revoke", "ann", "a", "bob")
        self.call("pause", grant)
        self.assertEqual((self.call("resume", grant, "ann"), self.cells()), (False, []))

    def test_member_who_resumes_becomes_a_maker(self):
        self.give("dora", owner="lab", maker="bob")
        for user, expected in ("bob", ()), ("carl", ("carl",)):
            self.call("pause", self.grant(owner="lab"))
            self.call("resume", self.grant(owner="lab"), user)
            self.assertEqual(self.grant(owner="lab").earlier_makers, expected)

    def test_grant_that_is_put_back_starts_anew(self):
        self.give("bob")
        grant = self.grant()
        self.call("revoke", "ann", "a", "bob")
        self.now += 5
        self.call("put_back", grant)
        self.assertEqual(self.grant().opened, self.now)
        self.assertGreater(self.grant().since, grant.since)

    def test_limit_holds_for_every_new_grant(self):
        for item in range(MAX_GRANTS):
            self.do(self.table.put(b"boards/ann", b"grant/%d/bob" % item, b'{"created":1}'))
        self.refused(CannotGrant, self.grants.put_back("boards", self.grant("1")))
        self.refused(CannotGrant, self.grants.give_to_audience("boards", "ann", "a", "memos:r", ""))

    def test_conditions_notice_a_revocation(self):
        for grantee in ("bob", "lab"):
            self.give(grantee)
            conditions = self.call("if_unchanged", "ann", ["a"], grantee)
            self.give(grantee, "b", conditions=conditions)
            self.assertEqual(self.right("bob", "b"), READ)
            self.call("revoke", "ann", "a", grantee)
            self.call("revoke", "ann", "b", grantee)
            give = self.grants.give(
                "boards", "ann", "b", grantee, can_edit=True, conditions=conditions
            )
            self.refused(Conflict, give)

    def test_grant_that_is_revoked_at_once_stays_revoked(self):
        async def revoke(request, _):
            if request.row == b"boards/ann":
                hook.stop()
                await self.grants.revoke("boards", "ann", "a", "bob")

        hook = self.table.after(WRITES, revoke)
        self.give("bob")
        self.assertEqual(self.cells(), [])

    def test_grant_to_all_items_passes_on_no_makers(self):
        self.give("dora", "", "lab", maker="bob")
        self.give("dora", "a", "lab", maker="carl")
        self.assertEqual(self.grant("a", "lab").makers, {"carl"})

    def test_revoking_for_an_impossible_name_changes_nothing(self):
        self.give("lab")
        self.call("revoke", "ann", "a", "@lab")
        self.assertEqual(self.right("bob"), READ)

    def test_only_an_expired_grant_is_deleted(self):
        self.give("bob", terms=Terms(expires=self.now + 1))
        grant = self.grant()
        self.call("delete_if_expired", grant)
        self.assertEqual(self.right("bob"), READ)
        self.now += 1
        for _ in range(2):
            self.call("delete_if_expired", grant)
            self.assertEqual(self.cells(), [])

    def test_grant_that_is_renewed_during_its_deletion_stays_listed(self):
        self.give("bob", terms=Terms(expires=self.now))
        self.before_next_write(
            self.grants.give("boards", "ann", "a", "bob", can_edit=True), b"grants/bob"
        )
        self.call("delete_if_expired", self.grant())
        self.assertEqual(self.received("bob"), [("ann", "a")])

    def test_user_gets_the_grants_of_a_guest_but_keeps_the_own_ones(self):
        guest = self.do(add_guest(self.cloud))
        for item, owner in ("a", "ann"), ("b", "ann"), ("c", "dora"):
            self.give(guest, item, owner)
        self.give("dora", "b", can_edit=True)
        self.do(self.groups.add("lab", guest))
        self.give("lab", "d")
        copied = self.call("copy_received", guest, "dora")
        self.assertEqual([each.item for each in copied], ["a", "b"])
        self.assertEqual([self.right("dora", each) for each in "ab"], [READ, EDIT])

    def test_deleted_owner_leaves_nothing(self):
        self.give("bob")
        self.give("ann", owner="dora")
        self.do(self.table.put(b"grants/ann", b"from/removed-feature/bob/a", b""))
        self.do(self.grants.delete("ann"))
        self.assertEqual(self.cells(), [])

    def test_lists_of_received_grants(self):
        self.give("bob", "a")
        self.give("lab", "b", "dora")
        self.do(self.grants.add_to_index("boards", Grant(0, owner="ann", item="c", grantee="bob")))
        self.assertEqual(self.received("bob"), [("ann", "a"), ("dora", "b")])
        self.assertEqual(self.received("lab", is_group=True), [("dora", "b")])
        self.assertEqual(self.received("bob", is_group=True), [])
        rows, groups = self.call("sources_of_received", "bob")
        self.assertEqual(rows, {b"boards/ann", b"boards/dora", b"grants/bob", b"grants/lab"})
        self.assertEqual(groups, {"ann", "bob", "dora", "lab"})


class AudienceTests(GrantsCase):
    def test_members_edit_while_the_owner_is_one_of_them(self):
        self.give_to_room("ann", "bob")
        self.assertEqual((self.right("bob"), self.right("carl")), (EDIT, NONE))
        self.assertEqual(self.cells(), [b"to/memos/a/@_audience"])
        self.rooms["r:1"] = ["bob"]
        self.assertEqual(self.right("bob"), NONE)

    def test_revocation(self):
        self.give_to_room("ann", "bob")
        self.call("revoke", "ann", "a", AUDIENCE)
        self.assertEqual(self.right("bob"), NONE)

    def test_only_the_same_item_and_audience_keep_the_start(self):
        self.feature, starts = "boards", []
        for item, key in ("a", "r:1"), ("a", "r:1"), ("b", "r:1"), ("a", "r:2"):
            version = self.table.version
            self.give_to_room("ann", item=item, key=key)
            starts.append(self.grant(item).since > version)
        self.assertEqual(starts, [True, False, True, True])

    def test_rename_changes_only_a_grant_to_the_old_audience(self):
        self.give_to_room("ann")
        for item, old, expected in ("b", "r:1", "r:1"), ("a", "r:2", "r:1"), ("a", "r:1", "new"):
            self.call("rename_audience", "ann", item, f"memos:{old}", "memos:new")
            self.assertEqual(self.grant("").audience, f"memos:{expected}")

    def test_watchers_are_woken_only_for_an_item_with_an_audience(self):
        self.give_to_room("ann")
        grant, writes = self.grant(), self.table.record(WRITES)
        self.call("wake_watchers", "ann", "b")
        self.assertEqual(writes, [])
        self.call("wake_watchers", "ann", "a")
        self.assertEqual([each.row for each in writes], [self.grants.watched_row("memos", "ann")])
        self.assertEqual(self.grant(), grant)

    def test_defaults_of_a_source(self):
        self.rooms["r:1"], audiences = ["ann"], self.grants.audiences
        self.assertEqual(self.do(audiences.members("memos:r:1")), ["ann"])
        self.assertFalse(self.do(audiences.shows_members("memos:r:1", "ann")))
        self.assertFalse(self.do(audiences.is_archived("memos:r:1")))
        self.assertTrue(self.do(audiences.shows_poll("memos:r:1", "poll")))


class StampTests(GrantsCase):
    def test_stamp_changes_with_any_access(self):
        stamps = []

        def has_changed():
            stamps.append(self.call("stamp", "ann", "a"))
            return stamps[-1] not in stamps[-2:-1]

        has_changed()
        self.give("dora", "b")
        self.assertFalse(has_changed())
        self.give("dora", terms=Terms(expires=self.now + 1))
        self.give("lab")
        self.give_to_room("ann", "bob")
        self.assertTrue(has_changed())
        self.assertEqual([each.name for each in stamps[-1].groups], ["lab"])
        self.now += 1
        self.assertTrue(has_changed())
        self.rooms["r:1"] = ["ann"]
        self.assertTrue(has_changed())
        self.do(self.accounts.set_enabled("ann", False))
        self.assertTrue(has_changed())

    def test_stamp_of_all_items_of_a_group(self):
        before = self.call("stamp", "lab", "")
        self.assertEqual([each.name for each in before.groups], ["lab"])
        self.give("dora", owner="lab")
        self.assertNotEqual(self.call("stamp", "lab", ""), before)
