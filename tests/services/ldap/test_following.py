import msgspec
from sansldap import LDAPResultCode as Code

from penncloud.services.cloud import Cloud
from penncloud.services.identity.accounts import ManagedByDirectory
from penncloud.services.identity.rows import USER_ROWS
from penncloud.services.ldap.feature import LdapFeature
from penncloud.services.ldap.following import FOLLOW_DIRECTORY, INTERVAL_S
from penncloud.services.ldap.rows import LDAP_ROW, LOGINS, PEOPLE, Consent
from penncloud.services.ldap.settings import LdapRefused
from penncloud.services.mail.addresses.aliases import Aliases
from tests.processes.ports import free_ports
from tests.services.ldap.server import PASSWORD, READER, Directory, DirectoryCase


class PeopleTests(DirectoryCase):
    async def steps(self):
        return [
            (x.action, x.name) for x in (await self.admin.preview(self.prepared(), Consent())).steps
        ]

    async def test_commands_do_not_warn_of_a_sign_up_that_the_frontends_have_closed(self):
        await self.sync()
        of_command = Cloud(self.cloud.table, self.cloud.environment, self.cloud.cluster)
        findings = await of_command.feature(LdapFeature).findings()
        self.assertEqual([each.level for each in findings], ["ok"])

    async def test_run_does_what_the_preview_shows(self):
        self.directory.group("Lab Staff", self.ada)
        self.directory.person("gone", nsAccountLock="TRUE")
        people = [("create", "ada"), ("create", "bob"), ("name", "ada")]
        groups = [("create-group", "lab-staff"), ("add-members", "lab-staff")]
        self.assertEqual(await self.steps(), people + groups)
        self.assertEqual(await self.enabled(), [])
        self.assertEqual(await self.feature.findings(), [])
        self.assertEqual(await self.sync(), {})
        self.assertEqual(await self.enabled(), ["ada", "bob"])
        self.assertEqual((await self.cloud.people.get("ada")).full_name, "Ada Lovelace")
        self.assertEqual(await self.steps(), [])

    async def test_names_that_are_invalid_here(self):
        for name in ("Kim Lee", "1234", "王", "root", "pc1$", "twin", "Twin", "*)(uid=*"):
            self.directory.person(name)
        self.assertIn("4 things", (await self.sync())["left-out"])
        self.assertEqual(await self.enabled(), ["ada", "bob", "kim-lee", "u1234", "uid"])
        await self.admin.link_user("admin", "wang", "王")
        for typed, name in (
            ("kim lee", "kim-lee"),
            ("王", "wang"),
            ("*)(uid=*", "uid"),
            ("lab\\ada", "ada"),
            ("a*", None),
        ):
            self.assertEqual(await self.log_in(typed), name)
        with self.assertRaisesRegex(LdapRefused, "no entry"):
            await self.admin.link_user("admin", "other", "r*")

    async def test_local_names_are_linked_only_with_consent(self):
        await self.accounts.create("ada", "her local password")
        await self.cloud.groups.create("board", members=["admin"])
        self.directory.person("admin")
        self.directory.group("board", self.bob)
        self.assertIn("2 things", (await self.sync())["left-out"])
        self.assertIsNone(await self.log_in("ada"))
        self.assertEqual(await self.cloud.groups.of("bob"), [])
        self.assertIn("administrator", (await self.sync(links_existing=True))["left-out"])
        self.assertEqual(await self.log_in("ada"), "ada")
        self.assertIsNone(await self.log_in("ada", "her local password"))
        self.assertEqual((await self.cloud.groups.get("board")).members, ("admin", "bob"))
        await self.accounts.create("kim", PASSWORD)
        self.directory.person("kim")
        await self.admin.run_now()
        self.assertEqual(await self.enabled(), ["ada", "bob"])

    async def test_administrator_of_the_directory_is_no_lasting_problem(self):
        self.directory.person("Admin")["password"] = "of the directory"
        self.assertEqual(await self.sync(), {})
        self.assertIsNone(await self.log_in("admin", "of the directory"))

    async def test_linking_names_local_accounts_that_are_disabled_only_there(self):
        for name in ("kim", "lee"):
            await self.accounts.create(name, PASSWORD)
            self.directory.person(name, nsAccountLock="TRUE")
        await self.accounts.set_enabled("lee", False)
        plan = await self.admin.preview(self.prepared(), Consent(links_existing=True))
        self.assertEqual([each.name for each in plan.problems], ["kim"])
        self.assertIn("stays enabled", plan.problems[0].text)

    async def test_addresses_still_follow_after_linking_to_a_new_entry(self):
        self.ada["mail"] = ["chair@lab.test", "office@lab.test"]
        await self.sync()
        self.directory.remove(self.ada)
        again = self.directory.person("ada", mail="office@lab.test")
        await self.sync()
        await self.admin.link_user("admin", "ada", "ada")
        await self.sync()
        aliases = Aliases(self.cloud.table)
        self.assertEqual([str(each) for each in await aliases.all()], ["office@lab.test"])
        self.assertEqual(await self.log_in("office"), "ada")
        del again["mail"]
        await self.sync()
        self.assertEqual(await aliases.all(), [])

    async def test_address_that_the_account_already_had_ends_with_that_in_the_directory(self):
        self.ada["mail"] = "chair@lab.test"
        await self.sync()
        await self.admin.disconnect("admin")
        await self.admin.run_now()
        await self.sync(links_existing=True)
        self.assertEqual(await self.steps(), [])
        del self.ada["mail"]
        await self.sync()
        self.assertEqual(await Aliases(self.cloud.table).all(), [])

    async def test_renamed_person_keeps_the_account_from_a_namesake(self):
        await self.sync()
        self.ada |= {"uid": "aking", "cn": "Ada King"}
        self.directory.person("ada")["password"] = "of the namesake"
        self.assertIn("another entry", (await self.sync(links_existing=True))["left-out"])
        self.assertEqual((await self.cloud.people.get("ada")).full_name, "Ada King")
        self.assertEqual([await self.log_in("aking"), await self.log_in("ada")], ["ada", "ada"])
        await self.admin.link_user("admin", "ada2", "ada")
        self.assertIsNone(await self.log_in("ada", "of the namesake"))
        self.assertEqual(await self.log_in("ada2", "of the namesake"), "ada2")
        self.assertEqual(await self.sync(), {})

    async def test_disabling_there_ends_access_until_it_is_undone(self):
        await self.sync()
        browser = await self.browser("ada")
        self.ada["shadowExpire"] = "1"
        self.assertIsNone(await self.log_in("ada"))
        self.directory.remove(self.bob)
        await self.sync()
        self.assertEqual(await self.enabled(), [])
        self.assertEqual((await browser.get("/account")).status, 303)
        with self.assertRaises(ManagedByDirectory):
            await self.accounts.set_enabled("ada", True)
        del self.ada["shadowExpire"]
        await self.sync()
        self.assertEqual(await self.enabled(), ["ada"])

    async def test_somebody_who_is_disabled_here_stays_so(self):
        await self.sync()
        for name, expiry in (("ada", "1"), ("bob", "-1")):
            await self.accounts.set_enabled(name, False)
            self.ada["shadowExpire"] = self.bob["shadowExpire"] = expiry
            await self.sync()
        self.assertEqual(await self.enabled(), [])

    async def test_account_that_0_6_has_rewritten_stays_linked(self):
        await self.sync()
        account = await self.accounts.get("ada")
        known = {"password": account.password_hash, "created": account.created}
        await USER_ROWS.open(self.cloud.table, "ada").mutate(
            [msgspec.convert(known, type(account)).put]
        )
        self.assertEqual(await self.log_in("ada"), "ada")
        self.assertFalse(await self.accounts.passwords.verify(account.password_hash, PASSWORD))

    async def test_addresses(self):
        aliases = Aliases(self.cloud.table)
        await aliases.put("office", ["admin"])
        others = ["office", "bob", "postmaster", "*", "bob+x"]
        self.ada["mail"] = [f"{x}@lab.test" for x in ("ada", "Chair", *others)] + ["a@else.test"]
        self.assertIn("5 things", (await self.sync())["left-out"])
        expected = {"office": ("admin",), "chair@lab.test": ("ada",)}
        self.assertEqual({str(x): x.targets for x in await aliases.all()}, expected)
        self.ada["mail"], self.bob["proxyAddresses"] = [], "SMTP:chair@lab.test"
        self.assertEqual(await self.sync(), {})
        expected["chair@lab.test"] = ("bob",)
        self.assertEqual({str(x): x.targets for x in await aliases.all()}, expected)

    async def test_disconnecting_leaves_local_accounts(self):
        await self.sync()
        with self.assertRaises(LdapRefused):
            await self.admin.disconnect("ada")
        await self.admin.disconnect("admin")
        await self.admin.run_now()
        self.assertIsNone(await self.log_in("ada"))
        await self.accounts.set_password("ada", PASSWORD)
        self.assertEqual(await self.log_in("ada"), "ada")
        self.assertFalse(await LDAP_ROW.open(self.cloud.table).has_any())

    async def test_deletion_forgets_the_person(self):
        await self.sync()
        self.assertEqual([each.path async for each in self.feature.export("ada")], ["link.json"])
        await self.feature.delete("ada")
        row = LDAP_ROW.open(self.cloud.table)
        self.assertEqual([each.name for each in await row.values(PEOPLE)], ["bob"])
        self.assertIsNone(await row.get(LOGINS["ada"]))


