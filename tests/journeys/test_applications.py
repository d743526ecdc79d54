"""Real programs log in with the cloud. Their settings are those of the manual."""

import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlencode, urlsplit

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.journey import PASSWORD, Journey
from tests.processes.cluster import ROOT
from tests.processes.ports import free_ports
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until
from tests.web.applications.case import PKCE, VERIFIER

_PAGES = ("applications.md", "application-recipes.md")
_PROGRAMS = ROOT / ".venv/applications"
_MODULES = Path("/usr/lib/apache2/modules")
# Gitea would otherwise listen on all addresses, and look for updates and avatars.
_GITEA = """[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
ROOT_URL = http://127.0.0.1:{port}/
OFFLINE_MODE = true
DISABLE_SSH = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
"""
_APACHE = """ServerName 127.0.0.1
Listen 127.0.0.1:{port}
PidFile pid
ErrorLog error.log
DocumentRoot .
Header always set X-User "expr=%{{REMOTE_USER}}"
"""
_JUPYTERHUB = """
import os
os.environ["PATH"] += ":{path}"
c.CryptKeeper.keys = [bytes(32)]
c.JupyterHub.bind_url = "http://127.0.0.1:{port}"
c.JupyterHub.hub_bind_url = "http://127.0.0.1:{hub_port}"
c.ConfigurableHTTPProxy.api_url = "http://127.0.0.1:{proxy_port}"
c.JupyterHub.default_url = "/hub/home"
c.Authenticator.auth_refresh_age = 1
"""
_SYNAPSE = """server_name: example.org
public_baseurl: http://127.0.0.1:{port}/
listeners: [{{port: {port}, bind_addresses: [127.0.0.1], type: http, resources: [{{names: [client]}}]}}]
database: {{name: sqlite3, args: {{database: ":memory:"}}}}
report_stats: false
trusted_key_servers: []
signing_key: ed25519 a {key}
macaroon_secret_key: {key}
sso: {{client_whitelist: ["http://127.0.0.1:{port}/"]}}
"""
# A browser app. The `Authorization` header makes the browser send a preflight request.
_FETCH_USERNAME = """async ([issuer, fields]) => {
  const metadata = await (await fetch(`${issuer}.well-known/openid-configuration`)).json();
  const body = new URLSearchParams(fields);
  const tokens = await (await fetch(metadata.token_endpoint, {method: "POST", body})).json();
  const headers = {authorization: `Bearer ${tokens.access_token}`};
  return (await (await fetch(metadata.userinfo_endpoint, {headers})).json()).username;
}"""


class _Echo(BaseHTTPRequestHandler):
    """Redirects a posted form to another origin, as many applications do, with its fields in the query."""

    def do_POST(self):
        form = self.rfile.read(int(self.headers["content-length"])).decode()
        self.send_response(303)
        self.send_header("location", f"{self.server.target}?{form}")
        self.end_headers()

    def do_GET(self):
        self.send_response(200)
        self.send_header("content-type", "text/html")
        self.end_headers()
        self.wfile.write(b"<h1>Inside</h1>")

    def log_message(self, *_):
        pass


