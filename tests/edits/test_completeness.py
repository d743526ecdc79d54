"""Compares the routes to which pages post with the table of edits."""

from pathlib import Path

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from tests.edits.rows import ROWS_BY_MODULE
from tests.edits.table import TestedBy
from tests.web.frontend import start_frontend

_ROWS = [row for rows in ROWS_BY_MODULE.values() for row in rows]
_ADVICE = "Change a module in tests/edits/rows/, see docs/developing/edits.md."


class CompletenessTests(TestCase):
    def test_each_route_of_the_pages_has_a_row(self):
        frontend = start_frontend(reactor)
        self.addCleanup(frontend.stop)
        offered = {
            rule.rule.replace("/@<group>", "")
            for rule in frontend.site.application.url_map.iter_rules()
            if "POST" in rule.methods and not rule.rule.startswith("/api/")
        }
        listed = {route for row in _ROWS for route in row.routes.split()}
        faults = [f"{each} has no row." for each in sorted(offered - listed)]
        faults += [f"{each} has a row, but does not exist." for each in sorted(listed - offered)]
        if faults:
            self.fail("\n".join([*faults, _ADVICE]))

    def test_the_named_tests_exist(self):
        for row in _ROWS:
            if isinstance(row, TestedBy):
                path, _, name = row.test.partition(": ")
                source = (Path(__file__).parents[2] / path).read_text()
                self.assertTrue(name and name in source, row.test)
