"""How often requests use the store, and changes by others between their reads and their write."""

from attrs import evolve
from twisted.internet import reactor
from twisted.internet.defer import Deferred

from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.tree.path_hints import PathHints
from penncloud.services.files.tree.rows import INDEXING
from penncloud.web.dav.core.changes import SMALL_BYTES
from tests.harness.clouds import cloud_on
from tests.harness.memory_table import READS, WRITES
from tests.web.dav.client import LOCK, DavCase
from tests.web.files.case import Client

# One that is stored with its entry, and one that needs a blob.
_CONTENTS = b"new", bytes(10_000)
_NEXTCLOUD = "/remote.php/dav/files/ann"
_OF_SYNC_CLIENTS = b"""<d:propfind xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns"><d:prop>
<d:getetag/><d:quota-available-bytes/><d:quota-used-bytes/><d:lockdiscovery/><oc:id/><oc:size/>
<oc:permissions/><oc:share-types/><oc:favorite/><oc:owner-id/></d:prop></d:propfind>"""


class CountingCase(DavCase):
    """The counts include the login."""

    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud
        await self.cloud.settings.stored()  # A process keeps them for all requests.
        self.reads = self.frontend.table.record(READS)
        self.writes = self.frontend.table.record(WRITES)
        self.folders = {}
        for depth in range(1, 7):
            self.folders[depth] = "/a" * depth
            await self.check(201, "MKCOL", "/dav" + self.folders[depth])

    async def count(self, status, method, url, body=None, **headers):
        """Return the number of reads and writes of a request."""
        self.reads.clear()
        self.writes.clear()
        await self.check(status, method, url, body, **headers)
        return len(self.reads), len(self.writes)

    async def check_count(self, counts, status, method, name, body=None, *, url="/dav", **headers):
        """The request needs so many reads and writes at any depth."""
        for depth in (1, 6):
            folder = url + self.folders[depth]
            sent = {key: value.format(folder) for key, value in headers.items()}
            found = await self.count(status, method, folder + name, body, **sent)
            self.assertEqual(found, counts, (method, depth, self.reads))


