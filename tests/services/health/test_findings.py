from __future__ import annotations

from msgspec.structs import replace
from twisted.internet import reactor
from twisted.internet.protocol import Factory, Protocol
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.platform.config import Smtp
from penncloud.services.base.findings import Finding, worst_level
from penncloud.services.base.jobs.administration import DataStatus, JobInfo
from penncloud.services.cluster.certificates import PublicCertificate, RenewalState
from penncloud.services.cluster.history import DiskUse
from penncloud.services.formats.times import utc_time
from penncloud.services.health.cluster_findings import check_cluster, check_survival
from penncloud.services.health.data_findings import check_data, check_jobs, check_public_certificate
from penncloud.services.health.mail_findings import check_queue, check_spam_filter
from penncloud.services.health.reports import ServerReport, parse_metrics
from penncloud.services.health.server_findings import (
    check_certificate,
    check_certificates,
    check_servers,
)
from penncloud.services.health.space_findings import check_disk, check_disks
from penncloud.services.mail.queue.items import Item, Recipient
from penncloud.store.client.directory import (
    ClusterView,
    CoordinatorInfo,
    NodeInfo,
    NodeState,
    TabletInfo,
)

DAY_S = 86400.0


def node(role: str, number: int, state: NodeState = "live") -> NodeInfo:
    return NodeInfo(role, f"{role}-{number}", "10.0.0.1", 8600 + number, number, state)


def coordinator(number: int, leads: bool = False) -> CoordinatorInfo:
    role = "leader" if leads else "follower"
    return CoordinatorInfo(f"coordinator-{number}", "10.0.0.1", 8600 + number, 1, role, 3)  # type: ignore[arg-type]


def tablet(number: int, state: str = "ok", members: int = 3, lag: int = 0) -> TabletInfo:
    ids = [f"storage-{n}" for n in range(1, members + 1)]
    return TabletInfo(number, 0, 1, 1, ids[0], ids, {ids[-1]: lag}, state)  # type: ignore[arg-type]


def healthy() -> ClusterView:
    nodes = [node(role, n) for role in ("coordinator", "storage") for n in (1, 2, 3)]
    return ClusterView(nodes, [coordinator(n, n == 1) for n in (1, 2, 3)], [tablet(1), tablet(2)])


def report(server, version="1.0", **samples):
    return ServerReport(
        server, samples={f'penncloud_build_info{{version="{version}"}}': 1, **samples}
    )


def on_machines(view, *numbers, dead=0):
    """Return the view with its servers 1, 2 and 3 on these machines."""
    nodes = [replace(each, machine=f"machine-{numbers[each.pid - 1]}") for each in view.nodes]
    nodes = [replace(x, state="dead") if x.machine == f"machine-{dead}" else x for x in nodes]
    return replace(view, nodes=nodes)


