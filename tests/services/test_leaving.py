"""Export and deletion of owners, with all features."""

from __future__ import annotations

import contextlib
import io
import itertools
import json
import zipfile

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.blobs import CHUNK_BYTES
from penncloud.services.base.declarations import ExportedFile
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.identity.accounts import AccountLeaving, NameTaken, NoSuchAccount
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.leaving.deletions import LATE_ROUND_S, DeletionRefused, NotConfirmed
from penncloud.services.mail.addresses.aliases import BadAlias
from penncloud.services.mail.mailbox.row import MAINTENANCE
from penncloud.store.table import StorageFailed, Unavailable
from tests.harness.chat import latest, say
from tests.harness.memory_table import SCANS
from tests.services.leaving_world import LARGE, PASSWORD, LeavingWorld, Notes
from tests.tiers import sample


class LeavingCase(SynchronousTestCase):
    def setUp(self):
        self.world = LeavingWorld()
        self.cloud, self.do = self.world.cloud, self.world.run
        self.deletions = self.cloud.deletions
        self.do(self.world.fill())

    def fails(self, kind, coroutine):
        return str(self.assertRaises(kind, self.do, coroutine))

    def add_notes(self, problem=""):
        notes = Notes(self.world.table)
        notes.problem = problem
        self.cloud.features.append(notes)
        self.do(self.world.table.put(b"notes/leavy", b"first", b"Buy milk"))
        return notes

    def exported(self, name, world=None):
        world = world or self.world
        with zipfile.ZipFile(io.BytesIO(world.run(world.export(name)))) as archive:
            return {path: archive.read(path) for path in archive.namelist()}

    def mail_of(self, name, world=None):
        found = self.exported(name, world)
        return b"".join(content for path, content in found.items() if path.endswith(".mbox"))

    def traces(self, world):
        """Return the cells with the leaver's name, except for what is meant to stay."""
        return [
            (row, col)
            for row, col in world.mentions("leavy")
            if row not in ("audit", "audit-failures", "mail/other")
            and not row.startswith(("message/", "mail-index/other"))
            and not (row == "chat/main" and col.startswith("m/"))
        ]


