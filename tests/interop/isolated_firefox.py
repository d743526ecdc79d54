"""Firefox with a real cloud, and a push service on loopback. `suite_firefox` runs this without a network."""

import json
import os
import ssl
import subprocess
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import requests
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, utils
from twisted.trial.unittest import SynchronousTestCase
from websockets.sync.server import serve

from penncloud.services.formats import base64url
from tests.marionette import launched
from tests.processes.cluster import RunningCluster
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "correct horse battery"
_SOCKET_PORT, _HTTPS_PORT = 19001, 19002
_PREFERENCES = {
    "dom.push.serverURL": f"ws://127.0.0.1:{_SOCKET_PORT}/",
    "dom.push.testing.allowInsecureServerURL": True,
    "dom.push.connection.enabled": True,
    "permissions.default.desktop-notification": 1,
    "alerts.useSystemBackend": False,
    "network.manage-offline-status": False,
}
_SHOWN = """return navigator.serviceWorker.getRegistration()
  .then((registration) => registration.getNotifications())
  .then((shown) => shown.map(({ body }) => body))"""
_CLICK_NOTIFICATION = """
const alert = [...Services.wm.getEnumerator("alert:alert")].at(-1);
alert.document.getElementById("alertBox").click();"""
_TABS = "return gBrowser.tabs.map((tab) => tab.linkedBrowser.currentURI.spec)"
_ACTIVE_CELL = """return document.querySelector(
  '[data-state=saved]:has([data-grid][aria-busy=false]) [data-active-cell]')?.textContent.trim()"""
_HAS_CELLS = "return Services.clipboard.hasDataMatchingFlavors(['text/html'], 1)"
_ENTER, _CONTROL, _UP, _DOWN = "\ue006", "\ue009", "\ue013", "\ue015"


class PushService:
    """Speaks the protocol of Mozilla's service to Firefox, and RFC 8030 to the cloud."""

    def __init__(self):
        self.keys = {}  # by channel
        self.socket = None

    def talk(self, socket):
        self.socket = socket
        for message in map(json.loads, socket):
            kind, channel = message.get("messageType"), message.get("channelID")
            answer = {"messageType": kind, "status": 200, "channelID": channel}
            if kind == "hello":
                answer |= {"uaid": uuid.uuid4().hex, "use_webpush": True}
            elif kind == "register":
                self.keys[channel] = base64url.decode(message["key"].rstrip("="))
                answer["pushEndpoint"] = f"https://localhost:{_HTTPS_PORT}/{channel}"
            elif kind == "unregister":
                del self.keys[channel]
            else:
                continue
            socket.send(json.dumps(answer))

    def post(self, channel, headers, body):
        """Check the signature with the key that Firefox has subscribed with, and pass the message on."""
        if channel not in self.keys:
            return 410
        token = headers["authorization"].removeprefix("vapid t=").partition(",")[0]
        signed, _, signature = token.rpartition(".")
        raw = base64url.decode(signature)
        der = utils.encode_dss_signature(int.from_bytes(raw[:32]), int.from_bytes(raw[32:]))
        key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), self.keys[channel])
        key.verify(der, signed.encode(), ec.ECDSA(hashes.SHA256()))
        message = {
            "messageType": "notification",
            "channelID": channel,
            "version": uuid.uuid4().hex,
            "data": base64url.encode(body),
            "headers": {"encoding": headers["content-encoding"]},
        }
        self.socket.send(json.dumps(message))
        return 201


