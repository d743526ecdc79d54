"""Whose space a file takes, and how versions give way."""

from __future__ import annotations

from penncloud.services.files.history.versions import GUARDED_S
from penncloud.services.files.home.home import Home
from penncloud.services.files.home.partial_uploads import EXPIRE_S
from penncloud.services.files.home.upload_rights import find_destination
from penncloud.services.files.tree.entries import ROOT, VISITOR, Destination, Item, ReadOnly
from penncloud.services.files.writing.space import Space
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.identity.accounts import Accounts
from penncloud.services.identity.quotas import QuotaExceeded
from tests.harness.clouds import cloud_on
from tests.services.files.case import FilesCase
from tests.web.frontend import QUICK


class SpaceCase(FilesCase):
    """`ann` and `bob` have 100 bytes each. Bob may edit Ann's folder `ours`."""

    def setUp(self) -> None:
        super().setUp()
        self.files = self.world.files
        self.accounts = Accounts(self.world.table, self.world.environment, QUICK)
        for name in ("ann", "bob"):
            self.run_now(self.accounts.create(name, "a good password"))
            self.run_now(self.accounts.set_quota(name, 100))
        self.ours = self.run_now(self.home.create_folder(ROOT, "ours"))
        self.run_now(self.files.shares("ann").share(self.ours, "bob", can_edit=True))
        self.bob = self.files.home("bob")
        self.shared_id = self.run_now(self.bob.lookup(["ours"])).id

    def save(self, name: str, *contents: bytes) -> None:
        for content in contents:
            self.world.time += 100
            self.run_now(self.home.create_file(ROOT, name, content, overwrite=True))

    def versions(self, name: str) -> bytes:
        """Return the first byte of each version of a file."""
        file = self.run_now(self.home.lookup([name]))
        versions = self.run_now(self.home.versions(file))
        return b"".join(self.run_now(self.world.content(each.of(file)))[:1] for each in versions)

    def used(self, user: str = "ann") -> int:
        return self.run_now(cloud_on(self.world.table).quotas.usage(user)).total

    async def send_parts(
        self, user: str, sizes: list[int], destination: Destination | None = None
    ) -> None:
        uploads = self.files.partial_uploads(user)
        await uploads.create("up", destination=destination)
        for number, size in enumerate(sizes):
            part = await uploads.write_part("up", number)
            await part.write(bytes(size))
            await part.finish()


class GivingWayTests(SpaceCase):
    def setUp(self) -> None:
        super().setUp()
        self.save("a", b"1" * 30, b"2" * 30, b"3" * 30)
        self.world.time += GUARDED_S

    def test_oldest_version_gives_way_to_each_kind_of_write(self) -> None:
        async def in_parts() -> None:
            await self.send_parts("ann", [10, 10, 10])
            await self.files.partial_uploads("ann").finish("up", ROOT, "b")

        for write in (
            lambda: self.home.create_file(ROOT, "b", bytes(30)),
            lambda: self.world.upload(ROOT, "b", bytes(30)),
            lambda: self.home.copy(Item(ROOT, "a"), ROOT, "b"),
            in_parts,
        ):
            self.setUp()
            self.run_now(write())
            self.assertEqual((self.versions("a"), self.used()), (b"2", 90))

    def test_replaced_content_is_kept_instead_of_the_oldest(self) -> None:
        self.save("a", b"4" * 30)
        self.assertEqual(self.versions("a"), b"23")

    def test_oldest_of_all_files_goes_first(self) -> None:
        self.save("b", b"x" * 5, b"y" * 5)
        self.save("c", bytes(50))
        self.assertEqual((self.versions("a"), self.versions("b")), (b"", b"x"))

    def test_write_that_does_not_fit_deletes_nothing_and_names_the_use(self) -> None:
        self.save("old", bytes(7))
        self.run_now(self.home.delete([Item(ROOT, "old")]))
        error = self.fails(self.world.upload(ROOT, "b", bytes(64)), QuotaExceeded)
        self.assertIn(
            "3 B of 100 B are free (used: files 30 B, previous versions 60 B, trash 7 B)",
            str(error),
        )
        self.assertEqual(self.versions("a"), b"12")
        self.save("b", bytes(63))
        self.assertEqual(len(self.run_now(self.home.trashed()).entries), 1)

    def test_unfinished_uploads_delete_nothing(self) -> None:
        upload = self.run_now(self.home.upload(ROOT, "b", size_bytes=60))
        self.run_now(upload.write(bytes(60)))
        self.run_now(upload.abort())
        self.fails(self.send_parts("ann", [30, 30, 30]), QuotaExceeded)
        self.assertEqual((self.versions("a"), self.used()), (b"12", 90))

    def test_folder_that_does_not_fit_is_not_copied(self) -> None:
        self.run_now(self.bob.create_folder(ROOT, "big"))
        big = self.run_now(self.bob.lookup(["big"]))
        for name in "xy":
            self.run_now(self.bob.create_file(big.id, name, bytes(40)))
        self.run_now(self.files.shares("bob").share(big, "ann", can_edit=False))
        self.fails(self.home.copy(Item(ROOT, "big"), ROOT, "mine"), QuotaExceeded)
        self.assertEqual(self.versions("a"), b"12")

    def test_repeated_upload_deletes_nothing_more(self) -> None:
        for _ in range(2):
            self.run_now(
                self.home.create_file(ROOT, "b", bytes(30), keep_both=True, upload_id="same")
            )
        self.assertEqual(self.versions("a"), b"2")

    def test_others_delete_nothing_and_learn_no_sizes(self) -> None:
        for files, folder_id in (
            (self.bob, self.shared_id),
            (Uploads(self.files.as_owner("ann", VISITOR)), self.ours.id),
        ):
            error = self.fails(files.create_file(folder_id, "b", bytes(30)), QuotaExceeded)
            self.assertNotRegex(str(error), r"\d")
        self.assertEqual(self.versions("a"), b"12")

    def test_only_the_owner_deletes_versions(self) -> None:
        file = self.run_now(self.home.lookup(["a"]))
        self.run_now(self.files.shares("ann").share(file, "bob", can_edit=True))
        self.fails(self.bob.delete_versions(Item(ROOT, "a")), ReadOnly)
        newest = self.run_now(self.home.versions(file))[-1]
        self.run_now(self.home.delete_versions(Item(ROOT, "a"), newest.number))
        self.assertEqual((self.versions("a"), self.used()), (b"1", 60))
        self.run_now(self.home.delete_versions(Item(ROOT, "a")))
        self.assertEqual((self.versions("a"), self.used()), (b"", 30))


