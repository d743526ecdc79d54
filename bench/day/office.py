"""A cloud as an organization runs it: with TLS, a team folder for all staff, and automatic backups.

These are added through commands and the API, so that the same code serves for every revision.
"""

from __future__ import annotations

import asyncio
import json
import random
import re
import socket
import ssl
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, Final

from attrs import frozen
from twisted.names import dns

from bench.clouds import create_certificate
from bench.day import history, partner
from bench.day.clients import HOST, HttpClient, SyncClient, WrongAnswer
from bench.day.desktop import TEAM
from bench.day.setups import Servers, call_with_cloud, copy_to_running, start, wait_until_settled
from bench.revisions import Revision
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.cloud import Cloud

TEAM_FILES: Final = 20
_TEAM_FILE_BYTES: Final = 100_000
_BACKUP_POLL_S: Final = 1.0


@frozen
class Office:
    """A running cloud. `tls` is for its clients, and `token` is the administrator's."""

    servers: Servers
    tls: ssl.SSLContext
    token: str
    partner_listener: socket.socket
    partner_tls: ssl.SSLContext


class Administrator(HttpClient):
    def __init__(self, office: Office) -> None:
        headers = {"Authorization": f"Bearer {office.token}", "Content-Type": "application/json"}
        super().__init__(office.servers.web_port, headers, office.tls)

    async def call(self, method: str, path: str, body: object = None, status: int = 200) -> Any:
        sent = b"" if body is None else json.dumps(body).encode()
        answer = await self.request(method, f"/api/v1{path}", sent, status=status)
        return json.loads(answer) if answer else None

    async def back_up(self) -> None:
        """Start a backup, and wait until it is complete."""
        before = (await self.call("GET", "/backups"))["latest"]
        await self.call("POST", "/backups/plan/run", status=204)
        await self.wait_for_backup(before)

    async def wait_for_backup(self, before: object) -> None:
        while True:
            await asyncio.sleep(_BACKUP_POLL_S)
            status = await self.call("GET", "/backups")
            if status["problem"]:
                raise WrongAnswer(f"the backup has failed: {status['problem']}")
            if status["latest"] != before and not status["running"]:
                return


def team_file(number: int) -> tuple[str, bytes]:
    """Return the path and the content of a save in the team folder. Later saves replace earlier ones."""
    content = b"%d\n" % number + random.Random(number).randbytes(_TEAM_FILE_BYTES)
    return f"{TEAM}/plan-{number % TEAM_FILES}.bin", content


def prepare_office(setup: str, directory: Path, revision: Revision) -> None:
    """Add the team folder and a first backup to the seeded data, unless that has been done."""
    if (directory / "ready").exists() or not _keeps_files(setup):
        return
    with _start_and_prepare(setup, directory, revision, ()):
        pass
    (directory / "running").rename(directory / "ready")


def _keeps_files(setup: str) -> bool:
    return setup != "postgres"  # It gets an empty bucket at each start.


@contextmanager
def _start_and_prepare(
    setup: str, directory: Path, revision: Revision, options: Sequence[str]
) -> Iterator[Office]:
    running = copy_to_running(directory / "seeded")
    with _start(setup, running, revision, options) as office:
        asyncio.run(_add_team_and_backup(office, running / "backups"))
        wait_until_settled(office.servers.cluster)
        yield office


async def _add_team_and_backup(office: Office, backups: Path) -> None:
    name = history.user_name(0)
    with closing(Administrator(office)) as administrator:
        await administrator.call("POST", "/groups", {"name": TEAM, "members": [name]}, 201)
        await administrator.call("PATCH", f"/groups/{TEAM}", {"folder": True})
        with closing(SyncClient(office.servers.web_port, name, tls=office.tls)) as client:
            for number in range(TEAM_FILES):
                await client.upload(*team_file(number))
        backups.mkdir()
        plan = {"target": str(backups), "new_key": True, "check_days": 0}
        await administrator.call("PUT", "/backups/plan", plan)
        await administrator.wait_for_backup(None)


def open_office(
    setup: str, directory: Path, revision: Revision, options: Sequence[str]
) -> AbstractContextManager[Office]:
    """Run a cloud on a copy of the data that `prepare_office` has kept. `options` are for `penncloud up`."""
    if not _keeps_files(setup):
        return _start_and_prepare(setup, directory, revision, options)
    return _start(setup, copy_to_running(directory / "ready"), revision, options)


@contextmanager
def _start(
    setup: str, running: Path, revision: Revision, options: Sequence[str]
) -> Iterator[Office]:
    certificate = create_certificate("single", running)
    assert certificate is not None
    partner_tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    partner_tls.load_cert_chain(certificate.cert, certificate.key)
    with socket.create_server((HOST, 0)) as listener:
        settings = partner.settings(listener)
        for section in ("lb", "smtp", "imap"):
            settings.append(f"--set={section}.tls_cert={certificate.cert}")
            settings.append(f"--set={section}.tls_key={certificate.key}")
        settings += options
        records = list(partner.DNS_RECORDS)
        with start(setup, running, revision, settings, records) as servers:
            wait_until_settled(servers.cluster)
            records.append(_dkim_record(servers, running / "dkim"))
            token = _token(servers, revision, running / "token")
            tls = ssl.create_default_context(cafile=certificate.cert)
            yield Office(servers, tls, token, listener, partner_tls)


def _dkim_record(servers: Servers, kept: Path) -> dns.RRHeader:
    """Return the DNS record without which the cloud would not sign its mail."""
    if not kept.exists():
        call_with_cloud(servers.cluster, partial(_save_dkim_record, kept))
    name, text = kept.read_bytes().splitlines()
    strings = re.findall(rb".{1,255}", text)  # RFC 1035, 3.3
    return dns.RRHeader(name, dns.TXT, ttl=3600, payload=dns.Record_TXT(*strings))


async def _save_dkim_record(path: Path, cloud: Cloud) -> int:
    keys = cloud.mail.dkim_keys(DnsClient(None), cloud.cluster.domain)
    key = (await keys.all())[-1]
    path.write_text(f"{key.dns_name}\n{key.dns_record}\n", "ascii")
    return 0


def _token(servers: Servers, revision: Revision, kept: Path) -> str:
    if not kept.exists():
        command = ["token", "create", "admin", "--scope=admin"]
        kept.write_bytes(revision.penncloud(servers.cluster, command).split()[-1])
    return kept.read_text("ascii")
