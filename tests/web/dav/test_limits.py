"""Small requests cause little work: past a limit, there is a refusal that names it."""

import re
from xml.etree import ElementTree

from twisted.internet import reactor
from twisted.protocols.policies import ProtocolWrapper, WrappingFactory
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.scheduling.long_work import Pace
from penncloud.web.core import forms
from penncloud.web.core.errors import WebError
from penncloud.web.dav.core import xml
from penncloud.web.dav.core.properties import MAX_LISTED_LOCKS
from penncloud.web.files import _zip
from tests.web.dav.client import DAV, LOCK, properties, proppatch, statuses
from tests.web.nextcloud.client import ClientCase


def names(count):
    return "".join(f"<x:p{number}/>" for number in range(count))


def propfind(elements, namespace="urn:x"):
    return f'<propfind xmlns="DAV:" xmlns:x="{namespace}"><prop>{elements}</prop></propfind>'


def search(elements, literal="%"):
    return (
        f'<searchrequest xmlns="DAV:" xmlns:x="urn:x"><basicsearch><select><prop>{elements}</prop></select>'
        "<from><scope><href>/files/ann</href></scope></from><where><like><prop><displayname/></prop>"
        f"<literal>{literal}</literal></like></where></basicsearch></searchrequest>"
    )


class XmlTests(ClientCase):
    async def refused(self, status, text, method, path, body, *, encoding="utf-8", **headers):
        answer = await self.check(status, method, path, body.encode(encoding), **headers)
        self.assertIn(text, answer.text)

    async def test_number_of_properties_is_limited_everywhere(self):
        await self.put("a", b"x")
        answer = await self.check(207, "PROPFIND", "/dav/a", propfind(names(256) * 3).encode())
        self.assertEqual(len(statuses(answer)), 256)
        include = (
            propfind(names(257))
            .replace("<prop>", "<allprop/><include>")
            .replace("/prop>", "/include>")
        )
        for method, path, body in (
            ("PROPFIND", "/dav/", propfind(names(257))),
            ("PROPFIND", "/dav/", include),
            ("PROPPATCH", "/dav/a", proppatch(names(257)).decode()),
            ("PROPPATCH", "/dav/a", proppatch(names(257), "remove").decode()),
            ("PROPFIND", "/remote.php/dav/trashbin/ann/trash", propfind(names(257))),
            ("SEARCH", "/remote.php/dav", search(names(257))),
        ):
            await self.refused(413, "at most 256 properties", method, path, body)

    async def test_namespaces_cannot_multiply_the_request(self):
        await self.refused(413, "32,768 char", "PROPFIND", "/dav/", propfind(names(200), "u" * 400))
        for encoding in ("utf-8", "utf-16"):
            body = propfind(names(1), "u" * 501)
            await self.refused(413, "500 characters", "PROPFIND", "/dav/", body, encoding=encoding)
        body = proppatch(names(1)).decode().replace("<prop>", f'<prop xml:lang="{"e" * 501}">')
        await self.refused(413, "500 characters", "PROPPATCH", "/dav/", body)

    async def test_elements_are_limited(self):
        await self.refused(413, "5,000 elements", "PROPFIND", "/dav/", propfind("<a/>" * 5000))
        await self.refused(400, "nested", "PROPFIND", "/dav/", propfind("<a>" * 99 + "</a>" * 99))

    async def test_search_pattern_is_limited(self):
        await self.refused(
            400, "500 characters", "SEARCH", "/remote.php/dav", search("", "%a" * 251)
        )

    async def test_header_if_is_limited(self):
        await self.check(207, "PROPFIND", "/dav/", IF="</dav/> (Not <a:b>)" * 80)
        await self.refused(400, "400 parts", "PROPFIND", "/dav/", "", IF="</dav/> (Not <a:b>)" * 81)

    async def test_long_responses_are_sent_in_pieces(self):
        for number in range(10):
            await self.put(f"{number}", b"x")
        self.patch(xml, "_FIRST_HELD_CHARS", 5000)
        self.patch(xml, "_HELD_CHARS", 5000)
        sent = bytearray()

        class Recording(ProtocolWrapper):
            def write(self, data):
                sent.extend(data)
                super().write(data)

            def writeSequence(self, data):
                self.write(b"".join(data))

        recording = WrappingFactory.forProtocol(Recording, self.frontend.site)
        port = reactor.listenTCP(0, recording, interface="127.0.0.1")
        self.addCleanup(port.stopListening)
        self.browser.base = f"http://127.0.0.1:{port.getHost().port}"
        for method, path, body, count in (
            ("PROPFIND", "/dav/", propfind(names(100)), 11),
            ("SEARCH", "/remote.php/dav", search(names(100)), 10),
        ):
            sent.clear()
            answer = await self.check(207, method, path, body.encode(), depth="1")
            sizes = [int(chunk, 16) for chunk in re.findall(rb"\r\n([0-9a-f]+)\r\n", sent)]
            self.assertEqual((len(properties(answer)), sum(sizes)), (count, len(answer.body)))
            self.assertLess(max(sizes), 10_000)

    async def test_only_some_of_many_shared_locks_are_listed(self):
        await self.put("a", b"x")
        for _ in range(MAX_LISTED_LOCKS + 1):
            last = await self.check(200, "LOCK", "/dav/", LOCK.format("shared").encode())
        answer = await self.check(207, "PROPFIND", "/dav/a")
        locks = list(ElementTree.fromstring(answer.body).iter(f"{DAV}activelock"))
        self.assertEqual(len(locks), MAX_LISTED_LOCKS)
        await self.check(204, "PUT", "/dav/a", b"y", IF=f"({last.header('lock-token')})")


class ZipTests(ClientCase):
    async def members(self, *selected):
        home = self.frontend.context.cloud.files.home("ann")
        entries = [await home.lookup((name,)) for name in selected]
        pace = Pace(self.frontend.context.environment)
        return [path async for path, _ in _zip._find_members(home, entries, pace)]

    async def test_repeated_selection_is_packed_once(self):
        await self.put("folder/a", b"x", x_nc_webdav_auto_mkcol="1")
        self.assertEqual(await self.members(*["folder"] * 3), ["folder", "folder/a"])

    async def test_paths_are_limited_in_bytes(self):
        await self.put("folder/a/b", b"x", x_nc_webdav_auto_mkcol="1")
        self.patch(_zip, "MAX_PATHS_BYTES", 15)
        with self.assertRaises(WebError) as caught:
            await self.members("folder")
        self.assertEqual(caught.exception.status, 413)


class FormTests(SynchronousTestCase):
    def test_too_many_fields_are_named_as_the_cause(self):
        self.assertEqual(len(forms.parse_form(b"&".join([b"a=b"] * 2000)).all("a")), 2000)
        error = self.assertRaises(WebError, forms.parse_form, b"&".join([b"a=b"] * 2001))
        self.assertIn("2,000 fields", str(error))

    def test_parts_are_limited_also_if_they_have_one_name(self):
        parser = forms.MultipartFormParser("multipart/form-data; boundary=b")
        one = b'--b\r\nContent-Disposition: form-data; name="a"\r\n\r\n\r\n'
        parser.feed(one * forms.MAX_PARTS)
        self.assertEqual(self.assertRaises(WebError, parser.feed, one).status, 413)
