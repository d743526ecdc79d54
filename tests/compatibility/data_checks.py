"""Checks that a cloud has the data of `make_release_data.py`, and can change it."""

import json
import re

from pyotp import TOTP

from penncloud.platform.config import read_file
from tests.compatibility.campus_data import FETCHED, Campus, schedule_by_mail, subjects
from tests.compatibility.cloud import Api, App, digest, password_of, post_form
from tests.compatibility.mail_provider import mail_provider
from tests.compatibility.studio_data import FOOTAGE, Studio
from tests.compatibility.survey import differences, messages, survey
from tests.compatibility.team_data import example_mail
from tests.processes.user import RequestFailed
from tests.waiting import PATIENCE_S, wait_until


def without_renewed(data):
    """Remove what a restore changes, so that apps read folders again: UIDVALIDITY and ETags of folders."""
    renewed = r'UIDVALIDITY \d+|(?<=[0-9a-f]{24}|[0-9a-f]{20}team)-\d+(?=[-a-z]*\\")'
    return json.loads(re.sub(renewed, "", json.dumps(data)))


class DataChecks:
    """For a test case with `cloud`, `release`, and `expected`, which is the result of `record`."""

    restored = ("backup",)

    def check_restore(self):
        self.assertIn(": ok", self.cloud.run("backup", "backup", "--verify=all"))
        self.cloud.run("restore", *self.restored, "--replace", "--stop-frontends")
        wait_until(self.is_serving, "the frontend is not restarted", PATIENCE_S)
        self.check_data(is_restored=True)
        self.check_changes()

    def is_serving(self):
        document = self.cloud.cluster.document
        return all(self.cloud.cluster.is_listening(one.id) for one in document.servers)

    def browser(self, name):
        user = self.cloud.user(name, self.expected["logins"][name]["cookies"])
        user._read_csrf_token("/account")
        return user

    def check_configuration(self):
        balancer = read_file(str(self.cloud.data / "etc/lb-1.toml"))
        self.assertEqual(balancer["cluster"]["max_message_bytes"], 5_000_000)
        if self.release == (0, 1):
            self.assertEqual(balancer["lb"]["trusted_proxies"], ["192.0.2.7"])

    def differences(self, expected, found):
        return differences(expected, found)

    def check_data(self, is_restored=False):
        found = survey(self.cloud, self.release, self.expected)
        pair = (self.expected["data"], found)
        if changed := sorted(
            self.differences(*(map(without_renewed, pair) if is_restored else pair))
        ):
            self.fail("\n".join(changed))
        alice = self.browser("alice")
        # Before 0.3, the URL of a message had its position instead of its UID.
        links = self.expected["links"] if self.release >= (0, 3) else {}
        for link, message in links.items():
            self.assertEqual(
                digest(alice.get(f"{link}/raw")), message.removeprefix("unread "), link
            )
        self.cloud.user("alice").log_in(password_of("alice"))
        self.assertRaises(RequestFailed, self.cloud.user("carol").log_in, password_of("carol"))

    def check_changes(self):
        """New data is added after the old."""
        alice = self.browser("alice")
        alice.post_chat("new", "0" * 32)
        self.assertEqual(alice.chat_messages()[-2:], ["two\nlines", "new"])
        alice.upload("new.txt", b"new")
        self.assertEqual(alice.download("new.txt"), b"new")
        self.cloud.deliver("bob", b"Subject: New\r\n\r\n")
        self.assertEqual(next(iter(self.browser("bob").inbox())), "New")
        self.assertEqual(len(messages(alice, "/mail/search?q=from:zoe+subject:photos")), 1)


class ChecksSince03(DataChecks):
    logins_with_codes = 0

    def check_changes(self):
        super().check_changes()
        self.check_second_factors()
        self.check_trash()
        self.check_versions()

    def check_second_factors(self):
        factors = self.expected["second_factors"]
        # A code that was used before a restore stays used.
        turn = self.logins_with_codes
        self.logins_with_codes += 1
        from_app = TOTP(factors["secret"]).at(self.cloud.now() + 30 * turn)
        for code in (from_app, factors["codes"][turn]):
            bob = self.cloud.user("bob")
            self.assertRaises(RequestFailed, bob.log_in, password_of("bob"))
            bob.post_form("/login/code", {"code": code})
            bob._read_csrf_token("/account")
        post_form(bob, "/account/two-factor/password", {"password": password_of("bob")})
        self.assertIn(b"Key ring", bob.get("/account/two-factor"))

    def check_versions(self):
        app = App(self.cloud, "alice", self.expected["logins"]["alice"]["app_password"])
        dav = self.expected["data"]["alice"]["dav"]
        _, older = (href for href in dav if "/versions/" in href)
        app.request("MOVE", older, destination="/remote.php/dav/versions/alice/restore/target")
        self.assertEqual(self.browser("alice").download("Work/notes.txt"), b"first version")

    def check_trash(self):
        alice = self.browser("alice")
        page = alice.get("/file/trash").decode()
        ids = set(re.findall(r'name="id" value="([^"]+)"', page))
        for one in ids:
            post_form(alice, "/file/trash/restore", {"id": one})
        self.assertEqual(alice.download("deleted.txt"), b"deleted")
        self.assertEqual(alice.download("Old/inside.txt"), b"in a deleted folder")


