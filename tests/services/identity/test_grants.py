"""Owners and grants: the rights of users and groups in any feature."""

from __future__ import annotations

from penncloud.services.base.rights import Right
from penncloud.services.files.shares.links import NoSuchLink
from penncloud.services.files.shares.shares import CannotShare
from penncloud.services.files.tree.entries import ROOT, Item, NoSuchEntry, ReadOnly
from penncloud.services.files.writing.editing import Editor
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.grants import MAX_GRANTS, CannotGrant, Terms
from penncloud.services.identity.groups import FOLLOW_MEMBERS
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.message.summary import summarize
from tests.harness.jobs import run_due_jobs
from tests.services.identity.owners_case import OwnersCase


class GrantTests(OwnersCase):
    def give(self, grantee, item="a", owner="ann", can_edit=False):
        return self.run_now(self.grants.give("notes", owner, item, grantee, can_edit=can_edit))

    def right(self, user, item="a", owner="ann", feature="notes"):
        return self.run_now(self.grants.right(feature, owner, item, user))

    def received(self, name):
        grants = self.run_now(self.grants.received("notes", name, is_group=name == "lab"))
        return [(each.owner, each.item) for each in grants]

    def test_owner_needs_no_read(self):
        self.table.unavailable = True
        self.assertEqual(self.right("ann"), Right.MANAGE)

    def test_readers_of_a_group_only_read_what_it_owns(self):
        self.run_now(self.groups.update("lab", readers=["carl"]))
        for user, right in ("bob", Right.EDIT), ("carl", Right.READ), ("dora", Right.NONE):
            self.assertEqual(self.right(user, owner="lab"), right)
            rights = self.run_now(self.grants.accesses("notes", {"lab": ["a"]}, user))
            self.assertEqual({key: x.right for key, x in rights.items()}, {("lab", "a"): right})

    def test_grant_applies_to_one_user_item_and_feature(self):
        self.assertTrue(self.give("bob"))
        self.assertEqual(self.right("bob"), Right.READ)
        others = self.right("carl"), self.right("bob", "b"), self.right("bob", feature="mail")
        self.assertEqual(others, (Right.NONE,) * 3)
        self.assertFalse(self.give("bob", can_edit=True))
        self.assertEqual(self.right("bob"), Right.EDIT)
        self.run_now(self.grants.revoke("notes", "ann", "a", "bob"))
        self.assertEqual((self.right("bob"), self.cells_about("bob")), (Right.NONE, []))

    def test_grant_to_a_group_follows_its_members(self):
        self.give("lab")
        self.assertEqual((self.right("bob"), self.right("dora")), (Right.READ, Right.NONE))
        self.run_now(self.groups.set_members("lab", ["dora"]))
        self.assertEqual((self.right("bob"), self.right("dora")), (Right.NONE, Right.READ))
        self.assertEqual((self.received("bob"), self.received("dora")), ([], [("ann", "a")]))

    def test_membership_that_an_older_server_ends(self):
        self.give("lab")
        self.run_now(self.table.put(b"groups", b"lab", b'{"members": ["carl"]}'))
        self.assertEqual((self.right("bob"), self.received("bob")), (Right.NONE, []))

    def test_groups_of_a_user_are_found_without_reading_others(self):
        self.run_now(self.groups.create("choir", members=["bob"]))
        self.run_now(self.table.put(b"groups", b"other", b"fails if it is read"))
        self.assertEqual(self.run_now(self.groups.of("bob")), ["choir", "lab"])
        self.run_now(self.groups.remove("lab", "bob"))
        self.assertEqual(self.run_now(self.groups.of("bob")), ["choir"])

    def test_access_has_the_grant_to_a_group_that_outlasts_the_own_one(self):
        terms = Terms(expires=self.world.environment.now() + 60)
        self.run_now(self.grants.give("notes", "ann", "a", "bob", can_edit=True, terms=terms))
        self.give("lab")
        access = self.run_now(self.grants.access("notes", "ann", "a", "bob"))
        self.assertEqual([each.grantee for each in access.grants], ["bob", "lab"])

    def test_best_right_counts(self):
        for item, user_edits in (("a", True), ("b", False)):
            self.give("bob", item, can_edit=user_edits)
            self.give("lab", item, can_edit=not user_edits)
            self.assertEqual(self.right("bob", item), Right.EDIT)

    def test_members_edit_what_their_group_owns(self):
        self.give("dora", owner="lab")
        self.run_now(self.groups.remove("lab", "carl"))
        rights = [self.right(name, owner="lab") for name in ("bob", "carl", "dora", "ann")]
        self.assertEqual(rights, [Right.EDIT, Right.NONE, Right.READ, Right.NONE])

    def test_grants_pause_while_their_owner_is_disabled(self):
        self.give("lab")
        self.run_now(self.cloud.accounts.set_enabled("ann", False))
        self.assertEqual(self.right("bob"), Right.NONE)
        self.run_now(self.cloud.accounts.set_enabled("ann", True))
        self.assertEqual(self.right("bob"), Right.READ)

    def test_items_are_any_text(self):
        items = ["", "a/@lab", "a/bob", "Grüße / 2"]
        for item in items:
            self.give("lab", item)
            self.assertEqual(self.right("bob", item), Right.READ)
        self.assertEqual(self.right("bob", "a"), Right.NONE)
        self.assertCountEqual(self.received("lab"), [("ann", item) for item in items])

    def test_impossible_grants(self):
        for item in range(MAX_GRANTS - 1):
            self.run_now(self.table.put(b"grants/ann", b"to/notes/%d/bob" % item, b'{"created":1}'))
        self.give("bob")
        self.give("bob", can_edit=True)
        for name, text in (
            ("ann", "owner"),
            ("nobody", "no user or group"),
            ("carl", f"at most {MAX_GRANTS}"),
        ):
            error = self.fails(
                self.grants.give("notes", "ann", "a", name, can_edit=True), CannotGrant
            )
            self.assertIn(text, str(error))

    def test_deleting_either_side_removes_its_grants(self):
        self.give("bob")
        self.give("lab")
        self.give("dora")
        self.give("carl", owner="bob")
        for name in ("bob", "lab"):
            self.run_now(self.cloud.feature(IdentityFeature).delete(name))
            self.assertEqual(self.cells_about(name), [])
        self.assertEqual(self.right("dora"), Right.READ)

    def test_heir_gets_the_grants_of_the_named_items(self):
        for grantee, item in (("lab", "a"), ("dora", "a"), ("bob", "b")):
            self.give(grantee, item, can_edit=True)
        self.run_now(self.grants.hand_over("notes", "ann", "dora", {"a": "ann-a"}))
        self.run_now(self.grants.delete("ann"))
        self.assertEqual(self.right("bob", "ann-a", "dora"), Right.EDIT)
        self.assertEqual(self.received("bob"), [("dora", "ann-a")])
        self.assertEqual(self.received("dora"), [])


