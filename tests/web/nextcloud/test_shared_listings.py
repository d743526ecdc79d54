"""Listings of shared folders are cached. The oracle is a paginated listing, which never is."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.identity.grants import Terms
from penncloud.store.table import PAGE_CELLS
from penncloud.web.dav.core.xml import Tag
from penncloud.web.nextcloud._files import CLIENT_PROPERTIES, PERSONAL_PROPERTIES
from tests.rights.servers import Servers, Snapshot
from tests.rights.ways import Login, begin
from tests.web.frontend import start_frontend

PASSWORD = "correct horse"
COMMON = sorted(CLIENT_PROPERTIES.keys() - PERSONAL_PROPERTIES)
PREFIXES = 'xmlns:d="DAV:" xmlns:nc="http://nextcloud.org/ns"'
PAGINATED = {"x-nc-paginate": "true", "x-nc-paginate-count": "1000"}


class SharedListingTests(SynchronousTestCase):
    """`ann`, `bob` and `carl` are in `lab`, and `dora` is not. `cloud` belongs to another frontend."""

    def setUp(self):
        self.servers = servers = Servers(Snapshot({}))
        self.table, self.do = servers.table, servers.wait
        other = start_frontend(
            servers.clock, table=self.table, environment=servers.cloud.environment
        )
        self.cloud = cloud = other.context.cloud
        for name in ("ann", "bob", "carl", "dora"):
            self.do(cloud.accounts.create(name, PASSWORD))
        self.do(cloud.groups.create("lab", members=["ann", "bob", "carl"]))
        self.do(cloud.groups.update("lab", has_folder=True))
        self.home = cloud.files.home("ann")
        self.team = self.do(self.home.lookup(["lab"]))
        self.inner = self.do(self.home.create_folder(self.team.id, "data"))
        self.do(self.home.create_file(self.team.id, "a & b.txt", b"1"))

    def send(self, user, method, path, body="", **headers):
        request = f"{method} /remote.php/dav/files/{user}/{path} {body}".strip()
        return begin(self.servers, Login(user, PASSWORD), request, headers).finish()

    def propfind(self, user, path="lab", names=COMMON, **headers):
        elements = "".join(Tag.of(name).empty for name in names)
        body = f"<d:propfind {PREFIXES}><d:prop>{elements}</d:prop></d:propfind>"
        return self.send(user, "PROPFIND", path, body, depth="1", **headers)

    def check(self, paths, names=COMMON):
        """Compare the listings of some users with the oracle, and return them."""
        bodies = []
        for user, path in paths.items():
            expected = self.propfind(user, path, names, **PAGINATED)
            self.assertEqual(expected.status, 207, expected.body)
            self.assertEqual(self.propfind(user, path, names).body, expected.body)
            bodies.append(expected.body)
        return bodies

    def in_team_tree(self, *names):
        return self.do(self.cloud.files.home("lab").lookup(["lab", *names]))

    def test_second_member_reads_no_entries(self):
        for user in ("ann", "bob"):
            self.propfind(user, "")
        self.propfind("ann")
        entries = f"e/{self.in_team_tree().id}/'"
        self.assertIn(entries, repr(self.table.calls))
        self.table.calls.clear()
        self.assertIn("a%20%26%20b.txt", self.propfind("bob").body)
        self.assertNotIn(entries, repr(self.table.calls))

    def sync(self, user):
        """Send the requests of a sync client. Return whether the root has the folder, and two statuses."""
        root, listing = self.propfind(user, ""), self.propfind(user)
        return "/lab/<" in root.body, listing.status, self.download(user).status

    def download(self, user):
        return self.send(user, "GET", "lab/a%20%26%20b.txt")

    def fill_caches(self):
        for user in ("ann", "bob", "carl"):
            self.assertEqual(self.sync(user), (True, 207, 200))

    def test_further_member_reads_neither_the_group_nor_its_grants(self):
        self.fill_caches()
        self.table.calls.clear()
        self.sync("bob")
        calls = repr(self.table.calls)
        self.assertNotIn("b'groups', b'lab'", calls)
        self.assertNotIn(f"grant/{self.in_team_tree().id}", calls)

    def test_cached_lookup_gives_nothing_to_a_former_member(self):
        self.fill_caches()
        # The mount stays.
        self.table.refuse(["mutate"], lambda request: request.row == b"files/bob")
        self.do(self.cloud.groups.remove("lab", "bob"))
        self.assertEqual(self.download("bob").status, 404)
        for _ in range(2):
            self.assertEqual(self.sync("ann"), (True, 207, 200))
            self.assertEqual(self.sync("bob"), (False, 404, 404))

    def test_cached_lookup_ends_when_the_folder_is_switched_off(self):
        self.fill_caches()
        self.do(self.cloud.groups.update("lab", has_folder=False))
        self.assertEqual(self.sync("bob"), (False, 404, 404))

    def test_own_folder_replaces_the_cached_team_folder_of_the_same_name(self):
        self.fill_caches()
        bob = self.cloud.files.home("bob")
        self.do(bob.rename(Item(ROOT, "lab"), "old"))
        own = self.do(bob.create_folder(ROOT, "lab"))
        self.do(bob.create_file(own.id, "a & b.txt", b"own"))
        self.assertEqual(self.download("bob").body, "own")

    def test_download_has_the_latest_content(self):
        self.fill_caches()
        self.do(self.home.create_file(self.team.id, "a & b.txt", b"2", overwrite=True))
        self.assertEqual(self.download("bob").body, "2")
        self.do(self.home.delete([Item(self.team.id, "a & b.txt")]))
        self.assertEqual(self.download("bob").status, 404)

    def test_share_of_the_team_folder_lets_a_reader_edit_at_once(self):
        self.do(self.cloud.groups.update("lab", readers=["bob"]))
        self.fill_caches()
        self.assertNotIn("DNVW", self.propfind("bob").body)
        self.do(self.cloud.files.shares("lab").share(self.in_team_tree(), "bob", can_edit=True))
        self.assertIn("DNVW", self.check({"bob": "lab"})[0])

    def test_root_lists_each_change_of_a_team_folder_at_once(self):
        self.fill_caches()
        before = self.check({"bob": ""})
        for change in (
            lambda: self.home.create_file(self.inner.id, "deep", b"3"),
            lambda: self.cloud.groups.update("lab", quota=1000),
            lambda: self.cloud.groups.update("lab", readers=["bob"]),
        ):
            self.do(change())
            after = self.check({"bob": ""})
            self.assertNotEqual(after, before)
            before = after

    def test_each_user_gets_own_rights_and_names(self):
        self.do(self.cloud.groups.update("lab", readers=["bob"]))
        self.do(self.cloud.files.home("carl").rename(Item(ROOT, "lab"), "My lab"))
        shares = self.cloud.files.shares("lab")
        self.do(shares.share(self.in_team_tree("data"), "carl", can_edit=True))
        paths = {"ann": "lab", "bob": "lab", "carl": "My%20lab", "dora": "lab"}
        for terms in (Terms(), Terms(denied=("delete",)), Terms(denied=("download",))):
            self.do(shares.share(self.in_team_tree(), "dora", can_edit=True, terms=terms))
            for _ in range(2):
                self.check(paths)

    def test_each_change_is_listed_at_once(self):
        home, team, shares = self.home, self.team.id, self.cloud.files.shares("lab")
        file = Item(team, "a & b.txt")
        before = self.check({"bob": "lab"})
        for change in (
            lambda: home.create_file(team, file.name, b"2", overwrite=True),
            lambda: home.create_file(self.inner.id, "deep", b"3"),
            lambda: home.change(file, modified=1.0),
            lambda: home.change(Item(team, "data"), created=2.0),
            lambda: shares.share(self.in_team_tree("data"), "dora", can_edit=False),
            lambda: shares.unshare(self.in_team_tree("data").id, "dora"),
            lambda: self.cloud.groups.update("lab", quota=1000),
            lambda: self.cloud.groups.update("lab", readers=["bob"]),
            lambda: home.rename(file, "c.txt"),
            lambda: home.delete([Item(team, "data")]),
        ):
            self.do(change())
            after = self.check({"bob": "lab"})
            self.assertNotEqual(after, before)
            before = after

    def test_new_name_of_the_owner_is_listed_at_once(self):
        home = self.cloud.files.home("dora")
        folder = self.do(home.create_folder(ROOT, "Plans"))
        self.do(home.create_file(folder.id, "a", b""))
        self.do(self.cloud.files.shares("dora").share(folder, "lab", can_edit=True, is_group=True))
        self.check({"ann": "Plans", "bob": "Plans"})
        self.do(self.cloud.people.update("dora", full_name="Dora Diaz"))
        self.assertEqual(self.check({"ann": "Plans"})[0].count("Dora Diaz"), 2)

    def test_favourites_and_locks_are_those_of_the_user_and_the_moment(self):
        paths, names = {"ann": "lab", "bob": "lab"}, sorted(CLIENT_PROPERTIES)
        self.check(paths, names)
        favourite = "<d:set><d:prop><oc:favorite>1</oc:favorite></d:prop></d:set>"
        body = f"<d:propertyupdate {PREFIXES}>{favourite}</d:propertyupdate>"
        self.send("bob", "PROPPATCH", "lab/data", body)
        lock = "<d:lockscope><d:exclusive/></d:lockscope><d:locktype><d:write/></d:locktype>"
        self.send("ann", "LOCK", "lab/data", f"<d:lockinfo {PREFIXES}>{lock}</d:lockinfo>")
        found = [("favorite>1<" in x, "<d:activelock>" in x) for x in self.check(paths, names)]
        self.assertEqual(found, [(False, True), (True, True)])

    def test_page_that_begins_with_a_received_folder_has_the_own_shares(self):
        files = self.cloud.files
        received = self.do(files.home("dora").create_folder(ROOT, "A"))
        self.do(files.shares("dora").share(received, "ann", can_edit=True))
        given = self.do(self.home.create_folder(ROOT, "z"))
        self.do(files.shares("ann").share(given, "bob", can_edit=True))
        for offset in "12":  # The second one begins with the team folder.
            page = self.propfind("ann", "", **PAGINATED, **{"x-nc-paginate-offset": offset})
            self.assertEqual(page.body.count("<oc:share-type>"), 1)

    def test_former_member_gets_no_listing(self):
        self.check({"ann": "lab", "bob": "lab"})
        self.table.refuse(
            ["mutate"], lambda request: request.row == b"files/bob"
        )  # The mount stays.
        self.do(self.cloud.groups.remove("lab", "bob"))
        self.assertEqual(self.propfind("bob").status, 404)

    def test_rights_are_checked_for_each_page(self):
        for number in range(PAGE_CELLS):
            self.do(self.home.create_file(self.team.id, str(number), b""))
        self.check({"ann": "lab", "bob": "lab"}, ["{DAV:}getetag"])

        async def remove(request, _):
            # Only the first page is read ahead.
            if request.row == b"files/bob":
                hook.stop()
                await self.cloud.groups.remove("lab", "bob")

        hook = self.table.after(["get"], remove)
        self.assertEqual(self.propfind("bob", names=["{DAV:}getetag"]).status, 404)