class ExportTests(LeavingCase):
    def test_files_and_mail(self):
        found = self.exported("leavy")
        self.assertEqual([c for p, c in found.items() if p.endswith("Größe/large.bin")], [LARGE])
        self.assertNotIn(b"not mine", b"".join(found.values()))
        self.assertIn(b"Subject: For both of us", self.mail_of("leavy"))

    def test_account_without_secrets_and_own_chat_messages(self):
        found = self.exported("leavy")
        account = json.loads(found["identity/account.json"])
        self.assertEqual(account["groups"], ["team"])
        self.assertEqual(
            account["app_passwords"], [{"label": "Phone", "created": "2023-11-14T22:13:20Z"}]
        )
        self.assertEqual([m["text"] for m in json.loads(found["chat/messages.json"])], ["Goodbye"])
        (app_password,) = self.do(self.cloud.authenticator.app_passwords.all("leavy"))
        for secret in ("argon2", self.world.session.id, app_password.id):
            self.assertNotIn(secret.encode(), b"".join(found.values()))
        self.assertIn(("admin", "export account", "leavy", "done"), self.do(self.world.audited()))

    def test_new_feature_needs_only_its_row(self):
        self.add_notes()
        found = self.exported("leavy")
        self.assertEqual(json.loads(found["notes/notes.json"]), {"first": "Buy milk"})
        self.do(self.world.delete("leavy"))
        self.assertEqual(self.world.rows(b"notes/"), [])

    def export_with(self, content):
        """Start an export with one more file. Return its Deferred and the list of its pieces."""

        async def export(_owner):
            yield ExportedFile("more", content)

        async def collect():
            async for piece in self.cloud.exports.zip("leavy", actor="admin"):
                pieces.append(piece)

        pieces = []
        self.add_notes().export = export
        return Deferred.fromCoroutine(collect()), pieces

    def test_failure_leaves_no_complete_archive(self):
        async def failing():
            yield bytes(100_000)
            raise StorageFailed("DISK", "a disk has failed")

        exporting, pieces = self.export_with(failing())
        self.failureResultOf(exporting, StorageFailed)
        self.assertTrue(pieces)
        self.assertFalse(zipfile.is_zipfile(io.BytesIO(b"".join(pieces))))
        self.assertIn(("admin", "export account", "leavy", "failed"), self.do(self.world.audited()))

    def test_lost_contents_are_named_and_the_rest_is_exported(self):
        table, whole = self.world.table, self.exported("leavy")
        self.assertNotIn("MISSING.txt", whole)
        inbox = self.cloud.mail.mailbox("leavy")
        message = self.do(inbox.get("inbox", 1)).entry.id
        self.do(table.delete(b"message/" + message.encode(), b"raw"))
        large = self.do(self.cloud.files.home("leavy").lookup(["Größe", "large.bin"]))
        self.do(table.delete(*self.world.rows(b"blob/" + large.blob.id.encode()), b"data"))
        found = self.exported("leavy")
        self.assertRegex(
            found.pop("MISSING.txt").decode(),
            "^files/home/Größe/large.bin: missing\nmail/INBOX.mbox: .*“For both of us”.* missing\n$",
        )
        mbox = found.pop("mail/INBOX.mbox")
        self.assertEqual((b"For both of us" in mbox, b"Only mine" in mbox), (False, True))
        del whole["files/home/Größe/large.bin"], whole["mail/INBOX.mbox"]
        self.assertEqual(found, whole)
        entry = ("admin", "export account", "leavy", "incomplete")
        self.assertIn(entry, self.do(self.world.audited()))

    def test_file_whose_end_is_lost_keeps_its_beginning(self):
        video = self.do(self.world.upload("leavy", "video", b"v" * (CHUNK_BYTES + 10)))
        last_chunk = self.world.rows(b"blob/" + video.blob.id.encode())[-1]
        self.do(self.world.table.delete(last_chunk, b"data"))
        found = self.exported("leavy")
        self.assertEqual(found["files/home/video"], b"v" * CHUNK_BYTES + bytes(10))
        self.assertIn(b"video: 10 bytes from offset 1,048,576 are", found["MISSING.txt"])

    def test_content_that_the_store_has_lost(self):
        async def damaged():
            yield b"a beginning"
            raise StorageFailed("DAMAGED", "no copy is left")

        exporting, pieces = self.export_with(damaged())
        self.successResultOf(exporting)
        archive = zipfile.ZipFile(io.BytesIO(b"".join(pieces)))
        self.assertEqual(archive.read("notes/more"), b"a beginning")
        self.assertIn(b"notes/more: only the first 11 bytes", archive.read("MISSING.txt"))

    def test_exports_of_an_account_at_a_time_are_bounded(self):
        async def download():
            async with contextlib.AsyncExitStack() as running:

                async def begin():
                    pieces = self.cloud.exports.zip("leavy", actor="leavy")
                    await anext(await running.enter_async_context(contextlib.aclosing(pieces)))
                    return pieces

                first, _ = await begin(), await begin()
                with self.assertRaisesRegex(PennCloudError, "in progress"):
                    await begin()
                await self.world.export("leavy")  # by an administrator
                await first.aclose()
                await begin()

        self.do(download())

    def test_export_that_a_deletion_overtakes_fails(self):
        async def slow():
            yield b"x"
            await self.deletions.start("leavy", actor="admin", erase_now=True)
            await self.deletions.complete("leavy")

        self.failureResultOf(self.export_with(slow())[0], NoSuchAccount)

    def test_long_work_gives_way(self):
        async def busy():
            for _ in range(5):
                self.world.clock.rightNow += 0.02
                yield bytes(100_000)

        exporting, pieces = self.export_with(busy())
        self.assertEqual(len(pieces), 1)
        self.world.clock.advance(0)
        self.successResultOf(exporting)

    def test_unknown_account(self):
        self.fails(NoSuchAccount, self.world.export("nobody"))


