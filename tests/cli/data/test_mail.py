from __future__ import annotations

import contextlib
import getpass
import io
import json

from twisted.internet.defer import Deferred
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli.data import mail
from penncloud.platform.errors import ConfigurationError
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.mail.queue.items import Item
from tests.harness.memory_connector import MemoryConnector
from tests.services.dns_zone import Zone
from tests.services.mail.world import MailWorld


class QueueTests(SynchronousTestCase):
    """Commands for queued messages, with one message for a.org and one for b.org."""

    def setUp(self) -> None:
        self.world = MailWorld()
        sending = self.world.outbox.send("t", self.world.submission("x@a.org", "y@b.org"))
        self.successResultOf(Deferred.fromCoroutine(sending))
        self.first, self.second = (item.id for item in self.items())
        self.connector = MemoryConnector(self.world.cloud)

    def items(self) -> list[Item]:
        reading = Deferred.fromCoroutine(mail.queued(self.world.queue))
        items: list[Item] = self.successResultOf(reading)
        return items

    def mail(self, *arguments: str) -> tuple[int, list[str]]:
        """Return the exit code and the printed lines."""
        with contextlib.redirect_stdout(io.StringIO()) as output:
            code: int = self.connector.call("mail", *arguments)
        return code, output.getvalue().splitlines()

    def test_dns_as_json(self) -> None:
        zone = Zone({"x.org": [{"MX": (10, "mail.x.org")}, {"TXT": "v=spf1 -all"}]})
        self.connector.zone = zone
        code, lines = self.mail(
            "dns", "--json", "--domain=x.org", "--hostname=mail.x.org", "--coordinators=a:1"
        )
        document = json.loads("\n".join(lines))
        self.assertEqual((code, list(document)), (1, ["records", "advice"]))
        mx = {"type": "MX", "name": "x.org", "value": "10 mail.x.org.", "status": "ok", "found": ""}
        self.assertEqual(document["records"][0], mx)
        statuses = {each["name"]: each["status"] for each in document["records"]}
        self.assertEqual(statuses["_dmarc.x.org"], "missing")

    def test_names_for_mail_programs_do_not_change_the_exit_code(self):
        zone = Zone({"x.org": [{"A": "192.0.2.1"}], "autodiscover.x.org": [{"A": "192.0.2.2"}]})
        self.connector.zone = zone
        command = ("dns", "--domain=x.org", "--coordinators=a:1")
        records = json.loads("".join(self.mail(*command, "--json")[1]))["records"]
        self.assertEqual(
            [(x["name"], x["value"], x["status"]) for x in records if x.get("optional")],
            [
                ("autoconfig.x.org", "x.org.", "missing"),
                ("autodiscover.x.org", "x.org.", "wrong"),
                (
                    "_smtp._tls.x.org",
                    '"v=TLSRPTv1; rua=mailto:postmaster+cloud-reports@x.org"',
                    "missing",
                ),
            ],
        )
        for each in records[:-3]:
            value = each["value"].replace('" "', "").strip('".')
            if each["type"] in ("MX", "SRV"):
                value = (*map(int, value.split()[:-1]), "x.org")
            zone.records.setdefault(each["name"], []).append((each["type"], value))
        code, lines = self.mail(*command)
        self.assertEqual(code, 0, lines)
        self.assertIn(
            "These records are optional: autoconfig.x.org, autodiscover.x.org, _smtp._tls.x.org",
            lines,
        )

    def test_hold_and_release(self) -> None:
        self.assertEqual(self.mail("hold", self.first), (0, ["1 message on hold"]))
        _, lines = self.mail("queue")
        self.assertEqual(["on hold" in line for line in lines[1:]], [True, False])
        self.assertEqual(self.mail("retry", "--all"), (0, ["1 message due now"]))
        self.assertEqual(self.mail("release", "--all"), (0, ["1 message released"]))
        self.mail("hold", self.second)
        self.assertEqual(self.mail("release", self.second), (0, ["1 message released"]))
        self.assertEqual(self.mail("retry", self.second), (0, ["1 message due now"]))
        self.assertEqual([item.is_held for item in self.items()], [False, False])

    def test_delete(self) -> None:
        """The senders are notified, unless the option says otherwise."""
        self.assertEqual(self.mail("delete", self.first), (0, ["1 message deleted"]))
        with self.assertRaisesRegex(ConfigurationError, "(?s)alice@penncloud to y@b.org.*--yes"):
            self.mail("delete", "--all")
        deleted = self.mail("delete", "--all", "--no-notice", "--yes")
        self.assertEqual(deleted, (0, ["1 message deleted"]))
        self.assertEqual(
            [(item.is_deleted, item.user) for item in self.items()], [(True, "alice"), (True, "")]
        )

    def test_audit_log(self) -> None:
        self.mail("hold", self.first)
        log = AuditLog(self.world.table, self.world.environment)
        [entry] = self.successResultOf(Deferred.fromCoroutine(log.page())).entries
        self.assertEqual(entry.actor, f"{getpass.getuser()} (command line)")
        self.assertEqual(
            (entry.action, entry.target, entry.outcome),
            ("hold queued mail", "alice@penncloud to x@a.org", "done"),
        )

    def test_problems(self) -> None:
        """The exit code is 1 if one of the messages cannot be changed. The others are changed."""
        code, lines = self.mail("hold", "unknown", self.first)
        self.assertEqual(code, 1)
        self.assertEqual(lines, ["unknown: the message is not in the queue", "1 message on hold"])

    def test_view(self) -> None:
        self.assertEqual(self.mail("view", "bob"), (0, ["conversations"]))
        self.mail("view", "bob", "--no-conversations")
        self.assertEqual(self.mail("view", "bob"), (0, ["messages"]))

    def test_reindex(self) -> None:
        sending = self.world.outbox.send("u", self.world.submission("bob@penncloud"))
        self.successResultOf(Deferred.fromCoroutine(sending))
        self.assertEqual(self.mail("reindex", "bob"), (0, ["1 message indexed"]))
