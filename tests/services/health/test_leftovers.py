"""The overview and `doctor` name the leftovers on all machines."""

from penncloud.platform.config import Cluster
from penncloud.rpc.errors import Disconnected
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.agent_calls import Leftover, Leftovers
from penncloud.services.health import leftovers
from penncloud.services.health.checks import Checks
from penncloud.store.client.directory import NodeInfo
from tests.harness.memory_directory import MemoryDirectory
from tests.services.base.jobs_case import JobsCase

ASIDE = Leftover("/srv/cloud/before-rollback-1", "all data")


class LeftoverCheckTests(JobsCase):
    def check(self, **answers):
        """Run the check. Each machine's agent returns its leftovers, or does not answer for None."""

        async def call_agent(_environment, agent, *_):
            if answers[agent.machine] is None:
                raise Disconnected("no connection")
            return Leftovers(answers[agent.machine])

        self.patch(leftovers, "call_agent", call_agent)
        directory = MemoryDirectory()
        directory.set(
            *(NodeInfo("agent", x, "127.0.0.1", 1, 1, "live", machine=x) for x in answers)
        )
        cloud = Cloud(self.table, self.environment, Cluster(), directory=directory)
        return self.do(Checks(cloud, None).run(only={"leftovers"})).results["leftovers"]

    def test_a_leftover_is_a_warning_with_its_machine(self):
        result = self.check(first=[], second=[ASIDE])
        self.assertEqual(
            [(each.level, each.text, each.help) for each in result.findings],
            [
                (
                    "warn",
                    "/srv/cloud/before-rollback-1 on second has all data",
                    "/help/running/deleted-data#delete-leftovers",
                )
            ],
        )
        self.assertEqual(list(result.unknown), [])

    def test_a_warning_is_not_over_while_a_machine_does_not_answer(self):
        result = self.check(first=[], second=None)
        self.assertEqual((list(result.findings), list(result.unknown)), ([], ["leftovers"]))
