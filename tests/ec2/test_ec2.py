"""Tests of scripts/ec2 with moto's implementation of EC2."""

from __future__ import annotations

import io
import os
import tarfile
import tomllib
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING, Any
from unittest import mock

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import read_file
from penncloud.platform.errors import ConfigurationError
from tests.ec2.case import DESCRIPTION, MISSING, Ec2TestCase, healthy
from tests.tiers import second_tier

if TYPE_CHECKING or not MISSING:
    import boto3
    from botocore.exceptions import ClientError

    from scripts.ec2.__main__ import main
    from scripts.ec2.api import CloudError
    from scripts.ec2.cloud import Cloud
    from scripts.ec2.deployment import find_problem
    from scripts.ec2.description import (
        firewall_rules,
        machines_of,
        read_description,
    )
    from scripts.ec2.plan import plan_text
    from scripts.ec2.ssh import CommandFailed, create_tar


class LaunchTests(Ec2TestCase):
    def test_plan(self) -> None:
        """`plan` shows machines, ports and the price, and creates nothing."""
        text = self.deployment.plan()
        self.assertIn(
            "cloud-1: t3.small, 20 GB, eu-central-1a: coordinator 8600, storage 8700", text
        )
        self.assertIn("eu-central-1b", text)
        # 3 t3.small and 2 t3.medium for 730 h, 5 disks of 20 GB, 5 IPv4 addresses.
        expected = 3 * 0.0208 * 730 + 2 * 0.0416 * 730 + 5 * 20 * 0.08 + 5 * 0.005 * 730
        self.assertIn(f"about ${expected:.2f} a month (prices of", text)
        self.assertEqual(self.machines(), [])

    def test_launch(self) -> None:
        """The machines are distributed over all zones."""
        self.deployment.launch()
        machines = self.machines()
        self.assertEqual(len(machines), 5)
        self.assertEqual({m["State"]["Name"] for m in machines}, {"running"})
        self.assertEqual({m["ImageId"] for m in machines}, {"ami-0ubuntu26new"})
        self.assertEqual(len({m["Placement"]["AvailabilityZone"] for m in machines}), 3)
        attribute = self.ec2.describe_instance_attribute(
            InstanceId=machines[0]["InstanceId"], Attribute="userData"
        )
        self.assertIn("UserData", attribute)

    def test_firewall(self) -> None:
        """Only public ports are open to the internet. Internal ports are open to the security group."""
        self.deployment.launch()
        group = self.group()
        public, internal = set(), set()
        for rule in group["IpPermissions"]:
            if any(each["CidrIp"] == "0.0.0.0/0" for each in rule["IpRanges"]):
                public.add(rule["FromPort"])
            for pair in rule["UserIdGroupPairs"]:
                self.assertEqual(pair["GroupId"], group["GroupId"])
                internal.add(rule["FromPort"])
        self.assertEqual(public, {25, 443, 465, 587, 2500, 3478, 8080})
        self.assertLessEqual({8500, 8600, 8700, 9600, 9700}, internal)
        ssh = [rule for rule in group["IpPermissions"] if rule["FromPort"] == 22]
        self.assertEqual(
            [each["CidrIp"] for rule in ssh for each in rule["IpRanges"]], ["203.0.113.7/32"]
        )

    def group(self) -> Any:
        filters = [{"Name": "tag:penncloud-cluster", "Values": ["cloud"]}]
        (group,) = self.ec2.describe_security_groups(Filters=filters)["SecurityGroups"]
        return group

    def test_launch_twice(self) -> None:
        """A second launch changes nothing."""
        self.deployment.launch()
        before = {m["InstanceId"] for m in self.machines()}
        rules = self.group()["IpPermissions"]
        self.make_deployment().launch()
        self.assertEqual({m["InstanceId"] for m in self.machines()}, before)
        self.assertEqual(self.group()["IpPermissions"], rules)

    def test_launch_repairs(self) -> None:
        """Missing machines are created, and stopped ones are started."""
        self.deployment.launch()
        first, second, *others = [m["InstanceId"] for m in self.machines()]
        self.ec2.terminate_instances(InstanceIds=[first])
        self.ec2.stop_instances(InstanceIds=[second])
        self.make_deployment().launch()
        machines = self.machines()
        self.assertEqual(len(machines), 5)
        self.assertEqual({m["State"]["Name"] for m in machines}, {"running"})
        self.assertLessEqual({second, *others}, {m["InstanceId"] for m in machines})

    def test_change_firewall(self) -> None:
        """Rules that are no longer in the description are removed."""
        self.deployment.launch()
        self.file.write_text(self.file.read_text().replace("203.0.113.7/32", "198.51.100.1/32"))
        self.make_deployment().launch()
        sources = [
            each["CidrIp"]
            for rule in self.group()["IpPermissions"]
            for each in rule["IpRanges"]
            if rule["FromPort"] == 22
        ]
        self.assertEqual(sources, ["198.51.100.1/32"])

    def test_launch_errors(self) -> None:
        """EC2's errors are reported, and a repeated launch continues."""
        good = self.file.read_text()
        created: list[str] = []
        make_client = boto3.client

        def failing_client(*arguments: Any, **options: Any) -> Any:
            client = make_client(*arguments, **options)
            run_instances = client.run_instances

            def fail_third(**arguments: Any) -> Any:
                if len(created) == 2:
                    error = {"Error": {"Code": "VcpuLimitExceeded", "Message": "no"}}
                    raise ClientError(error, "Run")
                created.append(arguments["ClientToken"])
                return run_instances(**arguments)

            client.run_instances = fail_third
            return client

        with mock.patch.object(boto3, "client", failing_client):
            failing = self.make_deployment()
        with self.assertRaises(CloudError) as caught:
            failing.launch()
        self.assertIn("VcpuLimitExceeded", str(caught.exception))
        self.assertEqual(len(self.machines()), 2)
        self.deployment.launch()
        self.assertEqual(len(self.machines()), 5)
        self.deployment.cloud.destroy()
        self.file.write_text(good.replace("domain =", 'zones = ["eu-central-1z"]\ndomain ='))
        with self.assertRaises(ConfigurationError) as unknown:
            self.make_deployment().launch()
        self.assertIn("eu-central-1z", str(unknown.exception))

    def test_unreachable(self) -> None:
        description = read_description(self.file)
        cloud = Cloud(description, self.messages.append, "http://127.0.0.1:1")
        with (
            mock.patch.dict(os.environ, {"AWS_MAX_ATTEMPTS": "1"}),
            self.assertRaises(CloudError),
        ):
            cloud.instances()


