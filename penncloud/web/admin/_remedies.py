"""The buttons that the overview shows instead of the commands in the advice of a finding.

A command that is not listed needs a shell. So do those that change the configuration or name secrets.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from attrs import evolve, frozen

from penncloud.services.cluster.admin import Server


@frozen
class Remedy:
    """`advice` replaces that of the finding. The button posts to `url`, or else is a link."""

    label: str
    url: str
    advice: str
    is_post: bool = False


_BACK_UP: Final = Remedy("Back up now", "/admin/backups/run", "", is_post=True)
_DNS: Final = Remedy("Open DNS", "/admin/dns", "")
# By a part of the advice. The first that is found counts.
_REMEDIES: Final = {
    "`penncloud node invite`": Remedy(
        "Add a machine", "/admin/add-machine", "add machines, or accept this and keep backups"
    ),
    "`penncloud job retry`": Remedy(
        "Try again", "/admin/jobs/retry", "remove the cause, then try the jobs again", is_post=True
    ),
    "`penncloud job list`": Remedy(
        "Show the jobs", "/admin/jobs", "check that frontends and mail servers are running"
    ),
    "`penncloud mail queue`": Remedy(
        "Show the queue",
        "/admin/mail-queue",
        "if all domains fail, check that port 25 is open to the outside, or set `smart_host` in [smtp]",
    ),
    "set up automatic backups": Remedy(
        "Set up backups", "/admin/backups", "turn on automatic backups"
    ),
    "`penncloud backup-plan set`": Remedy(
        "Change the plan", "/admin/backups", "choose another machine or target"
    ),
    "`penncloud backup-plan show`": evolve(_BACK_UP, advice="the page Backups tells why"),
    "`penncloud backup-plan run": evolve(_BACK_UP, advice="correct the clocks, and make a backup"),
    "then back up now": evolve(_BACK_UP, advice="check the disk or bucket, then store all anew"),
    "`penncloud backup-plan resume`": Remedy(
        "Resume backups", "/admin/backups/resume", "", is_post=True
    ),
    "`penncloud dns connect`": evolve(
        _DNS, advice="the cloud tries again; if the key has changed, enter the new one"
    ),
    "`penncloud dns replace`": evolve(_DNS, advice="choose the records that the cloud may replace"),
    "check the rights of the key": evolve(_DNS, advice="check the rights of the key"),
    "`penncloud dns status`, and check": evolve(
        _DNS,
        advice="check that the internet asks the DNS provider for the domain, or let it reach port 80",
    ),
    "`penncloud dns status`": _DNS,
    "`penncloud dns address ": evolve(
        _DNS,
        advice="forward the cloud's ports from a public address, and publish that in DNS. A cloud for one"
        " network needs neither",
    ),
    "network of the storage servers": Remedy(
        "Show the tablets",
        "/admin/tablets",
        "check the disks and the network of the storage servers",
    ),
    "`penncloud group create ": Remedy("Open Groups", "/admin/groups", "create the group"),
    "`penncloud user passwd NAME`": Remedy(
        "Open Users", "/admin/users", "create a link with which one of them chooses a password"
    ),
}
_START: Final = re.compile(r"`penncloud node start (\S+)`")
_PASSWORD: Final = re.compile(r"`penncloud user passwd ([a-z]+)`")
_RECORDS: Final = re.compile(r"`penncloud mail dns --domain \S+`")


def remedy_for(advice: str, servers: Sequence[Server], user: str) -> Remedy | None:
    """Return what the administrator `user` can do in the console, or None."""
    if found := _START.search(advice):
        return _start([each for each in servers if each.id == found[1]])
    if re.match("start the (missing )?storage servers", advice):
        return _start([x for x in servers if x.role == "storage" and x.state == "dead"])
    if found := _PASSWORD.search(advice):
        if found[1] == user:
            return Remedy("Change password", "/account#password", "")
        return Remedy("Reset password", f"/admin/users/{found[1]}", "")
    if found := _RECORDS.search(advice):
        text = f"let the cloud keep its records, or add by hand those that {found[0]} lists"
        return evolve(_DNS, advice=text)
    return next((remedy for part, remedy in _REMEDIES.items() if part in advice), None)


def _start(servers: Sequence[Server]) -> Remedy | None:
    """Only an agent can start a server. A restart interrupts its work, so it is confirmed on a page."""
    for server in (each for each in servers if each.agent):
        url, log = f"/admin/servers/{server.id}", f"check its log on {server.host}"
        if "start" in server.actions:
            advice = f"start {server.id}; if it fails again, {log}"
            return Remedy(f"Start {server.id}", f"{url}/start", advice, is_post=True)
        if "restart" in server.actions:
            return Remedy(f"Restart {server.id}", f"{url}/restart", f"restart it, or {log}")
    return None
