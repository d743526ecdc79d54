"""Configuration files of a local cluster: DIR/etc/ID.toml for each server and the agent.

The files also store the topology for the next start. Keys that follow from the topology are written at
every start. All other keys keep the values that the administrator has set.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final
from urllib.parse import parse_qs, urlsplit

import tomli_w
from attrs import evolve, frozen

from penncloud.deploy.data_directory import url_choice
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import ROLES, Server, Topology
from penncloud.platform.addresses import is_loopback
from penncloud.platform.capacity import usable_cores, usable_memory_bytes
from penncloud.platform.config import (
    SECRET_KEYS,
    SECTIONS,
    Agent,
    Cluster,
    Http,
    check_value,
    cluster_section,
    plain_value,
    read_file,
    read_sections,
    section,
)
from penncloud.platform.disks.plain_files import replace_file
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.http.public_address import typed_url
from penncloud.platform.resources import single_worker_count, worker_count
from penncloud.platform.text.toml_files import read_toml
from penncloud.platform.tls.removed_machines import machine_number
from penncloud.rpc.endpoints import address_text

Document = dict[str, dict[str, Any]]

# The servers of a local cluster share the machine's cores, and each worker needs 70 MiB.
_MAX_WORKERS: Final = 2
_LB_URL: Final = ("http", "lb_url")
_GENERATED_COMMENT: Final = (
    "# Written by `penncloud up`, which overwrites ids, addresses and ports at every start."
)
# Do not reword it: `legacy.convert_unused_workers` recognizes the files of earlier releases by its absence.
WORKERS_COMMENT: Final = '# `workers` also applies with --single. It is "auto" or a number.'


@frozen
class Setting:
    """A configuration key that `penncloud up --set` changes in every file that has the section."""

    section: str
    key: str
    value: Any


def parse_setting(text: str) -> Setting:
    """Parse `SECTION.KEY=VALUE`, for example `smtp.relay_port=2525`.

    Raises ConfigurationError, also for secrets, because other users of the machine can read the command line.
    """
    name, equals, value = text.partition("=")
    section_name, dot, key = name.strip().partition(".")
    if key.strip() in SECRET_KEYS:
        is_admin = key.strip() == "admin_password"
        instead = "use --admin-password-stdin" if is_admin else "use `penncloud settings --secret`"
        raise ConfigurationError(
            f"--set {name.strip()}: not allowed, because other users can read the command line; {instead}"
        )
    if section_name == "store" and _has_password(value, f"--set {text}"):
        raise ConfigurationError(
            f"--set {name.strip()}: contains a password, which other users can read on the command line;"
            " write it to ~/.pgpass"
        )
    kind: type[Any] | None = SECTIONS.get(section_name)
    if not equals or not dot or kind is None:
        raise ConfigurationError(
            f"--set {text}: expected SECTION.KEY=VALUE, where SECTION is one of {', '.join(SECTIONS)}"
        )
    key = key.strip()
    if (section_name, key) == _LB_URL:
        return Setting(*_LB_URL, typed_url(value.strip().strip("\"'"), f"--set {text}"))
    parsed = _parse_value(kind, key, value.strip(), f"--set {text}")
    if key == "workers":
        worker_count(
            parsed
        )  # Once it is saved, too high a number keeps the frontend from starting.
    return Setting(section_name, key, parsed)


def _has_password(url: str, context: str) -> bool:
    try:
        parts = urlsplit(url)
    except ValueError as error:
        raise ConfigurationError(f"{context}: {error}") from error
    return parts.password is not None or "password" in parse_qs(parts.query)


def _parse_value(kind: type[Any], key: str, text: str, context: str) -> Any:
    """Convert `text` to the type of the key: try JSON, then a string, then a comma-separated list."""
    candidates: list[Any] = [text]
    try:
        candidates.insert(0, json.loads(text))
    except ValueError:
        candidates.append(re.findall(r"[^\s,;]+", text))
    errors = []
    for candidate in candidates:
        try:
            section(kind, {key: candidate}, context)
        except ConfigurationError as error:
            errors.append(error)
        else:
            if problem := check_value(key, candidate):
                raise ConfigurationError(f"{context}: {problem}")
            return plain_value(key, candidate, context)
    raise errors[0]


def format_toml(document: Document, comments: Sequence[str]) -> bytes:
    """Return the content of a TOML file that begins with these comment lines."""
    text = tomli_w.dumps(document, indent=0)
    # A key stays on one line, because container/start uses grep, also that of the previous release.
    text = text.replace("[\n", "[").replace(",\n]", "]").replace(",\n", ", ")
    return "\n".join([*comments, "", text]).encode()


def write_generated(path: Path, document: Document) -> None:
    """Replace the file of a server or of the agent. Raises ConfigurationError."""
    comments = [_GENERATED_COMMENT]
    if "workers" in document.get("http", {}):
        comments.append(WORKERS_COMMENT)
    replace_file(path, format_toml(document, comments), 0o600)


def remove_admin_password(layout: Layout) -> None:
    """Remove the first administrator's password from the files."""
    for path in layout.etc.glob("http-*.toml"):
        document = read_toml(str(path))
        if document.get("http", {}).pop("admin_password", ""):
            write_generated(path, document)


