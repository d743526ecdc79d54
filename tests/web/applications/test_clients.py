"""Public clients, native apps, plain OAuth clients, claims, and the way back for newcomers."""

import html
import json
import re
from urllib.parse import urlencode

from msgspec.structs import replace
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.applications.claims import split_name
from penncloud.services.applications.settings import BadApplication
from penncloud.services.base.rights import SYSTEM
from tests.web.api.case import PASSWORD
from tests.web.applications.case import (
    CALLBACK,
    ISSUER,
    PKCE,
    VERIFIER,
    WIKI,
    ProviderCase,
    query_of,
)

SCRIPT, LOOPBACK, OWN = "https://app.test/back", "http://127.0.0.1/back", "org.example.app:/back"
APP = replace(WIKI, name="App", redirect_uris=(SCRIPT, LOOPBACK, "http://[::1]:1", OWN))


def hidden_fields(page):
    found = re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', page.text)
    return {name: html.unescape(value) for name, value in found}


class PublicClientTests(ProviderCase):
    async def create_accounts(self):
        await super().create_accounts()
        self.app, _ = await self.provider.clients.add("admin", APP, ["lab"], is_public=True)

    async def ask(self, uri=SCRIPT, **more):
        return await self.authorize(client_id=self.app.id, redirect_uri=uri, **more)

    async def decide(self, page, **fields):
        action = re.search(r'action="(/oauth/authorize/confirm[^"]*)"', page.text)[1]
        return await self.browser.post(html.unescape(action), fields)

    async def token(self, **fields):
        answer = await self.server.send("POST", "/oauth/token", {"client_id": self.app.id} | fields)
        return json.loads(answer.body)

    async def tokens(self, uri=SCRIPT, **more):
        answer = await self.ask(uri, **PKCE)
        if uri != SCRIPT:
            answer = await self.decide(answer, allow="1")
        code = query_of(answer)["code"]
        fields = {"code": code, "redirect_uri": uri, "code_verifier": VERIFIER} | more
        return await self.token(grant_type="authorization_code", **fields)

    async def test_pkce_replaces_the_secret(self):
        self.assertEqual(query_of(await self.ask())["error"], "invalid_request")
        self.assertEqual((await self.tokens(code_verifier=""))["error"], "invalid_grant")
        self.assertEqual((await self.tokens(client_secret="a"))["error"], "invalid_client")
        self.assertEqual((await self.tokens(client_id=self.wiki.id))["error"], "invalid_client")
        self.assertIn("sub", await self.user_info(await self.tokens()))
        with self.assertRaises(BadApplication):
            await self.provider.clients.replace_secret("admin", self.app.id)

    async def test_a_refresh_token_works_once_and_its_reuse_ends_the_login(self):
        fields = {"refresh_token": (await self.tokens())["refresh_token"]}
        second = await self.token(grant_type="refresh_token", **fields)
        self.assertIn("sub", await self.user_info(second))
        reused = await self.token(grant_type="refresh_token", **fields)
        self.assertEqual(reused["error"], "invalid_grant")
        self.assertEqual((await self.user_info(second))["error"], "invalid_token")

    async def test_a_refresh_token_made_of_another_token_ends_nothing(self):
        first = tokens = await self.tokens()
        for _ in range(2):
            made = tokens["access_token"].replace("access", "refresh")
            answer = await self.token(grant_type="refresh_token", refresh_token=made)
            self.assertEqual(answer["error"], "invalid_grant")
            tokens = await self.token(
                grant_type="refresh_token", refresh_token=tokens["refresh_token"]
            )
            self.assertIn("sub", await self.user_info(tokens))
        await self.token(grant_type="refresh_token", refresh_token=first["refresh_token"])
        self.assertEqual((await self.user_info(tokens))["error"], "invalid_token")

    async def test_the_user_is_asked_at_each_login_of_an_app_on_the_device(self):
        await self.tokens(LOOPBACK)
        for uri in (LOOPBACK, OWN):
            page = await self.ask(uri, allow="1", **PKCE)
            self.assertIn("Log in to App?", page.text)
            self.assertEqual((await self.decide(page, allow="1", csrf="other")).status, 403)
            refused = query_of(await self.decide(page))
            self.assertEqual((refused["error"], refused["state"]), ("access_denied", "a b&ü"))
            silent = await self.ask(uri, prompt="none", **PKCE)
            self.assertEqual(query_of(silent)["error"], "consent_required")
        self.assertIn("code", query_of(await self.ask(prompt="none", **PKCE)))
        self.browser = await self.browser_of("grace")
        self.assertEqual((await self.ask(OWN, **PKCE)).status, 403)

    async def test_consent_follows_a_demanded_login_without_another_one(self):
        page = await self.pass_login(await self.ask(LOOPBACK, prompt="login", **PKCE))
        self.assertIn("code", query_of(await self.decide(page, allow="1")))

    async def test_only_the_port_on_loopback_may_differ(self):
        for uri in ("http://127.0.0.1:50123/back", "http://[::1]:50123/", OWN):
            self.assertIn("id_token", await self.tokens(uri))
        for uri in (
            "http://127.0.0.1:1/other",
            "http://127.0.0.1:99999/back",
            "http://127.0.0.1:1@other.test/back",
            "http://127.0.0.1.other.test/back",
            "http://localhost:1/back",
            "https://app.test:8443/back",
            f"{OWN}2",
        ):
            self.assertEqual((await self.ask(uri, **PKCE)).status, 400, uri)
        await self.change_wiki(redirect_uris=(LOOPBACK,))
        self.assertEqual((await self.authorize(redirect_uri="http://127.0.0.1:1/back")).status, 400)

    async def test_schemes_of_browsers_and_typing_mistakes_are_refused(self):
        for uri in ("javascript://a", "data:/a", "file:///a", "htps://a.test/", "localhost:80/a"):
            with self.assertRaises(BadApplication):
                await self.change_wiki(redirect_uris=(uri,))
        with self.assertRaises(BadApplication):
            await self.change_wiki(redirect_uris=(OWN,), home_url=OWN)

    async def test_a_native_app_has_no_link_on_the_home_page(self):
        await self.change_wiki(redirect_uris=(OWN,))
        self.assertEqual([x.name for x in await self.provider.logins.open_to("ada")], ["App"])

    async def test_only_the_sites_of_public_clients_can_read_responses(self):
        web_view = replace(APP, name="Phone", redirect_uris=(OWN, "capacitor://localhost"))
        await self.provider.clients.add("admin", web_view, ["lab"], is_public=True)
        for origin, is_allowed in (
            ("capacitor://localhost", True),
            ("tauri://localhost", False),
            ("https://app.test", True),
            ("http://127.0.0.1:5173", True),
            ("https://wiki.test", False),
            ("null", False),
        ):
            for method, path in (("OPTIONS", "userinfo"), ("POST", "token"), ("POST", "revoke")):
                answer = await self.server.send(method, f"/oauth/{path}", b"", {"origin": origin})
                allowed = answer.header("access-control-allow-origin")
                self.assertEqual(allowed, origin if is_allowed else "", (origin, path))


