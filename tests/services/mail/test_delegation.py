"""The rules by which alice gives bob and carol access to her mail, and by which that access ends."""

from attrs import evolve
from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.consequences import Action
from penncloud.services.base.records import RowCache
from penncloud.services.base.revocable import revocable_key
from penncloud.services.base.rights import SYSTEM
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.identity.accounts import ACCOUNT
from penncloud.services.identity.credentials import REVOKING
from penncloud.services.identity.logins.requesters import AccessChanged
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.mail.delegation import (
    DELEGATION,
    KEEP_ACTIONS_DAYS,
    MAX_DELEGATES,
    BadDelegation,
)
from penncloud.services.mail.mailbox.cells import SHARED
from penncloud.services.mail.mailbox.delegates import (
    DELEGATE_ACTIONS,
    DELEGATES,
    Delegate,
    DelegateAction,
    find_delegate,
)
from penncloud.services.mail.mailbox.mailbox import NoSuchEntry
from penncloud.services.mail.mailbox.withheld import may_be_private
from penncloud.services.mail.sending.sending import Recipients
from penncloud.store.table import Unavailable
from tests.harness.memory_table import READS
from tests.services.mail.world import START_S, MailWorld

DAY_S = 86_400
LINK = f"http://localhost/reset?token={'ab' * 24}"


class DelegationCase(SynchronousTestCase):
    def setUp(self):
        self.world = MailWorld(users=("alice", "bob", "carol"))
        self.cloud, self.do = self.world.cloud, self.successResultOf
        self.delegation = self.world.mail.delegation
        self.mailbox = self.world.mail.mailbox("alice")

    def grant(self, user, until=START_S + 100, requester=SYSTEM):
        return self.delegation.grant("alice", user, until, requester)

    async def admitted(self):
        now = self.world.environment.now()
        row = self.mailbox.row
        return [x for x in ("bob", "carol") if await find_delegate(row, "alice", x, now)]

    def assert_admitted(self, *users):
        self.assertEqual(self.do(self.admitted()), list(users))

    def change_account(self, name, **fields):
        """Change an account, without the steps that follow such a change."""
        account = replace(self.do(self.cloud.accounts.get(name)), **fields)
        self.do(USER_ROWS.open(self.world.table, name).put(ACCOUNT, account))


class PreviewTests(DelegationCase):
    def preview(self, verb, name):
        found = self.do(self.cloud.previews.of(Action(verb, name), actor="admin")).consequences
        return [(each.effect, each.subject, each.text) for each in found if each.kind == "delegate"]

    def test_disabling_or_deleting_either_user_ends_the_delegation(self):
        self.do(self.grant("bob"))
        ended = [("loss", "alice/bob", "bob can no longer read and answer the mail of alice.")]
        for verb in ("disable", "delete"):
            self.assertEqual(self.preview(verb, "alice"), ended)
            self.assertEqual(self.preview(verb, "bob"), ended)
            self.assertEqual(self.preview(verb, "carol"), [])

    def test_expired_and_other_delegations_are_not_named(self):
        self.do(self.grant("bob"))
        self.do(self.grant("carol", START_S + 200))
        self.world.offset_s += 100
        self.assertEqual(self.preview("disable", "bob"), [])
        self.assertEqual([each[1] for each in self.preview("disable", "alice")], ["alice/carol"])


class GrantTests(DelegationCase):
    def test_a_new_end_changes_only_that_delegate(self):
        for user in ("bob", "carol"):
            self.do(self.grant(user))
        self.world.offset_s += 10
        self.do(self.grant("bob", START_S + 20))
        found = self.do(self.delegation.delegates("alice"))
        self.assertEqual(
            [(each.user, each.since, each.until) for each in found],
            [("carol", START_S, START_S + 100), ("bob", START_S, START_S + 20)],
        )

    def test_an_expired_delegation_is_not_continued(self):
        self.do(self.grant("bob"))
        self.world.offset_s += 100
        self.assertEqual(self.do(self.delegation.delegates("alice")), [])
        self.do(self.grant("bob", START_S + 200))
        [found] = self.do(self.delegation.delegates("alice"))
        self.assertEqual(found.since, START_S + 100)

    def test_the_number_of_delegates_is_limited(self):
        others = [Delegate(f"user{n}", START_S, START_S + 100) for n in range(MAX_DELEGATES - 1)]
        self.do(self.mailbox.row.write([DELEGATES.put(others)]))
        for _ in range(2):
            self.do(self.grant("bob"))
        self.failureResultOf(self.grant("carol"), BadDelegation)

    def test_a_disabled_user_and_a_past_end_are_refused(self):
        self.change_account("carol", disabled=True)
        self.failureResultOf(self.grant("carol"), BadDelegation)
        self.failureResultOf(self.grant("bob", START_S), BadDelegation)

    def test_a_request_from_before_a_password_reset_adds_no_delegate(self):
        intruder = self.do(self.cloud.accounts.get("alice"))
        self.do(self.grant("carol"))
        self.change_account("alice", password_hash="new")
        self.failureResultOf(self.grant("bob", requester=intruder), AccessChanged)
        self.do(self.delegation.run_job("alice"))
        self.assert_admitted("carol")

    def test_the_owner_and_the_audit_log_are_told(self):
        self.do(self.grant("bob"))
        removals = [self.do(self.delegation.remove("alice", "bob")) for _ in range(2)]
        self.assertEqual(removals, [True, False])
        entries = self.do(self.cloud.audit.page()).entries
        self.assertEqual(
            sorted(each.action for each in entries if each.target == "alice to bob"),
            ["delegate mail", "stop delegating mail"],
        )
        sources = [each.notification_source() for each in self.cloud.features]
        news = self.do(self.cloud.notifications.news("alice", list(filter(None, sources))))
        self.assertIn("bob can read and answer your mail", [x.title for x in news.notifications])


