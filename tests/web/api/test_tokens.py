"""Who can use the API: tokens, scopes and passwords."""

from penncloud.services.identity.api_tokens import MAX_TOKENS
from tests.web.api.case import DAY_S, PASSWORD, ApiCase, basic

UNAUTHORIZED = (401, "unauthorized")
NO_SCOPE = (403, "insufficient_scope")


class TokenTests(ApiCase):
    async def test_created_listed_and_revoked(self):
        ada = await self.with_token("ada", "tokens", "mail")
        created = await ada.call("POST", "/tokens", {"label": "cron", "scopes": ["tokens"]})
        listed = (await ada.call("GET", "/tokens"))["tokens"][-1]
        self.assertEqual(listed | {"token": created["token"]}, created)
        self.assertEqual((listed["created"], listed["last_used"]), ("2023-11-14T22:13:22Z", None))
        cron = self.client(f"Bearer {created['token']}")
        self.now += 8
        listed = (await cron.call("GET", "/tokens"))["tokens"][-1]
        self.assertEqual(listed["last_used"], "2023-11-14T22:13:30Z")
        path = f"/tokens/{created['id']}"
        self.assertEqual(await self.admin.refusal("DELETE", path), (404, "no_such_token"))
        await ada.call("DELETE", path)
        self.assertEqual(await cron.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_only_a_hash_is_stored(self):
        token, _ = await self.cloud.api_tokens.create("ada", "x", ["tokens"], actor="ada")
        secret = token.rpartition("_")[2]
        cells = (await self.frontend.table.scan(b"user/ada")).cells
        self.assertNotIn(secret[:16], repr(cells))
        for wrong in (token[:-1], token.replace("ada", "admin"), secret, "", "penncloud__"):
            client = self.client(f"Bearer {wrong}")
            self.assertEqual(await client.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_cannot_create_a_stronger_one(self):
        weak = await self.with_token("admin", "tokens", days=2)
        for scope in ("admin", "mail"):
            refusal = await weak.refusal("POST", "/tokens", {"label": "x", "scopes": [scope]})
            self.assertEqual(refusal, (403, "token_too_strong"))
        for days, expires in ((None, "16T22:13:21Z"), (30, "16T22:13:21Z"), (1, "15T22:13:22Z")):
            body = {"label": "x", "scopes": ["tokens"], "expires_in_days": days}
            self.assertEqual((await weak.call("POST", "/tokens", body))["expires"][8:], expires)

    async def test_unknown_scope_and_too_many(self):
        body = {"label": "x", "scopes": ["Mail"]}
        self.assertEqual(await self.admin.refusal("POST", "/tokens", body), (409, "token_refused"))
        self.assertIn("only account, files, mail", self.admin.message)
        for _ in range(MAX_TOKENS - 1):
            await self.cloud.api_tokens.create("admin", "x", ["mail"], actor="admin")
        body = {"label": "x", "scopes": ["mail"]}
        self.assertEqual(await self.admin.refusal("POST", "/tokens", body), (409, "token_refused"))

    async def test_expires(self):
        ada = await self.with_token("ada", "tokens", days=1)
        self.now += DAY_S - 2
        await ada.call("GET", "/tokens")
        self.now += 1
        self.assertEqual(await ada.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_ends_when_the_account_is_disabled(self):
        ada = await self.with_token("ada", "tokens")
        for is_enabled in (False, True):
            await self.cloud.accounts.set_enabled("ada", is_enabled)
            self.assertEqual(await ada.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_ends_with_the_deletion_of_the_account(self):
        ada = await self.with_token("ada", "tokens")
        await self.cloud.accounts.lock("ada", "")
        self.assertEqual(await ada.refusal("GET", "/tokens"), UNAUTHORIZED)
        await self.cloud.accounts.delete("ada")
        await self.cloud.accounts.create("ada", PASSWORD)
        self.assertEqual(await ada.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_ends_when_a_forgotten_password_is_reset(self):
        ada = await self.with_token("ada", "tokens")
        link = await self.cloud.accounts.create_reset_token("ada")
        await self.cloud.accounts.reset_password("ada", link, "another horse")
        self.assertEqual(await ada.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_passwords_and_cookies_give_no_tokens(self):
        body = {"label": "x", "scopes": ["account"]}
        app_password = await self.cloud.authenticator.app_passwords.create("admin", "phone")
        for password in (PASSWORD, app_password):
            client = self.client(basic("admin", password))
            self.assertEqual(await client.refusal("POST", "/tokens", body), NO_SCOPE)
        client = self.client()
        await client.browser.log_in("admin")
        refusal = await client.refusal("POST", "/tokens", body, x_csrf_token=client.browser.csrf)
        self.assertEqual(refusal, UNAUTHORIZED)
