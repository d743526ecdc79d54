"""The lists of administrators have the same items page by page as when they are read whole."""

import msgspec

from penncloud.services.base.jobs.queue import Job, JobKind, Lease
from penncloud.services.mail.queue.items import (
    MAX_DOMAINS,
    Item,
    Recipient,
    queue_position,
    shard_of,
)
from tests.harness.extra_feature import add_feature
from tests.services.files.case import FilesCase


class ListCase(FilesCase):
    def setUp(self):
        super().setUp()
        self.cloud, self.table = self.world.cloud, self.world.table

    def pages(self, following, position):
        found = []
        while page := self.run_now(following(position(found[-1]) if found else "", 2)):
            found += page
        return found


class JobListTests(ListCase):
    def test_pages_have_the_order_of_the_whole_list(self):
        kinds = [JobKind(name, "Tidies.") for name in ("tidy", "tidy-more")]
        add_feature(self.cloud, jobs=dict.fromkeys(kinds))
        states = [
            *(Job(requests=(5.0,)), Job(requests=(5.0,)), Job(again=3.0), Job(again=9.0)),
            *(Job(again=4.0, failures=1), Job(again=4.0, failures=2), Job(again=8.0, failures=1)),
            Job(again=1.0, lease=Lease("http-1", "run")),
        ]
        for kind in kinds:
            for number, job in enumerate(states):
                self.run_now(self.cloud.jobs.change(kind, "é/" * number, lambda _, job=job: job))
            # It has succeeded after a failure.
            self.run_now(self.cloud.jobs.change(kind, "é/" * 6, lambda _: Job(again=8.0)))
        admin = self.cloud.job_admin
        for limit in (1, 3, 16, 50):
            found, cursor = self.run_now(admin.page("", limit))
            while cursor:
                jobs, cursor = self.run_now(admin.page(cursor, limit))
                found += jobs
            self.assertEqual(found, self.run_now(admin.all()))
        counts = {"failing": 4, "running": 2, "waiting": 10}
        self.assertEqual(self.run_now(admin.counts()), (counts, set()))
        for cursor in ("x", "1", "2/é", "2/" + "0" * 5000):
            self.assertLessEqual(len(self.run_now(admin.page(cursor, 3))[0]), 3)


class AddressListTests(ListCase):
    def test_aliases_and_groups(self):
        self.run_now(self.cloud.accounts.create("ann", "a good password"))
        aliases, groups = self.cloud.mail.aliases, self.cloud.groups
        for address in ("a", "a@x.org", "a@y.org", "a.b", "*@x.org", "b"):
            self.run_now(aliases.put(address, ["ann"]))
        for name in ("g", "g.h", "g2", "h", "i"):
            self.run_now(groups.create(name))
        self.assertEqual(self.pages(aliases.following, str), self.run_now(aliases.all()))
        self.assertEqual(self.pages(groups.following, lambda g: g.name), self.run_now(groups.all()))
        self.assertEqual(self.run_now(groups.following("z" * 5000, 2)), [])


class QueueListTests(ListCase):
    def setUp(self):
        super().setUp()
        self.queue, self.list = self.cloud.mail.queue, self.cloud.mail.queue_list

    def item(self, key, created=0.0, domain="x.org"):
        return Item(key, "m", "ann", "a@b.org", [Recipient("b@x.org")], created, 0.0, domain)

    def check(self, *ids):
        found = self.pages(self.list.following, queue_position)
        self.assertEqual(tuple(each.id for each in found), ids)
        self.assertEqual(self.run_now(self.list.count()), (len(ids), False))

    def test_messages_are_listed_until_they_are_sent_or_deleted(self):
        items = [self.item(key, 9 - number) for number, key in enumerate("abcde")]
        versions = [self.run_now(self.queue.schedule(item)) for item in items]
        self.run_now(self.queue.schedule(self.item("submission", domain="")))
        self.check(*"edcba")
        self.run_now(self.queue.hold("b"))
        self.run_now(self.queue.delete("c"))
        claimed = self.run_now(self.queue.claim(items[0], versions[0]))
        self.run_now(self.queue.put_back(claimed, msgspec.structs.replace(items[0], attempts=1)))
        self.run_now(self.queue.finish(self.run_now(self.queue.claim(items[3], versions[3]))))
        self.check(*"eba")

    def test_a_message_to_most_domains_is_listed_when_servers_have_tried_them(self):
        claimed = self.run_now(self.queue.submit(self.item("s", domain="")))
        ids = [f"s.{number:03}" for number in range(MAX_DOMAINS + 1)]
        self.run_now(self.queue.finish(claimed, list(map(self.item, ids))))
        for item, version in self.run_now(self.queue.due(shard_of("s"), 200))[0]:
            self.run_now(self.queue.claim(item, version))
        self.check(*ids)
