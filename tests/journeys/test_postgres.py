"""One journey of each feature, repeated on a cloud that keeps its data in PostgreSQL and S3."""

import os

from twisted.python.reflect import namedAny
from twisted.trial.reporter import TestResult
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.services.cloud import FEATURE_SCOPES
from tests.processes import postgres, s3_server

JOURNEYS = {
    "accounts": "test_accounts.AccountJourney.test_sign_up_log_in_and_change_the_password",
    "files": "test_files.FilesJourney.test_upload_and_download",
    "documents": "test_documents.TogetherJourney.test_two_people_write_and_undo_only_their_own",
    "sharing": "test_files_sharing.SharingJourney.test_share_with_a_user_and_by_link",
    "teams": "test_team_folders.TeamFolderJourney.test_work_together_and_leave",
    "mail": "test_mail.MailJourney.test_send_reply_and_forward",
    "chat": "test_chat.ChatJourney.test_conversation",
    "calendars": "test_calendar.CalendarJourney.test_invite_move_and_answer",
    "contacts": "test_contacts.ContactsJourney.test_sender_becomes_a_contact",
    "search": "test_search.SearchJourney.test_find_a_document_by_its_words",
    "notifications": "test_notifications.NotificationJourney"
    ".test_what_is_new_reaches_every_tab_once_and_reading_clears_it",
    "push": "test_push.PushJourney.test_a_lost_device_is_removed_on_another_one",
    "joining": "test_joining.JoiningTests.test_import_invitation_and_manager",
    "console": "test_admin.AdminJourney.test_a_frontend_is_disabled_and_enabled",
    "backups": "test_backups.BackupJourney.test_set_up_print_the_key_and_watch_the_first_backup",
}


class ListTests(SynchronousTestCase):
    def test_every_feature_with_pages_has_a_journey(self):
        self.assertEqual(set(FEATURE_SCOPES) - set(JOURNEYS), set(), "add one to JOURNEYS")


class PostgresJourneys(SynchronousTestCase):
    skip = postgres.MISSING or s3_server.MISSING or None

    def repeat(self, name):
        self.patch(os, "environ", {**os.environ, **s3_server.VARIABLES})
        path, _, test = name.rpartition(".")
        journey, result = namedAny(f"tests.journeys.{path}")(test), TestResult()
        journey.store = "postgres"
        journey.run(result)
        for _, reason in result.skips:
            raise SkipTest(reason)
        problems = [failure.getTraceback() for _, failure in result.errors + result.failures]
        self.assertEqual(result.successes, 1, "\n".join(problems))


def _test_of(journey):
    return lambda case: case.repeat(journey)


for _feature, _journey in JOURNEYS.items():
    setattr(PostgresJourneys, f"test_{_feature}", _test_of(_journey))
