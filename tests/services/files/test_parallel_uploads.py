"""Files that are stored at the same time."""

from msgspec.structs import replace
from twisted.internet.defer import Deferred, succeed

from penncloud.services.base.concurrency import MAX_LOCK_WAIT_S
from penncloud.services.files.history.recent import recent_uploads
from penncloud.services.files.tree.changes import RECENT
from penncloud.services.files.tree.entries import ROOT, NameTaken
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.files.case import FilesCase


class ParallelUploadTests(FilesCase):
    def setUp(self):
        super().setUp()
        self.run_now(self.world.cloud.accounts.create("ann", "a good password"))
        self.folder = self.run_now(self.home.create_folder(ROOT, "a"))
        self.gate, self.mutations = succeed(None), 0

        async def delay_the_first(_):
            self.mutations += 1
            if self.mutations == 1:
                await self.gate

        self.world.table.before(WRITES, delay_the_first)

    def start(self, names, content=b"123", **options):
        """Store files. All but the first become ready while its mutation is under way."""
        self.gate, self.mutations = Deferred(), 0
        create = self.home.create_file
        return [
            Deferred.fromCoroutine(create(self.folder.id, name, content, **options))
            for name in names
        ]

    def store(self, names, content=b"123", **options):
        saves = self.start(names, content, **options)
        self.gate.callback(None)
        return saves

    def sizes(self):
        usage = self.run_now(self.home.space.usage())
        return self.run_now(self.home.lookup(["a"])).size, usage.total

    def test_all_are_stored_and_counted(self):
        total = 0
        for count in (10, 100):
            names = [f"{count}-{number}" for number in range(count)]
            for name, save in zip(names, self.store(names), strict=True):
                self.assertEqual(
                    self.successResultOf(save), self.run_now(self.home.lookup(["a", name]))
                )
            total += 3 * count
            self.assertEqual(self.sizes(), (total, total))

    def test_all_are_among_the_latest_uploads(self):
        self.store("abcd")
        latest = self.run_now(recent_uploads(self.world.files.tree("ann"), 10))
        self.assertEqual([each.entry.name for each in latest], list("adcb"))

    def test_replaced_files_keep_their_versions(self):
        self.store("abc")
        for save in self.store("abc", b"1", overwrite=True):
            [version] = self.run_now(self.home.versions(self.successResultOf(save)))
            self.assertEqual(version.size, 3)
        self.assertEqual((self.mutations, self.sizes()), (3, (3, 12)))

    def test_name_is_given_once(self):
        *stored, same, last = self.store("abbc")
        for save in (*stored, last):
            self.successResultOf(save)
        self.failureResultOf(same, NameTaken)
        self.assertEqual(self.sizes(), (9, 9))

    def test_conflict_of_one_file_does_not_stop_the_others(self):
        first, other, same = self.store("aba")
        self.successResultOf(first)
        self.successResultOf(other)
        self.failureResultOf(same, NameTaken)

    def test_uploads_to_one_name_take_turns(self):
        self.world.table.hold = lambda row: row == b"files/ann"
        saves = self.store("a" * 20, overwrite=True)
        while self.world.table.held:
            self.world.table.release()
        self.assertEqual(len({self.successResultOf(save).version for save in saves}), 20)
        self.assertEqual(self.mutations, 20)

    def test_wait_for_a_turn_is_limited(self):
        first, second = self.start("aa", overwrite=True)
        self.world.environment.reactor.advance(MAX_LOCK_WAIT_S)
        self.failureResultOf(second, Unavailable)
        self.gate.callback(None)
        self.successResultOf(first)

    def test_quota_holds(self):
        self.run_now(self.world.cloud.accounts.set_quota("ann", 10))
        refused, *stored = self.store("abcd")
        for save in stored:
            self.successResultOf(save)
        self.failureResultOf(refused, QuotaExceeded)

    def test_failure_of_the_store_ends_a_turn(self):
        first, second = self.start("aa")
        self.gate.errback(Unavailable("no answer"))
        self.failureResultOf(first, Unavailable)
        self.successResultOf(second)

    def test_files_that_version_0_5_stored_together_are_among_the_latest(self):
        self.store("abc")
        row = self.home.own.writable_row()
        *earlier, newest = self.run_now(row.values(RECENT))
        self.run_now(row.delete_all(RECENT))
        self.run_now(row.mutate([RECENT.append(replace(newest, earlier=tuple(earlier[::-1])))]))
        latest = self.run_now(recent_uploads(self.home.own, 10))
        self.assertEqual([each.entry.name for each in latest], list("acb"))
