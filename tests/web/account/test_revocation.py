"""The end of the ways into an account, and of what a former administrator has handed out."""

import contextlib
import re
from itertools import count
from urllib.parse import parse_qsl, urlsplit

from twisted.internet import reactor
from twisted.internet.defer import Deferred

from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.cluster.machine_invitations import MachineInvitations
from penncloud.services.identity.accounts import AccountChanged
from penncloud.services.identity.logins.app_passwords import NewAppPassword
from penncloud.services.identity.logins.requesters import AccessChanged
from penncloud.services.identity.passwords import MAX_BYTES
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.store.table import Unavailable
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import MemoryTable
from tests.store.table_contract import raised
from tests.web.api.case import DAY_S, PASSWORD, ApiCase, basic
from tests.web.api.joining_case import FakeCoordinators
from tests.web.frontend import start_frontend
from tests.web.oidc_case import OidcCase
from tests.web.push_case import add_push_device

NEW = "battery staple"
SECRETS = {"app password", "token", "webhook"}
SETTINGS = {"forwarding", "recovery address"}
HOOKS = "/chat/channels/general/webhooks"


class InterruptedTable(MemoryTable):
    """Awaits `interruption()` before one call, after `calls_left` others."""

    calls_left = -1
    interruption = None

    async def _count(self):
        self.calls_left -= 1
        if self.calls_left == -1:
            await self.interruption()

    async def get_many(self, *args, **kwargs):
        await self._count()
        return await super().get_many(*args, **kwargs)

    async def mutate(self, row, *args, **kwargs):
        if not row.startswith((b"audit", b"jobs/")):  # Their failures stop nothing.
            await self._count()
        return await super().mutate(row, *args, **kwargs)


class Steps:
    async def logged_in(self, name="ada"):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def revoke(self, name="ada"):
        return await self.admin.call("POST", f"/users/{name}/revoke")

    async def reset_link(self, name="ada"):
        return (await self.admin.call("POST", f"/users/{name}/reset-link"))["url"]

    async def use_link(self, url, password=NEW, **fields):
        browser = self.frontend.browser()
        await browser.get("/login")
        fields |= dict(parse_qsl(urlsplit(url).query), new=password, again=password)
        return (await browser.post("/reset", fields)).status

    async def change_password(self, browser, new=NEW, **fields):
        fields |= {"old": PASSWORD, "new": new, "again": new}
        self.assertEqual((await browser.post("/account/password", fields)).status, 303)


class RevocationCase(Steps, ApiCase):
    def setUp(self):
        self.now, self.table = 1_700_000_000.0, InterruptedTable()
        self.frontend = start_frontend(reactor, table=self.table, now=lambda: self.now)
        self.addCleanup(lambda: Deferred.fromCoroutine(self.frontend.stop()))
        self.cloud = self.frontend.context.cloud
        return Deferred.fromCoroutine(self.create_accounts())

    async def intrude(self):
        self.browser = await self.logged_in()
        password = await self.cloud.user_admin.create_app_password("admin", "ada", "phone")
        self.app = self.client(basic("ada", password))
        self.script = await self.with_token("ada", "account", "forwarding")
        self.hook = urlsplit((await self.app.call("POST", HOOKS, {"name": "Bot"}))["url"]).path
        await self.script.call("PUT", "/mail/forwarding", {"addresses": ["grace"]})
        await self.cloud.accounts.set_recovery_address("ada", "eve@example.net")

    async def ways_in(self):
        answers = {
            "session": await self.browser.get("/account"),
            "app password": await self.app.send("GET", "/account"),
            "token": await self.script.send("GET", "/account"),
            "webhook": await self.app.browser.send("POST", self.hook, b'{"text": "Hi"}', {}),
        }
        works = {name: answer.status == 200 for name, answer in answers.items()}
        works["forwarding"] = await self.is_forwarded()
        works["recovery address"] = (await self.cloud.accounts.get("ada")).recovery_address
        return {name for name in works if works[name]}

    async def is_forwarded(self):
        before = (await self.cloud.notifications.news("grace")).counts["mail"]
        await self.admin.call("POST", "/mail/send", {"to": ["ada"], "subject": "Hi", "text": "Hi"})
        return (await self.cloud.notifications.news("grace")).counts["mail"] > before

    async def wait(self):
        self.now += 121
        await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)


