"""WebDAV over real sockets."""

from __future__ import annotations

import hashlib
from typing import Any
from urllib.parse import quote, urlsplit
from xml.etree import ElementTree

from twisted.internet import reactor
from twisted.internet.defer import DeferredQueue
from twisted.protocols.basic import LineReceiver

from penncloud.platform.config import Cluster, Http
from penncloud.rpc.endpoints import client_endpoint, connect
from penncloud.services.base.rights import SYSTEM
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S
from tests.web.dav.client import DAV, LOCK, DavCase, properties, proppatch

ODD_NAMES = ("a b", ";%#?&=+", "100%25", "日本語.txt", "<b>&\"'", "..x", "x...", "C:\\x", "\ufffe")


class LoginTests(DavCase):
    async def test_password_is_required(self) -> None:
        """Clients learn from any request that they have to send a password. There are no cookies."""
        del self.browser.headers["Authorization"]
        for method in ("HEAD", "GET", "OPTIONS", "PROPFIND", "PUT"):
            answer = await self.check(401, method, "/dav/")
            self.assertIn("Basic", answer.header("www-authenticate"))
            self.assertEqual(answer.header("set-cookie"), "")

    async def test_mail_address_as_username(self) -> None:
        password = await self.frontend.context.cloud.authenticator.app_passwords.create(
            "ann", "Phone", requester=SYSTEM
        )
        self.log_in("Ann@penncloud", password)
        await self.check(207, "PROPFIND", "/dav/")
        self.log_in("ann@elsewhere.example", password)
        await self.check(401, "PROPFIND", "/dav/")

    async def test_windows(self) -> None:
        """Windows connects only if the root of the server supports WebDAV, too."""
        del self.browser.headers["Authorization"]
        answer = await self.check(200, "OPTIONS", "/")
        self.assertEqual(answer.header("dav").split(", ")[:2], ["1", "2"])
        self.assertEqual(answer.header("ms-author-via"), "DAV")

    async def test_session_of_a_browser_is_not_accepted(self) -> None:
        """If WebDAV accepted session cookies, pages of other sites could send requests with them."""
        del self.browser.headers["Authorization"]
        await self.browser.log_in("ann")
        await self.check(200, "GET", "/files/")
        await self.check(401, "GET", "/dav/")

    async def test_revoked_app_password(self) -> None:
        """The next request fails."""
        await self.check(207, "PROPFIND", "/dav/")
        passwords = self.frontend.context.cloud.authenticator.app_passwords
        for each in await passwords.all("ann"):
            await passwords.revoke("ann", each.id)
        await self.check(401, "PROPFIND", "/dav/")

    async def test_wrong_passwords_are_limited(self) -> None:
        for number in range(10):
            self.log_in("ann", f"wrong password {number}")
            await self.check(401, "GET", "/dav/")
        self.log_in("ann", "another wrong password")
        answer = await self.check(429, "GET", "/dav/")
        self.assertGreater(int(answer.header("retry-after")), 0)

    async def test_other_sites_cannot_send_requests(self) -> None:
        """A browser sends the password by itself once the user has entered it."""
        await self.check(403, "PUT", "/dav/x", b"x", origin="https://evil.example")


