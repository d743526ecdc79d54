"""Each feature on a cloud that keeps its data in PostgreSQL and S3.

The scripts of the pages do not depend on the store, so only the editor of documents needs a browser.
"""

import csv
import json
import os
import random
import re
import smtplib
from base64 import b64decode, b64encode
from pathlib import Path
from urllib.parse import urlencode, urlsplit

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from twisted.python.reflect import namedAny
from twisted.trial.reporter import TestResult
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.cloud import FEATURE_SCOPES
from penncloud.services.formats import base64url
from tests.harness.guests import ADDRESS
from tests.journeys.journey import ADMIN_PASSWORD, PASSWORD, Journey
from tests.journeys.roster import ROSTER
from tests.journeys.scriptless import (
    ScriptlessUser,
    frontends_of_new_visitors,
    wait_until_indexed,
)
from tests.processes import postgres, s3_server
from tests.services.previews.office_files import sample
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

_FORM = {"content-type": "application/x-www-form-urlencoded"}
_DOCUMENTS = "test_documents.TogetherJourney.test_two_people_write_and_undo_only_their_own"


class ListTests(SynchronousTestCase):
    def test_every_feature_with_pages_is_used(self):
        missing = [name for name in FEATURE_SCOPES if not hasattr(PostgresJourney, f"use_{name}")]
        self.assertEqual(missing, [], "add a method use_NAME to PostgresJourney")


