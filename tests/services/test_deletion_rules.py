"""When a deletion starts, waits, is refused and is canceled. The owners have no data."""

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.bindings import bind
from penncloud.services.identity.groups import NoSuchGroup
from penncloud.services.leaving.deletions import (
    DELAYED_DELETION,
    DELETION,
    KEPT_DAYS,
    DeletionRefused,
    GroupInUse,
)
from penncloud.store.table import Unavailable
from tests.harness.memory_table import WRITES
from tests.services.leaving_world import DAY_S, KeptCase, LeavingWorld, Notes


class RulesCase(KeptCase):
    def setUp(self):
        self.world = LeavingWorld()
        self.cloud, self.do = self.world.cloud, self.world.run
        self.deletions, self.groups = self.cloud.deletions, self.cloud.groups
        self.do(self.world.add_users())

    def start(self, name, new_owner="", **options):
        return self.deletions.start(name, new_owner, actor="admin", **options)

    def account(self, name):
        return self.do(self.cloud.accounts.get(name))

    def create_team(self):
        self.do(self.groups.create("team", members=["other"]))
        self.do(self.groups.update("team", has_folder=True))


class StartTests(RulesCase):
    def test_access_has_ended_before_any_job_runs_and_delegations_do_not_return(self):
        delegation = self.cloud.mail.delegation
        self.do(delegation.grant("other", "leavy", self.world.environment.now() + DAY_S, SYSTEM))
        self.do(self.start("leavy"))
        status = self.status("leavy")
        self.assertEqual((status.erase_at - status.started).days, KEPT_DAYS)
        self.assertIn(("admin", "delete account", "leavy", "done"), self.do(self.world.audited()))
        self.assertFalse(self.do(self.deletions.cancel("leavy", actor="admin")))
        self.assertEqual(self.do(delegation.delegates("other")), [])
        self.assertFalse(self.do(self.cloud.people.identify(["leavy"]))["leavy"].is_disabled)

    def test_the_job_locks_an_account_if_the_request_was_interrupted(self):
        hook = self.world.table.refuse(WRITES, lambda each: each.row.startswith(b"user/"))
        self.fails(Unavailable, self.start("leavy"))
        self.fails(Unavailable, self.start("other", "heir"))
        hook.stop()
        self.do(self.cloud.accounts.set_enabled("heir", False))
        self.fails(DeletionRefused, self.deletions.complete("other"))
        self.do(self.deletions.complete("leavy"))
        self.assertTrue(self.account("leavy").is_leaving)
        self.assertTrue(self.account("other").is_leaving)

    def test_a_transfer_is_shown_as_running_until_the_job_has_done_it(self):
        self.do(self.start("leavy", "heir"))
        status = self.status("leavy")
        self.assertEqual((status.stage, status.transfer_to), ("locking", "heir"))
        self.assertNotIn("done", {outcome for *_, outcome in self.do(self.world.audited())})
        self.wait(0)
        self.assertEqual(self.status("leavy").stage, "deleted")
        news = self.do(self.cloud.notifications.news("heir")).notifications
        self.assertEqual([x.title for x in news], ["The data of leavy was transferred to you"])

    def test_a_retry_does_not_wait_for_the_backoff(self):
        self.do(self.start("leavy", "heir"))
        self.do(self.cloud.accounts.set_enabled("heir", False))
        self.fails(DeletionRefused, self.deletions.complete("leavy"))
        self.do(self.cloud.accounts.set_enabled("heir", True))
        self.do(self.deletions.retry("leavy"))
        self.wait(0)
        self.assertEqual(self.status("leavy").stage, "deleted")

    def test_a_retry_replaces_a_lost_job(self):
        self.do(self.start("leavy", "heir"))
        self.do(self.cloud.jobs.cancel(DELAYED_DELETION, "leavy"))
        self.do(self.deletions.retry("leavy"))
        self.wait(0)
        self.assertEqual(self.status("leavy").stage, "deleted")

    def test_a_group_without_data_keeps_its_name_if_it_has_a_new_owner(self):
        self.do(self.groups.create("team"))
        self.delete("team", "heir", is_group=True)
        self.assertIsNotNone(self.do(self.deletions.get("team")))

    def test_a_group_keeps_no_members_after_its_transfer(self):
        self.create_team()
        self.delete("team", "heir", is_group=True)
        self.fails(NoSuchGroup, self.groups.get("team"))
        self.assertEqual(self.do(self.world.receivers("team")), ["heir"])

    def test_a_repetition_needs_no_new_owner_and_can_erase_the_kept_data(self):
        self.delete("leavy", "heir")
        self.do(self.start("leavy"))
        self.wait(0)
        self.assertIsNotNone(self.account("leavy"))
        self.do(self.start("leavy", erase_now=True))
        self.wait(0)
        self.assertIsNone(self.account("leavy"))
        self.do(self.start("leavy"))

    def test_erasing_does_not_change_the_job_of_a_deletion(self):
        self.do(self.start("leavy", erase_now=True))
        self.do(self.deletions.erase("leavy", actor="admin"))
        self.assertIsNone(self.do(self.cloud.jobs.find(DELAYED_DELETION, "leavy")))
        self.delete("other")
        self.do(self.deletions.erase("other", actor="admin"))
        self.assertIsNone(self.do(self.cloud.jobs.find(DELETION, "other")))
        entries = self.do(self.cloud.audit.page()).entries
        self.assertEqual([x.target for x in entries if x.action == "erase deleted data"], ["other"])