class RequestCountTests(CountingCase):
    async def test_put_and_get(self):
        for url, name in (("/dav", "/f"), (_NEXTCLOUD, "/g")):
            await self.check_count((2, 1), 201, "PUT", name, b"1", url=url)
            for content in (b"2", b"3"):
                await self.check_count((2, 1), 204, "PUT", name, content, url=url)
            await self.check_count((2, 0), 200, "GET", name, url=url)

    async def test_password_of_the_account(self):
        await self.cloud.accounts.set_password("ann", "correct horse")
        self.log_in("ann", "correct horse")
        await self.check(207, "PROPFIND", "/dav")
        await self.check_count((2, 1), 201, "PUT", "/f", b"1")

    async def test_put_in_the_root(self):
        for status in (201, 204, 204):
            self.assertEqual(await self.count(status, "PUT", "/dav/f", b"1"), (2, 1))

    async def test_put_with_a_blob(self):
        await self.check_count((2, 3), 201, "PUT", "/f", bytes(SMALL_BYTES))
        await self.check_count((3, 0), 200, "GET", "/f")
        await self.check_count((2, 0), 200, "HEAD", "/f")
        await self.check_count((2, 0), 304, "GET", "/f", if_none_match="*")

    async def test_large_put_reads_again_when_the_content_has_arrived(self):
        await self.check_count((4, 3), 201, "PUT", "/f", bytes(SMALL_BYTES + 1))

    async def test_put_that_may_create_folders(self):
        headers = {"x_nc_webdav_auto_mkcol": "1"}
        await self.check_count((2, 1), 201, "PUT", "/f", b"1", url=_NEXTCLOUD, **headers)

    async def test_put_with_the_header_if(self):
        await self.check_count((2, 1), 201, "PUT", "/f", b"1", **{"if": "(Not <urn:x>)"})

    async def test_other_changes(self):
        await self.check_count((2, 1), 201, "MKCOL", "/b")
        await self.check_count((2, 1), 201, "PUT", "/f", b"1")
        # One read looks for edits that have to be written before other people can see the file.
        await self.check_count((4, 1), 201, "MOVE", "/f", destination="{}/b/f")
        await self.check_count((3, 1), 201, "MOVE", "/b", destination="{}/c")
        await self.check_count((2, 1), 204, "DELETE", "/c/f")
        await self.check_count((2, 1), 204, "DELETE", "/c")

    async def test_propfind(self):
        await self.check(201, "MKCOL", f"/dav{self.folders[6]}/a")
        await self.check_count((2, 1), 201, "PUT", "/f", b"1")
        for url, body in (("/dav", None), (_NEXTCLOUD, None), (_NEXTCLOUD, _OF_SYNC_CLIENTS)):
            for name, depth in (("", "0"), ("", "1"), ("/f", "0")):
                await self.check_count((2, 0), 207, "PROPFIND", name, body, url=url, depth=depth)

    async def test_propfind_of_the_root(self):
        for depth in ("0", "1"):
            self.assertEqual(await self.count(207, "PROPFIND", "/dav", depth=depth), (2, 0))

    async def test_unknown_folders_cost_once(self):
        """Another frontend has created them."""
        home = cloud_on(self.cloud.table, self.cloud.environment).files.home("ann")
        folder = await home.create_folder((await home.lookup(["a"])).id, "x")
        folder = await home.create_folder(folder.id, "y")
        await home.create_file(folder.id, "listed", b"1")
        self.assertEqual(await self.count(201, "PUT", "/dav/a/x/y/f", b"1"), (4, 1))
        self.assertEqual(await self.count(207, "PROPFIND", "/dav/a/x/y"), (2, 0))
        self.assertEqual(await self.count(200, "GET", "/dav/a/x/y/listed"), (2, 0))

    async def test_hints_are_bounded(self):
        trees = self.frontend.context.cloud.files.trees
        self.patch(trees, "memory", evolve(trees.memory, hints=PathHints(max_hints=2)))
        for name in "fgh":
            await self.check(201, "PUT", f"/dav/{name}", b"1")
        self.assertEqual(await self.count(200, "GET", "/dav/g"), (2, 0))
        self.assertEqual(await self.count(200, "GET", "/dav/f"), (3, 0))

    async def test_quota_needs_the_counters_of_the_other_features(self):
        await self.cloud.accounts.set_quota("ann", 1000)
        await self.check_count((6, 1), 201, "PUT", "/f", b"1")

    async def test_pages(self):
        """An upload reads the session, its path, the quota, and the path for its response."""
        browser = self.frontend.browser()
        await browser.log_in("ann")
        for path in self.folders.values():
            folder = await self.cloud.files.home("ann").lookup(path.split("/")[1:])
            self.reads.clear()
            self.assertEqual((await Client(browser).put("f", b"1", folder.id)).status, 201)
            self.assertEqual((await browser.get(f"/files{path}/f")).body, b"1")
            self.assertEqual(len(self.reads), 4 + 2, self.reads)

    async def test_shared_folder(self):
        """The reads are the login, the user's root, the owner's account and the owner's files."""
        await self.cloud.accounts.create("bob", "correct horse")
        top = await self.cloud.files.home("ann").lookup(["a"])
        await self.cloud.files.shares("ann").share(top, "bob", can_edit=True)
        self.log_in(
            "bob",
            await self.cloud.authenticator.app_passwords.create("bob", "sync", requester=SYSTEM),
        )
        await self.check(207, "PROPFIND", "/dav/a")
        await self.check_count((4, 1), 201, "PUT", "/f", b"1")
        await self.check_count((4, 1), 204, "PUT", "/f", b"2")
        await self.check_count((4, 0), 200, "GET", "/f")
        await self.check_count((4, 0), 207, "PROPFIND", "")
        await self.check_count((4, 1), 204, "DELETE", "/f")