def is_single(layout: Layout) -> bool:
    """Return whether the previous start ran all servers in one process. Raises ConfigurationError."""
    path = layout.first_configuration("agent")
    return path.exists() and bool(read_toml(str(path)).get("agent", {}).get("single", False))


def read_topology(layout: Layout) -> Topology | None:
    """Return the topology of the previous start, or None for a new cluster. Raises ConfigurationError."""
    agent_file = layout.first_configuration("agent")
    if not agent_file.exists():
        return None
    document = read_file(str(agent_file))
    agent = section(Agent, document.get("agent", {}), "[agent]")
    cluster = section(Cluster, document.get("cluster", {}), "[cluster]")
    servers = []
    for path in sorted(layout.etc.glob("*-*.toml")):
        role, _, number = path.stem.rpartition("-")
        if role in ROLES and number.isdecimal():
            values: Any = section(
                SECTIONS[role], read_file(str(path)).get(role, {}), f"{path}: [{role}]"
            )
            mail_ports = (values.imap_port, values.submission_port) if role == "lb" else ()
            server = Server(role, path.stem, values.port, values.metrics_port, *mail_ports)
            servers.append(evolve(server, proxy_port=getattr(values, "proxy_port", 0)))
    servers.sort(key=lambda server: (ROLES.index(server.role), len(server.id), server.id))
    # `--tls off` writes an empty string.
    tls = bool(document.get("cluster", {}).get("tls_dir", True))
    own = Topology(
        domain=cluster.domain,
        host=agent.host,
        advertise=agent.advertise,
        agent_port=agent.port,
        servers=tuple(servers),
        tls=tls,
        single=agent.single,
    )
    # Earlier releases name no machine, and only its own coordinators.
    listed = cluster.coordinators if cluster.machine else []
    others = tuple(address for address in listed if address not in own.coordinators)
    return evolve(own, number=machine_number(agent_file.stem), other_coordinators=others)


def read_cluster(layout: Layout) -> Cluster:
    """Return the sections [cluster] and [store] of a local cluster. Raises ConfigurationError."""
    path = layout.first_configuration("agent")
    try:
        is_new = not path.exists()
    except PermissionError as error:
        raise ConfigurationError(f"{path}: {error.strerror}") from error
    return Cluster() if is_new else cluster_section(read_file(str(path)), f"{path}: ")


def write_configuration(layout: Layout, topology: Topology, settings: Sequence[Setting]) -> None:
    """Write the files of all servers and the agent. Delete the files of removed servers.

    Raises ConfigurationError if a setting is invalid or follows from the topology.
    """
    _refuse_derived_keys(layout, topology, settings)
    present_url = current_value(layout, (), *_LB_URL) or ""
    url_choice.note_automatic(layout, balancer_url(layout, topology, settings), present_url)
    url_choice.note_choice(layout, chosen_url(layout, settings))
    settings = [*_workers_for_new_mode(layout, topology), *settings]
    derived = {topology.agent_id: ("agent", _agent_keys(topology))}
    # Mail servers come first, because frontends on standby have a copy of their settings.
    for server in sorted(topology.servers, key=lambda server: server.role != "smtp"):
        derived[server.id] = (server.role, _server_keys(layout, topology, settings, server))
    # From these, servers on a loopback address can tell that the cloud is not private.
    http_keys = {
        "lb_url": chosen_url(layout, settings),
        "host_names": current_value(layout, settings, "http", "host_names"),
    }
    public_keys = {key: value for key, value in http_keys.items() if value}
    trusted_proxies = current_value(layout, settings, "lb", "trusted_proxies")
    settings = [each for each in settings if (each.section, each.key) != _LB_URL]
    cluster_keys = _cluster_keys(layout, topology)
    smtp_standby = current_value(layout, settings, "http", "smtp_standby") and topology.of("smtp")
    proxy_ports = {server.id: server.proxy_port for server in topology.servers}
    for node_id, (role, keys) in derived.items():
        defaults = {"workers": _worker_count(topology)} if role == "http" else {}
        # Unlike the other ports, a setting may replace this one.
        proxy = {"proxy_port": proxy_ports[node_id]} if proxy_ports.get(node_id) else {}
        others: Document = {}
        if smtp_standby and role == "smtp":
            others["http"] = {"smtp_standby": True}
        elif smtp_standby and role == "http":
            others["smtp"] = read_file(str(layout.first_configuration("smtp")))["smtp"]
        elif role == "http" and (resolver := current_value(layout, settings, "smtp", "resolver")):
            others["smtp"] = {"resolver": resolver}  # for the check of recipients' domains
        if role in ("smtp", "imap") and public_keys:
            others["http"] = others.get("http", {}) | public_keys
        if role in ("http", "smtp", "imap") and trusted_proxies:
            others["lb"] = {"trusted_proxies": trusted_proxies}
        sections = {"cluster": cluster_keys, "store": {}, role: keys | proxy}
        _write(
            layout.configuration(node_id),
            role,
            sections,
            settings,
            defaults=defaults,
            others=others,
        )
    for path in layout.etc.glob("*-*.toml"):
        if path.stem not in derived:
            path.unlink()


