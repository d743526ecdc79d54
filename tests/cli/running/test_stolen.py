"""`penncloud node remove MACHINE --stolen`, and what `doctor` says afterwards."""

import contextlib
import io
import json
import re
import sys
from itertools import count
from pathlib import Path

from pyotp import TOTP

from penncloud.cli.running import _stolen
from penncloud.deploy.data_directory import cloud_configuration
from penncloud.deploy.dns.state import Connection, DnsState, update_state
from penncloud.platform.config import Cluster
from penncloud.platform.dns.lookups import DnsClient
from penncloud.platform.errors import ConfigurationError, PennCloudError
from penncloud.services.applications.feature import ApplicationsFeature
from penncloud.services.backups.plan.plan import Plan
from penncloud.services.backups.plan.state import PLAN, StoredPlan
from penncloud.services.base.restoration import BACKUPS_ROW, RESTORED
from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.secrets import Secret, StoredSecret
from penncloud.services.calendars.feature import CalendarsFeature
from penncloud.services.cluster.dns_report import Provider
from penncloud.services.formats.addresses import parse_address
from penncloud.services.health.thefts import FOLLOW_THEFTS, Thefts
from penncloud.services.ldap.feature import LdapFeature
from penncloud.services.ldap.rows import LDAP_ROW, SETUP
from penncloud.services.ldap.settings import Settings
from penncloud.services.push.feature import PushFeature
from penncloud.services.push.protocol import Keys, Subscription, new_signing_key, public_key
from penncloud.store.client.directory import NodeInfo
from penncloud.store.coordinator import invitations
from penncloud.store.lsm.store import VALUES
from penncloud.store.table import Unavailable
from tests.cli.running.stolen_case import StolenCase
from tests.harness.guests import add_guest, record_notices
from tests.long import IS_LONG
from tests.services.dns_zone import Zone

PASSWORDS = {"passwords", "admin-passwords"}
OFFERED = {"authenticators", "app-passwords", "password-links", "invitations", "push"}
OFFERED |= {"file-links", "calendar-links"}


class Terminal(io.StringIO):
    def isatty(self):
        return True


class GuestTests(StolenCase):
    def test_mailed_links_end_with_the_sessions_that_a_thief_can_have_from_them(self):
        guests, sent = self.cloud.guests, record_notices(self, self.cloud)
        names = [self.now(add_guest(self.cloud, f"{x}@outside.example")) for x in "ab"]
        for name in names:
            self.now(guests.tell(SYSTEM, name, "Plan", "/"))
        used, unused = (re.search("code=([^&]+)", text)[1] for _, _, text in sent)
        session = self.now(guests.log_in(names[0], used))
        self.assertTrue(self.now(guests.has_code(names[1], unused)))
        self.stolen()
        self.assertFalse(self.now(guests.has_code(names[1], unused)))
        self.assertFalse(self.now(self.cloud.sessions.exists(session)))
        self.assertEqual(self.listed(), PASSWORDS)


class OtherProgramsTests(StolenCase):
    def test_applications_keep_their_secrets_and_lose_the_key(self):
        words = ("app", "add", "Wiki", "--redirect-uri=https://wiki.test/", "--group=", "--json")
        added = json.loads(self.penncloud(*words))
        provider = self.cloud.feature(ApplicationsFeature)
        forged = self.now(provider.keys.sign({"sub": "a"}))
        self.assertTrue(self.now(provider.keys.read_id_token(forged)))
        self.stolen()
        self.assertIsNone(self.now(provider.keys.read_id_token(forged)))
        credentials = added["client_id"], added["client_secret"]
        self.assertTrue(self.now(provider.clients.authenticate(*credentials)))
        self.assertEqual(self.listed(), PASSWORDS)

    def test_password_of_the_directory_is_listed_until_it_is_another(self):
        def enter(account, password):
            admin, row = self.cloud.feature(LdapFeature).admin, LDAP_ROW.open(self.cloud.table)
            settings = Settings("ldaps://dc.test", account)
            self.now(row.update(SETUP, lambda old: admin.prepare(settings, password, old)))
            self.now(Thefts(self.cloud).check())

        enter("cloud@lab.test", "stolen")
        self.assertIn("ldap set --new-password", self.stolen())
        enter("cn=cloud,dc=lab", "stolen")
        self.assertIn("ldap-password", self.listed())
        enter("cn=cloud,dc=lab", "another")
        self.assertNotIn("ldap-password", self.listed())


