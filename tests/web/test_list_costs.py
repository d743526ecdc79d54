"""What devices and pages poll or page through costs the same in a small and in a large cloud."""

from __future__ import annotations

import html
import re

from penncloud.services.base.jobs import administration as job_administration
from penncloud.services.base.jobs.queue import JobKind
from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.home import sorting
from penncloud.services.files.home.favourites import Favourites
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.leaving.deletions import LATE_ROUND_S
from penncloud.services.mail.queue import items as queue
from penncloud.services.mail.queue import waiting as queue_list
from penncloud.web.admin import _activity, _addresses, _deletions, _mail_queue, _users
from penncloud.web.files import _folders, _search, _shares, _trash
from penncloud.web.nextcloud._ids import file_number
from tests.harness.chat import say
from tests.harness.costs import CostCase
from tests.harness.extra_feature import add_feature
from tests.web.api.case import PASSWORD

PAGE = 5
FILES = "/remote.php/dav/files/ann"
SHARES = "/ocs/v2.php/apps/files_sharing/api/v1/shares?format=json"
JOB = JobKind("tidy", "Tidies.")
NAMESPACES = 'xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns" xmlns:nc="http://nextcloud.org/ns"'
PROP = (
    "<d:prop><d:getetag/><d:quota-used-bytes/><oc:fileid/><oc:favorite/><oc:size/><oc:permissions/>"
    "<oc:share-types/><oc:owner-id/></d:prop>"
)


def compare(how, name, literal):
    return f"<d:{how}><d:prop><{name}/></d:prop><d:literal>{literal}</d:literal></d:{how}>"


def search(*conditions, folder=""):
    body = (
        f"<d:searchrequest {NAMESPACES}><d:basicsearch><d:select>{PROP}</d:select><d:from><d:scope>"
        f"<d:href>/files/ann/{folder}</d:href></d:scope></d:from>"
        f"<d:where><d:and>{''.join(conditions)}</d:and></d:where>"
        f"<d:limit><d:nresults>{PAGE}</d:nresults></d:limit></d:basicsearch></d:searchrequest>"
    )
    return "SEARCH", "/remote.php/dav/", body


def propfind(address, depth):
    return "PROPFIND", address, f"<d:propfind {NAMESPACES}>{PROP}</d:propfind>", depth


MEDIA = "<d:or>{}{}</d:or>".format(
    *(compare("like", "d:getcontenttype", kind) for kind in ("image/%", "video/%"))
)
FAVOURITES = (
    f"<oc:filter-files {NAMESPACES}>{PROP}<oc:filter-rules><oc:favorite>1</oc:favorite>"
    "</oc:filter-rules></oc:filter-files>"
)


