"""Listings and searches with the header X-NC-Paginate."""

from twisted.internet import reactor
from twisted.internet.defer import Deferred

from penncloud.services.files.tree.entries import ROOT
from tests.harness.costs import CostCase
from tests.tiers import second_tier
from tests.web.dav.client import properties
from tests.web.frontend import start_frontend
from tests.web.nextcloud.client import FILES

PROP = "<prop><getetag/></prop>"
FOLDER = "PROPFIND", FILES, f'<propfind xmlns="DAV:">{PROP}</propfind>'.encode()


def search(limit=1_000_000, order="descending", depth="infinity"):
    body = f"""<searchrequest xmlns="DAV:"><basicsearch><select>{PROP}</select>
      <from><scope><href>/files/ann</href><depth>{depth}</depth></scope></from>
      <where><like><prop><getcontenttype/></prop><literal>image/%</literal></like></where>
      <orderby><order><prop><getlastmodified/></prop><{order}/></order></orderby>
      <limit><nresults>{limit}</nresults></limit></basicsearch></searchrequest>"""
    return "SEARCH", "/remote.php/dav", body.encode()


class PagingTests(CostCase):
    async def add_photos(self, count, folder=ROOT):
        """Many have the same time, as after a copy."""
        home, names = self.cloud.files.home("ann"), [f"{each:04}.jpg" for each in range(count)]
        for number, name in enumerate(names):
            await home.create_file(folder, name, b"x", modified=1000.0 + number // 700)
        return names

    async def page(self, request, offset, count, token=None):
        """Return the names, the token and the total."""
        values = {"": "true", "-offset": offset, "-count": count, "-token": token}
        headers = {f"x-nc-paginate{name}": str(value) for name, value in values.items() if value}
        answer = await self.app.send(*request, headers)
        self.assertEqual(answer.status, 207, answer.body)
        names = [each.removeprefix(f"{FILES}/") for each in properties(answer)]
        token = answer.header("x-nc-paginate-token")
        self.assertEqual(answer.header("x-nc-paginate") == "true", bool(token or offset))
        return names, token, int(answer.header("x-nc-paginate-total"))

    async def all_pages(self, request, count):
        found, token, total = await self.page(request, 0, count)
        self.cells = []
        while token:
            self.table.cost.clear()
            names, token, _ = await self.page(request, len(found), count, token)
            self.cells.append(self.table.cost["cells"])
            found += names
        self.assertEqual(total, len(found))
        return found

    @second_tier
    async def test_more_than_5000_photos_arrive_at_the_cost_of_their_pages(self):
        names = await self.add_photos(5100)
        for request, expected in ((search(), names[::-1]), (FOLDER, ["", *names])):
            self.assertEqual(await self.all_pages(request, 200), expected)
            self.assertLess(max(self.cells), 3 * 200)

    async def test_pages_have_the_order_and_limit_of_the_query(self):
        folder = await self.cloud.files.home("ann").create_folder(ROOT, "in")
        await self.add_photos(5)
        await self.add_photos(4, folder.id)
        for request, total in (
            (search(), 9),
            (search(7), 7),
            (search(order="ascending"), 9),
            (search(depth="1"), 5),
            (FOLDER, 7),
        ):
            whole = await self.all_pages(request, 100)
            self.assertEqual(len(whole), total)
            for count in (1, 3):
                self.assertEqual(await self.all_pages(request, count), whole)

    async def test_any_offset_works_with_any_token(self):
        names = await self.add_photos(9)
        tokens = [(await self.page(each, 3, 3))[1] for each in (search(), FOLDER)]
        for request, expected in ((search(), names[::-1]), (FOLDER, ["", *names])):
            for token in (*tokens, None, "damaged!", "kwEC"):
                for offset in (0, 2, 5, 7, 10**18):
                    found, _, _ = await self.page(request, offset, 3, token)
                    self.assertEqual(found, expected[offset : offset + 3])

    async def test_another_frontend_continues_without_a_gap_after_a_deletion(self):
        names = await self.add_photos(6)
        _, token, _ = await self.page(FOLDER, 0, 3)
        await self.app.send("DELETE", f"{FILES}/{names[0]}")
        other = start_frontend(reactor, table=self.table, now=lambda: self.now)
        self.addCleanup(lambda: Deferred.fromCoroutine(other.stop()))
        headers, self.app = self.app.headers, other.browser()
        self.app.headers |= headers
        self.assertEqual((await self.page(FOLDER, 3, 3, token))[0], names[2:5])
