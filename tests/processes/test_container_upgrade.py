"""`penncloud upgrade` on the host of a container, in Docker."""

import json
import shutil

from tests.disasters import disaster
from tests.packaging.builds import ROOT, copy_sources
from tests.packaging.releases import PREVIOUS
from tests.processes.docker_hosts import (
    ADDRESS_IMAGE,
    IMAGE,
    LOGIN,
    NAME,
    OFFLINE_CONTAINERFILE,
    OLD_IMAGE,
    PREVIOUS_IMAGE,
    DockerTestCase,
    run,
)
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

# Nothing listens there, so a pull fails, and the host's copy is used.
NEW_IMAGE = "127.0.0.1:9/penncloud:new"
BROKEN_IMAGE = "127.0.0.1:9/penncloud:broken"


class UpgradeTestCase(DockerTestCase):
    images = (IMAGE, PREVIOUS_IMAGE)

    def host(self, name="first"):
        host = super().host(name)
        host.run("docker", "tag", IMAGE, NEW_IMAGE)
        return host

    def upgrade(self, host, options="", code=0, stdin=""):
        line = f"upgrade --timeout {PATIENCE_S:.0f} {options}"
        done = host.penncloud(line, check=False, stdin=stdin)
        output = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, output)
        return output

    def runs_previous(self, host):
        return PREVIOUS.version in host.penncloud("--version").split()

    def write(self, host, name):
        self.put(host.address, name, name)

    def assert_files(self, host, *names):
        self.assertEqual(tuple(self.get(host.address, name) for name in names), names)


@second_tier
class RollbackTests(UpgradeTestCase):
    def fill_clone(self, host):
        """Add the sources and the history. The address container only has to run."""
        copy_sources(host.clone)
        shutil.copy(ROOT / ".dockerignore", host.clone)
        run("git", "clone", "--bare", "--shared", ROOT, host.clone / ".git")
        recipe = host.clone / "Containerfile"
        recipe.write_text(OFFLINE_CONTAINERFILE.format(base=NEW_IMAGE))
        build = {"build": {"dockerfile": str(recipe)}}
        services = {"cloud": build, "address": build | {"command": ["sleep", "infinity"]}}
        (host.clone / "compose.override.yaml").write_text(json.dumps({"services": services}))

    def test_images_that_the_host_builds(self):
        host = self.host()
        self.fill_clone(host)
        host.configure(COMPOSE_PROFILES="address")
        for name in (IMAGE, ADDRESS_IMAGE):
            host.run("docker", "tag", PREVIOUS_IMAGE, name)
        host.create_cloud()
        self.write(host, "before")
        self.check_rollback_of_an_upgrade_by_hand(host)
        self.check_upgrade(host)

    def address_runs_previous(self, host):
        return PREVIOUS.version in host.compose("exec", "-T", "address", "penncloud", "--version")

    def check_rollback_of_an_upgrade_by_hand(self, host):
        host.compose("up", "--build", "--detach")
        self.assert_files(host, "before")
        self.assertFalse(self.runs_previous(host))
        self.write(host, "upgraded")
        host.penncloud("user add ada", stdin="another password\n")
        self.assertIn("history of the clone", self.upgrade(host, "--rollback"))
        self.assertTrue(self.address_runs_previous(host))
        self.assertIn("ada", host.penncloud("user list"))
        self.assertIn("already runs", self.upgrade(host, "--rollback"))
        self.write(host, "rolled-back")

    def check_upgrade(self, host):
        self.assertIn("Steps for the upgrade", self.upgrade(host, "--dry-run"))
        self.assertIn("has no backup", self.upgrade(host, code=1))
        host.compose("down")
        host.up()
        self.assertTrue(self.runs_previous(host))
        self.assert_files(host, "before", "upgraded", "rolled-back")
        host.penncloud("backup /mnt/backup")
        self.assertIn("All machines are upgraded", self.upgrade(host))
        self.assertFalse(self.address_runs_previous(host))
        self.assertIn("would keep all data", self.upgrade(host, "--rollback --dry-run"))

    def test_after_the_finalization(self):
        host = self.host()
        host.configure(PENNCLOUD_IMAGE=PREVIOUS_IMAGE)
        host.create_cloud()
        self.write(host, "before")
        host.penncloud("backup-plan set /mnt/backup --key-file recovery-key.txt")
        finished = "sh", "-c", "ls /mnt/backup/backups/*/manifest.json 2>/dev/null"
        wait_until(lambda: host.inside(*finished, check=False).stdout, "a backup", PATIENCE_S)
        host.configure(PENNCLOUD_IMAGE=NEW_IMAGE)
        host.up()
        self.assertIn("--rollback SOURCE", self.upgrade(host, "--rollback", code=1))
        rollback = f"--rollback {PREVIOUS_IMAGE}"
        self.upgrade(host, "--finalize")
        self.write(host, "final")
        host.compose("stop")  # Now only the previous release notices the finalization.
        self.assertIn("former image again", self.upgrade(host, rollback, code=1))
        question = self.upgrade(host, rollback, code=1, stdin="no\n")
        self.assertRegex(question, r"(?s)in /mnt/backup.*loses everything since.*Type yes")
        self.assert_files(host, "final")
        self.upgrade(host, rollback, stdin="yes\n")
        self.assertTrue(self.runs_previous(host))
        self.assert_files(host, "before")
        lost = self.curl(host.address, f"https://{NAME}/dav/final", *LOGIN, check=False)
        self.assertIn("404", lost.stderr)

    def test_images_from_elsewhere_that_do_not_start(self):
        host = self.host()
        recipe = f'FROM {IMAGE}\nENTRYPOINT ["false"]\n'
        host.run("docker", "build", f"--tag={BROKEN_IMAGE}", "-", stdin=recipe)
        host.configure(PENNCLOUD_NETWORK="", PENNCLOUD_IMAGE=PREVIOUS_IMAGE)
        host.create_cloud()
        self.write(host, "before")

        host.configure(PENNCLOUD_NETWORK="", PENNCLOUD_IMAGE=BROKEN_IMAGE)
        self.assertIn("former image again", self.upgrade(host, "--without-backup", code=1))
        host.compose("up", "--detach")
        self.assertTrue(self.runs_previous(host))

        settings = host.clone / ".env"
        settings.write_text(settings.read_text().replace(BROKEN_IMAGE, NEW_IMAGE))
        self.upgrade(host, "--without-backup")
        self.assertFalse(self.runs_previous(host))
        self.write(host, "upgraded")

        host.configure(PENNCLOUD_NETWORK="", PENNCLOUD_IMAGE=BROKEN_IMAGE)
        host.compose("up", "--detach")
        self.upgrade(host, "--rollback")
        host.reboot()
        self.assert_files(host, "before", "upgraded")
        host.compose("up", "--detach")
        self.assertTrue(self.runs_previous(host))


