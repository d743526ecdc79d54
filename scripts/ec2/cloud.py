"""The cluster's machines in EC2.

They are identified by the tags `penncloud-cluster` and `penncloud-machine`, so no local state is needed and
each step can be repeated. Requests to create a machine have an idempotency token, in case a response is
lost.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import msgspec

from penncloud.platform.errors import ConfigurationError
from scripts.ec2.api import CLUSTER_TAG, Api, CloudError
from scripts.ec2.description import Description, FirewallRule, Machine
from scripts.ec2.firewall import Firewall

MACHINE_TAG: Final = "penncloud-machine"
ROLES_TAG: Final = "penncloud-roles"
# The AWS account that publishes Ubuntu, and the names of its images. Their python3 is 3.14.
_CANONICAL: Final = "099720109477"
_IMAGE_NAME: Final = "ubuntu/images/hvm-ssd-gp3/ubuntu-resolute-26.04-{cpu}-server-*"
# Types with Graviton processors have a "g" after their generation, as in t4g.small.
_ARM_TYPE: Final = re.compile(r"a1\.|[a-z]+\d+g")
# Replacements of one machine while EC2 remembers their tokens.
_MAX_GENERATIONS: Final = 100
_EXISTING_STATES: Final = ("pending", "running", "stopping", "stopped")
# Errors of RunInstances that concern only one availability zone.
_ZONE_ERRORS: Final = (
    "Unsupported",
    "InsufficientCapacity",
    "InsufficientInstanceCapacity",
    "InsufficientVolumeCapacity",
    "InsufficientFreeAddressesInSubnet",
)


class Instance(msgspec.Struct, frozen=True):
    """A machine in EC2. Addresses are "" if it has none yet.

    `roles` are empty if it lacks their tag, and `disk_gb` is 0 if the size of `volume` is unknown.
    """

    id: str
    name: str
    state: str
    zone: str
    private_ip: str
    public_ip: str
    roles: tuple[str, ...] = ()
    type: str = ""
    volume: str = ""
    disk_gb: int = 0
    image: str = ""
    key_name: str = ""
    vpc: str = ""


def architecture(machine_type: str) -> str:
    """Return Ubuntu's name for the CPU architecture of a type."""
    return "arm64" if _ARM_TYPE.match(machine_type) else "amd64"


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
        self._api = Api(description.region, endpoint, wait)
        self._firewall = Firewall(self._api, description.name, report)

    def zones(self) -> list[str]:
        """Return the availability zones for the machines."""
        if self._description.zones:
            return list(self._description.zones)
        found = self._api.call(
            "describe_availability_zones", Filters=[{"Name": "state", "Values": ["available"]}]
        )
        # The list also has the local zones that the account has enabled.
        zones = [each for each in found["AvailabilityZones"] if "ParentZoneName" not in each]
        return sorted(zone["ZoneName"] for zone in zones)

    def instances(self) -> dict[str, Instance]:
        """Return the existing machines by name, without the sizes of their disks."""
        return {each.name: each for each in reversed(self._instances(_EXISTING_STATES))}

    def describe(self) -> list[Instance]:
        """Return the existing machines with the sizes of their disks, the oldest first."""
        instances = self._instances(_EXISTING_STATES)
        sizes = {}
        if volumes := [each.volume for each in instances if each.volume]:
            filters = [{"Name": "volume-id", "Values": volumes}]
            if found := self._api.call_if_allowed("describe_volumes", Filters=filters):
                sizes = {each["VolumeId"]: each["Size"] for each in found["Volumes"]}
        return [msgspec.structs.replace(x, disk_gb=sizes.get(x.volume, 0)) for x in instances]

    def _instances(self, states: Sequence[str]) -> list[Instance]:
        found: list[Any] = []
        arguments: dict[str, Any] = {
            "Filters": [
                {"Name": f"tag:{CLUSTER_TAG}", "Values": [self._description.name]},
                {"Name": "instance-state-name", "Values": list(states)},
            ]
        }
        while True:
            page = self._api.call("describe_instances", **arguments)
            for reservation in page["Reservations"]:
                found += reservation["Instances"]
            if not page.get("NextToken"):
                return [_instance(each) for each in sorted(found, key=_creation_order)]
            arguments["NextToken"] = page["NextToken"]

    def _vpc(self) -> str:
        if self._description.vpc:
            return self._description.vpc
        found = self._api.call(
            "describe_vpcs", Filters=[{"Name": "is-default", "Values": ["true"]}]
        )
        if not found["Vpcs"]:
            raise ConfigurationError(f"{self._description.region} has no default VPC: set `vpc`")
        return str(found["Vpcs"][0]["VpcId"])

    def _subnets(self, vpc: str) -> dict[str, Any]:
        """Return a subnet for each availability zone, preferably a public one."""
        found = self._api.call("describe_subnets", Filters=[{"Name": "vpc-id", "Values": [vpc]}])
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
            images = self._api.call("describe_images", ImageIds=[self._description.image])["Images"]
            missing = f"there is no image {self._description.image} in this region"
        else:
            cpu = architecture(machine.type)
            filters = [{"Name": "name", "Values": [_IMAGE_NAME.format(cpu=cpu)]}]
            found = self._api.call("describe_images", Owners=[_CANONICAL], Filters=filters)
            images = found["Images"]
            missing = f"no Ubuntu 26.04 image for {cpu} in this region: set `image`"
        if not images:
            raise ConfigurationError(missing)
        return max(images, key=lambda each: str(each["CreationDate"]))

    def launch(
        self, machines: Sequence[Machine], rules: Sequence[FirewallRule], user_data: str
    ) -> None:
        """Create missing machines, start stopped ones, and update the security group."""
        vpc = self._vpc()
        group = self._firewall.update(vpc, rules)
        instances = self.instances()
        existing = [instances[machine.name] for machine in machines if machine.name in instances]
        missing = [machine for machine in machines if machine.name not in instances]
        # EC2 may not list new machines yet, so use the ids in its responses.
        ids = [each.id for each in existing]
        if missing:
            zones, subnets = self.zones(), self._subnets(vpc)
            for machine in missing:
                choices = self._choose_subnets(machine, zones, subnets, vpc)
                ids.append(self._create(machine, choices, group, user_data))
        if stopped := [each for each in existing if each.state in ("stopped", "stopping")]:
            self.start(stopped)
        self._api.wait_for("instance_running", InstanceIds=ids)
        self._report(f"{len(ids)} machines are running")

    def _choose_subnets(
        self, machine: Machine, zones: Sequence[str], subnets: Mapping[str, Any], vpc: str
    ) -> list[Any]:
        """Return the subnets in which to try a new machine, beginning with that of its own zone."""
        first = (machine.number - 1) % len(zones)
        choices = [subnets[each] for each in (*zones[first:], *zones[:first]) if each in subnets]
        if not choices or (self._description.zones and zones[first] not in subnets):
            raise ConfigurationError(f"{vpc} has no subnet in {zones[first]}")
        return choices

    def _create(self, machine: Machine, subnets: Sequence[Any], group: str, user_data: str) -> str:
        """Create a machine in the first of the subnets whose zone has room for it. Return its id."""
        request = self._request(machine, user_data)
        failures = []
        for subnet in subnets:
            try:
                return self._run(machine, group, request | _network(subnet, group))
            except CloudError as error:
                if error.code not in _ZONE_ERRORS:
                    raise
                failures.append(error)
                zone = subnet["AvailabilityZone"]
                self._report(f"{machine.name}: no {machine.type} in {zone} ({error.code})")
        raise CloudError(
            f"no zone can create {machine.name}; try again later, or change `type` or `zones`:"
            f" {failures[-1]}",
            failures[-1].code,
        )

    def _run(self, machine: Machine, group: str, request: dict[str, Any]) -> str:
        """Create a machine with the first token that no terminated machine has used. Return its id.

        EC2 remembers a token for at least a day after the termination, but lists the machine only for about
        an hour. So only the response to a request tells whether a token is used up.
        """
        for generation in range(_MAX_GENERATIONS):
            token = self._token(machine, group, generation)
            try:
                made = self._api.call("run_instances", ClientToken=token, **request)["Instances"][0]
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
            ROLES_TAG: ",".join(machine.roles),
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

    def record_roles(self, instance: Instance, roles: Sequence[str]) -> None:
        tags = [{"Key": ROLES_TAG, "Value": ",".join(roles)}]
        if self._api.call_if_allowed("create_tags", Resources=[instance.id], Tags=tags) is None:
            self._report(f"{instance.name}: cannot record its roles; allow ec2:CreateTags")

    def stop(self, instance: Instance) -> None:
        if instance.state not in ("stopping", "stopped"):
            self._api.call("stop_instances", InstanceIds=[instance.id])
        self._api.wait_for("instance_stopped", InstanceIds=[instance.id])

    def start(self, instances: Sequence[Instance]) -> None:
        """Start stopped machines. One that cannot start does not hold up the others."""
        self._api.wait_for("instance_stopped", InstanceIds=[each.id for each in instances])
        failures = []
        for instance in instances:
            try:
                self._api.call("start_instances", InstanceIds=[instance.id])
            except CloudError as error:
                if error.code not in _ZONE_ERRORS:
                    raise
                failures.append(f"{instance.name} cannot start in {instance.zone}: {error}")
        if failures:
            advice = "Try again later, or change `type` and run `resize`"
            raise CloudError("\n".join([*failures, advice]))
        self._api.wait_for("instance_running", InstanceIds=[each.id for each in instances])

    def set_type(self, instance: Instance, machine_type: str) -> None:
        """Change the type of a stopped machine."""
        value = {"Value": machine_type}
        self._api.call("modify_instance_attribute", InstanceId=instance.id, InstanceType=value)

    def grow_disk(self, instance: Instance, disk_gb: int) -> None:
        """Grow the volume of a machine, but not its file system."""
        self._api.call("modify_volume", VolumeId=instance.volume, Size=disk_gb)
        self._api.wait_for("volume_grown", VolumeIds=[instance.volume])
        self._report(f"{instance.name}: its disk has grown to {disk_gb} GB")

    def terminate(self, instances: Sequence[Instance]) -> None:
        """Terminate machines and delete their disks. Their Elastic IP addresses stay."""
        ids = [each.id for each in instances]
        filters = [{"Name": "instance-id", "Values": ids}]
        elastic = self._api.call_if_allowed("describe_addresses", Filters=filters) or {}
        self._api.call("terminate_instances", InstanceIds=ids)
        for address in elastic.get("Addresses", []):
            self._report(
                f"the Elastic IP address {address['PublicIp']} is billed until you release it"
            )
        self._api.wait_for("instance_terminated", InstanceIds=ids)

    def destroy(self) -> None:
        """Terminate the machines, and delete their disks and the security group."""
        # The group cannot be deleted while a machine is still shutting down.
        if instances := self._instances((*_EXISTING_STATES, "shutting-down")):
            self.terminate(instances)
            self._report(f"terminated {len(instances)} machines")
        self._firewall.delete()