class FileListTests(CostCase):
    async def setUp(self):
        await super().setUp()
        for module, name in (
            (_folders, "PAGE_ENTRIES"),
            (_search, "_MAX_RECENT"),
            (_trash, "_PAGE_ENTRIES"),
            (_shares, "_PAGE_ENTRIES"),
            (sorting, "MAX_BY_TIME_TAKEN"),
            (sorting, "_BLOCK_ENTRIES"),
        ):
            self.patch(module, name, PAGE)
        await self.cloud.accounts.create("bob", PASSWORD)
        files = self.cloud.files
        self.home, self.bob = files.home("ann"), files.home("bob")
        self.photos, self.texts, self.albums, self.small = [
            await self.home.create_folder(ROOT, name)
            for name in ("photos", "texts", "albums", "small")
        ]
        self.from_bob = await self.bob.create_folder(ROOT, "from bob")
        await files.shares("bob").share(self.from_bob, "ann", can_edit=True)
        await files.shares("ann").share(self.small, "bob", can_edit=True)
        self.link = await files.shares("ann").create_link(self.photos)
        for content in (b"1", b"2"):
            self.file = await self.home.create_file(
                self.small.id, "rare.jpg", content, overwrite=True
            )
        await Favourites(files.as_owner("ann")).mark(self.file, is_favourite=True)

    async def add(self, number):
        # A search for recent changes reads the times of all subfolders of a folder that has some.
        self.now -= 1000
        await self.home.create_folder(self.albums.id, f"album {number:03}")
        self.now += 1000
        await self.home.create_file(self.texts.id, f"{number}.tmp", b"x")
        await self.home.delete([Item(self.texts.id, f"{number}.tmp")])
        await self.home.create_file(self.texts.id, f"{number:03}.txt", b"x")
        await self.home.create_file(self.photos.id, f"{number:03}.jpg", b"x")
        await self.bob.create_file(self.from_bob.id, f"{number:03}.mp4", b"x")

    async def requests(self):
        number, last = file_number(self.file, "ann"), f"{self.size - 1:03}"
        before = compare("lt", "d:getlastmodified", int(self.now) - 5)
        after = compare("gt", "d:getlastmodified", int(self.now) - 20)
        named = "/file/details?name=rare.jpg&folder=" + self.small.id
        requests = {
            "app: ETag of the root": ("getetag", *propfind(FILES, "0")),
            "app: root": ("from%20bob", *propfind(FILES, "1")),
            "app: small folder": ("rare.jpg", *propfind(f"{FILES}/small", "1")),
            "app: newest photos": (f"{last}.mp4", *search(MEDIA)),
            "app: older photos": (".jpg", *search(MEDIA, before)),
            "app: photos of a large folder": (f"{last}.jpg", *search(MEDIA, folder="photos")),
            "app: photos of a small folder": ("rare.jpg", *search(MEDIA, folder="small")),
            # The three newest files and their folders have one time, and a page has only five of them.
            "app: recent files": (f"/{last}.", *search(after)),
            "app: latest files": (f"/{last}.", *search(compare("lt", "d:getlastmodified", 2e9))),
            "app: favourites": ("rare.jpg", *search(compare("eq", "oc:favorite", "yes"))),
            "app: report of favourites": ("rare.jpg", "REPORT", FILES, FAVOURITES),
            "app: file by id": ("rare.jpg", *search(compare("eq", "oc:fileid", number))),
            "app: file by name": ("rare.jpg", *search(compare("like", "d:displayname", "%rare%"))),
            "app: search field": (
                "rare.jpg",
                "GET",
                "/ocs/v2.php/search/providers/files/search?term=rare",
            ),
            "app: versions": (
                "getetag",
                *propfind(f"/remote.php/dav/versions/ann/versions/{number}", "1"),
            ),
            "app: quota": ("used", "GET", "/ocs/v2.php/cloud/user"),
            "app: shares": ("small", "GET", SHARES),
            "app: shares in a folder": ("small", "GET", f"{SHARES}&path=/&subfiles=true"),
            "app: received shares": ("from bob", "GET", f"{SHARES}&shared_with_me=true"),
            "page: home": (f"{last}.jpg", "GET", "/"),
            "page: root by date": ("from bob", "GET", "/files/?sort=modified"),
            "page: folder": ("000.jpg", "GET", "/files/photos"),
            "page: subfolders": ("album 000", "GET", "/files/albums"),
            "page: link": ("000.jpg", "GET", f"/s/{self.link.token}"),
            "page: recent": (f"{last}.jpg", "GET", "/file/recent"),
            "page: trash": (".tmp", "GET", "/file/trash"),
            "page: versions": ("rare.jpg", "GET", named),
            "page: search": ("rare.jpg", "GET", "/file/search?q=rare"),
        }
        for order in ("name", "size", "modified"):
            for direction in ("ascending", "descending"):
                address = f"/file/list?folder={self.photos.id}&limit={PAGE}&sort={order}&order={direction}"
                later = await self.second_page(address, "cursor")
                requests[f"page 1 by {order} {direction}"] = ".jpg", "GET", address
                requests[f"page 2 by {order} {direction}"] = ".jpg", "GET", later
        return requests

    async def test_costs(self):
        await self.check_costs(15, 150)


