"""This release answers as the previous one did, except where `replay/differences.txt` gives a reason."""

import json
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from twisted.internet.testing import MemoryReactorClock
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from tests.compatibility import offered
from tests.compatibility.cloud import DOMAIN, Cloud
from tests.compatibility.replay import formulas
from tests.compatibility.replay.clients import Player
from tests.compatibility.replay.comparison import Simplifier, differences
from tests.compatibility.replay.reasons import unexplained
from tests.compatibility.replay.script import read_cases
from tests.packaging.releases import PREVIOUS
from tests.processes.cluster import ROOT
from tests.tiers import second_tier
from tests.web.frontend import start_frontend

_OPTIONS = (
    *("--single", "--tls=off", "--coordinators=1", "--storage=1", "--http=1"),
    *(f"--domain={DOMAIN}", "--set=http.workers=0", "--set=smtp.retry_seconds=[86400]"),
)


def _previous_routes():
    """Return the methods and paths that both releases have. `test_offered` checks which ones must stay."""
    command = ["git", "show", f"{PREVIOUS.commit}:tests/compatibility/offered.txt"]
    previous = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    present = set(offered.routes(start_frontend(MemoryReactorClock()).site.application))
    present |= {line.replace("<path>", "<>") for line in present}  # A path can be a single name.
    return [tuple(line.split()[1:]) for line in previous if line in present]


def _replay(cases, directory, codes):
    """Return the simplified responses of a cloud that has run with each of `codes` in turn."""
    with ExitStack() as stack:
        first, *later = codes
        cloud = stack.enter_context(Cloud(directory, first))
        cloud.start(*_OPTIONS)
        for code in later:
            cloud.wait_for_data_version(COMPATIBILITY_FLOOR)
            cloud.run("down")
            cloud = stack.enter_context(Cloud(directory, code))
            cloud.start()
        player = stack.enter_context(Player(cloud))
        responses = [player.play(each) for each in cases]
    simplifier = Simplifier(player.variables | {"directory": str(directory)}, time.time())
    return list(map(simplifier.response, responses))


@second_tier
class BehaviorTests(SynchronousTestCase):
    def assert_explained(self, subject, names, old, *results):
        found = [
            f"{name} -> {path}: {before!r} is now {after!r}"
            for new in results
            for name, *responses in zip(names, old, new, strict=True)
            for path, before, after in differences(*responses)
        ]
        if problems := unexplained(subject, found):
            self.fail("\n".join(["", *(each[:600] for each in problems)]))

    def compare(self, subject, cases):
        """Compare the previous release with a new cloud, and with an upgrade that is not finalized."""
        histories = [PREVIOUS.source()], [ROOT], [PREVIOUS.source(), ROOT]
        directories = [Path(self.mktemp()).absolute() for _ in histories]
        with ThreadPoolExecutor() as pool:
            results = pool.map(partial(_replay, cases), directories, histories)
        self.assert_explained(subject, [each.name for each in cases], *results)

    def test_requests_and_commands_have_the_results_of_the_previous_release(self):
        self.compare("requests", read_cases(_previous_routes()))

    def test_imports_and_ldap_have_the_results_of_the_previous_release(self):
        if not (shutil.which("slapd") and shutil.which("ldapmodify")):
            raise SkipTest("needs slapd and ldap-utils")
        self.compare("onboarding", read_cases(folder="onboarding"))

    def test_the_examples_of_the_manual_have_the_results_of_the_previous_release(self):
        self.compare("manual", read_cases(folder="manual"))

    def test_formulas_keep_the_values_of_the_previous_release(self):
        if not shutil.which("node"):
            raise SkipTest("needs node")
        texts = formulas.generate()
        old = formulas.calculate(PREVIOUS.source(), texts)
        valued = {
            x: result for x, result in zip(texts, old, strict=True) if formulas.is_value(result)
        }
        new = formulas.calculate(ROOT, valued)
        # As texts, so that each array is compared as a whole.
        self.assert_explained(
            "formulas", valued, map(json.dumps, valued.values()), map(json.dumps, new)
        )


class ComparisonTests(SynchronousTestCase):
    def paths(self, old, new):
        simplifier = Simplifier({}, 1_800_000_000)
        responses = (simplifier.response({"status": 200, "body": each}) for each in (old, new))
        return [path for path, _, _ in differences(*responses)]

    def test_additions_and_other_ids_and_times_are_no_differences(self):
        for old, new in (
            ('[{"a": 1}]', '[{"a": 1, "b": 2}]'),
            ("<a><b>1</b></a>", "<a><c/><b>1</b></a>"),
            ("one\ntwo", "one\nnew\ntwo"),
            ("9f86d081884c7d65 at 1800000001", "2c26b46b68ffc68f at 1800000020"),
        ):
            self.assertEqual(self.paths(old, new), [])

    def test_a_port_is_masked_only_after_its_host(self):
        simplifier = Simplifier({"imap_port": "20000"}, 1_800_000_000)
        kept = ["DTSTART:20411027T020000", "quota 20000 of 2000000"]
        response = simplifier.response({"reply": "\n".join([*kept, "at 127.0.0.1:20000"])})
        self.assertEqual(response["reply"], [*kept, "at <host>"])

    def test_losses_and_changes_are_differences(self):
        for old, new, path in (
            ('[{"a": 1, "b": 2}]', '[{"a": 1}]', ".body[].b"),
            ("[1, 2]", "[2, 1]", ".body"),
            ("[1]", "[1, 2]", ".body"),
            ("<a><b>1</b></a>", "<a><b>2</b></a>", ".body.b"),
            ("one\ntwo", "two\none", ".body"),
            ('{"ends": 1802592000}', '{"ends": 1807776000}', ".body.ends"),
        ):
            self.assertEqual(self.paths(old, new), [path])
