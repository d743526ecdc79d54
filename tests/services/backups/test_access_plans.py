"""How a restore compares cells, warns of a lockout, and reopens cells that have changed since."""

from types import SimpleNamespace

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock

from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.state import CLOSED, CLUSTER_ID, JOURNAL, UNFINISHED
from penncloud.services.backups.storage.access import (
    AccessCells,
    SavedAccess,
    apply_offline,
    plan_access,
)
from penncloud.services.backups.storage.layers import SavedCell
from penncloud.services.backups.storage.reopening import Reopening, find_closed
from penncloud.services.base.access_rules import AccessRule, Choices
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import COUNTER, TEXT, RowKind
from penncloud.services.base.restoration import BACKUPS_ROW, was_moved
from penncloud.services.identity.access_rules import carry_alias
from penncloud.services.identity.accounts import ProviderLink, _Leaving, find_account
from penncloud.services.identity.cloud_settings import RENAMED_USERS, SETTINGS_ROW
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.renamed_users import AccountNames
from penncloud.services.identity.rows import ALIAS_ROW
from penncloud.store.table import PutCell, StorageFailed
from tests.harness import environment
from tests.harness.memory_table import MemoryTable
from tests.services.backups.carry_case import NOW, USER, CarryCase
from tests.services.backups.case import MemorySnapshot
from tests.services.backups.rule_case import RuleCase

KEY_ROWS = RowKind("door-keys/{owner}", "The keys of an owner.")
KEY_ROWS.columns("key/ID", TEXT, "a key")
KEY_ROWS.columns("log/ID", TEXT, "a use of a key")
KEY_ROWS.columns("webhook/ID", TEXT, "a key that counts as revoked without the cloud")
KEY_ROWS.columns("ended/ID", TEXT, "a revoked key")
KEY_ROWS.column("copy", TEXT, "restored from a cell that has no rule")
KEY_ROWS.column("count", COUNTER, "the number of keys")
ROW = b"door-keys/ada"
ADMINISTRATOR = replace(USER, administrator=True)
GRANT = b"grants/ada", b"to/notes/a/bob"


async def _key(cell):
    if not cell.comparison.keeps_closed("key", cell.owner, "A key stays revoked."):
        return cell.saved
    cell.counts["count"] -= 1
    cell.new_cells.append(PutCell(b"ended/" + cell.key.encode(), b""))
    return None


async def _log(cell):
    return cell.present


async def _copy(cell):
    value = cell.comparison.read_saved(ROW, b"original")
    return value and value.decode()


class Keys(Feature):
    name = "chat"  # for its assumption about webhooks
    rows = (KEY_ROWS,)
    access_rules = (
        AccessRule(KEY_ROWS, "key/ID", _key),
        AccessRule(KEY_ROWS, "log/ID", _log, sees_new=True, is_log=True),
        AccessRule(KEY_ROWS, "webhook/ID", _key),
        AccessRule(KEY_ROWS, "copy", _copy),
        AccessRule(KEY_ROWS, "count"),
    )


class Aliases(Feature):
    name = "mail"
    access_rules = (AccessRule(ALIAS_ROW, "LOCAL\0DOMAIN", carry_alias),)


FEATURES = IdentityFeature, Keys, Aliases


class PlanCase(CarryCase):
    """The table `saved` stands for a backup, and `present` for the cloud."""

    def setUp(self):
        super().setUp()
        self.do(self.saved.delete(b"user/eve", b"account"))
        self.is_final, self.is_damaged = False, False
        self.repository = SimpleNamespace(
            value=lambda cell: cell.value, indexed=lambda _: None, is_final=lambda _: self.is_final
        )
        self.manifest = SimpleNamespace(name="b", digest="d", cluster="c", tablets=[])

    def cells(self):
        rows = self.saved.rows().items()
        return [
            SavedCell(row, x, 1, 0, value) for row, cells in rows for x, (_, value) in cells.items()
        ]

    async def snapshot(self):
        if self.is_damaged:
            raise StorageFailed("damaged", "A table is damaged.")
        self.taken = MemorySnapshot(self.present, 1)
        return self.taken

    def plan(self, **choices):
        target = SimpleNamespace(
            table=self.present, features=FEATURES, now=lambda: NOW, take_snapshot=self.snapshot
        )
        return plan_access(self.repository, self.manifest, target, Choices(**choices), self.cells())

    def kinds(self, **choices):
        return [each.kind for each in self.do(self.plan(**choices)).consequences]

    def lose_cloud(self):
        self.present.rows().clear()


