"""Searches as the phone apps send them."""

from __future__ import annotations

from tests.web.dav.client import properties
from tests.web.nextcloud.client import FILES, OC, ClientCase

_SEARCH = """<?xml version="1.0"?>
<d:searchrequest xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns" xmlns:nc="http://nextcloud.org/ns">
<d:basicsearch>
  <d:select><d:prop><oc:fileid/><d:getcontenttype/><oc:favorite/></d:prop></d:select>
  <d:from><d:scope><d:href>{scope}</d:href><d:depth>infinity</d:depth></d:scope></d:from>
  <d:where>{where}</d:where>
  <d:limit><d:nresults>{limit}</d:nresults></d:limit>
</d:basicsearch></d:searchrequest>"""
_MEDIA = """
<d:and>
  <d:or>
    <d:like><d:prop><d:getcontenttype/></d:prop><d:literal>image/%</d:literal></d:like>
    <d:like><d:prop><d:getcontenttype/></d:prop><d:literal>video/%</d:literal></d:like>
  </d:or>
  <d:or><d:and>
    <d:lt><d:prop><nc:metadata-photos-original_date_time/></d:prop><d:literal>{before}</d:literal></d:lt>
    <d:gt><d:prop><d:getlastmodified/></d:prop><d:literal>1970-01-01T00:00:00Z</d:literal></d:gt>
  </d:and></d:or>
</d:and>"""
_NAME = "<d:like><d:prop><d:displayname/></d:prop><d:literal>%{}%</d:literal></d:like>"
_FAVOURITES = """<?xml version="1.0"?>
<oc:filter-files xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns">
  <d:prop><oc:fileid/></d:prop><oc:filter-rules><oc:favorite>1</oc:favorite></oc:filter-rules>
</oc:filter-files>"""