class RevocationTests(RevocationCase):
    async def test_everything_ends_but_the_password(self):
        await self.intrude()
        link = "?name=ada&token=" + await self.cloud.accounts.create_reset_token("ada", "admin")
        await add_push_device(self.browser)
        self.assertEqual(await self.ways_in(), {"session"} | SECRETS | SETTINGS)
        kinds = "sessions app_passwords tokens recovery_addresses forwarding_addresses webhooks"
        ended = dict.fromkeys([*kinds.split(), "push_devices"], 1)
        self.assertEqual((await self.revoke())["ended"], ended)
        self.assertEqual(await self.audited(1), ["admin: revoke access: ada"])
        self.assertEqual((await self.ways_in(), await self.use_link(link)), (set(), 410))
        self.assertEqual((await self.revoke())["ended"], {})
        await self.intrude()
        await self.wait()
        self.assertEqual(await self.ways_in(), {"session"} | SECRETS | SETTINGS)

    async def test_trusted_devices_and_begun_logins_end(self):
        factors, ada = self.cloud.authenticator.two_factor, await self.cloud.accounts.get("ada")
        device, login = await factors.trust_device(ada), await factors.create_pending_login(ada)
        await self.revoke()
        self.assertFalse(await factors.is_trusted_device("ada", device))
        self.assertFalse(await factors.is_pending_login("ada", login))

    async def test_filters_lose_only_their_forwarding(self):
        rules, bills = self.cloud.mail.rules, [FilterCondition("subject", "bill")]
        filters = [MailFilter(bills, star=star, forward_to=["grace"]) for star in (True, False)]
        await rules.set_filters("ada", self.cloud.mail.mailbox("ada"), filters, SYSTEM)
        await self.revoke()
        self.assertEqual(
            await rules.filters(self.cloud.mail.mailbox("ada")), [MailFilter(bills, star=True)]
        )

    async def test_console_says_what_has_ended(self):
        await self.intrude()
        page = await (await self.logged_in("admin")).post("/admin/users/ada/revoke")
        self.assertIn("app passwords (1)", page.text)
        self.assertEqual(await self.ways_in(), set())

    async def offered(self, browser):
        page = (await browser.get("/account?section=security")).text
        return re.findall(r'name="keep" value="([^"]+)" >', page)

    async def test_own_new_password_revokes_everything_and_tells_the_user(self):
        await self.intrude()
        await self.change_password(own := await self.logged_in())
        self.assertEqual((await self.ways_in(), (await own.get("/account")).status), (set(), 200))
        told = (await self.cloud.notifications.all_news("ada")).notifications
        self.assertTrue(any("app passwords (1)" in each.title for each in told))
        self.assertIn("Removed: Forwarding to grace", " ".join(each.title for each in told))

    async def test_recovery_address_is_told_of_new_access_and_of_its_removal(self):
        async def mails():
            return (await self.cloud.notifications.news("grace")).counts["mail"]

        await self.cloud.accounts.set_recovery_address("ada", "grace@penncloud")
        await (intruder := await self.logged_in()).post("/account/app-passwords")
        self.assertEqual(await mails(), 1)
        await intruder.post("/account/recovery", {"address": "", "password": PASSWORD})
        self.assertEqual(await mails(), 2)
        await self.cloud.accounts.set_recovery_address("ada", "grace@penncloud")
        await self.change_password(intruder)
        self.assertEqual(await mails(), 3)

    async def test_own_new_password_keeps_what_is_selected(self):
        await self.intrude()
        own = await self.logged_in()
        await self.change_password(own, PASSWORD, keep=await self.offered(own))
        await self.wait()
        self.assertEqual(await self.ways_in(), SECRETS | SETTINGS)
        keep = [each for each in await self.offered(own) if each.startswith(("tokens", "forw"))]
        await self.change_password(own, keep=keep)
        self.assertEqual(await self.ways_in(), {"token", "forwarding"})
        await self.revoke()
        self.assertEqual(await self.ways_in(), set())

    async def test_what_is_added_after_the_form_was_shown_is_not_kept(self):
        await self.cloud.user_admin.create_app_password("admin", "ada", "own")
        keep = await self.offered(own := await self.logged_in())
        await self.intrude()
        await self.change_password(own, keep=keep)
        self.assertEqual(await self.ways_in(), set())
        [kept] = await self.cloud.authenticator.app_passwords.all("ada")
        self.assertEqual(kept.label, "own")

    async def test_administrator_can_keep_invitations_and_reset_links(self):
        admin, link = await self.logged_in("admin"), await self.reset_link()
        await self.cloud.user_admin.invite("admin", "", "", SYSTEM)
        await self.change_password(admin, PASSWORD, keep=await self.offered(admin))
        self.assertEqual(len(await self.cloud.invitations.all()), 1)
        self.assertEqual(await self.use_link(link), 303)
        await self.change_password(await self.logged_in("admin"))
        self.assertEqual(await self.cloud.invitations.all(), [])

    async def test_password_by_the_api_always_revokes(self):
        for fields in ({}, {"revoke": False}):
            await self.intrude()
            await self.admin.refusal("PUT", "/users/ada/password", {"password": "ä" * MAX_BYTES})
            self.assertEqual(await self.ways_in(), {"session"} | SECRETS | SETTINGS)
            await self.admin.call("PUT", "/users/ada/password", {"password": PASSWORD, **fields})
            self.assertEqual(await self.ways_in(), set())

    async def test_reset_link_ends_everything(self):
        await self.intrude()
        token = await self.cloud.accounts.create_reset_token("ada", "admin")
        await self.use_link(f"?name=ada&token={token}")
        self.assertEqual(await self.ways_in(), set())

    async def test_only_the_welcome_link_keeps_a_prepared_link_to_a_provider(self):
        await self.cloud.accounts.create_invited("new", "")
        await self.cloud.oidc_links.link("admin", "new", "https://id.example", "7", 30)
        for is_linked in (True, False):
            await self.use_link(await self.reset_link("new"))
            account = await self.cloud.accounts.get("new")
            self.assertEqual((account.has_password, account.is_linked), (True, is_linked))

    async def test_recovery_address_that_got_the_link_stays(self):
        await self.intrude()
        token = await self.cloud.accounts.create_reset_token(
            "ada", sent_to="eve@example.net", creator=SYSTEM
        )
        await self.use_link(f"?name=ada&token={token}")
        self.assertEqual(await self.ways_in(), {"recovery address"})

    async def test_link_of_the_console_revokes_at_once_and_at_its_use(self):
        await self.intrude()
        admin = await self.logged_in("admin")
        page = await admin.post("/admin/users/ada/reset")
        self.assertEqual(await self.ways_in(), set())
        await self.cloud.mail.rules.set_forwarding(
            "ada", self.cloud.mail.mailbox("ada"), ["grace"], keep_copy=True, requester=SYSTEM
        )
        await self.use_link("?name=ada&" + re.search(r"token=\w+", page.text)[0])
        self.assertEqual(await self.ways_in(), set())


