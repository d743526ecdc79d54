"""Accounts, groups and aliases through the API."""

import io
import zipfile
from urllib.parse import urlsplit

import pyotp

from penncloud.services.base.rights import SYSTEM
from tests.web.api.case import PASSWORD, ApiCase, basic

NO_SCOPE = (403, "insufficient_scope")


class AccessTests(ApiCase):
    async def test_own_account_with_usage(self):
        await self.cloud.accounts.set_quota("ada", 1000)
        await self.cloud.files.home("ada").create_file("root", "a.txt", b"abc")
        account = await self.client(basic("Ada@penncloud")).call("GET", "/account")
        self.assertEqual((account["name"], account["administrator"]), ("ada", False))
        storage = account["storage"]
        self.assertEqual((storage["used_bytes"], storage["limit_bytes"]), (3, 1000))
        self.assertEqual(storage["used_bytes_by_feature"]["files"], 3)

    async def test_every_endpoint_needs_its_scope(self):
        app_password = await self.cloud.authenticator.app_passwords.create(
            "admin", "phone", requester=SYSTEM
        )
        by_password, nobody = self.client(basic("admin", app_password)), self.client()
        scopes = set(self.cloud.api_tokens.scopes)
        lacking = {each: await self.with_token("admin", *scopes - {each}) for each in scopes}
        own_data = set()
        for endpoint in self.frontend.context.endpoints:
            request = endpoint.method, endpoint.path.replace("{", "").replace("}", "")
            self.assertEqual(await nobody.refusal(*request), (401, "unauthorized"), request)
            # The results of these depend on the scopes.
            if endpoint.path.split("/")[1] not in ("search", "trash"):
                self.assertEqual(await lacking[endpoint.scope].refusal(*request), NO_SCOPE, request)
            if (await by_password.send(*request)).status != 403:
                own_data.add(endpoint.subject)
        self.assertLessEqual({"account", "shares", "links", "mail"}, own_data)
        administration = {"users", "deletions", "groups", "aliases", "servers", "queue", "jobs"}
        self.assertEqual(own_data & {"tokens", *administration}, set())

    async def test_administration_ends_with_the_rights(self):
        await self.admin.call("PATCH", "/users/ada", {"administrator": True})
        ada = await self.with_token("ada", "admin", "tokens")
        await ada.call("GET", "/users")
        await self.admin.call("PATCH", "/users/ada", {"administrator": False})
        self.assertEqual(await ada.refusal("GET", "/users"), NO_SCOPE)
        body = {"label": "x", "scopes": ["admin"]}
        self.assertEqual(await ada.refusal("POST", "/tokens", body), (403, "token_too_strong"))

    async def test_second_factor_rules_out_the_password(self):
        two_factor = self.cloud.authenticator.two_factor
        secret = two_factor.new_app_secret()
        await two_factor.set_up_app("ada", secret, pyotp.TOTP(secret).at(int(self.now)), SYSTEM)
        self.assertEqual(await self.ada.refusal("GET", "/account"), (401, "unauthorized"))
        app_password = await self.cloud.authenticator.app_passwords.create(
            "ada", "phone", requester=SYSTEM
        )
        await self.client(basic("ada", app_password)).call("GET", "/account")
        await self.admin.call("POST", "/users/ada/reset-two-factor")
        await self.ada.call("GET", "/account")

    async def test_guessing_passwords_is_limited(self):
        client = self.client()
        for number in range(10):
            await client.refusal("GET", "/account", authorization=basic("ada", f"wrong {number}"))
        self.assertEqual(await self.ada.refusal("GET", "/account"), (429, "too_many_attempts"))


