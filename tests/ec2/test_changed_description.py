"""`launch`, `deploy` and `plan` after the description of an existing cluster has changed."""

from __future__ import annotations

import tomllib

from tests.ec2.case import DESCRIPTION, Ec2TestCase, healthy
from tests.tiers import second_tier

DATA = {"coordinator", "storage"}
WEB = {"lb", "http", "smtp"}
BEFORE = {1: DATA, 2: DATA, 3: DATA, 4: WEB, 5: WEB}


class RolesTests(Ec2TestCase):
    def setUp(self):
        super().setUp()
        roles = (*DATA, *WEB, "imap")
        self.connection.statuses = [healthy([f"{x}-{n}" for x in roles for n in range(1, 9)])]
        self.deployment.launch()

    def deploy(self):
        """Launch and deploy. Return the roles in the configuration of each machine, by its number."""
        self.connection.files.clear()
        self.deployment.launch()
        self.deployment.deploy(self.wheel, "correct horse")
        roles = {}
        for name, machine in self.by_name().items():
            if files := self.connection.files.get(machine["PublicIpAddress"]):
                sections = tomllib.loads(files["/etc/penncloud/penncloud.toml"].decode())
                roles[int(name.removeprefix("cloud-"))] = sections.keys() - {"cluster", "agent"}
        return roles

    def enable_units(self, numbers, roles):
        for number in numbers:
            address = self.by_name()[f"cloud-{number}"]["PublicIpAddress"]
            self.connection.listings[address] = " ".join(f"penncloud-{x}.service" for x in roles)

    def remove_tags(self):
        """Make the machines look like those of version 0.7."""
        ids = [each["InstanceId"] for each in self.machines()]
        self.ec2.delete_tags(Resources=ids, Tags=[{"Key": "penncloud-roles"}])

    def test_machines_keep_their_roles_when_the_first_group_grows(self):
        self.edit("count = 3", "count = 5")
        self.assertEqual(self.deploy(), BEFORE | {6: DATA, 7: DATA})
        self.assertEqual(self.by_name()["cloud-6"]["InstanceType"], "t3.small")

    def test_untagged_machines_keep_the_roles_that_were_deployed(self):
        self.deploy()
        self.remove_tags()
        self.edit("count = 3", "count = 5")
        self.assertEqual(self.deploy(), BEFORE | {6: DATA, 7: DATA})

    @second_tier
    def test_untagged_machines_work_without_the_permissions_for_tags_and_volumes(self):
        self.remove_tags()
        self.refuse("CreateTags", "UnauthorizedOperation")
        self.refuse("DescribeVolumes", "UnauthorizedOperation")
        self.edit("", "")
        self.assertEqual(self.deploy(), BEFORE)
        self.assert_reported("(?s)ec2:DescribeVolumes.*ec2:CreateTags")

    @second_tier
    def test_groups_can_change_places_and_gain_roles(self):
        top, first, second = DESCRIPTION.split("[[machines]]")
        self.file.write_text("[[machines]]".join([top, second, first]))
        self.edit('"smtp"', '"smtp", "imap"')
        self.assertEqual(self.deploy(), BEFORE | dict.fromkeys((4, 5), WEB | {"imap"}))
        self.assert_reported(
            "cloud-4: has the roles lb, http, smtp, imap instead of lb, http, smtp"
        )

    def test_coordinators_and_data_stay_when_their_group_is_divided(self):
        self.edit(
            '["coordinator", "storage"]',
            '["storage"]\ncount = 3\n[[machines]]\nroles = ["coordinator"]',
        )
        self.enable_units((1, 2, 3), DATA)
        self.assertEqual(self.deploy(), BEFORE | {number: {"storage"} for number in (6, 7, 8)})
        self.assert_reported("cloud-1: storage-1 is not in the description; `resize` removes it")

    @second_tier
    def test_server_without_data_stops_when_its_role_is_removed(self):
        self.enable_units((4, 5), WEB)
        self.edit(', "smtp"', "")
        self.assertEqual(self.deploy()[4], {"lb", "http"})
        address = self.by_name()["cloud-4"]["PublicIpAddress"]
        command = "systemctl disable --now penncloud-smtp.service"
        self.assertIn((address, command), self.connection.commands)

    @second_tier
    def test_replacements_get_the_numbers_of_the_terminated_machines(self):
        self.edit("count = 3", "count = 5")
        before = self.deploy()
        machines = self.by_name()
        self.ec2.terminate_instances(
            InstanceIds=[machines[f"cloud-{n}"]["InstanceId"] for n in (4, 6)]
        )
        self.assertEqual(self.deploy(), before)


class DifferenceTests(Ec2TestCase):
    def setUp(self):
        super().setUp()
        self.deployment.launch()
        self.before = self.by_name()

    def launch(self, before, after):
        """Change the description and launch, which must leave the machines as they are."""
        self.edit(before, after).launch()
        self.assertEqual(self.by_name(), self.before)

    def test_changed_type_and_disk_are_reported(self):
        self.launch('"t3.medium"', '"t3.large"\ndisk_gb = 40')
        for text in ("\n".join(self.messages), self.deployment.plan(), self.deployment.status()):
            self.assertIn("cloud-4: type is t3.medium, not t3.large; `resize`", text)
            self.assertIn("cloud-5: disk_gb is 20, not 40; `resize`", text)

    def test_surplus_machine_is_reported_and_not_started(self):
        self.ec2.stop_instances(InstanceIds=[self.before["cloud-5"]["InstanceId"]])
        self.before = self.by_name()
        self.launch("count = 2", "count = 1")
        self.assert_reported("cloud-5: stopped, but no longer in the description.*`resize`")

    @second_tier
    def test_keys_that_need_a_new_machine_are_reported(self):
        self.edit('"t3.medium"', '"t4g.medium"\ndisk_gb = 10')
        self.launch('"admin"', '"other"\nimage = "ami-0ubuntu26old"\nzones = ["eu-central-1b"]')
        for text in (
            "architecture",
            "cannot shrink",
            "key_name is admin",
            "image is",
            "not in zones",
        ):
            self.assert_reported(f"cloud-4: .*{text}.*replace the machine")

    @second_tier
    def test_second_machine_with_the_same_name_is_reported(self):
        tags = [{"ResourceType": "instance", "Tags": self.before["cloud-1"]["Tags"]}]
        self.ec2.run_instances(
            ImageId="ami-0ubuntu26old", MinCount=1, MaxCount=1, TagSpecifications=tags
        )
        self.assertRegex(self.deployment.plan(), "cloud-1: i-.* is a second machine")

    @second_tier
    def test_plan_with_zones_needs_no_access(self):
        self.refuse("DescribeInstances", "AuthFailure")
        text = self.edit("key_name", 'zones = ["eu-central-1a"]\nkey_name').plan()
        self.assertRegex(text, "(?s)a month.*Not compared with existing machines")

    @second_tier
    def test_destroy_names_the_elastic_addresses_that_are_still_billed(self):
        address = self.ec2.allocate_address()
        self.addCleanup(self.ec2.release_address, AllocationId=address["AllocationId"])
        instance = self.before["cloud-4"]["InstanceId"]
        self.ec2.associate_address(AllocationId=address["AllocationId"], InstanceId=instance)
        self.deployment.destroy("cloud")
        self.assert_reported(f"{address['PublicIp']} is billed until you release it")
