"""`launch` and `destroy` under the rules of the real EC2 that moto does not have."""

from __future__ import annotations

from importlib.util import find_spec
from unittest import mock

from tests.ec2.case import Ec2TestCase

if find_spec("boto3"):
    import boto3
    from botocore.exceptions import ClientError

    from scripts.ec2.api import CloudError

ONE_MACHINE = """
name = "cloud"
region = "eu-central-1"
key_name = "admin"
replication_factor = 1

[[machines]]
roles = ["coordinator", "storage", "lb", "http"]
count = 1
"""


def refuse(code):
    raise ClientError({"Error": {"Code": code, "Message": code}}, "RunInstances")


class RealRulesTests(Ec2TestCase):
    def setUp(self):
        super().setUp()
        self.file.write_text(ONE_MACHINE)
        self.requests = {}  # by token: the request and the id of its machine
        self.refuses_terminated = True
        self.lists_nothing = 0
        self.subnet_without_type = ""
        self.patch(boto3, "client", lambda *_, **__: self.client())

    def client(self):
        methods = {"run_instances": self.run_instances, "describe_instances": self.describe}
        return mock.Mock(wraps=self.ec2, **methods)

    def describe(self, **arguments):
        self.lists_nothing -= 1
        if self.lists_nothing >= 0:
            return {"Reservations": []}
        return self.ec2.describe_instances(**arguments)

    def run_instances(self, **request):
        """See "Ensuring idempotency in Amazon EC2 API requests" in the developer guide of EC2."""
        token = request["ClientToken"]
        self.assertLessEqual(len(token), 64)
        if token not in self.requests:
            if self.subnet_without_type and self.subnet_without_type in str(request):
                refuse("Unsupported")
            made = self.ec2.run_instances(**request)
            self.requests[token] = request, made["Instances"][0]["InstanceId"]
            return made
        first, instance_id = self.requests[token]
        if request != first:
            refuse("IdempotentParameterMismatch")
        (found,) = self.ec2.describe_instances(InstanceIds=[instance_id])["Reservations"]
        if found["Instances"][0]["State"]["Name"] == "terminated" and self.refuses_terminated:
            refuse("IdempotentInstanceTerminated")
        return found

    def launch(self, before="", after=""):
        """Change the description and launch. Return the only machine."""
        self.file.write_text(self.file.read_text().replace(before, after))
        self.make_deployment().launch()
        (machine,) = self.machines()
        return machine

    def terminate(self, machine):
        self.ec2.terminate_instances(InstanceIds=[machine["InstanceId"]])

    def test_terminated_machine_is_replaced_again_and_again(self):
        """EC2 refuses the old token, returns the terminated machine, or finds other parameters."""
        self.terminate(self.launch())
        self.terminate(self.launch())
        self.refuses_terminated = False
        self.terminate(self.launch())
        self.assertEqual(self.launch("count", "disk_gb = 40\ncount")["State"]["Name"], "running")

    def test_replacement_that_is_not_listed_yet_is_not_created_twice(self):
        self.terminate(self.launch())
        replacement = self.launch()["InstanceId"]
        self.lists_nothing = 100
        self.assertEqual(self.launch()["InstanceId"], replacement)
        self.assertEqual(self.messages[-1], "1 machines are running")
        self.lists_nothing = 1
        self.assertEqual(self.launch("count", "disk_gb = 40\ncount")["InstanceId"], replacement)

    def test_zone_without_the_machine_type_is_skipped(self):
        filters = [{"Name": "availability-zone", "Values": ["eu-central-1a"]}]
        (subnet,) = self.ec2.describe_subnets(Filters=filters)["Subnets"]
        self.subnet_without_type = subnet["SubnetId"]
        machine = self.launch()
        self.assertEqual(machine["Placement"]["AvailabilityZone"], "eu-central-1b")
        self.terminate(machine)
        with self.assertRaisesRegex(CloudError, "Unsupported"):
            self.launch("key_name", 'zones = ["eu-central-1a"]\nkey_name')

    def test_arm_machine_gets_an_arm_image_with_its_root_disk(self):
        self.assertEqual(
            self.launch("count", 'type = "t4g.small"\ncount')["ImageId"], "ami-0ubuntu26arm"
        )
        ((request, _),) = self.requests.values()
        self.assertEqual(request["BlockDeviceMappings"][0]["DeviceName"], "/dev/sda1")

    def test_machine_gets_a_public_address_in_a_subnet_that_gives_none_by_default(self):
        vpc = self.ec2.create_vpc(CidrBlock="10.9.0.0/16")["Vpc"]["VpcId"]
        self.addCleanup(self.ec2.delete_vpc, VpcId=vpc)
        subnet = self.ec2.create_subnet(
            VpcId=vpc, CidrBlock="10.9.0.0/24", AvailabilityZone="eu-central-1a"
        )
        self.addCleanup(self.ec2.delete_subnet, SubnetId=subnet["Subnet"]["SubnetId"])
        self.addCleanup(self.deployment.cloud.destroy)
        self.assertIn("PublicIpAddress", self.launch("key_name", f'vpc = "{vpc}"\nkey_name'))

    def test_single_address_and_rules_of_other_protocols_are_accepted(self):
        machine = self.launch("key_name", 'ssh_from = ["203.0.113.7"]\nkey_name')
        group = machine["SecurityGroups"][0]["GroupId"]
        self.ec2.authorize_security_group_ingress(
            GroupId=group, IpProtocol="icmp", FromPort=8, ToPort=0, CidrIp="0.0.0.0/0"
        )
        self.launch()
        (found,) = self.ec2.describe_security_groups(GroupIds=[group])["SecurityGroups"]
        sources = {rule["FromPort"]: rule["IpRanges"] for rule in found["IpPermissions"]}
        self.assertEqual(sources[22][0]["CidrIp"], "203.0.113.7/32")
        self.assertIn(8, sources)
