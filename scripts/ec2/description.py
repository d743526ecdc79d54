"""Description of a cluster on EC2: reading it, and deriving machines and firewall rules.

name = "cloud"                     # unique in the account and region
region = "eu-central-1"
key_name = "admin"                 # an existing EC2 key pair
ssh_from = ["203.0.113.7/32"]      # networks that may connect by SSH
domain = "example.org"             # mail addresses are user@DOMAIN
acme_names = ["cloud.example.org"] # names of the load balancers, which get a certificate

[[machines]]                       # machines are distributed over the availability zones
roles = ["coordinator", "storage"]
count = 3
type = "t3.small"
disk_gb = 30

[[machines]]
roles = ["lb", "http", "smtp", "imap"]
count = 2
type = "t3.small"

[settings.smtp]                    # more keys of penncloud.toml, for all machines
smart_host = "mail.example.net:587"
"""

from __future__ import annotations

import re
from ipaddress import ip_network
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from penncloud.deploy.data_directory.topology import COORDINATOR_COUNTS, ROLES
from penncloud.platform.config import SECTIONS, Cluster, Lb, Role, check_sections, wrong_value
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.toml_files import read_toml
from penncloud.services.cluster.certificates import public_names
from penncloud.services.formats.addresses import BadAddress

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
TURN_PORT: Final = Lb().turn_port
METRICS_OFFSET: Final = 1000
# Ports to which load balancers forward mail programs.
PROXY_PORTS: Final = {"smtp": 2501, "imap": 1144}
# Ports of the load balancers for mail programs, by the role that serves them.
_MAIL_PROGRAM_PORTS: Final = {
    "imap": {"imap_port": 143, "imaps_port": 993},
    "smtp": {"submission_port": 587, "submissions_port": 465},
}
_MX_PORT: Final = 25
# Keys that `settings` cannot change, besides ports, because the firewall and other machines depend on them.
_FIXED_KEYS: Final = {
    *(set(Role.__struct_fields__) - {"log_slower_ms"}),
    *("coordinators", "tls_dir", "data_dir"),
}
SSH_PORT: Final = 22
_HOST_NAME: Final = re.compile(r"([a-z0-9-]+\.)+[a-z][a-z0-9-]+")


