"""Static files."""

from __future__ import annotations

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.resources import static_dir
from penncloud.web.core.statics import Statics


class StaticsTests(SynchronousTestCase):
    def test_vendored_files_have_licences(self) -> None:
        """Each folder of static/vendor/ has a licence."""
        folders = [path for path in (static_dir() / "vendor").iterdir() if path.is_dir()]
        self.assertTrue(folders)
        for folder in folders:
            self.assertTrue(list(folder.glob("LICENSE*")), folder.name)

    def test_address_changes_with_the_content(self) -> None:
        """Hashed URLs let browsers cache files without expiry."""
        directory = Path(self.mktemp())
        directory.mkdir()
        (directory / "a.js").write_text("1")
        first = Statics(directory).url("a.js")
        (directory / "a.js").write_text("2")
        self.assertNotEqual(first, Statics(directory).url("a.js"))

    def test_unknown_name(self) -> None:
        """A wrong name in a template is an error when the page is rendered."""
        with self.assertRaises(KeyError):
            Statics(static_dir()).url("js/nothing.js")
