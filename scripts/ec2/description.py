"""Description of a cluster on EC2: reading it, and deriving machines, firewall rules and the price.

name = "cloud"                     # unique in the account and region
region = "eu-central-1"
key_name = "admin"                 # an existing EC2 key pair
ssh_from = ["203.0.113.7/32"]      # networks that may connect by SSH
domain = "example.org"             # mail addresses are user@DOMAIN

[[machines]]                       # machines are distributed over the availability zones
roles = ["coordinator", "storage"]
count = 3
type = "t3.small"
disk_gb = 30

[[machines]]
roles = ["lb", "http", "smtp"]
count = 2
type = "t3.small"
"""

from __future__ import annotations

from collections.abc import Sequence
from ipaddress import ip_network
from pathlib import Path
from typing import Final, Literal

import msgspec

from penncloud.deploy.topology import COORDINATOR_COUNTS, ROLES
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.toml_files import read_toml

# A machine has at most one server of each role, so the ports are fixed.
PORTS: Final = {
    "coordinator": 8600,
    "storage": 8700,
    "http": 8081,
    "smtp": 2500,
    "imap": 1143,
    "lb": 8080,
}
AGENT_PORT: Final = 8500
METRICS_OFFSET: Final = 1000
# Ports that are open to the internet.
PUBLIC: Final = {"lb": 8080, "http": 8081, "smtp": 2500, "imap": 1143}
SSH_PORT: Final = 22

# US dollars per hour (on demand, Linux, us-east-1), for an estimate without traffic and addresses.
_PRICE_DATE: Final = "2025-01"
_HOURS_PER_MONTH: Final = 730
_HOURLY: Final = {
    "t2.micro": 0.0116,
    "t3.micro": 0.0104,
    "t3.small": 0.0208,
    "t3.medium": 0.0416,
    "t3.large": 0.0832,
    "t4g.small": 0.0168,
    "t4g.medium": 0.0336,
    "m5.large": 0.096,
    "m6i.large": 0.096,
    "c6i.large": 0.085,
    "r6i.large": 0.126,
}
_DISK_GB_MONTH: Final = 0.08


class MachineGroup(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    roles: list[str]
    count: int
    type: str = "t3.small"
    disk_gb: int = 20


class Description(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    """The description file.

    image: an AMI (default: the newest Debian 12).
    vpc: a VPC (default: the region's default VPC).
    zones: availability zones (default: all of the region).
    mode: mode of the load balancer, see `mode` in [lb] of penncloud.toml.
    """

    name: str
    region: str
    key_name: str
    machines: list[MachineGroup]
    domain: str = "penncloud"
    ssh_from: list[str] = []
    ssh_user: str = "admin"
    image: str = ""
    vpc: str = ""
    zones: list[str] = []
    replication_factor: int = 3
    mode: Literal["proxy", "redirect"] = "proxy"


class Machine(msgspec.Struct, frozen=True):
    """A machine of the cluster. `number` starts at 1."""

    name: str
    number: int
    roles: list[str]
    type: str
    disk_gb: int

    def node_id(self, role: str) -> str:
        return f"{role}-{self.number}"


class FirewallRule(msgspec.Struct, frozen=True):
    """Allows connections to a range of TCP ports. `source` is a network, or "" for the cluster's machines."""

    first: int
    last: int
    source: str
    description: str


def read_description(path: Path) -> Description:
    """Read and validate a description. Raises ConfigurationError."""
    try:
        description = msgspec.convert(read_toml(path), Description)
    except msgspec.ValidationError as error:
        raise ConfigurationError(f"{path}: {error}") from error
    _validate(path, description)
    return description


def _validate(path: Path, description: Description) -> None:
    def invalid(text: str) -> ConfigurationError:
        return ConfigurationError(f"{path}: {text}")

    if not description.name.replace("-", "").isalnum() or len(description.name) > 40:
        raise invalid("name: at most 40 letters, digits and -")
    for network in description.ssh_from:
        try:
            ip_network(network)
        except ValueError as error:
            raise invalid(f"ssh_from: {error}") from error
    for group in description.machines:
        unknown = [role for role in group.roles if role not in ROLES]
        if unknown or not group.roles or len(set(group.roles)) != len(group.roles):
            raise invalid(f"machines: roles: expected different ones of {', '.join(ROLES)}")
        if not 1 <= group.count <= 100 or not 8 <= group.disk_gb <= 16_000:
            raise invalid("machines: count must be 1 to 100, and disk_gb 8 to 16000")
    counts = {role: sum(g.count for g in description.machines if role in g.roles) for role in ROLES}
    missing = [role for role, count in counts.items() if not count and role not in ("smtp", "imap")]
    if missing:
        raise invalid(f"machines: no machine has the role {', '.join(missing)}")
    if counts["coordinator"] not in COORDINATOR_COUNTS:
        raise invalid(f"machines: {counts['coordinator']} coordinators; expected 1, 3, 5 or 7")
    if counts["storage"] < description.replication_factor:
        raise invalid(
            f"machines: {counts['storage']} storage servers are fewer than"
            f" replication_factor ({description.replication_factor})"
        )


def machines_of(description: Description) -> list[Machine]:
    """Return all machines. Their names do not change if the last group grows."""
    machines: list[Machine] = []
    for group in description.machines:
        for _ in range(group.count):
            number = len(machines) + 1
            name = f"{description.name}-{number}"
            machines.append(Machine(name, number, list(group.roles), group.type, group.disk_gb))
    return machines


def firewall_rules(description: Description) -> list[FirewallRule]:
    roles = {role for group in description.machines for role in group.roles}
    public = [
        FirewallRule(port, port, "0.0.0.0/0", f"{role}, public")
        for role, port in PUBLIC.items()
        if role in roles and (role != "http" or description.mode == "redirect")
    ]
    ports = [AGENT_PORT, *PORTS.values(), *(port + METRICS_OFFSET for port in PORTS.values())]
    internal = [FirewallRule(port, port, "", "internal") for port in sorted(set(ports))]
    ssh = [FirewallRule(SSH_PORT, SSH_PORT, network, "SSH") for network in description.ssh_from]
    return [*public, *internal, *ssh]


def monthly_price(machine: Machine) -> float | None:
    """Return the price in US dollars, or None for an unknown machine type."""
    hourly = _HOURLY.get(machine.type)
    return None if hourly is None else hourly * _HOURS_PER_MONTH + machine.disk_gb * _DISK_GB_MONTH


def plan_text(description: Description, zones: Sequence[str]) -> str:
    """Describe what `launch` creates, with an estimate of the price."""
    lines = [f"cluster {description.name} in {description.region}", "", "machines"]
    total, unknown = 0.0, False
    for machine in machines_of(description):
        price = monthly_price(machine)
        unknown = unknown or price is None
        total += price or 0.0
        price_text = "price unknown" if price is None else f"${price:.2f} a month"
        ports = ", ".join(f"{role} {PORTS[role]}" for role in machine.roles)
        zone = zones[(machine.number - 1) % len(zones)] if zones else "any zone"
        lines.append(
            f"  {machine.name}: {machine.type}, {machine.disk_gb} GB, {zone}: {ports}; {price_text}"
        )
    lines += ["", f"security group {description.name}"]
    for rule in firewall_rules(description):
        source = rule.source or "the cluster"
        lines.append(f"  {rule.first} from {source} ({rule.description})")
    more = " plus machines with an unknown price" if unknown else ""
    lines += [
        "",
        f"about ${total:.2f} a month{more} (prices of {_PRICE_DATE} in us-east-1, without traffic)",
    ]
    return "\n".join(lines)