@second_tier
@disaster
class SeveralHostsTests(UpgradeTestCase):
    images = (IMAGE, PREVIOUS_IMAGE, OLD_IMAGE)

    def test_a_cluster_below_the_floor_is_not_changed(self):
        host, second = self.host(), self.host("second")
        for each in (host, second):
            each.configure(PENNCLOUD_IMAGE=OLD_IMAGE)
        # That release has no PENNCLOUD_OPTIONS, and its `join` goes on to serve.
        options = ["--domain=example.org", f"--advertise={host.address}"]
        override = {"services": {"cloud": {"command": options}}}
        (host.clone / "compose.override.yaml").write_text(json.dumps(override))
        host.create_cloud()
        token = host.penncloud("node invite").split()[-1]
        second.compose("run", "--detach", "cloud", "penncloud", "join", token, "--no-systemd")
        host.wait_for_status("storage-2")
        container = host.compose("ps", "--quiet")
        host.configure(PENNCLOUD_IMAGE=NEW_IMAGE)
        self.assertIn("too old", self.upgrade(host, "--without-backup --force", code=1))
        self.assertEqual(host.compose("ps", "--quiet"), container)

    def test_two_of_three_hosts_and_back(self):
        hosts = first, second, third = [self.host(name) for name in ("first", "second", "third")]
        for host in hosts:
            host.run("docker", "tag", PREVIOUS_IMAGE, IMAGE)
        first.configure(f"--advertise={first.address}")
        first.create_cloud()
        second.join(first)
        third.join(first)
        first.wait_for_status("survives the loss of any")
        for host in (second, third):
            host.configure(PENNCLOUD_IMAGE=NEW_IMAGE)
            self.assertIn("same command on machine-1", self.upgrade(host, "--without-backup"))
        self.write(second, "upgraded")
        self.assertIn("older release", self.upgrade(second, "--finalize", code=1))

        third.compose("stop")
        first.wait_for_status("dead")
        self.assertIn("cannot spare", self.upgrade(second, "--rollback", code=1))
        self.upgrade(third, "--rollback")

        for host in hosts:
            host.compose("stop")
        self.assertIn("other hosts", self.upgrade(second, "--rollback --timeout 1", code=1))
        for host in (first, third):
            host.compose("up", "--detach")
        # A container that has started without the others restarts, which ends the commands in it.
        second.wait_for_status("survives the loss of any")
        self.assertTrue(all(map(self.runs_previous, hosts)))
        self.assert_files(third, "upgraded")