class GivenSharesTests(CostCase):
    async def add(self, number):
        home, shares = self.cloud.files.home("ann"), self.cloud.files.shares("ann")
        if not number:
            await self.cloud.accounts.create("bob", PASSWORD)
            self.small, self.many = [await home.create_folder(ROOT, x) for x in ("small", "many")]
        file = await home.create_file(
            (self.many if number else self.small).id, f"{number}.txt", b"x"
        )
        await shares.share(file, "bob", can_edit=False)
        await shares.create_link(file)

    async def costs(self, size):
        await super().costs(size)  # A `RowCache` hits from its third call on.
        return await super().costs(size)

    async def requests(self):
        types = f"<d:propfind {NAMESPACES}><d:prop><oc:share-types/></d:prop></d:propfind>"
        return {
            "app": (">3</oc:share-type>", "PROPFIND", f"{FILES}/small", types),
            "page": ('"is_shared":true', "GET", f"/file/list?folder={self.small.id}"),
        }

    async def test_costs(self):
        await self.check_costs(25, 75)

    async def test_end_of_a_share_is_shown_at_once(self):
        await self.costs(25)
        await self.cloud.files.shares("ann").delete_all()
        for shared, *request in (await self.requests()).values():
            self.assertNotIn(shared, await self.send(*request))


class ReceivedSharesTests(CostCase):
    """Rights are stored with their owners, but one request validates those of all of them."""

    async def add(self, number):
        owner = f"user{number % self.owners}"
        if number < self.owners:
            await self.cloud.accounts.create(owner, PASSWORD)
        home = self.cloud.files.home(owner)
        parent = await home.create_folder(ROOT, f"parent {number}")
        folder = await home.create_folder(parent.id, f"folder {number}")
        await self.cloud.files.shares(owner).share(folder, "ann", can_edit=False)

    async def requests(self):
        return {
            "ETag of the root": ("getetag", *propfind(FILES, "0")),
            "page of the root": ("folder 1", "GET", "/files/"),
            "root": ("folder%201", *propfind(FILES, "1")),
            "all properties": ("folder%201", "PROPFIND", FILES),
            "received shares": ("folder 1", "GET", f"{SHARES}&shared_with_me=true"),
        }

    async def send(self, *request):
        if self.is_changing:
            await self.cloud.files.home("ann").create_file(ROOT, "f", b"", overwrite=True)
            self.table.cost.clear()
        return await super().send(*request)

    async def costs(self, size):
        await super().costs(size)  # A `RowCache` hits from its third call on.
        return await super().costs(size)

    async def added_requests(self, owners, is_changing=True):
        self.owners, self.is_changing = owners, is_changing
        small, large = await self.costs(10), await self.costs(30)
        return {name: (large[name]["requests"] - small[name]["requests"]) / 20 for name in small}

    async def test_more_shares_of_an_owner_take_no_more_requests(self):
        self.assertEqual(set((await self.added_requests(owners=1)).values()), {0})

    async def test_owners_take_no_requests_in_polls_without_a_change(self):
        added = await self.added_requests(owners=30, is_changing=False)
        self.assertEqual((added["ETag of the root"], added["page of the root"]), (0, 0))

    async def test_owners_take_no_requests_after_a_change_of_own_files(self):
        self.assertEqual(set((await self.added_requests(owners=30)).values()), {0})


