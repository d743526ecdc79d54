"""Logins with the organisation's account."""

import json
import re
from io import BytesIO
from zipfile import ZipFile

import msgspec
from joserfc import jwk
from pyotp import TOTP

from penncloud.services.base.rights import SYSTEM
from penncloud.services.health.data_findings import check_provider
from penncloud.services.identity.oidc.provider import MAX_RESPONSE_BYTES
from penncloud.store.table import scan_all
from tests.web.api.case import DAY_S, PASSWORD, ApiCase, basic
from tests.web.oidc_case import SECRET, OidcCase, new_key

_DISCOVERY = "/.well-known/openid-configuration"


class LoginTests(OidcCase):
    async def test_first_login_creates_an_account_that_no_password_opens(self):
        browser = await self.enter(start="/login/oidc?next=/files/", name="Mary Somerville")
        self.assertEqual((await self.cloud.people.get("mary")).full_name, "Mary Somerville")
        self.assertEqual(self.last.header("location"), "/files/")
        self.assertEqual(await self.user_of(browser), "mary")
        self.assertNotIn('type="password"', (await browser.get("/account")).text)
        for password in ("", "!", "no account has this password"):
            self.assertEqual((await self.frontend.browser().log_in("mary", password)).status, 403)

    async def test_subject_decides_and_not_the_address(self):
        await self.enter()
        renamed = await self.enter(email="smith@example.org")
        self.assertEqual(await self.user_of(renamed), "mary")
        successor = await self.enter(sub="another")
        self.assertEqual(await self.user_of(successor), "mary2")

    async def test_address_of_an_existing_or_reserved_name_gives_a_new_account(self):
        for name in ("ada", "admin", "postmaster"):
            self.assertEqual(await self.user_of(await self.enter(name)), f"{name}2")

    async def test_login_ends_at_another_frontend(self):
        browser = self.frontend.browser()
        url = (await browser.get("/login/oidc")).header("location")
        other = self.other_frontend().browser()
        other.cookies = browser.cookies
        page = await other.get(self.authorize(url))
        browser.csrf = other.csrf
        await self.accept(browser, page)
        self.assertEqual(await self.user_of(browser), "mary")

    async def test_login_begins_at_the_host_to_which_the_provider_returns(self):
        answer = await self.frontend.browser().get("/login/oidc?next=/chat", host="localhost")
        moved = "http://127.0.0.1:8080/login/oidc?next=%2Fchat&moved=1"
        self.assertEqual(answer.header("location"), moved)

    async def test_target_stays_on_this_site(self):
        await self.enter(start="/login/oidc?next=//elsewhere.example")
        self.assertEqual(self.last.header("location"), "/")

    async def test_return_counts_only_in_its_browser_and_in_time(self):
        await self.enter()
        first, second = self.frontend.browser(), self.frontend.browser()
        back = self.authorize((await first.get("/login/oidc")).header("location"))
        self.assertEqual((await second.get(back)).status, 400)
        await second.get("/login/oidc")
        self.assertEqual((await second.get(back)).status, 400)
        self.now += 901
        self.assertEqual((await first.get(back)).status, 400)

    async def test_offer_counts_only_in_its_browser_and_can_be_repeated(self):
        browser, other = self.frontend.browser(), self.frontend.browser()
        page = await self.visit(browser)
        await other.get("/login")
        self.assertEqual((await self.accept(other, page)).status, 400)
        before = dict(browser.cookies)
        await self.accept(browser, page)
        browser.cookies = before  # The response was lost.
        await self.accept(browser, page)
        self.assertEqual(await self.user_of(browser), "mary")

    async def test_offer_does_not_open_an_older_account(self):
        browser = self.frontend.browser()
        page = await self.visit(browser)
        self.now -= 3600
        await self.enter()
        self.now += 3600
        self.assertEqual((await self.accept(browser, page)).status, 400)

    async def test_name_that_is_taken_meanwhile_is_replaced(self):
        browser = self.frontend.browser()
        page = await self.visit(browser)
        await self.cloud.accounts.create("mary", PASSWORD)
        await self.accept(browser, await self.accept(browser, page))
        self.assertEqual(await self.user_of(browser), "mary2")

    async def test_wrong_id_tokens_are_refused(self):
        await self.enter()
        for claims in (
            {"iss": "https://other.example"},
            {"aud": "other"},
            {"aud": ["cloud", "other"]},
            {"azp": "other"},
            {"nonce": "other"},
            {"nonce": None},
            {"exp": self.now - 121},
            {"exp": None},
            {"nbf": self.now + 121},
            {"sub": ""},
        ):
            browser = await self.enter(**claims)
            self.assertEqual((self.last.status, await self.user_of(browser)), (502, None), claims)

    async def test_only_the_present_keys_of_the_provider_sign(self):
        await self.enter()
        self.provider.key = self.provider.signing_key = new_key()
        self.assertEqual(await self.user_of(await self.enter()), "mary")
        self.provider.signing_key = new_key()
        self.assertIsNone(await self.user_of(await self.enter()))
        self.provider.key = self.provider.signing_key = jwk.OctKey.import_key(SECRET * 4)
        self.provider.answers["/keys"] = 200, {"keys": [self.provider.key.as_dict()]}
        self.provider.header = {"alg": "HS256"}
        self.assertIsNone(await self.user_of(await self.enter()))

    async def test_claims_can_be_in_the_user_information_of_the_same_subject(self):
        self.provider.userinfo = {"email": "m.smith@example.org", "email_verified": True}
        browser = await self.enter(email=None, email_verified=None)
        self.assertEqual(await self.user_of(browser), "m.smith")
        await self.enter(email="other@example.org", email_verified=None)
        self.assertEqual(self.last.status, 403)
        self.provider.userinfo["sub"] = "other"
        await self.enter(email=None, email_verified=None)
        self.assertEqual(self.last.status, 502)

    async def test_secret_is_posted_if_the_provider_wants_that(self):
        self.provider.metadata["token_endpoint_auth_methods_supported"] = ["client_secret_post"]
        self.assertEqual(await self.user_of(await self.enter()), "mary")

    async def test_strangers_and_disabled_users_stay_out(self):
        await self.enter(email="mary@elsewhere.example")
        self.assertIn("mary@elsewhere.example may not use this cloud", self.last.text)
        self.assertFalse(await self.cloud.accounts.exists("mary"))
        await self.enter()
        self.assertIsNone(await self.user_of(await self.enter(email="mary@elsewhere.example")))
        await self.cloud.accounts.set_enabled("mary", False)
        self.assertIsNone(await self.user_of(await self.enter()))
        self.assertIn("disabled", self.last.text)

    async def test_cancelled_login_is_explained(self):
        browser = self.frontend.browser()
        back = self.authorize((await browser.get("/login/oidc")).header("location"))
        answer = await browser.get(back.replace("code=", "error=access_denied&x="))
        self.assertIn("was canceled", answer.text)

    async def test_administrator_logs_in_whatever_the_provider_answers(self):
        for answer in (
            (500, b"<html>"),
            (200, b"[]"),
            (200, b" " * MAX_RESPONSE_BYTES + b"{}"),
            None,
        ):
            self.provider.answers[_DISCOVERY] = answer
            if answer is None:
                await self.provider.port.stopListening()
            browser = self.frontend.browser()
            page = await browser.get("/login/oidc")
            self.assertEqual(page.status, 502)
            self.assertIn("is not working right now", page.text)
            await browser.log_in("admin")
            self.assertEqual(await self.user_of(browser), "admin")

    async def test_second_factor_is_still_needed(self):
        await self.enter()
        two_factor = self.cloud.authenticator.two_factor
        secret = two_factor.new_app_secret()
        await two_factor.set_up_app("mary", secret, TOTP(secret).at(self.now), SYSTEM)
        self.assertIsNone(await self.user_of(await self.enter()))
        self.assertEqual(self.last.header("location"), "/login/code?next=%2F")