class ComparisonTests(PlanCase):
    def test_rules_get_only_their_cells_that_differ(self):
        for column, saved, present in (
            (b"count", b"5", b"9"),
            (b"key/a-new", None, b"x"),
            (b"key/gone", b"x", None),
            (b"key/same", b"x", b"x"),
            (b"log/1", None, b"x"),
            (b"other", b"x", None),
        ):
            for table, value in (self.saved, saved), (self.present, present):
                if value:
                    self.do(table.put(ROW, column, value))
        plan = self.do(self.plan())
        expected = {b"count": b"4", b"key/gone": None, b"ended/gone": b"", b"log/1": b"x"}
        self.assertEqual(plan.substitutes, {(ROW, x): value for x, value in expected.items()})
        self.assertEqual((plan.shown, self.taken.closed), (plan.consequences, True))
        self.assertNotIn((ROW, b"other"), plan.present)

    def test_cells_without_a_rule_are_not_kept_in_memory(self):
        for row in (ROW, b"other"):
            self.do(self.saved.put(row, b"other", b""))
        found = AccessCells(FEATURES)
        found.add(self.cells())
        self.assertEqual([each.col for each in found.found], [b"account"] * 2)

    def test_rule_reads_other_cells_only_if_all_tablets_with_data_have_an_index(self):
        def indexed(tablets):
            original = SavedCell(ROW, b"original", 1, 5, b"found")
            return SimpleNamespace(get=lambda *_: original if tablets else None)

        self.repository.indexed = indexed
        self.do(self.saved.put(ROW, b"copy", b"x"))
        for layer, expected in ("", b"found"), ("old", None):
            with_index = SimpleNamespace(index=object(), layer="new")
            self.manifest.tablets = [with_index, SimpleNamespace(index=None, layer=layer)]
            self.assertEqual(self.do(self.plan()).substitutes, {(ROW, b"copy"): expected})

    def test_cell_that_a_rule_leaves_alone_gets_no_substitute(self):
        self.put_account(self.present, "ada", replace(USER, quota=1))
        self.assertEqual(self.do(self.plan()).substitutes, {})

    def test_damaged_cell_is_reported_and_the_others_are_still_compared(self):
        self.do(self.saved.put(b"user/ada", b"account", b"damaged"))
        self.put_account(self.present, "bob", replace(USER, disabled=True))
        self.assertEqual(self.kinds(), ["damage", "account"])

    def test_choice_has_to_select_something(self):
        self.assertEqual(self.kinds(reopened={"all"}), [])
        plan = Deferred.fromCoroutine(self.plan(reopened={"b", "a"}))
        self.assertIn("--reopen a ", str(self.failureResultOf(plan, ConfigurationError).value))

    def test_only_renamed_users_in_the_list_are_explained(self):
        self.do(self.saved.put(*GRANT, b'{"created":1}'))
        names = {
            "ada": AccountNames("ada", ("a",)),
            "bob": AccountNames("b", ("b",)),
            "nia": AccountNames("n", ("n",)),
        }
        self.do(SETTINGS_ROW.open(self.present).put(RENAMED_USERS, names))
        found = self.do(self.plan()).consequences
        self.assertEqual([each.subject for each in found if each.kind == "username"], ["bob"])

    def test_name_at_the_end_of_a_sentence_is_explained_too(self):
        self.do(self.saved.put(ALIAS_ROW.row(), b"info\0", b'["bob"]'))
        names = {"bob": AccountNames("rob", ("rob",))}
        self.do(SETTINGS_ROW.open(self.present).put(RENAMED_USERS, names))
        self.assertEqual(self.kinds(), ["alias", "username"])

    def test_lockout_is_reported_if_no_administrator_is_left(self):
        def lockouts():
            return [x.subject for x in self.do(self.plan()).consequences if x.kind == "lockout"]

        self.put_account(self.saved, "ada", ADMINISTRATOR)
        self.assertEqual(lockouts(), ["ada"])
        self.put_account(self.saved, "admin", USER)
        self.assertEqual(lockouts(), ["admin"])
        linked = replace(ADMINISTRATOR, password_hash="!", link=ProviderLink("i", "s"))
        for account, expected in (
            (linked, []),
            (ADMINISTRATOR, []),
            (replace(linked, link=None), ["admin"]),
        ):
            for table in (self.saved, self.present):
                self.put_account(table, "bob", account)
            self.assertEqual(lockouts(), expected)


