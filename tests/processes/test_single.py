from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from urllib.request import urlopen

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.demo.samples import PASSWORD
from penncloud.deploy.agents.processes import find_orphans
from penncloud.deploy.data_directory.exchange import begin_exchange, temporary_layout
from penncloud.services.health.reports import parse_metrics
from tests.processes.cluster import CommandFailed, RunningCluster, program_environment
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until


class SingleTests(SynchronousTestCase):
    def create_cluster(self, *options: str) -> RunningCluster:
        cluster = RunningCluster(self.mktemp(), ["--single", *options])
        self.addCleanup(cluster.kill_all)
        cluster.start()
        return cluster

    def check_login_page(self, cluster: RunningCluster) -> None:
        with urlopen(cluster.url, timeout=PATIENCE_S) as answer:
            self.assertIn(b"<form", answer.read())

    def test_one_process(self) -> None:
        """All servers run in the agent's process, and each can be stopped, started and restarted."""
        cluster = self.create_cluster()
        document = cluster.document
        self.assertEqual({server.pid for server in document.servers}, {document.agent.pid})
        self.assertEqual(len(document.servers), 6)
        self.assertEqual(find_orphans(cluster.layout), [])
        cluster.penncloud("kv", "put", "row", "col", "value")
        for server in ("http-1", "storage-1", "lb-1", "smtp-1", "coordinator-1"):
            cluster.penncloud("node", "stop", server)
            cluster.penncloud("node", "start", server)
            cluster.penncloud("node", "restart", server)
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"value")
        wait_until(lambda: cluster.state("lb-1") == "live", "lb-1 is not live", PATIENCE_S)
        self.check_login_page(cluster)
        error = cluster.penncloud("node", "add", expect=1).stderr
        self.assertIn(b"this cloud runs in one process", error)

    def test_survives_kill(self) -> None:
        """Acknowledged writes survive SIGKILL. `up` without --single starts it in the same way."""
        cluster = self.create_cluster()
        cluster.penncloud("kv", "put", "row", "col", "value")
        cluster.kill_all()
        cluster = RunningCluster(str(cluster.layout.root))
        cluster.start()
        self.assertEqual({server.pid for server in cluster.document.servers}, {cluster.pid("lb-1")})
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"value")

    def test_small_upload_takes_one_write_and_survives_kill(self) -> None:
        cluster = self.create_cluster("--set=http.workers=0")
        lena = User(cluster.url, "lena", timeout_s=PATIENCE_S)
        lena.sign_up(PASSWORD)
        url = f"https://127.0.0.1:{cluster.document.storage[0].metrics_port}/metrics"

        def writes() -> float:
            with urlopen(url, timeout=PATIENCE_S, context=cluster.tls_context()) as page:
                metrics = parse_metrics(page.read().decode())
            return metrics['penncloud_storage_requests_total{kind="mutate"}']

        files, before = {f"{n}.zip": os.urandom(5000 * n) for n in range(1, 61)}, writes()
        for name, content in files.items():
            lena.upload(name, content)
        self.assertLess(writes() - before, 2 * len(files))  # Jobs write, too.
        cluster.kill_all()
        cluster.start()
        self.assertEqual({name: lena.download(name) for name in files}, files)

    def test_start_completes_the_exchange_of_a_rollback(self) -> None:
        cluster = self.create_cluster()
        cluster.penncloud("kv", "put", "row", "col", "value")
        cluster.stop()
        root, restored = cluster.layout.root, temporary_layout(cluster.layout).root
        restored.mkdir()
        for name in ("coordinator-1", "storage-1"):
            (root / name).rename(restored / name)
        begin_exchange(cluster.layout, root / "aside")
        cluster = RunningCluster(str(root))
        cluster.start()
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"value")

    @second_tier
    def test_growth(self) -> None:
        """A single-process cloud becomes a cluster with three copies when started with more servers."""
        cluster = self.create_cluster()
        cluster.penncloud("kv", "put", "row", "col", "value")
        cluster.stop()
        options = ["--no-single", "--storage=3", "--set=coordinator.repair_after_s=1"]
        cluster = RunningCluster(str(cluster.layout.root), options)
        cluster.start()
        wait_until(
            lambda: {len(tablet["members"]) for tablet in cluster.status["tablets"]} == {3},
            "the tablets have fewer than three copies",
            PATIENCE_S,
        )
        cluster.penncloud("node", "stop", "storage-1")
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"value")

    @second_tier
    def test_servers_at_different_addresses(self) -> None:
        """The cloud becomes ready if only the load balancer and the mail server listen on --host."""
        self.check_login_page(self.create_cluster("--host=127.0.0.1", "--advertise=127.0.0.2"))

    def test_demo(self) -> None:
        """`up --demo` adds people with mail, files and chat. Starting it again changes nothing."""
        cluster = self.create_cluster("--demo")
        ada = User(cluster.url, "ada", timeout_s=PATIENCE_S)
        ada.log_in(PASSWORD)
        self.assertEqual(len(ada.inbox()), 6)
        self.assertIn(b"compiler", ada.download("notes.md"))
        self.assertIn(b"xl/workbook.xml", ada.download("Exhibition budget.xlsx"))
        profile = cluster.penncloud("user", "profile", "grace").stdout.decode()
        self.assertEqual(
            profile, "full name: Grace Hopper\ntime zone: America/New_York\nphoto: yes\n"
        )
        chat = ada.chat_messages()
        self.assertEqual(len(chat), 7)
        cluster.stop()
        cluster.start()
        self.assertEqual(ada.chat_messages(), chat)

    def test_a_copy_of_the_directory_starts_only_when_the_original_has_stopped(self) -> None:
        """Commands with the stopped directory do not act on the running one."""
        original = self.create_cluster()
        original.penncloud("kv", "put", "row", "column", "before the copy")
        original.stop()
        copy = RunningCluster(shutil.copytree(original.layout.root, self.mktemp()))
        self.addCleanup(copy.kill_all)
        original.start()
        with self.assertRaises(CommandFailed) as refusal:
            copy.start()
        self.assertIn("is running with a copy of this data directory", str(refusal.exception))
        original.penncloud("kv", "put", "row", "column", "after the copy")
        refused = copy.penncloud("kv", "delete", "row", "column", expect=2)
        self.assertIn(b"is running with a copy of this data directory", refused.stderr)
        self.assertEqual(original.penncloud("kv", "get", "row", "column").stdout, b"after the copy")
        original.stop()
        copy.start()
        original.penncloud("kv", "delete", "row", "column", expect=2)
        self.assertEqual(copy.penncloud("kv", "get", "row", "column").stdout, b"before the copy")

    def test_admin_password_is_not_kept(self) -> None:
        """No file has the password when the cloud is ready. It still works after a restart."""
        cluster = RunningCluster(self.mktemp(), ["--single", "--admin-password-stdin"])
        self.addCleanup(cluster.kill_all)
        cluster.start(stdin=b"correct horse\n")
        for path in cluster.layout.etc.glob("*.toml"):
            self.assertNotIn("correct horse", path.read_text())
        cluster.stop()
        cluster = RunningCluster(str(cluster.layout.root))
        cluster.start()
        User(cluster.url, "admin", timeout_s=PATIENCE_S).log_in("correct horse")

    @second_tier
    def test_password_for_an_existing_cloud(self) -> None:
        """A given password replaces only the default password. `doctor` warns of the default."""
        cluster = self.create_cluster()
        self.assertIn(b"default password", cluster.penncloud("doctor", expect=None).stdout)
        up = ["up", "--detach", "--admin-password-stdin", f"--data={cluster.layout.root}"]
        cluster.stop()
        self.assertNotIn(b"not used", cluster.command(up, b"correct horse\n").stdout)
        self.assertNotIn(b"default password", cluster.penncloud("doctor", expect=None).stdout)
        cluster.stop()
        self.assertIn(b"not used", cluster.command(up, b"battery staple\n").stdout)
        User(cluster.url, "admin", timeout_s=PATIENCE_S).log_in("correct horse")

    @second_tier
    def test_hints_for_administrators(self) -> None:
        """Commands tell how to enable the only administrator again, and how to start a stopped cloud."""
        cluster = self.create_cluster()
        self.assertIn(b"--undo admin", cluster.penncloud("user", "disable", "Admin").stderr)
        cluster.stop()
        status = ["status", "--timeout=1", f"--data={cluster.layout.root}"]
        self.assertIn(b"is not running", cluster.command(status, expect=3).stderr)

    @second_tier
    def test_settings_of_a_failed_start_are_not_kept(self) -> None:
        """After a server has refused a value, the cloud starts with its previous settings."""
        cluster = self.create_cluster("--set=smtp.max_recipients=200")
        cluster.stop()
        files = {path: path.read_text() for path in cluster.layout.etc.iterdir()}
        up = ["up", "--detach", f"--data={cluster.layout.root}"]
        settings = ["--set=smtp.max_recipients=300", "--set=lb.trusted_proxies=nonsense"]
        result = cluster.command([*up, *settings, "--advertise=localhost"], expect=1)
        self.assertIn(b"saved: --advertise, smtp.max_recipients, lb.trusted_proxies", result.stdout)
        self.assertEqual({path: path.read_text() for path in cluster.layout.etc.iterdir()}, files)
        cluster.command([*up, "--advertise=a_b.test", "--domain=a.test"], expect=None)
        self.assertEqual({path: path.read_text() for path in cluster.layout.etc.iterdir()}, files)

    @second_tier
    def test_weak_admin_password(self) -> None:
        """The password is refused before a file is written."""
        cluster = RunningCluster(self.mktemp(), ["--single", "--admin-password-stdin"])
        self.addCleanup(cluster.kill_all)
        with self.assertRaisesRegex(CommandFailed, "at least 8 characters"):
            cluster.start(stdin=b"short\n")
        self.assertFalse(cluster.layout.root.exists())

    @second_tier
    def test_twistd(self) -> None:
        """`twistd penncloud-single` runs the same cloud, and ends in order at SIGTERM."""
        cluster = self.create_cluster()
        cluster.penncloud("kv", "put", "row", "col", "value")
        cluster.stop()
        command = [sys.executable, "-m", "twisted", "penncloud-single"]
        # Not a pipe: the cloud would stop when it is full.
        log = cluster.layout.root / "twistd.out"
        with log.open("wb") as output:
            process = subprocess.Popen(
                [*command, f"--data={cluster.layout.root}"],
                env=program_environment(),
                stdout=output,
                stderr=subprocess.STDOUT,
            )
        self.addCleanup(process.kill)
        wait_until(lambda: cluster.document.agent.pid == process.pid, "not started", PATIENCE_S)
        self.assertEqual(cluster.penncloud("kv", "get", "row", "col").stdout, b"value")
        os.kill(process.pid, signal.SIGTERM)
        process.wait(PATIENCE_S)
        self.assertNotIn(b"Traceback", log.read_bytes())
