"""What is measured. Each function takes one cloud, and yields the titles and values of rows."""

from __future__ import annotations

import asyncio
import secrets
import shutil
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from statistics import median
from typing import Final

from attrs import frozen

from bench.corpus import Corpus
from bench.day.clients import WrongAnswer
from bench.day.setups import call_with_cloud
from bench.grown.data import Account, Organisation, import_mail
from bench.grown.meter import MB, disk_mb, drop_from_page_cache, exact_cpu_s, measured
from bench.grown.requests import REQUESTS, Visit
from bench.grown.site import Machine, Site
from penncloud.services.cloud import Cloud
from penncloud.store.client.purge import purge_store

Rows = Iterator[tuple[str, object]]

_MESSAGES_PER_USER_AND_HOUR: Final = 50
_UPLOAD_PER_USER_AND_HOUR: Final = 5 * MB


@frozen(eq=False)
class Subject:
    """A cloud and what it contains."""

    site: Site
    organisation: Organisation
    corpus: Corpus

    def visit(self, account: Account, seed: int = 0, at: Machine | None = None) -> Visit:
        posts = self.organisation.posts
        return Visit(at or self.site.first, account, posts, self.corpus, seed)

    def check(self, accounts: Sequence[Account], at: Machine | None = None) -> None:
        """Send each request for some accounts."""

        async def visit_all() -> None:
            for account in accounts:
                with closing(self.visit(account, at=at)) as visit:
                    for request in REQUESTS.values():
                        await request(visit)

        asyncio.run(visit_all())

    def work_for_an_hour(self) -> None:
        """Make the changes of a very busy hour, without waiting between them."""
        users = self.organisation.accounts[:-1]

        async def visit_all() -> None:
            for account in users:
                with closing(self.visit(account)) as visit:
                    await visit.log_in()
                    await visit.deliver()
                    await visit.post()
                    await visit.upload(_UPLOAD_PER_USER_AND_HOUR)

        asyncio.run(visit_all())
        first = secrets.randbits(40)
        numbers = range(first, first + len(users) * _MESSAGES_PER_USER_AND_HOUR)
        import_mail(self.site, self.corpus, users[-1].name, numbers)
        self.site.first.finish_jobs()


def cold_requests(subjects: Sequence[Subject], rounds: int) -> dict[str, list[tuple[float, float]]]:
    """Return the median CPU time and wait of each request, in milliseconds for each cloud.

    Before each round, the clouds restart without their files in the page cache. Then the smallest account
    sends each request, so that imports and templates do not count. The clouds take turns.
    """
    samples = defaultdict(list)

    async def send(seed: int) -> None:
        visits = [each.visit(each.organisation.accounts[0], seed) for each in subjects]
        for title, request in REQUESTS.items():
            for subject, visit in zip(subjects, visits, strict=True):
                before_s, began = sum(map(exact_cpu_s, subject.site.pids())), time.monotonic()
                await request(visit)
                cpu_s = sum(map(exact_cpu_s, subject.site.pids())) - before_s
                samples[title, subject].append((1000 * cpu_s, 1000 * (time.monotonic() - began)))
        for visit in visits:
            visit.close()

    for seed in range(1, rounds + 1):
        for subject in subjects:
            subject.site.stop()
            drop_from_page_cache(subject.site.directory)
            subject.site.start()
            subject.site.wait_for_copies()
        for subject in subjects:
            # Each new browser gets the next frontend.
            subject.check(subject.organisation.accounts[-1:] * len(subject.site.machines))
        asyncio.run(send(seed))

    def medians(pairs: list[tuple[float, float]]) -> tuple[float, float]:
        return median(cpu for cpu, _ in pairs), median(wait for _, wait in pairs)

    return {title: [medians(samples[title, each]) for each in subjects] for title in REQUESTS}


def size(subject: Subject) -> Rows:
    accounts = subject.organisation.accounts
    yield "messages", f"{accounts[-1].messages.stop:,}"
    yield "files", f"{sum(each.files for each in accounts):,}"
    yield "chat messages", f"{subject.organisation.posts:,}"
    yield "tablets", len(subject.site.wait_for_copies()["tablets"])
    yield "disk of a machine", f"{disk_mb(subject.site.first.layout.root):,.0f} MB"