class FileTests(DavCase):
    async def test_odd_names(self) -> None:
        """Files are found under the addresses in a listing."""
        await self.check(201, "MKCOL", "/dav/new%20folder/")
        for name in ODD_NAMES:
            await self.check(201, "PUT", f"/dav/new%20folder/{quote(name, safe='')}", name.encode())
        found = await self.propfind("/dav/new%20folder", "displayname", depth="1")
        self.assertEqual(len(found), len(ODD_NAMES) + 1)
        self.assertIn("/dav/new%20folder/", found)
        for address in found:
            if not address.endswith("/"):
                answer = await self.check(200, "GET", address)
                self.assertIn(answer.text, ODD_NAMES)

    async def test_slash_in_a_name(self) -> None:
        await self.check(400, "PUT", "/dav/a%2Fb", b"x")

    @second_tier
    async def test_large_folder(self) -> None:
        """All pages of a folder are in one response."""
        for number in range(1100):
            await self.check(201, "MKCOL", f"/dav/{number}")
        found = await self.propfind("/dav/", "resourcetype", depth="1")
        self.assertEqual(len(found), 1101)

    async def test_depth(self) -> None:
        """Other depths than 0, 1 and infinity are refused."""
        answer = await self.check(400, "PROPFIND", "/dav/", depth="2")
        self.assertEqual(answer.header("content-type"), "application/xml; charset=utf-8")

    async def test_part_of_a_file(self) -> None:
        await self.check(201, "PUT", "/dav/x", b"0123456789")
        answer = await self.check(206, "GET", "/dav/x", range="bytes=2-4")
        self.assertEqual(answer.body, b"234")
        answer = await self.check(200, "HEAD", "/dav/x")
        self.assertEqual((answer.body, answer.header("content-length")), (b"", "10"))
        await self.check(400, "PUT", "/dav/x", b"ab", content_range="bytes 0-1/10")

    async def test_time_of_a_file(self) -> None:
        """Sync clients keep the time of a file, with a header or afterwards."""
        answer = await self.check(201, "PUT", "/dav/x", b"x", x_oc_mtime="1500000000")
        self.assertEqual(answer.header("x-oc-mtime"), "accepted")
        self.assertEqual(
            await self.text("/dav/x", "getlastmodified"), "Fri, 14 Jul 2017 02:40:00 GMT"
        )
        date = "Sat, 01 Jan 2000 00:00:00 GMT"
        for name, change in (
            ("standard", f"<getlastmodified>{date}</getlastmodified>"),
            ("nextcloud", "<lastmodified>946684800</lastmodified>"),
            (
                "windows",
                f'<Win32LastModifiedTime xmlns="urn:schemas-microsoft-com:">{date}</Win32LastModifiedTime>',
            ),
        ):
            await self.check(201, "PUT", f"/dav/{name}", b"x")
            await self.check(207, "PROPPATCH", f"/dav/{name}", proppatch(change))
            modified = await self.text(f"/dav/{name}", "getlastmodified")
            self.assertEqual(modified, date)

    async def test_checksum(self) -> None:
        """A file that was damaged during the upload is not stored. The checksum of others can be read."""
        checksum = "SHA1:" + hashlib.sha1(b"content").hexdigest()
        await self.check(400, "PUT", "/dav/x", b"damaged", oc_checksum=checksum)
        await self.check(404, "GET", "/dav/x")
        await self.check(201, "PUT", "/dav/x", b"content", oc_checksum=checksum)
        body = b'<propfind xmlns="DAV:"><prop><checksums xmlns="http://owncloud.org/ns"/></prop></propfind>'
        self.assertIn(checksum, (await self.check(207, "PROPFIND", "/dav/x", body)).text)

    async def test_conditions(self) -> None:
        """A client does not overwrite changes that it has not seen."""
        answer = await self.check(201, "PUT", "/dav/x", b"1", if_none_match="*")
        first = answer.header("etag")
        await self.check(412, "PUT", "/dav/x", b"2", if_none_match="*")
        answer = await self.check(204, "PUT", "/dav/x", b"2", if_match=first)
        self.assertNotEqual(answer.header("etag"), first)
        await self.check(412, "PUT", "/dav/x", b"3", if_match=first)
        await self.check(412, "DELETE", "/dav/x", if_match=first)
        await self.check(412, "DELETE", "/dav/x", If=f"([{first}])")
        await self.check(304, "GET", "/dav/x", if_none_match=answer.header("etag"))
        await self.check(412, "PUT", "/dav/new", b"x", if_match="*")
        self.assertEqual((await self.check(200, "GET", "/dav/x")).body, b"2")

    async def test_deleted_and_replaced_files_are_kept(self) -> None:
        """Files go to the trash, and earlier contents become versions."""
        await self.check(201, "PUT", "/dav/x", b"1")
        await self.check(204, "PUT", "/dav/x", b"2")
        await self.check(201, "PUT", "/dav/y", b"3")
        await self.check(204, "MOVE", "/dav/y", destination="/dav/x")
        await self.check(204, "DELETE", "/dav/x")
        context = self.frontend.context
        home = context.cloud.files.home("ann")
        trashed = (await home.trash.entries()).entries
        self.assertEqual([each.entry.name for each in trashed], ["x"])
        self.assertEqual(len(await home.versions(trashed[0].entry)), 2)

    async def test_destination(self) -> None:
        await self.check(201, "MKCOL", "/dav/a")
        for status, destination in (
            (502, "https://other.example/dav/b"),
            (404, "/files/b"),
            (409, "/dav/missing/b"),
            (409, "/dav/a/b"),
            (403, "/dav/a"),
            (403, "/dav/"),
        ):
            await self.check(status, "MOVE", "/dav/a", destination=destination)
        await self.check(400, "MOVE", "/dav/a")
        await self.check(201, "MKCOL", "/dav/a/b")
        # The folder would be replaced by a part of itself.
        await self.check(403, "MOVE", "/dav/a/b", destination="/dav/a")
        await self.check(201, "MOVE", "/dav/a/b", destination=f"{self.frontend.url}/dav/b%20c")
        await self.check(207, "PROPFIND", "/dav/b%20c")

    async def test_page_with_the_address(self) -> None:
        await self.browser.log_in("ann")
        page = await self.browser.get("/account/file-apps")
        self.assertIn("http://localhost:8080/dav/", page.text)
        self.assertIn("webdav://localhost:8080/dav/", page.text)
        self.assertIn("Windows only connects to addresses that begin with https://", page.text)

    async def test_folder_in_a_browser(self) -> None:
        self.assertIn("WebDAV", (await self.check(200, "GET", "/dav/")).text)