class FirefoxTests(SynchronousTestCase):
    def setUp(self):
        self.home = Path(self.mktemp()).resolve()
        self.home.mkdir()
        self.service = PushService()
        self.start_service()
        private = '--set=http.private_push_networks=["127.0.0.1/32"]'
        self.cluster = RunningCluster(str(self.home / "data"), ["--single", private])
        self.addCleanup(self.cluster.kill_all)
        self.cluster.start()
        self.firefox = self.enterContext(launched("firefox-esr", self.home, _PREFERENCES))

    def start_service(self):
        service, pem = self.service, self.home / "service.pem"

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["content-length"]))
                self.send_response(service.post(self.path[1:], self.headers, body))
                self.end_headers()

        options = (
            "-x509 -newkey rsa:2048 -nodes -subj /CN=push -addext subjectAltName=DNS:localhost"
        )
        command = ["openssl", "req", *options.split(), "-keyout", pem, "-out", pem]
        subprocess.run(command, check=True, capture_output=True)
        os.environ["SSL_CERT_FILE"] = str(pem)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(pem)
        https = ThreadingHTTPServer(("127.0.0.1", _HTTPS_PORT), Handler)
        https.socket = tls.wrap_socket(https.socket, server_side=True)
        sockets = serve(service.talk, "127.0.0.1", _SOCKET_PORT, subprotocols=["push-notification"])
        for server in (https, sockets):
            threading.Thread(target=server.serve_forever, daemon=True).start()
            self.addCleanup(server.shutdown)

    def open(self, path):
        self.firefox.command("WebDriver:Navigate", url=self.cluster.url + path)

    def wait(self, condition):
        wait_until(condition, self.text, PATIENCE_S, 0.2)

    def text(self):
        return self.firefox.run("return document.body?.innerText ?? ''") or ""

    def press(self, label, expected):
        self.wait(lambda: label in self.text())
        found = self.firefox.command(
            "WebDriver:FindElement", using="xpath", value=f"//button[normalize-space()='{label}']"
        )
        self.firefox.command("WebDriver:ElementClick", id=next(iter(found["value"].values())))
        self.wait(lambda: expected in self.text())

    def fill(self, **values):
        for name, value in values.items():
            script = "document.querySelector(`input[name=${arguments[0]}]`).value = arguments[1]"
            self.firefox.run(script, name, value)

    def in_chrome(self, script):
        self.firefox.command("Marionette:SetContext", value="chrome")
        try:
            return self.firefox.run(script)
        finally:
            self.firefox.command("Marionette:SetContext", value="content")

    def sign_up(self, name):
        self.open("signup")
        self.fill(name=name, password=PASSWORD, again=PASSWORD)
        self.press("Sign up", f"Hello, {name}")

    def log_out(self):
        self.firefox.run("document.querySelector('form[action=\"/logout\"]').submit()")
        self.wait(lambda: "Forgot password" in self.text())

    def mention(self, text):
        url = self.cluster.url + "api/v1/chat/channels/general/messages"
        answer = requests.post(
            url, json={"text": text}, auth=("grace", PASSWORD), timeout=PATIENCE_S
        )
        answer.raise_for_status()

    def type_in_grid(self, keys, active_cell, held=""):
        steps = [("keyDown", key) for key in held]
        steps += [(kind, key) for key in keys for kind in ("keyDown", "keyUp")]
        steps += [("keyUp", key) for key in held]
        actions = [{"type": kind, "value": key} for kind, key in steps]
        keyboard = {"type": "key", "id": "keyboard", "actions": actions}
        self.firefox.command("WebDriver:PerformActions", actions=[keyboard])
        self.wait(lambda: self.firefox.run(_ACTIVE_CELL) == active_cell)

    def test_cells_are_typed_copied_and_saved(self):
        self.sign_up("ada")
        url, login = self.cluster.url, ("ada", PASSWORD)
        requests.put(url + "dav/Budget.xlsx", auth=login, timeout=PATIENCE_S).raise_for_status()
        self.open("files/Budget.xlsx?open=1")
        self.wait(lambda: self.firefox.run(_ACTIVE_CELL) == "A1")
        for row, text in enumerate(["007", "1234.5", "=A2*2"], 2):
            self.type_in_grid(text + _ENTER, f"A{row}")
        self.type_in_grid(_UP, "A3 2469")
        self.type_in_grid("c", "A3 2469", held=_CONTROL)
        self.wait(lambda: self.in_chrome(_HAS_CELLS))
        self.type_in_grid(_DOWN, "A4")
        self.type_in_grid("v", "A4 4938", held=_CONTROL)
        cells = requests.get(url + "api/v1/cells?path=/Budget.xlsx", auth=login, timeout=PATIENCE_S)
        self.assertEqual(cells.json()["values"], [["007"], [1234.5], [2469], [4938]])

    def test_whole_life_of_a_subscription(self):
        self.sign_up("grace")
        self.log_out()
        self.sign_up("ada")
        self.open("account/push")
        self.wait(
            lambda: self.firefox.run("return !document.querySelector('[role=switch]').disabled")
        )
        self.press("Push notifications", "Firefox on Linux")
        self.press("Send a test", "accepted the test")
        self.open("healthz")
        self.wait(lambda: "Push notifications work on this device." in self.firefox.run(_SHOWN))

        # A new password starts a new session, to which the subscription moves.
        self.open("account#password")
        self.fill(old=PASSWORD, new="another horse battery", again="another horse battery")
        before = set(self.service.keys)
        self.firefox.run("document.getElementById('password').submit()")
        self.wait(lambda: self.service.keys.keys() - before)
        self.wait(lambda: b"Firefox" in self.cluster.penncloud("push", "list", "ada").stdout)

        self.open("healthz")
        self.mention("@ada freezer alarm ❄")
        self.wait(lambda: self.firefox.run(_SHOWN) == ["@ada freezer alarm ❄"])
        self.in_chrome(_CLICK_NOTIFICATION)
        self.wait(lambda: any("?m=" in url for url in self.in_chrome(_TABS)))

        self.open("account")
        self.log_out()
        self.wait(lambda: not self.service.keys)
        self.assertEqual(self.firefox.run(_SHOWN), [])

        self.open("chat")  # through the service worker
        self.assertIn("Forgot password", self.text())
        url = self.cluster.url
        self.cluster.kill_all()
        self.firefox.command("WebDriver:Navigate", url=url)
        self.assertIn("You are offline", self.text())
