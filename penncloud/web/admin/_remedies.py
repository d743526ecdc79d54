"""Buttons on the admin overview that replace the shell commands in a health finding's advice.

A command that is not listed here needs a shell, as do commands that change the configuration or involve
secrets.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from attrs import evolve, frozen

from penncloud.platform.i18n import tr
from penncloud.services.cluster.admin import Server


@frozen
class Remedy:
    """A button that fixes a health finding.

    `advice` replaces the finding's advice. The button posts to `url` if `is_post` is set, and otherwise links
    to it.
    """

    label: str
    url: str
    advice: str
    is_post: bool = False


_BACK_UP: Final = Remedy(tr("Back up now"), "/admin/backups/run", "", is_post=True)
_DNS: Final = Remedy(tr("Open DNS"), "/admin/dns", "")
# By a part of the advice. The first that is found counts.
_REMEDIES: Final = {
    "`penncloud node invite`": Remedy(
        tr("Add a machine"),
        "/admin/add-machine",
        tr("add machines, or dismiss this warning and keep backups"),
    ),
    "`penncloud job retry`": Remedy(
        tr("Try again"),
        "/admin/jobs/retry",
        tr("fix the cause, then retry the jobs"),
        is_post=True,
    ),
    "`penncloud job list`": Remedy(
        tr("Show jobs"), "/admin/jobs", tr("check that frontends and mail servers are running")
    ),
    "`penncloud mail queue`": Remedy(
        tr("Show queue"),
        "/admin/mail-queue",
        tr(
            "if all domains fail, check that outbound port 25 is open, or set `smart_host` in [smtp]"
        ),
    ),
    "set up automatic backups": Remedy(
        tr("Set up backups"), "/admin/backups", tr("turn on automatic backups")
    ),
    "`penncloud backup-plan set`": Remedy(
        tr("Change plan"), "/admin/backups", tr("choose another machine or target")
    ),
    "`penncloud backup-plan show`": evolve(
        _BACK_UP, advice=tr("see the Backups page for the reason")
    ),
    "`penncloud backup-plan run": evolve(
        _BACK_UP, advice=tr("correct the clocks, and create a backup")
    ),
    "then back up now": evolve(
        _BACK_UP, advice=tr("check the disk or bucket, then run a full backup")
    ),
    "`penncloud backup-plan resume`": Remedy(
        tr("Resume backups"), "/admin/backups/resume", "", is_post=True
    ),
    "`penncloud dns connect`": evolve(
        _DNS, advice=tr("the cloud tries again; if the key has changed, enter the new one")
    ),
    "`penncloud dns replace`": evolve(
        _DNS, advice=tr("choose the records that the cloud may replace")
    ),
    "check the rights of the key": evolve(_DNS, advice=tr("check the rights of the key")),
    "`penncloud dns status`, and check": evolve(
        _DNS,
        advice=tr(
            "check that the domain is delegated to this DNS provider, or open port 80 to the internet"
        ),
    ),
    "`penncloud dns status`": _DNS,
    "`penncloud dns address ": evolve(
        _DNS,
        advice=tr(
            "forward the cloud's ports from a public IP address, and publish that address in "
            "DNS. A cloud used only on a local network needs neither"
        ),
    ),
    "network of the storage servers": Remedy(
        tr("Show tablets"),
        "/admin/tablets",
        tr("check the disks and the network of the storage servers"),
    ),
    "`penncloud group create ": Remedy(tr("Open Groups"), "/admin/groups", tr("create the group")),
    "`penncloud user passwd NAME`": Remedy(
        tr("Open Users"),
        "/admin/users",
        tr("create a password reset link for one of them"),
    ),
}
_START: Final = re.compile(r"`penncloud node start (\S+)`")
_PASSWORD: Final = re.compile(r"`penncloud user passwd ([a-z]+)`")
_RECORDS: Final = re.compile(r"`penncloud mail dns --domain \S+`")


def remedy_for(advice: str, servers: Sequence[Server], user: str) -> Remedy | None:
    """Return the console button with which the administrator `user` can fix a finding, or None."""
    if found := _START.search(advice):
        return _start([each for each in servers if each.id == found[1]])
    if re.match("start the (missing )?storage servers", advice):
        return _start(
            [x for x in servers if x.role == "storage" and x.state in ("dead", "stopped")]
        )
    if found := _PASSWORD.search(advice):
        if found[1] == user:
            return Remedy(tr("Change password"), "/account#password", "")
        return Remedy(tr("Reset password"), f"/admin/users/{found[1]}", "")
    if found := _RECORDS.search(advice):
        text = tr(
            "let the cloud manage its DNS records, or manually add those that {command} lists",
            command=found[0],
        )
        text = tr("{advice}. DNS servers can cache old records for a few hours", advice=text)
        return evolve(_DNS, advice=text)
    return next((remedy for part, remedy in _REMEDIES.items() if part in advice), None)


def _start(servers: Sequence[Server]) -> Remedy | None:
    """Return a button that starts or restarts a server, or None if no server with an agent allows that.

    Only an agent can start a server. A restart interrupts its work, so it has a confirmation page.
    """
    for server in (each for each in servers if each.agent):
        url = f"/admin/servers/{server.id}"
        if "start" in server.actions:
            advice = tr(
                "start {server}; if it fails again, check its log on {host}",
                server=server.id,
                host=server.host,
            )
            return Remedy(
                tr("Start {server}", server=server.id), f"{url}/start", advice, is_post=True
            )
        if "restart" in server.actions:
            return Remedy(
                tr("Restart {server}", server=server.id),
                f"{url}/restart",
                tr("restart it, or check its log on {host}", host=server.host),
            )
    return None