class InterruptionTests(RevocationCase):
    async def test_interrupted_revocation_ends_all_or_nothing_and_a_job_completes_it(self):
        async def fail():
            raise Unavailable("the server has died")

        for calls in count():
            await self.intrude()
            self.table.calls_left, self.table.interruption = calls, fail
            with contextlib.suppress(Unavailable):
                await self.cloud.user_admin.revoke("admin", "ada")
            if self.table.calls_left >= 0:
                self.table.calls_left = -1
                break
            if ways := await self.ways_in():
                self.assertEqual(ways, {"session"} | SECRETS | SETTINGS)
            else:
                await self.wait()
                self.assertEqual((await self.revoke())["ended"], {}, calls)
        self.assertGreaterEqual(calls, 4)  # account, forwarding, webhook, and the end

    async def check_in_flight(self, request):
        """Revoke at each point of a request, which gets a browser and a script. It must leave nothing."""
        self.table.interruption = lambda: self.cloud.user_admin.revoke("admin", "ada")
        browser = self.frontend.browser()
        for calls in count():
            await browser.log_in("ada")
            script = await self.with_token("ada", "chat", "forwarding", "tokens")
            self.table.calls_left = calls
            answer = await request(browser, script)
            was_revoked, self.table.calls_left = self.table.calls_left < 0, -1
            ended = (await self.revoke())["ended"]
            if not was_revoked:
                self.assertEqual(sum(ended.values()), 3, answer.text)
                return
            self.assertEqual(ended, {}, calls)

    async def test_form_in_flight_adds_no_way_in(self):
        for path, fields in {
            "/account/app-passwords": {},
            "/index.php/login/flow": {},
            "/account/tokens": {"scope": "mail", "password": PASSWORD},
            "/chat/c/general/webhooks": {"name": "Bot"},
            "/mail/settings/forwarding": {"addresses": "grace"},
        }.items():
            await self.check_in_flight(lambda browser, _, form=(path, fields): browser.post(*form))

    async def test_script_in_flight_adds_no_way_in(self):
        rule = {"conditions": [{"field": "to", "text": "a"}], "forward_to": ["grace"]}
        for call in (
            ("POST", HOOKS, {"name": "Bot"}),
            ("POST", "/tokens", {"label": "more", "scopes": ["chat"]}),
            ("PUT", "/mail/forwarding", {"addresses": ["grace"]}),
            ("PUT", "/mail/filters", {"filters": [rule]}),
        ):
            await self.check_in_flight(lambda _, script, call=call: script.send(*call))

    async def test_app_password_that_is_added_during_a_revocation_ends(self):
        async def add():
            with contextlib.suppress(AccessChanged):
                await self.cloud.credential_issuer.add(
                    self.cloud.authenticator.app_passwords, "ada", NewAppPassword("late"), session
                )

        for calls in range(6):
            session = await self.cloud.sessions.start(await self.cloud.accounts.get("ada"))
            self.table.calls_left, self.table.interruption = calls, add
            await self.cloud.user_admin.revoke("admin", "ada")
            self.table.calls_left = -1
            self.assertEqual(await self.cloud.authenticator.app_passwords.all("ada"), [], calls)

    async def test_late_requests_add_no_means_of_recovery(self):
        accounts, ways_in, address = (
            self.cloud.accounts,
            self.cloud.credential_issuer,
            "eve@example.net",
        )
        account = await accounts.set_recovery_address("ada", address)
        session = await self.cloud.sessions.start(account)
        await self.revoke()
        await raised(
            AccountChanged, accounts.create_reset_token("ada", sent_to=address, creator=SYSTEM)
        )
        await raised(AccountChanged, ways_in.set_recovery_address(account, address))
        await raised(AccessChanged, ways_in.create_recovery_codes(session))

    async def test_unrelated_change_of_the_account_refuses_nothing(self):
        await self.revoke()
        account = await self.cloud.accounts.get("ada")
        await self.cloud.accounts.set_quota("ada", 10**9)
        self.assertTrue(
            await self.cloud.credential_issuer.add(
                self.cloud.authenticator.app_passwords, "ada", NewAppPassword("phone"), account
            )
        )