class MachineTests(SynchronousTestCase):
    def test_each_way_of_not_surviving_is_a_warning_of_its_own(self):
        """So accepting one machine does not hide that one of three hosts is down."""
        hosts = on_machines(healthy(), 1, 2, 3, dead=3)
        nodes = [replace(each, machine="", host=each.machine) for each in hosts.nodes]
        views = [
            on_machines(healthy(), 1, 2, 3),
            on_machines(healthy(), 1, 1, 1),
            replace(hosts, nodes=nodes),
        ]
        self.assertEqual(
            [(each.level, each.id) for view in views for each in check_survival(view)],
            [("ok", "machines"), ("warn", "machines:1-of-1"), ("warn", "machines:2-of-3")],
        )

    def problems(self, *tablets):
        view = replace(on_machines(healthy(), 1, 2, 3, dead=3), tablets=list(tablets))
        return [x for x in (*check_cluster(view, 3), *check_survival(view)) if x.level != "ok"]

    def test_a_machine_that_is_down_is_one_problem(self):
        [found] = self.problems(tablet(1, "degraded", members=2))
        self.assertEqual((found.level, found.subject), ("bad", "machine-3"))
        self.assertIn("coordinator-3, storage-3", found.text)
        self.assertIn("does not survive the loss of machine-1 or machine-2", found.text)
        self.assertIn("`penncloud up`", found.advice)

    def test_a_lost_machine_does_not_hide_that_data_is_unavailable(self):
        found = self.problems(tablet(1, "unavailable"), tablet(2, "damaged"))
        self.assertEqual(
            [each.id for each in found],
            ["machine-3:down", "tablets:unavailable", "tablets:damaged"],
        )

    def test_the_only_replica_is_damaged(self):
        only = tablet(1, "unavailable", members=1)
        view = replace(healthy(), tablets=[replace(only, damaged=only.members)])
        [found] = [each for each in check_cluster(view, 1) if each.level == "bad"]
        self.assertIn("`penncloud recover`", found.advice)

    def test_two_machines_are_told_to_add_one(self):
        view = on_machines(healthy(), 1, 2, 2)
        view = replace(view, coordinators=view.coordinators[:2], tablets=[tablet(1, members=2)])
        found = {x.subject: x for x in check_cluster(view, 3)}
        self.assertEqual(found["coordinators"].text, "2 are too few to go on if one fails")
        self.assertEqual(found["copies"].text, "1 tablet has fewer than 3 replicas: 1")
        for subject in ("coordinators", "copies"):
            self.assertIn("`penncloud node invite`", found[subject].advice)

    def disk(self, free_gb_at, hours=168):
        """Return the finding about a disk of 1,000 GB with this history."""
        past = [DiskUse(h * 3600, free_gb_at(h) * 1e9, 1e12) for h in range(0, hours + 1, 3)]
        reports = [
            report(
                name,
                penncloud_storage_disk_free_bytes=free,
                penncloud_storage_disk_capacity_bytes=1e12,
            )
            for name, free in (("roomy", 9e11), ("filling", past[-1].free_bytes))
        ]
        return check_disks("disk", reports, {"filling": past}, None)

    def test_the_disk_that_fills_first_gets_a_forecast(self):
        for per_day, level, text in (
            (0.5, "ok", "enough for more than a year"),
            (5, "ok", "full in about 80 days"),
            (20, "warn", "400.0 GB of 1000.0 GB free, full in about 20 days"),
            (250, "bad", "full within two days"),
        ):
            finding = self.disk(lambda hour, rate=per_day: 400 + (168 - hour) * rate / 24)
            self.assertEqual(finding.level, level)
            self.assertIn(text, finding.text)

    def test_no_forecast_from_one_import_a_daily_rhythm_or_a_few_hours(self):
        for finding in (
            self.disk(lambda hour: 800 if hour < 100 else 300),
            self.disk(lambda hour: 500 - hour % 24 * 10, hours=165),
            self.disk(lambda hour: 800 - hour * 20, hours=21),
        ):
            self.assertEqual(finding.level, "ok")
            self.assertNotIn("rate", finding.text)

    def test_the_certificate_that_expires_first_is_named(self):
        def ending(server, kind, days):
            return report(
                server, **{f'penncloud_certificate_expiry_seconds{{kind="{kind}"}}': days * DAY_S}
            )

        reports = [ending("http-1", "server", 300), ending("lb-1", "public", 10)]
        finding = check_certificates("certificates", reports, 0)
        self.assertEqual(
            (finding.level, finding.text),
            ("warn", "the public certificate of lb-1 expires in 10 days"),
        )
        self.assertIn("tls_cert", finding.advice)
        self.assertIsNone(check_certificates("certificates", [report("old")], 0))


