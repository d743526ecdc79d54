"""One cloud behind real nginx and Caddy with TLS: as the manual configures them, and with mistakes."""

import json
import os
import re
from base64 import b64encode
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

from playwright.sync_api import expect

from tests.journeys.browser import wait_for
from tests.journeys.chat_case import ChatCase, message, post
from tests.journeys.document_case import DocumentJourney, wait_for_state
from tests.journeys.files_case import choose_new, row
from tests.journeys.journey import PASSWORD
from tests.journeys.scriptless import signed_up
from tests.processes.cluster import RunningCluster
from tests.processes.front_proxies import caddy, nginx, require, unverified_tls
from tests.processes.ports import free_ports
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until
from tests.web.nextcloud.device import Device


def only_proxy_pass(site):
    return re.sub(r"(client_max|proxy_(?!pass)).*", "", site)


def also_buffering(site):
    return only_proxy_pass(site).replace(
        "location", "proxy_ignore_headers X-Accel-Buffering; location"
    )


def with_caddy_mistakes(site):
    site = site.replace("reverse_proxy", "request_body {\nmax_size 1MB\n}\nreverse_proxy")
    return site.replace("reverse_proxy", "request_header -Upgrade\nreverse_proxy")


@second_tier
class ProxyJourney(DocumentJourney, ChatCase):
    def test_nginx_and_caddy(self):
        require("nginx", "caddy", "nextcloudcmd")
        self.port = free_ports(1)
        self.url = f"https://localhost:{self.port}"
        settings = (
            f"--set=http.lb_url={self.url.upper()}",
            "--set=lb.trusted_proxies=127.0.0.1",
            "--set=http.sign_up=open",
        )
        self.cloud = RunningCluster(self.mktemp(), ["--single", *settings])
        self.addCleanup(self.cloud.kill_all)
        self.cloud.start()
        signed_up(self.cloud.url, "ann")  # without a proxy
        ports = self.port, self.cloud.document.lb[0].port

        for proxy, client in ((nginx, "127.0.0.7"), (caddy, "127.0.0.8")):
            with proxy(self.mktemp(), *ports):
                self.work(proxy.__name__)
                self.check_client_address(client)
                self.assertEqual(self.doctor(), {"ok"})
        self.assertEqual(self.doctor(), {"address"})
        defaults = {"host", "clients", "websockets", "uploads"}
        with nginx(self.mktemp(), *ports, also_buffering):
            self.assertEqual(self.doctor(), defaults | {"buffering"})
        with caddy(self.mktemp(), *ports, with_caddy_mistakes):
            self.assertEqual(self.doctor(), {"websockets", "uploads"})
        with nginx(self.mktemp(), *ports, only_proxy_pass):
            self.assertEqual(self.doctor(), defaults)

    def doctor(self):
        findings = json.loads(self.cloud.penncloud("doctor", "--json", expect=None).stdout)[
            "findings"
        ]
        own = [each for each in findings if each["subject"] == "public address"]
        self.assertNotIn("bad", [each["level"] for each in own])
        return {each["id"].partition(":")[2] or each["level"] for each in own}

    def visit(self):
        ann = self.new_visitor("ann", ignore_https_errors=True)
        self.log_in(ann, "ann", PASSWORD, self.url)
        cookies = {each["name"]: each for each in ann.context.cookies()}
        self.assertTrue(cookies["penncloud_session"]["secure"])
        self.assert_is_public(self.call(ann, "POST", "/index.php/login/v2").json()["login"])
        return ann

    def assert_is_public(self, link):
        self.assertTrue(link.startswith(f"{self.url}/"), link)

    def work(self, name):
        ann, content = self.visit(), os.urandom(2_500_000)
        self.upload(ann, name, content)
        self.chat(ann, name)
        self.write(ann, name)
        device = Device(Path(self.mktemp()).absolute(), self.url, PASSWORD)
        device.write(f"{name}-synced", content)  # in chunks, which end with MOVE
        device.sync()
        self.assertTrue(device.contents()[name] == content)
        self.assertTrue(self.call(ann, "GET", f"/dav/{name}-synced").body() == content)
        ann.page.close()

    def upload(self, ann, name, content):
        (path := Path(self.mktemp()).with_name(name)).write_bytes(content)
        ann.page.goto(f"{self.url}/files/")
        with ann.page.expect_file_chooser() as chooser:
            choose_new(ann.page, "Upload files")
        chooser.value.set_files([path])
        expect(row(ann.page, name)).to_be_visible()
        self.assert_is_public(
            self.call(ann, "POST", "/api/v1/links", {"path": f"/{name}"}).json()["url"]
        )

    def chat(self, ann, name):
        self.call(ann, "POST", "/api/v1/chat/channels", {"name": name})
        page = self.open_channel(ann, name)
        post(page, "Anybody here?")
        expect(message(page, "Anybody here?")).to_be_visible()
        self.call(ann, "POST", f"/api/v1/chat/channels/{name}/messages", {"text": "From my phone"})
        expect(message(page, "From my phone")).to_be_visible()

    def write(self, ann, name):
        self.put(ann, "Through ")
        frames = []
        ann.page.on(
            "websocket", lambda each: each.on("framereceived", lambda x: frames.append(len(x)))
        )
        ann.page.goto(f"{self.url}/file/edit?folder=root&name=Plan.md")
        wait_for_state(ann.page, "saved")
        self.wait_for_text("Through ", ann.page)
        self.type_at(ann.page, "Control+End", name)
        self.wait_for_file(ann, f"Through {name}")
        wait_for(ann.page, lambda: frames, "a message on the WebSocket")

    def check_client_address(self, client):
        connection = HTTPSConnection(
            "localhost",
            self.port,
            timeout=PATIENCE_S,
            source_address=(client, 0),
            context=unverified_tls(),
        )
        login = b64encode(f"ann:{PASSWORD}".encode()).decode()
        headers = {"Authorization": f"Basic {login}", "X-Forwarded-For": "192.0.2.1"}
        with closing(connection):
            connection.request("GET", "/dav/Plan.md", headers=headers)
            self.assertEqual(connection.getresponse().status, 200)
        wait_until(
            lambda: client.encode() in self.cloud.penncloud("audit").stdout, "no entry", PATIENCE_S
        )
