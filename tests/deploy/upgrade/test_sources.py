"""What `penncloud upgrade` takes as its source."""

from pathlib import Path

from hypothesis import given, seed, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.upgrade.sources import Source, copy_checkout, parse_source, read_wheel
from penncloud.platform.errors import ConfigurationError
from tests.deploy.upgrade.wheels import make_wheel, write


class SourceTests(SynchronousTestCase):
    def setUp(self):
        self.root = Path(self.mktemp()).absolute()
        self.checkout = self.root / "my checkout"
        write(self.checkout / "pyproject.toml", '[project]\nname = "penncloud"')
        write(self.checkout / "penncloud/constraints.txt")

    def test_urls_are_taken_as_git_and_browsers_show_them(self):
        for typed, url in {
            " https://example.org/a/b.git@v1\n": "https://example.org/a/b.git@v1",
            "git+https://example.org/a/b/": "https://example.org/a/b",
            "https://example.org/a/b#v1": "https://example.org/a/b@v1",
            "https://example.org/a/b/releases/tag/v1": "https://example.org/a/b@v1",
            "https://example.org/a/b/-/tree/main": "https://example.org/a/b@main",
            "git@example.org:a/b.git": "ssh://git@example.org/a/b.git",
            "file:///srv/b@v1": "file:///srv/b@v1",
        }.items():
            self.assertEqual(parse_source(typed), Source("git", f"git+{url}"))

    def test_a_wrong_source_is_explained(self):
        root = self.root
        write(root / "a.tar.gz")
        write(root / "old/pyproject.toml", '[project]\nname = "penncloud"')
        (root / "cut.whl").write_bytes(make_wheel(root / "a.whl", "1").read_bytes()[:-30])
        for typed, words in {
            "": "is empty",
            "0.5": "cannot find",
            "https://example.org/penncloud.whl": "download the file",
            root: f"did you mean {self.checkout}",
            root / "a.tar.gz": "unpack it",
            root / "cut.whl": "damaged",
            root / "old": "too old",
            make_wheel(root / "old.whl", "0.4.0", lock=""): "too old",
            make_wheel(root / "other.whl", "1", name="other"): "not a wheel of PennCloud",
        }.items():
            self.assertIn(
                words, str(self.assertRaises(ConfigurationError, parse_source, str(typed)))
            )

    @seed(1)
    @settings(max_examples=100, deadline=None, database=None)
    @given(st.lists(st.sampled_from(["git+", "file://", "https://", *"a@:#~é ", ".whl", "%00"])))
    def test_any_text_is_a_url_or_explained(self, parts):
        try:
            self.assertRegex(parse_source("".join(parts)).location, r"^git\+\w+://")
        except ConfigurationError as error:
            self.assertTrue(str(error))

    def test_earlier_builds_environments_and_clouds_are_not_packaged(self):
        for name in ("build/lib/stale.py", "venv/pyvenv.cfg", "data/LOCK", "penncloud/._a.py"):
            write(self.checkout / name)
        copy_checkout(self.checkout, self.root / "copy")
        copied = {each.name for each in (self.root / "copy").rglob("*")}
        self.assertEqual(copied, {"pyproject.toml", "penncloud", "constraints.txt"})

    def test_the_build_depends_only_on_the_code(self):
        first, again, other = (
            read_wheel(make_wheel(self.root / name, "1", code)).release
            for name, code in ("a1", "b1", "c2")
        )
        self.assertEqual(first, again)
        self.assertNotEqual(first, other)
