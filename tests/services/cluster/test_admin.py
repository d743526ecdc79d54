from __future__ import annotations

import random
from collections.abc import Coroutine
from typing import Any, TypeVar

from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.cluster.admin import (
    Administration,
    NotApplicable,
    StoppedServers,
    describe_effect,
    list_servers,
)
from penncloud.store.client.directory import (
    ClusterView,
    CoordinatorInfo,
    NodeInfo,
    NodeState,
    NoSuchNode,
    TabletInfo,
    Worker,
)
from penncloud.store.table import Unavailable
from tests.harness.memory_directory import MemoryDirectory
from tests.harness.memory_table import MemoryTable
from tests.services.fake_server_control import FakeServerControl

_T = TypeVar("_T")


def node(node_id: str, state: NodeState = "live", **more: Any) -> NodeInfo:
    """Return a server whose role is the first part of its id."""
    return NodeInfo(
        node_id.split("-", maxsplit=1)[0], node_id, "127.0.0.1", 9000, 77, state, **more
    )


def tablet(number: int, *members: str) -> TabletInfo:
    """Return tablet `number` of 16 tablets of the same size."""
    size = 2**28
    lo = size * number
    return TabletInfo(number, lo, lo + size, 1, members[0], list(members), {}, "ok")


def environment_of(clock: Clock) -> Environment:
    def no_threads(*args: Any, **kwargs: Any) -> Any:
        raise AssertionError("nothing here blocks")

    chance = random.Random(2)
    return Environment(clock, lambda: 1.7e9 + clock.seconds(), chance, chance.randbytes, no_threads)


class UnreliableDirectory(MemoryDirectory):
    """A directory whose coordinators can stop answering, by an error or without one."""

    raises = False
    hangs = False

    async def view(self) -> ClusterView:
        if self.hangs:
            await Deferred()
        if self.raises:
            raise Unavailable("no coordinator answers")
        return await super().view()