class RefusalTests(RulesCase):
    def test_an_owner_who_is_not_being_deleted_is_neither_erased_nor_restored(self):
        for name in ("leavy", "nobody"):
            self.fails(DeletionRefused, self.deletions.erase(name, actor="admin"))
            self.fails(DeletionRefused, self.deletions.cancel(name, actor="admin"))

    def test_a_lock_without_a_deletion_can_be_canceled(self):
        self.do(self.cloud.accounts.lock("leavy", ""))
        self.do(self.deletions.cancel("leavy", actor="admin"))
        self.assertFalse(self.account("leavy").disabled)

    def test_a_group_that_is_being_deleted_receives_nothing(self):
        self.create_team()
        self.do(self.deletions.start_group("team", "heir", actor="admin"))
        self.fails(DeletionRefused, self.deletions.check("leavy", "team", is_group=False))
        self.fails(DeletionRefused, self.start("leavy", "team"))
        self.do(self.start("leavy", "other"))

    def test_only_a_group_in_use_needs_a_confirmation(self):
        for name in ("unused", "joined", "mailed", "invited"):
            self.do(self.groups.create(name))
        self.do(self.groups.add("joined", "other"))
        self.do(self.groups.update("mailed", outside=["eve@example.org"]))
        folder = self.do(self.cloud.files.home("other").create_folder(ROOT, "Plans"))
        self.do(
            self.cloud.files.shares("other").share(folder, "invited", can_edit=False, is_group=True)
        )
        for name in ("joined", "mailed", "invited"):
            self.fails(GroupInUse, self.deletions.delete_group(name, actor="admin"))
        self.do(self.deletions.delete_group("unused", actor="admin"))


class FailureTests(RulesCase):
    def add_failing(self, error):
        """Add a feature that is deleted first and fails, and one with data that is deleted next."""

        class Failing(Notes):
            async def delete(self, owner):
                raise error

        self.cloud.features += [Notes(self.world.table), Failing(self.world.table)]
        self.do(self.world.table.put(b"notes/leavy", b"first", b"Buy milk"))
        self.fails(type(error), self.world.delete("leavy"))
        self.assertIsNotNone(self.account("leavy"))

    def test_a_failing_feature_stops_the_deletion_but_not_the_other_features(self):
        self.add_failing(PennCloudError("stuck"))
        self.assertEqual((self.world.rows(b"notes/"), self.status("leavy").problem), ([], "stuck"))

    def test_an_outage_stops_all_features(self):
        self.add_failing(Unavailable("no answer"))
        self.assertEqual(self.world.rows(b"notes/"), [b"notes/leavy"])