class AdministrationTests(CostCase):
    user = "admin"

    async def setUp(self):
        await super().setUp()
        for module in (_addresses, _deletions, _activity, _mail_queue, _users):
            self.patch(module, "PER_PAGE", 2)
        self.patch(_users, "MAX_NATURAL", PAGE)
        self.patch(job_administration, "MAX_COUNTED", 2)
        self.patch(queue_list, "MAX_COUNTED", 2)
        add_feature(self.cloud, jobs={JOB: None})
        token, _ = await self.cloud.api_tokens.create(
            "admin", "test", ["admin"], None, actor="admin", requester=SYSTEM
        )
        self.script = self.frontend.browser()
        self.script.headers["Authorization"] = f"Bearer {token}"

    async def add(self, number):
        cloud, user = self.cloud, f"user{number:03}"
        await cloud.user_admin.create_user("admin", user, PASSWORD)
        await cloud.groups.create(f"group{number:03}", members=[user])
        await cloud.mail.aliases.put(f"alias{number:03}", [user])
        await cloud.jobs.schedule(JOB, user)
        for copy in range(5):
            recipients = [queue.Recipient("b@x.org")]
            key = f"{number:031}{copy}"
            await cloud.audit.record("admin", "create account", user)
            await say(cloud, user, "hello", key)
            self.now += 1
            item = queue.Item(key, "m", user, "a@b.org", recipients, self.now, self.now, "x.org")
            await cloud.mail.queue.schedule(item)

    async def requests(self):
        requests = {
            "page: users": ("user000", "GET", "/admin/users"),
            "page: more users": ("user003", "GET", "/admin/users?after=user002"),
            "page: addresses": ("alias001", "GET", "/admin/addresses"),
            "page: more groups": ("group003", "GET", "/admin/groups?after=group001"),
            "page: audit log": ("create account", "GET", "/admin/audit"),
            "page: chat": ("hello", "GET", "/chat"),
            "page: jobs": ("at least", "GET", "/admin/jobs"),
            "page: queue": ("More than", "GET", "/admin/mail-queue"),
        }
        for name in ("users", "groups", "aliases", "queue", "jobs"):
            address = f"/api/v1/{name}?limit=2"
            requests[f"API: {name}"] = "next_cursor", "GET", address
            later = await self.second_page(address, "next_cursor")
            requests[f"API: more {name}"] = "next_cursor", "GET", later
        return requests

    async def test_costs(self):
        await self.check_costs(12, 60)

    async def test_pages_take_few_requests_for_further_rows(self):
        for module in (_addresses, _users):
            self.patch(module, "PER_PAGE", 50)
        costs = []
        for numbers in (range(12), range(12, 28)):
            for number in numbers:
                await self.add(number)
            for _ in range(3):
                await self.send("GET", "/admin/users")
            await self.cloud.files.home("user001").create_file(ROOT, str(numbers), bytes(111))
            shown = {"users": f"{111 * (len(costs) + 1)}", "addresses": f"alias{numbers[-1]:03}"}
            costs.append({})
            for page, text in shown.items():
                self.table.cost.clear()
                self.assertRegex(await self.send("GET", f"/admin/{page}"), rf">{text}\b")
                costs[-1][page] = self.table.cost["requests"]
        # One request reads the groups of eight users.
        self.assertEqual(costs[1], costs[0] | {"users": costs[0]["users"] + 2})

    async def test_deletions(self):
        deletions, costs = self.cloud.deletions, []
        await self.cloud.accounts.create("zoe", PASSWORD)
        for numbers in (range(4), range(4, 12)):
            for name in (f"user{number:02}" for number in numbers):
                await self.cloud.accounts.create(name, PASSWORD)
                await deletions.start(name, actor="admin", erase_now=True)
                await deletions.complete(name)
                self.now += LATE_ROUND_S + 1
                await deletions.complete(name)
            await self.browser.log_in("admin")
            self.table.cost.clear()
            page = await self.send("GET", "/admin/deletions")
            costs.append((self.table.cost["requests"], self.table.cost["cells"]))
        self.assertEqual(costs[0], costs[1])
        self.assertIn("/admin/deletions?after=user01", page)
        await deletions.start("zoe", actor="admin", erase_now=True)
        for query, names in (("", "zoe user00 user01"), ("?after=user01", "user02 user03")):
            page = await self.send("GET", "/admin/deletions" + query)
            self.assertEqual(re.findall(r"<p><strong>(\w+)</strong><br>", page), names.split())

    async def test_search_among_many_users(self):
        for number in range(22):
            await self.cloud.accounts.create(f"user{number}", PASSWORD)
        address, found = "/admin/users?q=2", []
        while address:
            page = html.unescape(await self.send("GET", address))
            found += re.findall(r'href="/admin/users/(user\d+)"', page)
            address = "".join(re.findall(r'rel="next" href="([^"]+)"', page))
        self.assertEqual(found, ["user2", "user20", "user21"])