class DescribeEffectTests(SynchronousTestCase):
    def view(self, *nodes: NodeInfo, tablets: list[TabletInfo] | None = None) -> ClusterView:
        return ClusterView(list(nodes), [], tablets or [])

    def test_stopping_the_only_replica_lists_the_unavailable_tablets(self) -> None:
        tablets = [tablet(0, "storage-1"), tablet(1, "storage-2"), tablet(3, "storage-1")]
        view = self.view(node("storage-1"), node("storage-2"), tablets=tablets)
        effect = describe_effect(view, "storage-1", "stop", "http-1")
        self.assertTrue(effect.destructive)
        self.assertIn("2 tablets become unavailable", effect.lines[0])
        self.assertIn("tablet 3 (row hashes 30000000\N{EN DASH}3fffffff)", effect.lines[0])
        self.assertNotIn("tablet 1", effect.lines[0])

    def test_tablet_with_another_live_replica_stays_available(self) -> None:
        tablets = [tablet(0, "storage-1", "storage-2"), tablet(1, "storage-1", "storage-3")]
        view = self.view(
            node("storage-1"), node("storage-2"), node("storage-3", "dead"), tablets=tablets
        )
        lines = describe_effect(view, "storage-1", "stop", "http-1").lines
        self.assertIn("1 tablet becomes unavailable: tablet 1", lines[0])
        self.assertIn("1 tablet loses one replica: tablet 0", lines[1])

    def test_frontends_of_its_host_take_over_from_the_mail_server(self) -> None:
        mail = "stands by for mail"
        view = self.view(
            node("smtp-1"),
            node("http-1", mail=mail),
            node("http-2"),
            node("http-3", "dead", mail=mail),
            NodeInfo("http", "http-4", "127.0.0.2", 9000, 77, "live", mail=mail),
        )
        lines = describe_effect(view, "smtp-1", "stop", "http-1").lines
        self.assertEqual(lines[0], "Its work is taken over by http-1.")

    def test_stopping_the_frontend_of_this_page(self) -> None:
        view = self.view(node("http-1"), node("http-2"))
        text = " ".join(describe_effect(view, "http-1", "stop", "http-1").lines)
        self.assertIn("http-2", text)
        self.assertIn("This page is served by it", text)

    def test_disabling_is_destructive_for_the_last_frontend_only(self) -> None:
        """Dead and disabled frontends do not count."""
        both = self.view(node("http-1"), node("http-2"))
        self.assertFalse(describe_effect(both, "http-1", "disable", "").destructive)
        for other in (node("http-2", "dead"), node("http-2", enabled=False)):
            effect = describe_effect(self.view(node("http-1"), other), "http-1", "disable", "")
            self.assertTrue(effect.destructive)
            self.assertIn("new users cannot log in", effect.warning)
            self.assertIn("penncloud lb enable http-1", effect.warning)

    def test_the_fewest_remaining_replicas_are_counted(self) -> None:
        nodes = [node(f"storage-{number}") for number in (1, 2, 3)]
        tablets = [tablet(0, "storage-1", "storage-2", "storage-3")]
        effect = describe_effect(self.view(*nodes, tablets=tablets), "storage-1", "stop", "")
        self.assertEqual(effect.lines[0], "At least 2 replicas of each of its tablets remain.")
        tablets.append(tablet(1, "storage-1", "storage-2", "storage-4"))
        view = self.view(*nodes, node("storage-4", "dead"), tablets=tablets)
        effect = describe_effect(view, "storage-1", "stop", "")
        self.assertEqual(effect.lines[0], "At least 1 replica of each of its tablets remains.")

    def test_a_majority_of_the_coordinators_remains_or_not(self) -> None:
        voters = [f"coordinator-{number}" for number in (1, 2, 3)]
        for state, text in (
            ("live", "2 of 3 coordinators remain, which is a majority."),
            ("dead", "1 of 3 coordinators remains, which is not a majority."),
        ):
            nodes = [node(voters[0]), node(voters[1]), node(voters[2], state)]
            view = ClusterView(nodes, [], [], voters=voters)
            self.assertEqual(describe_effect(view, voters[0], "stop", "").lines[0], text)

    def test_every_role_has_a_description(self) -> None:
        for role in ("lb", "http", "smtp", "coordinator", "storage"):
            for view in (
                self.view(node(f"{role}-1")),
                self.view(node(f"{role}-1"), node(f"{role}-2")),
            ):
                for action in ("stop", "restart"):
                    effect = describe_effect(view, f"{role}-1", action, "")
                    self.assertGreaterEqual(len(effect.lines), 2)
                    self.assertTrue(effect.destructive)

    def test_impossible_actions_are_refused(self) -> None:
        view = self.view(
            node("http-1", enabled=False),
            node("storage-1"),
            node("smtp-1", "dead"),
            node("agent-1"),
        )
        for node_id, action in (
            ("http-1", "disable"),
            ("http-1", "start"),
            ("storage-1", "disable"),
            ("smtp-1", "stop"),
            ("agent-1", "stop"),
            ("agent-1", "start"),
        ):
            with self.assertRaises(NotApplicable):
                describe_effect(view, node_id, action, "")  # type: ignore[arg-type]
        with self.assertRaises(NoSuchNode):
            describe_effect(view, "storage-9", "stop", "")

    def test_all_servers_can_be_started_in_a_stale_view(self) -> None:
        view = self.view(node("coordinator-1"), node("http-1"), node("agent-1"))
        shown = {server.id: server for server in list_servers(view, stale=True)}
        self.assertEqual(shown["coordinator-1"].state, "suspected")
        self.assertEqual(shown["http-1"].state, "live")
        for node_id in ("coordinator-1", "http-1"):
            self.assertFalse(describe_effect(view, node_id, "start", "", stale=True).destructive)
        with self.assertRaisesRegex(NotApplicable, "No coordinator is responding"):
            describe_effect(view, "http-1", "disable", "", stale=True)
        self.assertEqual(shown["agent-1"].actions, ())

    def test_servers_are_sorted_and_include_coordinators(self) -> None:
        coordinator = CoordinatorInfo("coordinator-1", "::1", 8600, 5, "leader", 3)
        view = ClusterView(
            [node("storage-10"), node("storage-9"), node("http-1")], [coordinator], []
        )
        servers = list_servers(view)
        self.assertEqual(
            [server.id for server in servers],
            ["http-1", "coordinator-1", "storage-9", "storage-10"],
        )
        self.assertEqual(servers[1].address, "[::1]:8600")

    def test_restarting_a_frontend_with_workers_is_not_destructive(self) -> None:
        workers = [Worker(1, 5, "serving"), Worker(2, 6, "serving"), Worker(2, 4, "retiring")]
        view = ClusterView([node("http-1", workers=workers), node("http-2")], [], [])
        found = describe_effect(view, "http-1", "restart", "http-2")
        self.assertFalse(found.destructive)
        self.assertIn("2 workers are replaced one by one", found.lines[0])
        self.assertTrue(describe_effect(view, "http-1", "stop", "http-2").destructive)
        self.assertTrue(describe_effect(view, "http-2", "restart", "http-1").destructive)


