"""A rollback by backup does not end with all accounts closed."""

from penncloud.cli.running._rollback_backups import _Search
from tests.services.backups.case import BackupTestCase


class RollbackTests(BackupTestCase):
    def test_a_release_that_would_close_access_is_told_to_reopen_it(self):
        self.fill()
        self.save()
        for version, reopens in ((12, False), (13, True)):
            backup = _Search(version, "c1", "", None, "").newest_in(str(self.directory.absolute()))
            self.assertEqual(backup.arguments[-2:] == ["--reopen", "all"], reopens)
