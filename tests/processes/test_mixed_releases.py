"""Servers of the previous release read and rewrite what this one has stored, on one store."""

import base64
import contextlib
import imaplib
import itertools
import json
import re
import subprocess
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

import tomli_w
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.blob_reservations import MIN_SERIES
from penncloud.services.base.blobs import INLINE_BYTES
from tests.compatibility.cloud import Api, post_form, post_multipart
from tests.disasters import disaster
from tests.packaging.releases import PREVIOUS
from tests.processes.cluster import ROOT, RunningCluster
from tests.processes.ports import free_ports
from tests.processes.role_process import start_role
from tests.processes.upgrade_load import STORE, retry
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "plum orbit candle"
SHARES = "/ocs/v2.php/apps/files_sharing/api/v1/shares"
FILES = "/remote.php/dav/files"
FORM = "application/x-www-form-urlencoded"
_PARTS_WITH_NEW_DATA = ("calendars", "chat", "contacts", "files", "forms")
NAMESPACES = 'xmlns="DAV:" xmlns:n="http://nextcloud.org/ns" xmlns:a="http://apple.com/ns/ical/"'


class Release:
    """A client of the servers of one release."""

    def __init__(self, ports, configuration, code):
        self._ports = ports
        self._configuration = configuration
        self._code = code
        self._processes = []

    def start(self):
        options = ["--config", str(self._configuration)]
        directory = self._configuration.parent
        self._processes = [start_role(x, options, directory, code=self._code) for x in self._ports]

    def stop(self, end=subprocess.Popen.terminate):
        while self._processes:
            process = self._processes.pop()
            end(process)
            process.communicate(timeout=PATIENCE_S)

    def run(self, line, expect=0):
        """Run a command of the present release, and return its result."""
        options = [*line.split(), "--config", str(self._configuration)]
        return RunningCluster(str(self._configuration.parent)).command(options, expect=expect)

    def user(self, name):
        return User(f"http://127.0.0.1:{self._ports['http']}", name, timeout_s=PATIENCE_S)

    def pages(self, name):
        user = self.user(name)
        retry(partial(user.log_in, PASSWORD))
        return user

    def send(self, name, status, method, path, body="", *, kind="application/xml"):
        login = base64.b64encode(f"{name}:{PASSWORD}".encode()).decode()
        headers = {"authorization": f"Basic {login}", "ocs-apirequest": "true"}
        headers |= {"content-type": kind, "depth": "1" if method == "PROPFIND" else "infinity"}
        answer = self.user(name).request(method, path, [body.encode()], headers)
        assert answer.status == status, answer
        return answer.body.decode()

    def shares(self, method, suffix="", **fields):
        url = f"{SHARES}{suffix}?format=json"
        text = self.send("ann", 200, method, url, urlencode(fields), kind=FORM)
        return json.loads(text)["ocs"]["data"]

    def set_property(self, name, path, tag, value):
        change = f"<set><prop><{tag}>{value}</{tag}></prop></set>"
        body = f"<propertyupdate {NAMESPACES}>{change}</propertyupdate>"
        assert " 200 " in self.send(name, 207, "PROPPATCH", path, body)

    def property(self, name, path, tag):
        body = f"<propfind {NAMESPACES}><prop><{tag}/></prop></propfind>"
        return self.send(name, 207, "PROPFIND", path, body)

    def inbox(self):
        client = imaplib.IMAP4("127.0.0.1", self._ports["imap"], timeout=PATIENCE_S)
        client.login("ann", PASSWORD)
        client.select()
        return client


class MixedCase(SynchronousTestCase):
    """Both releases run `roles`."""

    def setUp(self):
        previous = PREVIOUS.source()
        directory = Path(self.mktemp()).absolute()
        directory.mkdir()
        first = free_ports(6)
        self.ports = itertools.count(first)
        self.cluster = {"coordinators": [f"127.0.0.1:{first}"], "replication_factor": 1}
        self.start(directory / "store", ROOT, STORE)
        # Without a known older server, the new frontend would convert the data.
        self.old = self.start(directory / "old", previous, self.roles)
        retry(partial(self.old.user("bob").sign_up, PASSWORD))
        self.new = self.start(directory / "new", ROOT, self.roles)
        retry(partial(self.new.user("ann").sign_up, PASSWORD))
        self.old.pages("ann")

    def start(self, directory, code, roles):
        directory.mkdir()
        ports = {role: next(self.ports) for role in roles}
        sections = {
            role: {"id": f"{role}-{directory.name}", "host": "127.0.0.1", "port": port}
            | ({"data_dir": str(directory / role)} if role in STORE else {})
            for role, port in ports.items()
        }
        if "http" in roles:
            sections["http"]["workers"] = 0
        if "coordinator" in roles:
            sections["coordinator"]["expect_storage"] = 1
        path = directory / "penncloud.toml"
        path.write_text(tomli_w.dumps({"cluster": self.cluster, **sections}))
        release = Release(ports, path, code)
        self.addCleanup(release.stop, subprocess.Popen.kill)
        release.start()
        return release


