"""Tests of the findings and texts about the space of a cloud."""

from __future__ import annotations

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.cluster.history import Figures
from penncloud.services.cluster.removal_preview import preview_removal
from penncloud.services.cluster.space_texts import advice_for_full_cloud, preview_join
from penncloud.services.formats.times import utc_time
from penncloud.services.health.reports import ServerReport
from penncloud.services.health.space_findings import check_cloud, check_disks
from penncloud.store.client.directory import ClusterView, NodeInfo
from penncloud.store.placement.capacity import Space, space_of
from tests.store.placement.disks import GB, disks


def cloud(*sizes_gb: int, used_gb: int = 0) -> Space:
    return space_of(disks(*(size * GB for size in sizes_gb)), used_gb * GB, 3)


def week(gb_per_day: float) -> list[Figures]:
    return [
        Figures(utc_time(hour * 3600), data_bytes=int(hour * gb_per_day * GB / 24))
        for hour in range(0, 168, 3)
    ]


class CloudTests(SynchronousTestCase):
    def test_warning_comes_two_months_ahead_or_at_a_fifth(self) -> None:
        for used_gb, gb_per_day, level, text in (
            (400, 0, "ok", "free"),
            (400, 6, "ok", "full in about 100 days"),
            (400, 12, "warn", "full in about 50 days"),
            (810, 0, "warn", "free"),
            (960, 0, "bad", "free"),
        ):
            (finding,) = check_cloud(cloud(1000, used_gb=used_gb), week(gb_per_day))
            self.assertEqual(finding.level, level)
            self.assertIn(text, finding.text)

    def test_small_machine_is_named_before_data_loses_replicas(self) -> None:
        self.assertEqual(len(check_cloud(cloud(1000, 1000, 100, used_gb=50), [])), 1)
        space, replicas = check_cloud(cloud(1000, 1000, 100, used_gb=85), [])
        self.assertEqual((space.level, replicas.level), ("ok", "warn"))
        self.assertIn("m3: too little disk space", replicas.text)

    def test_another_machine_is_advised_only_if_it_adds_space(self) -> None:
        for sizes in ((400,), (400, 400)):
            self.assertIn("would add no space", advice_for_full_cloud(cloud(*sizes)))
        for sizes in ((400, 400, 400), (120, 400, 400, 400)):
            self.assertIn("add a machine", advice_for_full_cloud(cloud(*sizes)))

    def test_join_says_what_a_machine_adds(self) -> None:
        def preview(space: Space, size_gb: int) -> str:
            return " ".join(preview_join(space, space.with_machine(size_gb * GB)))

        self.assertIn("a replica of the data, but no space", preview(cloud(400), 400))
        self.assertRegex(preview(cloud(300, 300, 300), 300), r"hold 400\S* GB \(now 300")
        self.assertRegex(preview(cloud(400, 400), 120), r"hold 400.*all replicas for 120")

    def test_removal_warns_if_the_other_disks_are_too_small(self) -> None:
        nodes = [NodeInfo("storage", f"s{n}", f"m{n}", 1, 1, "live") for n in range(1, 5)]
        for used_gb, is_warned in ((250, False), (350, True)):
            view = ClusterView(nodes, [], [], space=cloud(300, 300, 300, 300, used_gb=used_gb))
            preview = preview_removal(view, "s4", None)
            self.assertEqual("can replicate only" in repr(preview), is_warned)


class DiskTests(SynchronousTestCase):
    def finding(self, free_gb: int, content_free_gb: int, space: Space, size_gb: int = 100):
        samples = {
            "penncloud_storage_disk_capacity_bytes": size_gb * GB,
            "penncloud_storage_disk_free_bytes": free_gb * GB,
            "penncloud_storage_content_capacity_bytes": 1000 * GB,
            "penncloud_storage_content_free_bytes": content_free_gb * GB,
        }
        return check_disks("disk", [ServerReport("s2", samples=samples)], {}, space)

    def test_both_disks_are_watched(self) -> None:
        space = cloud(1000, 1000)
        self.assertEqual(self.finding(50, 500, space).level, "ok")
        data, content = self.finding(3, 500, space), self.finding(50, 100, space)
        self.assertEqual((data.level, content.level), ("bad", "warn"))
        self.assertIn("file contents", content.text)
        self.assertNotIn("contents move", data.advice)

    def test_two_disks_of_one_size_are_two(self) -> None:
        space = cloud(1000, 1000)
        self.assertEqual(self.finding(900, 10, space, size_gb=1000).level, "bad")
        self.assertNotIn("file contents", self.finding(900, 900, space, size_gb=1000).text)

    def test_the_fuller_of_two_healthy_disks_is_shown(self) -> None:
        self.assertIn("file contents", self.finding(98, 300, cloud(1000, 1000)).text)

    def test_optional_machine_may_be_nearly_full(self) -> None:
        self.assertEqual(self.finding(50, 40, cloud(5000, 1000)).level, "ok")