@second_tier
class ApplicationJourney(Journey):
    def setUp(self):
        super().setUp()
        self.port = free_ports(1)
        # For browsers, this is another site than the cloud's `localhost`.
        self.url = f"http://127.0.0.1:{self.port}"
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.directory.chmod(0o777)

    def conda_program(self, name):
        path = ROOT / ".venv" / name / "bin" / name
        if not path.exists():
            self.skipTest(f"no {name} (scripts/test installs it with micromamba)")
        return shutil.copy(
            path, self.directory
        )  # Its user may not be able to enter the repository.

    def installed(self, path):
        if not (_PROGRAMS / path).exists():
            self.skipTest(f"no {path} (scripts/interop installs it)")
        return _PROGRAMS / path

    def follow_manual(self, heading):
        """Run the first block of a section, and return the others with the values filled in."""
        manual = "".join((ROOT / "docs/running" / each).read_text() for each in _PAGES)
        [section] = [x for x in re.split(r"\n###? ", manual) if x.startswith(f"{heading}\n")]
        section = section.replace("\\\n", "")
        section = section.replace("https://cloud.example.org", self.cluster.url.rstrip("/"))
        section = section.replace("https://app.example.org", self.url).replace(
            "RANDOM-TEXT", "r" * 32
        )
        command, *blocks = re.findall(r"(?s)```\w*\n(.*?)```", section)
        arguments = shlex.split(command)[1:]
        added = json.loads(self.cluster.penncloud(*arguments, "--json").stdout)
        self.addCleanup(self.cluster.penncloud, "app", "remove", added["client_id"])
        self.client_id = added["client_id"]
        blocks = [each.replace("CLIENT-ID", added["client_id"]) for each in blocks]
        return [each.replace("CLIENT-SECRET", added["client_secret"] or "") for each in blocks]

    def write(self, name, text):
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        path.chmod(0o666)
        return path

    def spawn(self, *command):
        # Gitea refuses root. Another user may not be able to enter the repository.
        is_ours = Path(command[0]).is_relative_to(_PROGRAMS)
        with (self.directory / "output").open("a") as output:
            process = subprocess.Popen(
                command,
                cwd=self.directory,
                env={"PATH": os.defpath, "HOME": str(self.directory)},
                user="nobody" if os.geteuid() == 0 and not is_ours else None,
                stdout=output,
                stderr=output,
                start_new_session=True,  # Apache signals its whole process group.
            )
        self.addCleanup(process.wait)
        self.addCleanup(process.terminate)
        return process

    @property
    def output(self):
        return (self.directory / "output").read_text()[-2000:]

    def serve(self, *command):
        process = self.spawn(*command)

        def is_listening():
            self.assertIsNone(process.poll(), self.output)
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", self.port)) == 0

        wait_until(is_listening, "the application does not listen", PATIENCE_S)

    def logged_out_user(self, name):
        visitor = self.new_user(name)
        visitor.context.clear_cookies()
        # The applications lack icons, and open pages notice the death of a frontend.
        self.enterContext(visitor.ignoring("Failed to load resource"))
        return visitor

    def submit_login(self, visitor, *, kills_frontend=False):
        visitor.page.wait_for_url(f"{self.cluster.url}login?*")
        visitor.page.get_by_label("Username").fill(visitor.name)
        visitor.page.get_by_label("Password").fill(PASSWORD)
        if kills_frontend:
            cookies = {each["name"]: each["value"] for each in visitor.context.cookies()}
            server = cookies["penncloud_frontend"]
            self.addCleanup(
                wait_until, lambda: self.cluster.is_listening(server), server, PATIENCE_S
            )
            self.cluster.kill(server)
            visitor.context.request.get(f"{self.cluster.url}login")  # The balancer has noticed it.
        visitor.page.get_by_role("button", name="Log in", exact=True).click()

    def test_gitea(self):
        program = self.conda_program("gitea")
        settings, command = self.follow_manual("Gitea")
        config = self.write("app.ini", _GITEA.format(port=self.port) + settings)
        gitea = (program, "--work-path", self.directory, "--config", config)
        for arguments in (["migrate"], shlex.split(command)[1:]):
            self.assertEqual(self.spawn(*gitea, *arguments).wait(), 0, self.output)
        self.serve(*gitea, "web")
        visitor = self.logged_out_user("gitta")
        # Gitea's own scripts complain of a busy machine.
        self.enterContext(visitor.ignoring("slow init functions"))
        sign_up = visitor.context.request.get(f"{self.url}/user/sign_up")
        self.assertNotIn('name="retype"', sign_up.text())
        repositories = visitor.context.request.get(f"{self.url}/api/v1/repos/search")
        self.assertEqual(repositories.status, 403)
        visitor.page.goto(f"{self.url}/user/login")
        visitor.page.get_by_role("link", name="Sign in with cloud").click()
        self.submit_login(visitor, kills_frontend=True)
        expect(visitor.page).to_have_title(re.compile("gitta - Dashboard"))

    def test_oauth2_proxy(self):
        program = self.conda_program("oauth2-proxy")
        [settings] = self.follow_manual("oauth2-proxy")
        self.serve(
            program,
            f"--config={self.write('proxy.cfg', settings)}",
            f"--http-address=127.0.0.1:{self.port}",
            *("--upstream=static://200", "--cookie-secure=false", "--cookie-refresh=1s"),
            *("--set-xauthrequest", "--pass-access-token"),
        )
        visitor = self.logged_out_user("oda")
        visitor.page.goto(self.url)
        self.submit_login(visitor, kills_frontend=True)
        expect(visitor.page.locator("body")).to_have_text("Authenticated")
        tokens = set()

        def has_refreshed_twice():
            headers = visitor.context.request.get(f"{self.url}/oauth2/auth").headers
            self.assertEqual(headers["x-auth-request-preferred-username"], "oda")
            tokens.add(headers["x-auth-request-access-token"])
            return len(tokens) == 3

        wait_for(visitor.page, has_refreshed_twice, "new tokens")

    def test_apache(self):
        if not (_MODULES / "mod_auth_openidc.so").exists():
            self.skipTest("no Apache (apt install apache2-bin libapache2-mod-auth-openidc)")
        [settings] = self.follow_manual("Apache")
        names = (
            "mpm_event",
            "authn_core",
            "authz_core",
            "authz_user",
            "dir",
            "headers",
            "auth_openidc",
        )
        modules = "".join(f"LoadModule {x}_module {_MODULES}/mod_{x}.so\n" for x in names)
        config = self.write("httpd.conf", modules + _APACHE.format(port=self.port) + settings)
        self.write("index.html", "<h1>Outside</h1>")
        self.write("private/index.html", "<h1>Inside</h1>")
        self.serve("/usr/sbin/apache2", "-d", self.directory, "-f", config, "-DFOREGROUND")
        visitor = self.logged_out_user("apollo")
        page, private = visitor.page, f"{self.url}/private/"
        page.goto(private)
        self.submit_login(visitor, kills_frontend=True)
        expect(page.get_by_role("heading", name="Inside")).to_be_visible()
        self.assertEqual(page.request.get(private).headers["x-user"], "apollo")

        page.goto(f"{private}callback?logout={self.url}/", wait_until="commit")
        expect(page.get_by_role("heading", name="Outside")).to_be_visible()
        self.log_in(visitor, "apollo", PASSWORD)
        self.check_page(visitor)
        page.get_by_role("link", name="Intranet").click()
        expect(page.get_by_role("heading", name="Inside")).to_be_visible()

        self.cluster.penncloud("user", "disable", "apollo")
        wait_for(page, lambda: not page.request.get(private, max_redirects=0).ok, "the logout")

    def test_jupyterhub(self):
        program = self.installed("bin/jupyterhub")
        proxy = self.installed("node_modules/.bin/configurable-http-proxy")
        [settings] = self.follow_manual("JupyterHub")
        path = f"{proxy.parent}:{Path(shutil.which('node')).parent}"
        ports = {"port": self.port, "hub_port": free_ports(1), "proxy_port": free_ports(1)}
        config = self.write(
            "jupyterhub_config.py", settings + _JUPYTERHUB.format(path=path, **ports)
        )
        self.serve(program, "-f", config)
        visitor = self.logged_out_user("jules")
        page, home = visitor.page, f"{self.url}/hub/home"
        wait_for(page, lambda: "running at" in self.output, "the hub")
        page.goto(f"{self.url}/hub/oauth_login")
        self.submit_login(visitor)
        expect(page.get_by_text("Start My Server")).to_be_visible()
        self.assertIn("jules", page.request.get(home, max_redirects=0).text())
        self.cluster.penncloud("user", "disable", "jules")
        wait_for(page, lambda: page.request.get(home, max_redirects=0).status == 302, "the logout")

    def test_synapse(self):
        program = self.installed("bin/synapse_homeserver")
        [settings] = self.follow_manual("Synapse")
        settings += "    skip_verification: true\n"  # The cloud has no HTTPS here.
        config = self.write(
            "homeserver.yaml", _SYNAPSE.format(port=self.port, key="a" * 43) + settings
        )
        self.serve(program, "-c", config)
        visitor = self.logged_out_user("mattie")
        page, api = visitor.page, f"{self.url}/_matrix/client/v3"
        page.goto(f"{api}/login/sso/redirect?redirectUrl={self.url}/health")
        self.submit_login(visitor)
        page.wait_for_url("**/health?loginToken=*")
        token = dict(parse_qsl(urlsplit(page.url).query))["loginToken"]
        login = page.request.post(
            f"{api}/login", data={"type": "m.login.token", "token": token}
        ).json()
        self.assertEqual(login["user_id"], "@mattie:example.org")
        whoami = f"{api}/account/whoami?access_token={login['access_token']}"
        self.assertTrue(page.request.get(whoami).ok)
        self.cluster.penncloud("user", "disable", "mattie")
        wait_for(page, lambda: page.request.get(whoami).status == 401, "the logout")

    def test_native_app_of_a_newcomer(self):
        self.installed("node_modules/openid-client")
        self.follow_manual("Add a mobile, desktop or browser app")
        script = Path(__file__).with_name("openid_client.mjs")
        command = ["node", script, _PROGRAMS, self.cluster.url, self.client_id]
        app = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        self.addCleanup(app.terminate)
        visitor = self.new_visitor("nat")
        visitor.page.goto(app.stdout.readline())
        visitor.page.get_by_role("link", name="Sign up").click()
        visitor.page.locator("input[name=name]").fill("nat")
        for name in ("password", "again"):
            visitor.page.locator(f"input[name={name}]").fill(PASSWORD)
        visitor.page.get_by_role("button", name="Sign up").click()
        visitor.page.get_by_role("button", name="Allow").click()
        expect(visitor.page.locator("body")).to_have_text("Done")
        result = json.loads(app.stdout.readline())
        self.assertEqual(result, {"username": "nat", "reuse": "invalid_grant"})

    def echo_server(self, target=""):
        server = self.enterContext(ThreadingHTTPServer(("127.0.0.1", 0), _Echo))
        server.target = target
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}/callback"

    def test_browser_app_with_form_post(self):
        self.follow_manual("Add a mobile, desktop or browser app")
        fields = {"client_id": self.client_id, "redirect_uri": self.echo_server(self.echo_server())}
        query = fields | PKCE | {"response_type": "code", "response_mode": "form_post"}
        visitor = self.logged_out_user("spa")
        visitor.page.goto(f"{self.cluster.url}oauth/authorize?{urlencode(query)}")
        self.submit_login(visitor)
        visitor.page.get_by_role("button", name="Allow").click()
        expect(visitor.page.get_by_role("heading", name="Inside")).to_be_visible()
        code = dict(parse_qsl(urlsplit(visitor.page.url).query))["code"]
        fields |= {"grant_type": "authorization_code", "code": code, "code_verifier": VERIFIER}
        self.assertEqual(visitor.page.evaluate(_FETCH_USERNAME, [self.cluster.url, fields]), "spa")
