"""Connecting an account with the cloud's registration, against what the providers document."""

import hashlib
from unittest import mock

from msgspec.structs import replace

from penncloud.services.formats import base64url
from penncloud.services.mail.imports.logins import LoginRefused
from penncloud.services.mail.other_accounts.accounts import ATTEMPTS, OtherAccounts
from penncloud.services.mail.other_accounts.authorization import (
    AUTHORIZATION_S,
    AUTHORIZATIONS,
    VISITS,
)
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.services.mail.other_accounts.providers import PROVIDERS
from penncloud.services.mail.other_accounts.rows import KEYS_ROW, MailServer
from penncloud.services.mail.other_accounts.sending import AccountSending
from penncloud.services.mail.other_accounts.servers import MICROSOFT, BadAccount
from tests.edits.open_form import OpenForm
from tests.web.mail.provider_case import ADDRESS, CLIENTS, SECRET, ProviderCase, id_token

EXPIRED = "took too long"


class ProviderLoginTests(ProviderCase):
    async def assert_refused(self, response, text):
        self.assertEqual((response.status, await self.store.all("ada")), (409, []))
        self.assertIn(text, response.text)

    async def test_google_is_asked_for_offline_access_with_pkce(self):
        query = await self.begin()
        self.assertTrue(self.url.startswith("https://accounts.google.com/o/oauth2/v2/auth?"))
        expected = {
            "response_type": "code",
            "scope": "openid email https://mail.google.com/",
            "access_type": "offline",
            "prompt": "consent",
            "login_hint": ADDRESS,
            "code_challenge_method": "S256",
            **CLIENTS["google"],
        }
        self.assertEqual({name: query[name] for name in expected}, expected)
        await self.come_back(query)
        [(url, form)] = self.requests
        self.assertEqual(url, "https://oauth2.googleapis.com/token")
        digest = hashlib.sha256(form["code_verifier"].encode()).digest()
        self.assertEqual(base64url.encode(digest), query["code_challenge"])
        self.assertNotIn(form["code_verifier"], self.url)
        sent = form["client_secret"], form["code"], form["redirect_uri"]
        self.assertEqual(sent, (SECRET, "the-code", query["redirect_uri"]))

    async def test_microsoft_is_asked_in_the_tenant_for_imap_and_smtp(self):
        # Its documentation shows the granted scopes with percent-encoding.
        self.response["scope"] = "https%3A%2F%2Foutlook.office365.com%2Fimap.accessasuser.all"
        await self.connect("microsoft")
        base = "https://login.microsoftonline.com/uni.test/oauth2/v2.0"
        [(url, form)] = self.requests
        self.assertEqual((self.url.partition("?")[0], url), (f"{base}/authorize", f"{base}/token"))
        for scope in ("offline_access", "com/IMAP.AccessAsUser.All", "com/SMTP.Send"):
            self.assertIn(scope, form["scope"])

    async def test_the_token_reaches_only_the_providers_servers(self):
        await self.connect(imap_server="mail.uni.test", smtp_server="mail.uni.test")
        servers = self.account.servers
        found = str(servers.imap), str(servers.smtp)
        self.assertEqual(found, ("imap.gmail.com:993", "smtp.gmail.com:587"))
        login = await self.store.credentials.open(self.account)
        connections = self.cloud.feature(OtherAccountsFeature).connections
        for kind in ("imap", "smtp"):
            other = replace(servers, **{kind: MailServer("mail.uni.test", 993)})
            self.assertRaises(LoginRefused, connections.new, other, login)
            with self.assertRaises(LoginRefused):
                await self.store.credentials.seal(other, login)

    async def test_a_state_works_once_and_only_in_its_session(self):
        query = await self.begin()
        other_provider = query | {"redirect_uri": "/mail/accounts/oauth/microsoft/callback"}
        for response in (
            await self.come_back(query, await self.log_in("ada")),
            await self.come_back(query, await self.log_in("ben")),
            await self.come_back(query | {"state": "ü"}),
            await self.come_back(other_provider),
        ):
            await self.assert_refused(response, EXPIRED)
        self.assertEqual((self.requests, await self.store.all("ben")), ([], []))
        self.assertEqual((await self.come_back(query)).status, 303)
        self.assertIn(EXPIRED, (await self.come_back(query)).text)
        self.assertEqual(len(self.requests), 1)

    async def test_a_state_expires(self):
        query = await self.begin()
        self.wall_s += AUTHORIZATION_S + 1
        await self.assert_refused(await self.come_back(query), EXPIRED)

    async def test_visits_to_a_provider_are_limited(self):
        for _ in range(VISITS.events - 1):
            await self.cloud.throttle.add(VISITS, "ada")
        self.assertEqual(["state" in await self.begin() for _ in range(2)], [True, False])

    async def test_successful_logins_do_not_count_against_the_limits(self):
        for limit in (VISITS, ATTEMPTS):
            for _ in range(limit.events - 1):
                await self.cloud.throttle.add(limit, "ada")
        for _ in range(2):
            await self.connect()

    async def test_an_unfinished_login_is_deleted_with_its_user(self):
        await self.begin()
        await self.feature.delete("ada")
        self.assertEqual(await KEYS_ROW.open(self.cloud.table).keys(AUTHORIZATIONS), [])

    async def test_errors_of_the_provider_are_explained_and_keep_the_input(self):
        for error, description, text in (
            ("access_denied", "", "canceled or denied"),
            ("access_denied", "AADSTS90094: x", "has to allow this cloud"),
            ("access_denied", "AADSTS65001: x", "has to allow this cloud"),
            ("server_error", "AADSTS90090: x", "no token at the moment"),
            ("admin_policy_enforced", "", "has to allow this cloud"),
            ("temporarily_unavailable", "<b>", "temporarily_unavailable: &lt;b&gt;"),
        ):
            query = await self.begin()
            response = await self.come_back(query, error=error, error_description=description)
            await self.assert_refused(response, text)
            self.assertIn(f'value="{ADDRESS}"', response.text)
        self.assertEqual(self.requests, [])

    async def test_incomplete_consent_connects_nothing(self):
        complete = self.response
        for changes, text in (
            ({"scope": "openid https://www.googleapis.com/auth/userinfo.email"}, "all permissions"),
            ({"refresh_token": ""}, "lasting access"),
            ({"id_token": id_token(email="eve@uni.test")}, f"as eve@uni.test, not as {ADDRESS}"),
        ):
            self.response = complete | changes
            await self.assert_refused(await self.come_back(await self.begin()), text)
        self.mail_servers.assert_not_called()
        self.response = complete | {"id_token": id_token(email=ADDRESS.upper())}
        await self.connect()

    async def test_microsoft_decides_whether_another_account_may_open_a_mailbox(self):
        self.response["id_token"] = id_token(preferred_username="al123@uni.test")
        self.mail_servers.side_effect = BadAccount("not connected")
        response = await self.come_back(await self.begin("microsoft"))
        await self.assert_refused(response, f"as al123@uni.test, not as {ADDRESS} (not connected)")
        self.mail_servers.side_effect = None
        await self.connect("microsoft")

    async def test_a_shared_mailbox_sends_as_the_user_who_has_logged_in(self):
        for name, for_smtp in (("al123@uni.test", "al123@uni.test"), ("+15550100", ADDRESS)):
            self.response["id_token"] = id_token(preferred_username=name)
            await self.connect("microsoft")
            _, incoming, _, (checked, _) = self.mail_servers.call_args.args
            stored, _ = await AccountSending(self.cloud, self.store).login(self.account)
            names = incoming.username, checked.username, stored.username
            self.assertEqual(names, (ADDRESS, for_smtp, for_smtp))

    async def test_logging_in_again_keeps_the_settings(self):
        await self.connect(username="al123@uni.test", receive_only="on")
        old = self.account
        await self.store.delete_logins("ada")
        redirect = await self.browser.get(f"/mail/accounts/connect?id={old.id}")
        form = await OpenForm.load(self.browser, redirect.header("location"), "address")
        await self.connect(**{x: form.value(x) for x in ("address", "username", "receive_only")})
        self.assertEqual((self.account.servers, self.account.receive_only), (old.servers, True))
        self.assertFalse(self.account.is_refused)

    async def test_the_form_offers_the_registered_providers(self):
        found = mock.AsyncMock(return_value=MICROSOFT)
        self.enterContext(mock.patch.object(OtherAccounts, "find_servers", found))
        path = f"/mail/accounts/connect?address={ADDRESS}"
        self.assertIn("/oauth/microsoft?", (await self.browser.get(path)).header("location"))
        other = (await self.browser.get(f"{path}&method=password")).text
        self.assertIn("Continue with Microsoft", other)
        await self.feature.registrations.remove("admin", PROVIDERS["microsoft"])
        page = (await self.browser.get(path)).text
        self.assertIn("Continue with Google", page)
        self.assertNotIn("Continue with Microsoft", page)
        self.assertEqual(await self.begin("microsoft"), {})