class DeployTests(Ec2TestCase):
    def deploy(self) -> str:
        self.deployment.launch()
        return self.deployment.deploy(self.wheel, "correct horse")

    def public(self, name: str) -> str:
        return self.deployment.cloud.instances()[name].public_ip

    @second_tier
    def test_not_launched(self) -> None:
        with self.assertRaises(ConfigurationError) as caught:
            self.deployment.deploy(self.wheel, "correct horse")
        self.assertIn("run `launch` first", str(caught.exception))

    @second_tier
    def test_configuration(self) -> None:
        """Each machine has a valid configuration with the addresses of all coordinators."""
        url = self.deploy()
        self.assertEqual(url, f"https://{self.public('cloud-4')}/")
        privates = {
            name: each.private_ip for name, each in self.deployment.cloud.instances().items()
        }
        for machine in self.deployment.inventory().machines:
            text = self.connection.files[self.public(machine.name)]["/etc/penncloud/penncloud.toml"]
            path = Path(self.mktemp())
            path.write_bytes(text)
            document = read_file(str(path))
            self.assertEqual(
                document["cluster"]["coordinators"],
                [f"{privates[f'cloud-{n}']}:8600" for n in (1, 2, 3)],
            )
            for role in machine.roles:
                self.assertEqual(document[role]["id"], f"{role}-{machine.number}")
        frontend = tomllib.loads(
            self.connection.files[self.public("cloud-4")]["/etc/penncloud/penncloud.toml"].decode()
        )
        self.assertEqual(frontend["http"]["advertise"], privates["cloud-4"])
        self.assertIn(self.public("cloud-5"), frontend["http"]["host_names"])
        self.assertEqual(frontend["lb"]["mode"], "proxy")

    def test_certificates(self) -> None:
        """A machine has only the keys of its own servers, and not those of the certificate authority."""
        self.deploy()
        files = self.connection.files[self.public("cloud-5")]
        keys = {path.rpartition("/")[2] for path in files if path.endswith(".key")}
        self.assertEqual(keys, {"lb-5.key", "http-5.key", "smtp-5.key", "agent-5.key"})
        paths = {path for each in self.connection.files.values() for path in each}
        self.assertFalse([path for path in paths if "authority" in path or "ca-1" in path])

    @second_tier
    def test_install(self) -> None:
        self.deploy()
        commands = [
            command for at, command in self.connection.commands if at == self.public("cloud-1")
        ]
        self.assertEqual(commands[0], "prepared?")
        self.assertIn(f"bash /opt/penncloud-setup.sh /opt/{self.wheel.name} python3", commands)
        (install,) = [command for command in commands if " install " in command]
        self.assertIn("--role coordinator,storage,agent", install)
        self.assertIn("--now", install)

    @second_tier
    def test_repeat_deploy(self) -> None:
        """If `deploy` is repeated after an error, the certificates stay the same."""
        self.deployment.launch()
        self.connection.failing = "install --role lb"
        with self.assertRaises(CommandFailed):
            self.deployment.deploy(self.wheel, "correct horse")
        files = self.connection.files[self.public("cloud-1")]
        first = {path: content for path, content in files.items() if "/tls/" in path}
        self.connection.failing = ""
        self.deployment.deploy(self.wheel, "correct horse")
        self.assertEqual({path: files[path] for path in first}, first)

    @second_tier
    def test_only_a_new_cluster_gets_trusted_networks(self) -> None:
        """One of an earlier release has an authority, but no file with the networks."""

        def is_written(text: bytes) -> bool:
            return any(text in x for each in self.connection.files.values() for x in each.values())

        self.deploy()
        self.assertTrue(is_written(b'trusted_networks = ["127.0.0.0/8", "::1"]'))
        (self.deployment.secrets / "trusted-networks").unlink()
        self.deployment.deploy(self.wheel, "correct horse")
        self.assertFalse(is_written(b"trusted_networks"))

    @second_tier
    def test_never_healthy(self) -> None:
        """The error names the servers that are not running."""
        self.deployment.launch()
        self.connection.statuses = [
            healthy().replace('"storage-2", "state": "live"', '"storage-2", "state": "dead"')
        ]
        code, output = self.run_main(
            "deploy", "--wheel", str(self.wheel), stdin="correct horse\n", no_timeout=True
        )
        self.assertEqual(code, 1)
        self.assertIn("storage-2", output)

    @second_tier
    def test_upgrade(self) -> None:
        """The next machine is upgraded only after the cluster is healthy again."""
        self.deploy()
        degraded = healthy().replace('"ok"', '"degraded"')
        self.connection.commands.clear()
        self.connection.statuses = [healthy(), degraded, degraded, healthy()]
        self.deployment.upgrade(self.wheel)
        kinds = [
            "install" if " install " in command else "status"
            for _, command in self.connection.commands
            if " install " in command or " status" in command
        ]
        self.assertEqual(kinds[:6], ["status", "install", "status", "status", "status", "install"])
        self.assertEqual(kinds.count("install"), 5)

    @second_tier
    def test_upgrade_unhealthy_cluster(self) -> None:
        """`upgrade` changes nothing if the cluster is not healthy."""
        self.deploy()
        self.connection.commands.clear()
        self.connection.statuses = [healthy().replace('"ok"', '"unavailable"')]
        with self.assertRaises(Exception) as caught:
            self.deployment.upgrade(self.wheel)
        self.assertIn("not ok", str(caught.exception))
        self.assertFalse(
            [command for _, command in self.connection.commands if " install " in command]
        )

    @second_tier
    def test_status(self) -> None:
        self.assertIn("cloud-1: missing", self.deployment.status())
        self.deploy()
        text = self.deployment.status()
        self.assertIn("cloud-5: running", text)
        self.assertIn("leader", text)

    def run_main(
        self, *arguments: str, stdin: str = "", no_timeout: bool = False
    ) -> tuple[int, str]:
        out = io.StringIO()
        more: list[Any] = [mock.patch("sys.stdin", io.StringIO(stdin))]
        if no_timeout:
            more.append(mock.patch("scripts.ec2.deployment._HEALTHY_TIMEOUT_S", 0.0))
        for each in more:
            each.start()
        try:
            with redirect_stdout(out), redirect_stderr(out):
                code = main(
                    ["--cluster", str(self.file), *arguments], self.connection, self.endpoint
                )
        finally:
            for each in more:
                each.stop()
        return code, out.getvalue()

    @second_tier
    def test_commands(self) -> None:
        """All commands, with their exit codes."""
        self.assertEqual(self.run_main("plan")[0], 0)
        self.assertEqual(self.run_main("launch")[0], 0)
        code, output = self.run_main("deploy", "--wheel", str(self.wheel), stdin="correct horse\n")
        self.assertEqual(code, 0, output)
        self.assertIn("PennCloud is ready at https://", output)
        self.assertEqual(self.run_main("deploy", "--wheel", str(self.wheel), stdin="short\n")[0], 2)
        self.assertEqual(self.run_main("deploy", "--wheel", str(self.file), stdin="x" * 9)[0], 2)
        self.assertEqual(self.run_main("upgrade", "--wheel", str(self.wheel))[0], 0)
        self.assertEqual(self.run_main("rollback", "--wheel", str(self.wheel), "--force")[0], 0)
        self.assertEqual(self.run_main("finalize")[0], 0)
        self.assertEqual(self.run_main("resize")[0], 2)
        self.connection.installed = dict.fromkeys(self.connection.files, "installed")
        self.assertEqual(self.run_main("resize")[0], 0)
        self.assertEqual(self.run_main("status")[0], 0)
        self.assertEqual(self.run_main("destroy", stdin="another\n")[0], 2)
        self.assertEqual(len(self.machines()), 5)
        self.assertEqual(self.run_main("destroy", stdin="cloud\n")[0], 0)
        self.assertEqual(self.machines(), [])