class FormerAdministratorTests(RevocationCase):
    async def check_all_ends(self, lose):
        cloud, coordinators = self.cloud, FakeCoordinators()
        admin = Cloud(
            self.table, cloud.environment, cloud.cluster, directory=coordinators
        ).user_admin
        machines = MachineInvitations(cloud.environment, coordinators)
        await admin.set_administrator("admin", "grace", True)
        link = await admin.create_reset_link("grace", "admin", "", requester=SYSTEM)
        for creator in ("admin", "grace"):
            await admin.invite(creator, "", "", SYSTEM)
            await machines.create(creator, password="right")
        await lose(admin)
        self.assertEqual(await self.use_link(link), 410)
        self.assertEqual([each.creator for each in await cloud.invitations.all()], ["admin"])
        self.assertEqual([each.by for each in (await machines.list()).invitations], ["admin"])

    async def test_demotion_ends_links_and_invitations(self):
        await self.check_all_ends(lambda admin: admin.set_administrator("admin", "grace", False))

    async def test_disabling_ends_links_and_invitations(self):
        await self.check_all_ends(lambda admin: admin.set_enabled("admin", "grace", False))

    async def test_revocation_ends_links_and_invitations(self):
        await self.check_all_ends(lambda admin: admin.revoke("admin", "grace"))

    async def test_late_requests_get_no_link(self):
        admin, account = self.cloud.user_admin, await self.cloud.accounts.get("admin")
        await self.revoke("admin")
        await raised(
            AccessChanged, admin.create_reset_link("admin", "admin", "", requester=account)
        )
        await raised(AccessChanged, admin.invite("admin", "", "", account))

    async def test_invitation_ends_without_a_cleanup(self):
        await self.cloud.user_admin.invite("admin", "", "", SYSTEM)
        await self.cloud.accounts.set_enabled("admin", False)
        self.assertEqual(await self.cloud.invitations.all(), [])

    async def test_link_does_not_return_with_the_name_of_its_creator(self):
        link = await self.reset_link()
        await self.cloud.accounts.delete("admin")
        self.assertEqual(await self.use_link(link), 410)
        await self.cloud.accounts.create("admin", PASSWORD, reserved_names=True)
        self.assertEqual(await self.use_link(link), 410)