def _network(subnet: Any, group: str) -> dict[str, Any]:
    """Return the arguments of RunInstances for a machine with a public address in a subnet."""
    if subnet.get("MapPublicIpOnLaunch"):
        return {"SubnetId": subnet["SubnetId"], "SecurityGroupIds": [group]}
    interface = {"DeviceIndex": 0, "SubnetId": subnet["SubnetId"], "Groups": [group]}
    return {"NetworkInterfaces": [interface | {"AssociatePublicIpAddress": True}]}


def _creation_order(each: Any) -> tuple[Any, str]:
    """Return a key for sorting machines by age. `LaunchTime` would change at each start."""
    attached = _root_volume(each).get("AttachTime", each["LaunchTime"])
    return attached, each["InstanceId"]


def _root_volume(each: Any) -> Any:
    volumes = {one["DeviceName"]: one.get("Ebs", {}) for one in each.get("BlockDeviceMappings", [])}
    return volumes.get(each.get("RootDeviceName"), {})


def _instance(each: Any) -> Instance:
    tags = {tag["Key"]: tag["Value"] for tag in each.get("Tags", [])}
    return Instance(
        id=each["InstanceId"],
        name=tags.get(MACHINE_TAG, ""),
        state=each["State"]["Name"],
        zone=each.get("Placement", {}).get("AvailabilityZone", ""),
        private_ip=each.get("PrivateIpAddress", ""),
        public_ip=each.get("PublicIpAddress", ""),
        roles=tuple(filter(None, tags.get(ROLES_TAG, "").split(","))),
        type=each["InstanceType"],
        volume=_root_volume(each).get("VolumeId", ""),
        image=each.get("ImageId", ""),
        key_name=each.get("KeyName", ""),
        vpc=each.get("VpcId", ""),
    )
