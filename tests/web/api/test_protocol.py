"""What all endpoints have in common: errors, validation and pages."""

from tests.harness.memory_table import SCANS
from tests.web.api.case import ApiCase

NEW = {"label": "x", "scopes": ["mail"]}


class ErrorTests(ApiCase):
    async def test_errors_without_an_endpoint(self):
        for method, path, expected in (
            ("GET", "", (404, "not_found")),
            ("GET", "/", (404, "not_found")),
            ("POST", "/nothing/here", (404, "not_found")),
            ("PUT", "/tokens", (405, "method_not_allowed")),
            ("DELETE", "/tokens/%00", (400, "invalid_request")),
        ):
            self.assertEqual(await self.admin.refusal(method, path), expected, path)
        page = await self.admin.browser.get("/api/v10")
        self.assertIn("text/html", page.header("content-type"))

    async def test_challenge_offers_both_schemes(self):
        answer = await self.client().send("GET", "/tokens")
        self.assertEqual(answer.status, 401)
        self.assertRegex(answer.header("www-authenticate"), "^Basic .*, Bearer ")

    async def test_invalid_request_names_the_cause(self):
        for method, path, body, cause in (
            ("POST", "/tokens", b"{", "truncated"),
            ("POST", "/tokens", {"label": "x"}, "scopes"),
            ("POST", "/tokens", NEW | {"expires": 1}, "unknown field `expires`"),
            ("POST", "/tokens", NEW | {"label": 1}, "$.label"),
            ("GET", "/tokens?limit=0", None, "limit"),
            ("GET", "/tokens?limit=1&limit=2", None, "more than once"),
            ("GET", "/tokens?page=2", None, "unknown field `page`"),
            ("GET", "/tokens?cursor=xyz", None, "cursor"),
            ("GET", "/tokens?cursor=ab%0A", None, "cursor"),
        ):
            self.assertEqual(await self.admin.refusal(method, path, body), (400, "invalid_request"))
            self.assertIn(cause, self.admin.message)

    async def test_pattern_is_explained_in_words(self):
        for method, path, body, words in (
            ("POST", "/users", {"name": "Zoë", "password": "x" * 20}, "a letter"),
            ("POST", "/groups", {"name": "1st"}, "a letter"),
            ("GET", "/tokens?cursor=xyz", None, "previous page"),
            ("POST", "/mail/send", {}, "without spaces"),
        ):
            refusal = await self.admin.refusal(method, path, body, idempotency_key="a b")
            self.assertEqual(refusal, (400, "invalid_request"))
            self.assertIn(words, self.admin.message)
            self.assertNotRegex(self.admin.message, r"regex|\^")

    async def test_missing_object_has_a_code_of_its_own(self):
        """`not_found` means that there is no such route."""
        for endpoint in self.frontend.context.endpoints:
            if endpoint.variables and endpoint.method in ("GET", "DELETE"):
                names = dict.fromkeys(endpoint.variables, "nonsense")
                path = endpoint.path.format_map(names | {"uid": "1", "index": "1"})
                if path.endswith(("/events", "/busy-times")) or path.startswith("/busy-times"):
                    path += "?start=2026-01-01&end=2026-02-01"
                declared = [(each.status, each.code) for each in endpoint.refusals]
                self.assertIn(await self.admin.refusal(endpoint.method, path), declared, path)

    async def test_message_does_not_capitalize_a_name(self):
        await self.admin.refusal("DELETE", "/users/ada?transfer_to=ada")
        self.assertIn("ada ", self.admin.message)

    async def test_whole_number_is_an_integer(self):
        user = await self.admin.call("PATCH", "/users/ada", b'{"quota_bytes": 2.5e9}')
        self.assertEqual(user["quota_bytes"], 2_500_000_000)
        for number in (b"2.5", b"1e999", b"-1.0"):
            refusal = await self.admin.refusal(
                "PATCH", "/users/ada", b'{"quota_bytes": %b}' % number
            )
            self.assertEqual(refusal, (400, "invalid_request"))

    async def test_body_of_another_type_or_size(self):
        refusal = await self.admin.refusal("POST", "/tokens", NEW, content_type="text/plain")
        self.assertEqual(refusal, (415, "unsupported_media_type"))
        await self.admin.call(
            "POST", "/tokens", NEW, content_type="Application/JSON; charset=utf-8"
        )
        refusal = await self.admin.refusal("POST", "/tokens", b" " * (1024 * 1024 + 1))
        self.assertEqual(refusal, (413, "too_large"))

    async def test_unavailable_store(self):
        self.frontend.table.refuse(SCANS)
        self.assertEqual(await self.admin.refusal("GET", "/tokens"), (503, "unavailable"))


class PagingTests(ApiCase):
    async def test_each_item_once_although_the_list_changes(self):
        ids = [(await self.admin.call("GET", "/tokens"))["tokens"][0]["id"]]
        for _ in range(5):
            self.now += 1
            ids.append((await self.admin.call("POST", "/tokens", NEW))["id"])
        first = await self.admin.call("GET", "/tokens?limit=3")
        await self.admin.call("DELETE", f"/tokens/{ids[2]}")
        second = await self.admin.call("GET", f"/tokens?limit=3&cursor={first['next_cursor']}")
        self.assertEqual([each["id"] for each in first["tokens"] + second["tokens"]], ids)
        self.assertIsNone(second["next_cursor"])