class PropertyTests(DavCase):
    async def test_stored_properties(self) -> None:
        """Any XML is returned as it was sent, and copied with the file."""
        await self.check(201, "PUT", "/dav/x", b"1")
        value = '<x:p xml:lang="fr"><y xmlns="urn:y" a="&lt;">é &amp; 1</y></x:p>'
        await self.check(207, "PROPPATCH", "/dav/x", proppatch(value))
        await self.check(204, "PUT", "/dav/x", b"2")
        await self.check(201, "COPY", "/dav/x", destination="/dav/y")
        (found,) = (await self.propfind("/dav/y")).values()
        expected = ElementTree.fromstring(f'<r xmlns:x="urn:x">{value}</r>')[0]
        self.assertEqual(
            ElementTree.canonicalize(ElementTree.tostring(found["{urn:x}p"])),
            ElementTree.canonicalize(ElementTree.tostring(expected)),
        )
        await self.check(207, "PROPPATCH", "/dav/x", proppatch("<x:p/>", "remove"))
        (found,) = (await self.propfind("/dav/x")).values()
        self.assertNotIn("{urn:x}p", found)

    async def test_all_changes_or_none(self) -> None:
        await self.check(201, "PUT", "/dav/x", b"1")
        change = proppatch("<x:p>1</x:p><getetag>2</getetag>")
        answer = await self.check(207, "PROPPATCH", "/dav/x", change)
        for text in ("403 Forbidden", "424 Failed", "cannot-modify-protected-property"):
            self.assertIn(text, answer.text)
        (found,) = (await self.propfind("/dav/x")).values()
        self.assertNotIn("{urn:x}p", found)

    async def test_size_is_limited(self) -> None:
        await self.check(201, "PUT", "/dav/x", b"1")
        change = proppatch(f"<x:p>{'x' * 20_000}</x:p>")
        await self.check(507, "PROPPATCH", "/dav/x", change)
        await self.check(413, "PROPPATCH", "/dav/x", b" " * 200_000)

    async def test_names_only(self) -> None:
        body = b'<propfind xmlns="DAV:"><propname/></propfind>'
        (found,) = properties(await self.check(207, "PROPFIND", "/dav/", body)).values()
        self.assertIn(f"{DAV}quota-used-bytes", found)
        self.assertTrue(all(not len(each) and not each.text for each in found.values()))

    async def test_dangerous_xml(self) -> None:
        """Entities could need much memory or read files of the server."""
        await self.check(201, "PUT", "/dav/x", b"1")
        for body in (
            '<!DOCTYPE r [<!ENTITY a "b">]><propfind xmlns="DAV:"><prop><x>&a;</x></prop></propfind>',
            '<!DOCTYPE propfind SYSTEM "file:///etc/passwd"><propfind xmlns="DAV:"><allprop/></propfind>',
            "<propfind",
            '<other xmlns="DAV:"/>',
            '<propfind xmlns="DAV:"/>',
        ):
            await self.check(400, "PROPFIND", "/dav/", body.encode())
        nested = "<x>" * 9000 + "</x>" * 9000
        await self.check(400, "PROPPATCH", "/dav/x", proppatch(nested))


