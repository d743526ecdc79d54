"""Single conversions that decide whom an old name, deletion or grant means."""

from msgspec.structs import replace

from penncloud.services.base.audit.entries import AuditEntry
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.grants import GIVEN_GRANTS, GRANT_ROWS, Grant
from penncloud.services.identity.rows import DELETION_ROW, DELETIONS, TAGS, USER_ROWS, Deletion
from penncloud.services.migrations.calendars_access import add_missing_makers
from penncloud.services.migrations.identity_grants import add_tagged_makers
from penncloud.services.migrations.identity_names import end_overtaken_deletions, tag_released_names
from tests.services.identity.identity_case import START_S, IdentityCase


class ConversionCase(IdentityCase):
    def setUp(self):
        super().setUp()
        self.row = DELETION_ROW.open(self.table)
        self.do(self.cloud.groups.create("lab", members=["ann", "bob"]))

    def set_tag(self, name, tag):
        self.do(USER_ROWS.open(self.table, name).put(ACCOUNT, replace(self.account(name), tag=tag)))


class NameTests(ConversionCase):
    def stays(self, name, **fields):
        deletion = Deletion(AuditEntry(START_S, "admin", "delete", name), name, **fields)
        self.do(self.row.put(DELETIONS[name], deletion))
        self.do(end_overtaken_deletions(self.cloud))
        return self.do(self.row.get(DELETIONS[name])) is not None

    def test_a_deletion_ends_if_another_account_has_its_name(self):
        self.assertTrue(self.stays("ann", account_created=START_S))
        self.assertFalse(self.stays("ann", account_created=START_S - 1))
        self.assertFalse(self.stays("ann", account_created=START_S, finished=START_S))
        self.do(self.accounts.lock("ann", ""))
        self.assertTrue(self.stays("ann", account_created=START_S - 1))

    def test_a_deletion_ends_if_another_group_has_its_name(self):
        self.assertTrue(self.stays("lab", is_group=True))
        self.assertFalse(self.stays("lab", is_group=True, finished=START_S))
        self.assertFalse(self.stays("lab"))
        self.assertTrue(self.stays("gone", finished=START_S))

    def test_a_released_name_is_tagged_once_and_only_while_it_is_free(self):
        for name in ("gone", "ann", "lab"):
            self.do(self.cloud.audit.record("admin", "release name", name))
        self.do(self.cloud.audit.record("admin", "create group", "other"))
        columns, found = [TAGS[each] for each in ("gone", "ann", "lab", "other")], []
        for _ in range(2):
            self.do(tag_released_names(self.cloud))
            found.append(self.do(self.row.get_many(columns)))
        self.assertEqual(list(map(bool, found[0])), [True, False, False, False])
        self.assertEqual(found[1], found[0])

    def test_an_owner_without_a_tag_gets_that_of_the_name(self):
        self.set_tag("bob", "own")
        self.do(self.row.mutate([TAGS[each].put("later") for each in ("ann", "bob", "lab")]))
        self.do(tag_released_names(self.cloud))
        owners = self.account("ann"), self.account("bob"), self.do(self.cloud.groups.get("lab"))
        self.assertEqual([each.tag for each in owners], ["later", "own", "later"])


class MakerTests(ConversionCase):
    def earlier_makers(self, convert, grant):
        row, column = GRANT_ROWS.open(self.table, "lab"), GIVEN_GRANTS["calendars", "work", "ann"]
        self.do(row.put(column, grant))
        self.do(convert(self.table, "lab"))
        return self.do(row.get(column)).earlier_makers

    def test_a_bare_name_means_the_account_of_its_time(self):
        self.set_tag("bob", "own")
        identity = self.account("bob").identity
        for grant, expected in (
            (Grant(START_S, maker="bob"), (identity,)),
            (Grant(START_S - 1, maker="bob"), ()),
            (Grant(START_S, maker="ann"), ()),
        ):
            self.assertEqual(self.earlier_makers(add_tagged_makers, grant), expected)

    def test_a_manager_counts_as_the_maker_only_of_a_grant_without_one(self):
        self.do(self.cloud.groups.update("lab", managers=["ann"]))
        self.assertEqual(self.earlier_makers(add_missing_makers, Grant(START_S, maker="bob")), ())
        self.assertEqual(self.earlier_makers(add_missing_makers, Grant(START_S)), ("ann",))
        self.do(self.cloud.groups.lock("lab"))
        self.assertEqual(self.earlier_makers(add_missing_makers, Grant(START_S)), ("ann",))
