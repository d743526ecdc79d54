"""Who gets tokens, when they end, and what the application is told."""

import html
import re
from urllib.parse import urlencode

import jwt
import pyotp
from msgspec.structs import replace

from penncloud.services.applications.clients import base_of
from penncloud.services.applications.rows import LOGIN_ROWS, LOGINS, TELL_CLIENT, KnownUser
from penncloud.services.applications.settings import BadApplication
from penncloud.services.applications.tokens import MAX_LOGINS
from penncloud.services.base.rights import SYSTEM
from penncloud.services.health.thefts import Thefts
from penncloud.services.identity.profiles import Photo, ProfileChange
from tests.harness.guests import ADDRESS, guest_browser
from tests.harness.unknown_fields import add_unknown_fields, structs_without_unknown
from tests.web.api.case import DAY_S, PASSWORD
from tests.web.applications.case import CALLBACK, ISSUER, WIKI, ProviderCase, query_of

OFFLINE = "openid offline_access"


class AdmissionTests(ProviderCase):
    async def test_a_later_group_with_the_same_name_is_not_admitted(self):
        await self.cloud.deletions.delete_group("lab", actor="admin", is_confirmed=True)
        await self.cloud.groups.create("lab", members=["ada"])
        self.assertEqual((await self.authorize()).status, 403)
        self.assertEqual(query_of(await self.authorize(prompt="none"))["error"], "access_denied")

    async def test_chosen_groups_are_not_overridden_silently(self):
        with self.assertRaises(BadApplication):
            await self.change_wiki(groups=["lab"], allows_all_users=True)

    async def test_two_edits_do_not_merge_into_all_users_and_some_groups(self):
        await self.cloud.groups.create("office")
        clients, base = self.provider.clients, base_of(WIKI, ["lab"])
        await self.change_wiki(groups=(), allows_all_users=True)
        with self.assertRaisesRegex(BadApplication, "all users"):
            await clients.change("admin", self.wiki.id, WIKI, ["office"], base)
        await self.change_wiki(groups=["lab", "office"])
        await clients.change("admin", self.wiki.id, replace(WIKI, allows_all_users=True), [], base)
        self.assertEqual((await clients.get("Wiki")).groups, ())

    async def test_the_audit_log_has_one_login_a_day(self):
        await self.log_in()
        await self.log_in()
        [entry] = (await self.cloud.audit.page(kind="logins")).entries
        self.assertEqual((entry.actor, entry.action), ("ada", "log in to Wiki"))

    async def test_administrators_learn_that_strangers_can_get_in(self):
        await self.change_wiki(groups=(), allows_all_users=True)
        [finding] = await self.provider.findings()
        self.assertIn("anybody can sign up", finding.text)
        await self.cloud.settings.change("admin", sign_up="invitation")
        self.assertEqual(await self.provider.findings(), [])

    async def test_guests_need_a_permission_of_their_own(self):
        self.browser = await guest_browser(self.frontend)
        await self.change_wiki(groups=(), allows_all_users=True)
        self.assertEqual((await self.authorize()).status, 403)
        await self.change_wiki(allows_guests=True)
        self.assertIn('href="https://wiki.test/"', (await self.browser.get("/")).text)
        tokens = await self.log_in(scope=f"{OFFLINE} email")
        self.assertEqual((await self.user_info(tokens))["email"], ADDRESS)
        await self.cloud.settings.change("admin", guests="off")
        await self.assert_ended(tokens)
        self.now += 900
        await self.assert_told(tokens)

    async def test_the_second_factor_comes_before_the_code(self):
        app = pyotp.TOTP("A" * 32)
        two_factor = self.cloud.authenticator.two_factor
        await two_factor.set_up_app("ada", app.secret, app.at(int(self.now)), SYSTEM)
        self.browser.cookies.clear()
        self.now += 60
        redirect = await self.authorize()
        self.assertIn('action="/login/code"', (await self.pass_login(redirect)).text)
        self.assertNotIn("code", query_of(await self.authorize()))
        fields = {"code": app.at(int(self.now)), **query_of(redirect)}
        target = (await self.browser.post("/login/code", fields)).header("location")
        # A browser would not follow a redirect to another site here.
        page = await self.browser.get(target, accept="text/html")
        code = re.search(rf'href="{CALLBACK}\?code=([^&]+)', html.unescape(page.text))[1]
        self.assertIn("id_token", await self.redeem(code))

    async def test_the_next_owner_of_a_name_inherits_nothing(self):
        await self.change_wiki(groups=(), allows_all_users=True)
        tokens = await self.log_in(scope=OFFLINE)
        old = await self.user_info(tokens)
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        await self.assert_told(tokens)
        await self.cloud.deletions.release("ada", actor="admin")
        await self.cloud.accounts.create("ada", PASSWORD)
        await self.assert_ended(tokens)
        self.browser = await self.browser_of("ada")
        self.assertIn("Somebody else has used Wiki", (await self.authorize()).text)
        admin = await self.browser_of("admin")
        await admin.post(f"/admin/applications/{self.wiki.id}/release", {"username": "ada"})
        self.assertNotEqual((await self.user_info(await self.log_in()))["sub"], old["sub"])

    async def test_unknown_fields_about_a_deleted_user_are_erased(self):
        await self.log_in()
        await add_unknown_fields(self.cloud.table)
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        self.assertEqual(len(structs_without_unknown(self.cloud.table, KnownUser)), 1)

    async def test_the_photo_needs_its_address_and_ends_with_the_access(self):
        await self.cloud.people.change("ada", ProfileChange(photo=Photo(b"small", b"large")))
        info = await self.user_info(await self.log_in(scope="openid profile"))
        path = info["picture"].removeprefix(ISSUER)
        self.assertEqual((await self.server.get(path)).body, b"large")
        self.assertEqual((await self.server.get(path + "a")).status, 404)
        await self.cloud.groups.remove("lab", "ada")
        self.assertEqual((await self.server.get(path)).status, 404)

    async def test_unsafe_addresses_and_a_taken_name_are_refused(self):
        uris = (
            "http://a.test/",
            "https://*.a.test/",
            "https://a.test/#a",
            "https://b@a.test",
            "/a",
        )
        for changes in (
            *({"name": "Other", "redirect_uris": (each,)} for each in uris),
            {"name": "Other", "home_url": "javascript:alert(1)"},
            {"name": "wiki"},
        ):
            with self.assertRaises(BadApplication):
                await self.provider.clients.add("admin", replace(WIKI, **changes), [])


