"""A frontend's job runner deletes owners who have used every feature."""

import re

from attrs import evolve
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import PennCloudError
from penncloud.services.base.jobs.runner import JobRunner
from penncloud.services.calendars import leaving
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.calendars.scheduling.incoming import read_message
from penncloud.services.calendars.scheduling.reception import Origin
from penncloud.services.collections.collections import ObjectTooLarge
from penncloud.services.mail.sending_limits import SendingLimits, TooManyToday
from penncloud.services.migrations.calendars_meetings import STALE_INVITATIONS
from penncloud.store.table import Unavailable
from tests.rights.attempts import world
from tests.rights.rows.calendars import event
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, OWNER, STRANGER
from tests.rights.world import COLLEAGUE, NEWCOMER

OUTSIDER = "pat@outside.test"


def meeting(uid, organizer, *attendees, more=(), method=""):
    def address(name):
        return name if "@" in name else f"{name}@penncloud"

    people = [f"ORGANIZER:mailto:{address(organizer)}"]
    people += [f"ATTENDEE:mailto:{address(each)}" for each in attendees]
    return event(uid, *people, *more, method=method)


class DeletionCase(SynchronousTestCase):
    def setUp(self):
        self.servers = Servers(world().present)
        self.cloud, self.wait = self.servers.cloud, self.servers.wait

    def send(self, user, request):
        return world().send(user, request, servers=self.servers)

    def organize(self, user, uid, *attendees, more=()):
        content = meeting(uid, user, *attendees, more=more)
        self.send(user, f"PUT /calendars/{user}/default/{uid}.ics {content}")

    def receive(self, user, content):
        reception = self.cloud.feature(CalendarsFeature).scheduling.reception
        self.wait(reception.receive(user, read_message(content), Origin("proven", OUTSIDER)))

    def serve(self, seconds=30):
        runner = JobRunner(self.cloud.jobs, self.cloud.table, self.cloud.environment, "http-1", 0)
        runner.start()
        self.servers.clock.pump([0.5] * 2 * seconds)
        self.wait(runner.stop())

    def delete(self, name, new_owner="", *, erase_now=True):
        deletions = self.cloud.deletions
        start = deletions.start_group if name == "lab" else deletions.start
        self.wait(start(name, new_owner, actor=ADMIN, erase_now=erase_now))

    def deletion(self, name):
        return self.wait(self.cloud.deletions.get(name))

    def assert_finished(self, name):
        deletion = self.deletion(name)
        self.assertEqual((deletion.stage, deletion.problem), ("deleted", ""))

    def copies(self, owner, uid):
        views = self.wait(self.cloud.calendars.owned_by(owner))
        return [item for view in views if (item := self.wait(view.find(uid)))]

    def active_copies(self, owner, uid):
        return [x for x in self.copies(owner, uid) if b"STATUS:CANCELLED" not in x.data]

    def mailed_methods(self):
        async def read():
            mail = self.cloud.mail
            return [
                re.search(rb"method=\W?(\w+)", await mail.bodies.read_all(x.message_id, 10**5))[1]
                async for x in mail.queue.all()
                if x.recipients[0].address == OUTSIDER
            ]

        return sorted(self.wait(read()))