class ChecksSince04(ChecksSince03):
    restored = ("encrypted", "--key-file=recovery-key.txt")

    def check_changes(self):
        super().check_changes()
        self.check_secrets()
        self.check_mail_rules()

    def check_secrets(self):
        self.cloud.post_to_webhook(self.expected["webhook"], "new")
        script = Api(self.cloud, self.expected["narrow token"])
        newest = script.get("/chat/channels/garden/messages")["messages"][-1]
        self.assertEqual((newest["shown_as"], newest["text"]), ("Sensor", "new"))
        with self.assertRaisesRegex(AssertionError, "insufficient_scope"):
            script.get("/calendars")
        visitor = self.cloud.user("gus")
        self.assertNotIn(b'name="again"', visitor.request("GET", "/signup").body)
        self.assertIn(b'name="again"', visitor.get(self.expected["invitation"]))

    def check_mail_rules(self):
        """The spam filter recognizes what it has learned, and other mail is forwarded."""
        dave = Api(self.cloud, self.expected["tokens"]["dave"])
        for is_junk in (True, False):
            self.cloud.deliver("dave", example_mail(99, is_junk))
        for owner, folder, start in (("dave", "junk", "Claim"), ("lab", "inbox", "Here")):
            found = dave.get(f"/mail/mailboxes/{owner}/folders/{folder}/messages")["messages"]
            self.assertRegex(found[0]["snippet"], f"^{start}.* 99$")


class ChecksSince05(ChecksSince04):
    def check_data(self, is_restored=False):
        """A restore makes a draft of scheduled mail, which may have been sent since the backup."""
        with self.cloud.imap("hana", password_of("hana")) as client:
            folder = "Drafts" if is_restored else "Scheduled"
            wait_until(lambda: client.select(folder)[1] == [b"1"], f"{folder} is empty", PATIENCE_S)
            self.assertIn(b"It is time.", client.fetch("1", "(BODY.PEEK[])")[1][0][1])
        super().check_data(is_restored)


class ChecksSince08(ChecksSince05):
    def api_of(self, name):
        return Api(self.cloud, self.expected["campus"]["tokens"][name])

    def check_data(self, is_restored=False):
        """A restore ends the logins of other accounts and the sessions of the Word editor."""
        super().check_data(is_restored)
        (account,) = self.api_of("hana").get("/mail/accounts")["accounts"]
        self.assertEqual(account["state"], "needs_login" if is_restored else "paused")
        if not is_restored:
            self.check_fetching(f"/mail/accounts/{account['id']}")
            self.assertEqual(Campus(self.cloud, self.expected).last_word_save(), 2)

    def check_fetching(self, account):
        """The stored login works, and fetching continues after the last fetched message."""
        hana = self.api_of("hana")
        with mail_provider(self.cloud, self.expected["campus"]["provider port"]) as provider:
            provider.receive(f"In the place of {FETCHED}")
            provider.receive("New")
            hana.patch(account, paused=False)
            wait_until(lambda: "New" in subjects(hana, "hana"), "nothing is fetched", PATIENCE_S)
            hana.patch(account, paused=True)
        self.assertEqual(subjects(hana, "hana"), ["New", FETCHED])

    def check_changes(self):
        super().check_changes()
        self.check_addresses()
        self.check_early_cancellation()
        # This fails unless the removed application of this name has known the user.
        self.cloud.run_all(
            "app add Forum --all-users --redirect-uri=https://forum.test/", "app release Forum olga"
        )

    def check_addresses(self):
        """Mail reaches a renamed user under both names and from a disabled one, or is kept."""
        names = ["kai", "kai.berg", "nils", "mona"]
        for name in names:
            self.cloud.deliver(name, f"Subject: New for {name}\r\n\r\n".encode())
        expected = {f"New for {name}" for name in names[:3]}
        kai = self.api_of("kai")
        wait_until(lambda: expected <= set(subjects(kai, "kai")), "mail is missing", PATIENCE_S)
        self.assertIn("New for mona", Campus(self.cloud, self.expected).kept_subjects())

    def check_early_cancellation(self):
        """An invitation that arrives after its cancellation is canceled."""
        schedule_by_mail(self.cloud, "REQUEST")
        olga, day = self.api_of("olga"), "/calendars/default/events?start=2031-06-02&end=2031-06-03"
        wait_until(
            lambda: [each["cancelled"] for each in olga.get(day)["events"]] == [True],
            lambda: f"not canceled: {olga.get(day)}",
            PATIENCE_S,
        )


class ChecksSince09(ChecksSince08):
    def check_changes(self):
        super().check_changes()
        self.check_copy()

    def check_restore(self):
        """A canceled deletion would stay canceled after a restore, so this comes last."""
        super().check_restore()
        self.check_deleted_user()

    def check_copy(self):
        """A copy keeps the chunks that it has shared with its original."""
        pia = Studio(self.cloud, self.expected).browser("pia")
        post_form(pia, "/file/delete", {"folder": "root", "item": ":take.bin"})
        post_form(pia, "/file/trash/empty", {})
        self.cloud.run("purge")
        self.assertEqual(pia.download("Cut/take.bin"), FOOTAGE)

    def check_deleted_user(self):
        admin = Api(self.cloud, self.expected["tokens"]["bob"])
        admin.post("/deletions/rolf/cancel")
        rolf = self.cloud.user("rolf")
        rolf.log_in(password_of("rolf"))
        self.assertEqual(rolf.download("kept.txt"), b"kept")
