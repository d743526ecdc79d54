"""`penncloud doctor`: find problems of a cluster and of this host, and suggest what to do."""

from __future__ import annotations

import argparse
import os
import shutil
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import treq
from OpenSSL import crypto
from treq.client import HTTPClient
from twisted.internet.defer import CancelledError, Deferred, gatherResults, maybeDeferred
from twisted.internet.defer import TimeoutError as DeferredTimeout
from twisted.internet.error import ConnectError, ConnectingCancelledError, DNSLookupError
from twisted.internet.protocol import Factory, Protocol
from twisted.web.client import Agent, ResponseFailed
from twisted.web.iweb import IAgentEndpointFactory
from zope.interface import implementer

from penncloud.cli._cluster import add_cluster_options, get_cluster, get_credentials
from penncloud.cli._command import (
    DONE,
    FAILED,
    add_command,
    add_json_option,
    format_json,
    format_table,
    run_command,
)
from penncloud.cli.mail import record_checker, smtp_section, web_url
from penncloud.cli.oidc import check_provider, http_section
from penncloud.deploy import health_checks
from penncloud.deploy.health_checks import UNREACHABLE_ADVICE, ServerReport
from penncloud.deploy.layout import Layout
from penncloud.platform.config import SECTIONS, Cluster, Http, Smtp, read_file, section
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.resources import version
from penncloud.rpc.endpoints import address_text, client_endpoint, connect, internal_endpoint
from penncloud.services.base.findings import Finding, worst_level
from penncloud.services.base.migrations import DataTooNew
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.certificates import read_certificate, read_renewal_state
from penncloud.services.identity.accounts import ADMIN
from penncloud.services.mail.dns_records import RecordChecker
from penncloud.store.client.connect import connect_directory, connect_table
from penncloud.store.client.directory import NodeInfo
from penncloud.store.table import Unavailable

_TIMEOUT_S: Final = 5.0
_CONNECT_TIMEOUT_S: Final = 5.0
_DNS_TIMEOUT_S: Final = 15.0
_SYNC_COUNT: Final = 5


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "doctor",
        "find problems and suggest solutions",
        run,
        details="Checks the cluster (servers, tablets, clocks, versions, jobs), the DNS records for"
        " mail, the provider of logins, and this host (disks,"
        " certificates). The exit code is 1 if a finding is bad. With --config, the data directories and"
        " certificates in FILE are checked.",
    )
    add_json_option(parser)
    add_cluster_options(parser)


def run(arguments: argparse.Namespace) -> int:
    cluster = get_cluster(arguments)
    configuration = read_file(arguments.config) if arguments.config else {}

    async def check(environment: Environment) -> int:
        findings, nodes = await _check_cluster(environment, cluster, arguments.timeout)
        findings += await _check_stored_data(environment, cluster, nodes, http_section(arguments))
        # Only the mail server's configuration has its name. Without a store, there are no DKIM keys.
        is_mail_host = "smtp" in configuration if arguments.config else not arguments.coordinators
        if is_mail_host and worst_level(findings) != "bad":
            findings += await _check_mail(environment, arguments, cluster)
            findings += await check_spam_filter(environment.reactor, smtp_section(arguments))
        findings += _check_host(environment, arguments, cluster, configuration)
        _print(findings, arguments.json)
        return FAILED if worst_level(findings) == "bad" else DONE

    return run_command(check, get_credentials(arguments))


def _print(findings: Sequence[Finding], as_json: bool) -> None:
    if as_json:
        print(format_json(findings=findings))
        return
    order = ("bad", "warn", "ok")
    rows: list[tuple[str, str, str]] = []
    for finding in sorted(findings, key=lambda found: order.index(found.level)):
        rows.append((finding.level, finding.subject, finding.text))
        if finding.advice:
            rows.append(("", "", f"-> {finding.advice}"))
    print(format_table(("LEVEL", "SUBJECT", "FINDING"), rows))


# -- the cluster -------------------------------------------------------------------------------------