class DestroyTests(Ec2TestCase):
    def test_destroy(self) -> None:
        """Only the cluster's machines are terminated. The command can be repeated."""
        (other,) = self.ec2.run_instances(ImageId="ami-0ubuntu26old", MinCount=1, MaxCount=1)[
            "Instances"
        ]
        self.addCleanup(self.ec2.terminate_instances, InstanceIds=[other["InstanceId"]])
        self.deployment.launch()
        self.deployment.destroy("cloud")
        self.assertEqual([m["InstanceId"] for m in self.machines()], [other["InstanceId"]])
        self.deployment.destroy("cloud")

    def test_wrong_name(self) -> None:
        self.deployment.launch()
        for name in ("", "Cloud", "other"):
            with self.assertRaises(ConfigurationError):
                self.deployment.destroy(name)
        self.assertEqual(len(self.machines()), 5)


class DescriptionTests(SynchronousTestCase):
    skip = MISSING or None

    def error(self, text: str) -> str:
        path = Path(self.mktemp())
        path.write_text(text)
        with self.assertRaises(ConfigurationError) as caught:
            read_description(path)
        return str(caught.exception)

    def test_invalid_description(self) -> None:
        for before, after, word in (
            ("count = 3", "count = 2", "coordinators"),
            ('["lb", "http", "smtp"]', '["http", "smtp"]', "lb"),
            ('["lb", "http", "smtp"]', '["lb", "http", "postfix"]', "roles"),
            ("203.0.113.7/32", "203.0.113.7/99", "ssh_from"),
            ('name = "cloud"', 'name = "my cloud"', "name"),
            ("count = 2", "count = 0", "count"),
            ("domain", "colour", "colour"),
            ("[[machines]]", "[[machines", ""),
        ):
            self.assertIn(word, self.error(DESCRIPTION.replace(before, after, 1)))

    def test_unknown_price(self) -> None:
        path = Path(self.mktemp())
        path.write_text(DESCRIPTION.replace("t3.medium", "x9.huge"))
        text = plan_text(read_description(path), [])
        self.assertIn("price unknown", text)
        self.assertIn("plus machines with an unknown price", text)

    def test_redirect(self) -> None:
        """In redirect mode the web frontends are public."""
        path = Path(self.mktemp())
        path.write_text('mode = "redirect"\n' + DESCRIPTION)
        public = {
            rule.first
            for rule in firewall_rules(read_description(path))
            if rule.source == "0.0.0.0/0"
        }
        self.assertEqual(public, {25, 443, 465, 587, 2500, 3478, 8080, 8081})

    def test_find_problem(self) -> None:
        path = Path(self.mktemp())
        path.write_text(DESCRIPTION)
        machines = machines_of(read_description(path))
        self.assertEqual(find_problem(healthy(), machines), "")
        self.assertIn("http-4", find_problem(healthy().replace("http-4", "http-9"), machines))
        self.assertIn("no leader", find_problem(healthy().replace("leader", "follower"), machines))
        self.assertIn("invalid output", find_problem("oops", machines))

    def test_file_modes(self) -> None:
        """Only root can read keys."""
        with tarfile.open(
            fileobj=io.BytesIO(create_tar({"/etc/a.key": b"k", "/etc/a.pem": b"p"}))
        ) as tar:
            modes = {entry.name: oct(entry.mode) for entry in tar}
        self.assertEqual(modes, {"etc/a.key": "0o600", "etc/a.pem": "0o644"})
