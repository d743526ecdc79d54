"""Filters of the search for files, the order of galleries, and who has changed a file."""

import json
import re
from html import unescape
from io import BytesIO
from urllib.parse import urlencode

from PIL import ExifTags, Image

from penncloud.services.files.contents.photo_sizes import PHOTO_SIZE_ROWS
from penncloud.services.files.home.sorting import list_sorted
from penncloud.store.table import scan_all
from tests.harness.costs import count_reads
from tests.harness.jobs import run_due_jobs
from tests.web.files.case import HTML, MIDNIGHT, TermsCase, address

DAY_S = 86_400


def photo(taken):
    exif, output = Image.Exif(), BytesIO()
    if taken:
        exif.get_ifd(ExifTags.IFD.Exif)[ExifTags.Base.DateTimeOriginal] = taken
    Image.new("RGB", (6, 4)).save(output, "JPEG", exif=exif)
    return output.getvalue()


def names_in(page):
    names = re.findall(r'<td role="cell" class="name">.*?<bdi>([^<{]*)<', page.text)
    return [unescape(each) for each in names]


class FindingCase(TermsCase):
    async def put(self, path, content=b"x", days_ago=0, user="ann"):
        home, (*folder, name) = self.cloud.files.home(user), path.split("/")
        modified = MIDNIGHT - 3600 - days_ago * DAY_S
        await home.create_file((await home.resolve(folder)).id, name, content, modified=modified)

    async def run_jobs(self):
        for _ in range(5):
            self.now += 11
            await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)


class FilterTests(FindingCase):
    async def setUp(self):
        await super().setUp()
        await self.dav("ann", 201, "MKCOL", "docs/Old%20plans")
        await self.put("budget.PDF", days_ago=1)
        await self.put("docs/budget.xlsx", days_ago=2)
        await self.put("docs/minutes.txt", b"We agreed on the budget.", days_ago=3)
        await self.put("docs/Old plans/budget.pdf", days_ago=400)
        await self.run_jobs()

    async def search(self, text, user="ann"):
        return await (await self.pages(user)).get(f"/file/search?{urlencode({'q': text})}", **HTML)

    async def test_filters_apply_to_names_and_contents_with_or_without_words(self):
        for text, expected in {
            "is:pdf": ["budget.PDF", "budget.pdf"],
            "Budget IS:Spreadsheets": ["budget.xlsx"],
            "budget is:document": ["minutes.txt"],
            "budget is:pdf is:spreadsheet newer_than:30d": ["budget.PDF", "budget.xlsx"],
            "budget on:2022": ["budget.pdf"],
            "budget in:docs": ["budget.xlsx", "budget.pdf", "minutes.txt"],
            'budget in:"/docs/Old plans/"': ["budget.pdf"],
            'budget in:"Docs/old plans"': ["budget.pdf"],
            "plans is:folder": ["Old plans"],
        }.items():
            self.assertEqual(names_in(await self.search(text)), expected, text)

    async def test_a_wrong_filter_is_named(self):
        for text, message in {
            "is:unread": "The types of files are document,",
            "in:nowhere": "There is no folder “nowhere”.",
            "after:soon": "“soon” is not",
            "from:bob": "Files can be filtered with",
        }.items():
            self.assertIn(message, (await self.search(text)).text)

    async def test_the_menus_replace_their_own_filter(self):
        page, ann = await self.search("is:spreadsheet budget"), await self.pages("ann")
        for label in ("PDF files", "docs", "docs / Old plans"):
            page = await ann.get(address(f'href="([^"]+)"><bdi>{label}</bdi>', page.text), **HTML)
        self.assertEqual(names_in(page), ["budget.pdf"])
        self.assertEqual(
            address('name="q" value="(.+?)"', page.text), 'in:"docs/Old plans" is:pdf budget'
        )

    async def test_only_shared_files_are_found_and_the_api_has_the_filters(self):
        await self.api("ann").call("POST", "/shares", {"path": "/docs", "recipient": "bob"})
        found = await self.api("bob").call("GET", "/search?q=is:pdf")
        self.assertEqual([each["title"] for each in found["results"]], ["budget.pdf"])