class WayBackTests(SpaceCase):
    def test_save_without_room_for_the_replaced_content_is_refused(self) -> None:
        self.run_now(self.home.create_file(self.ours.id, "a", bytes(60)))
        for home, folder_id in ((self.home, self.ours.id), (self.bob, self.shared_id)):
            self.fails(home.create_file(folder_id, "a", bytes(41), overwrite=True), QuotaExceeded)
            self.fails(home.upload(folder_id, "a", size_bytes=41, overwrite=True), QuotaExceeded)
        self.assertEqual(self.used(), 60)

    def test_replaced_content_takes_the_place_of_the_previous_version(self) -> None:
        self.save("a", b"1" * 40, b"2" * 40, b"3" * 40, b"4" * 40)
        self.assertEqual((self.versions("a"), self.used()), (b"3", 80))

    def test_latest_version_makes_no_room_while_it_is_recent(self) -> None:
        self.save("a", b"1" * 40, b"2" * 40)
        self.fails(self.home.create_file(ROOT, "b", bytes(30)), QuotaExceeded)
        self.assertEqual(self.versions("a"), b"1")
        self.world.time += GUARDED_S
        self.save("b", bytes(30))

    def test_overwrites_do_not_displace_the_last_version_of_another_author(self) -> None:
        file = self.run_now(self.home.create_file(ROOT, "a", b"1" * 30))
        self.run_now(self.files.shares("ann").share(file, "bob", can_edit=True))
        for content in (b"2", b"3", b"4", b"5"):
            self.run_now(self.bob.create_file(ROOT, "a", content * 30, overwrite=True))
        self.fails(self.home.create_file(ROOT, "b", bytes(30)), QuotaExceeded)
        self.assertEqual(self.versions("a"), b"14")


class PartsTests(SpaceCase):
    def fill(self, home: Home, size: int) -> None:
        self.run_now(home.create_file(ROOT, "full", bytes(size)))

    def test_parts_for_a_shared_folder_take_the_space_of_its_owner(self) -> None:
        for destination in (Destination("ann"), None):
            self.setUp()
            self.fill(self.bob, 90)
            self.run_now(self.send_parts("bob", [5, 40, 40], destination))
            self.assertEqual(self.used("bob"), 90 if destination else 95)
            self.run_now(self.files.partial_uploads("bob").finish("up", self.shared_id, "f"))
            self.assertEqual((self.used(), self.used("bob")), (85, 90))
            self.world.time += EXPIRE_S
            self.run_now(self.files.clean_up("bob"))
            self.assertNotIn(b"waiting", b"".join(self.world.table.columns(b"files/bob")))

    def test_parts_are_refused_when_the_owner_is_full(self) -> None:
        self.fill(self.home, 50)
        self.fails(self.send_parts("bob", [30, 30], Destination("ann")), QuotaExceeded)
        self.run_now(self.files.partial_uploads("bob").cancel("up"))
        self.run_now(self.send_parts("bob", [25, 25], Destination("ann")))

    def test_space_of_another_owner_does_not_enlarge_the_own(self) -> None:
        self.fill(self.bob, 90)
        self.run_now(self.send_parts("bob", [5, 40]))
        self.fails(self.files.partial_uploads("bob").finish("up", ROOT, "f"), QuotaExceeded)

    def test_parts_can_replace_a_file_that_fills_the_quota_with_its_version(self) -> None:
        self.save("full", b"a" * 50, b"b" * 50)
        destination = self.run_now(find_destination(self.home.places, ROOT, "full"))
        self.run_now(self.send_parts("ann", [25, 25], destination))
        self.run_now(self.files.partial_uploads("ann").finish("up", ROOT, "full", overwrite=True))
        self.assertEqual(self.used(), 100)


class DeletingAllVersionsTests(FilesCase):
    def test_many_versions_take_few_writes(self) -> None:
        for number in range(130):
            for content in (b"old", b"new"):
                self.run_now(self.home.create_file(ROOT, str(number), content, overwrite=True))
        space = Space(self.world.files.as_owner("ann"))
        self.world.table.mutations_left = 3
        self.run_now(space.delete_all_versions())
        use = self.run_now(space.use())
        self.assertEqual((use.versions, use.files, use.usage.total), (0, 390, 390))
