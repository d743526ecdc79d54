"""The cluster's machines and security group in EC2.

They are identified by the tags `penncloud-cluster` and `penncloud-machine`, so no local state is needed and
each step can be repeated. Requests to create a machine have an idempotency token, in case a response is
lost.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Sequence
from typing import Any, Final

import boto3
import msgspec
from botocore.exceptions import BotoCoreError, ClientError, WaiterError

from penncloud.platform.errors import ConfigurationError, PennCloudError
from scripts.ec2.description import Description, FirewallRule, Machine

CLUSTER_TAG: Final = "penncloud-cluster"
MACHINE_TAG: Final = "penncloud-machine"
# The AWS account of the Debian project.
_DEBIAN: Final = "136693071363"
# Types with Graviton processors have a "g" after their generation, as in t4g.small.
_ARM_TYPE: Final = re.compile(r"a1\.|[a-z]+\d+g")
# Replacements of one machine while EC2 remembers their tokens.
_MAX_GENERATIONS: Final = 100
_EXISTING_STATES: Final = ("pending", "running", "stopping", "stopped")
_WAIT: Final = {"Delay": 5, "MaxAttempts": 60}


class CloudError(PennCloudError):
    """A request to EC2 failed. `code` is that of EC2's response, if there is one."""

    def __init__(self, text: str, code: str = "") -> None:
        super().__init__(text)
        self.code = code


class Instance(msgspec.Struct, frozen=True):
    """A machine in EC2. Addresses are "" if it has none yet."""

    id: str
    name: str
    state: str
    zone: str
    private_ip: str
    public_ip: str