class MachineGroup(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    roles: list[str]
    count: int
    type: str = "t3.small"
    disk_gb: int = 20


class Description(msgspec.Struct, forbid_unknown_fields=True, frozen=True):
    """The description file.

    ssh_user: the user for SSH (default: that of Ubuntu's or Debian's images, whichever a machine has).
    image: an AMI with apt and Python 3.14 or newer (default: the newest Ubuntu 26.04).
    vpc: a VPC (default: the region's default VPC).
    zones: availability zones (default: all of the region).
    mode: mode of the load balancer, see `mode` in [lb] of penncloud.toml.
    acme_names: see [cluster] of penncloud.toml. Without them, clients get certificates of the cluster's own
    authority, and the pages are also served without encryption.
    ipv6: also open the public ports for IPv6. The subnets have to give such addresses to their machines.
    settings: more keys of penncloud.toml, by section.
    """

    name: str
    region: str
    key_name: str
    machines: list[MachineGroup]
    domain: str = "penncloud"
    ssh_from: list[str] = []
    ssh_user: str = ""
    image: str = ""
    vpc: str = ""
    zones: list[str] = []
    replication_factor: int = 3
    mode: Literal["proxy", "redirect"] = "proxy"
    acme_names: list[str] = []
    settings: dict[str, dict[str, Any]] = {}
    ipv6: bool = False

    @property
    def roles(self) -> set[str]:
        return {role for group in self.machines for role in group.roles}

    @property
    def host_names(self) -> list[str]:
        """`acme_names` as they are used in DNS. Raises BadAddress."""
        return public_names(Cluster(acme_names=self.acme_names))

    def machine(self, number: int, group: MachineGroup) -> Machine:
        return Machine(
            f"{self.name}-{number}", number, list(group.roles), group.type, group.disk_gb
        )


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
    """Allows connections to a range of ports. `source` is a network, or "" for the cluster's machines."""

    first: int
    last: int
    source: str
    description: str
    protocol: str = "tcp"


def read_description(path: Path) -> Description:
    """Read and validate a description. Raises ConfigurationError."""
    try:
        description = msgspec.convert(read_toml(path), Description)
    except msgspec.ValidationError as error:
        raise ConfigurationError(f"{path}: {error}") from error
    _validate(path, description)
    _validate_settings(path, description)
    return description


def _validate(path: Path, description: Description) -> None:
    def invalid(text: str) -> ConfigurationError:
        return ConfigurationError(f"{path}: {text}")

    if not description.name.replace("-", "").isalnum() or len(description.name) > 40:
        raise invalid("name: at most 40 letters, digits and -")
    if problem := wrong_value("domain", description.domain):
        raise invalid(problem)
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


def _validate_settings(path: Path, description: Description) -> None:
    """Check what becomes a part of the machines' configuration."""

    def invalid(text: str) -> ConfigurationError:
        return ConfigurationError(f"{path}: {text}")

    try:
        names = description.host_names
    except BadAddress as error:
        raise invalid(f"acme_names: {error}") from error
    for name in names:
        if not _HOST_NAME.fullmatch(name):
            raise invalid(f"acme_names: “{name}” is not a host name such as cloud.example.org")
    if names and description.mode == "redirect":
        raise invalid('acme_names needs mode = "proxy": frontends do not use this certificate')
    for name, values in description.settings.items():
        if name not in SECTIONS:
            raise invalid(f"settings: unknown section [{name}]")
        check_sections({name: values}, f"{path}: settings: ")
        for key in values:
            if key in Description.__struct_fields__:
                raise invalid(f"[settings.{name}]: set {key} at the top of the file")
            if key in _FIXED_KEYS or key.split("_")[-1] == "port":
                raise invalid(f"[settings.{name}]: {key} cannot be changed on EC2")


def machines_of(description: Description) -> list[Machine]:
    """Return the machines of a new cluster, numbered in the order of the file. See also `inventory`."""
    groups = [group for group in description.machines for _ in range(group.count)]
    return [description.machine(number, group) for number, group in enumerate(groups, 1)]


def client_ports(description: Description, role: str) -> dict[str, int]:
    """Return the ports on which a role serves its clients, by their keys in penncloud.toml."""
    if role == "smtp":
        return {"port": _MX_PORT, "extra_port": PORTS[role]}
    if role != "lb":
        return {"port": PORTS[role]}
    ports = (
        {"port": 443, "clear_port": 80}
        if description.acme_names
        else {"port": 443, "plain_port": PORTS[role]}
    )
    for server, mail_ports in _MAIL_PROGRAM_PORTS.items():
        if server in description.roles:
            ports |= mail_ports
    return ports


def firewall_rules(description: Description) -> list[FirewallRule]:
    # In redirect mode browsers connect to the frontends.
    public_roles = ["lb", "smtp", "imap", *(["http"] if description.mode == "redirect" else [])]
    everywhere = ["0.0.0.0/0", *["::/0"] * description.ipv6]
    public = [
        FirewallRule(port, port, network, f"{role}, public")
        for role in public_roles
        if role in description.roles
        for port in client_ports(description, role).values()
        for network in everywhere
    ]
    if "calls" not in description.settings.get("cluster", {}).get("disabled_parts", ()):
        public += [
            FirewallRule(TURN_PORT, TURN_PORT, network, f"calls over {protocol.upper()}", protocol)
            for protocol in ("tcp", "udp")
            for network in everywhere
        ]
    ports = [AGENT_PORT, *PORTS.values(), *(port + METRICS_OFFSET for port in PORTS.values())]
    ports += PROXY_PORTS.values()
    internal = [FirewallRule(port, port, "", "internal") for port in sorted(set(ports))]
    # EC2 accepts only networks with the length of their prefix, and lists them in their shortest form.
    networks = [str(ip_network(network)) for network in description.ssh_from]
    ssh = [FirewallRule(SSH_PORT, SSH_PORT, network, "SSH") for network in networks]
    return [*public, *internal, *ssh]
