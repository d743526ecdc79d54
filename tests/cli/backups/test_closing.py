"""When a restore into an empty directory closes all access."""

import io
from types import SimpleNamespace

from msgspec.structs import replace

from penncloud.cli._main import parser
from penncloud.cli._privacy import was_private
from penncloud.cli.backups import _restore_questions
from penncloud.deploy.data_directory.cloud_configuration import CloudConfiguration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.platform.errors import ConfigurationError
from tests.cli.backups.offline import OfflineCase
from tests.cli.backups.release_backups import backup_of


class ClosingCase(OfflineCase):
    """The backup is unencrypted and of an earlier release, so it does not tell whether it was private."""

    def setUp(self):
        super().setUp()
        self.old_backup = backup_of(self, "0.3")

    def restored(self, *options):
        self.layout = Layout.at(self.mktemp())
        return self.restore("--single", *options, target=self.old_backup)


class PrivateCloudTests(ClosingCase):
    def test_a_private_cloud_keeps_its_access_and_holds_its_mail(self):
        output = self.restored()
        self.assertIn("all access is as in the backup", output)
        self.assertIn("is on hold", output)
        self.assertNotIn(b'"disabled":true', self.values_of("storage-1")[b"user/alice", b"account"])

    def test_a_cloud_that_others_will_reach_is_closed(self):
        for option in (
            "--host=0.0.0.0",
            "--set=http.lb_url=https://cloud.example.test",
            "--set=lb.trusted_proxies=127.0.0.1",
            "--close-access",
        ):
            self.assertIn("[account:alice]", self.restored(option, "--dry-run"), option)

    def test_the_record_of_a_backup_comes_before_its_settings(self):
        manifest = self.save()
        self.assertFalse(was_private(manifest))
        self.assertTrue(was_private(replace(manifest, is_private=True)))

        def by_settings(values, host="127.0.0.1", advertise=""):
            setup = SavedSetup(CloudConfiguration(values), host, advertise)
            return was_private(replace(manifest, is_private=None, configuration=setup.text))

        self.assertTrue(by_settings({"cluster.domain": "example.test"}))
        self.assertFalse(by_settings({"cluster.acme_names": ["cloud.example.test"]}))
        self.assertFalse(by_settings({"http.host_names": ["cloud.example.test"]}))
        self.assertFalse(by_settings({}, host="::", advertise="127.0.0.1"))
        self.assertFalse(by_settings({}, advertise="192.0.2.1"))
        self.assertFalse(by_settings({}, host=""))


class Terminal(io.StringIO):
    def isatty(self):
        return True


class QuestionTests(ClosingCase):
    def setUp(self):
        super().setUp()
        self.questions = []
        self.patch(_restore_questions, "sys", SimpleNamespace(stdin=Terminal(), stdout=Terminal()))

    def is_closed(self, answer, *options):
        def answer_with(question):
            self.questions.append(question)
            return answer

        self.patch(_restore_questions, "optional_input", answer_with)
        self.output = self.restored(*options)
        return b'"disabled":true' in self.values_of("storage-1")[b"user/alice", b"account"]

    def test_only_the_word_nothing_reopens_access(self):
        for answer, is_closed in (("", True), ("y", True), ("Nothing", False)):
            self.assertEqual(self.is_closed(answer, "--host=0.0.0.0"), is_closed, answer)
        self.assertRegex(self.output, r"is from \d{4}-\d\d-\d\d \d\d:\d\d UTC")

    def test_scripts_private_clouds_and_options_get_no_question(self):
        self.assertFalse(self.is_closed(""))
        self.assertTrue(self.is_closed("nothing", "--close-access"))
        _restore_questions.sys.stdin = io.StringIO()
        self.assertTrue(self.is_closed("nothing", "--host=0.0.0.0"))
        self.assertEqual(self.questions, [])

    def test_replacing_a_running_cloud_needs_a_yes_in_a_terminal(self):
        def confirm(answer, *options):
            self.patch(_restore_questions, "optional_input", lambda _: answer)
            arguments = parser("restore").parse_args(["restore", "x", "--replace", *options])
            _restore_questions.confirm_loss(arguments, manifest, progress)

        manifest, progress = self.save(), SimpleNamespace(print=self.questions.append)
        self.assertRaisesRegex(ConfigurationError, "nothing was changed", confirm, "")
        self.assertIn("Everything since 2023-11-14", self.questions[0])
        confirm("yes")
        confirm("", "--yes")
        _restore_questions.sys.stdin = io.StringIO()
        confirm("")