class MailTests(TestCase):
    def test_queue(self):
        """Mail that is delayed for a short time, or on hold, is no problem."""
        now = 100_000
        recipients = [Recipient("b@x.example", "4.4.1", "Timeout")]
        item = Item("1", "1", "ada", "ada@a", recipients, now - 600, now + 60, "x.example")
        old = replace(item, created=now - 6 * 3600)
        for items, level, text in (
            ([], "ok", "empty"),
            ([replace(old, is_held=True), item], "ok", "2 messages waiting"),
            (
                [old, item],
                "warn",
                "1 message not delivered for up to 6 hours, such as to x.example: Timeout",
            ),
            ([replace(item, due=now - 1000)], "warn", "no mail server has taken 1 message"),
        ):
            finding = check_queue(items, now, has_more=False)
            self.assertEqual((finding.level, finding.text), (level, text))

    def test_mail_on_hold_does_not_hide_the_rest_silently(self):
        held = Item("1", "1", "ada", "ada@a", [], 0, 0, "x.example", is_held=True)
        levels = [check_queue([held], 100_000, has_more=each).level for each in (False, True)]
        self.assertEqual(levels, ["ok", "warn"])

    async def test_filter_that_is_down_is_reported(self):
        port = reactor.listenTCP(0, Factory.forProtocol(Protocol), interface="127.0.0.1")
        smtp = Smtp(rspamd=f"http://127.0.0.1:{port.getHost().port}/")
        self.assertEqual([each.level for each in await check_spam_filter(reactor, smtp)], ["ok"])
        await port.stopListening()
        [finding] = await check_spam_filter(reactor, smtp)
        self.assertEqual(finding.level, "bad")
        self.assertIn("mail is deferred", finding.text)
        self.assertEqual(await check_spam_filter(reactor, Smtp()), [])


class ClusterTests(SynchronousTestCase):
    def found(self, view: ClusterView) -> dict[str, Finding]:
        return {finding.subject: finding for finding in check_cluster(view, 3)}

    def test_healthy(self) -> None:
        """Findings without a problem have no advice."""
        found = check_cluster(healthy(), 3)
        self.assertEqual(worst_level(found), "ok")
        self.assertEqual([finding.advice for finding in found], [""] * len(found))

    def test_no_leader(self) -> None:
        view = healthy()
        view = ClusterView(view.nodes, [coordinator(n) for n in (1, 2, 3)], view.tablets)
        finding = self.found(view)["coordinators"]
        self.assertEqual(finding.level, "bad")
        self.assertIn("2 of 3", finding.advice)

    def test_one_coordinator_down(self) -> None:
        """If one of three coordinators is down, another failure stops the cluster."""
        view = healthy()
        nodes = [node("coordinator", 3, "dead"), *view.nodes[:2], *view.nodes[3:]]
        finding = self.found(ClusterView(nodes, view.coordinators, view.tablets))["coordinators"]
        self.assertEqual(finding.level, "bad")
        self.assertIn("penncloud node start coordinator-3", finding.advice)

    def test_dead_server(self) -> None:
        """A dead server is a serious problem if it has data, or if no other server does its work."""
        view = healthy()
        dead = [node("http", 1, "dead"), node("smtp", 1, "dead"), node("storage", 9, "dead")]
        nodes = [*view.nodes, node("http", 2), *dead]
        found = self.found(ClusterView(nodes, view.coordinators, view.tablets))
        levels = [found[server.id].level for server in dead]
        self.assertEqual(levels, ["warn", "bad", "bad"])

    def test_a_server_that_was_stopped_on_purpose_is_critical_only_by_its_consequences(
        self,
    ) -> None:
        stopped = {"storage-3", "coordinator-3", "smtp-1", "http-1"}
        nodes = [*healthy().nodes, node("smtp", 1), node("http", 1)]
        nodes = [replace(each, state="dead") if each.id in stopped else each for each in nodes]
        for state, critical in (("degraded", []), ("unavailable", ["tablets:unavailable"])):
            view = replace(healthy(), nodes=nodes, tablets=[tablet(1, state)])
            found = check_cluster(view, 3, stopped)
            self.assertEqual([x.id for x in found if x.level == "bad"], ["http-1:down", *critical])
        self.assertIn("stopped by an administrator", found[0].text)

    def test_nothing_runs(self) -> None:
        found = self.found(ClusterView([node("http", 1, "dead")], [], []))
        self.assertEqual(found["servers"].level, "bad")
        self.assertIn("penncloud up", found["servers"].advice)

    def test_drained(self) -> None:
        """A drained server is not a problem."""
        view = healthy()
        nodes = [*view.nodes, node("storage", 4, "drained")]
        self.assertEqual(
            worst_level(check_cluster(ClusterView(nodes, view.coordinators, view.tablets), 3)), "ok"
        )

    def test_tablets(self) -> None:
        """Missing copies are a warning. Unavailable or damaged data is bad."""
        for state, level in (("unavailable", "bad"), ("damaged", "bad"), ("degraded", "warn")):
            view = healthy()
            view = ClusterView(view.nodes, view.coordinators, [tablet(1), tablet(7, state)])
            finding = self.found(view)["tablets"]
            self.assertEqual((finding.level, finding.text), (level, f"1 {state}: 7"))
            self.assertTrue(finding.advice)

    def test_single_process(self) -> None:
        """A cloud in one process needs no second coordinator and no further copies."""
        nodes = [node("coordinator", 1), node("storage", 1)]
        view = ClusterView(nodes, [coordinator(1, True)], [tablet(1, members=1)])
        self.assertEqual(worst_level(check_cluster(view, 3)), "ok")

    def test_few_copies_and_lag(self) -> None:
        view = healthy()
        tablets = [tablet(1, members=2), tablet(2, lag=50_000)]
        found = self.found(ClusterView(view.nodes, view.coordinators, tablets))
        self.assertIn("fewer than 3", found["copies"].text)
        self.assertEqual(found["lag"].level, "warn")

    def test_a_replica_that_is_being_copied_does_not_lag(self) -> None:
        view = healthy()
        tablets = [replace(tablet(1, lag=50_000), learners=["storage-3"])]
        self.assertNotIn("lag", self.found(ClusterView(view.nodes, view.coordinators, tablets)))

    def test_replicas_that_are_being_copied_need_only_patience(self) -> None:
        view = healthy()
        copied = replace(tablet(1, "degraded", members=2), learners=["storage-3"])
        tablets = [copied, tablet(2, "degraded", members=2)]
        found = self.found(ClusterView(view.nodes, view.coordinators, tablets))
        self.assertEqual([found[x].advice[:5] for x in ("tablets", "copies")], ["wait,"] * 2)
        nodes = [*view.nodes, node("storage", 4, "dead")]
        found = self.found(ClusterView(nodes, view.coordinators, tablets))
        self.assertIn("start the missing", found["tablets"].advice)

    def test_no_tablets(self) -> None:
        view = healthy()
        found = self.found(ClusterView(view.nodes, view.coordinators, []))
        self.assertEqual(found["tablets"].level, "bad")