class TokenTests(ProviderCase):
    async def test_of_two_simultaneous_uses_of_a_code_one_succeeds(self):
        code, results = await self.code(), []

        async def overtake(_):
            hook.stop()
            results.append(await self.redeem(code))

        hook = self.frontend.table.before(["mutate"], overtake)
        results.append(await self.redeem(code))
        self.assertEqual([each.get("error") for each in results], [None, "invalid_grant"])

    async def test_a_code_is_bound_to_its_request_and_expires(self):
        code = await self.code()
        self.assertIn("error", await self.redeem(code, redirect_uri=f"{CALLBACK}/a"))
        self.assertIn("error", await self.redeem(code[:-8] + "0" * 8))
        self.assertIn("error", await self.user_info({"access_token": code}))
        self.now += 121
        self.assertEqual((await self.redeem(code))["error"], "invalid_grant")

    async def test_only_the_application_itself_can_use_its_tokens(self):
        code, tokens = await self.code(), await self.log_in()
        await self.provider.clients.replace_secret("admin", self.wiki.id)
        self.assertEqual((await self.redeem(code))["error"], "invalid_client")
        self.assertEqual(self.answer.status, 401)
        other = replace(WIKI, name="Other")
        self.wiki, self.secret = await self.provider.clients.add("admin", other, ["lab"])
        self.assertEqual((await self.redeem(code))["error"], "invalid_grant")
        self.assertEqual((await self.refresh(tokens))["error"], "invalid_grant")
        await self.call("revoke", token=tokens["refresh_token"])
        self.assertIn("sub", await self.user_info(tokens))

    async def test_a_refresh_can_be_repeated_and_either_answer_works(self):
        tokens = await self.log_in()
        for kept in (0, 1, 0):
            answers = await self.refresh(tokens), await self.refresh(tokens)
            tokens = answers[kept]
            self.assertIn("sub", await self.user_info(tokens))
            self.now += 3600

    async def test_an_old_refresh_token_ends_all_tokens_of_its_login(self):
        first, other = await self.log_in(), await self.log_in()
        second = await self.refresh(first)
        self.now += 61
        self.assertEqual((await self.refresh(first))["error"], "invalid_grant")
        await self.assert_ended(second)
        third = await self.refresh(await self.refresh(other))
        await self.refresh(other)
        await self.assert_ended(third)

    async def test_an_outage_ends_no_token(self):
        tokens = await self.log_in()
        hook = self.frontend.table.refuse(["mutate"])
        self.assertEqual(await self.refresh(tokens), {"error": "temporarily_unavailable"})
        hook.stop()
        self.assertIn("id_token", await self.refresh(tokens))

    async def test_the_application_revokes_tokens(self):
        first = await self.log_in()
        await self.call("revoke", token=first["access_token"])
        self.assertIn("error", await self.user_info(first))
        second = await self.refresh(first)
        await self.call("revoke", token=second["refresh_token"])
        await self.assert_ended(second)

    async def test_a_looping_browser_neither_fills_the_row_nor_ends_other_sessions(self):
        tokens = await self.log_in()
        self.browser = await self.browser_of("ada")
        for _ in range(MAX_LOGINS + 2):
            self.now += 1
            await self.code()
        self.assertEqual(
            len(await LOGIN_ROWS.open(self.cloud.table, "ada").keys(LOGINS)), MAX_LOGINS
        )
        self.assertIn("sub", await self.user_info(tokens))

    async def test_a_restore_ends_tokens_and_keeps_keys(self):
        code, tokens = await self.code(), await self.log_in(scope=OFFLINE)
        self.assertTrue(self.provider.has_owned_row(LOGIN_ROWS.row("ada")))
        await self.provider.repair_restored(LOGIN_ROWS.row("ada"))
        await self.assert_ended(tokens)
        self.assertIn("error", await self.redeem(code))
        self.assertIn("sub", await self.verify(tokens["id_token"]))

    async def test_a_new_key_is_published_before_it_signs_and_stolen_ones_go(self):
        async def signer():
            token = (await self.log_in())["id_token"]
            await self.verify(token)
            return jwt.get_unverified_header(token)["kid"]

        self.now += 90 * DAY_S
        self.browser = await self.browser_of("ada")
        old, new = (each["kid"] for each in await self.published_keys())
        self.assertEqual(await signer(), old)
        self.now += DAY_S
        self.assertEqual(await signer(), new)
        [secret] = self.provider.secrets()
        for held in [each async for each in secret.find()]:
            await secret.replace(held)
        self.assertNotIn(await signer(), (old, new))
        self.assertEqual(len(await self.published_keys()), 1)