class WithoutCloudTests(PlanCase):
    def test_unreadable_or_unrelated_cloud_tells_nothing(self):
        self.is_damaged = True
        self.assertIn("damage", self.kinds())
        self.is_damaged = False
        for name in ("ada", "bob"):
            self.put_account(self.present, name, replace(USER, created=2))
        plan = self.do(self.plan())
        self.assertEqual([each.kind for each in plan.shown], ["access", "closed", "reopen"])
        self.assertIn((b"user/nia", b"account"), plan.present)

    def test_note_tells_what_is_open(self):
        self.lose_cloud()
        for choices, reopened, start in (
            ({}, (), "Nothing here tells"),
            ({"reopened": {"all"}}, ("all",), "All access"),
            ({"is_private": True}, ("all",), "Only this machine"),
            ({"is_private": True, "reopened": {"account"}}, ("account",), "Nothing here tells"),
        ):
            plan = self.do(self.plan(**choices))
            self.assertEqual(
                (plan.closed.reopened, plan.consequences[-1].text[: len(start)]), (reopened, start)
            )

    def test_only_the_logs_of_the_same_cluster_are_kept(self):
        self.lose_cloud()
        self.do(self.saved.put(ROW, b"key/1", b"x"))
        self.do(self.present.put(ROW, b"log/1", b"x"))
        for cluster, expected in ("c", [b"log/1"]), ("other", []):
            self.do(BACKUPS_ROW.open(self.present).put(CLUSTER_ID, cluster))
            self.assertEqual(
                [x for row, x in self.do(self.plan()).substitutes if row == ROW], expected
            )

    def test_cells_without_an_assumption_stay(self):
        self.lose_cloud()
        for column in (b"key/1", b"key/2"):
            self.do(self.saved.put(ROW, column, b"x"))
        self.assertNotIn("key", self.kinds())

    def test_mail_of_a_closed_alias_goes_to_the_first_enabled_administrator(self):
        self.lose_cloud()
        address = ALIAS_ROW.row(), b"info\0"
        self.do(self.saved.put(*address, b'["a@b.c"]'))
        self.put_account(self.saved, "abe", replace(ADMINISTRATOR, disabled=True))
        for name, account in ("bob", ADMINISTRATOR), ("admin", USER):
            self.put_account(self.saved, name, account)
            self.assertEqual(self.do(self.plan()).substitutes[address], f'["{name}"]'.encode())

    def test_plan_is_applied_offline(self):
        self.do(self.saved.put(*GRANT, b'{"created":1}'))
        self.lose_cloud()
        for self.is_final in (False, True):
            table = MemoryTable(rows={row: x.copy() for row, x in self.saved.rows().items()})
            self.do(apply_offline(table, self.do(self.plan())))
            closed = (
                self.do(BACKUPS_ROW.open(table).get(CLOSED)),
                self.do(find_account(table, "ada")).disabled,
            )
            opened = self.do(was_moved(table)), self.do(table.get(*GRANT))
            self.assertEqual(
                [*map(bool, closed + opened)], [not self.is_final] * 2 + [self.is_final] * 2
            )