class ServerTests(SynchronousTestCase):
    def found(self, *reports: ServerReport) -> dict[str, Finding]:
        return {finding.subject: finding for finding in check_servers(reports, "1.0")}

    def test_missing_libreoffice_is_named_without_a_warning(self) -> None:
        metric = "penncloud_http_missing_office_components"
        complete = replace(report("a"), samples={metric: 0})
        self.assertNotIn("office files", self.found(complete))
        finding = self.found(complete, replace(report("b"), samples={metric: 1}))["office files"]
        self.assertEqual(finding.level, "ok")
        self.assertRegex(finding.text, r"on b\. .*apt install .*libreoffice-calc-nogui")

    def test_clocks(self) -> None:
        """The level depends on the largest difference, in either direction."""
        good = replace(report("a"), clock_offset_s=0.2)
        self.assertEqual(self.found(good)["clocks"].level, "ok")
        slow = replace(report("b"), clock_offset_s=-5)
        finding = self.found(good, slow)["clocks"]
        self.assertEqual(finding.level, "warn")
        self.assertIn("b", finding.text)
        wrong = replace(report("c"), clock_offset_s=3600)
        self.assertEqual(self.found(slow, wrong)["clocks"].level, "bad")

    def test_versions(self) -> None:
        old = report("old", "0.9")
        self.assertIn("old: 0.9; this host: 1.0", self.found(old)["versions"].text)
        self.assertEqual(self.found(report("a"))["versions"].level, "ok")

    def test_unreachable(self) -> None:
        """An unreachable server is "bad". If a server is not ready, the finding says why."""
        found = self.found(
            ServerReport("a", "http://x: refused"), ServerReport("b", not_ready="no leader")
        )
        self.assertEqual(found["a"].level, "bad")
        self.assertIn("no leader", found["b"].text)
        self.assertEqual(self.found()["metrics"].level, "warn")

    def test_low_disk_space(self) -> None:
        """A storage server that refuses writes is bad, and the finding says which writes."""
        found = self.found(report("a", penncloud_storage_space_level=1))
        self.assertEqual(found["a"].level, "bad")
        self.assertIn("large writes are refused", found["a"].text)

    def test_a_disk_is_named_although_replicas_have_repaired_its_damage(self) -> None:
        reports = [
            report("storage-1", penncloud_lsm_repaired_values_total=0),
            report("storage-2", penncloud_lsm_repaired_values_total=5),
        ]
        [found] = [each for each in check_servers(reports, "1.0") if each.level != "ok"]
        self.assertEqual((found.level, found.subject), ("warn", "storage-2"))
        self.assertIn("5 damaged", found.text)

    def test_descriptors(self) -> None:
        samples = parse_metrics(
            'process_open_fds 20.0\nprocess_open_fds{worker="1"} 900.0\nprocess_open_fds_x 5000.0\n'
        )
        found = self.found(report("a", process_max_fds=1000, **samples))
        self.assertIn("900 of 1000", found["a"].text)

    def test_metrics(self) -> None:
        text = '# TYPE x gauge\nx 1.5\npenncloud_build_info{version="1.2"} 1.0\nodd\n'
        samples = parse_metrics(text)
        self.assertEqual(samples["x"], 1.5)
        self.assertEqual(ServerReport("a", samples=samples).version, "1.2")
        self.assertEqual(ServerReport("a").version, "")


