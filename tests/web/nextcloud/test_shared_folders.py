"""What clients see of files that another user shares, and whose favourites they see."""

from __future__ import annotations

from penncloud.services.base.rights import SYSTEM
from penncloud.services.files.home import favourites
from penncloud.services.files.tree.entries import FAVOURITE, ROOT
from tests.web.dav.client import DAV, LOCK, properties, proppatch, statuses
from tests.web.nextcloud.client import FILES, ClientCase

_BOB = "/remote.php/dav/files/bob"
_MARK = '<favorite xmlns="http://owncloud.org/ns">{}</favorite>'
_REPORT = b"""<oc:filter-files xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns">
<d:prop><oc:favorite/><oc:owner-id/></d:prop><oc:filter-rules><oc:favorite>1</oc:favorite></oc:filter-rules>
</oc:filter-files>"""


class SharedCase(ClientCase):
    """bob shares the folder `Photos` and the file `note` with ann, who can only read them."""

    async def setUp(self):
        await super().setUp()
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        self.bob_password = await context.cloud.authenticator.app_passwords.create(
            "bob", "sync", requester=SYSTEM
        )
        self.home = context.cloud.files.home("bob")
        self.photos = await self.home.create_folder(ROOT, "Photos")
        self.year = await self.home.create_folder(self.photos.id, "2026")
        await self.home.create_file(self.year.id, "sea.jpg", bytes(300))
        await self.home.create_file(ROOT, "private", bytes(200))
        note = await self.home.create_file(ROOT, "note", b"")
        for entry in (self.photos, note):
            await context.cloud.files.shares("bob").share(entry, "ann", can_edit=False)


class SharedPropertyTests(SharedCase):
    async def test_shares_are_not_external_storage(self):
        names = ("oc:permissions", "nc:mount-type", "nc:is-mount-root", "oc:owner-id")
        for path, expected in (
            ("", ["RGCK", None, "false", "ann"]),
            ("note", ["SGDNV", "shared", "true", "bob"]),
            ("Photos", ["SGDNV", "shared", "true", "bob"]),
            ("Photos/2026/sea.jpg", ["SG", "shared", "false", "bob"]),
        ):
            [found] = (await self.list(f"{FILES}/{path}", *names, depth="0")).values()
            self.assertEqual([each.text for each in found.values()], expected, path)

    async def test_free_space_is_that_of_the_owner(self):
        accounts = self.frontend.context.cloud.accounts
        await accounts.set_quota("bob", 2000)
        await accounts.set_quota("ann", 100)
        await self.put("own/file", bytes(10), x_nc_webdav_auto_mkcol="1")
        for root in ("/dav", FILES):
            names = ("d:quota-available-bytes", "d:quota-used-bytes")
            found = await self.list(f"{root}/", *names)
            found |= await self.list(f"{root}/Photos/2026", *names, depth="0")
            self.assertEqual(
                {
                    address.removeprefix(root): [each.text for each in values.values()]
                    for address, values in found.items()
                },
                {
                    "/": ["90", "10"],
                    "/own/": ["90", "10"],
                    "/note": [],
                    "/Photos/": ["1500", "300"],
                    "/Photos/2026/": ["1500", "300"],
                },
            )

    async def test_all_properties_include_the_space_for_nextcloud_clients(self):
        found = (await self.propfind(f"{FILES}/"))[f"{FILES}/"]
        self.assertEqual(found[f"{DAV}quota-available-bytes"].text, "-3")
        self.assertNotIn(f"{DAV}quota-used-bytes", (await self.propfind("/dav/"))["/dav/"])

    async def test_listing_of_the_root_has_the_locks_of_shared_files(self):
        self.log_in("bob", self.bob_password)
        await self.check(200, "LOCK", "/dav/note", LOCK.format("exclusive").encode())
        self.log_in("ann", self.password)
        found = await self.list("/dav/", "d:lockdiscovery")
        self.assertEqual(len(found["/dav/note"][f"{DAV}lockdiscovery"]), 1)

    async def test_reader_renames_a_shared_file(self):
        """The time in the request is not set, and the ETag is that of the owner's file."""
        etag = await self.text(f"{FILES}/note", "d:getetag")
        answer = await self.check(
            201, "MOVE", f"{FILES}/note", destination=f"{FILES}/memo", x_oc_mtime="5"
        )
        self.assertEqual((answer.header("etag"), answer.header("x-oc-mtime")), (etag, ""))

    async def test_rights_as_a_number(self):
        name = 'share-permissions xmlns="http://open-collaboration-services.org/ns"'
        await self.put("own", b"x")
        for path, expected in (("", "31"), ("own", "19"), ("Photos", "1")):
            self.assertEqual(await self.text(f"{FILES}/{path}", name), expected)

    async def test_mail_address_in_the_address(self):
        for name in ("Ann", "ann@penncloud"):
            root = f"/remote.php/dav/files/{name}"
            self.assertIn(f"{root}/Photos/", await self.list(f"{root}/", "oc:id"))
        await self.check(404, "PROPFIND", "/remote.php/dav/files/bob@penncloud/")


