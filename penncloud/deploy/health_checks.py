"""Health checks of `penncloud doctor`. Each takes measured values and returns findings with advice."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

import msgspec

from penncloud.services.base.findings import Finding, Level
from penncloud.services.base.job_administration import DataStatus, JobInfo
from penncloud.services.cluster.certificates import PublicCertificate, RenewalState
from penncloud.store.client.directory import ClusterView, NodeInfo

# Clocks matter only for timestamps and the expiry of sessions.
_CLOCK_WARN_S: Final = 2.0
_CLOCK_BAD_S: Final = 60.0
# Shares of free disk space.
_DISK_WARN: Final = 0.15
_DISK_BAD: Final = 0.05
_SYNC_WARN_S: Final = 0.05
_CERTIFICATE_WARN_S: Final = 21 * 86400.0
_CERTIFICATE_BAD_S: Final = 3 * 86400.0
_LAG_WARN: Final = 10_000
_OPEN_FILES_WARN: Final = 0.8
_JOB_FAILURES_WARN: Final = 3
_JOB_DELAY_WARN_S: Final = 3600.0

UNREACHABLE_ADVICE: Final = "check that the server is running and that no firewall blocks the port"


class ServerReport(msgspec.Struct, frozen=True):
    """Values from a server's metrics port.

    error: why the metrics could not be read, or "".
    not_ready: the reason that /readyz gives, or "".
    clock_offset_s: the server's clock minus the clock of this host.
    space_level: the metric `penncloud_storage_space_level`; 0 if all writes are accepted.
    """

    id: str
    error: str = ""
    not_ready: str = ""
    version: str = ""
    clock_offset_s: float = 0.0
    open_files: float = 0.0
    max_files: float = 0.0
    space_level: float = 0.0


def parse_metrics(text: str) -> dict[str, float]:
    """Parse Prometheus's text format. Return values by name, including labels."""
    samples = {}
    for line in text.splitlines():
        name, space, value = line.rpartition(" ")
        if space and not line.startswith("#"):
            try:
                samples[name] = float(value)
            except ValueError:
                continue
    return samples


def max_value(samples: Mapping[str, float], name: str) -> float:
    """Return the highest value of a metric among a server's processes, or 0.0."""
    values = [value for key, value in samples.items() if key == name or key.startswith(name + "{")]
    return max(values, default=0.0)


def server_version(samples: Mapping[str, float]) -> str:
    """Return the version from the metric `penncloud_build_info`, or ""."""
    for name in samples:
        if name.startswith('penncloud_build_info{version="'):
            return name.partition('"')[2].partition('"')[0]
    return ""


# -- state of the cluster ----------------------------------------------------------------------------


def check_cluster(view: ClusterView, replication_factor: int) -> list[Finding]:
    """Check servers, coordinators and tablets."""
    findings = [*_check_nodes(view.nodes)]
    # A cloud that stores its data in PostgreSQL has no coordinators.
    if view.coordinators:
        is_single = len({(node.host, node.pid) for node in view.nodes}) == 1 < len(view.nodes)
        findings += _check_coordinators(view, 1 if is_single else 3)
        findings += _check_tablets(view, 1 if is_single else replication_factor)
    return findings


def _check_coordinators(view: ClusterView, minimum: int) -> Iterable[Finding]:
    count = len(view.coordinators)
    leaders = [each.id for each in view.coordinators if each.role == "leader"]
    dead = {node.id for node in view.nodes if node.role == "coordinator" and node.state == "dead"}
    if not leaders:
        yield Finding(
            "bad",
            "coordinators",
            "no leader",
            f"start more coordinators: {count // 2 + 1} of {count} have to be running",
        )
    elif dead:
        advice = f"run `penncloud node start {min(dead)}`"
        level: Level = "bad" if len(dead) >= (count - 1) // 2 and count > 1 else "warn"
        yield Finding(level, "coordinators", f"{', '.join(sorted(dead))} down", advice)
    elif count < minimum:
        yield Finding(
            "warn",
            "coordinators",
            f"{count}: no failover if it fails",
            "run three coordinators on three hosts",
        )
    else:
        yield Finding("ok", "coordinators", f"{count}, leader {leaders[0]}")


