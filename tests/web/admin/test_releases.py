"""The overview and `penncloud status` show the release of each machine, and its age."""

import re

from attrs import evolve
from twisted.internet import reactor

from penncloud.cli.diagnosis.status import as_document, as_text
from penncloud.platform.releases import RELEASE_DATE, Release, own_release
from penncloud.platform.resources import version
from penncloud.services.health.reports import ServerReport, machine_releases, read_releases
from tests.processes.cluster import ROOT
from tests.web.admin.overview_case import OverviewCase, text_of

DAY_S = 86400


class ReleaseTests(OverviewCase):
    async def test_the_overview_has_the_release(self):
        self.assertIn(f"running · release {version()}, ", text_of(await self.page(), "machines"))

    async def test_status_has_the_release(self):
        view, now = self.frontend.directory.current, own_release().date + 3.5 * DAY_S
        releases = await read_releases(evolve(self.cloud.environment, reactor=reactor), view.nodes)
        self.assertIn(f"machine-1: {version()}, 3 days old", as_text(view, releases, now))
        [machine] = as_document(view, releases, now)["machines"]
        self.assertEqual(machine["release"], {"version": version(), "build": "", "age_days": 3})

    def test_another_release_reports_its_date(self):
        samples = {
            'penncloud_release_seconds{build="ab"}': 7,
            'penncloud_build_info{version="9"}': 1,
        }
        reports = {"smtp-1": ServerReport("smtp-1", samples=samples)}
        found = machine_releases([self.smtp], reports)
        self.assertEqual(found, {"machine-1": Release("9", "ab", 7)})

    def test_ages(self):
        texts = [Release("1", "", 1).text(1 + days * DAY_S) for days in (-1, 1, 365)]
        self.assertEqual(texts, ["1, released today", "1, 1 day old", "1, 12 months old"])

    def test_the_date_is_the_latest_of_the_changelog(self):
        found = re.findall(r"(?m)^## \[.+\] - (.+)", (ROOT / "CHANGELOG.md").read_text())
        self.assertEqual(found[0], RELEASE_DATE)
