"""Which servers count as too old. `tests.processes.test_floor` has real ones."""

from twisted.internet import reactor
from twisted.internet.protocol import Factory, Protocol
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.deploy.upgrade.legacy import is_below_floor
from penncloud.platform.config import Cluster
from penncloud.platform.errors import ConfigurationError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.services.health.server_findings import check_floor
from penncloud.store.client import floor
from penncloud.store.client.compatibility import floor_problem
from penncloud.store.client.directory import NodeInfo
from tests.harness.environment import environment
from tests.packaging.releases import PREVIOUS, RELEASES

OLD = COMPATIBILITY_FLOOR - 1


def node(node_id, version, state="live", port=0):
    role = node_id.partition("-")[0]
    return NodeInfo(role, node_id, "127.0.0.1", port, 1, state, data_version=version)


class VersionTests(SynchronousTestCase):
    def test_only_running_old_servers_of_other_machines_are_a_problem(self):
        nodes = [node("lb-2", 0), node("coordinator-2", 0), node("http-1", OLD)]
        nodes += [node("http-2", COMPATIBILITY_FLOOR), node("http-3", OLD, "dead")]
        self.assertEqual(floor_problem(nodes, {"http-1"}), "")
        nodes += [node("storage-4", 0), node("agent-4", OLD, "suspected")]
        self.assertIn(": storage-4, agent-4. ", floor_problem(nodes, {"http-1"}))

    def test_floor_is_the_previous_release(self):
        versions = [each.version for each in RELEASES.values()]
        self.assertEqual(next(x for x in versions if not is_below_floor(x)), PREVIOUS.version)
        self.assertFalse(any(map(is_below_floor, ("", "0.100.0", "10.0.0"))))

    def test_old_server_is_a_failure_only_beside_an_upgraded_one(self):
        old, new = node("storage-2", OLD), node("http-1", DATA_VERSION)
        self.assertEqual(check_floor([old, new]).level, "bad")
        self.assertIsNone(check_floor([old]))
        self.assertIsNone(check_floor([node("storage-2", OLD, "suspected"), new]))


class StartTests(TestCase):
    def setUp(self):
        self.listener = reactor.listenTCP(0, Factory.forProtocol(Protocol), interface="127.0.0.1")
        self.listener.stopReading()  # The kernel still accepts connections.
        self.addCleanup(self.listener.stopListening)
        self.port = self.listener.getHost().port

    async def start_beside(self, *nodes):
        async def registered(*_):
            return nodes

        self.patch(floor, "_registered", registered)
        await floor.require_floor(environment(reactor), Cluster(), {"http-1"})

    async def test_live_old_server_prevents_a_start_only_while_it_listens(self):
        old = node("http-2", OLD, port=self.port)
        with self.assertRaisesRegex(ConfigurationError, "http-2"):
            await self.start_beside(old)
        await self.listener.stopListening()
        await self.start_beside(old)

    async def test_upgraded_server_that_waits_for_a_quorum_prevents_no_start(self):
        await self.start_beside(node("http-2", OLD, "suspected", self.port))

    async def test_upgraded_server_restarts_beside_an_old_one_that_has_returned(self):
        own = node("http-1", DATA_VERSION, "dead")
        await self.start_beside(own, node("http-2", OLD, port=self.port))