class JobTests(SynchronousTestCase):
    def test_repeated_failures_and_jobs_that_nobody_runs_are_reported(self) -> None:
        for due, failures, server, level, text in (
            (10_000, 1, "", "ok", "1 waiting"),
            (10_000, 3, "", "warn", "1 failing, such as tidy ann: no primary"),
            (5000, 0, "", "warn", "1 overdue"),
            (5000, 0, "http-1", "ok", "1 waiting or running"),
        ):
            job = JobInfo(
                "tidy", "ann", "", "waiting", utc_time(due), failures, "no primary", server
            )
            (finding,) = check_jobs([job], 10_000)
            self.assertEqual(finding.level, level)
            self.assertIn(text, finding.text)

    def test_a_migration_that_waits_for_servers_is_reported(self) -> None:
        self.assertEqual(check_data(DataStatus(0, 4, ["Converts."], [])).level, "ok")
        finding = check_data(DataStatus(0, 4, ["Converts."], ["imap-1"]))
        self.assertEqual(finding.level, "warn")
        self.assertIn("imap-1", finding.text)


class HostTests(SynchronousTestCase):
    def test_disk(self) -> None:
        """A slow or nearly full disk is a warning. A full disk is bad."""
        levels = [
            check_disk("/d", free, 100, sync_s).level
            for free, sync_s in ((50, 0.001), (50, 0.2), (10, 0.001), (3, 0.001))
        ]
        self.assertEqual(levels, ["ok", "warn", "warn", "bad"])

    def test_certificate(self) -> None:
        levels = [check_certificate("/c", days * DAY_S).level for days in (90, 10, 1, -5)]
        self.assertEqual(levels, ["ok", "warn", "bad", "bad"])
        self.assertIn("expired 5.0 days ago", check_certificate("/c", -5 * DAY_S).text)

    def test_public_certificate(self) -> None:
        """A failed renewal is a problem only shortly before the certificate expires."""
        certificate = PublicCertificate("", ["cloud.example.org"], 0.0, 90 * DAY_S, "", "")
        failed = RenewalState(error="cloud.example.org: connection refused")
        for present, renewal, now, level, text in (
            (certificate, RenewalState(), 30 * DAY_S, "ok", "valid for 60 days"),
            (certificate, failed, 61 * DAY_S, "warn", "not renewed: cloud.example.org: connection"),
            (certificate, failed, 80 * DAY_S, "bad", "valid for 10 days; not renewed"),
            (certificate, RenewalState(), 91 * DAY_S, "bad", "expired 1.0 days ago"),
            (None, None, 0.0, "warn", "none yet"),
            (None, failed, 0.0, "bad", "connection refused"),
        ):
            finding = check_public_certificate(present, renewal, now)
            self.assertEqual(finding.level, level)
            self.assertIn(text, finding.text)