@disaster
class JobTests(MixedCase):
    roles = ("http",)

    def test_new_data_survives_the_old_jobs(self):
        self.new.run("user admin ann")
        token = self.new.run("token create ann --scope=admin,calendars,chat,contacts,forms")
        self.old_api = Api(self.old, token.stdout.decode().strip())
        self.new_api = Api(self.new, token.stdout.decode().strip())
        self.ann = self.new.pages("ann")
        files = self.upload_series()
        contents = self.fill_trash()

        self.new.stop()
        self.run_old_jobs()
        for path in contents:
            with self.assertRaisesRegex(AssertionError, ": 404 "):
                self.old_api.request("GET", path)
        self.new.start()
        page = retry(partial(self.ann.get, "/trash")).decode()
        ids = re.findall(r'name="id" value="([^"]+)"', page)
        post_form(self.ann, "/trash", [("id", each) for each in ids])

        for path, content in contents.items():
            self.assertIn(content, self.old_api.request("GET", path))
        reader = self.old.pages("ann")
        self.assertEqual({name: reader.download(name) for name in files}, files)

    def upload_series(self):
        """Upload so many files that the last ones use reserved blobs, and one reservation is left."""
        files = {f"{n}.bin": b"%d," % n * INLINE_BYTES for n in range(MIN_SERIES + 2)}
        for name, content in files.items():
            self.ann.upload(name, content)
        return files

    def fill_trash(self):
        """Delete what the old release has made. Return paths of the API, with a part of their answers."""
        old, contents = self.old_api, {}
        calendar = "/calendars/" + old.post("/calendars", title="Garden")["key"]
        for each in (calendar, "/calendars/default"):
            made = old.post(f"{each}/events", title="Dig", start="2031-03-05", end="2031-03-06")
            event = f"{each}/events/{made['name']}"
            contents[event] = b"Dig"
        book = "/contacts/books/" + old.post("/contacts/books", title="Friends")["key"]
        for each in (book, "/contacts/books/default"):
            made = old.post(f"{each}/contacts", first_name="Zoe")
            contact = f"{each}/contacts/{made['name']}"
            contents[contact] = b"Zoe"

        photo = b"photo" * INLINE_BYTES
        design = {"title": "Outing", "questions": [{"id": "a", "kind": "file", "title": "Photo"}]}
        form = "/forms/" + old.post("/forms", design=design)["id"]
        post_multipart(self.ann, form, {"q-a": photo})
        (answer,) = old.get(f"{form}/answers")["answers"]
        contents[f"{form}/answers/{answer['id']}/files/a"] = photo

        channel = "/chat/channels/" + old.post("/chat/channels", name="lab")["id"]
        upload = f"{channel}/attachments?filename=a.bin"
        file = json.loads(old.request("POST", upload, photo, "application/octet-stream"))
        old.post(f"{channel}/messages", attachments=[file["id"]])
        contents[f"{channel}/attachments/{file['id']}"] = photo
        poll = old.post(f"{channel}/polls", question="Lunch?", options=["Soup", "Rice"])
        contents[f"/forms/{poll['poll']}"] = b"Soup"

        for path in (calendar, event, book, contact, form, "/channels/lab"):
            self.new_api.request("DELETE", path)
        return contents

    def run_old_jobs(self):
        def jobs():
            found = self.old_api.get("/jobs")["jobs"]
            return [x for x in found if x["kind"].startswith(_PARTS_WITH_NEW_DATA)]

        self.assertTrue(jobs())
        for each in jobs():
            with contextlib.suppress(AssertionError):  # It has just ended.
                self.old_api.post("/jobs/retry", kind=each["kind"], key=each["key"])
        requested = datetime.now(UTC)

        def have_run():
            return all(
                each["state"] != "running" and datetime.fromisoformat(each["due"]) > requested
                for each in jobs()
            )

        wait_until(have_run, lambda: str(jobs()), PATIENCE_S, 1.0)
        self.assertEqual([each for each in jobs() if each["failures"]], [])