class Cloud:
    """The EC2 resources of a cluster. Methods raise CloudError.

    report: called with progress messages.
    endpoint: URL of another service with the API of EC2.
    wait: options of botocore's waiters.
    """

    def __init__(
        self,
        description: Description,
        report: Callable[[str], None],
        endpoint: str | None = None,
        wait: dict[str, int] | None = None,
    ) -> None:
        self._description = description
        self._report = report
        self._wait = wait or _WAIT
        self._client: Any = boto3.client(
            "ec2", region_name=description.region, endpoint_url=endpoint
        )

    def _call(self, operation: str, **arguments: Any) -> Any:
        try:
            return getattr(self._client, operation)(**arguments)
        except ClientError as error:
            code = error.response.get("Error", {}).get("Code", "")
            raise CloudError(f"{operation}: {error}", code) from error
        except BotoCoreError as error:
            raise CloudError(f"{operation}: {error}") from error

    def _wait_for(self, waiter: str, **arguments: Any) -> None:
        try:
            self._client.get_waiter(waiter).wait(**arguments, WaiterConfig=self._wait)
        except (WaiterError, ClientError, BotoCoreError) as error:
            raise CloudError(f"{waiter}: {error}") from error

    def zones(self) -> list[str]:
        """Return the availability zones for the machines."""
        if self._description.zones:
            return list(self._description.zones)
        found = self._call(
            "describe_availability_zones", Filters=[{"Name": "state", "Values": ["available"]}]
        )
        # The list also has the local zones that the account has enabled.
        zones = [each for each in found["AvailabilityZones"] if "ParentZoneName" not in each]
        return sorted(zone["ZoneName"] for zone in zones)

    def instances(self) -> dict[str, Instance]:
        """Return the existing machines by name."""
        return {each.name: each for each in self._instances(_EXISTING_STATES)}

    def _instances(self, states: Sequence[str]) -> list[Instance]:
        found: list[Instance] = []
        arguments: dict[str, Any] = {
            "Filters": [
                {"Name": f"tag:{CLUSTER_TAG}", "Values": [self._description.name]},
                {"Name": "instance-state-name", "Values": list(states)},
            ]
        }
        while True:
            page = self._call("describe_instances", **arguments)
            for reservation in page["Reservations"]:
                found += map(_instance, reservation["Instances"])
            if not page.get("NextToken"):
                return found
            arguments["NextToken"] = page["NextToken"]

    def _vpc(self) -> str:
        if self._description.vpc:
            return self._description.vpc
        found = self._call("describe_vpcs", Filters=[{"Name": "is-default", "Values": ["true"]}])
        if not found["Vpcs"]:
            raise ConfigurationError(f"{self._description.region} has no default VPC: set `vpc`")
        return str(found["Vpcs"][0]["VpcId"])

    def _subnets(self, vpc: str) -> dict[str, Any]:
        """Return a subnet for each availability zone, preferably a public one."""
        found = self._call("describe_subnets", Filters=[{"Name": "vpc-id", "Values": [vpc]}])
        subnets: dict[str, Any] = {}
        for subnet in sorted(
            found["Subnets"],
            key=lambda each: (not each.get("MapPublicIpOnLaunch"), str(each["SubnetId"])),
        ):
            subnets.setdefault(subnet["AvailabilityZone"], subnet)
        return subnets

    def _image(self, machine: Machine) -> Any:
        """Return the description of a machine's image."""
        if self._description.image:
            images = self._call("describe_images", ImageIds=[self._description.image])["Images"]
            missing = f"there is no image {self._description.image} in this region"
        else:
            architecture = "arm64" if _ARM_TYPE.match(machine.type) else "amd64"
            filters = [{"Name": "name", "Values": [f"debian-12-{architecture}-*"]}]
            images = self._call("describe_images", Owners=[_DEBIAN], Filters=filters)["Images"]
            missing = f"no Debian 12 image for {architecture} in this region: set `image`"
        if not images:
            raise ConfigurationError(missing)
        return max(images, key=lambda each: str(each["CreationDate"]))

    def launch(
        self, machines: Sequence[Machine], rules: Sequence[FirewallRule], user_data: str
    ) -> None:
        """Create missing machines, start stopped ones, and update the security group."""
        vpc = self._vpc()
        group = self._ensure_group(vpc, rules)
        instances = self.instances()
        missing = [machine for machine in machines if machine.name not in instances]
        # EC2 may not list new machines yet, so use the ids in its responses.
        ids = [instances[machine.name].id for machine in machines if machine.name in instances]
        if missing:
            zones, subnets = self.zones(), self._subnets(vpc)
            for machine in missing:
                zone = zones[(machine.number - 1) % len(zones)]
                if zone not in subnets:
                    raise ConfigurationError(f"{vpc} has no subnet in {zone}")
                order = dict.fromkeys([zone, *zones[machine.number % len(zones) :], *zones])
                choices = [subnets[each] for each in order if each in subnets]
                ids.append(self._create(machine, choices, group, user_data))
        stopped = [each.id for each in instances.values() if each.state in ("stopped", "stopping")]
        if stopped:
            self._wait_for("instance_stopped", InstanceIds=stopped)
            self._call("start_instances", InstanceIds=stopped)
        self._wait_for("instance_running", InstanceIds=ids)
        self._report(f"{len(ids)} machines are running")

    def _ensure_group(self, vpc: str, rules: Sequence[FirewallRule]) -> str:
        name = self._description.name
        found = self._find_group(vpc)
        if found is None:
            tags = [{"Key": CLUSTER_TAG, "Value": name}]
            made = self._call(
                "create_security_group",
                GroupName=name,
                Description=f"PennCloud cluster {name}",
                VpcId=vpc,
                TagSpecifications=[{"ResourceType": "security-group", "Tags": tags}],
            )
            self._wait_for("security_group_exists", GroupIds=[made["GroupId"]])
            found = {"GroupId": made["GroupId"], "IpPermissions": []}
            self._report(f"created security group {name} ({made['GroupId']})")
        group = str(found["GroupId"])
        expected = {(rule.first, rule.last, rule.source or group) for rule in rules}
        present = set(_permissions(found["IpPermissions"]))
        if expected - present:
            self._call(
                "authorize_security_group_ingress",
                GroupId=group,
                IpPermissions=[_permission(*each) for each in sorted(expected - present)],
            )
        if present - expected:
            self._call(
                "revoke_security_group_ingress",
                GroupId=group,
                IpPermissions=[_permission(*each) for each in sorted(present - expected)],
            )
        return group

    def _find_group(self, vpc: str | None = None) -> Any:
        filters = [{"Name": f"tag:{CLUSTER_TAG}", "Values": [self._description.name]}]
        if vpc is not None:
            filters.append({"Name": "vpc-id", "Values": [vpc]})
        found = self._call("describe_security_groups", Filters=filters)["SecurityGroups"]
        return found[0] if found else None

    def _create(self, machine: Machine, subnets: Sequence[Any], group: str, user_data: str) -> str:
        """Create a machine in the first of the subnets whose zone has its type. Return its id."""
        request = self._request(machine, user_data)
        *others, last = (request | _network(subnet, group) for subnet in subnets)
        for each in others:
            try:
                return self._run(machine, group, each)
            except CloudError as error:
                if error.code != "Unsupported":
                    raise
        return self._run(machine, group, last)

    def _run(self, machine: Machine, group: str, request: dict[str, Any]) -> str:
        """Create a machine with the first token that no terminated machine has used. Return its id.

        EC2 remembers a token for at least a day after the termination, but lists the machine only for about
        an hour. So only the response to a request tells whether a token is used up.
        """
        for generation in range(_MAX_GENERATIONS):
            token = self._token(machine, group, generation)
            try:
                made = self._call("run_instances", ClientToken=token, **request)["Instances"][0]
            except CloudError as error:
                if error.code == "IdempotentParameterMismatch":
                    # For example, there is a newer image. The earlier request may have just succeeded.
                    if existing := self.instances().get(machine.name):
                        return existing.id
                elif error.code != "IdempotentInstanceTerminated":
                    raise
                continue
            if made["State"]["Name"] in _EXISTING_STATES:
                self._report(f"created {machine.name} ({made['InstanceId']})")
                return str(made["InstanceId"])
        raise CloudError(
            f"{machine.name} was replaced {_MAX_GENERATIONS} times: try again tomorrow"
        )

    def _request(self, machine: Machine, user_data: str) -> dict[str, Any]:
        """Return the arguments of RunInstances, without network and token."""
        tags = {
            "Name": machine.name,
            CLUSTER_TAG: self._description.name,
            MACHINE_TAG: machine.name,
        }
        disk = {
            "VolumeSize": machine.disk_gb,
            "VolumeType": "gp3",
            "Encrypted": True,
            "DeleteOnTermination": True,
        }
        image = self._image(machine)
        return {
            "ImageId": image["ImageId"],
            "InstanceType": machine.type,
            "KeyName": self._description.key_name,
            "MinCount": 1,
            "MaxCount": 1,
            "UserData": user_data,
            "BlockDeviceMappings": [{"DeviceName": image["RootDeviceName"], "Ebs": disk}],
            "MetadataOptions": {"HttpTokens": "required", "HttpEndpoint": "enabled"},
            "TagSpecifications": [
                {
                    "ResourceType": kind,
                    "Tags": [{"Key": key, "Value": value} for key, value in tags.items()],
                }
                for kind in ("instance", "volume")
            ],
        }

    def _token(self, machine: Machine, group: str, generation: int) -> str:
        """Return an idempotency token. `generation` counts the replacements of the machine.

        It differs after the cluster was destroyed, because the group is new.
        """
        text = f"{self._description.name}/{machine.name}/{machine.type}/{group}"
        return hashlib.sha256(f"{text}/{generation}".removesuffix("/0").encode()).hexdigest()

    def destroy(self) -> None:
        """Terminate the machines, and delete their disks and the security group."""
        # The group cannot be deleted while a machine is still shutting down.
        ids = [each.id for each in self._instances((*_EXISTING_STATES, "shutting-down"))]
        if ids:
            self._call("terminate_instances", InstanceIds=ids)
            self._wait_for("instance_terminated", InstanceIds=ids)
            self._report(f"terminated {len(ids)} machines")
        group = self._find_group()
        if group is not None:
            self._call("delete_security_group", GroupId=group["GroupId"])
            self._report(f"deleted security group {group['GroupId']}")