class UserTests(ApiCase):
    async def test_created_and_changed(self):
        created = await self.admin.call("POST", "/users", {"name": "Alan", "password": PASSWORD})
        self.assertEqual(created, await self.client(basic("alan")).call("GET", "/account"))
        change = {"enabled": False, "quota_bytes": 5}
        self.assertEqual(
            await self.admin.call("PATCH", "/users/alan@penncloud", change),
            created | change | {"mail": "keep", "storage": created["storage"] | {"limit_bytes": 5}},
        )
        restored = await self.admin.call("PATCH", "/users/alan", {"quota_bytes": None})
        self.assertEqual(restored, created | {"enabled": False, "mail": "keep"})
        actions = ("change quota", "change quota", "create account", "disable account")
        self.assertEqual(await self.audited(4), [f"admin: {each}: alan" for each in actions])

    async def test_refusals(self):
        for method, path, body, expected in (
            ("POST", "/users", {"name": "ada", "password": PASSWORD}, (409, "name_taken")),
            ("POST", "/users", {"name": "a..b", "password": PASSWORD}, (409, "bad_name")),
            ("POST", "/users", {"name": "bob", "password": "password"}, (409, "bad_password")),
            ("PATCH", "/users/bob", {}, (404, "no_such_user")),
            ("PATCH", "/users/admin", {"quota_bytes": 1, "enabled": False}, (409, "own_account")),
            ("PATCH", "/users/admin", {"administrator": False}, (409, "own_account")),
            ("POST", "/users/admin/reset-two-factor", None, (409, "own_account")),
            ("DELETE", "/users/admin", None, (409, "own_account")),
            ("DELETE", "/users/ada?transfer_to=bob", None, (409, "deletion_refused")),
            ("DELETE", "/users/ada?transfer_to=", None, (400, "invalid_request")),
            ("DELETE", "/users/ada?transfer_to=%20", None, (404, "no_such_user")),
            ("DELETE", "/users/ada?transferTo=grace", None, (400, "invalid_request")),
            ("GET", "/users/bob/export", None, (404, "no_such_user")),
        ):
            self.assertEqual(await self.admin.refusal(method, path, body), expected, path)
        self.assertIsNone((await self.admin.call("GET", "/account"))["quota_bytes"])

    async def test_first_administrator_keeps_the_rights(self):
        await self.cloud.accounts.set_administrator("ada", True)
        ada = await self.with_token("ada", "admin")
        refusal = await ada.refusal("PATCH", "/users/admin", {"administrator": False})
        self.assertEqual(refusal, (409, "always_administrator"))

    async def test_paged(self):
        first = await self.admin.call("GET", "/users?limit=2")
        second = await self.admin.call("GET", f"/users?limit=2&cursor={first['next_cursor']}")
        names = [[each["name"] for each in page["users"]] for page in (first, second)]
        self.assertEqual((names, second["next_cursor"]), ([["ada", "admin"], ["grace"]], None))

    async def test_password_and_reset_link(self):
        await self.admin.call("PUT", "/users/ada/password", {"password": "another horse"})
        self.assertEqual(await self.ada.refusal("GET", "/account"), (401, "unauthorized"))
        await self.client(basic("ada", "another horse")).call("GET", "/account")
        url = urlsplit((await self.admin.call("POST", "/users/ada/reset-link"))["url"])
        self.assertEqual((await self.frontend.browser().get(f"{url.path}?{url.query}")).status, 200)

    async def test_token_of_a_user_is_revoked(self):
        ada = await self.with_token("ada", "account")
        (token,) = (await self.admin.call("GET", "/users/ada/tokens"))["tokens"]
        await self.admin.call("DELETE", f"/users/ada/tokens/{token['id']}")
        self.assertEqual(await ada.refusal("GET", "/account"), (401, "unauthorized"))

    async def test_exported(self):
        await self.cloud.accounts.set_recovery_address("ada", "ada@example.org")
        answer = await self.admin.send("GET", "/users/ada/export")
        archive = zipfile.ZipFile(io.BytesIO(answer.body))
        self.assertIn(b"ada@example.org", b"".join(map(archive.read, archive.namelist())))

    async def test_deleted(self):
        await self.admin.call("DELETE", "/users/ada")
        self.assertEqual(
            await self.admin.refusal("PATCH", "/users/ada", {"enabled": True}),
            (409, "being_deleted"),
        )
        await self.admin.call("POST", "/deletions/ada/cancel")
        await self.ada.call("GET", "/account")
        started = await self.admin.call("DELETE", "/users/ada?transfer_to=Grace")
        self.assertEqual((started["name"], started["transfer_to"]), ("ada", "grace"))
        await self.cloud.deletions.complete("ada")
        deletions = (await self.admin.call("GET", "/deletions"))["deletions"]
        self.assertEqual(deletions, [started | {"stage": "deleted", "can_restore": False}])
        self.assertEqual(await self.admin.refusal("GET", "/users/ada"), (404, "no_such_user"))
        users = (await self.admin.call("GET", "/users"))["users"]
        self.assertNotIn("ada", [each["name"] for each in users])
        await self.admin.call("POST", "/deletions/ada/erase")
        await self.cloud.deletions.complete("ada")
        await self.admin.call("POST", "/deletions/ada/release")
        self.assertEqual(
            await self.admin.refusal("GET", "/deletions/ada"), (404, "no_such_deletion")
        )


class AddressTests(ApiCase):
    async def test_groups(self):
        body = {"name": "sales", "description": "Sales", "members": ["Ada@penncloud"]}
        group = await self.admin.call("POST", "/groups", body)
        self.assertEqual([group[key] for key in body], ["sales", "Sales", ["ada"]])
        await self.admin.call("PUT", "/groups/sales/members/grace")
        await self.admin.call("DELETE", "/groups/sales/members/ada")
        groups = (await self.admin.call("GET", "/groups"))["groups"]
        self.assertEqual(groups, [group | {"members": ["grace"]}])
        refusal = await self.admin.refusal("PUT", "/groups/sales/members", {"members": ["bob"]})
        self.assertEqual(refusal, (404, "no_such_user"))
        await self.admin.call("PUT", "/groups/sales/members", {"members": ["ada"]})
        self.assertEqual((await self.ada.call("GET", "/account"))["groups"], ["sales"])
        self.assertEqual(await self.admin.refusal("DELETE", "/groups/sales"), (409, "group_in_use"))
        await self.admin.call("DELETE", "/groups/sales?confirm=true")
        self.assertEqual(await self.admin.refusal("GET", "/groups/sales"), (404, "no_such_group"))

    async def test_aliases(self):
        path = "/aliases/Info@penncloud"
        alias = await self.admin.call("PUT", path, {"targets": ["ada", "Ada", "grace@penncloud"]})
        self.assertEqual(alias, {"address": "info@penncloud", "targets": ["ada", "grace"]})
        self.assertEqual((await self.admin.call("GET", "/aliases"))["aliases"], [alias])
        refusal = await self.admin.refusal("PUT", "/aliases/a@example.org", {"targets": ["ada"]})
        self.assertEqual(refusal, (409, "bad_alias"))
        await self.admin.call("DELETE", path)
        self.assertEqual(await self.admin.refusal("DELETE", path), (404, "no_such_alias"))