class ReopeningTests(PlanCase):
    def restore(self):
        self.lose_cloud()
        plan = self.do(self.plan())
        for cell in self.cells():
            self.do(self.present.put(cell.row, cell.col, cell.value))
        self.do(apply_offline(self.present, plan))
        self.audit = AuditLog(self.present, environment.environment(Clock()))

    def reopening(self):
        saved = SavedAccess(self.repository, self.manifest, FEATURES, self.cells())
        return Reopening(self.present, saved, self.do(find_closed(self.present)))

    def reopen(self, *choices):
        return self.do(self.reopening().reopen(choices, self.audit, "root"))

    def account(self, name="ada"):
        return replace(self.do(find_account(self.present, name)), name="", version=0)

    def test_choices_add_up_and_are_audited(self):
        self.restore()
        self.assertEqual(self.reopen("account:ada") + self.reopen("password:ada"), [])
        self.assertEqual((self.account().disabled, self.account().password_hash), (False, "hash"))
        self.assertEqual({x.subject for x in self.do(self.reopening().consequences(()))}, {"bob"})
        self.assertEqual(
            [x.target for x in self.do(self.audit.page()).entries], ["password:ada", "account:ada"]
        )

    def test_person_after_one_who_stays_closed_is_reopened(self):
        self.restore()
        self.reopen("account:bob")
        self.assertEqual([self.account(x).disabled for x in ("ada", "bob")], [True, False])

    def test_cells_of_no_person_are_reopened(self):
        cells = {
            (ALIAS_ROW.row(), b"a\0"): b'["a@b.c"]',
            (b"grants/lab", GRANT[1]): b'{"created":1}',
        }
        for address, value in cells.items():
            self.do(self.saved.put(*address, value))
        self.restore()
        self.assertEqual(self.reopen("all"), [])
        self.assertEqual({x: self.do(self.present.get(*x)).value for x in cells}, cells)

    def test_counter_keeps_what_was_added_since(self):
        row = b"door-keys/lab"
        for column, value in (b"count", b"5"), (b"webhook/1", b"x"):
            self.do(self.saved.put(row, column, value))
        self.restore()
        self.do(self.present.put(row, b"count", b"14"))
        self.assertEqual(self.reopen("all"), [])
        cells = {x: value for x, (_, value) in self.present.rows()[row].items()}
        self.assertEqual(cells, {b"count": b"15", b"webhook/1": b"x"})

    def test_cells_of_a_name_without_an_account_stay_closed(self):
        self.do(self.saved.put(b"user/eve", b"app/1", b'{"label":"","created":1}'))
        self.restore()
        self.put_account(self.present, "eve", USER)
        self.assertEqual(self.reopen("all"), ["user/eve app"])

    def test_cell_that_only_the_restore_has_added_stays_after_a_change(self):
        self.do(self.saved.put(ROW, b"webhook/1", b"x"))
        self.restore()
        self.do(self.present.put(ROW, b"ended/1", b"changed"))
        self.assertEqual(self.reopen("all"), ["door-keys/ada ended"])

    def test_later_change_of_another_field_stays(self):
        self.restore()
        self.put_account(self.present, "ada", replace(self.account(), quota=1, disabled=False))
        self.put_account(self.present, "bob", replace(self.account("bob"), password_hash="new"))
        self.assertEqual(self.reopen("all"), ["user/bob account"])
        self.assertEqual(self.account(), replace(USER, quota=1))
        self.assertEqual(self.account("bob").password_hash, "new")

    def test_later_change_of_a_whole_cell_stays(self):
        aliases = [(ALIAS_ROW.row(), name) for name in (b"a\0", b"b\0")]
        self.do(self.saved.put(*GRANT, b'{"created":1}'))
        for each in aliases:
            self.do(self.saved.put(*each, b'["ada","a@b.c"]'))
        self.restore()
        self.do(self.present.put(*GRANT, b'{"created":2}'))
        self.do(self.present.put(*aliases[0], b'["bob"]'))
        self.do(self.present.delete(*aliases[1]))
        self.assertEqual(
            self.reopen("all"), ["grants/ada to", "mail-aliases a\0", "mail-aliases b\0"]
        )

    def test_nothing_returns_to_a_person_who_was_deleted_since(self):
        self.do(self.saved.put(*GRANT, b'{"created":1}'))
        for change in ({"created": 2}, {"leaving": _Leaving("", False)}, None):
            self.restore()
            if change:
                self.put_account(self.present, "ada", replace(self.account(), **change))
            else:
                self.do(self.present.delete(b"user/ada", b"account"))
            self.assertEqual(self.reopen("all"), ["grants/ada to", "user/ada account"])

    def test_revocation_keeps_the_login_closed_but_not_the_shares(self):
        self.do(self.saved.put(*GRANT, b'{"created":1}'))
        self.restore()
        self.do(self.present.put(b"user/ada", b"revoked", b"later"))
        self.assertEqual(self.reopen("account:bob"), [])
        self.assertEqual(self.reopen("all"), ["user/ada account"])
        self.assertIsNotNone(self.do(self.present.get(*GRANT)))

    def test_cloud_with_nothing_closed_is_refused(self):
        self.failureResultOf(Deferred.fromCoroutine(find_closed(self.present)), ConfigurationError)


class Crash(Exception):
    pass


class JournalTests(RuleCase):
    def setUp(self):
        super().setUp()
        self.back_up()
        self.row = BACKUPS_ROW.open(self.table)

    def interrupt(self):
        def crash(*_):
            raise Crash

        self.assertRaises(Crash, self.restore, progress=crash)

    def test_journal_is_written_once_in_parts_and_removed_at_the_end(self):
        self.wait(self.row.put(JOURNAL["9"], b"left by an earlier restore"))
        for name in "abcde":
            self.wait(self.table.put(b"user/ada", f"app/{name}".encode(), bytes(100_000)))
        self.interrupt()
        self.assertEqual(self.wait(self.row.keys(JOURNAL)), ["0", "1", "2"])
        began = self.wait(self.row.get(UNFINISHED))
        self.servers.clock.advance(120)
        self.interrupt()
        self.assertEqual(self.wait(self.row.get(UNFINISHED)), began)
        self.restore()
        self.assertEqual(self.wait(self.row.keys(JOURNAL)), [])

    def test_restore_records_what_it_has_closed(self):
        self.table.rows().clear()
        self.restore()
        self.assertIsNotNone(self.wait(self.row.get(CLOSED)))
        actions = {each.action for each in self.wait(self.cloud.audit.page()).entries}
        self.assertLessEqual({"restore backup", "restore: closed"}, actions)
        self.restore()
        self.assertIsNone(self.wait(self.row.get(CLOSED)))
