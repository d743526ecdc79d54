"""Finding files by their words: what the index follows, who finds what, and what it costs."""

from twisted.internet import reactor

from penncloud.platform.config import Cluster
from penncloud.services.base.blobs import BLOB_PREVIEWS, GRACE_S
from penncloud.services.base.text_index.query import parse_search
from penncloud.services.cloud import Cloud
from penncloud.services.files import word_search
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.tree.changes import RECENT
from penncloud.services.files.tree.entries import ROOT, VISITOR, Item
from penncloud.services.files.tree.rows import CLEANUP, FILE_ROWS, INDEXING
from penncloud.services.files.writing.uploads import Uploads
from penncloud.services.previews.renderer import Renderer
from penncloud.store.table import scan_all
from tests.harness.costs import CostCase
from tests.harness.documents import ReaderWithoutProcess
from tests.harness.jobs import run_due_jobs
from tests.services.migrations.converting import convert_again
from tests.services.previews.office_files import sample
from tests.web.team_case import TeamCase


class SearchCase(TeamCase):
    async def setUp(self):
        self.read, render = [], ReaderWithoutProcess.render
        self.patch(
            ReaderWithoutProcess, "render", lambda *args: self.read.append(1) or render(*args)
        )
        await super().setUp()
        self.table = self.cloud.table

    async def wait(self, seconds=INDEXING.delay_s):
        self.now += seconds
        while await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment):
            self.now += 5  # The job pauses between its steps.

    async def put(self, user, path, content, status=201):
        await self.dav(user, status, "PUT", path, content)

    async def search(self, user, text, limit=10):
        [section] = await self.cloud.search.find(user, parse_search(text), limit, kind="file")
        self.assertFalse(section.has_failed)
        return section.found

    async def paths(self, user, text):
        """Let the job run, and return the paths of the results."""
        await self.wait()
        results = (await self.search(user, text)).results
        return [each.url.removeprefix("/files/").partition("?")[0] for each in results]

    async def is_in_index(self, owner, word):
        index = self.cloud.files.words(owner).index
        found = index.find(await index.read_state(), parse_search(word).ranges)
        return bool([each async for each in found])

    async def cells(self, row):
        return [cell.col async for cell in scan_all(self.table, row)]


