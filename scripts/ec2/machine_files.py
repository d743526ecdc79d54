"""Configuration file and certificates of each machine."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from penncloud.deploy.data_directory.configuration import format_toml
from penncloud.platform.tls import ADMIN, PeerName
from penncloud.platform.tls.authority import CertificateAuthority
from scripts.ec2.cloud import Instance
from scripts.ec2.description import (
    AGENT_PORT,
    METRICS_OFFSET,
    PORTS,
    PROXY_PORTS,
    Description,
    Machine,
    client_ports,
)

CONFIGURATION: Final = "/etc/penncloud/penncloud.toml"
TLS: Final = "/etc/penncloud/tls"
DATA: Final = "/var/lib/penncloud"
# The roles at which the encrypted connections of browsers and mail programs end.
_PUBLIC_TLS_ROLES: Final = ("lb", "smtp", "imap")


def configuration(
    description: Description,
    machine: Machine,
    machines: Sequence[Machine],
    instances: Mapping[str, Instance],
    admin_password: str,
    *,
    trusted_networks: Sequence[str] | None = None,
) -> str:
    """Return penncloud.toml for `machine`. All `instances` (by name) must have addresses."""
    instance = instances[machine.name]
    coordinators = [each for each in machines if "coordinator" in each.roles]
    document: dict[str, dict[str, Any]] = {
        "cluster": {
            "coordinators": [
                f"{instances[each.name].private_ip}:{PORTS['coordinator']}" for each in coordinators
            ],
            "domain": description.domain,
            "tls_dir": TLS,
            "replication_factor": description.replication_factor,
        }
    }
    if description.acme_names:
        document["cluster"]["acme_names"] = description.host_names
    for role in machine.roles:
        document[role] = _role_section(description, role, machine, machines, instances)
    if "http" in document:
        document["http"]["admin_password"] = admin_password
    if "smtp" in document and trusted_networks is not None:
        document["smtp"]["trusted_networks"] = list(trusted_networks)
    document["agent"] = {
        "id": machine.node_id("agent"),
        "host": "0.0.0.0",
        "advertise": instance.private_ip,
        "port": AGENT_PORT,
    }
    for name, values in description.settings.items():
        if name in document or name == "store":
            document[name] = document.get(name, {}) | values
    return format_toml(document, ["# Each `deploy` overwrites this file."]).decode()


def _role_section(
    description: Description,
    role: str,
    machine: Machine,
    machines: Sequence[Machine],
    instances: Mapping[str, Instance],
) -> dict[str, Any]:
    instance, node_id = instances[machine.name], machine.node_id(role)
    # In redirect mode browsers connect to the frontends.
    is_public = role == "http" and description.mode == "redirect"
    section: dict[str, Any] = {
        "id": node_id,
        "host": "::"
        if description.ipv6 and (is_public or role in _PUBLIC_TLS_ROLES)
        else "0.0.0.0",
        "advertise": instance.public_ip if is_public else instance.private_ip,
        **client_ports(description, role),
        "metrics_port": PORTS[role] + METRICS_OFFSET,
        "agent": f"{instance.private_ip}:{AGENT_PORT}",
    }
    if role in ("coordinator", "storage"):
        section["data_dir"] = f"{DATA}/{role}"
    if role == "coordinator":
        section["expect_storage"] = sum("storage" in each.roles for each in machines)
    if role in PROXY_PORTS:
        section["proxy_port"] = PROXY_PORTS[role]
    # Frontends serve other machines only over an encrypted connection.
    if role == "http" or (role in _PUBLIC_TLS_ROLES and not description.acme_names):
        section |= {"tls_cert": f"{TLS}/{node_id}.pem", "tls_key": f"{TLS}/{node_id}.key"}
    if role == "smtp" and description.acme_names:
        section["hostname"] = mail_host_name(description)
    if role == "http":
        section["lb_url"] = public_url(description, machines, instances)
        section["host_names"] = [instance.private_ip, *public_addresses("lb", machines, instances)]
        host = _public_host(description, machines, instances)
        for server, service in (("imap", "imap"), ("smtp", "submission")):
            if server in description.roles:
                section[f"{service}_url"] = f"{service}s://{host}"
        if "smtp" in machine.roles:
            section["smtp_standby"] = True
    if role == "lb":
        section["mode"] = description.mode
    return section


def public_url(
    description: Description, machines: Sequence[Machine], instances: Mapping[str, Instance]
) -> str:
    """Return the URL of the pages."""
    return f"https://{_public_host(description, machines, instances)}/"


def _public_host(
    description: Description, machines: Sequence[Machine], instances: Mapping[str, Instance]
) -> str:
    """Return the first host name, or else the address of the first load balancer."""
    return (description.host_names or public_addresses("lb", machines, instances))[0]


def public_addresses(
    role: str, machines: Sequence[Machine], instances: Mapping[str, Instance]
) -> list[str]:
    return [instances[each.name].public_ip for each in machines if role in each.roles]


def mail_host_name(description: Description) -> str:
    """Return the name for the MX record: that of the load balancers if they are the mail servers."""
    if chosen := description.settings.get("smtp", {}).get("hostname"):
        return str(chosen)
    is_shared = all(("lb" in each.roles) == ("smtp" in each.roles) for each in description.machines)
    return description.host_names[0] if is_shared else f"mx.{description.domain}"


def dns_records(
    description: Description, machines: Sequence[Machine], instances: Mapping[str, Instance]
) -> list[str]:
    """Return the DNS records that lead to the machines, or none for a cluster without host names."""
    hosts = dict.fromkeys(description.host_names, "lb")
    exchangers = []
    if hosts and "smtp" in description.roles:
        hosts.setdefault(mail_host_name(description), "smtp")
        exchangers = [f"{description.domain}. MX 10 {mail_host_name(description)}."]
    return [
        f"{name}. A {address}"
        for name, role in hosts.items()
        for address in public_addresses(role, machines, instances)
    ] + exchangers


def certificate_holders(
    machine: Machine, instance: Instance, balancers: Sequence[str] = ()
) -> dict[PeerName, list[str]]:
    """Return the names for which a machine has certificates, each with the hosts in its certificate.

    `balancers` are the public addresses under which mail programs reach the mail servers.
    """
    hosts = [address for address in (instance.private_ip, instance.public_ip) if address]
    holders = {
        PeerName(role, machine.node_id(role)): [*hosts, *(balancers if role in PROXY_PORTS else ())]
        for role in (*machine.roles, "agent")
    }
    if "coordinator" in machine.roles:
        # These machines run commands and backups.
        holders[PeerName(ADMIN, ADMIN)] = []
    return holders


def certificates(
    authority: CertificateAuthority,
    out: Path,
    machine: Machine,
    instance: Instance,
    balancers: Sequence[str] = (),
) -> list[Path]:
    """Issue missing and expiring certificates of a machine in `out`, and return the machine's files."""
    files = [out / "ca.pem"]
    for name, hosts in certificate_holders(machine, instance, balancers).items():
        authority.ensure(out, name.role, name.id, hosts)
        files += [out / f"{name.id}.pem", out / f"{name.id}.key"]
    return files