def _network(subnet: Any, group: str) -> dict[str, Any]:
    """Return the arguments of RunInstances for a machine with a public address in a subnet."""
    if subnet.get("MapPublicIpOnLaunch"):
        return {"SubnetId": subnet["SubnetId"], "SecurityGroupIds": [group]}
    interface = {"DeviceIndex": 0, "SubnetId": subnet["SubnetId"], "Groups": [group]}
    return {"NetworkInterfaces": [interface | {"AssociatePublicIpAddress": True}]}


def _instance(each: Any) -> Instance:
    tags = {tag["Key"]: tag["Value"] for tag in each.get("Tags", [])}
    return Instance(
        id=each["InstanceId"],
        name=tags.get(MACHINE_TAG, ""),
        state=each["State"]["Name"],
        zone=each.get("Placement", {}).get("AvailabilityZone", ""),
        private_ip=each.get("PrivateIpAddress", ""),
        public_ip=each.get("PublicIpAddress", ""),
    )


def _permission(first: int, last: int, source: str) -> dict[str, Any]:
    found: dict[str, Any] = {"IpProtocol": "tcp", "FromPort": first, "ToPort": last}
    if source.startswith("sg-"):
        return {**found, "UserIdGroupPairs": [{"GroupId": source}]}
    kind, key = ("Ipv6Ranges", "CidrIpv6") if ":" in source else ("IpRanges", "CidrIp")
    return {**found, kind: [{key: source}]}


def _permissions(found: Sequence[Any]) -> list[tuple[int, int, str]]:
    """Return the TCP rules of a security group as (first port, last port, source)."""
    rules = []
    for each in found:
        if each["IpProtocol"] != "tcp":
            continue
        ports = int(each.get("FromPort", 0)), int(each.get("ToPort", 65535))
        sources = [pair["GroupId"] for pair in each.get("UserIdGroupPairs", [])]
        sources += [entry["CidrIp"] for entry in each.get("IpRanges", [])]
        sources += [entry["CidrIpv6"] for entry in each.get("Ipv6Ranges", [])]
        rules += [(*ports, source) for source in sources]
    return rules
