"""Health checks of clocks, versions and certificates, based on servers' reports. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from penncloud.platform.i18n import Listed, Number, Size, Wording, tr, trc, trn
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.base.findings import Finding, Level
from penncloud.services.health import leftovers
from penncloud.services.health.container_advice import BUILD, or_in_container
from penncloud.services.health.reports import ServerReport
from penncloud.store.client.compatibility import below_floor
from penncloud.store.client.directory import NodeInfo

# Clocks matter only for timestamps and the expiry of sessions.
_CLOCK_WARN_S: Final = 2.0
_CLOCK_BAD_S: Final = 60.0
CERTIFICATE_WARN_S: Final = 21 * 86400.0
_CERTIFICATE_BAD_S: Final = 3 * 86400.0
_OPEN_FILES_WARN: Final = 0.8

_CLOCKS: Final = trc("what is checked", "clocks")
_VERSIONS: Final = trc("what is checked", "versions")
UNREACHABLE_ADVICE: Final = tr(
    "check that the service is running and that no firewall blocks the port"
)
_RENEW: Final = tr(
    "see in the log of the machine's agent why it is not renewed, or renew it with "
    "`penncloud ca issue`; servers load it without a restart"
)
# By the label `kind` of the metric: the advice.
_CERTIFICATES: Final = {
    "server": _RENEW,
    "authority": tr("replace the authority, see `penncloud ca --help`"),
    "public": tr("replace the file `tls_cert` of its configuration"),
}


def check_servers(reports: Sequence[ServerReport], own_version: str) -> list[Finding]:
    """Check readiness, disk space, clocks, versions, libraries, confinement and open files."""
    findings = []
    for report in reports:
        if report.error:
            findings.append(
                Finding("bad", report.id, report.error, UNREACHABLE_ADVICE, "unreachable")
            )
        elif report.not_ready:
            # /readyz sends a message without values, so its text is its catalogue key.
            text = tr("not ready: {reason}", reason=Wording(report.not_ready))
            findings.append(Finding("warn", report.id, text, tr("check its log"), "not-ready"))
        if space_level := report.highest("penncloud_storage_space_level"):
            text = (
                tr("storage is nearly full: large writes are refused")
                if space_level == 1
                else tr("storage is nearly full: all but the smallest writes are refused")
            )
            findings.append(
                Finding("bad", report.id, text, tr("delete files, or enlarge the disk"), "full")
            )
    complete = [report for report in reports if not report.error]
    if not complete:
        advice = tr("set metrics_port in the configuration and use --tls-dir")
        return [
            *findings,
            Finding("warn", trc("what is checked", "metrics"), tr("not available"), advice),
        ]
    return [
        *findings,
        _check_clocks(complete),
        _check_versions(complete, own_version),
        *_check_libraries(complete),
        *_check_confinement(complete),
        *_check_libreoffice(complete),
        *_check_open_files(complete),
        *_check_quarantines(complete),
        *_check_repairs(complete),
    ]


def _check_repairs(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    """Name the servers whose disks damage data. The repairs hide that from everybody else."""
    for report in reports:
        if count := int(report.highest("penncloud_lsm_repaired_values_total")):
            text = trn(
                "has repaired {count} damaged value from other replicas since its start",
                "has repaired {count} damaged values from other replicas since its start",
                count,
            )
            advice = tr("check the disk of its machine, and replace it if the number grows")
            yield Finding("warn", report.id, text, advice, "repaired")


def _check_clocks(reports: Sequence[ServerReport]) -> Finding:
    worst = max(reports, key=lambda report: abs(report.clock_offset_s))
    offset_s = abs(worst.clock_offset_s)
    if offset_s < _CLOCK_WARN_S:
        return Finding(
            "ok",
            _CLOCKS,
            tr("within {seconds} s of this host", seconds=Number(max(offset_s, 0.1), 1)),
        )
    level: Level = "bad" if offset_s >= _CLOCK_BAD_S else "warn"
    seconds = Listed.of(("+" if worst.clock_offset_s > 0 else "-", Number(offset_s, 1)), "")
    text = tr("{server} differs from this host by {seconds} s", server=worst.id, seconds=seconds)
    advice = or_in_container(
        tr("run an NTP client on every host (apt install chrony)"),
        tr("run an NTP client such as chrony on every host, outside the container"),
    )
    return Finding(level, _CLOCKS, text, advice)


def _check_versions(reports: Sequence[ServerReport], own_version: str) -> Finding:
    different = [report for report in reports if report.version != own_version]
    if not different:
        return Finding("ok", _VERSIONS, tr("{version} on all servers", version=own_version))
    text = ", ".join(f"{report.id}: {report.version or 'unknown'}" for report in different)
    advice = tr("upgrade all hosts, one after the other")
    return Finding(
        "warn",
        _VERSIONS,
        tr("{text}; this host: {version}", text=text, version=own_version),
        advice,
    )


def _names_by_server(reports: Sequence[ServerReport], metric: str) -> str:
    """Format the `names` label of a metric as "NAMES on SERVERS" for a warning, or return ""."""
    servers: dict[str, list[str]] = {}
    for report in reports:
        if names := report.info(metric).get("names"):
            servers.setdefault(names.replace(",", ", "), []).append(report.id)
    return Listed.of(
        (
            tr("{names} on {servers}", names=names, servers=", ".join(ids))
            for names, ids in servers.items()
        ),
        "; ",
    )


def _check_confinement(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    if text := _names_by_server(reports, "penncloud_http_missing_confinement"):
        advice = or_in_container(
            tr(
                "Landlock needs Linux 5.13 with `landlock` in /sys/kernel/security/lsm, and seccomp "
                "the package libseccomp2. With systemd, run `penncloud install` again, so that the "
                "units allow both"
            ),
            tr(
                "the host needs Linux 5.13 with `landlock` in /sys/kernel/security/lsm, and a Docker "
                "whose seccomp profile allows Landlock"
            ),
        )
        yield Finding(
            "warn",
            trc("what is checked", "decoders"),
            tr("files are decoded without {text}", text=text),
            advice,
        )


def _check_libreoffice(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    """Report missing LibreOffice components. LibreOffice is optional, so this is no warning or alert."""
    metric = "penncloud_http_missing_office_components"
    if servers := ", ".join(report.id for report in reports if report.highest(metric)):
        text = or_in_container(
            tr(
                "shown only as text on {servers}. For their pages, install LibreOffice there: `apt "
                "install --no-install-recommends libreoffice-writer-nogui libreoffice-calc-nogui "
                "libreoffice-impress-nogui libreoffice-draw-nogui`",
                servers=servers,
            ),
            tr(
                "shown only as text on {servers}. For their pages, write `PENNCLOUD_OFFICE=yes` into "
                ".env there, and run `{command}`",
                servers=servers,
                command=BUILD,
            ),
        )
        yield Finding("ok", tr("office files"), text)


def _check_libraries(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    if text := _names_by_server(reports, "penncloud_outdated_libraries"):
        advice = or_in_container(
            tr(
                "update them on these machines with `pip install -c penncloud/constraints.txt "
                "LIBRARY...` in PennCloud's checkout and environment, and restart the servers"
            ),
            tr("run `{command}` on the host", command=BUILD),
        )
        yield Finding(
            "warn",
            trc("what is checked", "libraries"),
            tr("older than the tested versions: {text}", text=text),
            advice,
        )


def _check_quarantines(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    """Name the quarantines that have data. That is usual after a failover, so it is no warning."""
    for report in reports:
        if size_bytes := int(report.highest("penncloud_storage_quarantine_bytes")):
            text = tr(
                "{server} has {size} of earlier writes in quarantine: see `penncloud lsm quarantine`",
                server=report.id,
                size=Size(size_bytes),
            )
            yield Finding("ok", leftovers.SUBJECT, text, key=report.id)


def _check_open_files(reports: Sequence[ServerReport]) -> Iterable[Finding]:
    for report in reports:
        used, most = report.highest("process_open_fds"), report.samples.get("process_max_fds")
        if most and used > _OPEN_FILES_WARN * most:
            text = tr(
                "{used} of {most} file descriptors in use", used=Number(used), most=Number(most)
            )
            advice = or_in_container(
                tr("increase the limit (LimitNOFILE)"),
                tr("increase `nofile` under `ulimits` in compose.override.yaml"),
            )
            yield Finding("warn", report.id, text, advice, "files")


# -- certificates ------------------------------------------------------------------------------------


def check_certificates(subject: str, reports: Iterable[ServerReport], now: float) -> Finding | None:
    """Check the certificates of a machine's servers; return the finding for the first to expire."""
    ends = [
        (end, report.id, kind)
        for report in reports
        for kind in _CERTIFICATES
        if (end := report.samples.get(f'penncloud_certificate_expiry_seconds{{kind="{kind}"}}'))
    ]
    if not ends:
        return None
    end, server, kind = min(ends)
    first = check_certificate(subject, end - now)
    if first.level == "ok":
        return first
    expires_when = first.message("text")
    texts = {
        "server": tr(
            "the certificate of {server} {expires_when}", server=server, expires_when=expires_when
        ),
        "authority": tr(
            "the authority that {server} trusts {expires_when}",
            server=server,
            expires_when=expires_when,
        ),
        "public": tr(
            "the public certificate of {server} {expires_when}",
            server=server,
            expires_when=expires_when,
        ),
    }
    return Finding(first.level, subject, texts[kind], _CERTIFICATES[kind])