class FinishingTests(DeletionCase):
    def meet_outsider(self):
        self.organize(OWNER, "private", OUTSIDER, more=["CLASS:PRIVATE"])
        self.receive(OWNER, meeting("theirs", OUTSIDER, OWNER, method="REQUEST"))
        [item] = self.copies(OWNER, "theirs")
        view = self.wait(self.cloud.calendars.open(OWNER, "default"))
        scheduling = self.cloud.feature(CalendarsFeature).scheduling
        self.wait(scheduling.answer(view, item.name, "ACCEPTED"))
        self.assertEqual(self.mailed_methods(), [b"REPLY", b"REQUEST"])

    def check_finishes(self, new_owner):
        self.meet_outsider()
        self.delete(OWNER, new_owner)
        self.serve()
        self.assert_finished(OWNER)
        self.assertEqual(self.deletion(OWNER).skipped, ())
        self.assertEqual(self.mailed_methods(), [b"CANCEL", b"REPLY", b"REPLY", b"REQUEST"])

    def test_with_a_new_owner(self):
        self.check_finishes(COLLEAGUE)

    def test_with_a_group_as_the_new_owner(self):
        self.check_finishes("lab")

    def test_without_a_new_owner(self):
        self.check_finishes("")

    def test_a_group(self):
        self.delete("lab", NEWCOMER)
        self.serve()
        self.assert_finished("lab")

    def test_a_deletion_that_was_stuck_continues(self):
        self.meet_outsider()

        async def refuse(*_):
            raise Unavailable("stuck")

        stuck = self.patch(SendingLimits, "count_recipients", refuse)
        self.delete(OWNER, COLLEAGUE)
        self.serve(3)
        self.assertEqual(self.deletion(OWNER).stage, "deleting")
        stuck.restore()
        self.serve()
        self.assert_finished(OWNER)
        self.assertEqual(self.mailed_methods(), [b"CANCEL", b"REPLY", b"REPLY", b"REQUEST"])

    def test_a_damaged_event_is_skipped_and_reported(self):
        self.organize(OWNER, "bad", OUTSIDER)
        self.organize(OWNER, "good", OUTSIDER)
        view = self.wait(self.cloud.calendars.open(OWNER, "default"))
        item = self.wait(view.get("bad.ics"))
        put = evolve(view.as_put(item.name, item.content, item.notes), data=b"BEGIN:VCALENDAR")
        self.wait(view.write([put]))
        self.delete(OWNER, COLLEAGUE)
        self.serve()
        self.assertTrue(self.flushLoggedErrors())
        self.assert_finished(OWNER)
        self.assertEqual(len(self.copies(COLLEAGUE, "good")), 1)
        for address in ("/admin/deletions", "/api/v1/deletions/owner", "/admin/audit"):
            self.assertIn("owner/default/bad.ics", self.send(ADMIN, f"GET {address}").body)

    def test_a_meeting_that_cannot_be_transferred_is_canceled(self):
        self.organize(OWNER, "large", OUTSIDER)
        add_missing = leaving.add_missing

        async def add_small(view, puts, **options):
            if any(each.uid == "large" for each in puts):
                raise ObjectTooLarge("too large")
            return await add_missing(view, puts, **options)

        self.patch(leaving, "add_missing", add_small)
        self.delete(OWNER, COLLEAGUE)
        self.serve()
        self.assertTrue(self.flushLoggedErrors(ObjectTooLarge))
        self.assert_finished(OWNER)
        self.assertEqual(self.mailed_methods(), [b"CANCEL", b"REQUEST"])

    def test_a_cancellation_that_is_not_sent_is_reported(self):
        self.organize(OWNER, "review", OUTSIDER)

        async def refuse(*_):
            raise TooManyToday(100, 0)

        self.patch(SendingLimits, "count_recipients", refuse)
        self.delete(OWNER)
        self.serve()
        self.assert_finished(OWNER)
        self.assertEqual(
            self.deletion(OWNER).skipped,
            ("calendars/owner/default/review.ics: not all participants have been told",),
        )

    def test_a_failing_feature_does_not_keep_the_data_of_the_others(self):
        async def fail(_owner):
            raise PennCloudError("broken")

        broken = self.patch(self.cloud.feature(CalendarsFeature), "delete", fail)
        self.delete(OWNER)
        self.serve(3)
        self.assertEqual(self.deletion(OWNER).problem, "broken")
        self.assertEqual(self.wait(self.cloud.mail.usage(OWNER)), 0)
        broken.restore()
        self.serve()
        self.assert_finished(OWNER)

    def test_the_new_owner_is_told_once(self):
        self.delete(OWNER, COLLEAGUE)
        self.serve()
        self.wait(self.cloud.deletions.hurry(OWNER))
        listed = self.send(COLLEAGUE, "GET /api/v1/notifications").body
        self.assertEqual(listed.count("The data of owner was transferred to you"), 1)