class GroupShareTests(OwnersCase):
    def setUp(self):
        super().setUp()
        self.shares = self.cloud.files.shares("ann")
        self.folder = self.run_now(self.home.create_folder(ROOT, "data"))
        self.run_now(self.home.create_file(self.folder.id, "run.csv", b"1,2"))
        self.seen_id = f"{self.folder.id}:{self.folder.id}"

    def share(self, name="lab", can_edit=False):
        is_group = name == "lab"
        self.run_now(self.shares.share(self.folder, name, can_edit=can_edit, is_group=is_group))

    def names(self, user, folder_id=ROOT):
        return [
            each.name for each in self.run_now(self.cloud.files.home(user).list(folder_id)).entries
        ]

    def check_no_access(self, user):
        self.assertEqual(self.names(user), [])
        self.fails(self.cloud.files.home(user).list(self.seen_id), NoSuchEntry)

    def test_folder_reaches_members_and_not_strangers(self):
        self.share()
        for member in ("bob", "carl"):
            self.assertEqual(
                (self.names(member), self.names(member, self.seen_id)), (["data"], ["run.csv"])
            )
        self.check_no_access("dora")
        bob = self.cloud.files.home("bob")
        self.fails(bob.create_file(self.seen_id, "b", b"b"), ReadOnly)
        self.share(can_edit=True)
        self.run_now(bob.create_file(self.seen_id, "b", b"b"))
        self.assertEqual(self.names("ann", self.folder.id), ["b", "run.csv"])

    def test_folder_comes_and_goes_with_the_membership(self):
        self.share()
        self.run_now(self.cloud.files.home("dora").create_folder(ROOT, "data"))
        self.run_now(self.groups.set_members("lab", ["ann", "dora"]))
        self.assertEqual((self.names("dora"), self.names("ann")), (["data (2)", "data"], ["data"]))
        self.check_no_access("bob")
        self.assertEqual(self.cells_about("bob"), [])

    def test_upload_of_a_former_member_is_refused_at_its_end(self):
        self.share(can_edit=True)
        upload = self.run_now(self.cloud.files.home("bob").upload(self.seen_id, "late"))
        self.run_now(self.groups.remove("lab", "bob"))
        self.fails(upload.finish(), NoSuchEntry)

    def test_own_share_outlasts_that_of_the_group(self):
        self.share()
        self.share("bob")
        self.run_now(self.shares.unshare(self.folder.id, "lab"))
        self.assertEqual(self.names("bob"), ["data"])
        self.check_no_access("carl")

    def test_member_who_joins_while_the_folder_is_in_the_trash(self):
        self.share()
        [trash_id] = self.run_now(self.home.delete([Item(ROOT, "data")])).trash_ids
        self.run_now(self.groups.add("lab", "dora"))
        self.check_no_access("dora")
        self.run_now(self.home.restore(trash_id))
        self.assertEqual(self.names("dora"), ["data"])

    def test_job_finishes_a_change_while_rows_of_members_were_unavailable(self):
        self.share()
        self.table.is_row_unavailable = lambda row: row in (b"files/bob", b"files/dora")
        self.run_now(self.groups.set_members("lab", ["carl", "dora"]))
        self.table.is_row_unavailable = lambda row: False
        self.check_no_access("bob")
        self.assertEqual(self.names("dora"), [])
        self.world.time += FOLLOW_MEMBERS.delay_s
        self.run_now(run_due_jobs(self.cloud.jobs, self.table, self.world.environment))
        self.assertEqual((self.names("dora"), self.cells_about("bob")), (["data"], []))

    def delete(self, owner):
        for feature in reversed(self.cloud.features):
            self.run_now(feature.delete(owner))

    def test_deleted_group_leaves_no_grants_and_no_mounts(self):
        self.share()
        self.delete("lab")
        self.assertEqual(self.cells_about("ann") + self.cells_about("lab"), [])
        self.assertEqual(self.table.columns(b"memberships"), [])

    def test_deleted_member_leaves_no_grants_and_no_mounts(self):
        self.share()
        self.share("bob")
        self.delete("bob")
        self.assertEqual((self.cells_about("bob"), self.names("carl")), ([], ["data"]))
        self.assertEqual(self.table.columns(b"files/bob"), [])

    def test_group_is_not_taken_for_a_user(self):
        self.fails(self.shares.share(self.folder, "lab", can_edit=False), CannotShare)

    def test_cells_add_only_the_start_to_those_of_version_0_3(self):
        self.share("bob", can_edit=True)
        cell = self.run_now(self.table.get(b"files/ann", f"grant/{self.folder.id}/bob".encode()))
        start = b'"since":%d' % (cell.version - 1)
        self.assertEqual(cell.value, b'{"created":1000000.0,"can_edit":true,%s}' % start)

    def test_shares_and_links_lead_to_the_copies_of_an_heir(self):
        for column, (_, value) in list(self.table.rows()[b"files/ann"].items()):
            self.run_now(self.table.put(b"files/dora", column, value))
        self.share(can_edit=True)
        link = self.run_now(self.shares.create_link(self.folder))
        bob = self.cloud.files.home("bob")
        self.run_now(bob.rename(Item(ROOT, "data"), "from ann"))
        for _ in range(2):
            self.run_now(self.shares.hand_over("dora", {}))
        self.run_now(self.shares.delete_all())
        self.run_now(bob.create_file(self.seen_id, "b", b"b"))
        self.assertEqual(self.names("bob"), ["from ann"])
        self.assertEqual(self.names("dora", self.folder.id), ["b", "run.csv"])
        (copy,) = self.run_now(self.cloud.files.trees.shares("dora").links())
        self.assertEqual((copy.token, copy.is_paused), (link.token, True))
        self.assertEqual(self.cells_about("ann"), [])

    def test_end_of_all_shares_leaves_nothing_in_other_rows(self):
        self.share()
        self.share("dora")
        link = self.run_now(self.shares.create_link(self.folder))
        self.run_now(self.shares.delete_all())
        self.assertEqual(self.cells_about("ann"), [])
        self.fails(self.cloud.files.open_link(link.token), NoSuchLink)