class GroupTests(DirectoryCase):
    async def test_pages_ranges_and_nesting(self):
        inner = self.directory.group("inner", *map(self.directory.person, "cdefghi"))
        outer = self.directory.group("outer", self.ada, inner)
        inner["member"].append(outer["dn"].upper())
        await self.sync(self.prepared(group_filter="(cn=outer)"))
        self.assertEqual(await self.members(), {"outer": "ada c d e f g h i"})

    async def test_only_the_chosen_groups_and_their_subgroups_are_read(self):
        self.directory.size_limit = 3
        for number in range(4):
            self.directory.group(f"unrelated{number}", self.ada)
        deepest = self.directory.group("deepest", self.bob)
        self.directory.group("lab", self.ada, self.directory.group("inner", deepest))
        self.directory.group("inner", self.directory.person("kim"))
        self.assertEqual(await self.sync(self.prepared(group_filter="(cn=lab)")), {})
        self.assertEqual(await self.members(), {"lab": "ada bob"})

    async def test_groups_can_have_their_own_base(self):
        kim = self.directory.person("kim", base="ou=people,dc=lab")
        self.directory.group("lab", kim, self.ada, base="ou=groups,dc=lab")
        self.directory.group("other", kim, base="ou=people,dc=lab")
        await self.sync(self.prepared(base_dn="ou=people,dc=lab", group_base_dn="ou=groups,dc=lab"))
        self.assertEqual(await self.members(), {"lab": "kim"})

    async def test_groups_of_unix(self):
        self.ada["gidNumber"], self.bob["gidNumber"] = "100", "101"
        self.directory.group("users", gidNumber="100", memberUid="bob")
        self.directory.group("bob", gidNumber="101")
        self.assertEqual(await self.sync(), {})
        self.assertEqual(await self.members(), {"users": "ada bob"})

    async def test_renamed_and_replaced_groups(self):
        first, second = (self.directory.group(x, self.ada) for x in ("first", "second"))
        await self.sync()
        first |= {"cn": "Renamed", "member": [self.bob["dn"]]}
        self.directory.remove(second)
        self.directory.group("second", self.bob)
        self.assertIn("another entry", (await self.sync())["left-out"])
        self.assertEqual(await self.members(), {"first": "bob", "second": ""})
        self.assertEqual((await self.cloud.groups.get("first")).description, "Renamed")
        await self.admin.link_group("admin", "second", "second")
        self.assertEqual(await self.sync(), {})
        self.assertEqual(await self.members(), {"first": "bob", "second": "bob"})

    async def test_deleted_person_leaves(self):
        self.directory.group("staff", self.ada, self.bob)
        await self.sync()
        self.directory.remove(self.bob)
        await self.sync()
        self.assertEqual(await self.members(), {"staff": "ada"})

    async def test_answer_without_groups_needs_consent(self):
        group = self.directory.group("staff", self.ada)
        await self.sync()
        self.directory.remove(group)
        self.assertIn("losses", await self.sync())
        self.assertEqual(await self.members(), {"staff": "ada"})
        await self.sync(accepts_losses=True)
        self.assertEqual(await self.members(), {"staff": ""})