def _refuse_derived_keys(layout: Layout, topology: Topology, settings: Sequence[Setting]) -> None:
    derived = {"cluster": _cluster_keys(layout, topology), "agent": _agent_keys(topology)}
    for role, server in {each.role: each for each in topology.servers}.items():
        derived[role] = _server_keys(layout, topology, settings, server)
    for each in settings:
        if each.key in derived.get(each.section, ()) and (each.section, each.key) != _LB_URL:
            raise ConfigurationError(
                f"--set {each.section}.{each.key}: set by other options of `penncloud up`"
            )


def copy_configuration(layout: Layout) -> dict[Path, Document]:
    """Return the contents of all files, for `restore_configuration`. Raises ConfigurationError."""
    return {path: read_sections(path) for path in layout.etc.glob("*-*.toml")}


def restore_configuration(layout: Layout, files: Mapping[Path, Document]) -> None:
    """Restore the configuration files from `copy_configuration`, deleting all others.

    Raises ConfigurationError.
    """
    for path, document in files.items():
        if not path.exists() or read_sections(path) != document:
            write_generated(path, document)
    for path in set(layout.etc.glob("*-*.toml")) - files.keys():
        path.unlink()
    if not files:
        url_choice.forget(layout)


def _write(
    path: Path,
    role: str,
    derived: Document,
    settings: Sequence[Setting],
    *,
    defaults: Mapping[str, Any],
    others: Document,
) -> None:
    """Write a server's file if it changes.

    derived: keys that follow from the topology.
    defaults: keys of the role's section when the file is created.
    others: sections of other roles that the server needs.
    """
    before: Document = read_file(str(path)) if path.exists() else {}
    kept = before or _similar_file(path, role)
    kept = {**kept, role: {**defaults, **kept.get(role, {})}}
    after = {name: {**kept.get(name, {}), **keys} for name, keys in derived.items()}
    for setting in settings:
        if setting.section in after:
            after[setting.section][setting.key] = setting.value
    cluster_section(after, f"{path}: ")
    section(SECTIONS[role], after[role], f"{path}: [{role}]")
    after = {name: values for name, values in after.items() if values} | others
    if after != before:
        write_generated(path, after)


def _similar_file(path: Path, role: str) -> Document:
    """Read the settings that a new server inherits from another server, preferably of the same role."""
    files = sorted(path.parent.glob("*-*.toml"))
    same_role = [file for file in files if file.stem.rpartition("-")[0] == role]
    return read_file(str((same_role or files)[0])) if files else {}


def _cluster_keys(layout: Layout, topology: Topology) -> dict[str, Any]:
    return {
        "coordinators": topology.coordinators,
        "machine": topology.machine,
        "domain": topology.domain,
        "tls_dir": str(layout.tls) if topology.tls else "",
    }


def _agent_keys(topology: Topology) -> dict[str, Any]:
    return {
        "id": topology.agent_id,
        "host": topology.host,
        "advertise": topology.advertise,
        "port": topology.agent_port,
        "single": topology.single,
    }


def _server_keys(
    layout: Layout, topology: Topology, settings: Sequence[Setting], server: Server
) -> dict[str, Any]:
    keys: dict[str, Any] = {
        "id": server.id,
        "host": topology.host_of(server),
        "advertise": topology.advertise,
        "port": server.port,
        "metrics_port": server.metrics_port,
        "agent": address_text(topology.public_host, topology.agent_port),
    }
    if server.role in ("coordinator", "storage"):
        keys["data_dir"] = str(layout.data(server.id))
    if server.role == "coordinator":
        keys["expect_storage"] = len(topology.of("storage"))
        keys["follow_machines"] = True
    if server.role == "http":
        keys["lb_url"] = public_url(layout, topology, settings)
        for service in ("imap", "submission"):
            keys[f"{service}_url"] = _mail_url(layout, topology, settings, service)
    if server.role == "lb":
        keys["imap_port"] = server.imap_port
        keys["submission_port"] = server.submission_port
    return keys


