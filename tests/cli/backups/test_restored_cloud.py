"""A restored cloud has its mail domain, and serves when the command ends."""

import contextlib
import io
import json
import smtplib
import socket
from argparse import Namespace
from pathlib import Path

from msgspec.structs import replace
from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.backups import _restore_new
from penncloud.cli.backups._restore_new import choose_domains
from penncloud.cli.backups._writers import SERVING_WAIT_S, Pause, wait_until_serving
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.saved_setup import SavedSetup
from penncloud.services.backups.storage.repository import Repository
from penncloud.store.client.directory import NodeInfo
from penncloud.store.table import Unavailable
from tests.cli.backups.release_backups import backup_of
from tests.harness.memory_directory import MemoryDirectory
from tests.processes.cluster import RunningCluster
from tests.processes.ports import free_base_port, port_options
from tests.services.backups.case import BackupTestCase
from tests.tiers import second_tier

PHASE = "servers"


def received_for(address):
    return (
        f"Received: from a ([::1])\r\n\tby b (PennCloud) with SMTP id 1\r\n\tfor <{address}>;\r\n"
    )


class StartTests(SynchronousTestCase):
    def test_whatever_the_start_reports_is_shown(self):
        report = "Only a part of the cloud works at http://localhost:8080/"
        layout = Layout(Path(self.mktemp()))
        layout.restoring.mkdir(parents=True)
        self.patch(_restore_new, "_penncloud", lambda *_, advice: f"{report}\n")
        arguments = Namespace(host="127.0.0.1", advertise="", set=None)
        with contextlib.redirect_stdout(io.StringIO()) as output:
            _restore_new._start(arguments, layout, SavedSetup())
        self.assertIn(report, output.getvalue())


class DomainTests(BackupTestCase):
    def chosen(self, *answers, domains=()):
        typed = iter(answers)
        ask = (lambda _: next(typed)) if answers else None
        manifest = replace(self.save(), domains=domains)
        return choose_domains(self.repository, manifest, len, ask)

    def add_message(self, name, text, **fields):
        entry = json.dumps({"id": name, "sender": "zoe@foreign.test", "date": 1, **fields})
        self.put(b"mail/ada", f"message/inbox/{name}".encode(), f"\n{entry}".encode())
        self.put(f"message/{name}".encode(), b"raw", text.encode())

    def test_domain_is_found_in_the_backup_of_each_release(self):
        for release in ("0.1", "0.2", "0.3", "0.4", "0.5", "0.6"):
            saved = Repository(backup_of(self, release))
            found = choose_domains(saved, saved.latest(), len, self.fail)
            self.assertEqual(found, ["example.org"], release)

    def test_only_what_the_server_has_written_counts(self):
        forged = received_for("ada@forged.test")
        self.add_message("1", received_for("ada@club.test") + forged, return_path="")
        self.add_message("2", "Received: from a\r\n" + forged, return_path="")
        self.add_message("3", "Subject: a\r\n\r\n" + forged, return_path="")
        self.add_message("imported", forged)
        self.assertEqual(self.chosen(), ["club.test"])

    def test_several_domains_are_all_kept_unless_the_administrator_chooses(self):
        self.put(b"dkim/a.test", b"keys", b"[]")
        for name in "12":
            self.add_message(name, "", sender="Ada <ada@b.test>", reference="sent")
        both = ["b.test", "a.test"]
        self.assertEqual((self.chosen(), self.chosen("")), (both, both))
        self.assertEqual(self.chosen("a.test"), ["a.test"])
        self.assertEqual(self.chosen(domains=("c.test",)), ["c.test"])

    def test_unknown_domain_is_asked_for_and_a_script_is_warned(self):
        self.assertEqual(self.chosen("https://a", " @Club.test"), ["club.test"])
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            self.assertEqual(self.chosen(), ["penncloud"])
        self.assertIn("cluster.domain=DOMAIN", errors.getvalue())


class WaitingTests(BackupTestCase):
    def setUp(self):
        super().setUp()
        self.http = NodeInfo("http", "http-1", "127.0.0.1", 1, 1, "live", incarnation=1)
        before = [self.http, replace(self.http, id="http-2", state="dead")]
        self.servers = MemoryDirectory()
        self.servers.set(*before)
        work = wait_until_serving(self.environment, self.servers, before)
        self.waiting = Deferred.fromCoroutine(work)

    def test_it_ends_when_the_servers_that_ran_have_registered_anew(self):
        self.environment.reactor.advance(1)
        self.assertNoResult(self.waiting)
        self.servers.set(replace(self.http, incarnation=2))
        self.environment.reactor.advance(1)
        self.successResultOf(self.waiting)

    def test_server_that_does_not_come_back_is_named(self):
        self.environment.reactor.advance(SERVING_WAIT_S)
        self.assertIn("http-1;", self.failureResultOf(self.waiting, Unavailable).getErrorMessage())


@second_tier
class PauseTests(BackupTestCase):
    def test_a_repeated_restore_starts_what_a_killed_one_has_stopped(self):
        started = []

        class Control:
            async def stop(self, node_id):
                pass

            async def start(self, node_id):
                started.append(node_id)

        directory = MemoryDirectory()
        directory.set(*(NodeInfo("http", f"http-{x}", "h", x, 1, "dead") for x in (1, 2, 3)))
        pause = Pause(self.table, directory, Control(), len)
        self.run_now(pause.begin(["http-1", "http-2"]))
        self.run_now(pause.begin(["http-2"]))
        awaited = self.run_now(pause.end(["http-2"]))
        self.assertEqual([each.id for each in awaited], ["http-1"])
        self.run_now(pause.end([]))
        self.assertEqual(started, ["http-2", "http-1"])


class NewDirectoryTests(SynchronousTestCase):
    def test_backup_of_release_0_3_gives_a_cloud_that_accepts_its_mail(self):
        cloud = RunningCluster(self.mktemp())
        self.addCleanup(cloud.kill_all)
        # The backup has waiting mail, which must not leave this machine.
        silent = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        silent.bind(("127.0.0.1", 0))
        resolver = f"--set=smtp.resolver=127.0.0.1:{silent.getsockname()[1]}"
        ports = port_options(free_base_port())
        cloud.penncloud("restore", str(backup_of(self, "0.3")), "--single", resolver, *ports)
        self.assertEqual(cloud.document.domain, "example.org")
        with smtplib.SMTP("127.0.0.1", cloud.document.smtp[0].port, "localhost") as client:
            client.sendmail("", ["alice@example.org"], "Subject: Hello\r\n\r\n")
        later = Path(self.mktemp()).absolute()
        cloud.penncloud("backup", str(later))
        self.assertEqual(Repository(later).latest().domains, ("example.org",))