@second_tier
@disaster
class RewriteTests(MixedCase):
    roles = ("http", "imap")

    def test_limits_properties_flags_and_reminders_survive(self):
        self.check_shares()
        self.check_properties()
        self.check_reminders()
        self.check_mail()

    def check_shares(self):
        old, new = self.old, self.new
        new.send("ann", 201, "MKCOL", f"{FILES}/ann/docs")
        new.send("ann", 201, "PUT", f"{FILES}/ann/docs/a.txt", "secret")
        limits = {"path": "/docs", "expireDate": "2099-01-01", "hideDownload": "true"}
        new.shares("POST", shareType=0, shareWith="bob", **limits)
        link = new.shares("POST", shareType=3, **limits)
        # The previous release knows only its own, longer IDs.
        share_id, link_id = (
            x["id"] for x in sorted(old.shares("GET"), key=lambda x: x["share_type"])
        )
        self.assertIn(b"a.txt", old.pages("bob").get("/files/docs/"))
        old.shares("PUT", f"/{share_id}", permissions=1)
        old.shares("PUT", f"/{link_id}", expireDate="2099-01-02")
        found = [(x["expiration"][:10], x["hide_download"]) for x in new.shares("GET")]
        self.assertEqual(sorted(found), [("2099-01-01", 1), ("2099-01-02", 1)])
        new.send("bob", 403, "GET", f"{FILES}/bob/docs/a.txt")
        new.send("bob", 403, "PUT", f"{FILES}/bob/docs/b.txt", "b")
        new.send("bob", 403, "GET", f"/s/{link['token']}/a.txt?download=1")

    def check_properties(self):
        path, tag = f"{FILES}/ann/docs/a.txt", "n:metadata-files-live-photo"
        self.new.set_property("ann", path, tag, "a.mov")
        self.assertIn("a.mov", self.old.property("ann", path, tag))
        self.old.set_property("ann", path, "a:other", "1")
        self.old.send("ann", 204, "PUT", path, "rewritten")
        self.assertIn("a.mov", self.new.property("ann", path, tag))

    def check_reminders(self):
        ann, bob = self.new.pages("ann"), self.new.pages("bob")
        ann.post_form("/calendar/default/sharing", {"names": "bob", "right": "read"})
        home = self.old.property("bob", "/calendars/bob/", "displayname")
        path, key = re.search(r">([^<>]*/([^/<>]*ann[^/<>]*)/)<", home).groups()
        bob.request("POST", f"/calendar/{key}/reminders", [b"reminder=30"], {"content-type": FORM})
        self.old.pages("bob").get("/calendar")
        self.old.set_property("bob", path, "a:calendar-color", "#112233")
        self.assertIn("#112233", self.new.property("bob", path, "a:calendar-color"))
        self.assertRegex(bob.get(f"/calendar/{key}/settings").decode(), r'value="30"\s+selected')

    def check_mail(self):
        ann = self.new.pages("ann")
        with retry(self.new.inbox) as new, retry(self.old.inbox) as old:
            for number in range(3):
                new.append("INBOX", None, None, b"Subject: %d\r\n\r\nhello\r\n" % number)
            new.select()
            new.store("1:2", "+FLAGS", r"\Deleted")
            self.assertIn(b'"1 unread"', ann.get("/mail"))
            self.assertIn(b'"1 unread"', self.old.pages("ann").get("/mail"))
            old.select()
            old.store("1", "+FLAGS", r"\Seen")
            self.assertIn(b'"1 unread"', ann.get("/mail"))
            old.store("2", "-FLAGS", r"\Deleted")
            self.assertIn(b'"2 unread"', ann.get("/mail"))
            old.expunge()
            self.assertIn(b'"2 unread"', ann.get("/mail"))
            self.assertIn(b"MESSAGES 2 UNSEEN 2", new.status("INBOX", "(MESSAGES UNSEEN)")[1][0])