class FailureTests(DirectoryCase):
    async def check_harmless(self, text):
        self.assertIn(text, (await self.sync(accepts_losses=True))["unavailable"])
        self.assertEqual(await self.enabled(), ["ada", "bob"])
        job = await self.cloud.jobs.find(FOLLOW_DIRECTORY, "")
        self.assertLessEqual(job.again, self.clock.seconds() + INTERVAL_S)

    async def test_bad_answers_disable_nobody(self):
        await self.sync()
        self.directory.remove(self.bob)
        for code, text in (
            (Code.SIZE_LIMIT_EXCEEDED, "limits"),
            (Code.REFERRAL, "base"),
            (Code(118), "unknown"),
        ):
            self.directory.search_code = code
            await self.check_harmless(text)
        self.directory.search_code = Code.SUCCESS
        del self.ada["entryUUID"]
        await self.check_harmless("lasting id")
        self.directory.remove(self.ada)
        await self.check_harmless("nobody")
        for text, fault in {
            "has ended": lambda transport: transport.loseConnection(),
            "not valid LDAP": lambda transport: transport.write(b"\x04\x01a"),
            "is not responding": lambda _: self.clock.advance(5),
        }.items():
            self.directory.instead = fault
            await self.check_harmless(text)

    async def test_loss_of_most_people_needs_consent(self):
        crowd = list(map(self.directory.person, "cdefgh"))
        self.directory.group("staff", *crowd)
        await self.sync()
        self.directory.remove(*crowd)
        self.bob["nsAccountLock"] = "true"
        self.assertIn("6 people", (await self.sync())["losses"])
        self.assertEqual(await self.enabled(), ["ada", *"cdefgh"])
        self.assertEqual(await self.cloud.groups.of("c"), ["staff"])
        await self.sync(accepts_losses=True)
        self.assertEqual(await self.enabled(), ["ada"])

    async def test_no_password_is_sent_without_verified_encryption(self):
        earlier = self.prepared()
        self.directory.certify(self.mktemp())
        self.assertIn("known authority", (await self.sync(earlier))["unavailable"])
        self.directory.certify(self.mktemp(), "other.test")
        self.assertIn("this name", (await self.sync())["unavailable"])
        self.directory.tls = None
        self.assertIn("no encryption", (await self.sync())["unavailable"])
        self.assertEqual(self.directory.binds, [])

    async def test_replica_is_used_and_a_referral_is_reported(self):
        closed = f"ldaps://127.0.0.1:{free_ports(1)}"
        self.directory.referrals = [closed]
        findings = await self.sync(self.prepared(servers=f"{closed} {self.url}"))
        self.assertIn("another server", findings["left-out"])
        self.assertEqual(await self.enabled(), ["ada", "bob"])

    async def test_empty_replica_is_skipped(self):
        empty = Directory()
        empty.tls = self.directory.tls
        empty.entries[READER] |= {"objectClass": "person", "uid": "cloud", "entryUUID": "x"}
        findings = await self.sync(self.prepared(servers=f"{self.listen(empty)} {self.url}"))
        self.assertIn("nobody", findings["replica"])
        self.assertEqual(await self.enabled(), ["ada", "bob"])
        self.assertEqual(await self.log_in("ada"), "ada")

    async def test_findings_about_a_late_run_and_administrators(self):
        await self.sync()
        await self.accounts.set_administrator("ada", True)
        await self.accounts.set_enabled("admin", False)
        self.clock.advance(3600)
        self.assertEqual(
            [each.key for each in await self.feature.findings()], ["late", "administrator"]
        )