class DeletionTests(LeavingCase):
    def check_deleted(self, world):
        cloud, do = world.cloud, world.run
        self.assertEqual(do(cloud.deletions.get("leavy")).stage, "deleted")
        self.assertEqual({row for row, _ in self.traces(world)}, {"deletions", "jobs/deletion"})
        self.assertEqual(world.rows(b"link/"), [])
        # The file of the other user, and the mail that both had.
        self.assertEqual([len(world.rows(each)) for each in (b"blob/", b"message/")], [1, 1])
        self.assertEqual(do(world.read("other", "theirs.txt")), b"not mine")
        self.assertIn(b"Subject: For both of us", self.mail_of("other", world))
        self.assertEqual(do(world.names("other")), ["theirs.txt"])
        self.assertEqual([str(each) for each in do(cloud.mail.aliases.all())], ["both"])
        self.assertEqual(do(world.receivers("both")), ["other"])
        authors = [each.author for each in do(latest(cloud))]
        self.assertEqual(authors, ["leavy (former member)", "other"])
        self.assertIn(("admin", "delete account", "leavy", "done"), do(world.audited()))

    def check_transferred(self, world):
        cloud, do = world.cloud, world.run
        self.assertEqual(do(cloud.deletions.get("leavy")).stage, "deleted")
        self.assertEqual(
            {row for row, _ in self.traces(world) if not row.endswith("/heir")},
            {"deletions", "jobs/deletion", "mail-aliases"},
        )
        self.assertEqual(do(world.names("heir")), ["leavy"])
        self.assertEqual(do(world.read("heir", "leavy", "note.txt")), b"a note")
        self.assertEqual(do(world.read("heir", "leavy", "Größe", "large.bin")), LARGE)
        self.assertEqual(do(world.names("other")), ["Größe", "theirs.txt"])
        self.assertEqual(do(world.read("other", "Größe", "large.bin")), LARGE)
        [paused] = do(cloud.given_access.paused("heir"))
        do(paused.resume("heir"))
        self.assertEqual(do(cloud.files.open_link(self.world.link.token)).owner, "heir")
        mail = self.mail_of("heir", world)
        counts = [mail.count(b"Subject: " + each) for each in (b"For both of us", b"Only mine")]
        self.assertEqual(counts, [1, 2])
        self.assertEqual(do(cloud.quotas.usage("heir")).total, self.size)
        self.assertEqual([do(world.receivers(n)) for n in ("leavy", "solo")], [["heir"]] * 2)
        self.assertEqual(do(cloud.groups.get("team")).members, ("other",))

    def interrupt_everywhere(self, act, check, serve_s=1000, every=1):
        """Kill `act(world)` after each of its writes, let a frontend run the jobs, and call `check`.

        The first write is left out. It requests the job, and the administrator has no answer yet.
        """
        for writes in sample(itertools.count(2), every=every):
            dying = self.world.restarted()
            dying.table.writes_left = writes
            with contextlib.suppress(Unavailable):
                dying.run(act(dying))
            world = dying.restarted()
            if serve_s:
                world.serve(serve_s)
            try:
                check(world)
            except Exception as error:
                raise AssertionError(f"after {writes} writes: {error!r}") from error
            if dying.table.writes_left:
                break
        return writes

    def test_deletion_completes_after_a_crash_at_any_write(self):
        writes = self.interrupt_everywhere(
            lambda world: world.delete("leavy"), self.check_deleted, every=3
        )
        self.assertGreater(writes, 30)

    def test_transfer_completes_after_a_crash_at_any_write(self):
        self.size = self.do(self.cloud.quotas.usage("leavy")).total
        self.interrupt_everywhere(
            lambda w: w.delete("leavy", "heir"), self.check_transferred, every=3
        )

    def test_a_retry_has_the_audit_entry_of_its_job(self):
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        self.do(self.deletions.retry("leavy", actor="admin"))
        self.do(self.cloud.job_admin.retry("admin", "deletion", "leavy"))
        entries = self.do(self.cloud.audit.page()).entries
        retries = [(each.actor, each.target) for each in entries if each.action == "retry job"]
        self.assertEqual(retries, [("admin", "deletion leavy")] * 2)

    def test_cancelling_completes_after_a_crash_at_any_write(self):
        def check(world):
            self.assertFalse(world.run(world.cloud.accounts.get("leavy")).disabled)
            self.assertEqual(world.run(world.read("leavy", "note.txt")), b"a note")

        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        self.interrupt_everywhere(lambda w: w.cloud.deletions.cancel("leavy", actor="admin"), check)

    def test_heir_has_nothing_as_long_as_a_deletion_can_be_cancelled(self):
        """Otherwise the heir could keep entries without bodies, or delete what counts as transferred."""
        cancelled = []

        def check(world):
            if world.run(world.cloud.deletions.get("leavy")).can_cancel:
                world.run(world.cloud.deletions.cancel("leavy", actor="admin"))
                self.assertEqual(world.rows(b"mail/heir") + world.rows(b"files/heir"), [])
                self.assertEqual([x for x in world.mentions("heir") if "message/" in x[0]], [])
                cancelled.append(world)

        self.interrupt_everywhere(lambda w: w.delete("leavy", "heir"), check, serve_s=0)
        self.size = self.do(self.cloud.quotas.usage("leavy")).total
        cancelled[-1].run(cancelled[-1].delete("leavy", "heir"))
        self.check_transferred(cancelled[-1])

    def test_upkeep_that_the_lock_has_stopped_continues_after_cancelling(self):
        def check(world):
            self.assertEqual(world.run(world.cloud.jobs.find(MAINTENANCE, "leavy")).failures, 0)

        self.do(self.cloud.mail.mailbox("leavy").editor.move("inbox", [1], "junk"))
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        self.world.clock.advance(MAINTENANCE.delay_s)
        self.do(self.cloud.job_runner.run_now(MAINTENANCE, "leavy"))
        self.assertIsNone(self.do(self.cloud.jobs.find(MAINTENANCE, "leavy")))
        self.interrupt_everywhere(lambda w: w.cloud.deletions.cancel("leavy", actor="admin"), check)

    def test_trash_of_files_needs_no_space_at_the_heir(self):
        self.do(self.cloud.files.home("leavy").delete([Item(ROOT, "Größe")]))
        size = self.do(self.cloud.quotas.usage("leavy")).total - len(LARGE)
        self.do(self.cloud.accounts.set_quota("heir", size - 1))
        self.fails(DeletionRefused, self.world.delete("leavy", "heir"))
        self.do(self.cloud.accounts.set_quota("heir", size))
        self.do(self.world.delete("leavy", "heir"))
        self.assertEqual(self.do(self.cloud.quotas.usage("heir")).total, size)

    def test_late_writes_reach_an_heir_who_is_full(self):
        self.do(self.world.delete("leavy", "heir"))
        self.do(self.cloud.accounts.set_quota("heir", 1))
        self.do(self.world.upload("leavy", "late.txt", b"late"))
        self.do(self.deletions.release("leavy", actor="admin"))
        self.assertEqual(self.do(self.world.read("heir", "leavy (2)", "late.txt")), b"late")

    def refuse_reads_of(self, row):
        self.world.table.before(SCANS, lambda scan: self.assertNotEqual(scan.row, row))

    def test_deleting_a_group_reads_no_unrelated_account(self):
        self.refuse_reads_of(b"files/heir")
        self.do(self.deletions.delete_group("team", actor="admin", is_confirmed=True))
        self.fails(NoSuchGroup, self.cloud.groups.get("team"))

    def test_release_completes_after_a_crash_at_any_write(self):
        self.do(self.world.delete("leavy"))
        self.do(self.world.upload("leavy", "late.txt", b"late"))
        self.interrupt_everywhere(
            lambda world: world.cloud.deletions.release("leavy", actor="admin"),
            lambda world: self.assertEqual(self.traces(world), []),
        )

    def test_account_is_locked_before_the_job_runs(self):
        log_in = self.cloud.authenticator.log_in_program
        self.assertIsNotNone(self.do(log_in("leavy", PASSWORD, "::1")))
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        for password in (PASSWORD, self.world.app_password):
            self.assertIsNone(self.do(log_in("leavy", password, "::1")))
        self.assertIsNone(self.do(self.cloud.sessions.find(self.world.session.cookie)))
        self.fails(AccountLeaving, self.cloud.accounts.set_enabled("leavy", True))
        self.assertEqual(self.do(self.world.receivers("leavy")), ["heir"])
        self.assertEqual(self.do(self.world.receivers("team")), ["other"])

    def test_late_writes_are_handed_over_and_deleted(self):
        self.do(self.world.delete("leavy", "heir"))
        self.do(self.cloud.mail.aliases.put("leavy", ["other"]))
        self.do(self.world.upload("leavy", "late.txt", b"late"))
        self.world.serve(LATE_ROUND_S + 100)
        self.assertEqual([row for row in self.world.rows(b"") if b"leavy" in row], [])
        self.assertEqual(self.do(self.world.read("heir", "leavy (2)", "late.txt")), b"late")
        self.assertEqual(self.do(self.world.receivers("leavy")), ["other"])
        self.assertEqual(self.world.rows(b"jobs/deletion"), [])

    def test_heir_can_be_full_or_gone_in_the_late_round(self):
        self.do(self.world.delete("leavy", "heir"))
        self.do(self.cloud.accounts.set_quota("heir", 1))
        self.do(self.world.delete("other", ""))
        self.do(self.deletions.release("leavy", actor="admin"))
        self.do(self.cloud.accounts.create("next", PASSWORD))
        self.do(self.world.delete("heir", "next"))
        self.do(self.world.delete("next"))
        self.do(self.world.upload("heir", "late.txt", b"late"))
        self.do(self.deletions.release("heir", actor="admin"))
        self.assertEqual(self.world.rows(b"files/"), [])

    def test_repeating_a_deletion_changes_nothing(self):
        for _ in range(2):
            self.do(self.world.delete("leavy", "heir"))
        self.assertEqual(self.do(self.world.names("heir")), ["leavy"])
        self.assertIn("to heir", self.fails(DeletionRefused, self.world.delete("leavy", "other")))


