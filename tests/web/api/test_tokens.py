"""Who can use the API: tokens, scopes and passwords."""

from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.logins.api_tokens import MAX_TOKENS, BearerToken, TokenRefused
from penncloud.store.table import DeleteCell, PutCell, StorageFull, Unavailable
from tests.harness.memory_table import WRITES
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
        token, _ = await self.cloud.api_tokens.create(
            "ada", "x", ["tokens"], actor="ada", requester=SYSTEM
        )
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
            await self.cloud.api_tokens.create(
                "admin", "x", ["mail"], actor="admin", requester=SYSTEM
            )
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
        link = await self.cloud.accounts.create_reset_token("ada", SYSTEM)
        await self.cloud.accounts.reset_password("ada", link, "another horse")
        self.assertEqual(await ada.refusal("GET", "/tokens"), UNAUTHORIZED)

    async def test_passwords_and_cookies_give_no_tokens(self):
        body = {"label": "x", "scopes": ["account"]}
        app_password = await self.cloud.authenticator.app_passwords.create(
            "admin", "phone", requester=SYSTEM
        )
        for password in (PASSWORD, app_password):
            client = self.client(basic("admin", password))
            self.assertEqual(await client.refusal("POST", "/tokens", body), NO_SCOPE)
        client = self.client()
        await client.browser.log_in("admin")
        refusal = await client.refusal("POST", "/tokens", body, x_csrf_token=client.browser.csrf)
        self.assertEqual(refusal, UNAUTHORIZED)


class RevocationTests(ApiCase):
    """The token `leaked` has created `child`, and that one `grandchild`. `root` has created `leaked`."""

    async def create_accounts(self):
        await super().create_accounts()
        self.tokens, self.secrets, self.ids = self.cloud.api_tokens, {}, {}
        creator = None
        for label in ("root", "leaked", "child", "grandchild"):
            await self.create(label, creator)
            creator = await self.rights(label)

    async def create(self, label, creator):
        self.secrets[label], token = await self.tokens.create(
            "ada", label, ["tokens"], actor="ada", requester=creator or SYSTEM
        )
        self.ids[label] = token.id

    async def rights(self, label):
        return await self.cloud.authenticator.check(BearerToken(self.secrets[label]), "::1")

    async def revoke(self):
        await self.tokens.revoke("ada", self.ids["leaked"], actor="ada")

    async def assert_left(self, *labels):
        self.assertEqual({each.label for each in await self.tokens.all("ada")}, set(labels))
        self.assertEqual({each for each in self.secrets if await self.rights(each)}, set(labels))

    def before_next(self, kind, action):
        """Run `action` before the next mutation with an operation of this kind."""

        async def overtake(write):
            if any(isinstance(each, kind) for each in write.operations):
                hook.stop()
                await action()

        hook = self.frontend.table.before(WRITES, overtake)

    async def test_revokes_what_the_token_has_created(self):
        root = self.client(f"Bearer {self.secrets['root']}")
        for label, client in (
            ("sibling", root),
            ("spare", self.client(f"Bearer {self.secrets['grandchild']}")),
        ):
            created = await client.call("POST", "/tokens", {"label": label, "scopes": ["tokens"]})
            self.secrets[label] = created["token"]
        await root.call("DELETE", f"/tokens/{self.ids['leaked']}")
        await self.assert_left("root", "sibling")

    async def test_revocation_during_a_creation(self):
        creator = await self.rights("grandchild")
        self.before_next(PutCell, self.revoke)
        with self.assertRaises(TokenRefused):
            await self.create("late", creator)
        await self.assert_left("root")

    async def test_creation_at_the_start_of_a_revocation(self):
        creator = await self.rights("grandchild")
        self.before_next(PutCell, lambda: self.create("late", creator))
        await self.revoke()
        self.assertIn("late", self.secrets)
        await self.assert_left("root")

    async def test_creation_at_the_end_of_a_revocation(self):
        creator = await self.rights("grandchild")

        async def create():
            with self.assertRaises(TokenRefused):
                await self.create("late", creator)

        self.before_next(DeleteCell, create)
        await self.revoke()
        await self.assert_left("root")

    async def test_interrupted_revocation_can_be_repeated(self):
        async def fail():
            raise Unavailable("no answer")

        self.before_next(DeleteCell, fail)
        with self.assertRaises(Unavailable):
            await self.revoke()
        self.assertIsNone(await self.rights("leaked"))
        await self.revoke()
        await self.assert_left("root")

    async def test_full_disks_do_not_prevent_it(self):
        async def fail():
            raise StorageFull("no space")

        self.before_next(PutCell, fail)
        await self.revoke()
        await self.assert_left("root")
