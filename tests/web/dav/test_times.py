"""Every time that a client sets is kept."""

from __future__ import annotations

import msgspec
from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase
from werkzeug.http import http_date

from penncloud.services.files.tree.cells import put_entry
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.files.writing.editing import Editor
from penncloud.web.dav.files.metadata import parse_time
from tests.web.dav.client import DAV, proppatch, statuses
from tests.web.nextcloud.client import FILES, ClientCase

_WINDOWS = 'xmlns="urn:schemas-microsoft-com:"'
_DATE = "Sat, 01 Jan 2000 00:00:00 GMT"
_TIMES = {
    "0": "Thu, 01 Jan 1970 00:00:00 GMT",
    "-1": "Wed, 31 Dec 1969 23:59:59 GMT",
    "-315619200.5": "Thu, 31 Dec 1959 23:59:59 GMT",
    "946684800.9876543211": _DATE,
    "9.466848E8": _DATE,
    "4102444800": "Fri, 01 Jan 2100 00:00:00 GMT",
}


class ParserTests(SynchronousTestCase):
    def test_formats(self):
        for text in (
            " 946684800\n",
            _DATE,
            "Saturday, 01-Jan-00 00:00:00 GMT",
            "Sat Jan  1 00:00:00 2000",
            "Sat, 01 Jan 2000 01:00:00 +0100",
            "2000-01-01T00:00:00Z",
            "2000-01-01t00:00:00.000z",
            "1999-12-31T19:00:00-05:00",
            "2000-01-01T00:00:00",
        ):
            self.assertEqual(parse_time(text), 946684800, text)

    def test_invalid_times(self):
        for text in ("", "soon", "nan", "inf", "1e99", "946684800000000", "2000-13-01T00:00:00Z"):
            self.assertIsNone(parse_time(text), text)

    @settings(derandomize=True, deadline=None)
    @given(
        st.text("0123456789-+:.eTZ ", max_size=30) | st.floats().map(str) | st.datetimes().map(str)
    )
    def test_accepted_times_can_be_written(self, text):
        seconds = parse_time(text)
        if seconds is not None:
            self.assertEqual(parse_time(http_date(seconds)), seconds // 1)


class TimeTests(ClientCase):
    async def check_kept(self, method, path, body=None, *, result, **headers):
        """Send a request with both times, which the file or folder `result` must have then."""
        answer = await self.check(
            201, method, path, body, x_oc_mtime="-1", x_oc_ctime="-86400.25", **headers
        )
        self.assertEqual(answer.header("x-oc-mtime"), "accepted")
        self.assertEqual(answer.header("x-oc-ctime"), "accepted")
        self.assertEqual(await self.text(result, "d:getlastmodified"), _TIMES["-1"])
        self.assertEqual(await self.text(result, "d:creationdate"), "1969-12-30T23:59:59Z")
        self.assertEqual(await self.text(result, "nc:creation_time"), "-86401")

    async def test_forms_of_the_header(self):
        for header, date in _TIMES.items():
            answer = await self.put("file", b"x", x_oc_mtime=header)
            self.assertEqual(answer.header("x-oc-mtime"), "accepted")
            self.assertEqual(await self.text(f"{FILES}/file", "d:getlastmodified"), date)
            answer = await self.check(200, "GET", f"{FILES}/file")
            self.assertEqual(answer.header("last-modified"), date)
            await self.check(304, "GET", f"{FILES}/file", if_modified_since=date)

    async def test_invalid_header_is_not_confirmed(self):
        answer = await self.put("file", b"x", x_oc_mtime="soon")
        self.assertEqual(answer.header("x-oc-mtime"), "")

    async def test_headers_of_each_method(self):
        for name, content in (("small", b"x"), ("large", bytes(100_000))):
            await self.check_kept("PUT", f"{FILES}/{name}", content, result=f"{FILES}/{name}")
        await self.check_kept("MKCOL", f"{FILES}/made", result=f"{FILES}/made")
        await self.put("file", b"x")
        await self.check(201, "MKCOL", f"{FILES}/folder")
        await self.put("folder/inside", b"x")
        for method in ("COPY", "MOVE"):
            for name in ("file", "folder"):
                new = f"{FILES}/{method}-{name}"
                await self.check_kept(method, f"{FILES}/{name}", destination=new, result=new)

    async def test_header_of_a_move_or_copy_onto_a_file(self):
        for method in ("COPY", "MOVE"):
            await self.put("source", b"1")
            await self.put("target", b"2")
            await self.check(204, method, "/dav/source", destination="/dav/target", x_oc_mtime="0")
            self.assertEqual(await self.text("/dav/target", "d:getlastmodified"), _TIMES["0"])

    async def test_pages_show_the_earliest_and_latest_time(self):
        for name, time in (("early", "-11644473600"), ("late", "253402214400")):
            answer = await self.put(name, b"x", x_oc_mtime=time, x_oc_ctime=time)
            self.assertEqual(answer.header("x-oc-mtime"), "accepted")
        await self.browser.log_in("ann")
        page = await self.check(200, "GET", "/files/", accept="text/html")
        for year in ("1601-01-01", "9999-12-31"):
            self.assertIn(year, page.text)
        await self.check(200, "GET", "/file/zip?folder=root")

    async def test_headers_of_an_upload_in_chunks(self):
        upload = "/remote.php/dav/uploads/ann/1"
        await self.check(201, "MKCOL", upload)
        await self.check(201, "PUT", f"{upload}/1", b"x")
        new = f"{FILES}/file"
        await self.check_kept("MOVE", f"{upload}/.file", destination=new, result=new)

    async def test_properties_of_files_and_folders(self):
        changes = (
            f"<getlastmodified>{_DATE}</getlastmodified><creationdate>1960-01-01T01:00:00+01:00</creationdate>",
            "<lastmodified>946684800</lastmodified>"
            '<creation_time xmlns="http://nextcloud.org/ns">-315619200</creation_time>',
            f"<Win32CreationTime {_WINDOWS}>Fri, 01 Jan 1960 00:00:00 GMT</Win32CreationTime>"
            f"<Win32LastAccessTime {_WINDOWS}>{_DATE}</Win32LastAccessTime>"
            f"<Win32LastModifiedTime {_WINDOWS}>{_DATE}</Win32LastModifiedTime>"
            f"<Win32FileAttributes {_WINDOWS}>00000020</Win32FileAttributes>",
        )
        for number, change in enumerate(changes):
            await self.put(f"{number}/file", b"x", x_nc_webdav_auto_mkcol="1")
            for path in (f"/dav/{number}/file", f"/dav/{number}/"):
                answer = await self.check(207, "PROPPATCH", path, proppatch(change))
                self.assertEqual(set(statuses(answer).values()), {200})
                found = (await self.propfind(path))[path]
                self.assertEqual(found[f"{DAV}getlastmodified"].text, _DATE)
                self.assertEqual(found[f"{DAV}creationdate"].text, "1960-01-01T00:00:00Z")

    async def test_date_before_1970_in_a_property(self):
        await self.put("file", b"x")
        date = "Sun, 20 Jul 1969 20:17:40 GMT"
        change = proppatch(f"<getlastmodified>{date}</getlastmodified>")
        await self.check(207, "PROPPATCH", "/dav/file", change)
        self.assertEqual(await self.text("/dav/file", "d:getlastmodified"), date)

    async def test_invalid_property_changes_nothing(self):
        await self.put("file", b"x")
        change = proppatch("<lastmodified>0</lastmodified><creationdate>soon</creationdate>")
        answer = await self.check(207, "PROPPATCH", "/dav/file", change)
        self.assertEqual(statuses(answer), {f"{DAV}lastmodified": 424, f"{DAV}creationdate": 409})
        self.assertEqual(await self.text("/dav/file", "d:getlastmodified"), http_date(self.now))

    async def test_time_of_the_root_is_protected(self):
        change = proppatch("<lastmodified>0</lastmodified>")
        answer = await self.check(207, "PROPPATCH", "/dav/", change)
        self.assertEqual(statuses(answer), {f"{DAV}lastmodified": 403})

    async def test_new_content_keeps_the_time_of_creation(self):
        await self.put("file", b"1")
        self.now += 3600
        await self.put("file", b"2")
        self.assertEqual(await self.text("/dav/file", "d:creationdate"), "2023-11-14T22:13:20Z")

    async def test_time_of_creation_that_version_0_3_stored(self):
        await self.put("file", b"x")
        stored = {f"{DAV}creationdate": "<d:creationdate>1999-01-01T00:00:00Z</d:creationdate>"}
        tree = self.frontend.context.cloud.files.as_owner("ann")
        entry = await Editor(tree).change(Item(ROOT, "file"), properties=stored)
        await self.table.mutate(
            tree.row.name, put_entry(msgspec.structs.replace(entry, created=None))
        )
        answer = await self.check(207, "PROPFIND", "/dav/file")
        self.assertEqual(answer.text.count("<d:creationdate>"), 1)
        self.assertEqual(await self.text("/dav/file", "nc:creation_time"), "915148800")
