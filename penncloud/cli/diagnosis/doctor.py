"""`penncloud doctor`: find problems of a cluster and of this host, and suggest what to do."""

from __future__ import annotations

import argparse
import os
import shutil
import socket
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from OpenSSL import crypto
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.protocol import Protocol

from penncloud.cli._cloud import with_cloud
from penncloud.cli._cluster import add_cluster_options, get_cluster, http_section, smtp_section
from penncloud.cli._command import DONE, FAILED, actor, add_command, add_json_option, print_list
from penncloud.cli._progress import printable
from penncloud.cli.backups._source import examine_disk
from penncloud.cli.running._stolen import public_dns, thefts_of
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.leftovers import find_leftovers, kept_originals
from penncloud.platform.config import SECTIONS, Cluster, Http, read_file, section
from penncloud.platform.disks.disk_encryption import DiskEncryption
from penncloud.platform.disks.disk_problems import mount_advice
from penncloud.platform.environment import Environment
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.platform.resources import manual_dir
from penncloud.rpc.endpoints import address_text, client_endpoint, connect
from penncloud.services.base.concurrency import both, gather
from penncloud.services.base.findings import Finding
from penncloud.services.cloud import Cloud
from penncloud.services.health import leftovers, server_findings, space_findings, thefts
from penncloud.services.health.checks import Checks
from penncloud.services.health.help_sections import with_help
from penncloud.services.health.reports import TIMEOUT_S, is_running
from penncloud.services.health.status import Health, Status
from penncloud.store.client.directory import NodeInfo
from penncloud.store.lsm.content_directory import content_root
from penncloud.store.table import Unavailable

