"""The checks of tokens, sessions and logins against the present state of their account."""

from penncloud.services.base.rights import SYSTEM
from penncloud.services.identity.accounts import RESET_LINK_S, InvalidLink
from penncloud.services.identity.invitations import InvalidInvitation
from penncloud.services.identity.logins.api_tokens import BearerToken, TokenRefused
from penncloud.services.identity.logins.app_logins import AppLogins, InvalidLogin
from penncloud.services.identity.logins.requesters import AccessChanged
from penncloud.services.identity.oidc.claims import Identity
from penncloud.services.identity.rows import USER_ROWS
from tests.services.mail.world import PASSWORD
from tests.services.rights_case import RightsCase


class AccountRightTests(RightsCase):
    async def test_disabled_user_gets_no_token(self):
        await self.accounts.set_enabled("bob", False)
        await self.refuses(
            TokenRefused,
            self.cloud.api_tokens.create(
                "bob", "Script", ["files"], actor="admin", requester=SYSTEM
            ),
        )

    async def test_token_of_a_former_administrator_loses_that_scope(self):
        await self.accounts.set_administrator("bob", True)
        token, _ = await self.cloud.api_tokens.create(
            "bob", "Script", ["admin", "files"], actor="bob", requester=SYSTEM
        )
        await self.accounts.set_administrator("bob", False)
        self.assertEqual(
            (await self.cloud.authenticator.check(BearerToken(token), "::1")).scopes, ["files"]
        )

    async def test_no_session_starts_after_the_access_from_a_provider_has_ended(self):
        self.assertIsNone(await self.cloud.sessions.start(await self.let_lapse("bob")))

    async def test_login_of_a_disabled_user_at_the_provider_changes_nothing(self):
        links, issuer = self.cloud.oidc_links, "https://id.example"
        await links.link("admin", "carol", issuer, "subject", 30)
        account = await self.accounts.set_enabled("carol", False)
        await links.log_in(issuer, Identity("subject", "", "", "carol", {"lab": True}), 60)
        self.assertEqual(await self.accounts.get("carol"), account)
        self.assertNotIn("carol", (await self.groups.get("lab")).members)

    async def test_device_is_not_trusted_when_the_account_has_changed_during_the_login(self):
        account = await self.accounts.get("bob")
        await self.accounts.set_enabled("bob", False)
        self.assertEqual(await self.cloud.authenticator.two_factor.trust_device(account), "")

    async def test_apps_link_gives_no_password_for_a_second_user(self):
        cloud = self.cloud
        logins = AppLogins(
            cloud.table, cloud.environment, cloud.authenticator.tokens, cloud.credential_issuer
        )
        login = await logins.start("Phone")
        await logins.grant(login.page_token, "alice", SYSTEM)
        await self.refuses(InvalidLogin, logins.grant(login.page_token, "bob", SYSTEM))
        self.assertEqual(await self.cloud.authenticator.app_passwords.all("bob"), [])

    async def test_request_that_began_with_the_old_password_makes_no_token(self):
        requester = await self.accounts.get("bob")
        await self.accounts.set_password("bob", "another password")
        await self.refuses(
            AccessChanged,
            self.cloud.api_tokens.create(
                "bob", "Script", ["files"], actor="bob", requester=requester
            ),
        )

    async def test_open_connection_ends_with_the_access_from_a_provider(self):
        login = await self.cloud.authenticator.log_in_program("bob", PASSWORD, "::1")
        self.assertTrue(await self.cloud.authenticator.is_still_valid(login, "::1"))
        await self.let_lapse("bob")
        self.assertFalse(await self.cloud.authenticator.is_still_valid(login, "::1"))

    async def test_invitation_ends_with_its_administrators_access_from_a_provider(self):
        await self.accounts.create_without_password("dora")
        await self.accounts.set_administrator("dora", True)
        token = await self.cloud.invitations.create("dora")
        await self.let_lapse("dora")
        await self.refuses(InvalidInvitation, self.cloud.invitations.check(token))

    async def test_revocation_takes_effect_before_its_cleanup(self):
        token, _ = await self.cloud.api_tokens.create(
            "admin", "Script", ["files"], actor="admin", requester=SYSTEM
        )
        password = await self.cloud.authenticator.app_passwords.create(
            "admin", "Phone", requester=SYSTEM
        )
        invitation = await self.cloud.invitations.create("admin")
        await self.world.table.put(USER_ROWS.row("admin"), b"revoking", b"true")
        self.assertIsNone(await self.cloud.authenticator.check(BearerToken(token), "::1"))
        self.assertIsNone(await self.cloud.authenticator.log_in_program("admin", password, "::1"))
        await self.refuses(InvalidInvitation, self.cloud.invitations.check(invitation))

    async def test_reset_link_needs_its_token_and_expires(self):
        token = await self.accounts.create_reset_token("bob", SYSTEM)
        await self.accounts.check_reset_token("bob", token)
        await self.refuses(InvalidLink, self.accounts.check_reset_token("bob", token[::-1]))
        self.world.offset_s += RESET_LINK_S
        await self.refuses(InvalidLink, self.accounts.check_reset_token("bob", token))