class CrashTests(RulesCase):
    """A request ends right after it has written the deletion, so only its job can continue."""

    def crash(self, request):
        def lose_answer(sent, _):
            if sent.row == b"deletions":
                raise Unavailable("no answer")

        hook = self.world.table.after(WRITES, lose_answer)
        self.fails(Unavailable, request)
        hook.stop()
        self.wait(1)

    def test_the_job_locks_the_account(self):
        self.crash(self.start("leavy"))
        self.assertTrue(self.account("leavy").is_leaving)

    def test_the_job_erases_the_data_before_its_time(self):
        self.delete("leavy")
        self.wait(1)
        self.crash(self.deletions.erase("leavy", actor="admin"))
        self.assertIsNone(self.account("leavy"))

    def test_the_job_releases_the_name_also_after_the_late_round(self):
        self.do(self.world.delete("leavy"))
        self.wait(1)
        self.crash(self.deletions.release("leavy", actor="admin"))
        self.assertIsNone(self.do(self.deletions.get("leavy")))

    def test_the_job_unlocks_the_account_of_a_canceled_deletion(self):
        self.delete("leavy")
        self.crash(self.deletions.cancel("leavy", actor="admin"))
        self.wait(KEPT_DAYS)
        self.assertFalse(self.account("leavy").is_leaving)


class CancelTests(RulesCase):
    def test_the_job_undoes_the_lock_of_a_run_that_was_in_progress(self):
        self.delete("leavy")
        self.do(self.deletions.cancel("leavy", actor="admin"))
        self.do(self.cloud.accounts.lock("leavy", ""))
        self.wait(1)
        self.assertFalse(self.account("leavy").is_leaving)

    def test_the_next_deletion_does_not_show_the_problem_of_a_canceled_one(self):
        self.do(self.start("leavy", "heir"))
        self.do(self.cloud.accounts.set_enabled("heir", False))
        self.fails(DeletionRefused, self.deletions.complete("leavy"))
        self.do(self.deletions.cancel("leavy", actor="admin"))
        self.do(self.start("leavy", "other"))
        self.assertIsNone(self.status("leavy").problem)


class ReleaseTests(RulesCase):
    def test_it_ends_the_references_to_all_names_of_an_account(self):
        self.do(self.cloud.renaming.rename("admin", "leavy", "lea"))
        bindings = self.do(bind(self.world.table, ["leavy", "lea"]))
        for name in ("leavy", "lea"):
            refusal = self.fails(DeletionRefused, self.deletions.release(name, actor="admin"))
            self.assertIn("only after its deletion", refusal)
        self.do(self.world.delete("leavy"))
        self.do(self.deletions.release("lea", actor="admin"))
        ended = self.do(self.cloud.references.ended(["leavy", "lea", "other"], bindings))
        self.assertEqual(ended, {"leavy", "lea"})

    def test_other_kept_accounts_keep_their_new_owners(self):
        self.delete("leavy", "heir")
        self.do(self.world.delete("other"))
        self.do(self.deletions.release("other", actor="admin"))
        self.assertEqual(self.account("leavy").new_owner, "heir")

    def test_a_deleted_group_is_no_longer_a_new_owner(self):
        self.create_team()
        self.delete("leavy", "team")
        self.do(self.deletions.hurry("leavy"))
        self.assertEqual(self.account("leavy").new_owner, "team")
        self.do(self.deletions.start_group("team", "heir", actor="admin"))
        self.do(self.deletions.hurry("leavy"))
        self.assertEqual(self.account("leavy").new_owner, "")
