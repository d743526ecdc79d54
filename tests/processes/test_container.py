"""The steps of docs/running/container.md in Docker. tests.interop.suite_container has the optional images."""

import json
import re
import shutil
from pathlib import Path

from tests.disasters import disaster
from tests.packaging.builds import ROOT
from tests.packaging.releases import RELEASES
from tests.processes.docker_hosts import (
    IMAGE,
    LOGIN,
    NAME,
    NO_AUTHORITY,
    OLD_IMAGE,
    PASSWORD,
    DockerTestCase,
)
from tests.processes.front_proxies import require
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

PUBLIC_PORTS = (25, 80, 143, 443, 465, 587, 993, 3478)
BACKUPS = "/mnt/backup --key-file recovery-key.txt"


def findings(host):
    return json.loads(host.penncloud("doctor --json", check=False).stdout)["findings"]


@second_tier
class OneHostTests(DockerTestCase):
    def test_life_of_a_cloud(self):
        """One test, because each start of a cloud is expensive."""
        host = self.host()
        self.check_refused_passwords(host)
        host.create_cloud()
        self.check_rights(host)
        self.check_pages_and_mail(host)
        self.check_commands(host)
        self.check_backup(host)
        self.check_crash(host)
        self.check_restore_on_a_new_machine(host)

    def check_refused_passwords(self, host):
        def refusal():
            return host.compose("run", "--rm", "-T", "cloud", check=False).stderr

        self.assertIn("needs the password", refusal())
        host.secret.write_text("password\n")
        self.assertIn("password", refusal())
        host.secret.chmod(0o600)
        self.assertIn("cannot read", refusal())
        host.secret.chmod(0o644)
        script = "ls -A penncloud-data; ! check-health"
        self.assertEqual(host.compose("run", "--rm", "-T", "cloud", "sh", "-c", script), "")

    def check_rights(self, host):
        process = f"/proc/{int(host.inside('cat', 'penncloud-data/LOCK'))}"
        status = host.inside("cat", f"{process}/status")
        self.assertIn("Uid:" + "\t10001" * 4, status)
        self.assertIn("CapEff:\t0000000000000400\n", status)  # only CAP_NET_BIND_SERVICE
        self.assertIn("NoNewPrivs:\t1\n", status)
        self.assertIn("relay for calls", [each["subject"] for each in findings(host)])
        sockets = host.run("ss", "-Hltn").splitlines()
        public = {each.split()[3] for each in sockets if " 127." not in each}
        self.assertEqual(public, {f"*:{port}" for port in PUBLIC_PORTS})
        self.assertEqual(host.inside("grep", "-rl", PASSWORD, "/srv", check=False).stdout, "")
        self.assertNotIn(PASSWORD, host.compose("logs"))
        pid = re.search(r"pid=(\d+)", host.run("ss", "-Hltnp", "sport = 443"))[1]
        for name in ("cmdline", "environ"):
            self.assertNotIn(PASSWORD, Path("/proc", pid, name).read_text())

    def check_pages_and_mail(self, host):
        address = host.address
        login = self.curl(address, f"http://{NAME}/login", "-L")
        self.assertIn("/joined/common.js", login)
        statics = "/static/" + re.search(r'"static-version" content="(\w+)', login)[1]
        library = self.curl(address, f"https://{NAME}{statics}/vendor/dompurify/purify.min.js")
        self.assertIn("DOMPurify", library)
        self.put(address, "note.txt", "kept")
        for target, url, sender, login in (
            (f"[{host.ipv6}]", f"smtp://{NAME}:25", "bob@example.net", ()),
            (address, f"smtp://{NAME}:587", "admin@example.org", LOGIN),
            (address, f"smtps://{NAME}", "admin@example.org", LOGIN),
        ):
            envelope = "--mail-from", sender, "--mail-rcpt", "admin@example.org"
            text = f"From: {sender}\r\nSubject: probe\r\n\r\nHello\r\n"
            self.curl(target, url, *envelope, *login, "--ssl-reqd", "-T", "-", stdin=text)
        first = self.probes(host, "imaps")[0]
        message = self.curl(address, f"imaps://{NAME}/INBOX;UID={first}", *LOGIN)
        self.assertIn(f"{self.client_ipv6}]", message)
        self.assertIn("spf=pass", message)

    def probes(self, host, scheme):
        search = "--ssl-reqd", "-X", "UID SEARCH SUBJECT probe"
        return self.curl(host.address, f"{scheme}://{NAME}/INBOX", *LOGIN, *search).split()[2:]

    def check_commands(self, host):
        host.penncloud("user add ada", stdin="another password\n")
        (host.clone / "old.mbox").write_text(
            "From a Mon Jan  1 00:00:00 2024\nSubject: probe\n\nHi\n"
        )
        host.compose("cp", "old.mbox", "cloud:/srv")
        host.penncloud("import mbox admin old.mbox")
        host.penncloud(f"settings --set cluster.acme_names={NAME},mail.example.org")
        texts = json.dumps(findings(host))
        self.assertIn("PENNCLOUD_OFFICE=yes", texts)
        self.assertNotRegex(texts, r"apt install|systemctl|penncloud (install|setup|up)\b")

    def check_backup(self, host):
        host.penncloud(f"backup-plan set {BACKUPS}")
        finished = "sh", "-c", "ls /mnt/backup/backups/*/manifest.json 2>/dev/null"
        wait_until(lambda: host.inside(*finished, check=False).stdout, "a backup", PATIENCE_S)
        wait_until(
            lambda: "is on the same disk as the only" in json.dumps(findings(host)),
            "a warning",
            PATIENCE_S,
        )
        key = host.penncloud("backup-plan show-key")
        self.assertEqual(key.strip(), host.inside("cat", "recovery-key.txt").strip())
        self.curl(host.address, f"https://{NAME}/dav/note.txt", *LOGIN, "-X", "DELETE")
        done = host.penncloud(f"restore {BACKUPS} --stop-frontends --replace", check=False)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertIn("Using the cloud example.org in /srv/penncloud-data", done.stderr)

    def check_crash(self, host):
        """A new container has the data, the settings and the key, and needs no password."""
        host.penncloud("node stop imap-1")
        self.assertIn("imap-1", host.health().stderr)
        host.compose("kill")
        host.compose("down")
        host.up()
        self.assertEqual(self.get(host.address, "note.txt"), "kept")
        self.assertEqual(len(self.probes(host, "imap")), 4)
        self.assertIn("mail.example.org", host.penncloud("settings"))
        host.penncloud(f"backup {BACKUPS} --verify all")

    def check_restore_on_a_new_machine(self, host):
        key = host.inside("cat", "recovery-key.txt")
        host.compose("stop")
        self.assertIn("Exited (0)", host.compose("ps", "--all"))
        host.compose("down", "--volumes")
        host.penncloud(
            "restore /mnt/backup --key-file - --data /var/lib/penncloud --reopen all", stdin=key
        )
        host.up()
        self.assertEqual(self.get(f"[{host.ipv6}]", "note.txt"), "kept")
        self.assertIn("ada", host.penncloud("user list"))