def everybody(subject: Subject) -> Rows:
    with measured(subject.site.pids) as cost:
        subject.check(subject.organisation.accounts)
        subject.site.first.finish_jobs()
    yield "everybody sends each request, with the jobs that follow", cost


def idle(subject: Subject, seconds: float) -> Rows:
    with measured(subject.site.pids) as cost:
        time.sleep(seconds)
    yield "idle", cost


def restart(subject: Subject) -> Rows:
    for machine in subject.site.machines:
        machine.lose_power()
    drop_from_page_cache(subject.site.directory)
    with measured(subject.site.pids) as cost:
        subject.site.start()
    yield "start after a crash", cost
    subject.site.wait_for_copies()


def absence(subject: Subject, seconds: float) -> Rows:
    site = subject.site

    async def deliver_to_all() -> None:
        for account in subject.organisation.accounts:
            with closing(subject.visit(account)) as visit:
                await visit.deliver()

    site.machines[-1].lose_power()
    back_at = time.monotonic() + seconds
    with measured(site.pids) as cost:
        asyncio.run(deliver_to_all())
    yield "a machine fails, until everybody has got a mail", cost
    subject.work_for_an_hour()
    time.sleep(max(0.0, back_at - time.monotonic()))
    with measured(site.pids) as cost:
        site.start()
        site.wait_for_copies()
    yield "it returns after the work of an hour", cost
    subject.check(subject.organisation.accounts[:1], site.machines[-1])


def replacement(subject: Subject) -> Rows:
    site, lost = subject.site, subject.site.machines[-1]
    lost.lose_power()
    subject.check(subject.organisation.accounts[:1])
    site.first.run("node", "remove", lost.layout.root.name)
    with measured(site.pids) as cost:
        site.add_machine()
        site.machines.remove(lost)
        site.wait_for_copies()
    shutil.rmtree(lost.layout.root)
    yield "a new machine gets its copy", cost
    subject.check(subject.organisation.accounts[:1], site.machines[-1])


def backup(subject: Subject) -> Rows:
    site, target = subject.site, subject.site.directory / "backups"
    shutil.rmtree(target, ignore_errors=True)
    with measured(site.pids) as cost:
        site.first.run("backup", str(target))
    yield "full backup", cost
    subject.work_for_an_hour()
    with measured(site.pids) as cost:
        site.first.run("backup", str(target))
    yield "incremental backup after the work of an hour", cost


def restore(subject: Subject) -> Rows:
    site, machine = subject.site, Machine(subject.site.directory / "restored")

    def pids() -> list[int]:
        pid = machine.document.agent.pid if machine.layout.cluster_file.exists() else None
        return [pid] if pid else []

    shutil.rmtree(machine.layout.root, ignore_errors=True)
    try:
        with measured(pids) as cost:
            machine.start_with("restore", str(site.directory / "backups"), *site.options)
        with measured(pids) as jobs:
            # The first visit requests the jobs, and its searches may find nothing yet.
            with suppress(WrongAnswer):
                subject.check(subject.organisation.accounts[:1], machine)
            machine.finish_jobs()
        subject.check(subject.organisation.accounts[:1], machine)
    finally:
        machine.lose_power()
    yield "restore to a new machine", cost
    yield "the jobs after that, until the largest account has its indexes", jobs


def deletion(subject: Subject) -> Rows:
    accounts = subject.organisation.accounts
    for title, account in (("the smallest", accounts[-1]), ("an ordinary", accounts[1])):
        with measured(subject.site.pids) as cost:
            subject.site.first.run("user", "delete", account.name, "--yes", "--erase-now")
        yield f"deleting {title} account", cost
    with measured(subject.site.pids) as cost:
        subject.site.first.finish_jobs()
    yield "the jobs after that, which index their channels again", cost
    subject.check(accounts[:1])


def purge(subject: Subject) -> Rows:
    """Measure the merges that storage servers make some hours after deletions, and the next backup."""
    site = subject.site
    with measured(site.pids) as cost:
        call_with_cloud(site.first, _purge_store)
    yield "removing deleted data from the disk", cost
    with measured(site.pids) as cost:
        site.first.run("backup", str(site.directory / "backups"))
    yield "incremental backup after that", cost


async def _purge_store(cloud: Cloud) -> int:
    if left := await purge_store(cloud.environment, cloud.cluster):
        raise RuntimeError(f"not purged: {left}")
    return 0