class WithoutProviderTests(ApiCase):
    async def test_nothing_is_offered(self):
        browser = self.frontend.browser()
        self.assertNotIn("oidc", (await browser.get("/login")).text)
        self.assertEqual((await browser.get("/login/oidc")).status, 404)
        refusal = await self.admin.refusal("PUT", "/users/ada/oidc-link", {"subject": "1"})
        self.assertEqual(refusal, (409, "link_refused"))


class LinkTests(OidcCase):
    settings = {}

    async def test_by_default_only_linked_users_enter(self):
        self.assertIsNone(await self.user_of(await self.enter("ada")))
        self.assertIn("No account is linked to ada@example.org", self.last.text)
        self.assertEqual(await self.user_of(await self.link("ada", "lovelace")), "ada")
        self.assertEqual(await self.user_of(await self.enter("lovelace")), "ada")
        link = await self.ada.call("GET", "/account/oidc-link")
        self.assertEqual((link["subject"], link["label"]), ("id-lovelace", "lovelace@example.org"))

    async def test_linking_needs_the_password_and_the_same_session(self):
        browser = self.frontend.browser()
        await browser.log_in("ada")
        self.assertEqual((await browser.post("/account/oidc", {"password": "wrong"})).status, 403)
        page = await browser.post("/account/oidc", {"password": PASSWORD})
        await browser.post("/logout")
        await browser.log_in("grace")
        await browser.get(self.authorize(page.header("refresh")[7:]))
        self.assertEqual((await self.admin.call("GET", "/oidc/links"))["links"], [])

    async def test_person_has_one_account(self):
        await self.link("ada", "lovelace")
        await self.link("grace", "lovelace")
        self.assertEqual(self.last.status, 409)
        await self.admin.call("PUT", "/users/ada/oidc-link", {"subject": "id-byron"})
        await self.link("grace", "lovelace")
        self.assertEqual(await self.user_of(await self.enter("lovelace")), "grace")

    async def test_same_subject_of_another_issuer_is_a_stranger(self):
        await self.cloud.oidc_links.link("admin", "ada", "https://old.example", "id-ada", 30)
        self.assertIsNone(await self.user_of(await self.enter("ada")))

    async def test_user_cannot_escape_the_end_of_access(self):
        browser = await self.link("ada", "lovelace")
        await browser.post("/account/oidc/delete", {"password": PASSWORD})
        await self.link("ada", "private")
        self.assertEqual(self.last.status, 409)
        self.now += 31 * DAY_S
        self.assertIsNone(await self.user_of(await self.enter("private")))
        self.assertEqual((await self.ada.send("GET", "/account")).status, 401)

    async def test_user_links_again_after_the_issuer_has_changed(self):
        await self.cloud.oidc_links.link("admin", "ada", "https://old.example", "1", 30)
        self.assertIn(
            "Link your account", (await (await self.logged_in("ada")).get("/account")).text
        )
        await self.link("ada", "lovelace")
        self.assertEqual(await self.user_of(await self.enter("lovelace")), "ada")

    async def logged_in(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def test_administrators_manage_links(self):
        for name in ("grace", "ada"):
            await self.admin.call("PUT", f"/users/{name}/oidc-link", {"subject": f" id-{name}\n"})
        self.assertEqual(await self.user_of(await self.enter("grace")), "grace")
        links = (await self.admin.call("GET", "/oidc/links?limit=1"))["links"]
        self.assertEqual([each["user"] for each in links], ["ada"])
        console = self.frontend.browser()
        await console.log_in("admin")
        self.assertIn("grace@example.org", (await console.get("/admin/users/grace")).text)
        for method in ("GET", "PUT", "DELETE"):
            body = {"subject": "x"} if method == "PUT" else None
            self.assertIn(
                (await self.ada.send(method, "/users/grace/oidc-link", body)).status, (401, 403)
            )
        await self.admin.call("DELETE", "/users/grace/oidc-link")
        refusal = await self.admin.refusal("GET", "/users/grace/oidc-link")
        self.assertEqual(refusal, (404, "not_linked"))

    async def test_link_is_exported_and_deleted_with_the_account(self):
        await self.link("ada", "lovelace")
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        account = json.loads(ZipFile(BytesIO(b"".join(pieces))).read("identity/account.json"))
        self.assertEqual(account["oidc_link"]["subject"], "id-lovelace")
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        self.assertEqual([cell async for cell in scan_all(self.frontend.table, b"oidc-links")], [])


class ConfirmationTests(OidcCase):
    async def create_token(self, browser):
        return (await browser.post("/account/tokens", {"scope": "files"})).status

    async def test_provider_replaces_the_password(self):
        browser = await self.enter()
        self.assertIn("Confirm with Example", (await browser.get("/account/two-factor")).text)
        self.assertIn("Confirm with Example", (await browser.get("/account/tokens")).text)
        self.assertEqual(await self.create_token(browser), 403)
        await self.visit(browser, start="/account/oidc/confirm")
        self.assertEqual(self.provider.asked["prompt"], "login")
        self.assertEqual(await self.create_token(browser), 200)
        self.assertEqual((await browser.get("/account/two-factor/app")).status, 200)

    async def test_old_login_or_another_person_confirms_nothing(self):
        await self.enter("other")
        browser = await self.enter()
        for claims in ({"auth_time": self.now - 3600}, {"auth_time": None}, {"sub": "id-other"}):
            await self.visit(browser, start="/account/oidc/confirm", **claims)
            self.assertEqual(await self.create_token(browser), 403, claims)

    async def test_only_login_cannot_be_removed(self):
        await self.enter()
        refusal = await self.admin.refusal("DELETE", "/users/mary/oidc-link")
        self.assertEqual(refusal, (409, "link_refused"))


class ExpiryTests(OidcCase):
    async def test_app_of_nextcloud_works_while_its_user_passes_the_provider(self):
        app = self.frontend.browser()
        started = json.loads((await app.send("POST", "/index.php/login/v2")).body)
        page = started["login"].removeprefix(self.frontend.url)
        login = await app.get((await app.get(page)).header("location"))
        browser = await self.enter(start=re.search(r'href="(/login/oidc[^"]*)', login.text)[1])
        self.assertEqual(self.last.header("location"), page)
        token = re.search(r'name="app" value="([^"]+)', (await browser.get(page)).text)[1]
        await browser.post("/connect", {"app": token})
        polled = await app.post("/index.php/login/v2/poll", {"token": started["poll"]["token"]})
        password = json.loads(polled.body)["appPassword"]
        program, script = (
            self.client(basic("mary", password)),
            await self.with_token("mary", "account"),
        )

        async def statuses():
            return {(await each.send("GET", "/account")).status for each in (program, script)}

        self.now += 29 * DAY_S
        self.assertEqual(await statuses(), {200})
        self.now += DAY_S
        self.assertEqual(await statuses(), {401})
        # IMAP and SMTP log in with this.
        self.assertIsNone(await self.cloud.authenticator.log_in_program("mary", password, "::1"))
        await self.enter()
        self.assertEqual(await statuses(), {200})

    async def test_session_is_not_renewed(self):
        browser = await self.enter()
        self.now += 13 * DAY_S
        self.assertEqual(await self.user_of(browser), "mary")
        self.now += 2 * DAY_S
        self.assertIsNone(await self.user_of(browser))

    async def test_password_ends_too_except_for_administrators(self):
        for name in ("ada", "admin"):
            await self.link(name, name)
        self.now += 29 * DAY_S
        late = self.frontend.browser()
        await late.log_in("ada")
        self.now += 2 * DAY_S
        self.assertIsNone(await self.user_of(late))
        self.assertIn("Please log in with Example", (await late.log_in("ada")).text)
        self.assertEqual((await self.ada.send("GET", "/account")).status, 401)
        self.assertEqual((await self.frontend.browser().log_in("admin")).status, 303)


class GroupTests(OidcCase):
    settings = {"oidc_allow": ["group:staff"], "oidc_groups": ["lab", "office=Main Office", "gone"]}

    async def test_only_the_listed_groups_follow_the_claim(self):
        for name in ("lab", "office", "staff", "choir"):
            await self.cloud.groups.create(name)
        await self.enter(groups=["staff", "/lab", "gone"])
        self.assertEqual(await self.cloud.groups.of("mary"), ["lab"])
        await self.cloud.groups.add("choir", "mary")
        self.provider.userinfo = {"groups": ["staff", "Main Office"]}
        await self.enter()
        self.assertEqual(await self.cloud.groups.of("mary"), ["choir", "office"])
        self.assertIsNone(await self.user_of(await self.enter(groups=["lab"])))


class DoctorTests(OidcCase):
    async def findings(self, **settings):
        found = await check_provider(self.cloud, msgspec.structs.replace(self.config, **settings))
        return "\n".join(f"{each.level}: {each.text}" for each in found)

    async def test_names_the_cause(self):
        self.assertRegex(await self.findings(), r"^ok: .*8080/login/oidc/callback$")
        self.assertRegex(
            await self.findings(oidc_issuer=f" {self.provider.url}{_DISCOVERY}"), "^ok"
        )
        self.assertEqual(await self.findings(oidc_issuer=""), "")
        for settings, text in (
            ({"oidc_client_secret": "wrong"}, "bad: oidc_client_id or oidc_client_secret is wrong"),
            ({"oidc_client_id": ""}, "bad: set oidc_client_id"),
            ({"oidc_issuer": "ftp://127.0.0.1"}, "begins with https://"),
            ({"oidc_issuer": "127.0.0.1"}, "begins with https://"),
            ({"oidc_allow": ["staff"]}, "bad: oidc_allow: “staff”"),
            ({"oidc_groups": ["lab"]}, "warn: oidc_groups: there is no group lab"),
            ({"oidc_access_days": 7}, "warn: app passwords pause"),
        ):
            self.assertIn(text, await self.findings(**settings))
        self.provider.metadata["issuer"] = "https://login.example/{tenantid}/v2.0"
        self.assertIn("the id of your tenant", await self.findings())
        self.provider.metadata["issuer"] = "https://login.example"
        self.assertIn("calls itself https://login.example", await self.findings())
