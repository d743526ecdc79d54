"""Copies and coordinators follow the machines of a simulated cloud."""

from attrs import evolve

from penncloud.platform import config
from tests.harness.simulation.cluster import Settings
from tests.harness.simulation.machines import GrowingCluster
from tests.harness.simulation.test_runs import SimulationCase
from tests.harness.simulation.world import World
from tests.long import long_test

QUIET = Settings(frontends=0, clients=0, tablets=1, heartbeat_ms=250, follow_machines=True)


async def nothing(access):
    pass


class MachineTests(SimulationCase):
    def grow(self, settings):
        """Return a cloud without users, which three machines join."""
        world = World("growth/1")
        cluster = GrowingCluster(world, settings, nothing, nothing)
        cluster.machines[0].has_joined = True
        cluster.heal()
        world.run(12.0)
        self.assertEqual(world.errors, [])
        return cluster

    def test_three_machines_get_a_coordinator_and_a_copy_each(self):
        cluster = self.grow(QUIET)
        self.assertEqual((cluster.settings.coordinators, cluster.describe_unsettled()), (3, ""))

    def test_a_group_that_was_configured_by_hand_stays(self):
        self.assertFalse(config.Coordinator().follow_machines)
        cluster = self.grow(evolve(QUIET, follow_machines=False))
        view = cluster.view()
        self.assertEqual(view.voters, ["coordinator-1", "coordinator-2", "coordinator-3"])
        self.assertEqual((len(cluster.coordinators), view.regrouping), (3, False))

    @long_test
    def test_nothing_is_lost_with_a_machine(self):
        for seed in range(4):
            result = self.simulate("machines", seed)
            self.assertEqual(result.violations, [], seed)
            self.assertGreater(result.counts["answered during faults"], 30)
            if result.counts["machines destroyed"]:
                return
        self.fail("no machine was destroyed")