def _check_nodes(nodes: Sequence[NodeInfo]) -> Iterable[Finding]:
    missing = [node for node in nodes if node.state in ("dead", "suspected")]
    if len(missing) == len(nodes):
        advice = "run `penncloud up`, or with systemd `systemctl start penncloud.target`"
        yield Finding("bad", "servers", "none is running", advice)
        return
    available = {node.role for node in nodes if node not in missing}
    for node in missing:
        advice = f"run `penncloud node start {node.id}`, or check its log on {node.host}"
        is_last = node.role not in available
        level: Level = "bad" if node.role == "storage" or is_last else "warn"
        yield Finding(level, node.id, f"{node.state} for {node.seen_s:.0f} s", advice)
    if not missing:
        yield Finding("ok", "servers", f"all {len(nodes)} running")


def _check_tablets(view: ClusterView, replication_factor: int) -> Iterable[Finding]:
    by_state: dict[str, list[int]] = {}
    for tablet in view.tablets:
        by_state.setdefault(tablet.state, []).append(tablet.id)
    advice = {
        "unavailable": "start the storage servers that have them (see `penncloud status`)",
        "damaged": "see the server's log; restore a backup if there is no intact copy",
        "degraded": "start the missing storage servers or add one; copies are then restored",
    }
    for state, text in advice.items():
        if ids := by_state.get(state):
            level: Level = "warn" if state == "degraded" else "bad"
            yield Finding(level, "tablets", f"{len(ids)} {state}: {_join(ids)}", text)
    few = [tablet.id for tablet in view.tablets if len(tablet.members) < replication_factor]
    if few:
        yield Finding(
            "warn",
            "copies",
            f"{len(few)} tablets have fewer than {replication_factor} copies: {_join(few)}",
            f"run at least {replication_factor} storage servers on separate hosts",
        )
    late = [tablet.id for tablet in view.tablets if max(tablet.lag.values(), default=0) > _LAG_WARN]
    if late:
        yield Finding(
            "warn",
            "lag",
            f"copies of tablets {_join(late)} are more than {_LAG_WARN:,} writes behind",
            "check the disks and the network of the storage servers (see `penncloud status`)",
        )
    if not view.tablets:
        yield Finding("bad", "tablets", "none", "start the storage servers")
    elif set(by_state) == {"ok"}:
        yield Finding("ok", "tablets", f"all {len(view.tablets)} available")


def _join(ids: Sequence[int]) -> str:
    text = ", ".join(map(str, ids[:8]))
    return text if len(ids) <= 8 else f"{text}, ..."


# -- servers -----------------------------------------------------------------------------------------


def check_servers(reports: Sequence[ServerReport], own_version: str) -> list[Finding]:
    """Check readiness, disk space, clocks, versions and open files."""
    findings = []
    for report in reports:
        if report.error:
            findings.append(Finding("bad", report.id, report.error, UNREACHABLE_ADVICE))
        elif report.not_ready:
            text = f"not ready: {report.not_ready}"
            findings.append(Finding("warn", report.id, text, "check its log"))
        if report.space_level:
            refused = "large writes" if report.space_level == 1 else "all but the smallest writes"
            text = f"storage is nearly full: {refused} are refused"
            findings.append(Finding("bad", report.id, text, "delete files or add disk space"))
    complete = [report for report in reports if not report.error]
    if not complete:
        advice = "set metrics_port in the configuration and use --tls-dir"
        return [*findings, Finding("warn", "metrics", "not available", advice)]
    return [
        *findings,
        _check_clocks(complete),
        _check_versions(complete, own_version),
        *_check_open_files(complete),
    ]


def _check_clocks(reports: Sequence[ServerReport]) -> Finding:
    worst = max(reports, key=lambda report: abs(report.clock_offset_s))
    offset_s = abs(worst.clock_offset_s)
    if offset_s < _CLOCK_WARN_S:
        return Finding("ok", "clocks", f"within {max(offset_s, 0.1):.1f} s of this host")
    level: Level = "bad" if offset_s >= _CLOCK_BAD_S else "warn"
    text = f"{worst.id} differs from this host by {worst.clock_offset_s:+.1f} s"
    return Finding(level, "clocks", text, "run an NTP client on every host (apt install chrony)")


