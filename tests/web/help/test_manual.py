"""The manual as the product shows it, and all links from the product to it."""

import re
from html import unescape
from pathlib import Path
from tempfile import TemporaryDirectory

from markdown_it import MarkdownIt
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster
from penncloud.platform.resources import manual_dir
from penncloud.services.base.declarations import Feature
from penncloud.services.base.findings import Finding
from penncloud.services.cloud import Cloud
from penncloud.services.health.checks import Checks
from penncloud.services.health.help_sections import SECTIONS, with_help
from penncloud.web.core import help_links
from penncloud.web.core.help_links import Reader
from penncloud.web.help._manual import INDEX, Manual
from penncloud.web.help._pages import parse_page, table_of_contents
from tests.harness.memory_table import MemoryTable
from tests.tiers import second_tier
from tests.web.frontend import environment_for

PACKAGE = Path(help_links.__file__).parents[2]
TEMPLATES = {f"{x.parts[-3]}/{x.name}": x for x in PACKAGE.glob("web/*/templates/*.html")}
MANUAL = Manual(manual_dir)
ADMIN, MEMBER = Reader("admin"), Reader("member")


def targets_of(reader):
    pages = list(MANUAL.pages_for(reader))
    sections = {f"{page.name}#{x.anchor}" for page in pages for x in page.sections_for(reader)}
    return sections | {page.name for page in pages}


def words(html):
    return unescape(re.sub("<[^>]*>", "", str(html))).split()


class LinkTests(SynchronousTestCase):
    def test_the_targets_of_all_tables_and_findings_exist(self):
        named = {*SECTIONS.values(), *help_links.BY_TEMPLATE.values()}
        named.update(
            help_links.FOR_MEMBERS, help_links.SECTIONS_FOR_ADMINS, *help_links.BY_PART.values()
        )
        for path in PACKAGE.rglob("*.py"):
            named.update(re.findall(r'"/help/([\w/#-]+)"', path.read_text()))
        self.assertEqual(named - targets_of(ADMIN), set())

    def test_settings_link_to_sections_that_their_readers_get(self):
        for_admins, for_members = targets_of(ADMIN), targets_of(MEMBER)
        links = [
            (name, target, name.startswith("admin/") or "is_admin" in line)
            for name, path in TEMPLATES.items()
            for line in path.read_text().splitlines()
            for target in re.findall(r"""(?:help_link\(["']|"/help/)([\w/#-]+)""", line)
        ]
        self.assertGreater(len(links), 20)
        dead = [
            (name, target)
            for name, target, is_for_admins in links
            if target not in (for_admins if is_for_admins else for_members)
        ]
        self.assertEqual(dead, [])

    def test_the_frame_names_only_templates_that_exist(self):
        unused = [
            start
            for start in help_links.BY_TEMPLATE
            if not any(x.startswith(start) for x in TEMPLATES)
        ]
        self.assertEqual(unused, [])

    def test_each_part_and_each_source_of_findings_has_help(self):
        cloud = Cloud(MemoryTable(), environment_for(Clock()), Cluster())
        self.assertEqual({each.name for each in cloud.parts.all}, set(help_links.BY_PART))
        # These two only collect the findings of other sources.
        sources = {each.name for each in Checks(cloud, None).all} - {"features", "hosts"}
        sources |= {x.name for x in cloud.features if type(x).findings is not Feature.findings}
        self.assertEqual(sources - SECTIONS.keys(), set())

    def test_a_finding_gets_the_section_of_its_key_its_subject_or_its_check(self):
        findings = [
            Finding("bad", "a", "", key="full"),
            Finding("bad", "clocks", ""),
            Finding("bad", "new", ""),
        ]
        anchors = [each.help.partition("#")[2] for each in with_help("reports", findings)]
        self.assertEqual(
            anchors, ["a-disk-is-full-or-slow", "the-system-clock-is-wrong", "a-service-is-down"]
        )

    def test_the_table_of_contents_has_all_pages_of_members(self):
        groups = table_of_contents(MANUAL.page(INDEX), MEMBER)
        listed = {each.name for group in groups.values() for each in group}
        self.assertEqual(listed | {"faq"}, {each.name for each in MANUAL.pages_for(MEMBER)})


class RenderingTests(SynchronousTestCase):
    def test_anchors_are_those_of_github(self):
        page = parse_page(
            "a", '# A\n## `[b_c]`: "D" - é?\n```sh\n# comment\n```\n## A\n### [A](b.md)\n'
        )
        self.assertEqual([each.anchor for each in page.sections], ["a", "b_c-d---é", "a-1", "a-2"])

    def test_only_links_that_lead_somewhere_stay_and_no_picture_is_from_outside(self):
        root = Path(self.enterContext(TemporaryDirectory()))
        (root / "using").mkdir()
        (root / "faq.md").write_text("# F\n## Running the cloud\n### Hidden\n## Shown\n")
        (root / "using/chat.md").write_text("# Chat\n")
        (root / "using/a.md").write_text(
            "# A\n[1](../faq.md#shown) [2](../faq.md#hidden) [3](chat.md)\n[4](../../setup.py) [5](#a)"
            " [6](https://example.org/) https://cloud.example.org ![](https://example.org/a.png)"
        )
        [(_, html)] = Manual(lambda: root).render("using/a", Reader("member", frozenset({"chat"})))
        self.assertIn('<a href="/help/faq#shown">1</a> 2 3\n4 <a', html)
        addresses = re.findall('(?:href|src)="(.*?)"', html)
        self.assertEqual(addresses, ["/help/faq#shown", "/help/using/a#a", "https://example.org/"])

    @second_tier
    def test_each_page_has_the_words_and_the_inner_links_of_plain_markdown(self):
        parser = MarkdownIt("commonmark").enable(["table", "strikethrough"])
        for page in MANUAL.pages_for(ADMIN):
            plain = parser.render((manual_dir() / f"{page.name}.md").read_text())
            shown = " ".join(f"{x.title} {html}" for x, html in MANUAL.render(page.name, ADMIN))
            self.assertEqual(words(shown), words(plain), page.name)
            inner = re.findall(r'<a href="(?:#|(?:\.\./)?[a-z][\w/-]*\.md)', plain)
            self.assertEqual(shown.count('<a href="/help/'), len(inner), page.name)