class FindingTests(SearchCase):
    async def test_result_has_a_snippet_and_opens_the_file(self):
        await self.put("sam", "Q1%20%231.docx", sample("report.docx"))
        await self.cloud.files.words("sam").update(Renderer(reactor))
        [result] = (await self.search("sam", "zurich centrif")).results
        self.assertEqual((result.title, result.place), ("Q1 #1.docx", "Files"))
        self.assertIn("The centrifuge in Zürich needs", result.snippet)
        self.assertIn("Q1 #1.docx", await self.words("sam", result.url))

    async def test_snippet_of_a_document_has_no_marks(self):
        text = (
            b"# Plan\n- [x] **Buy** a [lens](https://shop.example) for `a_b_c`, 2 * 3 * 4 in C# now"
        )
        await self.put("sam", "a.md", text)
        await self.wait()
        [result] = (await self.search("sam", "plan")).results
        self.assertEqual(result.snippet, "Plan Buy a lens for a_b_c, 2 * 3 * 4 in C# now")
        [result] = (await self.search("sam", "shop")).results
        self.assertIn("shop.example", result.snippet)

    async def test_page_marks_the_words_and_escapes_the_text(self):
        await self.put("sam", "a.txt", b"<i>cold</i> room")
        await self.wait()
        page = await (await self.pages("sam")).get("/file/search?q=cold")
        self.assertIn("&lt;i&gt;<mark>cold</mark>&lt;/i&gt; room", page.text)

    async def test_names_come_first_and_combine_with_words(self):
        for name, text in (("freezer.txt", b"freezer log"), ("a.md", b"cold freezer room")):
            await self.put("sam", name, text)
        await self.put("sam", "b.md", b"freezer: cold room")
        for text, expected in {
            "freezer": ["freezer.txt", "b.md", "a.md"],
            '"cold room"': ["b.md"],
            "freezer -room": ["freezer.txt"],
            "txt log": ["freezer.txt"],
            "freezer in:general": [],
        }.items():
            self.assertEqual(await self.paths("sam", text), expected, text)
        self.assertTrue((await self.search("sam", "freezer", limit=2)).has_more)
        self.assertFalse((await self.search("sam", "freezer", limit=3)).has_more)

    async def test_long_text(self):
        filler = "and so on " * 1000
        await self.put("sam", "a.txt", f"Zürich {filler} cold room {filler} preheat".encode())
        for text, is_found in {"zurich room": 1, "room -zurich": 0, '"room cold"': 0}.items():
            self.assertEqual(len(await self.paths("sam", text)), is_found, text)
        [result] = (await self.search("sam", "ROOM")).results
        self.assertRegex(result.snippet, "^….* on cold room and .*…$")

    async def test_search_that_gives_up_says_so(self):
        self.patch(word_search, "MAX_TEXTS", 2)
        for name in "abc":
            await self.put("sam", f"{name}.txt", b"room cold")
        await self.wait()
        self.assertIn("Only the newest", await self.words("sam", "/file/search?q=%22cold+room%22"))

    async def test_follows_overwrites_versions_copies_and_renaming(self):
        home = self.cloud.files.home("sam")
        await self.put("sam", "a.txt", b"helium")
        self.assertEqual(await self.paths("sam", "helium"), ["a.txt"])
        await self.put("sam", "a.txt", b"argon", 204)
        self.assertFalse((await self.search("sam", "helium")).results)
        self.assertEqual(await self.paths("sam", "argon"), ["a.txt"])
        [version] = await self.cloud.files.tree("sam").versions(await home.resolve(["a.txt"]))
        await home.restore_version(Item(ROOT, "a.txt"), version.number)
        self.assertEqual(await self.paths("sam", "helium"), ["a.txt"])
        self.assertEqual(await self.paths("sam", "argon"), [])
        await self.dav("sam", 201, "MOVE", "a.txt", to="b.txt")
        self.assertEqual(await self.paths("sam", "helium"), ["b.txt"])
        self.assertEqual(len(self.read), 2 + 1)  # and lab/data/run.csv
        await self.dav("sam", 201, "COPY", "b.txt", to="c.txt")
        self.assertEqual(sorted(await self.paths("sam", "helium")), ["b.txt", "c.txt"])

    async def test_file_that_a_program_saves_under_a_temporary_name(self):
        await self.put("sam", "a.txt", b"helium")
        await self.put("sam", "a.txt.tmp", b"argon")
        self.assertEqual(await self.paths("sam", "argon"), [])
        await self.dav("sam", 204, "MOVE", "a.txt.tmp", to="a.txt")
        self.assertEqual(await self.paths("sam", "argon"), ["a.txt"])

    async def test_trash_is_not_searched(self):
        await self.dav("sam", 201, "MKCOL", "box")
        for path in ("box/a.txt", "b.txt"):
            await self.put("sam", path, b"helium")
        for path in ("box", "b.txt"):
            await self.dav("sam", 204, "DELETE", path)
        self.assertEqual(await self.paths("sam", "helium"), [])
        trash = self.cloud.files.home("sam").trash
        for each in (await trash.entries()).entries:
            await trash.restore(each.id)
        self.assertEqual(await self.paths("sam", "helium"), ["b.txt", "box/a.txt"])

    async def test_new_files_take_one_run_of_the_job(self):
        await self.put("sam", "a.jpg", b"photo")
        await self.wait()
        await self.put("sam", "b.jpg", b"photo")
        await self.put("sam", "b.txt", b"helium")
        self.assertIsNone(await self.cloud.jobs.handlers[INDEXING]("sam"))
        self.assertTrue(await self.is_in_index("sam", "helium"))

    async def test_unreadable_file_is_read_once(self):
        await self.put("sam", "a.pdf", b"%PDF-1.4 damaged")
        await self.put("sam", "b.txt", b"helium")
        self.assertEqual(await self.paths("sam", "helium"), ["b.txt"])
        self.read.clear()
        await self.cloud.files.words("sam").rebuild()
        self.assertEqual((await self.search("sam", "helium")).note, word_search.STILL_INDEXING)
        self.assertEqual(await self.paths("sam", "helium"), ["b.txt"])
        self.assertEqual((self.read, (await self.search("sam", "helium")).note), ([], ""))


