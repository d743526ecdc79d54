"""Measures what a post to a mailing list costs for each subscriber.

`python -m bench.mailing_list [--subscribers N ...] [--against COMMIT]` posts a message of 4 kB by SMTP to
lists of four kinds. It takes the CPU time of all servers until the last subscriber has the post:

provider    outside subscribers who are all at one provider, which is like sending through a smart host
providers   outside subscribers as on a real list: four in five are at ten providers, and the others have
            domains of their own
domains     each outside subscriber has a domain, as the worst case
members     users of the cloud

One mail server on this machine receives the mail of all domains, with STARTTLS unless `--plain` is given.
Each subscriber must get one copy, with a link to unsubscribe and a return address of its own, and with a
signature that dkimpy accepts.
"""

from __future__ import annotations

import argparse
import random
import signal
import smtplib
import ssl
import sys
import time
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from email import message_from_bytes
from functools import partial
from pathlib import Path
from typing import Any, Final

import dkim
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import Envelope, Session
from attrs import define, field
from twisted.internet.task import deferLater
from twisted.names import dns

from bench import clouds
from bench.day.setups import in_child
from bench.directories import temporary_directory
from bench.files import processes
from bench.grown.meter import exact_cpu_s
from bench.name_server import name_server
from bench.revisions import Revision
from penncloud.cli._cloud import with_cloud
from penncloud.cli._main import parser as commands
from penncloud.platform.dns.lookups import DnsClient
from penncloud.services.base.concurrency import gather_limited
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.services.mail.lists.rows import LIST_ROWS, POSTS
from penncloud.services.mail.queue.items import ITEMS, SHARDS
from penncloud.services.mail.trace.writer import DELAY_S
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_ports

KINDS: Final = ("provider", "providers", "domains", "members")
_PROVIDERS: Final = 10
_WARM_UP_SUBSCRIBERS: Final = 20
_TIMEOUT_S: Final = 600.0
_POLL_S: Final = 0.25
_TTL_S: Final = 3600
_TXT_BYTES: Final = 255
_BODY: Final = "The choir meets on Tuesday at seven, in the hall behind the library.\r\n" * 58


@define
class _Sink:
    """The handler of the mail server that receives the copies."""

    received: list[Envelope] = field(factory=list)

    async def handle_EHLO(
        self, server: object, session: Session, envelope: object, name: str, lines: list[str]
    ) -> list[str]:
        session.host_name = name
        return [lines[0], "250-PIPELINING", *lines[1:]]  # as the large providers do

    async def handle_DATA(self, server: object, session: object, envelope: Envelope) -> str:
        self.received.append(envelope)
        return "250 2.0.0 OK"

    def check(self, addresses: Sequence[str], key_record: str) -> None:
        """Raise SystemExit unless each address has got its own signed copy. Forget the copies."""
        received, self.received = self.received, []
        copies = [each.original_content or b"" for each in received]
        links = {message_from_bytes(each)["List-Unsubscribe"] for each in copies}
        if sorted(to for each in received for to in each.rcpt_tos) != sorted(addresses):
            raise SystemExit("not every subscriber has got one copy")
        if not len(links) == len({each.mail_from for each in received}) == len(addresses):
            raise SystemExit("some subscribers share a link or a return address")
        for copy in copies:
            if not dkim.verify(copy, dnsfunc=lambda *_, **__: key_record.encode()):
                raise SystemExit("a signature is not valid")


def _addresses(kind: str, count: int) -> list[str]:
    """Return outside subscribers. Lists share no domains, so none profits from the lookups of another."""
    chance = random.Random(count)
    weights = [1 / rank**2 for rank in range(1, _PROVIDERS + 1)]
    addresses = []
    for number in range(count):
        host = "provider" if kind == "provider" else f"own{number}"
        if kind == "providers" and number % 5:
            host = f"provider{chance.choices(range(_PROVIDERS), weights)[0]}"
        addresses.append(f"{chance.randbytes(4).hex()}@{host}.{kind}{count}.test")
    return addresses


def _record(name: str, payload: Any) -> dns.RRHeader:
    return dns.RRHeader(name.encode(), payload.TYPE, ttl=_TTL_S, payload=payload)


def _zone(addresses: Sequence[str]) -> list[dns.RRHeader]:
    records = [_record("test", dns.Record_SOA(b"ns.test", b"admin.test", minimum=_TTL_S))]
    for domain in {each.partition("@")[2] for each in addresses}:
        records.append(_record(domain, dns.Record_MX(10, f"mx.{domain}".encode())))
        records.append(_record(f"mx.{domain}", dns.Record_A("127.0.0.1")))
    return records


@contextmanager
def _receiving(sink: _Sink, directory: Path, *, is_plain: bool) -> Iterator[int]:
    """Run the mail server of the subscribers, and yield its port."""
    context = None
    if not is_plain:
        certificate = clouds.create_certificate("single", directory)
        assert certificate is not None
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        context.load_cert_chain(certificate.cert, certificate.key)
    port = free_ports(1)
    controller = Controller(sink, "127.0.0.1", port, server_hostname="mx.test", tls_context=context)
    controller.start()
    try:
        yield port
    finally:
        controller.stop()


