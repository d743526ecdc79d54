"""Steps from a description to a running cluster. Each step can be repeated."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
from attrs import frozen

from penncloud.deploy.data_directory.topology import ROLES
from penncloud.deploy.systemd_units import TARGET, USER, unit_name
from penncloud.platform.addresses import LOOPBACK
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.tls.authority import CertificateAuthority, read_issued
from scripts.ec2 import data_versions, interpreters, machine_files, renewal
from scripts.ec2.api import CloudError
from scripts.ec2.cloud import Cloud, Instance
from scripts.ec2.description import PORTS, Description, Machine, firewall_rules
from scripts.ec2.differences import differences
from scripts.ec2.inventory import Inventory, number_of, take_inventory
from scripts.ec2.plan import plan_text
from scripts.ec2.ssh import CommandFailed, Connection

USER_DATA: Final = Path(__file__).with_name("user-data.sh")
_SETUP: Final = "/opt/penncloud-setup.sh"
_HOOKS: Final = "/opt/penncloud/bin/python -Pm penncloud.cli.running.upgrade_hooks"
_LIST_UNITS: Final = f"ls /etc/systemd/system/{TARGET}.wants 2>/dev/null || true"
_HEALTHY_TIMEOUT_S: Final = 600.0
_POLL_S: Final = 3.0
_NO_RENEWAL: Final = "does not renew its certificates, which expire within a year"


class NotHealthy(PennCloudError):
    """The cluster is not healthy after `_HEALTHY_TIMEOUT_S`. The command stops."""


@frozen
class Deployment:
    """`secrets` is the local directory of the cluster's certificate authority."""

    description: Description
    cloud: Cloud
    connection: Connection
    secrets: Path
    report: Callable[[str], None]
    sleep: Callable[[float], None] = time.sleep
    clock: Callable[[], float] = time.monotonic
    now: Callable[[], float] = time.time

    @property
    def issued(self) -> Path:
        """The directory with the certificates that `deploy` has issued."""
        return self.secrets / "issued"

    @property
    def _authority(self) -> CertificateAuthority:
        return CertificateAuthority(self.secrets / "authority", self.now)

    def inventory(self) -> Inventory:
        """Compare the machines in EC2 with the description. Raises CloudError."""
        certificates = []
        for path in self.issued.glob("*-*.pem"):
            with suppress(ConfigurationError):  # `deploy` replaces a damaged certificate.
                certificates.append(read_issued(path))
        return take_inventory(self.description, self.cloud.describe(), certificates)

    def running_inventory(self) -> Inventory:
        """Return the inventory. Raises ConfigurationError if a machine is missing or not running."""
        inventory = self.inventory()
        inventory.require_running()
        return inventory

    def report_differences(self, inventory: Inventory) -> None:
        for line in differences(self.description, inventory):
            self.report(line)

    def plan(self) -> str:
        zones = self.cloud.zones()
        try:
            return plan_text(self.description, zones, self.inventory())
        except CloudError as error:
            # With `zones`, a plan needs no credentials.
            return f"{plan_text(self.description, zones)}\nNot compared with existing machines: {error}"

    def launch(self) -> None:
        """Create missing machines and start stopped ones. Raises CloudError, ConfigurationError."""
        inventory = self.inventory()
        self._record_roles(inventory)
        self.report_differences(inventory)
        rules = firewall_rules(self.description)
        self.cloud.launch(inventory.machines, rules, USER_DATA.read_text("utf-8"))
        self._report_crowded_zone(inventory)

    def _record_roles(self, inventory: Inventory) -> None:
        for machine, instance in inventory.existing:
            if not instance.roles and not self._authority.exists:
                self.report(
                    f"{machine.name}: assuming the roles {', '.join(machine.roles)} from its number,"
                    f" because {self.secrets} has no certificates"
                )
            elif set(instance.roles) != set(machine.roles):
                self.cloud.record_roles(instance, machine.roles)
                before = f" instead of {', '.join(instance.roles)}" if instance.roles else ""
                self.report(f"{machine.name}: has the roles {', '.join(machine.roles)}{before}")

    def _report_crowded_zone(self, inventory: Inventory) -> None:
        """Warn if the loss of one availability zone would take away the majority of the coordinators."""
        if len(inventory.instances) == len(inventory.existing) == len(inventory.machines):
            return
        instances = self.cloud.instances()
        zones = [instances[x.name].zone for x in inventory.coordinators if x.name in instances]
        for zone in set(zones):
            if 2 * zones.count(zone) > len(inventory.coordinators) > 1:
                self.report(
                    f"most coordinators are in {zone}, so the cluster stops if that zone fails"
                )

    def deploy(self, wheel: Path, admin_password: str) -> str:
        """Install and start PennCloud on all machines. Return its URL."""
        inventory = self.running_inventory()
        machines, instances = inventory.machines, inventory.instances
        for machine in machines:
            self.connection.wait_until_prepared(inventory.address(machine))
        if self._check_wheel(wheel, inventory):
            raise ConfigurationError(f"{wheel.name} is an earlier release: run `rollback` first")
        pythons = self._choose_pythons(wheel, inventory)
        authority = self._authority
        # Clusters that an earlier release has created lack this file, and keep the default of the key.
        networks = self.secrets / "trusted-networks"
        if not authority.exists:
            authority.init()
            networks.write_text("\n".join(LOOPBACK))
        trusted = networks.read_text().split() if networks.exists() else None
        authority.extend_roots()
        authority.publish(self.issued)
        self._record_roles(inventory)
        self._remove_lost_coordinators(inventory)
        balancers = machine_files.public_addresses("lb", machines, instances)
        for described, instance in inventory.existing:
            machine = self._settle_former_roles(described, instance)
            configuration = machine_files.configuration(
                self.description,
                machine,
                [machine if each is described else each for each in machines],
                instances,
                admin_password,
                trusted_networks=trusted,
            )
            paths = machine_files.certificates(authority, self.issued, machine, instance, balancers)
            files = {f"{machine_files.TLS}/{path.name}": path.read_bytes() for path in paths}
            files[machine_files.CONFIGURATION] = configuration.encode()
            self.connection.write_files(instance.public_ip, files)
            self._install(machine, instance, wheel, pythons[machine.name])
            self._set_up_renewal(inventory, machine)
        self.wait_until_healthy(inventory)
        self.report_differences(inventory)
        for node_id, instance in self.surplus_servers(inventory).items():
            self.report(
                f"{instance.name}: {node_id} is not in the description; `resize` removes it"
            )
        if records := machine_files.dns_records(self.description, machines, instances):
            self.report("\n  ".join(["The cluster needs these DNS records:", *records]))
        return machine_files.public_url(self.description, machines, instances)

    def _settle_former_roles(self, machine: Machine, instance: Instance) -> Machine:
        """Stop the servers of roles that a machine has lost. Return it with those that have data.

        These keep their configuration until `resize` has moved the data.
        """
        enabled = self.connection.run(instance.public_ip, _LIST_UNITS).split()
        kept = []
        for role in ROLES:
            if role in machine.roles or unit_name(role) not in enabled:
                continue
            if role in ("coordinator", "storage"):
                kept.append(role)
            else:
                self.connection.run(
                    instance.public_ip, f"systemctl disable --now {unit_name(role)}"
                )
                self.report(f"{machine.name}: stopped {machine.node_id(role)}")
        return msgspec.structs.replace(machine, roles=[*machine.roles, *kept])

    def _set_up_renewal(self, inventory: Inventory, machine: Machine) -> None:
        instance = inventory.instances[machine.name]
        balancers = machine_files.public_addresses("lb", inventory.machines, inventory.instances)
        holders = machine_files.certificate_holders(machine, instance, balancers)
        renewal.set_up(self.connection, instance.public_ip, self._authority, holders)

    def _remove_lost_coordinators(self, inventory: Inventory) -> None:
        """Remove the coordinators of replaced machines from their group. Otherwise they cannot join it."""
        coordinators = inventory.coordinators
        listing = f"ls -A {machine_files.DATA} 2>/dev/null || true"
        survivors = [
            each
            for each in coordinators
            if "coordinator" in self.connection.run(inventory.address(each), listing).split()
        ]
        if len(survivors) in (0, len(coordinators)):
            return
        try:
            status = json.loads(self.penncloud(inventory, "status --json", survivors[0]))
        except CommandFailed, ValueError:
            return  # There is no group yet, because the first `deploy` was interrupted.
        members = {each["id"] for each in status["coordinators"]}
        for machine in coordinators:
            node_id = machine.node_id("coordinator")
            if machine not in survivors and node_id in members:
                self.penncloud(inventory, f"coordinator remove {node_id}", survivors[0])
                self.report(f"{machine.name}: {node_id} has lost its data and joins again")

    def upgrade(self, wheel: Path) -> None:
        """Install another version on one machine after the other, as long as the cluster is healthy."""
        inventory = self.running_inventory()
        if self._check_wheel(wheel, inventory):
            self.roll_back(wheel)
            return
        pythons = self._choose_pythons(wheel, inventory)
        # First, because the cluster cannot become healthy with expired certificates.
        for machine in inventory.machines:
            if renewal.trusts(self.connection, inventory.address(machine), self._authority):
                self._set_up_renewal(inventory, machine)
            elif not renewal.end_date(self.connection, inventory.address(machine)):
                self.report(
                    f"{machine.name} {_NO_RENEWAL}, because {self.secrets} does not have its certificate"
                    " authority"
                )
        self.wait_until_healthy(inventory)
        self._finalize_last_upgrade(wheel, inventory)
        for machine, instance in inventory.existing:
            self._install(machine, instance, wheel, pythons[machine.name])
            self.wait_until_healthy(inventory)
        self.report_differences(inventory)

    def _finalize_last_upgrade(self, wheel: Path, inventory: Inventory) -> None:
        """Finalize the upgrade to the previous release. Otherwise the next one could not be rolled back."""
        floor = data_versions.of_wheel(wheel).floor
        addresses = map(inventory.address, inventory.machines)
        installed = [data_versions.of_machine(self.connection, each) for each in addresses]
        if floor and all(each is not None and each.latest == floor for each in installed):
            self.finalize()

    def roll_back(self, wheel: Path, *, force: bool = False) -> None:
        """Install the previous release, unless the upgrade is final. `force` accepts an outage."""
        inventory = self.running_inventory()
        newer = self._check_wheel(wheel, inventory)
        pythons = self._choose_pythons(wheel, inventory)
        version = data_versions.of_wheel(wheel).latest
        # Only machines with a coordinator can run commands, so one of them goes last.
        machines = sorted(inventory.machines, key=lambda x: (x in newer, "coordinator" in x.roles))
        last = machines[-1]
        for machine in machines:
            if not force:
                self.wait_until_healthy(inventory)
            # Otherwise a machine with the previous release already prevents the finalization.
            if last in newer and "coordinator" in last.roles:
                self._postpone_finalization(inventory.instances[last.name], version, force=force)
            self._install(machine, inventory.instances[machine.name], wheel, pythons[machine.name])
        self.wait_until_healthy(inventory)

    def _postpone_finalization(self, instance: Instance, version: int, *, force: bool) -> None:
        """Raises CommandFailed, which names a backup, if the data needs more than `version`."""
        command = f"{_HOOKS} postpone --data-version {version}"
        if force:
            command += " --force"
        self.connection.run(instance.public_ip, f"{command} --config {machine_files.CONFIGURATION}")

    def finalize(self) -> str:
        """End the time in which the upgrade can be rolled back. Return the message of the cluster."""
        inventory = self.running_inventory()
        return self.connection.run(
            inventory.address(inventory.coordinators[0]),
            f"/opt/penncloud/bin/penncloud upgrade --finalize --config {machine_files.CONFIGURATION}",
        )

    def _check_wheel(self, wheel: Path, inventory: Inventory) -> list[Machine]:
        """Return the machines that a wheel would roll back. Raises ConfigurationError for the floor."""
        wanted = data_versions.of_wheel(wheel)
        installed = {}
        newer = []
        for machine in inventory.machines:
            found = data_versions.of_machine(self.connection, inventory.address(machine))
            if found is None:
                continue
            installed[machine.name] = found
            if found.floor and found.latest > wanted.latest:
                newer.append(machine)
        data_versions.check_floor(wanted, installed)
        return newer

    def _choose_pythons(self, wheel: Path, inventory: Inventory) -> dict[str, str]:
        addresses = {each.name: inventory.address(each) for each in inventory.machines}
        return interpreters.choose(self.connection, addresses, wheel)

    def status(self) -> str:
        """Return the state of the machines and the output of `penncloud status`."""
        inventory = self.inventory()
        instances = inventory.instances
        lines = []
        for machine in inventory.machines:
            instance = instances.get(machine.name)
            if instance is None:
                lines.append(f"{machine.name}: missing")
            else:
                lines.append(
                    f"{machine.name}: {instance.state}, {instance.zone}, {instance.private_ip},"
                    f" {instance.public_ip or 'no public address'}{self._renewal_state(instance)}"
                )
        lines += differences(self.description, inventory)
        if len(inventory.existing) == len(inventory.machines):
            inventory.require_running()
            lines += ["", self.penncloud(inventory, "status")]
        return "\n".join(lines)

    def _renewal_state(self, instance: Instance) -> str:
        if instance.state != "running":
            return ""
        try:
            date = renewal.end_date(self.connection, instance.public_ip)
        except CommandFailed:
            return "; not reachable by SSH"
        return (
            f"; renews its certificates until {date}" if date else f"; {_NO_RENEWAL}: run `deploy`"
        )

    def destroy(self, confirmed_name: str) -> None:
        """Terminate all machines. Raises ConfigurationError unless given the name of the cluster."""
        if confirmed_name != self.description.name:
            raise ConfigurationError(
                f"the name of the cluster is {self.description.name}; nothing was deleted"
            )
        self.cloud.destroy()

    def _install(self, machine: Machine, instance: Instance, wheel: Path, python: str) -> None:
        target = f"/opt/{wheel.name}"
        address = instance.public_ip
        files = {target: wheel.read_bytes(), _SETUP: USER_DATA.read_bytes()}
        self.connection.write_files(address, files)
        self.connection.run(address, f"bash {_SETUP} {target} {python}")
        roles = ",".join((*machine.roles, "agent"))
        command = f"/opt/penncloud/bin/penncloud install --role {roles}"
        self.connection.run(address, f"{command} --config {machine_files.CONFIGURATION} --now")
        if "coordinator" in machine.roles:
            # The agent needs this key for automatic backups.
            key = f"{machine_files.TLS}/admin.key"
            self.connection.run(
                address, f"[ ! -e {key} ] || (chgrp {USER} {key} && chmod 640 {key})"
            )
        self.report(f"{machine.name}: installed {wheel.name} ({roles})")

    def penncloud(self, inventory: Inventory, command: str, machine: Machine | None = None) -> str:
        """Run a `penncloud` command on a machine with a coordinator, by default the first one."""
        addresses = ",".join(
            f"{inventory.instances[each.name].private_ip}:{PORTS['coordinator']}"
            for each in inventory.coordinators
        )
        return self.connection.run(
            inventory.address(machine or inventory.coordinators[0]),
            f"/opt/penncloud/bin/penncloud {command} --coordinators {addresses}"
            f" --tls-dir {machine_files.TLS}",
        )

    def surplus_servers(self, inventory: Inventory) -> dict[str, Instance]:
        """Return the cluster's servers that are not in the description, by id, with their machines."""
        described = {each.node_id(role) for each in inventory.machines for role in each.roles}
        servers = {}
        for node_id, state in self._server_states(inventory).items():
            role = node_id.rpartition("-")[0]
            instance = inventory.instances.get(f"{self.description.name}-{number_of(node_id)}")
            # The coordinators never forget a load balancer.
            is_removed = role == "lb" and state == "dead"
            if instance and role in ROLES and node_id not in described and not is_removed:
                servers[node_id] = instance
        return servers

    def _server_states(self, inventory: Inventory) -> dict[str, str]:
        status = json.loads(self.penncloud(inventory, "status --json"))
        return {node["id"]: node["state"] for node in status["nodes"]}

    def wait_until_healthy(self, inventory: Inventory) -> None:
        self._wait(
            lambda: find_problem(self.penncloud(inventory, "status --json"), inventory.machines)
        )

    def wait_until_stopped(self, inventory: Inventory, node_id: str) -> None:
        """Wait until the coordinators have noticed that a server has stopped."""

        def find() -> str:
            state = self._server_states(inventory).get(node_id, "dead")
            return "" if state == "dead" else f"{node_id} is still {state}"

        self._wait(find)

    def _wait(self, find: Callable[[], str]) -> None:
        """Poll until `find` returns no problem. Raises NotHealthy."""
        deadline = self.clock() + _HEALTHY_TIMEOUT_S
        while True:
            try:
                problem = find()
            except PennCloudError as error:
                problem = str(error)
            if not problem:
                return
            if self.clock() >= deadline:
                raise NotHealthy(f"not healthy after {_HEALTHY_TIMEOUT_S:g} s: {problem}")
            self.sleep(_POLL_S)


def find_problem(status_json: str, machines: list[Machine]) -> str:
    """Return a problem in the output of `penncloud status --json`, or "" if the cluster is healthy."""
    try:
        status = json.loads(status_json)
    except ValueError:
        return "invalid output of penncloud status"
    live = {node["id"] for node in status["nodes"] if node["state"] == "live"}
    expected = {machine.node_id(role) for machine in machines for role in machine.roles}
    if expected - live:
        return f"not running: {', '.join(sorted(expected - live))}"
    if not any(each["role"] == "leader" for each in status["coordinators"]):
        return "the coordinators have no leader"
    if not status["tablets"]:
        return "no tablets"
    count = sum(tablet["state"] != "ok" for tablet in status["tablets"])
    return f"{count} tablets are not ok" if count else ""
