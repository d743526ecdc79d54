"""Deleted forms come back with their answers and files."""

from msgspec.structs import replace

from penncloud.services.base.restoration import Restoration
from penncloud.services.base.trash import KEPT_S, NotInTrash
from penncloud.services.forms.answers import MAX_FORM_BYTES, Submission
from penncloud.services.forms.forms import NoSuchForm
from penncloud.services.forms.rows import OWNER_ROWS, UPKEEP
from penncloud.services.identity.accounts import Revocation
from penncloud.services.identity.quotas import QuotaExceeded
from penncloud.store.table import Unavailable
from tests.services.forms.case import FILE, NOTE, FormsCase


class TrashTests(FormsCase):
    quota_bytes = 10_000

    def setUp(self):
        super().setUp()
        self.trash = self.feature.trash()
        self.create(FILE, NOTE, is_public=True, options={"token": "t"})
        self.uploaded, _ = self.do(self.upload("bob", b"x" * 4000))

    def delete(self):
        self.do(self.trash.add(self.open()))
        return self.form.id

    def keys(self, user="ada"):
        return [each.key for each in self.do(self.trash.items(user, 99, None))]

    def used(self):
        return self.do(self.feature.usage("ada"))

    def test_a_form_returns_without_its_link_and_sends_nothing(self):
        self.do(self.stranger("Eve", "eve@example.org", note=["Hello"]))
        rows, opened, key = self.table_of_answers(), self.open("cyd"), self.delete()
        self.assertEqual((self.open(), self.open(None), self.used()), (None, None, 0))
        self.failureResultOf(self.answers.submit(opened, Submission({})), NoSuchForm)
        self.run_jobs(KEPT_S - 10)
        self.assertIn("Public link", self.do(self.trash.restore("ada", key)).remarks[0])
        self.run_jobs(KEPT_S)
        self.assertEqual((self.table_of_answers(), self.open(None)), (rows, None))
        self.assertEqual((self.keys(), self.around.mails), ([], {}))
        self.assertEqual(self.used(), self.open().totals.size_bytes)
        file = self.do(self.answers.file(self.open(), self.uploaded.id, "photo"))
        self.assertEqual(self.joined(self.forms.blobs.read(file.blob)), b"x" * 4000)

    def test_the_link_is_offered_and_returns_with_its_address(self):
        for kind in ("form", "date"):
            self.create(is_public=True, options={"kind": kind})
            key = self.delete()
            self.run_jobs(86_400)
            [item] = self.do(self.trash.items("ada", 9, None))
            self.assertEqual([(x.key, x.problem) for x in item.access], [("link", "")])
            self.assertIsNone(self.open(None))
            self.assertEqual(self.do(self.trash.restore("ada", key, ["link"])).remarks, ())
            self.assertEqual(self.open(None).form.address, self.form.address)

    def test_a_link_that_an_administrator_revokes_in_the_trash_stays_revoked(self):
        key, links = self.delete(), self.feature.links
        [link] = self.do(links.following("", 9, ""))
        self.assertEqual(link.state, "deleted")
        self.do(links.delete(link))
        self.assertEqual(self.do(links.following("", 9, "")), [])
        self.assertIn("administrator", self.do(self.trash.restore("ada", key, ["link"])).remarks[0])
        self.assertIsNone(self.open(None))

    def test_the_link_of_a_revoked_account_stays_ended(self):
        key = self.delete()
        self.do(self.cloud.accounts.revoke("ada", Revocation()))
        self.assertIn("revoked", self.do(self.trash.restore("ada", key, ["link"])).remarks[0])
        self.assertIsNone(self.open(None))

    def test_a_poll_for_a_date_gets_a_new_link(self):
        self.create(is_public=True, options={"kind": "date"})
        self.do(self.trash.restore("ada", self.delete()))
        self.assertIsNone(self.open(None))
        self.assertIsNotNone(self.do(self.forms.find(None, self.open().form.address)))

    def test_the_new_link_of_a_poll_keeps_the_password(self):
        self.create(is_public=True, options={"kind": "date"})
        item = self.form.linked
        self.do(self.feature.links.store(item, replace(item.link, password_hash="hash")))
        self.do(self.trash.restore("ada", self.delete()))
        address = self.open().form.address
        self.assertIsNone(self.do(self.forms.find(None, address)))
        self.assertIsNotNone(self.do(self.forms.find(None, address, is_unlocked=True)))

    def test_each_end_leaves_nothing(self):
        def purge():
            for key in self.do(self.feature.further_purge_keys()):
                self.do(self.feature.empty_trash(key))
                self.do(self.feature.purge(key, is_urgent=True))

        for end in (
            purge,
            lambda: self.run_jobs(KEPT_S),
            lambda: self.do(self.trash.remove("ada", self.form.id)),
            lambda: self.do(self.feature.delete("ada")),
        ):
            self.setUp()
            self.delete()
            self.run_jobs(86_400)
            self.assertEqual(self.keys(), [self.form.id])
            end()
            self.assertEqual((self.cells(), self.table.chunk_rows(), self.keys()), ((), [], []))

    def test_restoring_needs_room(self):
        key = self.delete()
        self.create(FILE)
        self.do(self.upload("bob", b"x" * 7000))
        self.failureResultOf(self.trash.restore("ada", key), QuotaExceeded)
        self.assertEqual(self.keys(), [key])

    def test_the_trash_has_a_bound(self):
        async def grow(change):
            change.totals.size_bytes = MAX_FORM_BYTES

        for _ in range(2):
            self.create()
            self.do(self.forms.change(self.form.id, grow))
            self.delete()
            self.run_jobs(600)
        self.assertEqual(self.keys(), [self.form.id])

    def test_a_namesake_gets_nothing_that_an_older_server_has_left(self):
        key = self.delete()
        self.do(OWNER_ROWS.open(self.table, "ada").delete_all())
        for text in (key, "", "../x"):
            self.failureResultOf(self.trash.restore("ada", text), NotInTrash)
        self.run_jobs(KEPT_S)
        self.assertEqual(self.cells(), ())

    def test_the_same_request_creates_a_new_form_and_the_list_has_pages(self):
        first = self.delete()
        self.clock.advance(1.001)
        self.create(options={"token": "t"})
        second = self.delete()
        [latest] = self.do(self.trash.items("ada", 1, None))
        [earlier] = self.do(self.trash.items("ada", 9, latest.position))
        self.assertEqual((earlier.key, latest.key), (first, second))

    def test_a_form_is_in_one_place_after_a_crash_at_any_write(self):
        async def there_and_back():
            await self.trash.add(self.open())
            await self.trash.restore("ada", self.form.id)

        for writes in range(9):
            self.setUp()
            self.table.mutations_left = writes
            self.failureResultOf(there_and_back(), Unavailable)
            self.table.mutations_left = None
            self.run_jobs(UPKEEP.delay_s)
            found = self.open()
            expected = ([], found.totals.size_bytes) if found else ([self.form.id], 0)
            self.assertEqual((self.keys(), self.used()), expected)

    def test_a_backup_does_not_replace_later_answers_in_the_trash(self):
        saved, form = self.feature, self.form
        FormsCase.setUp(self)
        self.form, self.trash = form, self.feature.trash()
        restoration = Restoration("ada", "today", lambda *_: None)
        self.do(self.feature.restore(saved, restoration))
        self.do(self.forms.set_closed(self.open(), is_closed=False))
        self.do(self.answer("cyd", note=["later"]))
        self.delete()
        self.do(self.feature.restore(saved, restoration))
        self.assertEqual((self.open().totals.answers, self.keys()), (2, []))
        self.do(self.answers.delete(self.open(), self.uploaded.id))
        left = " ".join(self.do(self.feature.not_restored(saved, "ada")))
        self.assertRegex(left, "public link.*deleted answers")
