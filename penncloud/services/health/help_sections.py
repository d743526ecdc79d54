"""Maps each health finding to the section of the manual that explains it.

A finding gets the section of the check or feature that reports it, unless its key or subject has a better
one. A test fails for a check or a feature with findings that is missing here.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, get_args

from msgspec.structs import replace

from penncloud.platform.monitoring.saturation import ConnectionKind
from penncloud.services.base.findings import Finding

_GENERAL: Final = "running/repair"
# By `SOURCE`, `SOURCE:KEY` or `SOURCE:SUBJECT`. The values are paths in docs/.
SECTIONS: Final = {
    # Checks
    "servers": "running/repair#a-service-is-down",
    "servers:few": "running/machines#add-a-machine",
    "servers:copies": "running/repair#a-tablet-is-degraded-damaged-or-unavailable",
    "servers:damaged": "running/damaged-disks",
    "servers:lag": "running/repair#a-tablet-is-degraded-damaged-or-unavailable",
    "servers:tablets": "running/repair#a-tablet-is-degraded-damaged-or-unavailable",
    "machines": "running/machines#which-failures-a-cloud-survives",
    "reports": "running/repair#a-service-is-down",
    "reports:clocks": "running/repair#the-system-clock-is-wrong",
    **{
        f"reports:connections-{kind}": "running/repair#a-connection-limit-is-almost-reached"
        for kind in get_args(ConnectionKind)
    },
    "reports:decoders": "reference/security#decoders-and-libraries",
    "reports:files": "running/repair#too-many-open-files",
    "reports:full": "running/repair#a-disk-is-full-or-slow",
    "reports:libraries": "reference/security#decoders-and-libraries",
    "reports:metrics": "running/monitor#use-health-checks-and-prometheus-metrics",
    "reports:office files": "running/install#install-libreoffice-to-preview-office-files",
    "reports:repaired": "running/damaged-files",
    "reports:saturated": "running/install#use-more-cpu-cores",
    "reports:spreadsheets": "running/upgrade#install-the-new-release",
    "reports:unreachable": "running/machines#open-the-firewall-between-machines",
    "reports:versions": "running/upgrade#install-the-new-release",
    "reports:workers": "running/repair#a-worker-keeps-dying",
    "space": "running/space#when-space-runs-out",
    "space:replicas": "running/space#add-a-small-machine",
    "leftovers": "running/deleted-data#delete-leftovers",
    "reports:leftovers": "running/deleted-data#delete-leftovers",
    "certificate": "running/certificates",
    "data": "running/upgrade#finalize-an-upgrade",
    "password": "running/security#before-you-open-a-cloud-to-the-internet",
    "jobs": "running/monitor#retry-failed-background-jobs",
    "queue": "running/mail#manage-the-mail-queue",
    "trust": "running/mail#set-trusted-networks",
    "trust:hidden-addresses": "running/mail#preserve-senders-ip-addresses-behind-nat",
    "trust:resolver": "running/mail#authenticate-mail-with-spf-dkim-and-dmarc",
    "dns": "running/mail#set-up-dns-records-for-mail",
    "network": "running/install#check-the-network",
    "network:ipv6": "running/install#turn-ipv6-on-or-off",
    "proxy": "running/proxy",
    "rspamd": "running/spam#set-up-rspamd",
    "clamd": "running/spam#scan-for-viruses-with-clamav",
    "scans": "running/spam#when-a-virus-is-found-or-a-scan-fails",
    "old-server": "running/move-in#set-up-split-delivery",
    "oidc": "running/oidc#set-up-openid-connect",
    "failures": "running/repair#a-service-is-down",
    "failures:checks": "running/monitor#read-the-server-logs",
    "failures:database": "running/external-storage#use-postgresql",
    "failures:too-new": "running/upgrade#finalize-an-upgrade",
    # The check of the hosts, and what `doctor` checks on its own host
    "disks": "running/repair#a-disk-is-full-or-slow",
    "disks:encryption": "running/security#encrypt-the-disks",
    "disks:missing": "running/disks#the-disk-is-missing",
    "certificates": "running/certificates#internal-certificates",
    "ports": "running/machines#open-the-firewall-between-machines",
    # Features
    "applications": "running/applications",
    "backup_plan": "running/backup#turn-on-automatic-backups",
    "backup_plan:disk": "running/backup#back-up-to-a-directory",
    "backup_plan:expiry": "running/backup#back-up-to-an-s3-bucket",
    "backup_plan:future": "running/repair#the-system-clock-is-wrong",
    "backup_plan:holes": "running/damaged-disks#backups-until-you-recover",
    "backup_plan:unconfirmed": "running/backup#confirm-a-backup-plan-from-the-admin-console",
    "calls": "running/calls#troubleshoot-the-relay",
    "cluster": "running/configure#change-the-configuration",
    "cluster:DNS": "running/dns",
    "cluster:floating address": "running/machines#set-up-a-floating-ip-address",
    "damage": "running/damaged-files",
    "health": "running/security#secrets-that-you-must-replace-yourself",
    "identity": "running/renaming#what-happens-to-the-old-name",
    "ldap": "running/ldap#troubleshoot-ldap",
    "ldap:losses": "running/ldap#confirm-large-changes",
    "ldap:left-out": "running/ldap#resolve-username-conflicts",
    "mail": "running/mail-reports#warnings-about-failed-mail",
    "mail:smart host": "running/mail#send-through-an-smtp-relay-smart-host",
    "mail_providers": "running/mail-providers#replace-the-client-secret",
    "moving": "running/move-in#troubleshoot-a-migration",
}


def with_help(source: str, findings: Iterable[Finding]) -> list[Finding]:
    """Return the findings of a check or feature, with `help` filled in where it was empty."""
    return [replace(each, help=each.help or _path(source, each)) for each in findings]


def _path(source: str, finding: Finding) -> str:
    names = (f"{source}:{finding.key}", f"{source}:{finding.subject}", source)
    return "/help/" + next((SECTIONS[name] for name in names if name in SECTIONS), _GENERAL)