class AdministrationTests(SynchronousTestCase):
    def setUp(self) -> None:
        self.clock = Clock()
        self.table = MemoryTable()
        self.directory = UnreliableDirectory()
        self.directory.set(node("http-1"), node("http-2"), node("storage-1"))
        self.control = FakeServerControl()
        environment = environment_of(self.clock)
        self.audit = AuditLog(self.table, environment)
        self.admin = Administration(
            environment,
            self.directory,
            self.control,
            self.audit,
            StoppedServers(self.table),
            "http-1",
        )

    def result(self, work: Coroutine[Any, Any, _T]) -> _T:
        return self.successResultOf(Deferred.fromCoroutine(work))

    def test_last_view_is_stale_while_the_coordinators_do_not_answer(self) -> None:
        self.assertFalse(self.result(self.admin.overview()).stale)
        self.directory.raises = True
        self.clock.advance(12.0)
        overview = self.result(self.admin.overview())
        self.assertTrue(overview.stale)
        self.assertEqual(overview.age_s, 12.0)
        self.assertEqual(len(overview.servers), 3)
        self.directory.raises = False
        self.clock.advance(2.0)
        overview = self.result(self.admin.overview())
        self.assertEqual((overview.stale, overview.age_s), (False, 0.0))

    def test_overview_does_not_wait_long_for_coordinators(self) -> None:
        self.result(self.admin.overview())
        self.directory.hangs = True
        looking = Deferred.fromCoroutine(self.admin.overview())
        self.assertNoResult(looking)
        self.clock.advance(2.0)
        self.assertTrue(self.successResultOf(looking).stale)
        self.assertTrue(self.result(self.admin.overview()).stale)

    def test_first_overview_needs_the_coordinators(self) -> None:
        self.directory.raises = True
        work = Deferred.fromCoroutine(self.admin.overview())
        self.failureResultOf(work, Unavailable)

    def test_actions_call_the_agents_and_the_directory(self) -> None:
        self.result(self.admin.execute("admin", "storage-1", "stop"))
        self.result(self.admin.execute("admin", "http-2", "restart"))
        self.assertEqual(self.control.calls, [("stop", "storage-1"), ("restart", "http-2")])
        self.result(self.admin.execute("admin", "http-2", "disable"))
        enabled = {server.id: server.enabled for server in self.directory.current.nodes}
        self.assertEqual(enabled, {"http-1": True, "http-2": False, "storage-1": True})

    def test_audit_log_pages_contain_all_actions_newest_first(self) -> None:
        for action in ("disable", "enable", "disable"):
            self.clock.advance(1.0)
            self.result(self.admin.execute("admin", "http-2", action))
        first = self.result(self.audit.page(limit=2))
        rest = self.result(self.audit.page(first.older, limit=2))
        entries = first.entries + rest.entries
        self.assertEqual([entry.action for entry in entries], ["disable", "enable", "disable"])
        self.assertEqual({entry.outcome for entry in entries}, {"done"})
        self.assertEqual([entry.at - 1.7e9 for entry in entries], [3.0, 2.0, 1.0])
        self.assertEqual(rest.older, "")

    def test_failed_action_is_raised_and_logged(self) -> None:
        self.control.error = PennCloudError("the agent does not know storage-1")
        work = Deferred.fromCoroutine(self.admin.execute("admin", "storage-1", "stop"))
        self.failureResultOf(work, PennCloudError)
        (entry,) = self.result(self.audit.page()).entries
        self.assertEqual(entry.outcome, "failed: the agent does not know storage-1")

    def test_stopped_server(self) -> None:
        """A server is shown as stopped, unless the stop failed, or it was restarted and then crashed."""

        def state(now: NodeState, incarnation: int) -> str:
            self.directory.set(node("storage-1", now, incarnation=incarnation))
            [server] = self.result(self.admin.overview()).servers
            return server.state

        self.assertEqual(state("live", 1), "live")
        self.control.error = PennCloudError("the agent does not answer")
        work = Deferred.fromCoroutine(self.admin.execute("admin", "storage-1", "stop"))
        self.failureResultOf(work, PennCloudError)
        self.assertEqual(state("dead", 1), "dead")
        self.control.error = None
        self.assertEqual(state("live", 2), "live")
        self.result(self.admin.execute("admin", "storage-1", "stop"))
        self.assertEqual(state("dead", 2), "stopped")
        self.assertEqual(state("dead", 3), "dead")

    def test_action_succeeds_while_the_audit_log_is_unavailable(self) -> None:
        """The entry is written later."""
        self.directory.set(node("storage-1", "dead"))
        self.table.unavailable = True
        self.result(self.admin.execute("admin", "storage-1", "start"))
        self.assertEqual(self.control.calls, [("start", "storage-1")])
        self.assertEqual(self.audit.pending, 1)
        self.table.unavailable = False
        (entry,) = self.result(self.audit.page()).entries
        self.assertEqual((entry.action, entry.outcome), ("start", "done"))
        self.assertEqual(self.audit.pending, 0)

    def test_one_action_per_server_at_a_time(self) -> None:
        self.control.blocked_by = Deferred()
        first = Deferred.fromCoroutine(self.admin.execute("admin", "storage-1", "restart"))
        second = Deferred.fromCoroutine(self.admin.execute("admin", "storage-1", "stop"))
        self.failureResultOf(second, NotApplicable)
        self.result(self.admin.execute("admin", "http-2", "disable"))
        until, self.control.blocked_by = self.control.blocked_by, None
        until.callback(None)
        self.successResultOf(first)
        self.result(self.admin.execute("admin", "storage-1", "stop"))
