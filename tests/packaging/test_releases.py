"""Earlier releases come from the history, and the repository marks what is generated."""

import re
import sys
import tarfile
import zipfile
from pathlib import Path

from packaging.version import Version
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.resources import version
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from tests.documentation.generated import PAGES
from tests.packaging.builds import ROOT, run
from tests.packaging.releases import PREVIOUS, RELEASES, Release

_NO_CLONE = None if (ROOT / ".git").exists() else "this is not a git clone"
_ARCHIVES = ("*.tar", "*.tar.*", "*.tgz", "*.txz", "*.whl", "*.zip")


def output_of_previous(code):
    return run(sys.executable, "-c", code, cwd=PREVIOUS.source()).strip()


def tracked(*patterns):
    return run("git", "ls-files", "--", *patterns, cwd=ROOT).splitlines()


def members(path):
    if zipfile.is_zipfile(path):
        with zipfile.ZipFile(path) as archive:
            return archive.namelist()
    with tarfile.open(path) as archive:
        return archive.getnames()


class TableTests(SynchronousTestCase):
    def test_it_has_all_earlier_releases_and_the_last_one_is_the_previous(self):
        own = Version(version()).release[:2]
        listed = re.findall(r"(?m)^## \[(.+)\] - ", (ROOT / "CHANGELOG.md").read_text())
        earlier = {x for x in (Version(each).release[:2] for each in listed) if x < own}
        self.assertLessEqual(earlier, {each.number for each in RELEASES.values()})
        self.assertEqual(PREVIOUS.number, max(earlier))

    def test_the_floor_is_the_data_version_of_the_previous_release(self):
        code = "from penncloud.rpc.registration import DATA_VERSION; print(DATA_VERSION)"
        self.assertEqual(int(output_of_previous(code)), COMPATIBILITY_FLOOR)
        self.assertGreater(DATA_VERSION, COMPATIBILITY_FLOOR, "each release needs a migration")

    def test_a_release_reports_its_own_version(self):
        code = "from penncloud.platform.resources import version; print(version())"
        self.assertEqual(output_of_previous(code), PREVIOUS.version)


class RepositoryTests(SynchronousTestCase):
    skip = _NO_CLONE

    def test_only_a_lack_of_history_skips_tests(self):
        directory = Path(self.mktemp()).absolute()
        whole = directory / "whole"
        shallow = directory / "shallow"
        run("git", "init", whole)
        git = ("git", "-C", whole, "-c", "user.name=a", "-c", "user.email=a@example.org")
        for message in ("first", "second"):
            run(*git, "commit", "--allow-empty", "--no-gpg-sign", "-m", message)
        run("git", "clone", "--depth=1", whole.as_uri(), shallow)
        second, first = (Release("1.0.0", x) for x in run(*git, "rev-list", "HEAD").split())

        self.assertIn("git fetch --unshallow", first.missing_requirement(shallow))
        self.assertIn("not a git clone", first.missing_requirement(directory))
        self.assertEqual(first.missing_requirement(whole), "")
        self.assertEqual(second.missing_requirement(shallow), "")

    def test_no_archive_has_our_source(self):
        with_source = [
            name
            for name in tracked(*_ARCHIVES)
            if any("penncloud/" in x and x.endswith(".py") for x in members(ROOT / name))
        ]
        self.assertEqual(with_source, [], "build releases with tests/packaging/releases.py")

    def test_generated_pages_are_marked(self):
        marked = tracked(":(attr:linguist-generated)")
        self.assertEqual({f"docs/{name}" for name in PAGES} - set(marked), set())

    def test_each_pattern_of_the_attributes_has_a_file(self):
        for line in (ROOT / ".gitattributes").read_text().splitlines():
            if line.startswith("/"):
                self.assertTrue(tracked(":(glob)" + line.split()[0][1:]), line)
