"""The agent starts and deletes its machine's coordinators."""

from pathlib import Path

from attrs import evolve
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.agents.coordinator_keeper import (
    ASK_INTERVAL_S,
    JOIN_TIMEOUT_S,
    AgentCoordinators,
    CoordinatorKeeper,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import NEW_CLUSTER, Server, remove_server
from penncloud.platform.errors import ConfigurationError
from penncloud.store.coordinator.messages import NodeInfo, Seats
from penncloud.store.table import Unavailable
from tests.harness.environment import environment


class Leader:
    """Gives its answers in turn, and then repeats the last one."""

    def __init__(self, machines, answers):
        self.machines, self.answers, self.questions = machines, list(answers), 0

    def subscribe(self, callback):
        callback(
            [NodeInfo("agent", name, "h", 1, 1, "live", machine=name) for name in self.machines]
        )

    async def call(self, message, kind):
        self.questions += 1
        answer = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
        if isinstance(answer, Exception):
            raise answer
        return await answer if isinstance(answer, Deferred) else answer


class Processes:
    def __init__(self, *ids):
        self.running = dict.fromkeys(ids, True)
        self.added = 0

    def ids(self):
        return list(self.running)

    async def add(self):
        self.added += 1
        self.start(f"new-{self.added}")
        return f"new-{self.added}"

    async def stop(self, node_id):
        self.running[node_id] = False

    def start(self, node_id):
        self.running[node_id] = True

    async def delete(self, node_id):
        assert not self.running.pop(node_id)


class KeeperTests(SynchronousTestCase):
    def keep(self, ids, *answers, machines="ab"):
        """Run the keeper of machine a, and return whether each of its coordinators runs."""
        self.clock, self.leader, processes = Clock(), Leader(machines, answers), Processes(*ids)
        self.keeper = CoordinatorKeeper(environment(self.clock), "a", self.leader, processes)
        self.keeper.start()
        self.clock.pump([ASK_INTERVAL_S] * 3)
        return processes.running

    def test_a_single_machine_does_not_ask(self):
        self.keep(["c1"], Seats(True), machines="a")
        self.assertEqual(self.leader.questions, 0)

    def test_a_group_that_is_managed_by_hand_is_left_alone(self):
        self.assertEqual(self.keep(["c1"], Seats(False)), {"c1": True})

    def test_removed_coordinators_are_deleted(self):
        self.assertEqual(self.keep(["c1", "c2"], Seats(True, ["a"], ["c1"])), {"c1": True})

    def test_a_removed_coordinator_is_replaced_if_the_machine_needs_one_again(self):
        self.assertEqual(self.keep(["c1"], Seats(True, ["a"], ["c9"])), {"new-1": True})

    def test_nothing_is_started_after_the_stop(self):
        late = Deferred()
        running = self.keep([], late)
        self.successResultOf(self.keeper.stop())
        late.callback(Seats(True, ["a"], ["c9"]))
        self.assertEqual(running, {})

    def test_a_coordinator_that_never_joins_is_replaced(self):
        running = self.keep([], Seats(True, ["a"], ["c9"]))
        self.clock.advance(JOIN_TIMEOUT_S)
        self.assertEqual(running, {"new-2": True})

    def test_a_coordinator_is_kept_unless_it_is_still_outside_after_its_stop(self):
        outside = Seats(True, ["b"], ["c9"])
        for then in (Seats(True, ["a"], ["c1"]), Unavailable("no leader")):
            self.assertEqual(self.keep(["c1"], outside, then), {"c1": True})


class Agent:
    def __init__(self, **topology):
        self.topology = evolve(NEW_CLUSTER, **topology)

    async def add_server(self, role, node_id):
        self.topology = evolve(self.topology, servers=(Server(role, node_id, 1),))

    async def remove_server(self, node_id):
        self.topology = remove_server(self.topology, node_id)


class FilesTests(SynchronousTestCase):
    def setUp(self):
        self.layout = Layout(Path(self.mktemp()).absolute())
        self.layout.create()
        self.layout.tls.mkdir()

    def test_files_are_deleted_and_the_id_is_not_used_again(self):
        agent = Agent(number=2, other_coordinators=("h:1",))
        coordinators = AgentCoordinators(agent, self.layout)
        self.assertEqual(self.successResultOf(coordinators.add()), "coordinator-201")
        data, key = self.layout.data("coordinator-201"), self.layout.tls / "coordinator-201.key"
        (data / "raft").mkdir(parents=True)
        key.touch()
        self.successResultOf(coordinators.delete("coordinator-201"))
        self.assertEqual((coordinators.ids(), data.exists(), key.exists()), ([], False, False))
        restarted = AgentCoordinators(agent, self.layout)
        self.assertEqual(self.successResultOf(restarted.add()), "coordinator-202")

    def test_no_coordinator_is_started_that_would_create_its_own_group(self):
        self.failureResultOf(AgentCoordinators(Agent(), self.layout).add(), ConfigurationError)
