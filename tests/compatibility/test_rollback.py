"""The previous release works on every kind of data that this one writes before the finalization."""

import json
import re
from copy import deepcopy
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.base.jobs.finalization import ROLLBACK_S
from tests.compatibility.cloud import Cloud
from tests.compatibility.data_checks import ChecksSince08
from tests.compatibility.make_release_data import record, start_options
from tests.compatibility.survey import differences, survey
from tests.packaging.releases import PREVIOUS
from tests.processes.cluster import ROOT
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PHASE = "servers"


def _as_shown_now(previous):
    """Return the previous release's survey without what only this release hides."""
    shown = deepcopy(previous)
    api, dav = shown["api"]["bob"], shown["bob"]["dav"]
    # The previous release does not erase a kept account. It lists it as one whose deletion has begun.
    (deletion,) = api["/deletions"]["deletions"]
    assert (deletion["name"], deletion["stage"]) == ("erin", "locking"), deletion
    deletion["stage"] = "deleted"
    api["/users"]["users"] = [each for each in api["/users"]["users"] if each["name"] != "erin"]
    shown["user list"] = re.sub(r"(?m)^erin\t.*\n", "", shown["user list"])
    # The previous release counts a user's own messages as unread.
    for name, own in {"alice": 2, "bob": 3, "dave": 1}.items():
        chat = shown["api"][name]
        read = chat["/chat/channels/garden/read"]
        memberships = chat["/chat/memberships"]["memberships"]
        for each in (read, *(x for x in memberships if x["channel"]["name"] == "garden")):
            each["unread"] -= own
    # These versions are older than alice's share with bob.
    for href in [each for each in dav if each.startswith("/remote.php/dav/versions/bob/")]:
        del dav[href]
    return shown


class RollbackTests(ChecksSince08, SynchronousTestCase):
    release = PREVIOUS.number

    def setUp(self):
        """Upgrade an empty cloud of the previous release."""
        self.directory = Path(self.mktemp()).absolute()
        self.cloud = self.enterContext(Cloud(self.directory, PREVIOUS.source()))
        self.cloud.start("--single", *start_options(self.release))
        self.cloud.wait_for_data_version(COMPATIBILITY_FLOOR)
        self.restart(ROOT)

    def restart(self, code, now=None):
        self.cloud.run("down")
        self.cloud = self.enterContext(Cloud(self.directory, code, now))
        self.cloud.start()

    def differences(self, expected, found):
        """The later release has recorded `expected`, so that is what may have more keys."""
        return differences(_as_shown_now(found), expected)

    def test_the_previous_release_reads_changes_and_restores_all_data(self):
        self.expected = json.loads(json.dumps(record(self.cloud, self.release)))

        self.restart(PREVIOUS.source())
        self.check_configuration()
        self.check_data()
        self.check_changes()
        self.check_restore()
        changed = survey(self.cloud, self.release, self.expected)

        self.restart(ROOT)
        found = survey(self.cloud, self.release, self.expected)
        self.assertEqual(list(differences(_as_shown_now(changed), found)), [])

    @second_tier
    def test_a_rollback_by_hand_restarts_the_week_and_is_refused_after_it(self):
        first = self.deadline()
        self.restart(PREVIOUS.source())
        wait_until(lambda: not self.has_migration_job(), "the job is left", PATIENCE_S, 0.5)

        self.restart(ROOT, now=first + 60)
        wait_until(lambda: self.deadline() > first + ROLLBACK_S, "no new week", PATIENCE_S, 0.5)

        self.restart(ROOT, now=self.deadline() + 60)
        self.cloud.wait_for_data_version(DATA_VERSION)
        with self.assertRaisesRegex(AssertionError, f"the data has version {DATA_VERSION}, but"):
            self.restart(PREVIOUS.source(), now=self.cloud.now())

    def deadline(self):
        return self.cloud.read_json("migrations", "deadline")["at"]

    def has_migration_job(self):
        listed = json.loads(self.cloud.cluster.penncloud("job", "list", "--json").stdout)
        return any(job["kind"] == "migration" for job in listed["jobs"])
