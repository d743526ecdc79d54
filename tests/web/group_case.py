"""A cloud with a team and a guest, for the tests of a group's guests and contacts."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.rpc.registration import COMPATIBILITY_FLOOR
from penncloud.services.base.migrations import DataVersion
from tests.visibility.model import GUEST
from tests.visibility.world import TEAM, World

MEMBER = f"/api/v1/groups/{TEAM}/members"


class GroupCase(SynchronousTestCase):
    """`ann` manages the team, `bob` is a member, and `ken` is not."""

    def setUp(self):
        self.world = World(1)
        self.cloud, self.wait = self.world.servers.cloud, self.world.servers.wait
        self.admin, self.guest = self.world.admin, self.world.clients[GUEST]
        self.ann, self.bob, self.ken = (self.world.clients[x] for x in ("ann", "bob", "ken"))
        self.name = self.guest.login.user
        self.admin.do(f"PUT {MEMBER}", {"members": ["ann", "bob"]})

    def members(self):
        return self.admin.do(f"GET /api/v1/groups/{TEAM}").json["members"]

    def begin_upgrade(self):
        self.wait(self.cloud.migrations.advance(DataVersion(*[COMPATIBILITY_FLOOR] * 3)))