class _RawClient(LineReceiver):
    """Collects the status codes of the responses on a connection."""

    transport: Any

    def __init__(self) -> None:
        self.statuses: DeferredQueue[int] = DeferredQueue()

    def lineReceived(self, line: bytes) -> None:
        if line.startswith(b"HTTP/"):
            self.statuses.put(int(line.split()[1]))


class LockTests(DavCase):
    async def lock(self, path: str, scope: str = "exclusive", **headers: str) -> str:
        """Lock a file or folder and return the header If for this lock."""
        body = LOCK.format(scope).encode()
        answer = await self.send("LOCK", path, body, **headers)
        self.assertIn(answer.status, (200, 201), answer.text)
        return f"({answer.header('lock-token')})"

    async def test_only_the_owner_can_change_a_locked_file(self) -> None:
        await self.check(201, "PUT", "/dav/x", b"1")
        token = await self.lock("/dav/x")
        for method in ("PUT", "DELETE", "PROPPATCH", "MOVE"):
            body = proppatch("<x:p/>") if method == "PROPPATCH" else None
            answer = await self.check(423, method, "/dav/x", body, destination="/dav/y")
            self.assertIn("lock-token-submitted", answer.text)
        await self.check(204, "PUT", "/dav/x", b"2", If=token)
        await self.check(204, "UNLOCK", "/dav/x", lock_token=token.strip("()"))
        await self.check(204, "DELETE", "/dav/x")

    async def begin_put(self, path: str, condition: str) -> _RawClient:
        """Send the headers of a PUT of one byte, and wait until the server asks for the body."""
        port = urlsplit(self.browser.base).port or 0
        client = await connect(client_endpoint(reactor, "127.0.0.1", port, PATIENCE_S), _RawClient)
        self.addCleanup(client.transport.abortConnection)
        client.transport.write(
            f"PUT {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\nIf: {condition}\r\n"
            f"Authorization: {self.browser.headers['Authorization']}\r\n"
            "Expect: 100-continue\r\n\r\n".encode()
        )
        self.assertEqual(await client.statuses.get(), 100)
        return client

    async def test_lock_during_a_small_upload(self) -> None:
        etag = (await self.check(201, "PUT", "/dav/x", b"1")).header("etag")
        client = await self.begin_put("/dav/x", f"([{etag}])")
        await self.lock("/dav/x")
        client.transport.write(b"2")
        self.assertEqual(await client.statuses.get(), 423)

    async def test_change_during_a_small_upload(self) -> None:
        etag = (await self.check(201, "PUT", "/dav/x", b"1")).header("etag")
        client = await self.begin_put("/dav/x", f"([{etag}])")
        await self.check(204, "PUT", "/dav/x", b"3")
        client.transport.write(b"2")
        self.assertEqual(await client.statuses.get(), 412)

    async def test_lock_expires(self) -> None:
        """Clients that crash do not keep files locked. Others renew their lock."""
        token = await self.lock("/dav/x", timeout="Second-600")
        self.now += 500
        await self.check(200, "LOCK", "/dav/x", If=token, timeout="Infinite, Second-600")
        self.now += 599
        await self.check(423, "PUT", "/dav/x", b"1")
        self.now += 3600
        await self.check(204, "PUT", "/dav/x", b"1")
        await self.check(412, "LOCK", "/dav/x", If=token)

    async def test_unused_name(self) -> None:
        """Locking an unused name creates an empty file, so that others cannot take the name."""
        token = await self.lock("/dav/x")
        self.assertEqual((await self.check(200, "GET", "/dav/x")).body, b"")
        await self.check(423, "PUT", "/dav/x", b"1")
        await self.check(204, "PUT", "/dav/x", b"1", If=token)

    async def test_locked_folder(self) -> None:
        """The lock includes everything below the folder, and its list of names."""
        await self.check(201, "MKCOL", "/dav/a")
        await self.check(201, "MKCOL", "/dav/a/b")
        token = await self.lock("/dav/a")
        await self.check(423, "PUT", "/dav/a/b/x", b"1")
        await self.check(423, "LOCK", "/dav/a/b", LOCK.format("shared").encode())
        await self.check(201, "PUT", "/dav/a/b/x", b"1", If=f"</dav/a> {token}")
        await self.check(423, "DELETE", "/dav/a")

    async def test_locked_file_in_a_folder(self) -> None:
        """The folder cannot be deleted, but other files in it can."""
        await self.check(201, "MKCOL", "/dav/a")
        await self.check(201, "PUT", "/dav/a/x", b"1")
        await self.check(201, "PUT", "/dav/a/y", b"1")
        await self.lock("/dav/a/x")
        await self.check(423, "DELETE", "/dav/a")
        await self.check(423, "MOVE", "/dav/a", destination="/dav/b")
        await self.check(204, "DELETE", "/dav/a/y")

    async def test_lock_does_not_move(self) -> None:
        token = await self.lock("/dav/x")
        await self.check(201, "MOVE", "/dav/x", destination="/dav/y", If=token)
        await self.check(204, "PUT", "/dav/y", b"1")
        await self.check(201, "PUT", "/dav/x", b"1")

    async def test_shared_locks(self) -> None:
        """Each owner of a shared lock can change the file."""
        first = await self.lock("/dav/x", "shared")
        second = await self.lock("/dav/x", "shared")
        await self.check(423, "LOCK", "/dav/x", LOCK.format("exclusive").encode())
        for token in (first, second):
            await self.check(204, "PUT", "/dav/x", b"1", If=token)
        (found,) = (await self.propfind("/dav/x", "lockdiscovery")).values()
        self.assertEqual(len(found[f"{DAV}lockdiscovery"]), 2)

    async def test_number_is_limited(self) -> None:
        await self.check(201, "PUT", "/dav/x", b"1")
        for _ in range(500):
            await self.lock("/dav/x", "shared")
        await self.check(507, "LOCK", "/dav/x", LOCK.format("shared").encode())


