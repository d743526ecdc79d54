"""A cloud in PostgreSQL and S3 grows, is configured, and loses machines, with the usual commands."""

import json
import os
import re
import signal
from pathlib import Path

from penncloud.deploy.cloud_access import read_records_key
from penncloud.deploy.data_directory.configuration import current_value
from tests.disasters import disaster
from tests.packaging.releases import RELEASES
from tests.processes import postgres, s3_server
from tests.processes.machines import Load
from tests.processes.postgres_case import PostgresCase
from tests.services.backups.case import KEY
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

SECRET = "of the smart host"


def states(machine):
    return {one["name"]: one["state"] for one in machine.status["machines"]}


def secret_on(machine):
    return current_value(machine.layout, (), "smtp", "smart_host_password")


@second_tier
@disaster
class ReplacementTests(PostgresCase):
    def test_the_second_machine_replaces_the_first(self):
        bucket = s3_server.bucket_for(self, "machines")
        first = self.machines.up(*self.options, f"--set=store.blobs={bucket}")
        first.run("node", "password", stdin="for adding machines")
        admin = self.console(first)
        self.assertIn("is not the password for adding", self.invite_on_page(admin, "wrong"))
        token = re.search(r"pcjoin\w+", self.invite_on_page(admin, "for adding machines"))[0]
        second = self.machines.new()
        self.assertIn("survives the loss of any one", second.join(token, *second.options))
        load = Load(self, [first, second])

        second.run("settings", "--secret=smtp.smart_host_password", stdin=SECRET)
        self.assertEqual([secret_on(first), secret_on(second)], [SECRET] * 2)
        self.assertIn(b"smtp.smart_host_password", admin.get("/admin/settings"))
        self.assertEqual(self.sql(f"select 1 from cells where value like '%{SECRET}%'"), [])

        first.kill_all()
        self.assertTrue(self.sql("delete from cells where col = 'configuration' returning 1"))
        wait_until(lambda: states(second)["machine-1"] == "dead", "it looks alive", PATIENCE_S)
        self.assertIn("passwords of the database", second.run("node", "remove", "machine-1"))
        self.assertIn("machine-1 was removed", first.run("up", "--detach", expect=2))
        self.assertFalse(first.layout.authority.exists())
        load.goes_on()

        third = self.machines.join(second)
        self.assertEqual(secret_on(third), SECRET)
        third.run("ca", "rotate")
        stolen = ("node", "remove", "machine-1", "--stolen", f"--timeout={PATIENCE_S}")
        self.assertIn("smtp.smart_host_password", third.run(*stolen))
        old, new, copy = (read_records_key(each.layout.tls) for each in (first, second, third))
        self.assertNotEqual(new, old)
        self.assertEqual((copy, new.other), (new, None))
        self.assertIn("the password of PostgreSQL", second.run("doctor", expect=None))
        second.run("node", "leave", "--yes")
        self.assertEqual(states(third), {"machine-3": "live"})
        load.check(third)


@disaster
class ChangingCloudTests(PostgresCase):
    @second_tier
    def test_a_machine_that_was_removed_while_it_was_away_stops_its_servers(self):
        first = self.machines.up(*self.options)
        second = self.machines.join(first)
        os.kill(second.document.agent.pid, signal.SIGSTOP)
        wait_until(lambda: states(first)["machine-2"] == "dead", "it looks alive", PATIENCE_S)
        first.run("node", "remove", "machine-2")
        os.kill(second.document.agent.pid, signal.SIGCONT)
        wait_until(lambda: not second.is_listening("http-201"), "it still serves", PATIENCE_S)
        wait_until(lambda: list(states(first)) == ["machine-1"], "it is listed again", PATIENCE_S)
        self.assertIn("has left", second.run("node", "leave", "--yes"))

    @second_tier
    def test_a_machine_needs_the_same_database_and_keeps_its_token_until_then(self):
        server, _, name = self.url.rpartition("/")
        os.environ["PGDATABASE"] = name
        first, second = self.machines.new(), self.machines.new()
        options = ["--single", f"--set=store.url={server}/", *first.options]
        first.run("up", "--detach", f"--timeout={PATIENCE_S}", *options)
        token = first.run("node", "invite").split()[-1]
        other = postgres.shared_server().create_database().rpartition("/")[2]
        join = ["join", token, "--detach", *second.options]
        for database, text in (
            ("none", "cannot use"),
            (other, "another database"),
            (name, "has joined"),
        ):
            os.environ["PGDATABASE"] = database
            self.assertIn(text, second.run(*join, expect=None))

    @second_tier
    def test_a_new_directory_takes_the_database_over_also_without_tls(self):
        lost = self.machines.up(*self.options)
        lost.run("settings", "--secret=smtp.smart_host_password", stdin=SECRET)
        lost.destroy()
        new = self.machines.up(*self.options, "--tls=off")
        new.run("settings", "--set=smtp.hostname=mx.test")
        page = self.console(new).get("/admin/settings")
        self.assertEqual((b"mx.test" in page, b"(hidden)" in page), (True, False))

    @second_tier
    def test_a_restore_from_the_other_engine_brings_its_settings_and_keeps_the_records(self):
        source = self.machines.up("--single", "--set=coordinator.initial_tablets=2")
        source.run("settings", "--secret=smtp.smart_host_password", stdin=SECRET)
        backups = str(Path(self.mktemp()).absolute())
        Path(f"{backups}.key").write_text(KEY.text)
        source.run("backup", backups, f"--key-file={backups}.key")
        source.kill_all()
        first = self.machines.up(*self.options)
        token = first.invite()
        first.run("restore", backups, f"--key-file={backups}.key", "--replace", "--stop-frontends")
        second = self.machines.new()
        second.join(token)
        self.assertEqual(secret_on(second), SECRET)

    @second_tier
    def test_a_cloud_of_0_4_grows_and_keeps_its_confirmed_plan(self):
        key = Path(self.mktemp()).absolute()
        old = ["env", f"PYTHONPATH={RELEASES['0.4'].source()}"]
        first = self.machines.new()
        options = [*first.options, *self.options, "--set=smtp.hostname=mx.test"]
        first.run("up", "--detach", f"--timeout={PATIENCE_S}", *options, prefix=old)
        bucket = s3_server.bucket_for(self, "plans")
        first.run("backup-plan", "set", bucket, f"--key-file={key}", prefix=old)
        wait_until(
            lambda: json.loads(first.run("backup-plan", "show", "--json", prefix=old))["check"],
            "no backup is checked",
            PATIENCE_S,
        )
        first.stop()
        first.run("up", "--detach", f"--timeout={PATIENCE_S}")
        second = self.machines.join(first)
        self.assertIn("smtp.hostname = mx.test", second.run("settings"))
        first.run("node", "leave", "--yes")
        second.run("backup-plan", "run", "--now", "--check")
        self.assertEqual(len(json.loads(second.run("backup-plan", "show", "--json"))["backups"]), 2)