class RoundTripTests(DavCase):
    """Reads that are under way at the same time are one round trip. The login is the first."""

    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud
        await self.cloud.accounts.set_quota("ann", 1_000_000)
        await self.check(201, "MKCOL", "/dav/a")
        await self.check(201, "MKCOL", "/dav/a/b")
        self.waiting, self.trips = [], 0
        self.frontend.table.before(READS, self.delay)

    async def delay(self, _):
        if not self.waiting:
            reactor.callLater(0, self.answer)
        self.waiting.append(answered := Deferred())
        await answered

    def answer(self):
        waiting, self.waiting = self.waiting, []
        self.trips += 1
        for each in waiting:
            each.callback(None)

    async def check_two_trips(self):
        await self.check(201, "PUT", "/dav/a/b/first", b"1")
        for content in _CONTENTS:
            url = f"/dav/a/b/{len(content)}"
            for status, method, body in (
                (201, "PUT", content),
                (204, "PUT", content),
                (200, "GET", None),
                (207, "PROPFIND", None),
            ):
                self.trips = 0
                answer = await self.check(status, method, url, body)
                self.assertEqual(self.trips, 2, (method, url))
                if method == "GET":
                    self.assertEqual(answer.body, content)

    async def share(self):
        await self.cloud.accounts.create("bob", "correct horse")
        top = await self.cloud.files.home("ann").lookup(["a"])
        await self.cloud.files.shares("ann").share(top, "bob", can_edit=True)
        self.log_in(
            "bob",
            await self.cloud.authenticator.app_passwords.create("bob", "sync", requester=SYSTEM),
        )

    async def test_own_folder_with_a_quota(self):
        await self.check_two_trips()

    async def test_shared_folder_with_a_quota(self):
        await self.share()
        await self.check_two_trips()

    async def test_team_folder_with_a_quota(self):
        await self.check(204, "DELETE", "/dav/a")
        await self.cloud.groups.create("a", members=["ann"])
        await self.cloud.groups.update("a", has_folder=True, quota=1_000_000)
        await self.check(201, "MKCOL", "/dav/a/b")
        await self.check_two_trips()

    async def test_what_was_read_on_a_guess_gives_no_right(self):
        await self.share()
        await self.check(201, "PUT", "/dav/a/b/f", _CONTENTS[1])
        await self.cloud.accounts.set_enabled("ann", False)
        await self.check(404, "GET", "/dav/a/b/f")


class WrongHintTests(DavCase):
    """Another frontend changes what this one has seen."""

    async def setUp(self):
        await super().setUp()
        cloud = self.frontend.context.cloud
        self.other = cloud_on(cloud.table, cloud.environment).files.home("ann")
        for name in ("a", "b"):
            await self.check(201, "MKCOL", f"/dav/{name}")
            await self.check(201, "PUT", f"/dav/{name}/{name}", name.encode())

    async def test_swapped_folders(self):
        for old, new in (("a", "c"), ("b", "a"), ("c", "b")):
            await self.other.rename(Item(ROOT, old), new)
        await self.check(201, "PUT", "/dav/a/f", b"22")
        self.assertEqual((await self.other.lookup(["a"])).size, 3)
        listing = (await self.check(207, "PROPFIND", "/dav/b")).body
        self.assertIn(b"/dav/b/a<", listing)
        self.assertNotIn(b"/dav/b/b<", listing)

    async def test_deleted_folder(self):
        (await self.other.delete([Item(ROOT, "a")])).single()
        await self.check(404, "GET", "/dav/a/a")
        await self.check(409, "PUT", "/dav/a/f", b"1")

    async def test_replaced_content(self):
        folder = await self.other.lookup(["a"])
        for content in (*_CONTENTS, b"x" * 10_000):
            await self.other.create_file(folder.id, "a", content, overwrite=True)
            self.assertEqual((await self.check(200, "GET", "/dav/a/a")).body, content)


class OvertakenPutTests(DavCase):
    """Another change comes between two requests of a PUT to the store, at each possible point."""

    async def overtaken(self, change, **headers):
        """Yield the folder, the content and the status of each PUT of `FOLDER/b/f`, which exists."""
        cloud = self.frontend.context.cloud
        self.home = cloud_on(cloud.table, cloud.environment).files.home("ann")
        self.change, self.steps = None, 0
        self.frontend.table.before(("get", "get_many", "mutate"), self.overtake)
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
                    self.assertGreater(steps, 2)
                    break
                yield top, content, answer.status

    async def overtake(self, request):
        if request.row == INDEXING.row:  # It follows the write.
            return
        self.steps -= 1
        if self.change is not None and self.steps < 0:
            change, self.change = self.change, None
            await change()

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
        self.log_in(
            "bob", await cloud.authenticator.app_passwords.create("bob", "sync", requester=SYSTEM)
        )
        for content in _CONTENTS:
            await self.check(423, "PUT", "/dav/a/f", content)
            await self.check(423, "PUT", "/dav/f", content)

    async def test_quota_applies(self):
        await self.frontend.context.cloud.accounts.set_quota("ann", 10_003)
        for number, content in enumerate(_CONTENTS):
            await self.check(201, "PUT", f"/dav/{number}", content)
        for content in _CONTENTS:
            await self.check(507, "PUT", "/dav/more", content)