class UsersTests(StolenCase):
    def setUp(self):
        super().setUp()
        self.now(self.fill())

    async def fill(self):
        cloud, factors = self.cloud, self.cloud.authenticator.two_factor
        self.note = await self.world.upload("other", "note.txt", b"a note")
        await cloud.files.shares("other").create_link(self.note)
        await cloud.feature(CalendarsFeature).sharing.set_link(
            await cloud.calendars.open("other"), "read"
        )
        secret = factors.new_app_secret()
        await factors.set_up_app(
            "other", secret, TOTP(secret).at(int(cloud.environment.now())), SYSTEM
        )
        await cloud.authenticator.app_passwords.create("other", "Phone", requester=SYSTEM)
        await cloud.accounts.create_reset_token("other", SYSTEM)
        await cloud.invitations.create("admin")
        account, push = await cloud.accounts.get("other"), cloud.feature(PushFeature)
        self.phone, self.desktop = [await cloud.sessions.start(account) for _ in range(2)]
        keys = Keys(public_key(new_signing_key()), "A" * 22)
        await push.sender.public_key()
        await push.devices.add(self.phone, Subscription("https://push.example/1", keys))

    def links(self):
        return [each.id for each in self.now(self.cloud.link_admin.following("", 10))]

    def test_a_script_disturbs_nobody_unless_it_asks_for_that(self):
        self.assertIn("machine-2 --stolen --replace file-links", self.stolen())
        self.assertEqual((self.code, self.doctor()), (0, OFFERED | PASSWORDS))
        self.stolen("--replace=push, invitations")
        self.assertEqual(OFFERED - self.listed(), {"push", "invitations"})
        self.assertEqual(
            [x.id for x in self.now(self.cloud.sessions.all("other"))], [self.desktop.id]
        )

    def test_stolen_secrets_end_and_later_ones_stay(self):
        self.stolen()
        later = self.now(self.cloud.files.shares("other").create_link(self.note))
        self.stolen("--replace=all")
        self.assertEqual((self.listed(), self.links()), (PASSWORDS, [later.token]))
        self.assertFalse(self.now(self.cloud.accounts.get("other")).two_factor)
        for title in ("link deleted: /note.txt", "deleted: Phone", "app again", "your password"):
            self.assertIn("notifications/other", dict(self.world.mentions(title)))

    def test_a_terminal_is_asked_about_each_kind(self):
        self.patch(sys, "stdin", Terminal("\nYes\n"))
        self.assertNotIn("[y/N]", self.stolen("--replace=none"))
        self.assertEqual(self.stolen().count("[y/N]"), len(OFFERED) + 1)
        self.assertEqual(OFFERED - self.listed(), {"authenticators"})

    def test_it_can_be_killed_after_any_write(self):
        old, start = self.signature(), self.world
        for writes in count(1, 1 if IS_LONG else 5):
            self.use(start.restarted())
            self.world.table.writes_left = writes
            with contextlib.suppress(Unavailable):
                self.stolen("--replace=all")
            if self.world.table.writes_left:
                break
            self.use(self.world.restarted())
            self.stolen("--replace=all")
            self.assertEqual((self.listed(), self.links()), (PASSWORDS, []))
            self.assertNotEqual(self.signature(), old)


