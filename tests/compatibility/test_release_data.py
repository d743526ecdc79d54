"""Data directories, backups and configuration files of all releases, see `make_release_data.py`.

The cloud's clock is set to the time at which the data was made, so that nothing has expired.
"""

import json
import shutil
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.legacy import plan_conversion
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.taps._options import role_options
from tests.compatibility.cloud import Cloud
from tests.compatibility.data_checks import (
    ChecksSince03,
    ChecksSince04,
    ChecksSince05,
    ChecksSince08,
    ChecksSince09,
    DataChecks,
)
from tests.compatibility.make_release_data import RELEASES
from tests.packaging.releases import PREVIOUS

PHASE = "servers"


def with_corrections(text):
    """Return the answers of a release with the corrected results that upgrade.md names for shares."""
    allowed = json.dumps('[{"scope":"permissions","key":"download","value":true}]')
    expected = json.loads(text.replace('"attributes": null', f'"attributes": {allowed}'))
    # These versions are older than alice's share with bob.
    dav = expected["data"]["bob"].get("dav", {})
    for href in [each for each in dav if each.startswith("/remote.php/dav/versions/bob/")]:
        del dav[href]
    return expected


class ReleaseMixin:
    def setUp(self):
        self.directory = Path(self.mktemp()).absolute()
        shutil.unpack_archive(RELEASES / "{}.{}.tar.xz".format(*self.release), self.directory)
        self.expected = with_corrections((self.directory / "expected.json").read_text())

    def test_the_example_configuration_is_accepted_after_its_conversion(self):
        plan_conversion(self.directory / "example.toml").apply()
        for role in ("coordinator", "storage", "http", "smtp", "lb"):
            options = role_options(role)()
            options.update({"id": "a", "cluster-coordinators": "127.0.0.1:1"})
            options["config"] = str(self.directory / "example.toml")
            cluster, _ = options.read()
            limit = 26_214_400 if self.release == (0, 1) else 35_000_000
            self.assertEqual(cluster.max_message_bytes, limit)

    def test_the_data_directory_and_the_backup_are_read_completely(self):
        self.cloud = self.enterContext(Cloud(self.directory, now=self.expected["time"] + 60))
        self.cloud.start("--single", "--tls=off")
        self.check_configuration()
        self.check_data()
        # This also makes the data differ from the backup.
        self.check_changes()
        self.check_finalization()
        self.check_restore()

    def check_finalization(self):
        """Only an upgrade from the previous release waits for it."""
        if self.release == PREVIOUS.number:
            self.cloud.read_json("migrations", "deadline")
            version = self.cloud.read_json("migrations", "version")
            self.assertEqual(version["begun"], COMPATIBILITY_FLOOR)
            self.cloud.run("upgrade", "--finalize")
        self.cloud.wait_for_data_version(DATA_VERSION)


class Release01Tests(ReleaseMixin, DataChecks, SynchronousTestCase):
    release = (0, 1)


class Release02Tests(ReleaseMixin, DataChecks, SynchronousTestCase):
    release = (0, 2)


class Release03Tests(ReleaseMixin, ChecksSince03, SynchronousTestCase):
    release = (0, 3)

    def setUp(self):
        """Correct the answers of 0.3 that later releases have changed on purpose."""
        super().setUp()
        text = json.dumps(self.expected).replace(" 1-Feb", "01-Feb")
        self.expected = json.loads(text)
        for name in self.expected["logins"]:
            for href, properties in self.expected["data"][name]["dav"].items():
                properties.setdefault("owner-id", "alice" if "/files/" in href else name)
                properties["permissions"] = properties["permissions"].replace("M", "")
                # Each user has favourites of their own.
                if "/files/" in href and (name == "bob" or "favorite" not in properties):
                    properties["favorite"] = "0"


class Release04Tests(ReleaseMixin, ChecksSince04, SynchronousTestCase):
    release = (0, 4)


class Release05Tests(ReleaseMixin, ChecksSince05, SynchronousTestCase):
    release = (0, 5)


class Release06Tests(Release05Tests):
    release = (0, 6)


class Release07Tests(Release06Tests):
    release = (0, 7)


class Release08Tests(ReleaseMixin, ChecksSince08, SynchronousTestCase):
    release = (0, 8)


class Release09Tests(ReleaseMixin, ChecksSince09, SynchronousTestCase):
    release = (0, 9)