def check_certificate(path: str, remaining_s: float) -> Finding:
    """Check a certificate that expires in `remaining_s` seconds."""
    days = remaining_s / 86400
    if remaining_s < _CERTIFICATE_BAD_S:
        text = (
            tr("expires in {days} days", days=Number(days, 1))
            if days > 0
            else tr("expired {days} days ago", days=Number(-days, 1))
        )
        return Finding("bad", path, text, _RENEW)
    if remaining_s < CERTIFICATE_WARN_S:
        return Finding(
            "warn",
            path,
            trn("expires in {count} day", "expires in {count} days", round(days)),
            _RENEW,
        )
    return Finding("ok", path, trn("valid for {count} days", "valid for {count} days", round(days)))


def check_floor(nodes: Sequence[NodeInfo]) -> Finding | None:
    """Check for servers whose release is too old to work with the already upgraded servers."""
    # After a restart of all machines, servers are suspected until they register their new release.
    old = [node.id for node in below_floor(nodes) if node.state != "suspected"]
    if not old or all(node.data_version < DATA_VERSION for node in nodes):
        return None
    text = tr(
        "these services run a release that is too old to work alongside this one: {servers}",
        servers=", ".join(old),
    )
    advice = tr("stop their machines now, and start them again with this release")
    return Finding("bad", trc("what is checked", "data"), text, advice, "below-floor")