async def _check_cluster(
    environment: Environment, cluster: Cluster, timeout_s: float
) -> tuple[list[Finding], Sequence[NodeInfo]]:
    """Return the findings, and the servers if they are known."""
    directory = connect_directory(environment, cluster, deadline_s=timeout_s)
    directory.start()
    try:
        view = await directory.view()
    except Unavailable as error:
        if cluster.store.url:
            return [Finding("bad", "database", str(error), "check that PostgreSQL is running")], ()
        advice = (
            f"check that a majority is running and reachable: {', '.join(cluster.coordinators)}"
        )
        return [Finding("bad", "coordinators", str(error), advice)], ()
    finally:
        await directory.stop()
    running = [node for node in view.nodes if node.state in ("live", "suspected")]
    ports = await gatherResults(
        [Deferred.fromCoroutine(_check_port(environment, node)) for node in running]
    )
    reports = await gatherResults(
        [
            Deferred.fromCoroutine(_report(environment, node))
            for node in running
            if node.metrics_port
        ]
    )
    return [
        *health_checks.check_cluster(view, cluster.replication_factor),
        *(finding for finding in ports if finding is not None),
        *health_checks.check_servers(reports, version()),
    ], view.nodes


async def _check_port(environment: Environment, node: NodeInfo) -> Finding | None:
    """Return a finding if this host cannot connect to a server."""
    endpoint = client_endpoint(environment.reactor, node.host, node.port, _TIMEOUT_S)
    factory = Factory.forProtocol(Protocol)
    factory.noisy = False
    try:
        connection: Any = await endpoint.connect(factory)
    except (ConnectError, CancelledError) as error:
        text = f"{address_text(node.host, node.port)}: {error or 'cannot connect'}"
        return Finding("bad", node.id, text, UNREACHABLE_ADVICE)
    connection.transport.abortConnection()
    return None


@implementer(IAgentEndpointFactory)
class _MetricsEndpoint:
    """Connects HTTP requests to the metrics port of a server, with TLS if the cluster uses it."""

    def __init__(self, environment: Environment, node: NodeInfo) -> None:
        self._environment = environment
        self._node = node

    def endpointForURI(self, uri: Any) -> Any:
        node = self._node
        return internal_endpoint(
            self._environment,
            node.host,
            node.metrics_port,
            _TIMEOUT_S,
            (node.role,),
            any_version=True,
        )


async def _report(environment: Environment, node: NodeInfo) -> ServerReport:
    clock = environment.reactor
    endpoint = _MetricsEndpoint(environment, node)
    client = HTTPClient(Agent.usingEndpointFactory(clock, endpoint))
    url = f"http://{address_text(node.host, node.metrics_port)}"

    async def get(path: str) -> str:
        return str(await treq.text_content(await client.get(url + path)))

    try:
        began = environment.now()
        text = await Deferred.fromCoroutine(get("/metrics")).addTimeout(_TIMEOUT_S, clock)
        ended = environment.now()
        ready = await Deferred.fromCoroutine(get("/readyz")).addTimeout(_TIMEOUT_S, clock)
    except ResponseFailed as error:
        return ServerReport(node.id, f"{url}: {error.reasons[0].getErrorMessage()}")
    except (ConnectError, DeferredTimeout) as error:
        return ServerReport(node.id, f"{url}: {error or 'no response'}")
    samples = health_checks.parse_metrics(text)
    own_time = (began + ended) / 2
    return ServerReport(
        node.id,
        not_ready="" if ready.strip() == "ready" else ready.strip(),
        version=health_checks.server_version(samples),
        clock_offset_s=samples.get("penncloud_clock_seconds", own_time) - own_time,
        open_files=health_checks.max_value(samples, "process_open_fds"),
        max_files=samples.get("process_max_fds", 0.0),
        space_level=samples.get("penncloud_storage_space_level", 0.0),
    )


async def _check_stored_data(
    environment: Environment, cluster: Cluster, nodes: Sequence[NodeInfo], http: Http
) -> list[Finding]:
    """Check the version of the data, the jobs, the public certificate and the logins."""
    table = connect_table(environment, cluster)
    table.start()
    cloud = Cloud(table, environment, cluster)
    try:
        findings = [health_checks.check_data(await cloud.job_admin.data_status(nodes))]
        findings += health_checks.check_jobs(await cloud.job_admin.all(), environment.now())
        certificate = await read_certificate(table)
        renewal = await read_renewal_state(table)
        has_default_password = await cloud.accounts.has_default_password(ADMIN)
        findings += await check_provider(cloud, http)
        for feature in cloud.features:
            findings += await feature.findings()
    except DataTooNew as error:
        text, _, advice = str(error).partition("; ")
        return [Finding("bad", "data", text, advice)]
    except PennCloudError:
        return []  # The other findings say why the store cannot be used.
    finally:
        await maybeDeferred(table.stop)
    if has_default_password:
        advice = f"change it with `penncloud user passwd {ADMIN}`"
        findings.append(Finding("warn", ADMIN, "has the default password", advice))
    if cluster.acme_names or renewal is not None:
        findings.append(
            health_checks.check_public_certificate(certificate, renewal, environment.now())
        )
    return findings