@second_tier
class UpgradeTests(DockerTestCase):
    images = (IMAGE, OLD_IMAGE)

    def test_from_0_6_and_then_behind_a_proxy(self):
        require("caddy")
        host = self.host()
        old = (RELEASES["0.6"].source() / "compose.yaml").read_text().replace(IMAGE, OLD_IMAGE)
        old = old.replace("    command:\n", f"    command:\n      - {NO_AUTHORITY}\n")
        (host.clone / "compose.yaml").write_text(old)
        host.create_cloud()
        self.put(host.address, "note.txt", "of 0.6")
        host.penncloud("backup backups")

        (host.clone / "compose.yaml").write_text(old.replace(OLD_IMAGE, IMAGE))
        host.up()
        self.assertEqual(self.get(host.address, "note.txt"), "of 0.6")

        shutil.copy(ROOT / "compose.yaml", host.clone)
        host.configure(PENNCLOUD_NETWORK="")
        host.up()
        self.assertEqual(self.get(host.address, "note.txt"), "of 0.6")
        host.penncloud("backup backups --verify all")

        manual = (ROOT / "docs/running/proxy.md").read_text()
        host.configure(re.search(r"PENNCLOUD_OPTIONS=(.*)", manual)[1])
        host.up()
        site = re.search(r"(?s)```caddyfile\n(.*?)```", manual)[1]
        (host.clone / "Caddyfile").write_text(
            f"{{\nadmin off\nlocal_certs\nskip_install_trust\n}}\n{site}"
        )
        host.start_program("caddy", "run")
        host.penncloud(re.search(r"penncloud (settings .*)", manual)[1])
        self.assertEqual(self.get(host.address, "note.txt"), "of 0.6")
        about_proxy = [each for each in findings(host) if each["subject"] == "public address"]
        self.assertEqual({each["level"] for each in about_proxy}, {"ok"}, about_proxy)


@second_tier
@disaster
class ThreeHostsTests(DockerTestCase):
    def test_loss_of_the_first_host(self):
        first, second, third = map(self.host, ("first", "second", "third"))
        first.configure(f"--advertise={first.address}")
        first.create_cloud()
        second.join(first)
        third.join(first)
        first.wait_for_status("survives the loss of any")
        self.put(first.address, "before.txt", "before")

        first.lose_power()
        self.assertEqual(self.get(second.address, "before.txt"), "before")
        self.put(third.address, "after.txt", "after")
        self.assertEqual(self.get(second.address, "after.txt"), "after")
        self.assertEqual(second.health().returncode, 0)
        [lost] = [each for each in findings(second) if each["subject"] == "machine-1"]
        self.assertIn("docker compose up", lost["advice"])

        second.penncloud("node remove machine-1")
        self.assertIn("docker compose stop", third.penncloud("node leave", check=False).stderr)
        third.compose("stop")
        self.assertIn("has left the cloud", third.penncloud("node leave --yes"))
        self.assertEqual(self.get(second.address, "after.txt"), "after")