class GalleryTests(FindingCase):
    TAKEN = ("b.jpg", "d.jpg", "c.jpg", "a.jpg")

    async def setUp(self):
        await super().setUp()
        await self.dav("ann", 201, "MKCOL", "trip")
        await self.put("trip/a.jpg", photo("2023:07:02 09:00:00"), days_ago=3)
        await self.put("trip/b.jpg", photo("1998:07:01 18:00:00"), days_ago=2)
        await self.put("trip/c.jpg", photo(""), days_ago=400)
        await self.put("trip/d.jpg", photo("0000:00:00 00:00:00"), days_ago=500)
        await self.run_jobs()

    async def order(self, url="/files/trip", user="ann"):
        return tuple(names_in(await (await self.pages(user)).get(url, **HTML)))

    async def test_photos_are_in_the_order_taken_for_everybody(self):
        await self.api("ann").call("POST", "/shares", {"path": "/trip", "recipient": "bob"})
        link = await self.api("ann").call("POST", "/links", {"path": "/trip"})
        self.assertEqual(await self.order(), self.TAKEN)
        self.assertEqual(await self.order(user="bob"), self.TAKEN)
        self.assertEqual(await self.order(f"/s/{link['id']}"), self.TAKEN)
        self.assertEqual(await self.order("/files/trip?sort=name"), tuple(sorted(self.TAKEN)))

    async def test_pages_continue_in_that_order(self):
        ann = await self.pages("ann")
        folder = address('data-folder="(.+?)"', (await ann.get("/files/trip", **HTML)).text)
        query, names = {"folder": folder, "limit": 3}, []
        for _ in range(2):
            page = json.loads((await ann.get(f"/file/list?{urlencode(query)}")).body)
            names += [each["name"] for each in page["entries"]]
            query |= {"cursor": page["cursor"], "sort": page["sort"]}
        self.assertEqual((tuple(names), query["cursor"]), (self.TAKEN, ""))

    async def pages_of(self, path, limit, user="ann", **options):
        home, names, cursor = self.cloud.files.home(user), [], None
        folder = await home.resolve(path)
        while not names or cursor:
            page = await list_sorted(
                home, folder.id, "taken", cursor=cursor, limit=limit, **options
            )
            names += [each.name for each in page.entries]
            cursor = page.cursor
        return names

    async def test_pages_have_subfolders_first_and_equal_times_by_name(self):
        await self.dav("ann", 201, "MKCOL", "trip/raw")
        for name in ("e10.mp4", "e9.mp4", ".DS_Store"):
            await self.put(f"trip/{name}", days_ago=450)
        await self.run_jobs()
        for limit in (1, 2, 7):
            self.assertEqual(
                await self.pages_of(["trip"], limit),
                ["raw", "b.jpg", "d.jpg", "e9.mp4", "e10.mp4", "c.jpg", "a.jpg"],
            )
            self.assertEqual(
                await self.pages_of(["trip"], limit, descending=True, with_hidden=True),
                ["raw", "a.jpg", "c.jpg", ".DS_Store", "e9.mp4", "e10.mp4", "d.jpg", "b.jpg"],
            )

    async def test_order_follows_changes_of_files_and_shares(self):
        await self.put("own.txt", days_ago=450, user="bob")
        for name in ("c.jpg", "d.jpg"):
            await self.api("ann").call(
                "POST", "/shares", {"path": f"/trip/{name}", "recipient": "bob"}
            )
        self.assertEqual((await self.pages_of([], 1, "bob"))[-3:], ["d.jpg", "own.txt", "c.jpg"])
        self.assertEqual(tuple(await self.pages_of(["trip"], 1)), self.TAKEN)
        await self.dav("ann", 204, "DELETE", "trip/d.jpg")
        await self.put("trip/e.jpg", photo("1990:01:01 00:00:00"))
        self.assertEqual(await self.pages_of(["trip"], 1), ["b.jpg", "c.jpg", "a.jpg", "e.jpg"])
        await self.run_jobs()
        self.assertEqual(await self.pages_of(["trip"], 1), ["e.jpg", "b.jpg", "c.jpg", "a.jpg"])
        self.assertEqual((await self.pages_of([], 1, "bob"))[-2:], ["own.txt", "c.jpg"])

    async def test_later_pages_cost_the_same_in_a_larger_gallery(self):
        home, costs = self.cloud.files.home("ann"), []
        folder = await home.resolve(["trip"])
        for numbers in range(4), range(4, 20):
            for number in numbers:
                await self.put(f"trip/{number}.mp4")
            cursor = None
            for _ in range(3):
                reads = count_reads(self.table, b"")
                page = await list_sorted(home, folder.id, "taken", cursor=cursor, limit=2)
                cursor = page.cursor
            costs.append(dict(reads))
        self.assertEqual(costs[0], costs[1])

    async def test_photos_that_the_previous_release_has_measured_are_read_again(self):
        row = PHOTO_SIZE_ROWS.row("ann")
        for cell in [each async for each in scan_all(self.table, row, b"")]:
            await self.table.put(
                row, cell.col, re.sub(rb',"(taken|has_times)":\w+', b"", cell.value)
            )
        self.assertNotEqual(await self.order(), self.TAKEN)
        await self.run_jobs()
        self.assertEqual(await self.order(), self.TAKEN)


class AuthorTests(FindingCase):
    async def test_the_list_names_others_who_have_changed_a_file(self):
        share = {"path": "/docs", "recipient": "bob", "can_edit": True}
        await self.api("ann").call("POST", "/shares", share)
        await self.put("docs/new.txt", user="bob")
        page = await (await self.pages("ann")).get("/files/docs", **HTML)
        self.assertEqual(re.findall('class="author"><bdi>(.+?)<', page.text), ["bob"])