class SearchTests(ClientCase):
    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        for number, name in enumerate(("a.jpg", "2026/b.mp4", "2026/trip/c.JPEG", "notes.txt")):
            await self.put(
                name, b"x", x_oc_mtime=f"{1_600_000_000 + number}", x_nc_webdav_auto_mkcol="1"
            )

    async def search(self, where: str, *, scope: str = "/files/ann", limit: int = 100) -> list[str]:
        """Return the addresses below the user's folder."""
        body = _SEARCH.format(scope=scope, where=where, limit=limit).encode()
        found = properties(await self.check(207, "SEARCH", "/remote.php/dav/", body))
        return [address.removeprefix(f"{FILES}/") for address in found]

    async def test_photos_and_videos(self) -> None:
        """The latest come first. The app continues with the date of the last one."""
        media = _MEDIA.format(before=1_700_000_000)
        self.assertEqual(await self.search(media, limit=2), ["2026/trip/c.JPEG", "2026/b.mp4"])
        media = _MEDIA.format(before=1_600_000_001)
        self.assertEqual(await self.search(media), ["a.jpg"])

    async def test_oldest_first(self) -> None:
        body = _SEARCH.format(
            scope="/files/ann", where=_MEDIA.format(before=1_700_000_000), limit=2
        )
        order = "<d:order><d:prop><d:getlastmodified/></d:prop><d:ascending/></d:order>"
        body = body.replace("</d:where>", f"</d:where><d:orderby>{order}</d:orderby>")
        found = properties(await self.check(207, "SEARCH", "/remote.php/dav/", body.encode()))
        self.assertEqual(list(found), [f"{FILES}/a.jpg", f"{FILES}/2026/b.mp4"])

    async def test_range_can_be_wider_than_the_times_of_files(self) -> None:
        date = "<d:literal>0001-01-01T00:00:00Z</d:literal>"
        where = f"<d:gt><d:prop><d:getlastmodified/></d:prop>{date}</d:gt>"
        self.assertEqual(
            await self.search(where, scope="/files/ann/2026/trip"), ["2026/trip/c.JPEG"]
        )

    async def test_recent_uploads_include_old_photos(self) -> None:
        self.now += 100
        await self.put("old.jpg", b"x", x_oc_mtime="1000")
        where = (
            f"<d:gt><d:prop><nc:upload_time/></d:prop><d:literal>{self.now - 1}</d:literal></d:gt>"
        )
        self.assertEqual(await self.search(where), ["old.jpg"])
        self.assertEqual(await self.text(f"{FILES}/old.jpg", "nc:upload_time"), "1700000100")

    async def test_names(self) -> None:
        self.assertEqual(await self.search(_NAME.format("TRIP")), ["2026/trip/"])
        self.assertEqual(await self.search(_NAME.format("*")), [])
        found = await self.search(_NAME.format(""), scope="/files/ann/2026/trip")
        self.assertEqual(found, ["2026/trip/c.JPEG"])

    async def test_favourites(self) -> None:
        change = '<d:propertyupdate xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns">'
        change += "<d:set><d:prop><oc:favorite>1</oc:favorite></d:prop></d:set></d:propertyupdate>"
        await self.check(207, "PROPPATCH", f"{FILES}/2026/b.mp4", change.encode())
        self.assertEqual(await self.text(f"{FILES}/2026/b.mp4", "oc:favorite"), "1")
        answer = await self.check(207, "REPORT", f"{FILES}/", _FAVOURITES.encode())
        self.assertEqual(list(properties(answer)), [f"{FILES}/2026/b.mp4"])
        favourite = "<d:eq><d:prop><oc:favorite/></d:prop><d:literal>yes</d:literal></d:eq>"
        self.assertEqual(await self.search(favourite), ["2026/b.mp4"])

    async def test_number(self) -> None:
        """Links in the apps and in the browser have the number of a file."""
        found = await self.list(f"{FILES}/2026/trip/", "oc:fileid")
        number = found[f"{FILES}/2026/trip/c.JPEG"][f"{OC}fileid"].text
        where = f"<d:eq><d:prop><oc:fileid/></d:prop><d:literal>{number}</d:literal></d:eq>"
        self.assertEqual(await self.search(where), ["2026/trip/c.JPEG"])
        browser = self.frontend.browser()
        await browser.log_in("ann")
        answer = await browser.get(f"/index.php/f/{number}")
        self.assertEqual(answer.header("location"), "/files/2026/trip")
        self.assertEqual((await browser.get("/index.php/f/123")).status, 404)

    async def test_search_field(self) -> None:
        [provider] = await self.ocs("GET", "search/providers")
        url = f"search/providers/{provider['id']}/search"
        found = await self.ocs("GET", url, term="J g", limit=1)
        self.assertEqual(len(found["entries"]), 1)
        more = await self.ocs("GET", url, term="J g", limit=1, cursor=found["cursor"])
        self.assertIsNone(more["cursor"])
        paths = {each["attributes"]["path"] for each in found["entries"] + more["entries"]}
        self.assertEqual(paths, {"/a.jpg", "/2026/trip/c.JPEG"})
        self.assertEqual((await self.ocs("GET", url, term=" "))["entries"], [])

    async def test_invalid_queries(self) -> None:
        for where in (
            "",
            "<d:contains>x</d:contains>",
            "<d:gt><d:prop><d:getlastmodified/></d:prop><d:literal>soon</d:literal></d:gt>",
            f"<d:gt><d:prop><oc:size/></d:prop><d:literal>{'1' * 5000}</d:literal></d:gt>",
            "<d:and>" + "<d:is-collection/>" * 101 + "</d:and>",
        ):
            body = _SEARCH.format(scope="/files/ann", where=where, limit=1).encode()
            await self.check(400, "SEARCH", "/remote.php/dav/", body)
        body = _SEARCH.format(scope="/files/bob", where=_NAME, limit=1).encode()
        await self.check(403, "SEARCH", "/remote.php/dav/", body)