class EndTests(DelegationCase):
    def setUp(self):
        super().setUp()
        self.do(self.grant("bob"))
        self.do(self.grant("carol", START_S + 200))

    def test_removing_one_delegate_keeps_the_other(self):
        self.do(self.delegation.remove("alice", "bob"))
        self.assert_admitted("carol")
        listed = [self.do(self.world.mail.mailbox(x).row.keys(SHARED)) for x in ("bob", "carol")]
        self.assertEqual(listed, [[], ["alice"]])

    def test_it_stops_what_the_delegate_has_scheduled_in_the_name_of_the_owner(self):
        scheduling, to = self.world.mail.scheduling, "carol@penncloud"
        recipients = Recipients((NamedAddress("", to),), (), (), (parse_address(to),))
        options = {"send_at": START_S + 50, "requester": SYSTEM}
        for sender in ("alice@penncloud", "bob@penncloud"):
            message = self.world.message()
            self.do(scheduling.schedule("bob", sender[0], sender, recipients, message, **options))
        self.do(self.delegation.remove("alice", "bob"))
        self.assertEqual(self.do(scheduling.count("bob")), 1)

    def test_the_job_runs_at_the_first_end_also_without_a_log(self):
        self.assertEqual(self.do(self.delegation.run_job("alice")), START_S + 100)

    def test_a_revocation_ends_those_that_are_not_kept(self):
        kept = [revocable_key("mail_delegates", "bob")]
        self.assertEqual([self.do(self.delegation.revoke("alice", kept)) for _ in "12"], [1, 0])
        self.assert_admitted("bob")

    def test_a_cached_right_ends_at_its_time(self):
        cache = RowCache("test", self.world.table, 10**6, self.world.environment.now)
        for _ in range(3):
            self.do(cache.get("key", self.admitted))
        self.world.offset_s += 100
        self.assertEqual(self.do(cache.get("key", self.admitted)), ["carol"])

    def test_access_ends_with_either_account_before_any_job(self):
        self.change_account("bob", disabled=True)
        self.assert_admitted("carol")
        self.change_account("alice", disabled=True)
        self.assert_admitted()

    def test_access_ends_when_a_revocation_begins(self):
        self.do(USER_ROWS.open(self.world.table, "alice").put(REVOKING, True))
        self.assert_admitted()

    def test_the_next_owner_of_a_name_has_no_access(self):
        self.do(USER_ROWS.open(self.world.table, "bob").delete(ACCOUNT))
        self.assert_admitted("carol")
        self.change_account("carol", tag="second")
        self.assert_admitted()

    def test_the_job_runs_at_each_end_and_then_daily_until_the_log_is_empty(self):
        action = DelegateAction.of(START_S, "bob", "read", "inbox", ["Hi"])
        self.do(self.mailbox.row.write([DELEGATE_ACTIONS.append(action)]))
        expired_s = KEEP_ACTIONS_DAYS * DAY_S
        for passed_s, next_s in ((0, 100), (100, 200), (200, 200 + DAY_S), (expired_s, None)):
            self.world.offset_s = START_S + passed_s
            self.assertEqual(self.do(self.delegation.run_job("alice")), next_s and START_S + next_s)

    def test_the_log_comes_in_pages(self):
        for subject in "abc":
            action = DelegateAction.of(START_S, "bob", "read", "inbox", [subject])
            self.do(self.mailbox.row.write([DELEGATE_ACTIONS.append(action)]))
        first, before = self.do(self.delegation.actions("alice", None, 2))
        rest, end = self.do(self.delegation.actions("alice", before, 2))
        self.assertEqual(([x.subjects[0] for x in first + rest], end), (list("cba"), None))


