from pathlib import Path

from OpenSSL import SSL
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.tls.contexts import ReloadingContext


class OfAnotherUser(ReloadingContext):
    """Obeys the mode of its file, also if the tests run as root."""

    def __init__(self, path):
        super().__init__(str(path))
        self._path = path

    def load(self):
        if not self._path.stat().st_mode & 0o004:
            raise ConfigurationError("permission denied")
        return SSL.Context(SSL.TLS_SERVER_METHOD)


class ReloadingTests(SynchronousTestCase):
    def test_renewed_file_is_loaded_once_it_is_made_readable(self):
        path = Path(self.mktemp())
        path.write_text("old")
        path.chmod(0o644)
        files = OfAnotherUser(path)
        old = files.context()
        path.write_text("renewed")
        path.chmod(0o600)
        self.assertIs(files.context(), old)
        self.assertFalse(files.has_valid_files())
        path.chmod(0o644)
        self.assertIsNot(files.context(), old)
        self.assertTrue(files.has_valid_files())