class EndTests(ProviderCase):
    async def test_access_ends_with_its_cause_and_does_not_return(self):
        users, groups = self.cloud.user_admin, self.cloud.groups
        for end in (
            lambda: users.set_enabled("admin", "ada", False),
            lambda: users.revoke("admin", "ada"),
            lambda: users.set_password("admin", "ada", "another long password"),
            lambda: groups.remove("lab", "ada"),
            lambda: self.change_wiki(groups=()),
            lambda: self.browser.post("/account/applications/end", {"id": self.wiki.id}),
        ):
            self.browser = await self.browser_of("ada")
            code, tokens = await self.code(), await self.log_in(scope=OFFLINE)
            await end()
            await self.assert_ended(tokens)
            self.assertIn("error", await self.redeem(code))
            await self.assert_told(tokens)
            await users.set_enabled("admin", "ada", True)
            await groups.add("lab", "ada")
            await self.change_wiki()
            await self.run_jobs()
            await self.assert_ended(tokens)

    async def test_a_stolen_link_of_a_guest_leaves_no_offline_token(self):
        await self.change_wiki(allows_guests=True)
        [links] = [each for each in Thefts(self.cloud).secrets if each.name == "guest-links"]
        self.browser = await guest_browser(self.frontend)
        tokens = await self.log_in(scope=OFFLINE)
        for held in [each async for each in links.find()]:
            await links.replace(held)
        await self.assert_ended(tokens)

    async def test_access_ends_although_the_cleanup_fails(self):
        tokens = await self.log_in(scope=OFFLINE)
        self.frontend.table.refuse(["mutate"], lambda sent: sent.row.startswith(b"application"))
        await self.cloud.user_admin.set_enabled("admin", "ada", False)
        await self.assert_ended(tokens)

    async def test_access_does_not_return_after_a_missed_cleanup(self):
        tokens = await self.log_in(scope=OFFLINE)
        self.cloud.settings.seems_to_have_applications = False  # as in a process that lags behind
        await self.cloud.accounts.set_enabled("ada", False)
        await self.cloud.accounts.set_enabled("ada", True)
        await self.assert_ended(tokens)

    async def test_access_does_not_return_with_a_membership_in_a_lagging_process(self):
        tokens = await self.log_in(scope=OFFLINE)
        self.cloud.settings.seems_to_have_applications = False
        await self.cloud.groups.remove("lab", "ada")
        await self.cloud.groups.add("lab", "ada")
        await self.assert_ended(tokens)

    async def test_the_start_of_a_deletion_ends_access_although_it_is_canceled(self):
        tokens = await self.log_in(scope=OFFLINE)
        await self.cloud.deletions.start("ada", "grace", actor="admin", erase_now=True)
        await self.assert_told(tokens)
        await self.cloud.deletions.cancel("ada", actor="admin")
        await self.assert_ended(tokens)

    async def test_a_code_ends_with_its_redirect_uri(self):
        code = await self.code()
        await self.change_wiki(redirect_uris=("https://moved.test/",))
        self.assertEqual((await self.redeem(code)).get("error"), "invalid_grant")

    async def test_revoking_a_replaced_refresh_token_ends_its_successors(self):
        first = await self.log_in()
        latest = await self.refresh(await self.refresh(first))
        await self.call("revoke", token=latest["access_token"].replace("access", "refresh"))
        self.assertIn("sub", await self.user_info(latest))
        await self.call("revoke", token=first["refresh_token"])
        await self.assert_ended(latest)

    async def test_a_logout_ends_all_but_offline_tokens_also_after_a_second_login(self):
        tokens, offline = await self.log_in(), await self.log_in(scope=OFFLINE)
        await self.pass_login(await self.authorize(prompt="login"))
        await self.browser.get("/oauth/logout")
        await self.browser.post("/logout")
        await self.assert_ended(tokens)
        claims = await self.verify(await self.assert_told(tokens))
        self.assertEqual(
            claims["events"], {"http://schemas.openid.net/event/backchannel-logout": {}}
        )
        offline = await self.refresh(offline)
        self.now += 90 * DAY_S
        await self.assert_ended(offline)

    async def test_the_application_logs_out_only_its_own_session_unasked(self):
        tokens = await self.log_in()
        fields = {"post_logout_redirect_uri": "https://wiki.test/bye", "state": "s"}
        path = "/oauth/logout?" + urlencode({**fields, "id_token_hint": tokens["id_token"]})
        other = await self.browser_of("ada")
        self.assertIn("Stay logged in", (await other.get(path)).text)
        unregistered = {"client_id": self.wiki.id, "post_logout_redirect_uri": "https://a.test/"}
        answer = await other.post("/oauth/logout/confirm", unregistered)
        self.assertEqual(answer.header("location"), "/login")
        self.assertIn("sub", await self.user_info(tokens))
        answer = await self.browser.get(path)
        self.assertEqual(answer.header("location"), "https://wiki.test/bye?state=s")
        await self.assert_ended(tokens)

    async def test_a_logout_is_repeated_for_a_day_and_its_failure_is_reported(self):
        await self.log_in()
        self.outside.status, started = 503, self.now
        await self.browser.post("/logout")
        while times := [job.due async for _, job in self.cloud.jobs.all(TELL_CLIENT)]:
            self.now = max(times)
            await self.run_jobs()
            self.assertLess(len(self.outside.tokens), 40)
        self.assertGreater(self.now, started + DAY_S)
        [finding] = await self.provider.findings()
        self.assertIn("status 503", finding.text)

    async def test_a_rejected_logout_is_shown_but_is_no_alarm(self):
        tokens = await self.log_in()
        self.outside.status = 400
        await self.browser.post("/logout")
        await self.assert_told(tokens)
        self.assertIn(self.wiki.id, await self.provider.clients.failures())
        self.assertEqual(await self.provider.findings(), [])

    async def test_a_removed_application_is_told_and_then_costs_nothing(self):
        tokens, pages = await self.log_in(), ("/", "/account?section=devices")
        for path in pages:
            self.assertIn("Wiki", (await self.browser.get(path)).text)
        await self.provider.clients.remove("admin", self.wiki.id)
        self.assertIn("error", await self.user_info(tokens))
        await self.assert_told(tokens)
        requests = self.frontend.table.record(["get", "get_many", "scan", "mutate"])
        for path in pages:
            self.assertNotIn("Applications", (await self.browser.get(path)).text)
        await self.browser.post("/logout")
        self.assertEqual([each for each in requests if b"application" in each.row], [])
