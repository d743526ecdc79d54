"""Requests of Nextcloud's phone and desktop apps, taken from their source code."""

from __future__ import annotations

import json
from typing import Any
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

from tests.web.dav.client import DavCase, properties

OC = "{http://owncloud.org/ns}"
NC = "{http://nextcloud.org/ns}"
FILES = "/remote.php/dav/files/ann"
_NAMESPACES = 'xmlns:d="DAV:" xmlns:oc="http://owncloud.org/ns" xmlns:nc="http://nextcloud.org/ns"'


class ClientCase(DavCase):
    """A frontend, and a client with an app password of the user ann."""

    async def ocs(self, method: str, path: str, /, version: str = "v2", **fields: Any) -> Any:
        """Return the data of a successful request."""
        code, data = await self.ocs_status(method, path, version, **fields)
        self.assertEqual(code, {"v1": 100, "v2": 200}[version], data)
        return data

    async def ocs_status(
        self, method: str, path: str, /, version: str = "v2", **fields: Any
    ) -> tuple[int, Any]:
        """Return the status code and the data, or the message of an error."""
        address = f"/ocs/{version}.php/{path}?format=json"
        encoded = urlencode({name: str(value) for name, value in fields.items()})
        headers = {"OCS-APIRequest": "true"}
        if method in ("POST", "PUT"):
            headers["Content-Type"] = "application/x-www-form-urlencoded; charset=utf-8"
            answer = await self.browser.send(method, address, encoded.encode(), headers)
        else:
            answer = await self.browser.send(method, f"{address}&{encoded}", None, headers)
        ocs = json.loads(answer.body)["ocs"]
        code = ocs["meta"]["statuscode"]
        return code, ocs["data"] if code in (100, 200) else ocs["meta"]["message"]

    async def list(
        self, address: str, *names: str, depth: str = "1"
    ) -> dict[str, dict[str, ElementTree.Element]]:
        """Return properties such as `oc:id` by address and name."""
        prop = "".join(f"<{name}/>" for name in names)
        body = f"<d:propfind {_NAMESPACES}><d:prop>{prop}</d:prop></d:propfind>"
        return properties(await self.check(207, "PROPFIND", address, body.encode(), depth=depth))

    async def text(self, address: str, name: str) -> str:
        """Return the text of one property."""
        [found] = (await self.list(address, name, depth="0")).values()
        return next(iter(found.values())).text or "" if found else ""

    async def put(self, name: str, content: bytes, **headers: str) -> Any:
        answer = await self.send("PUT", f"{FILES}/{quote(name)}", content, **headers)
        self.assertIn(answer.status, (201, 204), answer.body)
        return answer
