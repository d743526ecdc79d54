"""How often requests use the store, and changes by others between their reads and their write."""

from penncloud.services.files.entries import ROOT
from penncloud.services.files.file_tree import Item
from penncloud.web.dav.core.changes import SMALL_BYTES
from tests.services.unreliable_table import UnreliableTable
from tests.web.dav.client import LOCK, DavCase

# One that is stored with its entry, and one that needs a blob.
_CONTENTS = b"new", bytes(10_000)


class RequestCountTests(DavCase):
    """The counts include two reads for the login."""

    async def setUp(self):
        await super().setUp()
        self.requests = 0
        for name in ("get", "scan", "mutate"):
            self.patch(UnreliableTable, name, self.counted(getattr(UnreliableTable, name)))
        self.folders = {}
        for depth in range(1, 7):
            self.folders[depth] = "/a" * depth
            await self.check(201, "MKCOL", "/dav" + self.folders[depth])

    def counted(self, method):
        def call(*arguments, **options):
            self.requests += 1
            return method(*arguments, **options)

        return call

    async def check_count(self, base, status, method, name, body=None, *, url="/dav", **headers):
        """The request needs `base` requests to the store, and one for each folder of its path."""
        for depth in (1, 6):
            self.requests = 0
            await self.check(status, method, f"{url}{self.folders[depth]}{name}", body, **headers)
            self.assertEqual(self.requests, base + depth, f"{method} at the depth {depth}")

    async def test_put_and_get(self):
        await self.check_count(8, 201, "PUT", "/f", b"1")
        await self.check_count(8, 204, "PUT", "/f", b"2")
        await self.check_count(4, 200, "GET", "/f")

    async def test_put_with_a_blob(self):
        await self.check_count(10, 201, "PUT", "/f", bytes(SMALL_BYTES))

    async def test_put_that_may_create_folders(self):
        url = "/remote.php/dav/files/ann"
        await self.check_count(8, 201, "PUT", "/f", b"1", url=url, x_nc_webdav_auto_mkcol="1")

    async def test_propfind(self):
        await self.check(201, "MKCOL", f"/dav{self.folders[6]}/a")
        await self.check_count(7, 207, "PROPFIND", "", depth="1")


class OvertakenPutTests(DavCase):
    """Another change comes between two requests of a PUT to the store, at each possible point."""

    async def overtaken(self, change, **headers):
        """Yield the folder, the content and the status of each PUT of `FOLDER/b/f`, which exists."""
        self.home = self.frontend.context.cloud.files.home("ann")
        self.change, self.steps = None, 0
        for name in ("get", "mutate"):
            self.patch(UnreliableTable, name, self.delayed(getattr(UnreliableTable, name)))
        for content in _CONTENTS:
            for steps in range(100):
                top = await self.home.create_folder(ROOT, f"{len(content)}-{steps}")
                folder = await self.home.create_folder(top.id, "b")
                old = await self.home.create_file(folder.id, "f", b"old")
                self.change, self.steps = lambda top=top, old=old: change(top, old), steps
                sent = {name: value.format(old.etag) for name, value in headers.items()}
                answer = await self.send("PUT", f"/dav/{top.name}/b/f", content, **sent)
                if self.change is not None:
                    self.change = None
                    self.assertGreater(steps, 5)
                    break
                yield top, content, answer.status

    def delayed(self, method):
        async def call(*arguments, **options):
            self.steps -= 1
            if self.change is not None and self.steps < 0:
                change, self.change = self.change, None
                await change()
            return await method(*arguments, **options)

        return call

    async def test_moved_folder_has_the_right_size(self):
        async def move(top, _):
            other = await self.home.create_folder(ROOT, f"other {top.name}")
            (await self.home.move([Item(top.id, "b")], other.id)).single()

        statuses = set()
        async for top, content, status in self.overtaken(move):
            statuses.add(status)
            size = len(content) if status == 204 else 3
            other = f"other {top.name}"
            paths = [top.name], [other], [other, "b"], [other, "b", "f"]
            sizes = [(await self.home.lookup(path)).size for path in paths]
            self.assertEqual(sizes, [0, size, size, size])
        self.assertEqual(statuses, {204, 409})

    async def test_nothing_is_stored_in_a_deleted_folder(self):
        async def delete(top, _):
            (await self.home.delete([Item(ROOT, top.name)])).single()

        statuses = {status async for _, _, status in self.overtaken(delete)}
        self.assertEqual(statuses, {404, 409})

    async def test_condition_holds_until_the_write(self):
        async def replace(_, old):
            await self.home.create_file(old.folder, "f", b"other", overwrite=True)

        statuses = {status async for _, _, status in self.overtaken(replace, if_match='"{}"')}
        self.assertEqual(statuses, {412})


class SmallPutTests(DavCase):
    async def test_lock_of_a_shared_folder_applies(self):
        cloud = self.frontend.context.cloud
        await cloud.accounts.create("bob", "correct horse")
        await self.check(201, "MKCOL", "/dav/a")
        await self.check(201, "PUT", "/dav/f", b"old")
        for name in ("a", "f"):
            entry = await cloud.files.home("ann").lookup([name])
            await cloud.files.shares("ann").share(entry, "bob", can_edit=True)
            await self.check(200, "LOCK", f"/dav/{name}", LOCK.format("exclusive").encode())
        self.log_in("bob", await cloud.authenticator.app_passwords.create("bob", "sync"))
        for content in _CONTENTS:
            await self.check(423, "PUT", "/dav/a/f", content)
            await self.check(423, "PUT", "/dav/f", content)

    async def test_quota_applies(self):
        await self.frontend.context.cloud.accounts.set_quota("ann", 10_003)
        for number, content in enumerate(_CONTENTS):
            await self.check(201, "PUT", f"/dav/{number}", content)
        for content in _CONTENTS:
            await self.check(507, "PUT", "/dav/more", content)