class CloudTests(StolenCase):
    def test_running_servers_stop_using_the_stolen_keys(self):
        returns, push = self.cloud.mail.addresses.return_addresses, self.cloud.feature(PushFeature)
        address = self.now(returns.issue(parse_address("ann@example.org"), []))
        signature, key = self.signature(), self.now(push.sender.public_key())
        self.stolen()
        self.assertNotEqual(self.signature(), signature)
        self.assertIsNone(self.now(returns.original(address.local)))
        self.assertNotEqual(self.now(push.sender.public_key()), key)

    def test_servers_keep_a_key_while_the_store_fails(self):
        signature = self.signature()
        self.world.table.unavailable = True
        self.assertEqual(self.signature(), signature)

    def test_only_a_further_theft_or_again_replaces_a_successor(self):
        seen = [self.signature()]
        for machine, *options in (["2"], ["2"], ["2", "--again"], ["3"]):
            self.stolen(*options, machine=f"machine-{machine}")
            seen.append(self.signature())
        self.assertEqual(list(map(seen.index, seen)), [0, 1, 1, 3, 4])

    def test_a_job_notices_what_users_have_replaced(self):
        self.stolen()
        self.now(self.cloud.accounts.set_password("admin", "a new long password"))
        self.world.serve(FOLLOW_THEFTS.delay_s + 60)
        self.assertEqual(self.listed(), {"passwords"})

    def test_an_accepted_warning_returns_only_with_a_further_theft(self):
        self.stolen()
        self.penncloud("doctor", "--accept=secrets")
        self.assertIn("No secret of machine-2 remains", self.stolen())
        self.stolen(machine="machine-3")
        self.assertEqual(self.doctor(), PASSWORDS)

    def test_keys_of_providers_are_listed_until_the_cloud_has_others(self):
        def configure(secret):
            values = {"smtp.smart_host_password": secret}
            self.record(cloud_configuration.RECORD, cloud_configuration.CloudConfiguration(values))
            state = DnsState(Connection(Provider("hetzner", secret)))
            self.now(update_state(self.directory, lambda _: state))
            plan = StoredPlan(Plan(target="s3://backups/a"), secret.encode(), (secret[:3], ""))
            self.now(BACKUPS_ROW.open(self.cloud.table).put(PLAN, plan))

        configure("the old secret")
        self.assertNotIn("the old secret", self.stolen())
        kinds = {"settings", "dns-key", "recovery-key", "backup-access"}
        self.now(Thefts(self.cloud).check())
        self.assertEqual(self.listed(), PASSWORDS | kinds)
        configure("a newer secret")
        self.assertEqual([self.doctor(), self.listed()], [PASSWORDS] * 2)

    def test_a_dkim_key_is_listed_until_dns_has_only_its_successor(self):
        self.connector.cluster = Cluster(machine="machine-1", domain="example.org")
        keys = self.cloud.mail.dkim_keys(DnsClient(Zone({})), "example.org")
        (old,) = self.now(keys.all())
        self.assertIn(old.dns_name, self.stolen())
        (new,) = self.now(keys.all())
        self.assertNotEqual(new.dns_record, old.dns_record)
        for text, is_listed in ((old.dns_record, True), ("TIMEOUT", True), ("v=DKIM1; p=", False)):
            records = {new.dns_name: [{"TXT": new.dns_record}], old.dns_name: [{"TXT": text}]}
            self.connector.zone = Zone(records)
            self.assertEqual(old.dns_name in self.stolen(), is_listed)

    def test_nothing_is_replaced_until_all_machines_have_a_new_authority(self):
        roots, failures = ["0"], [Unavailable("a machine has not confirmed the last step")]

        async def find():
            yield StoredSecret(roots[-1])

        async def rotate(_):
            roots.append(str(len(roots)))
            if failures:
                raise failures.pop()

        thefts = Thefts(self.cloud, [Secret("authority", "it", find, rotate, guards_others=True)])
        self.assertRaises(Unavailable, self.now, thefts.shut_out("root", "machine-2", str))
        self.now(thefts.check())
        self.assertEqual(
            [x.key for x in self.now(thefts.findings()) if x.level == "bad"], ["authority"]
        )
        self.signature()  # The thief can still read this new key.
        self.now(thefts.shut_out("root", "machine-2", str))
        self.assertEqual((len(roots), self.listed()), (3, {*PASSWORDS, "signing-key"}))

    def test_a_restored_cloud_takes_the_name_of_its_former_machine(self):
        self.assertRaises(PennCloudError, self.stolen, machine="machine-1")
        for time in ("1", "2"):
            old = self.signature()
            self.now(BACKUPS_ROW.open(self.cloud.table).put(RESTORED, time))
            self.assertIn("Nothing is removed", self.stolen(machine="machine-1"))
            self.assertNotEqual(self.signature(), old)

    def test_a_restored_cluster_does_not_take_a_mistyped_name(self):
        self.now(BACKUPS_ROW.open(self.cloud.table).put(RESTORED, "1"))
        self.directory.set(
            *(
                NodeInfo("agent", f"agent-{x}", "10.0.0.3", x, 1, "live", machine=f"machine-{x}")
                for x in (1, 3)
            )
        )
        with self.assertRaisesRegex(PennCloudError, "no other machine"):
            self.stolen(machine="machine-33")

    def test_the_consequences_are_printed_before_the_removal(self):
        self.directory.set(
            NodeInfo("smtp", "smtp-1", "10.0.0.1", 1, 1, "live", machine="machine-1"),
            NodeInfo("smtp", "smtp-2", "10.0.0.2", 1, 1, "dead", machine="machine-2"),
        )

        async def refuse(*_, **__):
            raise Unavailable("no quorum")

        self.patch(_stolen, "remove_machine", refuse)
        with contextlib.redirect_stderr(io.StringIO()) as errors:
            self.assertRaises(Unavailable, self.stolen)
        self.assertIn("machine-2 can never rejoin", errors.getvalue())

    def test_two_stolen_machines_need_one_replacement(self):
        async def find():
            yield StoredSecret("root")

        blocked = Thefts(self.cloud, [Secret("authority", "it", find, guards_others=True)])
        self.assertRaises(PennCloudError, self.now, blocked.shut_out("root", "machine-2", str))
        self.stolen(machine="machine-3")
        new = self.signature()
        self.stolen(machine="machine-2")
        self.assertEqual(self.signature(), new)

    def test_mistakes_change_nothing(self):
        self.directory.set(
            NodeInfo("agent", "agent-301", "10.0.0.3", 1, 1, "live", machine="machine-3")
        )
        for words in (
            "machine-2 --stolen --replace=link",
            "machine-2 --replace=all",
            "machine-2 --stolen --coordinators=127.0.0.1:1",
            "storage-2 --stolen",
        ):
            self.assertRaises(ConfigurationError, self.penncloud, "node", "remove", *words.split())
        for machine in ("machine-3", "machine-9"):
            self.assertRaises(PennCloudError, self.stolen, machine=machine)
        barred = self.now(invitations.read_invitations(self.directory)).barred
        self.assertEqual((barred, self.listed()), ([], set()))

    def test_doctor_names_the_section_of_the_manual_for_each_finding(self):
        findings = json.loads(self.penncloud("doctor", "--json", "--data=."))["findings"]
        self.assertEqual([x["id"] for x in findings if not x["help"].startswith("/help/")], [])
        self.assertRegex(self.penncloud("doctor"), r"see \S+/running/backup(\.md)?#turn-on")

    def test_doctor_says_that_a_second_disk_is_not_mounted_and_links_to_the_remedies(self):
        data = Path(self.mktemp()).resolve()
        link = data / "storage-1" / VALUES
        link.parent.mkdir(parents=True)
        contents = data / "disk" / "penncloud-storage-1-0123456789abcdef"
        link.symlink_to(contents / VALUES)
        findings = json.loads(self.penncloud("doctor", "--json", f"--data={data}"))["findings"]
        [found] = [each for each in findings if each["subject"] == str(contents)]
        self.assertEqual(found["help"], "/help/running/disks#the-disk-is-missing")
        self.assertIn("not mounted", found["text"])

    def test_doctor_tells_of_encryption_without_a_warning(self):
        findings = json.loads(self.penncloud("doctor", "--json", "--data=."))["findings"]
        self.assertEqual([x["level"] for x in findings if x["subject"] == "encryption"], ["ok"])