def _worker_count(topology: Topology) -> int | str:
    """Return the value of `workers` for a new web frontend."""
    if topology.single:
        return "auto"
    share = worker_count("auto") // len(topology.of("http"))
    # A single worker has no advantage over none.
    return min(share, _MAX_WORKERS) if share > 1 else 0


def _workers_for_new_mode(layout: Layout, topology: Topology) -> list[Setting]:
    """Return a setting that replaces the generated `workers` if `--single` has changed."""
    was_single = is_single(layout)
    generated = "auto" if was_single else _MAX_WORKERS
    if was_single == topology.single or current_value(layout, (), "http", "workers") != generated:
        return []
    return [Setting("http", "workers", _worker_count(topology))]


def current_value(layout: Layout, settings: Sequence[Setting], role: str, key: str) -> Any:
    """Return the value of a key: the new setting, or the one in the first server's file, or None.

    `role` is the name of the section, which can also be "cluster".
    """
    for setting in reversed(settings):
        if (setting.section, setting.key) == (role, key):
            return setting.value
    path = layout.first_configuration("agent" if role == "cluster" else role)
    return read_file(str(path)).get(role, {}).get(key) if path.exists() else None


def public_url(layout: Layout, topology: Topology, settings: Sequence[Setting] = ()) -> str:
    """Return the cloud's public URL."""
    return chosen_url(layout, settings) or balancer_url(layout, topology, settings)


def chosen_url(layout: Layout, settings: Sequence[Setting] = ()) -> str:
    """Return the public URL (`lb_url`) that the administrator has set, or "". Raises ConfigurationError."""
    url = current_value(layout, settings, *_LB_URL) or ""
    if Setting(*_LB_URL, url) in settings or url_choice.is_chosen(layout, url):
        return typed_url(url, f"{layout.first_configuration('http')}: lb_url")
    return ""


def balancer_url(layout: Layout, topology: Topology, settings: Sequence[Setting] = ()) -> str:
    """Return the URL of this machine's load balancer, without a proxy in front."""
    names = current_value(layout, settings, "cluster", "acme_names")
    host = _public_host(layout, topology, settings)
    has_certificate = names or current_value(layout, settings, "lb", "tls_cert")
    # On a public address, the balancer falls back on its certificate from the cloud's CA.
    is_public = not is_loopback(host) and not is_loopback(topology.host)
    scheme = "https" if has_certificate or is_public else "http"
    address = address_text(host, topology.of("lb")[0].port)
    return f"{scheme}://{address.removesuffix(':443' if scheme == 'https' else ':80')}/"


def _mail_url(layout: Layout, topology: Topology, settings: Sequence[Setting], service: str) -> str:
    """Return the load balancer's URL for mail clients, preferring its TLS port."""
    host = _public_host(layout, topology, settings)
    if is_loopback(host) and not is_loopback(topology.host):
        # The ports are public, and have no other name. That is usual in a container.
        host = urlsplit(chosen_url(layout, settings)).hostname or host
    port = current_value(layout, settings, "lb", f"{service}s_port")
    if port:
        return f"{service}s://{address_text(host, port)}"
    port = getattr(topology.of("lb")[0], f"{service}_port")
    return f"{service}://{address_text(host, port)}"


def _public_host(layout: Layout, topology: Topology, settings: Sequence[Setting]) -> str:
    names = current_value(layout, settings, "cluster", "acme_names")
    host = names[0].removesuffix(".") if names else topology.public_host
    # On some systems, localhost is only 127.0.0.1.
    return "localhost" if host == "127.0.0.1" else host


def workers_of(layout: Layout, node_id: str) -> int:
    """Return how many workers a web frontend gets if it starts now. Raises ConfigurationError."""
    document = read_file(str(layout.configuration(node_id)))
    configured = section(Http, document.get("http", {}), "[http]").workers
    if configured != "auto" or not is_single(layout):
        return worker_count(configured)
    if document.get("store", {}).get("url"):
        return 0  # Each worker would take some of PostgreSQL's few connections.
    return single_worker_count(usable_cores(), usable_memory_bytes())


def has_workers(layout: Layout, node_id: str) -> bool:
    """Return whether a web frontend is configured to have workers; False if its file is invalid."""
    try:
        return workers_of(layout, node_id) > 0
    except ConfigurationError:
        return False


def frontend_settings(layout: Layout, node_id: str) -> Document | None:
    """Return a frontend's file without the keys that change while it runs; None if it is invalid."""
    try:
        document = read_file(str(layout.configuration(node_id)))
    except ConfigurationError:
        return None
    document.get("cluster", {}).pop("coordinators", None)
    document.get("http", {}).pop("admin_password", None)
    return document