@second_tier
class PostgresJourney(Journey):
    skip = postgres.MISSING or s3_server.MISSING or None
    store = "postgres"

    def setUp(self):
        self.patch(os, "environ", {**os.environ, **s3_server.VARIABLES})
        super().setUp()

    def test_each_feature(self):
        # One test, because each process that runs a part would have to start all these servers.
        for name in dir(self):
            if name.startswith("use_"):
                getattr(self, name)()

    def stranger(self, name="", frontend=1):
        return ScriptlessUser(self.cluster.frontend_url(frontend), name, timeout_s=PATIENCE_S)

    def users(self, *names):
        """Return new users, at alternating frontends."""
        users = [self.stranger(name, number % 2 + 1) for number, name in enumerate(names)]
        for user in users:
            user.sign_up(PASSWORD)
        return users

    def admin(self):
        admin = self.stranger("admin")
        admin.log_in(ADMIN_PASSWORD)
        return admin

    def deliver(self, name, subject):
        with smtplib.SMTP("127.0.0.1", self.cluster.smtp_port) as smtp:
            message = f"From: nils@example.org\r\nSubject: {subject}\r\n\r\nText"
            smtp.sendmail("nils@example.org", [f"{name}@penncloud"], message)

    def open_message(self, user, subject):
        wait_until(lambda: subject in user.inbox(), f"{subject} does not arrive", PATIENCE_S)
        return user.go(user.inbox()[subject][0])

    def put(self, user, folder, name, content):
        query = urlencode({"folder": folder, "name": name})
        return user.request("PUT", f"/file/content?{query}", [content]).status

    def folder_id(self, user, name):
        entries = json.loads(user.get("/file/list?folder=root"))["entries"]
        return next(each["id"] for each in entries if each["name"] == name)

    def use_accounts(self):
        user = self.stranger()
        user.go("/signup")
        self.assertIn(
            "Hello, ada", user.submit("Sign up", name="ada", password=PASSWORD, again=PASSWORD)
        )
        user.submit("Log out")
        self.assertIn("Hello, ada", user.submit("Log in", name="ada", password=PASSWORD))
        self.assertIn("Incoming mail", user.go("/account/mail-apps"))
        self.assertIn(b"com.apple.caldav.account", user.get("/account/apple.mobileconfig"))
        user.go("/account")
        new = "an even better one"
        self.assertIn(
            "Password changed", user.submit("Change password", old=PASSWORD, new=new, again=new)
        )
        user.submit("Log out")
        refusal = user.submit("Log in", name="ada", password=PASSWORD, expect=403)
        self.assertIn("Incorrect username or password", refusal)
        self.assertIn("Hello, ada", user.submit("Log in", name="ada", password=new))

    def use_files(self):
        [user], elsewhere = self.users("gerda"), self.stranger("gerda", 2)
        elsewhere.log_in(PASSWORD)
        files = {
            "empty.txt": b"",
            "grüße & more.txt": "Grüße\n".encode(),
            "large.bin": random.Random(1).randbytes(12_345_678),
            "chunk.bin": random.Random(2).randbytes(512 * 1024),
        }
        with elsewhere.hearing("files"):
            for name, content in files.items():
                user.upload(name, content)
        for name, content in files.items():
            self.assertIn(name, elsewhere.go("/files/"))
            self.assertTrue(elsewhere.download(name) == content, name)

    def use_documents(self):
        path, _, test = _DOCUMENTS.rpartition(".")
        journey, result = namedAny(f"tests.journeys.{path}")(test), TestResult()
        journey.store = self.store
        journey.run(result)
        problems = [failure.getTraceback() for _, failure in result.errors + result.failures]
        self.assertEqual(result.successes, 1, "\n".join(problems))

    def use_sharing(self):
        linda, max_ = self.users("linda", "max")
        linda.call("/file/folder", folder="root", name="Regatta")
        linda.go("/file/share?folder=root&name=Regatta")
        self.assertIn("There is no user", linda.submit("Share", user="nobody", expect=409))
        linda.submit("Share", user="max", role="edit")
        linda.submit("Create link", password="wind")
        link = re.search(r"/s/[\w-]{22}", linda.html)[0]
        fields = {"folder": "root", "name": "Regatta", "do": "change-link", "expires": "2100-01-31"}
        fields["token"] = link.removeprefix("/s/")
        fields["base"] = re.search(r'(?s)name="token".*?name="base" value="([^"]*)"', linda.html)[1]
        changed = linda.request("POST", "/file/share", [urlencode(fields).encode()], _FORM)
        self.assertIn(b"with a password, until 2100-01-31", changed.body)
        self.assertIn("Shared", linda.go("/files/").partition("Regatta")[2])

        folder = self.folder_id(max_, "Regatta")
        self.assertEqual(self.put(max_, folder, "start.txt", b"10:00"), 201)
        linda.go("/file/share?folder=root&name=Regatta")
        linda.submit("Change", role="view")
        self.assertEqual(self.put(max_, folder, "end.txt", b"11:00"), 400)
        self.assertIn("start.txt", max_.go("/file/recent"))

        guest = self.stranger()
        self.assertNotIn("start.txt", guest.go(link))
        self.assertIn("start.txt", guest.submit("Open", password="wind"))
        guest.follow("start.txt")
        self.assertEqual(guest.follow("Download"), "10:00")

    def use_teams(self):
        tyra, ulf = self.users("tyra", "ulf")
        self.cluster.penncloud("group", "create", "glacier")
        self.cluster.penncloud("group", "add", "glacier", "tyra", "ulf")
        self.cluster.penncloud("group", "set", "glacier", "--folder")
        self.assertIn("glacierTeam folder", tyra.go("/files/"))
        folder = self.folder_id(ulf, "glacier")
        with tyra.hearing("share:" + self.folder_id(tyra, "glacier").partition(":")[0]):
            for name in ("ice", "old"):
                self.assertEqual(self.put(ulf, folder, name, b"1"), 201)
        ulf.call("/file/delete", {"folder": folder, "item": ":old"})
        ulf.go("/file/share?" + urlencode({"folder": folder, "name": "ice"}))
        self.assertIn("created by ulf", ulf.submit("Create link"))
        tyra.go("/files/glacier")
        self.assertIn("ulf deleted old", tyra.follow("Activity"))
        tyra.go("/file/trash")
        self.assertIn("deleted by ulf", tyra.follow("glacier"))
        trashed = re.search(r'name="id" value="(.+?)"', tyra.html)[1]
        self.assertIn("1 item restored", tyra.submit("Restore", id=trashed))

        with ulf.hearing("files"):
            self.cluster.penncloud("group", "remove", "glacier", "ulf")
        self.assertEqual(ulf.request("GET", f"/file/list?folder={folder}").status, 404)
        self.assertIn("The link is suspended", tyra.go("/file/shared"))
        tyra.follow("Change the link to ice")
        self.assertIn("created by tyra", tyra.submit("Take over"))
        admin = self.admin()
        admin.go("/admin/links?q=glacier")
        self.assertIn("Link revoked", admin.submit("Revoke the link to .* owned by glacier.*"))

    def use_calendars(self):
        carla, cyril = self.users("carla", "cyril")
        agenda = "/calendar?view=agenda&date=2037-03-04"
        carla.go("/calendar/new?start=2037-03-04T10:00")
        when = {"start_date": "2037-03-04", "start_time": "10:00"}
        when |= {"end_date": "2037-03-04", "end_time": "11:00", "attendees": "cyril"}
        free = carla.request("POST", "/calendar/free-times", [urlencode(when).encode()], _FORM)
        self.assertEqual(re.findall(rb'class="state.*?>(\w+)<', free.body), [b"Free", b"Free"])
        with cyril.hearing("calendars"):
            carla.submit("Save", title="Journal club", place="Reading room", **when)
        self.assertRegex(cyril.go(agenda), "10:00.*Journal club.*Reading room")
        carla.go(agenda)
        carla.follow("Journal club")
        event = carla.path
        etag = re.search(r'name="etag" value="(.+?)"', carla.html)[1]
        times = {"etag": etag, "start": "2037-03-04T12:00", "end": "2037-03-04T13:00"}
        moved = carla.call(event.replace("/events/", "/move/"), times)
        self.assertRegex(cyril.go(agenda), "12:00.*Journal club")
        carla.call("/calendar/undo", {"undo": moved["undo"]})
        self.assertRegex(cyril.go(agenda), "10:00.*Journal club")
        cyril.follow("Journal club")
        cyril.submit("Maybe")
        self.assertRegex(carla.go(event), "cyril.*Maybe")

    def use_contacts(self):
        [user] = self.users("connie")
        user.post_form("/contacts/sender", {"address": "nils@example.org"})
        user.go("/contacts")
        user.follow("nils@example.org")
        user.follow("Edit")
        user.submit("Save", first_name="Nils", email_value="nils@example.com", group="Choir")
        user.submit("Delete")
        self.assertIn("nils@example.com", user.submit("Undo"))
        user.go("/contacts/books")
        user.submit("Import", file=b"Name,Email,Groups\nOda,oda@example.org,Choir\n")
        user.submit("Import")
        self.assertRegex(user.follow("Show the contacts"), "Nils.*Oda")
        self.assertIn(b"2 contacts", user.get("/mail/recipients?q=cho"))

    def use_forms(self):
        fern, finn = self.users("fern", "finn")
        fern.go("/forms")
        fern.submit("Create form", title="Fair")
        fern.submit(
            "Save", places="1", has_waiting_list="on", **{"title-a": "Photo", "kind-a": "file"}
        )
        fern.follow("Fill out")
        self.assertIn("you have a spot", fern.submit("Submit", **{"q-a": b"of Fern"}))
        finn.go(fern.path)
        self.assertIn("waiting list", finn.submit("Submit", **{"q-a": b"of Finn"}))
        fern.submit("Delete my response")
        self.assertIn("you have a spot", finn.go(finn.path))
        fern.follow("Responses")
        self.assertEqual(fern.get(re.search(r'"(/forms/\S+/files/a)"', fern.html)[1]), b"of Finn")

    def use_date_polls(self):
        dana, dirk = self.users("dana", "dirk")
        dana.go("/forms/date")
        dana.submit("Create poll", title="Retreat", time="2037-05-06T09:00")
        dirk.go(dana.path.removesuffix("/results"))
        dirk.submit("Submit", **{"q-when-1": "1:yes"})
        self.assertIn("dirk", dana.go(dana.path))
        dana.follow("Choose this time")
        self.assertIn("The date is chosen", dana.submit("Create event and invite"))
        self.assertRegex(dirk.go("/calendar?view=agenda&date=2037-05-06"), "9:00.*Retreat")

    def use_guests_and_chat_polls(self):
        [host], guest = self.users("hosea"), self.stranger(frontend=2)
        host.go("/chat/new")
        host.submit("Create channel", name="deal", private="on", members=ADDRESS)
        host.follow("New poll")
        host.submit("Post poll", question="Lunch?", options="Soup\nRice")
        guest.go(self.cluster.queued_link(ADDRESS))
        self.assertIn("Lunch?", guest.submit("Continue", full_name="Gina Lee"))
        poll = re.search(r"/polls/\w+", guest.html)[0]
        guest.go(poll)
        guest.submit("Vote", option="2")
        self.assertRegex(host.go(poll), "Soup 0 Rice 1 Gina Lee")
        self.cluster.penncloud("guest", "remove", ADDRESS)
        self.assertNotIn("Rice", guest.go(poll))

    def use_chat(self):
        carl, dora = self.users("carl", "dora")
        carl.go("/chat/new")
        carl.submit("Create channel", name="lab", members="dora")
        channel = re.search(r'data-channel="(\w+)"', carl.html)[1]
        messages = f"/chat/c/{channel}/messages"

        def post(user, number, text, **fields):
            return user.call(messages, id=f"{number:032}", text=text, **fields)

        with dora.hearing(f"channel:{channel}", "is warn"):
            sent = post(carl, 1, "The freezer is warn")
        first = sent["id"]
        with dora.hearing(f"channel:{channel}", "is warm"):
            carl.call(f"{messages}/{first}", text="The freezer is warm")
        post(dora, 2, "Which one?", thread=first)
        self.assertRegex(carl.go(f"/chat/c/{channel}"), r"is warm.*\(edited\)")
        self.assertIn("Which one?", carl.follow("1 reply"))
        for _ in range(2):
            post(carl, 3, "Only once")
        deleted = post(carl, 4, "By mistake")["id"]
        carl.call(f"{messages}/{deleted}/delete")
        text = dora.go(f"/chat/c/{channel}")
        self.assertEqual((text.count("Only once"), text.count("By mistake")), (1, 0))

    def use_push(self):
        [phone], laptop = self.users("pushkin"), self.stranger("pushkin", 2)
        laptop.log_in(PASSWORD)
        key = ec.generate_private_key(ec.SECP256R1()).public_key()
        point = key.public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
        keys = {"p256dh": base64url.encode(point), "auth": base64url.encode(bytes(16))}
        phone.call("/account/push", endpoint="https://push.invalid/1", keys=keys)
        self.assertIn("through push.invalid", laptop.go("/account/push"))
        self.assertIn("No devices get push notifications.", laptop.submit("Remove .+"))

    def use_joining(self):
        admin = self.admin()
        admin.go("/admin/import")
        preview = admin.submit("Preview", file=ROSTER.encode(), mail=None)
        self.assertIn("“no address” is not a mail address", preview)
        admin.submit("Import 2 rows")
        links = re.search(r'href="data:text/csv;base64,(.+?)"', admin.html)[1]
        rows = csv.DictReader(b64decode(links).decode("utf-8-sig").splitlines())
        link = next(row["link"] for row in rows if row["name"] == "Jördis Köhler")
        admin.go("/admin/groups/choir")
        self.assertIn("Manager", admin.submit("Save", managers="joerdis", folder="on"))
        manager = self.stranger(frontend=2)
        manager.go(link)
        self.assertIn("Hello", manager.submit("Get started", new=PASSWORD, again=PASSWORD))
        manager.go("/account/groups/choir")
        self.assertIn("Tamsin Okoye", manager.submit("Add", members="tamsin"))

    def use_calls(self):
        [host] = self.users("cosima")
        room = urlsplit(host.call("/call/rooms")["url"]).path
        host.go(room)
        first, second = (host.call(f"{room}/sync", secret=x * 16, known={}) for x in "ab")
        host.call(f"{room}/signal", secret="b" * 16, to=first["id"], text="offer")
        signals = host.call(f"{room}/sync", secret="a" * 16, known={})["signals"]
        self.assertEqual(signals[second["id"]]["text"], "offer")

    def use_lists(self):
        mira, otto = self.users("mirabel", "ottokar")
        self.cluster.penncloud("group", "create", "gazette")
        self.cluster.penncloud("group", "add", "gazette", "mirabel")
        self.cluster.penncloud("group", "set", "gazette", "--list", "--managers", "mirabel")
        mira.go("/account/groups/gazette/list")
        self.assertIn("Added: 1", mira.submit("Add", addresses="ottokar@penncloud"))
        otto.go("/mail/compose")
        otto.submit("Send", to="gazette@penncloud", subject="Spring", text="It is here.")
        self.open_message(mira, "Spring")

    def use_mail(self):
        karl, lena = self.users("karl", "lena")
        basic = {"authorization": "Basic " + b64encode(f"karl:{PASSWORD}".encode()).decode()}
        message = json.dumps({"to": ["lena"], "subject": "Tea", "text": "At five?"}).encode()
        headers = basic | {"content-type": "application/json"}
        self.stranger().request("POST", "/api/v1/mail/send", [message], headers)
        # All are sent before the first is awaited, because each waits while it can be undone.
        karl.go("/mail/compose")
        karl.submit("Send", to="lena@penncloud", subject="Cake", text="Shall we?")
        for link, subject in (("Reply", "Re: Tea"), ("Forward", "FWD: Tea")):
            self.open_message(lena, "Tea")
            lena.follow(link)
            self.assertIn(f'value="{subject}"', lena.html)
            lena.submit("Send", **({"to": "karl@penncloud"} if link == "Forward" else {}))
        self.assertIn("Shall we?", self.open_message(lena, "Cake"))
        wait_until(lambda: "Cake" in karl.go("/mail/sent"), "nothing is in Sent", PATIENCE_S)
        self.assertIn("You to lena At five?", self.open_message(karl, "Re: Tea"))
        self.open_message(karl, "FWD: Tea")
        karl.submit("Delete")
        self.assertNotIn("FWD: Tea", karl.inbox())
        self.assertIn("FWD: Tea", karl.go("/mail/trash"))

    def use_notifications(self):
        yara, yusuf = self.users("yara", "yusuf")
        with yara.hearing("notifications", "Invoice"):
            self.deliver("yara", "Invoice")
        with yara.hearing("notifications", "freezer alarm"):
            yusuf.post_chat("@yara freezer alarm!", "a" * 32)
        self.assertIn("yusuf mentioned you", yara.go("/notifications"))
        with yara.hearing("notifications"):
            self.assertIn("Nothing new", yara.submit("Clear: yusuf .+"))
        yara.call("/notifications/read", {"keys": "mail/yara/1"})
        self.assertEqual(json.loads(yara.get("/notifications/state"))["urls"], {})

    def use_search(self):
        [user] = self.users("selma")
        user.upload("report.pdf", sample("report.pdf"))
        wait_until_indexed(self.cluster, user, "centrifuge")
        self.assertIn(b"<mark>centrifuge</mark>", user.get("/search?q=centrifuge"))

    def use_console(self):
        admin = self.admin()
        admin.go("/admin/servers/http-2/disable")
        self.assertIn("Disabled", admin.submit("Disable http-2"))
        wait_until(
            lambda: frontends_of_new_visitors(self.cluster) == {"http-1"},
            "http-2 still gets visitors",
            PATIENCE_S,
        )
        admin.follow("Enable http-2")
        admin.submit("Enable http-2")
        self.assertNotIn(b"disabled", self.cluster.penncloud("lb", "list").stdout)

    def use_backups(self):
        admin, target = self.admin(), Path(self.mktemp()).absolute()
        admin.go("/admin/backups")
        sheet = admin.submit("Start backing up", target=str(target))
        key = re.search(r"(?:[0-9A-Z]{4}-){7}[0-9A-Z]{4}", sheet)[0]
        wait_until(lambda: "Intact" in admin.go("/admin/backups"), "no backup", PATIENCE_S)
        self.assertEqual(len(list(target.glob("backups/*/manifest.json"))), 1)
        self.assertIn("This is the correct recovery key.", admin.submit("Test key", key=key))
        self.assertIn("Start backing up", admin.submit("Turn off automatic backups"))
