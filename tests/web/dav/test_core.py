"""The core of WebDAV serves resources that are not files."""

from types import SimpleNamespace

from penncloud.web import server
from penncloud.web.dav.core.changes import SMALL_BYTES
from penncloud.web.dav.core.server import WebDav, reports
from tests.web.dav.client import DAV, LOCK, DavCase, properties, proppatch, statuses
from tests.web.dav.memory_tree import find_word, notes_tree

NOTES = "/notes/ann"
WORDS = 'words xmlns="urn:x"'


class NotesCase(DavCase):
    async def setUp(self):
        self.stored = {}

        def mount(app, context):
            dav = WebDav(app, context, notes_tree(self.stored))
            dav.mount("/notes/<user>", REPORT=reports({"{urn:x}find": find_word}))

        self.patch(server, "_PACKAGES", (*server._PACKAGES, SimpleNamespace(mount=mount)))
        await super().setUp()
        await self.check(201, "MKCOL", f"{NOTES}/work")
        self.etag = (await self.check(201, "PUT", f"{NOTES}/work/a", b"buy milk")).header("etag")


class CoreTests(NotesCase):
    async def test_content_is_stored_in_the_tree_and_not_in_the_files(self):
        large = b"x" * (SMALL_BYTES + 1)
        await self.check(204, "PUT", f"{NOTES}/work/a", large)
        self.assertEqual(self.stored["ann"]["work", "a"].text, large)
        self.assertEqual((await self.check(200, "GET", f"{NOTES}/work/a")).body, large)
        self.assertEqual(list(await self.propfind("/dav/", depth="1")), ["/dav/"])

    async def test_each_user_logs_in_to_a_tree_of_their_own(self):
        await self.frontend.context.cloud.accounts.create("bob", "correct horse")
        self.log_in("bob", "wrong")
        await self.check(401, "GET", f"{NOTES}/work/a")
        self.log_in("bob", "correct horse")
        await self.check(404, "GET", f"{NOTES}/work/a")
        self.assertEqual(list(await self.propfind("/notes/bob/", depth="1")), ["/notes/bob/"])

    async def test_tree_names_its_errors_and_its_compliance(self):
        answer = await self.check(415, "PUT", f"{NOTES}/b", b"\xff")
        self.assertIn("<s:message>A note has to be text.</s:message>", answer.text)
        self.assertEqual((await self.check(200, "OPTIONS", NOTES)).header("dav"), "1, 2, notes")

    async def test_core_checks_paths_and_conditions(self):
        await self.check(409, "PUT", f"{NOTES}/missing/a", b"x")
        await self.check(405, "PUT", f"{NOTES}/work", b"x")
        await self.check(405, "MKCOL", f"{NOTES}/work")
        await self.check(304, "GET", f"{NOTES}/work/a", if_none_match=self.etag)
        await self.check(412, "PUT", f"{NOTES}/work/a", b"x", if_none_match="*")
        await self.check(204, "PUT", f"{NOTES}/work/a", b"x", If=f"([{self.etag}])")
        await self.check(412, "DELETE", f"{NOTES}/work/a", if_match=self.etag)

    async def test_collections_are_copied_moved_deleted_and_listed(self):
        await self.check(201, "COPY", f"{NOTES}/work", destination=f"{NOTES}/copy")
        await self.check(201, "COPY", f"{NOTES}/work", destination=f"{NOTES}/empty", depth="0")
        await self.check(412, "MOVE", f"{NOTES}/copy", destination=f"{NOTES}/work", overwrite="F")
        await self.check(201, "MOVE", f"{NOTES}/copy", destination=f"{NOTES}/moved")
        await self.check(204, "DELETE", f"{NOTES}/work/a")
        self.assertCountEqual(
            await self.propfind(NOTES, depth="infinity"),
            [f"{NOTES}/{path}" for path in ("", "empty/", "moved/", "moved/a", "work/")],
        )

    async def test_live_properties_are_protected_and_others_are_stored(self):
        path = f"{NOTES}/work/a"
        answer = await self.check(207, "PROPPATCH", path, proppatch("<x:words/><x:p>1</x:p>"))
        self.assertEqual(statuses(answer), {"{urn:x}words": 403, "{urn:x}p": 424})
        await self.check(207, "PROPPATCH", path, proppatch("<x:p>2</x:p>"))
        (found,) = (await self.propfind(path, WORDS, 'p xmlns="urn:x"', "getetag")).values()
        self.assertCountEqual([each.text for each in found.values()], ["2", "2", self.etag])

    async def test_lock_on_a_collection_protects_its_members(self):
        answer = await self.check(200, "LOCK", f"{NOTES}/work", LOCK.format("exclusive").encode())
        token = answer.header("lock-token")
        await self.check(423, "PUT", f"{NOTES}/work/a", b"x")
        await self.check(423, "PROPPATCH", f"{NOTES}/work/a", proppatch("<x:p/>"))
        await self.check(204, "PUT", f"{NOTES}/work/a", b"x", If=f"({token})")
        (found,) = (await self.propfind(f"{NOTES}/work/a", "lockdiscovery")).values()
        root = found[f"{DAV}lockdiscovery"].findtext(f".//{DAV}lockroot/{DAV}href")
        self.assertEqual(root, f"{NOTES}/work/")
        await self.check(204, "UNLOCK", f"{NOTES}/work", lock_token=token)
        await self.check(204, "DELETE", f"{NOTES}/work")

    async def test_report_is_chosen_by_its_body(self):
        for name, text in (("b", b"call Bob"), ("c", b"no more milk")):
            await self.check(201, "PUT", f"{NOTES}/work/{name}", text)
        body = b'<find xmlns="urn:x" xmlns:d="DAV:" word="milk"><d:prop><words/></d:prop></find>'
        found = properties(await self.check(207, "REPORT", f"{NOTES}/work", body))
        words = {href: each["{urn:x}words"].text for href, each in found.items()}
        self.assertEqual(words, {f"{NOTES}/work/a": "2", f"{NOTES}/work/c": "3"})
        for other in (b'<other xmlns="urn:x"/>', b""):
            answer = await self.check(403, "REPORT", f"{NOTES}/work", other)
            self.assertIn("<d:supported-report/>", answer.text)