@define
class _Bench:
    _cloud: Cloud
    _machine: RunningCluster
    _sink: _Sink
    _key_record: str

    async def measure(self, kind: str, count: int) -> tuple[float, float]:
        """Post to a new list. Return the CPU time of the servers, and the elapsed time."""
        name, cloud = f"{kind}{count}", self._cloud
        users = [f"{name}-{number}" for number in range(count)] if kind == "members" else []
        addresses = [] if users else _addresses(kind, count)
        await gather_limited(16, map(cloud.accounts.create_without_password, users))
        await gather_limited(16, (cloud.mail.mailbox(each).row.open() for each in users))
        await cloud.groups.create(name, members=users)
        await cloud.groups.update(name, is_list=True)
        lists = cloud.feature(ListsFeature)
        await lists.group_changed(name)
        managed = await lists.manage(SYSTEM, name, "benchmark")
        await managed.change({"posters": "anybody"})
        if addresses:
            await managed.add("\n".join(addresses).encode())
        await self._until_idle()
        before_s, started = self._cpu_s(), time.monotonic()
        await self._cloud.environment.run_in_thread(self._post, name)
        await self._until(partial(self._is_sent, name, len(addresses)))
        elapsed_s = time.monotonic() - started
        await deferLater(self._cloud.environment.reactor, DELAY_S + _POLL_S)  # for the mail log
        cpu_s = self._cpu_s() - before_s
        self._sink.check(addresses, self._key_record)
        for user in users:
            if len((await cloud.mail.mailbox(user).page("inbox"))[0]) != 1:
                raise SystemExit(f"{user} has not got one copy")
        return cpu_s, elapsed_s

    def _post(self, name: str) -> None:
        to = f"{name}@{self._cloud.mail.delivery.domain}"
        head = f"From: Ann <ann@example.org>\r\nTo: {to}\r\nSubject: Rehearsal\r\n\r\n"
        port = self._machine.document.smtp[0].port
        with smtplib.SMTP("127.0.0.1", port, "client.example.org", _TIMEOUT_S) as client:
            client.sendmail("ann@example.org", to, head + _BODY)

    async def _is_sent(self, name: str, copies: int) -> bool:
        if len(self._sink.received) < copies:
            return False
        if await LIST_ROWS.open(self._cloud.table, name).has_any(POSTS):
            return False
        rows = map(self._cloud.mail.queue.row, range(SHARDS))
        return not any([await each.has_any(ITEMS) for each in rows])

    async def _until_idle(self) -> None:
        """Wait for the jobs that new users and groups cause."""

        async def is_idle() -> bool:
            before_s = self._cpu_s()
            await deferLater(self._cloud.environment.reactor, 1.0)
            return self._cpu_s() - before_s < 0.05

        await self._until(is_idle)

    async def _until(self, is_reached: Callable[[], Coroutine[Any, Any, bool]]) -> None:
        deadline = time.monotonic() + _TIMEOUT_S
        while not await is_reached():
            if time.monotonic() > deadline:
                raise SystemExit("the cloud does not finish its work")
            await deferLater(self._cloud.environment.reactor, _POLL_S)

    def _cpu_s(self) -> float:
        return sum(map(exact_cpu_s, processes(self._machine.document)))


def _measure(arguments: argparse.Namespace, revision: Revision) -> None:
    """Run a cloud, post to all lists and print the figures. That needs a reactor, and so a new process."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    sizes = [_WARM_UP_SUBSCRIBERS, *arguments.subscribers]
    lists = [(kind, count) for count in sizes for kind in arguments.kinds]
    zone = _zone([each for kind, count in lists for each in _addresses(kind, count)])
    sink, dns_port = _Sink(), free_ports(1)

    async def run(cloud: Cloud) -> None:
        [key] = await cloud.mail.dkim_keys(DnsClient(None), cloud.mail.delivery.domain).all()
        text = key.dns_record.encode()
        zone.append(_record(key.dns_name, dns.Record_TXT(text[:_TXT_BYTES], text[_TXT_BYTES:])))
        bench = _Bench(cloud, machine, sink, key.dns_record)
        with name_server(zone, dns_port):
            for kind, count in lists:
                cpu_s, elapsed_s = await bench.measure(kind, count)
                if count != _WARM_UP_SUBSCRIBERS:
                    cells = f"{cpu_s:.2f} | {1000 * cpu_s / count:.2f} | {elapsed_s:.1f}"
                    print(f"| {revision.name} | {kind} | {count:,} | {cells} |", flush=True)

    with ExitStack() as stack:
        directory = Path(stack.enter_context(temporary_directory()))
        port = stack.enter_context(_receiving(sink, directory, is_plain=arguments.plain))
        settings = [
            f"smtp.resolver=127.0.0.1:{dns_port}",
            f"smtp.relay_port={port}",
            'smtp.private_mx_networks=["127.0.0.1/32"]',
            *arguments.set,
        ]
        started = clouds.start(arguments.setup, directory, None, revision, settings)
        machine = stack.enter_context(started).machines[0]
        data = f"--data={machine.layout.root}"
        sys.exit(with_cloud(commands("job").parse_args(["job", "list", data]), run))


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.mailing_list",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--subscribers", type=int, nargs="+", default=[200, 2000], help="default: 200 2000")
    add("--kinds", choices=KINDS, nargs="+", default=KINDS, help="default: all")
    add("--plain", action="store_true", help="the receiving server offers no STARTTLS")
    add("--setup", choices=("single", "cluster"), default="single", help="see bench/clouds.py")
    add("--against", metavar="COMMIT", help="also measure the code of this commit")
    add("--set", action="append", default=[], help="setting for `penncloud up`, SECTION.KEY=VALUE")
    arguments = parser.parse_args()
    print(
        "| code | list | subscribers | CPU time, s | per subscriber, ms | elapsed, s |", flush=True
    )
    with clouds.revisions(arguments.against) as revisions:
        for revision in revisions:
            in_child(partial(_measure, arguments, revision))


if __name__ == "__main__":
    main()