_SYNC_COUNT: Final = 5


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "doctor",
        "find problems and suggest solutions",
        run,
        details="Runs the same checks as the overview in the admin console, and checks the disks,"
        " certificates and connections of this host. The exit code is 1 if a finding is critical"
        ' ("bad"). With --config, the data directories and certificates in FILE are checked.',
    )
    add_json_option(parser)
    change = parser.add_mutually_exclusive_group()
    change.add_argument(
        "--accept",
        metavar="WARNING",
        help="dismiss a warning, by its subject or ID, until it is resolved",
    )
    change.add_argument("--reopen", metavar="WARNING", help="reopen a dismissed warning")
    add_cluster_options(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = get_cluster(arguments)
    configuration = read_file(arguments.config) if arguments.config else {}
    is_mail_host = "smtp" in configuration if arguments.config else not arguments.coordinators
    smtp = smtp_section(arguments) if is_mail_host else None
    http = http_section(arguments)

    async def examine(cloud: Cloud) -> int:
        environment = cloud.environment
        health = Health(cloud, Checks(cloud, http, smtp))
        if arguments.accept is not None:
            print(f"Accepted {', '.join(await health.accept(actor(), arguments.accept))}")
            return DONE
        if arguments.reopen is not None:
            print(f"Reopened {', '.join(await health.reopen(actor(), arguments.reopen))}")
            return DONE
        await examine_disk(arguments, cloud)
        own = _check_host(environment, arguments, cluster, configuration)
        status, ports = await both(health.status(), _check_ports(environment, health.checks))
        is_stolen = any(each.subject == thefts.SUBJECT for each in status.findings)
        if is_stolen and not arguments.coordinators:
            await _check_thefts(arguments, cloud)
            status = await health.status()
        status = status.including([*ports, *own, *_local_leftovers(arguments, status)])
        _print(arguments, status, http.lb_url if http else "")
        return FAILED if status.level == "bad" else DONE

    # Findings depend on these keys. With the whole section, the command would have a frontend's id.
    keys = (
        None
        if http is None
        else Http(
            host=http.host,
            advertise=http.advertise,
            lb_url=http.lb_url,
            host_names=http.host_names,
            sign_up=http.sign_up,
            admin_name=http.admin_name,
            oidc_issuer=http.oidc_issuer,
            oidc_allow=http.oidc_allow,
            oidc_groups=http.oidc_groups,
        )
    )
    return with_cloud(arguments, examine, needs_directory=True, checks_version=False, http=keys)


async def _check_thefts(arguments: argparse.Namespace, cloud: Cloud) -> None:
    """Update the findings about stolen secrets, including secrets that frontends cannot read."""
    with suppress(PennCloudError):  # The earlier findings stay.
        cloud.outside = public_dns(arguments, cloud.environment)
        await thefts_of(arguments, cloud).check()


def _print(arguments: argparse.Namespace, status: Status, origin: str) -> None:
    rows: list[tuple[str, str, str]] = []
    for finding in status.findings:
        rows.append(
            (finding.level, finding.subject, finding.text + " (accepted)" * finding.accepted)
        )
        rows += [("", "", f"   {printable(each)}") for each in finding.details]
        if finding.advice and not finding.accepted:
            rows.append(("", "", f"-> {finding.advice}"))
        if finding.is_problem:
            rows.append(("", "", f"   see {_help_location(finding.help, status, origin)}"))
    document = {"findings": status.findings, "level": status.level, "summary": status.summary}
    print_list(arguments, ("LEVEL", "SUBJECT", "FINDING"), rows, **document)


def _help_location(path: str, status: Status, origin: str) -> str:
    """Return the URL of a section of the manual, or its file if the web app may be down."""
    if origin and status.level != "bad":
        return origin.rstrip("/") + path
    page, mark, anchor = path.removeprefix("/help/").partition("#")
    try:
        return f"{manual_dir() / page}.md{mark}{anchor}"
    except ConfigurationError:  # An incomplete installation must not hide the findings.
        return path


# -- this host ---------------------------------------------------------------------------------------


async def _check_ports(environment: Environment, checks: Checks) -> list[Finding]:
    """Return a finding for each running server to which this host cannot connect."""
    try:
        nodes = (await checks.view()).nodes
    except Unavailable:
        return []  # The other findings say so.
    found = await gather(_check_port(environment, node) for node in nodes if is_running(node))
    return with_help("ports", (each for each in found if each is not None))


async def _check_port(environment: Environment, node: NodeInfo) -> Finding | None:
    endpoint = client_endpoint(environment.reactor, node.host, node.port, TIMEOUT_S)
    try:
        connection: Any = await connect(endpoint, Protocol)
    except (ConnectError, ConnectingCancelledError, DNSLookupError) as error:
        text = f"{address_text(node.host, node.port)}: {error or 'cannot connect'}"
        return Finding("bad", node.id, text, server_findings.UNREACHABLE_ADVICE, "port")
    connection.transport.abortConnection()
    return None


def _check_host(
    environment: Environment,
    arguments: argparse.Namespace,
    cluster: Cluster,
    configuration: dict[str, Any],
) -> list[Finding]:
    is_local = not (arguments.coordinators or arguments.config)
    directories = [str(Layout.at(arguments.data).root)] if is_local else []
    for name, values in configuration.items():
        directory = getattr(section(SECTIONS[name], values, f"[{name}]"), "data_dir", "")
        if directory:
            directories.append(directory)
    findings = [_check_disk(environment, path) for path in dict.fromkeys(directories)]
    servers = [each for x in map(Path, directories) for each in (x, *sorted(x.glob("storage-*")))]
    for contents in dict.fromkeys(filter(None, map(content_root, servers))):
        if os.path.isdir(contents):
            directories.append(str(contents))  # Its server reports its space.
        else:
            advice = mount_advice(contents) or "mount its disk"
            text = "is missing, probably because the disk with the contents of files is not mounted"
            findings.append(Finding("bad", str(contents), text, advice, "missing"))
    findings += map(_check_encryption, dict.fromkeys(directories))
    certificates = sorted(Path(cluster.tls_dir).glob("*.pem")) if cluster.tls_dir else []
    validities = [_check_certificate(path, environment.now()) for path in certificates]
    return with_help("disks", findings) + with_help("certificates", validities)


def _local_leftovers(arguments: argparse.Namespace, status: Status) -> list[Finding]:
    """Return the leftovers on this host that no agent has reported, for example because it is stopped."""
    found = []
    with suppress(OSError):  # The check of the disk reports that.
        if arguments.config:
            found = kept_originals([Path(arguments.config).resolve()])
        elif not arguments.coordinators:
            found = find_leftovers(Layout.at(arguments.data))
    reported = {each.id.split(":", 2)[-1] for each in status.findings}
    findings = (
        leftovers.finding_of(x, socket.gethostname()) for x in found if x.path not in reported
    )
    return with_help("leftovers", findings)


def _check_disk(environment: Environment, path: str) -> Finding:
    try:
        usage = shutil.disk_usage(path)
        clock = environment.reactor
        with tempfile.NamedTemporaryFile(dir=path, prefix=".doctor-") as file:
            began = clock.seconds()
            for _ in range(_SYNC_COUNT):
                file.write(b"x" * 4096)
                file.flush()
                os.fdatasync(file.fileno())
            sync_s = (clock.seconds() - began) / _SYNC_COUNT
    except OSError as error:
        text = f"not writable: {error.strerror or error}"
        advice = "check the directory's permissions and the disk"
        return Finding("bad", path, text, advice, help="/help/running/repair#permission-denied")
    return space_findings.check_disk(path, usage.free, usage.total, sync_s)


def _check_encryption(path: str) -> Finding:
    """Return a finding about whether the disk of `path` is encrypted.

    It is never a warning, because the provider or the drive may encrypt where Linux cannot see it.
    """
    text = {
        True: f"{path} is encrypted on its disk",
        False: f"{path} is on a disk without encryption, unless the provider or the drive encrypts it",
        None: f"cannot tell whether {path} is encrypted on its disk",
    }[DiskEncryption().covers(path)]
    return Finding("ok", "encryption", text, key=path)


def _check_certificate(path: Path, now: float) -> Finding:
    try:
        certificate = crypto.load_certificate(crypto.FILETYPE_PEM, path.read_bytes())
    except (OSError, crypto.Error) as error:
        advice = "replace it with `penncloud ca issue`"
        return Finding("bad", str(path), f"cannot read the certificate: {error}", advice)
    expires = certificate.to_cryptography().not_valid_after_utc
    return server_findings.check_certificate(str(path), expires.timestamp() - now)