class RefusalTests(LeavingCase):
    def test_bad_heirs_change_nothing(self):
        self.do(self.cloud.accounts.set_quota("heir", len(LARGE)))
        version = self.world.table.version
        for new_owner, reason in (
            ("nobody", "no account nobody"),
            ("leavy", "its own data"),
            ("team", "has no team folder"),
            ("heir@example.com", "not an address in a domain"),
            ("heir", "Raise the quota of heir"),
        ):
            self.assertIn(
                reason, self.fails(DeletionRefused, self.world.delete("leavy", new_owner))
            )
        self.fails(NoSuchAccount, self.world.delete("team"))
        self.assertEqual(self.world.table.version, version)

    def test_disabled_heir_is_refused_also_after_the_start(self):
        accounts = self.cloud.accounts
        self.do(accounts.set_enabled("heir", False))
        refusal = self.fails(DeletionRefused, self.world.delete("leavy", "heir"))
        self.assertIn("Enable heir", refusal)
        self.do(accounts.set_enabled("heir", True))
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        self.do(accounts.set_enabled("heir", False))
        self.assertEqual(self.fails(DeletionRefused, self.deletions.complete("leavy")), refusal)
        self.do(self.deletions.cancel("leavy", actor="admin"))

    def test_failed_transfer_deletes_nothing_and_can_continue(self):
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        notes = self.add_notes("heir has too many notes")
        self.fails(PennCloudError, self.world.delete("leavy", "heir"))
        self.assertEqual(self.do(self.deletions.get("leavy")).problem, "heir has too many notes")
        self.assertEqual(self.do(self.world.read("leavy", "note.txt")), b"a note")
        self.assertIn("Cancel it first", self.fails(DeletionRefused, self.world.delete("leavy")))
        self.assertIn("receiving", self.fails(DeletionRefused, self.world.delete("heir")))
        self.fails(DeletionRefused, self.world.delete("other", "leavy"))
        self.fails(DeletionRefused, self.deletions.release("leavy", actor="admin"))
        notes.problem = ""
        self.do(self.world.delete("leavy", "heir"))
        self.assertEqual(self.do(self.world.read("heir", "leavy", "note.txt")), b"a note")
        self.assertIn(
            "too late", self.fails(DeletionRefused, self.deletions.cancel("leavy", actor="admin"))
        )

    def test_cancelling_during_the_transfer_leaves_everything(self):
        notes = self.add_notes()
        before = self.exported("leavy")
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        gate = notes.gate = Deferred()
        deleting = Deferred.fromCoroutine(self.world.delete("leavy", "heir"))
        self.world.clock.advance(0)
        self.do(self.deletions.cancel("leavy", actor="admin"))
        gate.callback(None)
        self.successResultOf(deleting)
        self.world.serve(2 * LATE_ROUND_S)
        self.assertEqual(self.exported("leavy"), before)
        self.assertEqual(self.do(self.world.receivers("leavy")), ["leavy"])
        self.assertEqual(self.do(self.world.read("other", "Größe", "large.bin")), LARGE)
        self.assertEqual(self.do(self.deletions.all()), [])
        entry = ("admin", "delete account", "leavy (data to heir)", "cancelled")
        self.assertIn(entry, self.do(self.world.audited()))

    def test_disabled_account_stays_disabled_after_cancelling(self):
        self.do(self.cloud.accounts.set_enabled("leavy", False))
        self.do(self.deletions.start("leavy", "heir", actor="admin", erase_now=True))
        self.do(self.deletions.cancel("leavy", actor="admin"))
        account = self.do(self.cloud.accounts.get("leavy"))
        self.assertEqual((account.disabled, account.is_leaving), (True, False))

    def test_last_administrator_who_can_log_in(self):
        self.do(self.cloud.accounts.set_administrator("other", True))
        self.do(self.cloud.accounts.set_enabled("other", False))
        self.assertIn("last administrator", self.fails(DeletionRefused, self.world.delete("admin")))

    def test_two_administrators_cannot_be_deleted_at_the_same_time(self):
        self.do(self.cloud.accounts.set_administrator("other", True))
        gate = self.add_notes().gate = Deferred()
        first = Deferred.fromCoroutine(
            self.deletions.start("admin", "heir", actor="other", erase_now=True)
        )
        self.do(self.deletions.start("other", actor="admin", erase_now=True))
        gate.callback(None)
        self.failureResultOf(first, DeletionRefused)
        self.assertFalse(self.do(self.cloud.accounts.get("admin")).disabled)

    def test_first_administrator_is_not_created_again(self):
        accounts = self.cloud.accounts
        self.do(accounts.set_administrator("other", True))
        self.do(self.world.delete("admin"))
        self.do(self.deletions.release("admin", actor="other"))
        self.do(accounts.set_administrator("other", False))
        self.assertFalse(self.do(accounts.needs_first_administrator("admin")))