class QuotaTests(DavCase):
    config = Http(id="http-1", port=0, max_upload_bytes=5000)
    cluster = Cluster(quota_gb=0.000002)

    async def test_quota(self) -> None:
        """Programs show the free space, and uploads that need more fail."""
        await self.check(201, "PUT", "/dav/x", b"x" * 500)
        (found,) = (
            await self.propfind("/dav/", "quota-used-bytes", "quota-available-bytes")
        ).values()
        self.assertEqual([each.text for each in found.values()], ["500", "1500"])
        answer = await self.check(507, "PUT", "/dav/y", b"x" * 1600)
        self.assertIn("space", answer.text)
        await self.check(413, "PUT", "/dav/y", b"x" * 5001)


class SharedFolderTests(DavCase):
    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        context = self.frontend.context
        await context.cloud.accounts.create("bob", "correct horse")
        self.files = context.cloud.files
        for path in ("/dav/work", "/dav/work/team"):
            await self.check(201, "MKCOL", path)
        await self.check(201, "PUT", "/dav/work/team/plan", b"1")

    async def share(self, *, can_edit: bool) -> None:
        """Share the folder `work/team` with bob, whose requests are sent from now on."""
        team = await self.files.home("ann").lookup(["work", "team"])
        await self.files.shares("ann").share(team, "bob", can_edit=can_edit)
        self.log_in("bob", "correct horse")

    async def test_locks_are_shared(self) -> None:
        """Two users with an office program do not overwrite each other's changes."""
        body = LOCK.format("exclusive").encode()
        answer = await self.check(200, "LOCK", "/dav/work/team/plan", body)
        await self.share(can_edit=True)
        await self.check(423, "PUT", "/dav/team/plan", b"2")
        answer = await self.check(423, "LOCK", "/dav/team/plan", body)
        self.assertIn("/dav/team/plan", answer.text)
        answer = await self.check(201, "LOCK", "/dav/team/new", body)
        (found,) = (await self.propfind("/dav/team/new", "lockdiscovery")).values()
        root = found[f"{DAV}lockdiscovery"].findtext(f".//{DAV}lockroot/{DAV}href")
        self.assertEqual(root, "/dav/team/new")
        self.log_in("ann", self.password)
        await self.check(423, "PUT", "/dav/work/team/new", b"2")

    async def test_token_of_another_user_is_not_enough(self) -> None:
        """Only the owner of the files can remove the locks of others."""
        body = LOCK.format("exclusive").encode()
        token = (await self.check(200, "LOCK", "/dav/work/team/plan", body)).header("lock-token")
        await self.share(can_edit=True)
        await self.check(423, "PUT", "/dav/team/plan", b"2", If=f"({token})")
        await self.check(403, "LOCK", "/dav/team/plan", If=f"({token})")
        await self.check(403, "UNLOCK", "/dav/team/plan", lock_token=token)
        token = (await self.check(201, "LOCK", "/dav/team/new", body)).header("lock-token")
        self.log_in("ann", self.password)
        await self.check(204, "UNLOCK", "/dav/work/team/new", lock_token=token)

    async def test_editor_sets_a_locked_shared_file_aside_to_save_it(self) -> None:
        """vim on davfs2 saves in this way. The owner gets the new content, and no lock remains."""
        plan = await self.files.home("ann").lookup(["work", "team", "plan"])
        await self.files.shares("ann").share(plan, "bob", can_edit=True)
        self.log_in("bob", "correct horse")
        body = LOCK.format("exclusive").encode()
        token = (await self.check(200, "LOCK", "/dav/plan", body)).header("lock-token")
        await self.check(201, "MOVE", "/dav/plan", destination="/dav/plan~", If=f"({token})")
        token = (await self.check(201, "LOCK", "/dav/plan", body)).header("lock-token")
        await self.check(204, "PUT", "/dav/plan", b"2", If=f"({token})")
        await self.check(204, "DELETE", "/dav/plan~")
        await self.check(204, "UNLOCK", "/dav/plan", lock_token=token)
        self.log_in("ann", self.password)
        self.assertEqual((await self.check(200, "GET", "/dav/work/team/plan")).body, b"2")
        await self.check(204, "PUT", "/dav/work/team/plan", b"3")

    async def test_viewers_cannot_change_or_lock(self) -> None:
        await self.share(can_edit=False)
        self.assertEqual((await self.check(200, "GET", "/dav/team/plan")).body, b"1")
        await self.check(403, "PUT", "/dav/team/plan", b"2")
        await self.check(403, "LOCK", "/dav/team/plan", LOCK.format("exclusive").encode())

    async def test_viewers_cannot_remove_locks(self) -> None:
        """A lock token is not enough to unlock, because viewers can see all tokens."""
        body = LOCK.format("exclusive").encode()
        token = (await self.check(200, "LOCK", "/dav/work/team/plan", body)).header("lock-token")
        await self.share(can_edit=False)
        await self.check(403, "UNLOCK", "/dav/team/plan", lock_token=token)
        await self.check(403, "LOCK", "/dav/team/plan", If=f"({token})")
