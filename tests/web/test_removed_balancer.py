"""A frontend does not believe the load balancer of a removed machine."""

import os

from attrs import evolve
from twisted.internet import reactor
from twisted.internet.defer import ensureDeferred
from twisted.trial.unittest import TestCase

from penncloud.platform.tls.removed_machines import OLD_TOKEN_S
from penncloud.rpc.registration import CERTIFICATE_PATH, PROXY_TOKEN_HEADER
from tests.certificates import TestAuthority
from tests.web.frontend import environment_for, start_frontend


class TokenTests(TestCase):
    async def test_only_the_new_token_names_clients_and_reads_the_certificate(self):
        credentials = TestAuthority(self.mktemp()).issue("http", "http-1")
        environment = evolve(environment_for(reactor), credentials=credentials)
        frontend = start_frontend(reactor, environment=environment, proxy_token="old")
        self.addCleanup(lambda: ensureDeferred(frontend.stop()))

        @frontend.site.application.route("/is-proxied", access="open")
        async def is_proxied(request):
            return b"yes" if request.is_proxied else b"no"

        async def rights(token):
            browser = frontend.browser()
            browser.headers = {
                PROXY_TOKEN_HEADER.decode(): token,
                "authorization": f"Bearer {token}",
            }
            return (await browser.get("/is-proxied")).text, (
                await browser.get(CERTIFICATE_PATH)
            ).status

        self.assertEqual(await rights("old"), ("yes", 200))
        credentials.removed.add({2: frozenset()}, environment.now() - OLD_TOKEN_S, os.urandom)
        self.assertEqual(await rights("old"), ("no", 403))
        self.assertEqual(await rights(*environment.proxy_tokens("old")), ("yes", 200))
