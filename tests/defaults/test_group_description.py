"""The console, the API and the commands limit a group's description in the same way."""

import contextlib
import io

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.identity.groups import MAX_DESCRIPTION, BadGroup
from tests.harness.memory_connector import MemoryConnector
from tests.rights.servers import Servers
from tests.rights.table import ADMIN
from tests.rights.world import World

LONG = "x" * (MAX_DESCRIPTION + 1)


class DescriptionTests(SynchronousTestCase):
    def test_long_description_is_refused(self):
        world = World((), is_settled=True)
        servers = Servers(world.present)
        connector = MemoryConnector(servers.cloud, finish=servers.wait)
        for line in (
            f"POST /admin/groups/lab/settings description={LONG}&managers=&readers=&outside=&quota=",
            f'PATCH /api/v1/groups/lab {{"description": "{LONG}"}}',
        ):
            with self.assertRaisesRegex(AssertionError, ": 400"):
                world.send(ADMIN, line, servers=servers)
        for words in ("group set lab", "group create new"):
            with contextlib.redirect_stderr(io.StringIO()), self.assertRaises(BadGroup):
                connector.call(
                    *words.split(), f"--description={LONG}", "--coordinators=127.0.0.1:1"
                )