class NameTests(LeavingCase):
    def test_name_is_reserved_until_it_is_released(self):
        authenticator = self.cloud.authenticator
        for _ in range(10):
            self.do(authenticator.log_in("leavy", "wrong", "::1"))
        self.fails(TooManyAttempts, authenticator.log_in("leavy", PASSWORD, "::1"))
        self.do(self.world.delete("leavy"))
        # What stays is the counter of the client's address.
        self.assertEqual(
            [row.split(b"/")[1] for row in self.world.rows(b"throttle/")], [b"address"]
        )
        self.fails(NameTaken, authenticator.sign_up("leavy", PASSWORD, "::1"))
        self.fails(NameTaken, self.cloud.groups.create("leavy"))
        self.fails(BadAlias, self.cloud.mail.aliases.put("leavy", ["other"]))
        self.do(self.world.upload("leavy", "late.txt", b"late"))
        self.do(self.deletions.release("leavy", actor="admin"))
        self.world.serve(1000)
        self.assertEqual(self.traces(self.world), [])
        self.assertIn(("admin", "release name", "leavy", "done"), self.do(self.world.audited()))

        self.do(authenticator.sign_up("leavy", PASSWORD, "::1"))
        self.assertIsNotNone(self.do(authenticator.log_in("leavy", PASSWORD, "::1")))
        self.assertIsNone(
            self.do(authenticator.log_in_program("leavy", self.world.app_password, ""))
        )
        self.assertEqual(self.do(self.world.names("leavy")), [])
        self.do(say(self.cloud, "leavy", "I am new", "message-1"))
        authors = [each.author for each in self.do(latest(self.cloud))]
        self.assertEqual(authors, ["leavy (former member)", "other", "leavy"])

    def test_name_of_a_group_without_data_is_free_at_once(self):
        self.do(self.deletions.delete_group("team", actor="admin", is_confirmed=True))
        self.fails(NoSuchGroup, self.deletions.delete_group("team", actor="admin"))
        self.assertIn(("admin", "delete group", "team", "done"), self.do(self.world.audited()))
        self.do(self.cloud.groups.create("team"))
        self.world.serve(2 * LATE_ROUND_S)
        self.do(self.cloud.groups.get("team"))

    def test_group_with_data_is_deleted_like_a_user(self):
        self.do(self.world.upload("team", "plan.txt", b"a plan"))
        self.fails(NotConfirmed, self.deletions.delete_group("team", actor="admin"))
        self.do(self.deletions.start_group("team", "heir", actor="admin", erase_now=True))
        self.world.serve(10)
        self.assertEqual(self.do(self.world.read("heir", "team", "plan.txt")), b"a plan")
        self.assertEqual([row for row in self.world.rows(b"") if b"team" in row], [])
        self.fails(NoSuchGroup, self.cloud.groups.get("team"))
        self.assertEqual(self.do(self.deletions.get("team")).state, "deleted")
