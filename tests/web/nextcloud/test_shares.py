from __future__ import annotations

from typing import Any

from tests.web.nextcloud.client import FILES, OC, ClientCase

_SHARES = "apps/files_sharing/api/v1/shares"


class ShareTests(ClientCase):
    async def setUp(self) -> None:  # type: ignore[override]
        await super().setUp()
        await self.frontend.context.cloud.accounts.create("bob", "correct horse")
        await self.check(201, "MKCOL", f"{FILES}/folder")
        await self.put("folder/file", b"abc")

    async def test_link(self) -> None:
        """A link works without an account, and its password and expiry can be changed."""
        share = await self.ocs("POST", _SHARES, path="/folder/file", shareType=3)
        visitor = self.frontend.browser()
        page = share["url"].removeprefix(self.frontend.url)
        self.assertEqual((await visitor.get(f"{page}?download=1")).text, "abc")
        path = f"{_SHARES}/{share['id']}"
        changed = await self.ocs("PUT", path, password="secret", expireDate="2030-01-31")
        self.assertEqual(changed["expiration"], "2030-01-31 00:00:00")
        self.assertEqual((await visitor.get(f"{page}?download=1")).status, 403)
        changed = await self.ocs("PUT", path, password="", expireDate="", permissions=1)
        self.assertIsNone(changed["expiration"])
        self.assertEqual((await visitor.get(f"{page}?download=1")).text, "abc")
        await self.ocs("DELETE", path)
        self.assertEqual((await visitor.get(page)).status, 404)

    async def test_user(self) -> None:
        found = await self.ocs("GET", "apps/files_sharing/api/v1/sharees", search="bo")
        [user] = found["users"]
        self.assertEqual(user["value"], {"shareType": 0, "shareWith": "bob"})
        fields: dict[str, Any] = {
            "path": "/folder",
            "shareType": 0,
            "shareWith": "bob",
            "permissions": 1,
        }
        share = await self.ocs("POST", _SHARES, **fields)
        self.assertEqual(share["permissions"], 1)
        share = await self.ocs("PUT", f"{_SHARES}/{share['id']}", permissions=15)
        self.assertEqual(share["permissions"], 15)

        [listed] = await self.ocs("GET", _SHARES, path="/folder")
        self.assertEqual(listed, share)
        self.assertEqual(await self.ocs("GET", _SHARES, path="/folder/file"), [])
        self.assertEqual(await self.ocs("GET", _SHARES, path="/", subfiles="true"), [share])
        found = await self.list(f"{FILES}/", "oc:share-types")
        self.assertEqual("".join(found[f"{FILES}/folder/"][f"{OC}share-types"].itertext()), "0")

        self.log_in("bob", "correct horse")
        [received] = await self.ocs("GET", _SHARES, shared_with_me="true")
        self.assertEqual((received["uid_owner"], received["path"]), ("ann", "/folder"))

    async def test_user_by_mail_address(self) -> None:
        found = await self.ocs("GET", "apps/files_sharing/api/v1/sharees", search="Bob@penncloud")
        self.assertEqual([user["label"] for user in found["exact"]["users"]], ["bob"])
        share = await self.ocs(
            "POST", _SHARES, path="/folder", shareType=0, shareWith="bob@penncloud"
        )
        self.assertEqual(share["share_with"], "bob")

    async def test_errors(self) -> None:
        """Errors have messages that clients can show."""
        cases: tuple[tuple[dict[str, Any], int], ...] = (
            ({"path": "/missing", "shareType": 3}, 404),
            ({"path": "/folder", "shareType": 0, "shareWith": "nobody"}, 403),
            ({"path": "/folder", "shareType": 1, "shareWith": "bob"}, 403),
            ({"path": "/folder", "shareType": 4, "shareWith": "a@example.org"}, 400),
            ({"path": "/folder", "shareType": 3, "permissions": 15}, 400),
            ({"path": "/folder", "shareType": 3, "expireDate": "soon"}, 400),
        )
        for fields, expected in cases:
            code, message = await self.ocs_status("POST", _SHARES, **fields)
            self.assertEqual(code, expected, message)
            self.assertTrue(message.endswith("."))
        self.assertEqual((await self.ocs_status("GET", f"{_SHARES}/12"))[0], 404)
