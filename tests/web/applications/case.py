"""A cloud with the application Wiki for the group lab, whose member ada has logged in to the cloud."""

import json
from functools import cache
from urllib.parse import parse_qsl, urlencode, urlsplit

import jwt
from msgspec.structs import replace
from twisted.web.http_headers import Headers

from penncloud.platform.config import Http
from penncloud.platform.http.outside_http import Answer
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.applications.rows import (
    KEYS,
    PROVIDER_ROW,
    REVIEW_LOGINS,
    TELL_CLIENT,
    SigningKey,
)
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.base.edits import NO_BASE
from penncloud.web.core.request import SESSION_COOKIE
from tests.web.api.case import PASSWORD, ApiCase, basic

ISSUER = "https://cloud.test"
CALLBACK = "https://wiki.test/callback"
WIKI = ClientSettings(
    "Wiki",
    (CALLBACK,),
    backchannel_logout_uri="https://wiki.test/logout",
    post_logout_redirect_uris=("https://wiki.test/bye",),
)
# RFC 7636, appendix B
VERIFIER = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"
PKCE = {
    "code_challenge": "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM",
    "code_challenge_method": "S256",
}


@cache
def _pem():
    from joserfc.jwk import RSAKey

    return RSAKey.generate_key(2048).as_pem(private=True).decode()


class Receiver:
    """Stands for the network and the application's server."""

    dns = None

    def __init__(self):
        self.status = 200
        self.tokens = []

    def http(self, networks, setting):
        return self

    async def request(self, url, headers, body):
        assert url == WIKI.backchannel_logout_uri
        self.tokens.append(dict(parse_qsl(body.decode()))["logout_token"])
        return Answer(self.status, Headers(), b"")


def query_of(answer):
    assert answer.status == 303, (answer.status, answer.text)
    return dict(parse_qsl(urlsplit(answer.header("location")).query))


class ProviderCase(ApiCase):
    config = Http(id="http-1", port=0, lb_url=f"{ISSUER}/", sign_up="open")

    def setUp(self):
        self.outside = Receiver()
        return super().setUp()

    async def create_accounts(self):
        await super().create_accounts()
        await PROVIDER_ROW.open(self.cloud.table).put(KEYS, (SigningKey("a", self.now, _pem()),))
        await self.cloud.groups.create("lab", members=["ada"])
        self.provider = self.cloud.feature(ApplicationsFeature)
        self.wiki, self.secret = await self.provider.clients.add("admin", WIKI, ["lab"])
        self.server = self.frontend.browser()
        self.browser = await self.browser_of("ada")

    async def browser_of(self, name):
        browser = self.frontend.browser()
        session = await self.cloud.sessions.start(await self.cloud.accounts.get(name))
        browser.cookies[SESSION_COOKIE], browser.csrf = session.cookie, session.csrf
        return browser

    async def change_wiki(self, groups=("lab",), **changes):
        settings = replace(WIKI, **changes)
        await self.provider.clients.change("admin", self.wiki.id, settings, groups, NO_BASE)

    def parameters(self, **more):
        usual = {"response_type": "code", "scope": "openid", "state": "a b&ü"}
        return {"client_id": self.wiki.id, "redirect_uri": CALLBACK, **usual, **more}

    async def authorize(self, **more):
        return await self.browser.get(f"/oauth/authorize?{urlencode(self.parameters(**more))}")

    async def code(self, **more):
        return query_of(await self.authorize(**more))["code"]

    async def pass_login(self, redirect, name="ada", **headers):
        """Log in on the page to which `redirect` leads, and return the page that follows."""
        self.assertIn('name="password"', (await self.browser.get(redirect.header("location"))).text)
        fields = {"name": name, "password": PASSWORD, **query_of(redirect)}
        answer = await self.browser.post("/login", fields)
        return await self.browser.get(answer.header("location"), **headers)

    async def call(self, endpoint, **fields):
        headers = {"authorization": basic(self.wiki.id, self.secret)}
        self.answer = await self.server.send("POST", f"/oauth/{endpoint}", fields, headers)
        return json.loads(self.answer.body)

    async def redeem(self, code, **more):
        fields = {"code": code, "redirect_uri": CALLBACK, **more}
        return await self.call("token", grant_type="authorization_code", **fields)

    async def log_in(self, **more):
        return await self.redeem(await self.code(**more))

    async def refresh(self, tokens):
        token = tokens["refresh_token"]
        return await self.call("token", grant_type="refresh_token", refresh_token=token)

    async def user_info(self, tokens):
        bearer = f"Bearer {tokens['access_token']}"
        self.answer = await self.server.get("/oauth/userinfo", authorization=bearer)
        return json.loads(self.answer.body)

    async def published_keys(self):
        return json.loads((await self.server.get("/oauth/keys")).body)["keys"]

    async def verify(self, token):
        """Return the claims of a token, as another library (PyJWT, which msal needs) checks them."""
        key = jwt.PyJWKSet(await self.published_keys())[jwt.get_unverified_header(token)["kid"]]
        options = {"verify_exp": False, "verify_iat": False}
        return jwt.decode(token, key, ["RS256"], options, audience=self.wiki.id, issuer=ISSUER)

    async def run_jobs(self):
        for kind in (REVIEW_LOGINS, TELL_CLIENT):
            for key in [key async for key, job in self.cloud.jobs.all(kind) if job.due <= self.now]:
                await self.cloud.job_runner.run_now(kind, key)

    async def assert_ended(self, tokens):
        self.assertEqual((await self.user_info(tokens)).get("error"), "invalid_token")
        self.assertEqual(self.answer.status, 401)
        self.assertEqual((await self.refresh(tokens)).get("error"), "invalid_grant")
        self.assertEqual(self.answer.status, 400)

    async def assert_told(self, tokens):
        await self.run_jobs()
        [token] = self.outside.tokens
        self.outside.tokens.clear()
        told = jwt.decode(token, options={"verify_signature": False})
        login = jwt.decode(tokens["id_token"], options={"verify_signature": False})
        self.assertEqual((told["sub"], told["sid"]), (login["sub"], login["sid"]))
        return token
