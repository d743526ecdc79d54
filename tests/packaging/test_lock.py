"""The locks of tested versions agree with pyproject.toml, and every installation uses them."""

import json
import re
from importlib import metadata

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name
from packaging.version import Version
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.releases import LOCK, locked_versions
from tests.packaging.builds import ROOT, run
from tests.packaging.requirements import PINS, REQUIREMENTS, applying


class LockTests(SynchronousTestCase):
    def test_it_has_exactly_what_the_requirements_need(self):
        locked, seen, waiting = locked_versions(), set(), applying(REQUIREMENTS.values())
        while waiting:
            if (each := waiting.pop()) not in seen:
                seen.add(each)
                version = locked.get(canonicalize_name(each.name))
                self.assertTrue(version and version in each.specifier, f"{each}: run scripts/lock")
                needed = map(Requirement, metadata.requires(each.name) or ())
                waiting += applying(needed, each.extras)
        self.assertEqual(
            {canonicalize_name(x.name) for x in seen}, {x.name for x in applying(PINS)}
        )

    def test_every_python_gets_the_same_version_of_a_library(self):
        self.assertEqual([each.name for each in PINS], list(locked_versions()))

    def test_the_tests_run_with_the_locked_versions(self):
        for each in applying(PINS):
            self.assertIn(metadata.version(each.name), each.specifier, each.name)

    def test_it_names_no_registry(self):
        self.assertNotIn("://", LOCK.read_text())

    def test_every_installation_uses_it(self):
        names = ("README.md", "Containerfile", "scripts/ec2/user-data.sh", "docs/**/*.md")
        text = "\n".join(path.read_text() for name in names for path in ROOT.glob(name))
        commands = re.findall(r"\bpipx? (?:--\S+ )*install [^`\n]*", text)
        self.assertGreater(len(commands), 8)
        self.assertEqual([x for x in commands if not re.search("constraints|--no-deps", x)], [])

    def test_the_image_has_the_tested_python(self):
        version = (ROOT / ".python-version").read_text().strip()
        self.assertIn(f"ARG BASE=python:{version}-slim\n", (ROOT / "Containerfile").read_text())

    def test_libraries_whose_private_names_we_need_have_upper_bounds(self):
        for name in ("dns-lexicon", "libpff-python", "twisted", "zxcvbn"):
            self.assertIn("<", {each.operator for each in REQUIREMENTS[name].specifier}, name)

    def test_the_manual_names_each_library_that_declares_a_copyleft_licence(self):
        page = (ROOT / "docs/decisions/dependencies.md").read_text().partition("## Licences")[2]
        for each in applying(PINS):
            fields = metadata.metadata(each.name)
            declared = [fields.get_all(x) for x in ("License", "License-Expression", "Classifier")]
            if re.search(r"\b([AL]?GPL|MPL)", str(declared)):
                self.assertIn(each.name, page)


class BrowserLibraryTests(SynchronousTestCase):
    def test_none_is_committed(self):
        if not (ROOT / ".git").exists():
            self.skipTest("not a clone")
        git = ("git", "-c", f"safe.directory={ROOT}", "-C", ROOT)
        self.assertEqual(run(*git, "ls-files", "static/vendor", "node_modules", "*.min.*"), "")

    def test_pdf_js_has_the_fix_of_cve_2026_16633(self):
        packages = json.loads((ROOT / "package-lock.json").read_text())["packages"]
        version = packages["node_modules/pdfjs-dist"]["version"]
        self.assertGreaterEqual(Version(version), Version("6.2.108"))
        self.assertTrue(version in (ROOT / "static/vendor/pdfjs/pdf.min.mjs").read_text())