class TransferredMeetingTests(DeletionCase):
    def test_a_new_owner_who_was_invited_has_it_once_with_their_reminder(self):
        self.organize(OWNER, "review", COLLEAGUE, STRANGER)
        alarm = ["BEGIN:VALARM", "ACTION:DISPLAY", "TRIGGER:-PT7M", "END:VALARM"]
        [invitation] = self.copies(COLLEAGUE, "review")
        content = meeting("review", OWNER, COLLEAGUE, STRANGER, more=alarm)
        self.send(COLLEAGUE, f"PUT /calendars/{COLLEAGUE}/default/{invitation.name} {content}")
        self.delete(OWNER, COLLEAGUE)
        self.wait(self.cloud.deletions.complete(OWNER))
        [item] = self.copies(COLLEAGUE, "review")
        self.assertIn("organizer", item.notes)
        self.assertIn(b"TRIGGER:-PT7M", item.data)

    def test_organizer_and_new_owner_see_the_same_answer(self):
        self.organize(STRANGER, "review", OWNER)
        [item], view = self.copies(OWNER, "review"), self.wait(self.cloud.calendars.open(OWNER))
        self.wait(self.cloud.scheduling.answer(view, item.name, "ACCEPTED"))
        self.delete(OWNER, COLLEAGUE)
        self.wait(self.cloud.deletions.complete(OWNER))
        for user in (STRANGER, COLLEAGUE):
            [item] = self.copies(user, "review")
            self.assertEqual(item.content.main.get("ATTENDEE").parameter("PARTSTAT"), "DECLINED")


class CanceledMeetingTests(DeletionCase):
    def check_cancellation(self, organizer, new_owner, *others, erase_now=False):
        self.organize(organizer, "review", OWNER, *others)
        self.delete(OWNER, new_owner, erase_now=erase_now)
        self.wait(self.cloud.deletions.complete(OWNER))
        self.send(organizer, f"DELETE /calendars/{organizer}/default/review.ics")
        self.assertEqual(self.active_copies(new_owner, "review"), [])

    def test_of_a_colleague(self):
        self.check_cancellation(STRANGER, COLLEAGUE)

    def test_of_a_colleague_after_the_erasure(self):
        self.check_cancellation(STRANGER, COLLEAGUE, erase_now=True)

    def test_to_which_the_new_owner_was_also_invited(self):
        self.check_cancellation(STRANGER, COLLEAGUE, COLLEAGUE)

    def test_of_the_new_owner(self):
        self.check_cancellation(COLLEAGUE, COLLEAGUE)

    def test_that_a_group_has_received(self):
        self.check_cancellation(STRANGER, "lab")

    def test_of_the_former_owner(self):
        self.organize(OWNER, "review", COLLEAGUE, STRANGER)
        self.delete(OWNER, COLLEAGUE)
        self.wait(self.cloud.deletions.complete(OWNER))
        views = self.wait(self.cloud.calendars.owned_by(COLLEAGUE))
        [key] = [x.key for x in views if x.key != "default" and self.wait(x.find("review"))]
        self.send(COLLEAGUE, f"DELETE /calendars/{COLLEAGUE}/{key}/review.ics")
        for user in (COLLEAGUE, STRANGER):
            self.assertEqual(self.active_copies(user, "review"), [])

    def test_that_was_transferred_by_an_earlier_version(self):
        self.organize(STRANGER, "review", OWNER, COLLEAGUE)
        [item] = self.copies(OWNER, "review")
        self.delete(OWNER, COLLEAGUE)
        self.wait(self.cloud.deletions.complete(OWNER))
        views = self.wait(self.cloud.calendars.owned_by(COLLEAGUE))
        view = next(each for each in views if each.key.startswith("from-"))
        self.wait(view.write([view.as_put(item.name, item.content, item.notes)]))
        self.wait(self.cloud.job_runner.run_now(STALE_INVITATIONS))
        self.send(STRANGER, f"DELETE /calendars/{STRANGER}/default/review.ics")
        self.assertEqual(self.active_copies(COLLEAGUE, "review"), [])

    def test_that_is_private(self):
        self.organize(OWNER, "review", COLLEAGUE, more=["CLASS:PRIVATE"])
        self.delete(OWNER, COLLEAGUE)
        self.wait(self.cloud.deletions.complete(OWNER))
        self.assertEqual(self.active_copies(COLLEAGUE, "review"), [])