async def _check_mail(
    environment: Environment, arguments: argparse.Namespace, cluster: Cluster
) -> list[Finding]:
    """Check what large mail providers require of senders. A domain without a dot is not public."""
    if "." not in cluster.domain:
        return []
    smtp = smtp_section(arguments)
    findings = []
    if smtp.relay_tls == "off" and not smtp.smart_host:
        text = "is sent without encryption, which Gmail refuses"
        findings.append(Finding("warn", "mail", text, "remove `relay_tls` from [smtp]"))
    table = connect_table(environment, cluster)
    cloud = Cloud(table, environment, cluster)
    table.start()
    try:
        for domain in (cluster.domain, *cluster.other_domains):
            hostname = smtp.hostname or cluster.domain
            checker = record_checker(cloud, arguments, domain, hostname)
            checking = Deferred.fromCoroutine(_check_records(checker, domain, web_url(arguments)))
            findings += await checking.addTimeout(_DNS_TIMEOUT_S, environment.reactor)
    except DeferredTimeout:
        advice = "check the name servers, or `resolver` in [smtp]"
        findings.append(
            Finding("warn", "mail", "the DNS records cannot be checked in time", advice)
        )
    except Unavailable:
        pass  # The other findings say why the store cannot be used.
    finally:
        await maybeDeferred(table.stop)
    return findings


async def check_spam_filter(reactor: Any, smtp: Smtp) -> list[Finding]:
    """Check that the configured rspamd accepts connections."""
    if not smtp.rspamd:
        return []
    url = urlsplit(smtp.rspamd)
    try:
        port = url.port or (443 if url.scheme == "https" else 80)
        endpoint = client_endpoint(reactor, url.hostname or "", port, _CONNECT_TIMEOUT_S)
        connection: Any = await connect(endpoint, Protocol)
    except (ConnectError, ConnectingCancelledError, DNSLookupError, ValueError):
        text = f"rspamd does not answer at {smtp.rspamd}, so mail is delivered unchecked"
        return [Finding("warn", "spam", text, "start rspamd, or correct `rspamd` in [smtp]")]
    connection.transport.abortConnection()
    return [Finding("ok", "spam", f"rspamd answers at {smtp.rspamd}")]


async def _check_records(checker: RecordChecker, domain: str, url: str) -> list[Finding]:
    problems = [
        f"{each.type} {each.name} ({each.status})"
        for each in await checker.check()
        if each.status != "ok" and each.type != "SRV"
    ]
    findings = [
        Finding("warn", domain, "other servers may refuse mail", each)
        for each in await checker.advice()
    ]
    # Without these, users only have to type the server's name. Wrong ones send their apps elsewhere.
    problems += [
        f"{each.type} {each.name} (wrong)"
        for each in await checker.check_calendar_records(url)
        if each.status == "wrong"
    ]
    if problems:
        advice = f"`penncloud mail dns --domain {domain}` shows the records to add"
        findings.append(Finding("warn", domain, f"DNS records: {', '.join(problems)}", advice))
    return findings or [Finding("ok", domain, "has the DNS records for mail")]


# -- this host ---------------------------------------------------------------------------------------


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
    certificates = sorted(Path(cluster.tls_dir).glob("*.pem")) if cluster.tls_dir else []
    return findings + [_check_certificate(path, environment.now()) for path in certificates]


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
        return Finding("bad", path, text, "check the directory's permissions and the disk")
    return health_checks.check_disk(path, usage.free, usage.total, sync_s)


def _check_certificate(path: Path, now: float) -> Finding:
    try:
        certificate = crypto.load_certificate(crypto.FILETYPE_PEM, path.read_bytes())
    except (OSError, crypto.Error) as error:
        advice = "replace it with `penncloud ca issue`"
        return Finding("bad", str(path), f"cannot read the certificate: {error}", advice)
    expires = certificate.to_cryptography().not_valid_after_utc
    return health_checks.check_certificate(str(path), expires.timestamp() - now)