class AccessTests(SearchCase):
    async def share(self, path):
        body = {"path": path, "recipient": "bob"}
        return await self.api("sam").call("POST", "/shares", body)

    async def test_team_folder_is_searched_for_members_only(self):
        await self.put("ann", "lab/data/a.txt", b"helium")
        await self.cloud.groups.remove("lab", "bob")
        for user, expected in (("rita", ["lab/data/a.txt"]), ("bob", []), ("sam", [])):
            self.assertEqual(await self.paths(user, "helium"), expected)

    async def test_files_of_two_members_do_not_share_a_process(self):
        await self.wait()
        self.read.clear()
        for number, user in enumerate(("ann", "bob", "ann", "bob")):
            await self.put(user, f"lab/data/{number}.txt", b"helium")
            await self.put(user, f"lab/data/{number}.jpg", b"photo")
        self.assertEqual(len(await self.paths("ann", "helium")), 4)
        self.assertEqual(len(self.read), 4)  # words and sizes, for each of them

    async def test_each_file_of_a_visitor_has_its_own_process(self):
        await self.wait()
        self.read.clear()
        for name in ("a.txt", "b.txt"):
            await Uploads(self.cloud.files.as_owner("sam", VISITOR)).create_file(
                ROOT, name, b"neon"
            )
        self.assertEqual((len(await self.paths("sam", "neon")), len(self.read)), (2, 2))

    async def test_only_what_is_shared_is_found_and_counted(self):
        for path in ("top", "top/open", "top/open/below", "top/closed"):
            await self.dav("sam", 201, "MKCOL", path)
        for path in ("open/below/a.txt", "closed/single.txt", "closed/b.txt", "c.txt"):
            await self.put("sam", f"top/{path}", b"helium")
        await self.share("/top/open")
        await self.share("/top/closed/single.txt")
        await self.dav("sam", 201, "MOVE", "top/closed/single.txt", to="top/closed/private.txt")
        self.assertEqual(await self.paths("bob", "helium"), ["single.txt", "open/below/a.txt"])
        self.assertFalse((await self.search("bob", "helium", limit=2)).has_more)
        self.assertEqual(await self.paths("bob", "helium private"), [])
        await self.dav("sam", 201, "MOVE", "top/open/below", to="top/below")
        self.assertEqual(await self.paths("bob", "helium"), ["single.txt"])
        await self.cloud.grants.revoke(
            "files", "sam", await self.folder_id("bob", "single.txt"), "bob"
        )
        self.assertEqual(await self.paths("bob", "helium"), [])