def _check_versions(reports: Sequence[ServerReport], own_version: str) -> Finding:
    different = [report for report in reports if report.version != own_version]
    if not different:
        return Finding("ok", "versions", f"{own_version} on all servers")
    text = ", ".join(f"{report.id}: {report.version or 'unknown'}" for report in different)
    advice = "upgrade all hosts, one after the other"
    return Finding("warn", "versions", f"{text}; this host: {own_version}", advice)


def _check_open_files(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    for report in reports:
        if report.max_files and report.open_files > _OPEN_FILES_WARN * report.max_files:
            text = f"{report.open_files:.0f} of {report.max_files:.0f} file descriptors in use"
            yield Finding("warn", report.id, text, "increase the limit (LimitNOFILE)")


# -- this host ---------------------------------------------------------------------------------------


def check_disk(path: str, free: int, total: int, sync_s: float) -> Finding:
    """Check a data directory. `free` and `total` are in bytes; `sync_s` is the duration of a small fsync."""
    share = free / total if total else 0.0
    text = f"{free / 1e9:.1f} GB of {total / 1e9:.1f} GB free, fsync takes {sync_s * 1000:.1f} ms"
    if share < _DISK_BAD:
        advice = "free disk space or add a storage server: writes fail when the disk is full"
        return Finding("bad", path, text, advice)
    if share < _DISK_WARN:
        return Finding("warn", path, text, "free disk space or add a storage server")
    if sync_s > _SYNC_WARN_S:
        return Finding("warn", path, text, "use a faster disk: every write waits for fsync")
    return Finding("ok", path, text)


def check_certificate(path: str, remaining_s: float) -> Finding:
    """Check a certificate that expires in `remaining_s` seconds."""
    days = remaining_s / 86400
    advice = "renew it with `penncloud ca issue`; servers load it without a restart"
    if remaining_s < _CERTIFICATE_BAD_S:
        text = f"expires in {days:.1f} days" if days > 0 else f"expired {-days:.1f} days ago"
        return Finding("bad", path, text, advice)
    if remaining_s < _CERTIFICATE_WARN_S:
        return Finding("warn", path, f"expires in {days:.0f} days", advice)
    return Finding("ok", path, f"valid for {days:.0f} days")


# -- the public certificate --------------------------------------------------------------------------


def check_jobs(jobs: Sequence[JobInfo], now: float) -> list[Finding]:
    """Check for jobs that fail, or that no server runs. `jobs` has failing ones first."""
    findings = []
    # Single failures are usual when a server is restarted.
    if failing := [job for job in jobs if job.failures >= _JOB_FAILURES_WARN]:
        text = f"{len(failing)} failing, such as {failing[0].name}: {failing[0].error}"
        advice = "see `penncloud job list --failing`; remove the cause, then `penncloud job retry`"
        findings.append(Finding("warn", "jobs", text, advice))
    overdue = now - _JOB_DELAY_WARN_S
    if late := [job for job in jobs if not job.server and job.due.timestamp() < overdue]:
        text = f"{len(late)} overdue for more than an hour, such as {late[0].name}"
        advice = "check that frontends and mail servers are running; see `penncloud job list`"
        findings.append(Finding("warn", "jobs", text, advice))
    return findings or [Finding("ok", "jobs", f"{len(jobs)} waiting or running")]


def check_data(status: DataStatus) -> Finding:
    """Check whether migrations can run."""
    if status.older_servers:
        advice = (
            "upgrade these servers, or remove those that are gone with `penncloud node remove ID`"
        )
        return Finding("warn", "data", status.text, advice)
    return Finding("ok", "data", status.text)


def check_public_certificate(
    certificate: PublicCertificate | None, renewal: RenewalState | None, now: float
) -> Finding:
    """Check the certificate for `acme_names`, and whether its renewal works."""
    remaining_days = (certificate.expires_at - now) / 86400 if certificate else 0.0
    text = f"valid for {remaining_days:.0f} days" if certificate else "there is none yet"
    level: Level = "ok" if certificate else "warn"
    if remaining_days < 0:
        level, text = "bad", f"expired {-remaining_days:.1f} days ago"
    if renewal is None or not renewal.error:
        return Finding(level, "public certificate", text)
    level = "warn" if remaining_days * 86400 > _CERTIFICATE_WARN_S else "bad"
    advice = f"{renewal.remedy}; the next attempt is made automatically"
    return Finding(level, "public certificate", f"{text}; not renewed: {renewal.error}", advice)