class PrivateMailTests(DelegationCase):
    def send(self):
        self.do(self.world.mail.notices.send("alice@penncloud", "Private", LINK))

    async def add(self, folder_id, text=LINK, **fields):
        """Add a message from outside that has no sign of a link in its header, and return its content."""

        async def pieces():
            yield content

        content = f"From: eve@example.org\r\nSubject: Look\r\n\r\n{text}\r\n".encode()
        async with self.mailbox.storing(pieces()) as new:
            summary = evolve(new.summary, is_external=True)
            await self.mailbox.additions.add(folder_id, evolve(new, summary=summary, **fields))
        return content

    async def only_entry(self, folder_id):
        [message] = [each async for each in self.mailbox.all(folder_id)]
        return message.entry

    def visible(self):
        return self.do(self.mailbox.folder("inbox")).messages

    def test_it_returns_only_after_the_last_delegate(self):
        self.send()
        for user in ("bob", "carol"):
            self.do(self.grant(user))
        self.do(self.delegation.remove("alice", "bob"))
        self.assertEqual(self.visible(), 0)
        self.do(self.world.run_jobs(0))
        self.do(self.delegation.revoke("alice", ()))
        self.do(self.world.run_jobs(0))
        self.assertEqual(self.visible(), 1)

    def test_the_owner_reads_it_in_pages(self):
        self.do(self.grant("bob"))
        for _ in range(2):
            self.send()
        first, second = self.do(self.delegation.withheld("alice", "", 5))
        self.assertEqual(self.do(self.delegation.withheld("alice", first.entry.id, 5)), [second])
        self.failureResultOf(self.delegation.read_withheld("alice", "unknown"), NoSuchEntry)

    def test_nothing_is_withheld_after_a_transfer_to_an_owner_without_delegates(self):
        self.send()
        self.do(self.delegation.follow_transfer("alice"))
        self.assertEqual(self.visible(), 1)

    def test_a_pasted_link_is_searched_for_while_it_can_be_valid(self):
        for age_days in (27, 29):
            self.do(self.add("inbox", date=START_S - age_days * DAY_S))
        self.do(self.grant("bob"))
        self.assertEqual(self.do(self.only_entry("inbox")).date, START_S - 29 * DAY_S)

    def during_each_search(self, change):
        """Await `change()` whenever the search for private mail reads a message."""

        async def interrupt(request):
            if request.row.startswith(b"message/") and not running:
                running.append(request)
                await change()
                running.clear()

        running = []
        self.do(self.add("inbox", "Hello"))
        self.world.table.before(READS, interrupt)

    def test_a_delegate_who_is_added_during_a_search_waits_for_the_next(self):
        carol = Delegate("carol", START_S, START_S + 100)
        self.during_each_search(lambda: self.mailbox.row.write([DELEGATES.put([carol])]))
        self.do(self.grant("bob"))
        self.assert_admitted()

    def test_nobody_is_admitted_while_the_search_does_not_catch_up(self):
        self.during_each_search(lambda: self.add("inbox", "Hello"))
        self.failureResultOf(self.grant("bob"), Unavailable)
        self.assert_admitted()

    def test_an_old_message_without_its_header_fields_is_searched(self):
        self.do(self.add("inbox", date=START_S - 29 * DAY_S))
        self.assertTrue(
            may_be_private(replace(self.do(self.only_entry("inbox")), fields=""), START_S)
        )

    def test_a_large_message_returns_whole_with_the_facts_of_its_delivery(self):
        facts = {
            "return_path": "eve@example.org",
            "junk_reason": "blocked",
            "delivered_to": {"alice": "alice+shop@penncloud"},
        }
        content = self.do(self.add("junk", LINK + "\r\n" + ("x" * 70 + "\r\n") * 8000, **facts))
        before = self.do(self.only_entry("junk"))
        self.do(self.grant("bob"))
        self.do(self.delegation.remove("alice", "bob"))
        after = self.do(self.only_entry("junk"))
        self.assertEqual(after, replace(before, id=after.id, thread=after.thread, added=START_S))
        self.assertTrue(self.do(self.world.bodies.read_all(after.id, len(content) + 1)) == content)

    def test_it_returns_to_the_inbox_if_its_folder_is_gone(self):
        folder = self.do(self.mailbox.folder_list.create("Club"))
        self.do(self.add(folder.id))
        self.do(self.grant("bob"))
        self.do(self.mailbox.editor.delete_folder(folder.id))
        self.do(self.delegation.remove("alice", "bob"))
        self.assertEqual(self.visible(), 1)

    def test_only_a_scheduled_message_with_a_link_prevents_a_delegation(self):
        for purpose, text in (("snoozed", LINK), ("scheduled", "Hello")):
            folder = self.do(self.mailbox.folder_list.for_purpose(purpose))
            self.do(self.add(folder.id, text))
        self.do(self.grant("bob"))
        self.do(self.delegation.remove("alice", "bob"))
        self.do(self.add(folder.id))
        self.failureResultOf(self.grant("bob"), BadDelegation)

    def test_a_draft_without_a_link_is_not_refused(self):
        self.do(self.add("inbox", "Hello"))
        self.do(self.grant("bob"))
        withholding = self.mailbox.additions.withholding
        self.do(withholding.refuse_private(self.do(self.only_entry("inbox")).id))

    def test_the_job_completes_a_grant_that_a_crash_has_interrupted(self):
        self.send()
        hook = self.world.table.refuse(READS, lambda each: each.row.startswith(b"message/"))
        self.failureResultOf(self.grant("bob", START_S + DAY_S), Unavailable)
        hook.stop()
        self.assert_admitted()
        self.do(self.world.run_jobs(DELEGATION.delay_s))
        self.assertEqual(self.visible(), 0)
        self.assert_admitted("bob")