class ProviderTests(Steps, OidcCase):
    async def test_reset_ends_the_link(self):
        await self.link("ada", "eve")
        await self.use_link(await self.reset_link(), PASSWORD)
        self.assertIsNone(await self.user_of(await self.enter("eve")))
        self.assertEqual(await self.cloud.oidc_links.all(), [])
        await self.link("ada", "lovelace")
        self.assertEqual(await self.user_of(await self.enter("lovelace")), "ada")

    async def test_user_cannot_escape_the_deadline(self):
        await self.change_password(await self.link("ada", "lovelace"), PASSWORD)
        browser = await self.link("ada", "friend")
        self.assertEqual(self.last.status, 409)
        self.assertIn("Link your account again before", (await browser.get("/account")).text)
        self.now += 31 * DAY_S
        self.assertEqual((await self.ada.send("GET", "/account")).status, 401)
        await self.cloud.oidc_links.unlink("admin", "ada")
        await self.ada.call("GET", "/account")

    async def test_user_can_link_the_same_subject_again(self):
        await self.change_password(await self.link("ada", "lovelace"), PASSWORD)
        await self.link("ada", "lovelace")
        self.assertEqual(await self.user_of(await self.enter("lovelace")), "ada")

    async def test_account_without_a_password_waits_for_an_administrator(self):
        await self.enter("mary")
        self.assertFalse((await self.revoke("mary"))["has_password"])
        self.assertEqual(await self.audited(1), ["admin: revoke access: mary, linked to id-mary"])
        await self.enter("mary")
        self.assertEqual(self.last.status, 403)
        await self.cloud.oidc_links.link("admin", "mary", self.provider.url, "id-mary", 30)
        self.assertEqual(await self.user_of(await self.enter("mary")), "mary")

    async def test_administrator_without_a_password_cannot_revoke_the_own_account(self):
        await self.enter("mary")
        await self.cloud.accounts.set_administrator("mary", True)
        mary = await self.with_token("mary", "admin")
        self.assertEqual(await mary.refusal("POST", "/users/mary/revoke"), (409, "own_account"))
