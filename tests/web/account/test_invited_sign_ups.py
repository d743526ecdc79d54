"""Sign-ups with an invitation are no abuse."""

from penncloud.services.base.throttle import Limit, TooManyAttempts
from penncloud.services.joining.feature import JoiningFeature
from tests.web.core.case import FrontendCase


class InvitedSignUpTests(FrontendCase):
    async def test_invited_people_sign_up_beyond_the_limit_of_their_network(self):
        cloud = self.frontend.context.cloud
        await cloud.accounts.create("boss", "correct horse", administrator=True)
        for _ in range(200):
            await cloud.throttle.add(Limit("sign-up", 200, 900.0), "192.0.2.1")

        async def sign_up(invitation):
            sign_ups = cloud.feature(JoiningFeature).sign_ups
            await sign_ups.with_password(
                "anna", "correct horse", invitation, "192.0.2.1", "", is_private=True
            )

        await cloud.settings.change("boss", sign_up="open")
        with self.assertRaises(TooManyAttempts):
            await sign_up("")
        await cloud.settings.change("boss", sign_up="invitation")
        await sign_up(await cloud.invitations.create("boss"))
        self.assertTrue(await cloud.accounts.exists("anna"))