class RequestTests(ProviderCase):
    async def test_form_post_carries_the_code_and_errors(self):
        page = await self.authorize(response_mode="form_post")
        self.assertIn(f'method="post" action="{CALLBACK}"', page.text)
        fields = hidden_fields(page)
        self.assertEqual((fields["state"], fields["iss"]), ("a b&ü", ISSUER))
        self.assertIn("id_token", await self.redeem(fields["code"]))
        page = await self.authorize(response_mode="form_post", max_age="x")
        self.assertEqual(hidden_fields(page)["error"], "invalid_request")

    async def test_plain_oauth_gets_user_info_and_no_id_token(self):
        for scope, granted in (("", "profile email"), ("user", "profile email"), ("email",) * 2):
            tokens = await self.redeem(
                await self.code(scope=scope, redirect_uri=""), redirect_uri=""
            )
            tokens = await self.refresh(tokens)
            self.assertEqual((tokens["scope"], "id_token" in tokens), (granted, False))
            self.assertLessEqual({"sub", "email"}, set(await self.user_info(tokens)))

    async def test_scopes_can_be_separated_by_commas(self):
        tokens = await self.redeem(await self.code(scope="openid,groups"))
        self.assertEqual((tokens["scope"], "id_token" in tokens), ("openid groups", True))
        self.assertEqual((await self.authorize(scope="openid,email", redirect_uri="")).status, 400)

    async def login_page(self):
        await self.change_wiki(groups=(), allows_all_users=True)
        self.browser = self.frontend.browser()
        return await self.browser.get((await self.authorize()).header("location"))

    async def assert_returns(self, answer, name):
        code = query_of(await self.browser.get(answer.header("location")))["code"]
        self.assertEqual((await self.user_info(await self.redeem(code)))["username"], name)

    def parameters(self, **more):
        return super().parameters(**{"scope": "openid profile"} | more)

    async def test_a_newcomer_returns_after_signing_up(self):
        link = re.search(r'href="(/signup[^"]*)"', (await self.login_page()).text)[1]
        del self.browser.cookies["penncloud_application"]
        fields = {"name": "new", "password": PASSWORD, "again": "other"}
        page = await self.browser.get(html.unescape(link))
        page = await self.browser.post("/signup", hidden_fields(page) | fields)
        fields |= hidden_fields(page) | {"again": PASSWORD}
        await self.assert_returns(await self.browser.post("/signup", fields), "new")

    async def test_a_newcomer_returns_after_the_link_of_an_invitation(self):
        await self.cloud.settings.change("admin", sign_up="invitation")
        await self.login_page()
        query = urlencode({"invitation": await self.cloud.invitations.create("admin")})
        fields = hidden_fields(await self.browser.get(f"/signup?{query}"))
        fields |= {"name": "new", "password": PASSWORD, "again": PASSWORD}
        await self.assert_returns(await self.browser.post("/signup", fields), "new")

    async def test_a_user_returns_after_choosing_a_password(self):
        await self.login_page()
        token = await self.cloud.accounts.create_reset_token("grace", SYSTEM)
        fields = {"name": "grace", "token": token, "new": PASSWORD, "again": PASSWORD}
        await self.assert_returns(await self.browser.post("/reset", fields), "grace")

    async def test_an_application_that_is_added_again_keeps_out_the_next_owner_of_a_name(self):
        await self.change_wiki(groups=(), allows_all_users=True)
        await self.log_in()
        self.browser = grace = await self.browser_of("grace")
        await self.log_in()
        clients = self.provider.clients
        await clients.remove("admin", self.wiki.id)
        await self.run_jobs()
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        await self.cloud.deletions.release("ada", actor="admin")
        await self.cloud.accounts.create("ada", PASSWORD)
        self.browser = await self.browser_of("ada")
        for name, uri, status in (
            ("WIKI", "https://moved.test/", 403),
            ("Other", "https://other.test/", 303),
            ("Renamed", CALLBACK, 403),
        ):
            settings = replace(WIKI, name=name, redirect_uris=(uri,), allows_all_users=True)
            self.wiki, self.secret = await clients.add("admin", settings, [])
            self.assertEqual((await self.authorize(redirect_uri=uri)).status, status, name)
        await clients.release_name("admin", self.wiki, "ada")
        self.assertIn("id_token", await self.log_in())
        self.browser = grace
        self.assertIn("id_token", await self.log_in())

    async def replace_ada(self):
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        await self.cloud.deletions.release("ada", actor="admin")
        await self.change_wiki(groups=(), allows_all_users=True)
        self.browser = await self.browser_of("grace")

    async def test_a_rename_does_not_lead_a_running_login_into_a_deleted_users_account(self):
        await self.log_in()
        await self.replace_ada()
        tokens = await self.log_in()
        before = await self.user_info(tokens)
        await self.cloud.renaming.rename("admin", "grace", "hopper")
        after = await self.user_info(tokens)
        self.assertEqual((after["sub"], after["username"]), (before["sub"], "hopper"))
        await self.cloud.renaming.rename("admin", "grace", "ada")
        await self.assert_ended(tokens)
        await self.provider.clients.release_name("admin", self.wiki, "ada")
        self.assertEqual((await self.user_info(await self.log_in()))["username"], "ada")

    async def test_a_token_can_be_revoked_while_its_name_is_denied(self):
        await self.log_in()
        await self.replace_ada()
        tokens = await self.log_in()
        await self.cloud.renaming.rename("admin", "grace", "ada")
        await self.call("revoke", token=tokens["refresh_token"])
        await self.provider.clients.release_name("admin", self.wiki, "ada")
        await self.assert_ended(tokens)

    async def test_the_preview_of_a_rename_names_the_applications_that_deny_the_name(self):
        async def losses(name):
            preview = await self.cloud.renaming.preview("grace", name)
            return [each.text for each in preview.consequences if each.effect == "loss"]

        await self.log_in()
        await self.replace_ada()
        await self.log_in()
        self.assertEqual(await losses("hopper"), [])
        [text] = await losses("ada")
        self.assertIn("Wiki knows somebody else as ada", text)
        await self.provider.clients.release_name("admin", self.wiki, "ada")
        self.assertEqual(await losses("ada"), [])

    async def test_all_names_of_a_deleted_user_stay_reserved(self):
        await self.log_in()
        await self.cloud.renaming.rename("admin", "ada", "king")
        await self.replace_ada()
        for name in ("king", "ada"):
            await self.cloud.renaming.rename("admin", "grace", name)
            self.assertEqual((await self.authorize()).status, 403, name)


class NameTests(SynchronousTestCase):
    def test_given_and_family_name(self):
        for full_name, expected in {
            "Ada King Lovelace": ("Ada King", "Lovelace"),
            "Lovelace, Ada": ("Ada", "Lovelace"),
            "Lovelace,Ada (Physics, London)": ("Ada", "Lovelace"),
            "Prof. Dr. Ada Lovelace, Ph.D.": ("Ada", "Lovelace"),
            "King, Martin Luther, Jr.": ("Martin Luther", "King"),
            "Ludwig van Beethoven": ("Ludwig", "van Beethoven"),
            "Van Morrison": ("Van", "Morrison"),
            "Lovelace,": ("Lovelace", "Lovelace"),
            "(lab)": ("(lab)", "(lab)"),
        }.items():
            self.assertEqual(split_name(full_name), expected)