class UpkeepTests(SearchCase):
    async def test_words_are_deleted_with_the_files(self):
        await self.dav("sam", 201, "MKCOL", "box")
        await self.put("sam", "box/a.txt", b"helium")
        for number in range(9):
            await self.put("sam", f"{number}.txt", b"argon")
        await self.wait()
        home = self.cloud.files.home("sam")
        text_row = BLOB_PREVIEWS.row((await home.resolve(["box", "a.txt"])).blob.id)
        self.assertEqual(await self.cells(text_row), [b"text"])
        await self.dav("sam", 204, "DELETE", "box")
        await home.trash.empty()
        for seconds in (CLEANUP.delay_s, GRACE_S, INDEXING.delay_s):
            await self.wait(seconds)
        self.assertEqual(await self.cells(text_row), [])
        self.assertTrue(await self.is_in_index("sam", "helium"))
        await self.wait(self.cloud.purging.delay_s)
        self.assertFalse(await self.is_in_index("sam", "helium"))
        self.assertEqual(len(await self.paths("sam", "argon")), 9)

    async def test_heir_finds_the_files_and_the_index_is_deleted(self):
        await self.put("sam", "a.txt", b"helium")
        await self.put("bob", "b.txt", b"argon")
        await self.wait()
        await self.cloud.deletions.start("sam", new_owner="bob", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("sam")
        self.assertEqual(await self.paths("bob", "helium"), ["sam/a.txt"])
        self.assertEqual(await self.cells(b"file-words/sam"), [])

    async def test_migration_finds_files_whose_records_an_old_server_has_deleted(self):
        await self.put("sam", "a.txt", b"argon")
        await self.wait()
        await self.put("sam", "b.txt", b"helium")
        await FILE_ROWS.open(self.table, "sam").delete_all(RECENT)
        self.assertEqual(await self.paths("sam", "helium"), [])
        await convert_again(self.cloud)
        self.assertEqual(await self.paths("sam", "helium"), ["b.txt"])

    async def test_restored_index_is_built_again(self):
        await self.put("sam", "a.txt", b"helium")
        await self.wait()
        blob = (await self.cloud.files.home("sam").resolve(["a.txt"])).blob
        await self.table.delete(BLOB_PREVIEWS.row(blob.id), b"text")
        await self.cloud.feature(FilesFeature).repair_restored(b"file-words/sam")
        await self.cloud.jobs.schedule_owner("sam")
        self.assertEqual(await self.paths("sam", "helium"), ["a.txt"])

    async def test_cleanup_keeps_the_records_that_the_job_needs_and_requests_it(self):
        await self.put("sam", "first.txt", b"argon")
        await self.wait()
        tree = self.cloud.files.as_owner("sam")
        for number in range(230):
            await Uploads(tree).create_file(ROOT, f"{number}.txt", b"helium w%dw" % number)
        await self.cloud.jobs.cancel(INDEXING, "sam")
        await self.cloud.files.clean_up("sam")
        self.assertEqual(await self.paths("sam", "w0w"), ["0.txt"])
        self.assertEqual(await self.paths("sam", "w229w"), ["229.txt"])

    async def test_switched_off(self):
        await self.put("sam", "a.txt", b"helium")
        await self.wait()
        self.cloud = Cloud(self.table, self.cloud.environment, Cluster(search_file_contents=False))
        self.read.clear()
        await Uploads(self.cloud.files.as_owner("sam")).create_file(ROOT, "helium.txt", b"argon")
        await self.cloud.files.clean_up("sam")
        self.assertEqual(await self.paths("sam", "helium"), ["helium.txt"])
        self.assertEqual((self.read, await self.cells(b"file-words/sam")), ([], []))


class CostTests(CostCase):
    async def setUp(self):
        await super().setUp()
        self.tree, self.words = self.cloud.files.as_owner("ann"), self.cloud.files.words("ann")

    async def add(self, number):
        await Uploads(self.tree).create_file(ROOT, f"{number:03}.txt", b"helium")

    async def requests(self):
        await self.words.rebuild()
        await self.index()
        return {}

    async def index(self):
        while await self.words.update(ReaderWithoutProcess()) is not None:
            pass

    async def test_indexing_and_finding_cost_the_same_in_a_large_folder(self):
        costs = []
        for size in (20, 150):
            await self.costs(size)
            await Uploads(self.tree).create_file(ROOT, f"new{size}.txt", b"argon")
            await word_search.search_files(self.cloud.files, "ann", parse_search("warm"), 5)
            self.table.cost.clear()
            await self.index()
            found = await word_search.search_files(
                self.cloud.files, "ann", parse_search("helium"), 5
            )
            costs.append((len(found.hits), self.table.cost["requests"], self.table.cost["cells"]))
        self.assertEqual(costs[0], costs[1])