class FavouriteTests(SharedCase):
    async def mark(self, address, value="1", action="set"):
        answer = await self.check(207, "PROPPATCH", address, proppatch(_MARK.format(value), action))
        self.assertEqual(statuses(answer), {FAVOURITE: 200})

    async def favourites(self, root):
        found = properties(await self.check(207, "REPORT", f"{root}/", _REPORT))
        self.assertTrue(all(each[FAVOURITE].text == "1" for each in found.values()))
        return sorted(address.removeprefix(f"{root}/") for address in found)

    async def test_reader_has_favourites_that_the_owner_does_not_see(self):
        paths = ["Photos/", "Photos/2026/sea.jpg", "note"]
        for path in paths:
            await self.mark(f"{FILES}/{path}")
        self.assertEqual(await self.favourites(FILES), paths)
        self.assertEqual(await self.favourites(f"{FILES}/Photos"), ["2026/sea.jpg"])
        self.assertEqual(await self.text(f"{FILES}/Photos/2026", "oc:favorite"), "0")
        self.log_in("bob", self.bob_password)
        self.assertEqual(await self.favourites(_BOB), [])
        await self.mark(f"{_BOB}/Photos/2026")
        await self.mark(f"{_BOB}/note", "0")
        self.log_in("ann", self.password)
        self.assertEqual(await self.favourites(FILES), paths)

    async def test_both_ways_to_remove_a_favourite(self):
        for value, action in (("0", "set"), ("", "remove")):
            await self.mark("/dav/note")
            await self.mark("/dav/note", value, action)
            self.assertEqual(await self.favourites(FILES), [])

    async def test_mark_stays_with_the_file(self):
        """It is set despite a lock, survives a move and a new content, and is not copied."""
        await self.put("old", b"1")
        await self.check(
            200, "LOCK", "/dav/old", LOCK.format("exclusive").encode(), timeout="Second-1"
        )
        await self.mark("/dav/old")
        self.now += 2
        await self.check(201, "MOVE", "/dav/old", destination="/dav/new")
        await self.put("new", b"2")
        await self.check(201, "COPY", "/dav/new", destination="/dav/copy")
        self.assertEqual(await self.favourites(FILES), ["new"])

    async def test_mark_survives_saving_through_a_temporary_file(self):
        await self.put("vault", b"1")
        await self.mark("/dav/vault")
        await self.put("vault.tmp", b"2")
        await self.check(204, "MOVE", "/dav/vault.tmp", destination="/dav/vault")
        self.assertEqual(await self.favourites(FILES), ["vault"])

    async def test_refused_request_marks_nothing(self):
        change = proppatch(_MARK.format(1) + "<x:colour>red</x:colour>")
        await self.check(403, "PROPPATCH", "/dav/note", change)
        self.assertEqual(await self.favourites(FILES), [])

    async def test_more_favourites_than_one_scan_reads(self):
        self.patch(favourites, "_SCANNED", 2)
        for number in range(6):
            await self.put(str(number), b"x")
            await self.mark(f"{FILES}/{number}")
        found = await self.list(f"{FILES}/", "oc:favorite")
        marked = [address for address in found if found[address][FAVOURITE].text == "1"]
        self.assertEqual(marked, [f"{FILES}/{number}" for number in range(6)])