class GroupAsOwnerTests(OwnersCase):
    def test_group_owns_a_tree(self):
        self.run_now(self.groups.update("lab", has_folder=True))
        tree = self.cloud.files.as_owner("lab", actor="bob")
        folder = self.run_now(Editor(tree).create_folder(ROOT, "papers"))
        self.run_now(Uploads(tree).create_file(folder.id, "draft", b"12345"))
        shares = self.cloud.files.shares("lab")
        self.run_now(shares.share(folder, "dora", can_edit=False))
        self.assertEqual(
            self.run_now(self.cloud.files.home("dora").lookup(["papers", "draft"])).size, 5
        )
        rights = [self.run_now(shares.right(folder.id, name)) for name in ("bob", "dora", "ann")]
        self.assertEqual(rights, [Right.EDIT, Right.READ, Right.NONE])
        used = [self.run_now(self.cloud.quotas.usage(name)).total for name in ("lab", "bob")]
        self.assertEqual(used, [5, 0])

    def test_group_owns_a_mailbox(self):
        mail, raw = self.cloud.mail, b"Subject: Samples\r\n\r\nThey have arrived."
        writer = self.run_now(mail.bodies.open())
        self.run_now(writer.write(raw))
        self.run_now(writer.finish(["inbox/lab"]))
        entry = NewEntry("t1", writer.message_id, summarize(raw, len(raw)), "x@example.org")
        self.run_now(mail.delivery.deliver(["lab"], entry))
        [message], _ = self.run_now(mail.mailbox("lab").page("inbox"))
        self.assertEqual(message.entry.subject, "Samples")
        self.assertEqual(self.run_now(mail.mailbox("bob").page("inbox"))[0], [])
        self.assertEqual(self.run_now(self.cloud.quotas.usage("lab")).parts["mail"], len(raw))
        self.run_now(self.groups.remove("lab", "carl"))
        rights = [
            self.run_now(self.grants.right("mail", "lab", "", name))
            for name in ("bob", "carl", "ann")
        ]
        self.assertEqual(rights, [Right.EDIT, Right.NONE, Right.NONE])
