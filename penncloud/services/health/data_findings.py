"""Health checks of background jobs, data migrations, the public certificate and logins."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from penncloud.platform.config import Http
from penncloud.platform.i18n import Number, account_name, message_of, tr, trc, trn
from penncloud.services.base.findings import Finding, Level
from penncloud.services.base.jobs.administration import DataStatus, JobInfo
from penncloud.services.cluster.certificates import PublicCertificate, RenewalState
from penncloud.services.common import Common
from penncloud.services.health.server_findings import CERTIFICATE_WARN_S
from penncloud.services.identity.accounts import ADMIN
from penncloud.services.identity.feature import IdentityFeature
from penncloud.services.identity.logins.published_passwords import DEMO_USERS
from penncloud.services.identity.oidc.errors import CHECK_SETTINGS, ProviderError
from penncloud.services.identity.oidc.provider import Provider

PUBLIC_CERTIFICATE: Final = tr("public certificate")
_JOBS: Final = trc("what is checked", "jobs")
_DATA: Final = trc("what is checked", "data")
_JOB_FAILURES_WARN: Final = 3
_JOB_DELAY_WARN_S: Final = 3600.0


def check_jobs(jobs: Sequence[JobInfo], now: float, *, has_more: bool = False) -> list[Finding]:
    """Check for jobs that fail, or that no server runs. `jobs` has failing ones first."""
    findings = []
    # Single failures are usual when a server is restarted.
    if failing := [job for job in jobs if job.failures >= _JOB_FAILURES_WARN]:
        text = trn(
            "{count} failing, such as {job}: {reason}",
            "{count} failing, such as {job}: {reason}",
            len(failing),
            job=failing[0].name,
            reason=failing[0].error,
        )
        advice = tr(
            "see `penncloud job list --failing`; fix the cause, then run `penncloud job retry`"
        )
        findings.append(
            Finding(
                level="warn",
                subject=_JOBS,
                text=text,
                advice=advice,
                key="failing",
                url="/admin/jobs",
            )
        )
    overdue = now - _JOB_DELAY_WARN_S
    if late := [job for job in jobs if not job.server and job.due.timestamp() < overdue]:
        text = trn(
            "{count} overdue for more than an hour, such as {job}",
            "{count} overdue for more than an hour, such as {job}",
            len(late),
            job=late[0].name,
        )
        advice = tr("check that frontends and mail servers are running; see `penncloud job list`")
        findings.append(
            Finding(
                level="warn",
                subject=_JOBS,
                text=text,
                advice=advice,
                key="overdue",
                url="/admin/jobs",
            )
        )
    text = trn("{count} waiting or running", "{count} waiting or running", len(jobs))
    if has_more:
        text = trn(
            "more than {count} waiting or running",
            "more than {count} waiting or running",
            len(jobs),
        )
    return findings or [Finding("ok", _JOBS, text)]


def check_data(status: DataStatus) -> Finding:
    """Report the state of data migrations, and warn if servers of an older release hold them up."""
    if status.older_servers:
        advice = tr(
            "upgrade these services, or remove those that are gone with `penncloud node remove "
            "ID` (or with the name of their machine)"
        )
        return Finding("warn", _DATA, status.text, advice, "older-servers")
    return Finding("ok", _DATA, status.text, url="/admin/upgrade" if status.can_roll_back else "")


def check_public_certificate(
    certificate: PublicCertificate | None, renewal: RenewalState | None, now: float
) -> Finding:
    """Check the certificate for `acme_names`, and whether its renewal works."""
    remaining_days = (certificate.expires_at - now) / 86400 if certificate else 0.0
    text = (
        trn("valid for {count} days", "valid for {count} days", round(remaining_days))
        if certificate
        else tr("there is none yet")
    )
    level: Level = "ok" if certificate else "warn"
    if remaining_days < 0:
        level, text = "bad", tr("expired {days} days ago", days=Number(-remaining_days, 1))
    if renewal is None or not renewal.error:
        return Finding(level, PUBLIC_CERTIFICATE, text)
    level = "warn" if remaining_days * 86400 > CERTIFICATE_WARN_S else "bad"
    advice = tr("{remedy}; the next attempt is made automatically", remedy=renewal.remedy)
    return Finding(
        level,
        PUBLIC_CERTIFICATE,
        tr("{text}; not renewed: {reason}", text=text, reason=renewal.error),
        advice,
    )


async def check_password(common: Common) -> list[Finding]:
    """Check for accounts that are marked as having a publicly known password. Raises Unavailable."""
    text = tr("has the default password")
    if not common.is_private:
        text = tr("has a publicly known password, and therefore cannot log in")
    return [
        Finding(
            level="warn",
            subject=name,
            text=text,
            advice=tr("change it with `penncloud user passwd {name}`", name=account_name(name)),
            key="password",
            url="/account" if common.is_private else "",
        )
        for name in dict.fromkeys([ADMIN, common.http.admin_name, *DEMO_USERS])
        if await common.accounts.has_default_password(name)
    ]


async def check_provider(common: Common, http: Http) -> list[Finding]:
    """Check the configured external login provider. Raises Unavailable."""
    provider = Provider(common.environment, http)
    if not provider.issuer:
        return []
    findings, problems = [], []
    try:
        if doubt := await provider.check():
            text = tr("unusual answer to an invented code: {answer}", answer=doubt)
            problems.append((text, tr("try to log in; if it works, dismiss this warning"), "token"))
        else:
            text = tr(
                "{issuer} answers; it has to allow the redirect to {callback_url}",
                issuer=provider.issuer,
                callback_url=provider.callback_url,
            )
            findings.append(Finding("ok", "oidc", text))
    except ProviderError as error:
        findings.append(Finding("bad", "oidc", message_of(error), error.remedy or CHECK_SETTINGS))
    if provider.rules.has_address_rule and "email" not in " ".join(http.oidc_scopes).split():
        text = tr("oidc_allow names addresses, but the provider is not asked for them")
        problems.append((text, tr("add email to oidc_scopes"), "scope"))
    filled = provider.rules.groups
    for name in sorted(filled.keys() - {x.name for x in await common.groups.find_all([*filled])}):
        text = tr("oidc_groups: there is no group {name}", name=name)
        problems.append(
            (text, tr("create it with `penncloud group create {name}`", name=name), "group")
        )
    links = await common.feature(IdentityFeature).oidc_links.all()
    if foreign := [each.user for each in links if each.issuer != provider.issuer]:
        text = tr(
            "accounts that are linked to another issuer: {count}, such as {name}",
            count=len(foreign),
            name=account_name(foreign[0]),
        )
        problems.append((text, tr("link them again with `penncloud oidc link`"), "issuer"))
    if not await common.accounts.has_administrator(lambda each: each.has_password):
        text = tr("no administrator can log in while the provider is down")
        problems.append(
            (text, tr("give one a password with `penncloud user passwd NAME`"), "password")
        )
    if 0 < http.oidc_access_days * 24 <= http.session_hours:
        text = tr("app passwords pause whenever a session in the browser ends")
        problems.append((text, tr("make session_hours shorter than oidc_access_days"), "hours"))
    return findings + [Finding("warn", "oidc", *each) for each in problems]
