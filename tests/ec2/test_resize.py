"""The command `resize`."""

from __future__ import annotations

import json
import shlex

from penncloud.cli import _main
from penncloud.platform.errors import ConfigurationError, PennCloudError
from tests.ec2.case import MISSING, NODES, Ec2TestCase, FakeConnection, healthy
from tests.tiers import second_tier

if not MISSING:
    from scripts.ec2.resizing import Resizing


class FakeCluster(FakeConnection):
    """Machines with PennCloud. A server is dead after its unit was disabled on the machine `number`."""

    def __init__(self, nodes, number):
        super().__init__()
        self.states = dict.fromkeys(nodes, "live")
        self.number = number
        self.outputs["registration.py"] = "installed"
        self.steps = []

    def run(self, address, command, stdin=b""):
        status = json.loads(healthy())
        status["nodes"] = [{"id": node, "state": state} for node, state in self.states.items()]
        self.statuses = [json.dumps(status)]
        output = super().run(address, command, stdin)
        program, *words = shlex.split(command)
        if words[:1] == ["disable"]:
            role = words[-1].removeprefix("penncloud-").removesuffix(".service")
            self.steps.append(f"disable {role}")
            if f"{role}-{self.number}" in self.states:
                self.states[f"{role}-{self.number}"] = "dead"
        elif program.endswith("/penncloud") and words[0] != "status":
            _main.parser(words[0]).parse_args(words)
            self.steps.append(" ".join(words[:3]))
            if words[1] == "remove":
                del self.states[words[2]]
        return output


class ResizeTests(Ec2TestCase):
    def launch(self, nodes=NODES, number=5):
        self.connection = FakeCluster(nodes, number)
        self.make_deployment().launch()
        self.before = self.by_name()

    def resize(self, before="", after=""):
        Resizing(self.edit(before, after)).run()

    def types(self):
        return [
            (each["InstanceType"], each["State"]["Name"])
            for each in map(self.by_name().get, ("cloud-4", "cloud-5"))
        ]

    def launch_with_a_sixth_machine(self):
        sixth = '[[machines]]\nroles = ["storage", "http"]\ncount = 1\n'
        self.file.write_text(self.file.read_text() + sixth)
        self.launch([*NODES, "storage-6", "http-6"], 6)
        self.edit(sixth, "")

    def test_surplus_machine_is_drained_before_it_is_terminated(self):
        self.launch_with_a_sixth_machine()
        self.connection.failing = "node drain"
        self.assertRaises(PennCloudError, self.resize)
        self.assertEqual(self.by_name(), self.before)
        self.connection.failing = ""
        self.resize()
        storage = ["node drain storage-6", "disable storage", "node remove storage-6"]
        self.assertEqual(self.connection.steps, [*storage, "disable http", "node remove http-6"])
        del self.before["cloud-6"]
        self.assertEqual(self.by_name(), self.before)

    def test_nothing_is_terminated_while_its_data_may_be_needed(self):
        self.launch_with_a_sixth_machine()
        self.connection.states["storage-1"] = "dead"
        self.assertRaisesRegex(PennCloudError, "not running: storage-1", self.resize)
        self.connection.states = dict.fromkeys(NODES, "live")
        self.connection.outputs["is-enabled penncloud-storage"] = "enabled\n"
        self.assertRaisesRegex(PennCloudError, "cluster does not know", self.resize)
        self.connection.outputs.clear()
        self.assertRaisesRegex(ConfigurationError, "run `deploy` first", self.resize)
        self.assertEqual(self.by_name(), self.before)

    @second_tier
    def test_removed_roles_are_stopped_and_their_machine_stays(self):
        self.launch([*NODES, "coordinator-5"])
        self.resize()
        self.assertEqual(
            self.connection.steps, ["coordinator remove coordinator-5", "disable coordinator"]
        )
        self.assertEqual(self.by_name(), self.before)

    @second_tier
    def test_stopped_surplus_machine_is_removed_but_a_foreign_one_is_not(self):
        self.launch()
        tags = [{"Key": "penncloud-cluster", "Value": "cloud"}, {"Key": "Name", "Value": "bastion"}]
        specifications = [{"ResourceType": "instance", "Tags": tags}]
        self.ec2.run_instances(
            ImageId="ami-0ubuntu26old", MinCount=1, MaxCount=1, TagSpecifications=specifications
        )
        self.ec2.stop_instances(InstanceIds=[self.before["cloud-5"]["InstanceId"]])
        self.resize("count = 2", "count = 1")
        self.assertEqual(self.by_name().keys(), self.before.keys() - {"cloud-5"} | {"bastion"})

    def test_type_changes_on_one_machine_at_a_time(self):
        self.launch()

        def lose_a_server(_):
            self.connection.states["http-4"] = "dead"

        self.refuse("StopInstances", "", lose_a_server)
        self.assertRaisesRegex(PennCloudError, "http-4", self.resize, "t3.medium", "t3.large")
        self.assertEqual(self.types(), [("t3.large", "running"), ("t3.medium", "running")])
        self.assert_reported("cloud-4: its public address is now .*`deploy`")

    @second_tier
    def test_interrupted_change_of_the_type_continues(self):
        self.launch()
        self.ec2.stop_instances(InstanceIds=[self.before["cloud-5"]["InstanceId"]])
        self.resize("t3.medium", "t3.large")
        self.assertEqual(self.types(), [("t3.large", "running")] * 2)

    @second_tier
    def test_machine_keeps_its_type_if_the_new_one_has_no_capacity(self):
        self.launch()
        is_refused = iter([True, False])
        self.refuse("StartInstances", "InsufficientInstanceCapacity", lambda _: next(is_refused))
        self.assertRaisesRegex(PennCloudError, "cannot start", self.resize, "t3.medium", "t3.large")
        self.assertEqual(self.types(), [("t3.medium", "running")] * 2)

    def test_disk_and_then_its_file_system_grow_without_a_restart(self):
        self.launch()
        self.resize("count = 2", "count = 2\ndisk_gb = 40")
        machine = self.before["cloud-4"]
        volume = machine["BlockDeviceMappings"][0]["Ebs"]["VolumeId"]
        self.assertEqual(self.ec2.describe_volumes(VolumeIds=[volume])["Volumes"][0]["Size"], 40)
        commands = [x for at, x in self.connection.commands if at == machine["PublicIpAddress"]]
        self.assertRegex("\n".join(commands), r"(?s)touch (\S+).*-e \1.*growpart.*resize2fs")
        self.assertEqual(self.by_name(), self.before)

    @second_tier
    def test_impossible_changes_are_only_reported(self):
        self.launch()
        self.resize('"t3.medium"', '"t4g.medium"\ndisk_gb = 10')
        self.assertEqual(self.by_name(), self.before)
        self.assert_reported("(?s)another CPU architecture.*cannot shrink")
