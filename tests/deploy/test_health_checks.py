from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.health_checks import (
    Finding,
    ServerReport,
    check_certificate,
    check_cluster,
    check_data,
    check_disk,
    check_jobs,
    check_public_certificate,
    check_servers,
    max_value,
    parse_metrics,
    server_version,
)
from penncloud.services.base.findings import worst_level
from penncloud.services.base.job_administration import DataStatus, JobInfo
from penncloud.services.base.times import utc_time
from penncloud.services.cluster.certificates import PublicCertificate, RenewalState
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

    def test_no_tablets(self) -> None:
        view = healthy()
        found = self.found(ClusterView(view.nodes, view.coordinators, []))
        self.assertEqual(found["tablets"].level, "bad")


class ServerTests(SynchronousTestCase):
    def found(self, *reports: ServerReport) -> dict[str, Finding]:
        return {finding.subject: finding for finding in check_servers(reports, "1.0")}

    def test_clocks(self) -> None:
        """The level depends on the largest difference, in either direction."""
        good = ServerReport("a", version="1.0", clock_offset_s=0.2)
        self.assertEqual(self.found(good)["clocks"].level, "ok")
        slow = ServerReport("b", version="1.0", clock_offset_s=-5)
        finding = self.found(good, slow)["clocks"]
        self.assertEqual(finding.level, "warn")
        self.assertIn("b", finding.text)
        wrong = ServerReport("c", version="1.0", clock_offset_s=3600)
        self.assertEqual(self.found(slow, wrong)["clocks"].level, "bad")

    def test_versions(self) -> None:
        old = ServerReport("old", version="0.9")
        self.assertIn("old: 0.9; this host: 1.0", self.found(old)["versions"].text)
        self.assertEqual(self.found(ServerReport("a", version="1.0"))["versions"].level, "ok")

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
        found = self.found(ServerReport("a", version="1.0", space_level=1))
        self.assertEqual(found["a"].level, "bad")
        self.assertIn("large writes are refused", found["a"].text)

    def test_descriptors(self) -> None:
        samples = parse_metrics(
            'process_open_fds 20.0\nprocess_open_fds{worker="1"} 900.0\nprocess_open_fds_x 5000.0\n'
        )
        open_files = max_value(samples, "process_open_fds")
        self.assertEqual(open_files, 900)
        found = self.found(ServerReport("a", version="1.0", open_files=open_files, max_files=1000))
        self.assertIn("900 of 1000", found["a"].text)

    def test_metrics(self) -> None:
        text = '# TYPE x gauge\nx 1.5\npenncloud_build_info{version="1.2"} 1.0\nodd\n'
        samples = parse_metrics(text)
        self.assertEqual(samples["x"], 1.5)
        self.assertEqual(server_version(samples), "1.2")
        self.assertEqual(server_version({}), "")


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
