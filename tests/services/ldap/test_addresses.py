"""Who gets an address of the directory, in mail delivery and in the claims for applications."""

from penncloud.services.applications.access import find_standing
from penncloud.services.applications.claims import claims_of
from penncloud.services.applications.clients import Clients
from penncloud.services.applications.rows import Client
from penncloud.services.applications.settings import ClientSettings
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.addresses.aliases import Aliases
from penncloud.services.mail.feature import MailFeature
from tests.services.ldap.server import DirectoryCase

CHAIR = "chair@lab.test"
OLD = Client("a" * 24, "hash", ClientSettings("Old"))
NEW = Client("b" * 24, "hash", ClientSettings("New", uses_directory_address=True))


class AddressTests(DirectoryCase):
    async def recipients(self, address):
        found = await self.cloud.feature(MailFeature).addresses.find_users(parse_address(address))
        return " ".join(each.user for each in found)

    async def claims(self, name, *keys, client=NEW):
        standing = await find_standing(self.cloud, name)
        claims = await claims_of(self.cloud, client, standing, ["profile", "email"])
        return tuple(claims[each] for each in keys or ("email", "email_verified"))

    async def test_new_account_is_not_named_after_the_address_of_somebody_else(self):
        self.directory.person("alex")
        self.directory.person("ajones", mail="Alex@lab.test")
        self.directory.person("kim", mail="k.lee@lab.test")
        self.directory.person("kpark", mail=["kpark@lab.test", "kim@lab.test"])
        self.assertIn("named alex2", (await self.sync())["left-out"])
        self.assertEqual(await self.recipients("alex@lab.test"), "ajones")
        self.assertEqual(await self.recipients("kim@lab.test"), "kpark")
        self.assertEqual([await self.log_in("alex"), await self.log_in("kim")], ["alex2", "k.lee"])
        self.assertEqual(await self.claims("ajones"), ("alex@lab.test", True))
        self.assertEqual(await self.claims("alex2"), ("alex2@lab.test", True))
        self.assertEqual(await self.sync(), {})

    async def test_address_of_an_existing_account_is_reported_and_verified_for_nobody(self):
        await self.sync()
        self.bob["mail"] = "ada@lab.test"
        self.assertIn("bob: mail to ada@lab.test goes to", (await self.sync())["left-out"])
        self.assertEqual(await self.claims("ada"), ("ada@lab.test", False))
        self.assertEqual(await self.claims("bob"), ("bob@lab.test", True))
        self.ada["mail"] = "ada@lab.test"
        await self.sync()
        self.assertEqual(await self.claims("ada"), ("ada@lab.test", True))

    async def test_claims_come_from_the_directory(self):
        self.ada |= {
            "cn": "Lovelace, Ada",
            "givenName": "Ada",
            "sn": "Lovelace",
            "mail": "a@uni.test",
        }
        self.bob["proxyAddresses"] = ["smtp:a@lab.test", "SMTP:Chair@lab.test"]
        await self.sync()
        claims = await self.claims("ada", "given_name", "family_name", "email")
        self.assertEqual(claims, ("Ada", "Lovelace", "a@uni.test"))
        self.assertEqual(await self.claims("bob"), (CHAIR, True))
        await Aliases(self.cloud.table).put(CHAIR, ["ada"])
        self.assertEqual(await self.claims("bob"), ("bob@lab.test", True))
        self.assertIsNone(await self.feature.person("admin"))

    async def test_address_that_two_entries_list_is_not_guessed_and_not_taken_away(self):
        for address in (CHAIR, "chair@uni.test"):
            self.ada["mail"] = self.bob["mail"] = address
            self.assertIn("also listed for bob", (await self.sync())["left-out"])
            self.assertEqual(await self.aliases(), {})
            self.assertEqual(await self.claims("ada"), ("ada@lab.test", True))
            self.ada["mail"] = []
            await self.sync()
            self.ada["mail"] = address
            self.assertIn("ada: the address", (await self.sync())["left-out"])
            self.assertEqual(await self.claims("ada"), ("ada@lab.test", True))
            self.assertEqual(await self.claims("bob"), (address, True))

    async def test_new_name_of_a_renamed_user_is_that_users_address(self):
        await self.sync()
        await self.cloud.renaming.rename("admin", "ada", "king")
        self.bob["mail"] = "king@lab.test"
        self.assertIn("bob: ", (await self.sync())["left-out"])
        self.assertEqual(await self.claims("ada"), ("king@lab.test", False))
        self.assertEqual(await self.claims("bob"), ("bob@lab.test", True))
        self.ada["mail"], self.bob["mail"] = "king@lab.test", []
        self.assertEqual((await self.sync(), await self.aliases()), ({}, {}))
        self.assertEqual(await self.claims("ada"), ("king@lab.test", True))

    async def test_address_that_has_become_a_leavers_name_does_not_pass_on(self):
        self.ada["mail"] = "king@lab.test"
        await self.sync()
        await self.cloud.renaming.rename("admin", "ada", "king")
        self.ada["nsAccountLock"], self.bob["mail"] = "true", "king@lab.test"
        self.assertIn("king@lab.test is taken", (await self.sync())["left-out"])
        self.assertEqual(await self.aliases(), {"king@lab.test": "ada"})

    async def test_renamed_local_user_is_linked_by_the_new_name(self):
        await self.accounts.create("kim", "a local password")
        await self.cloud.renaming.rename("admin", "kim", "lee")
        self.directory.person("lee")
        self.assertEqual(await self.sync(links_existing=True), {})
        self.assertEqual(await self.log_in("lee"), "kim")

    async def test_earlier_application_keeps_the_address_of_the_account(self):
        self.ada["mail"] = "a@uni.test"
        await self.sync()
        self.assertEqual(await self.claims("ada"), ("a@uni.test", True))
        self.assertEqual(await self.claims("ada", client=OLD), ("ada@lab.test", True))
        self.bob["mail"] = "ada@lab.test"
        await self.sync()
        self.assertEqual(await self.claims("ada", client=OLD), ("ada@lab.test", False))

    async def test_application_gets_a_leavers_address_for_the_successor_only_after_a_release(self):
        for address in (CHAIR, "chair@uni.test"):
            self.ada["mail"], self.bob["mail"] = address, []
            await self.sync()
            self.assertEqual(await self.claims("ada"), (address, True))
            self.ada["mail"], self.bob["mail"] = [], address
            await self.sync()
            self.assertEqual(await self.claims("bob"), ("bob@lab.test", True))
            await Clients(self.cloud).release_name("admin", NEW, address)
            self.assertEqual(await self.claims("bob"), (address, True))

    async def test_group_gets_its_address(self):
        group = self.directory.group("staff", self.ada, self.bob, mail="Team@lab.test")
        self.assertEqual(await self.sync(), {})
        self.assertEqual(await self.recipients("team@lab.test"), "ada bob")
        group["mail"] = "crew@lab.test"
        await self.sync()
        self.assertEqual(await self.aliases(), {"crew@lab.test": "staff"})

    async def test_role_address_passes_from_a_leaver_and_returns(self):
        self.ada["mail"] = CHAIR
        await self.sync()
        self.ada["nsAccountLock"] = "true"
        await self.sync()
        self.assertEqual(await self.aliases(), {CHAIR: "ada"})
        self.bob["mail"] = CHAIR
        self.assertEqual(await self.sync(), {})
        self.assertEqual(await self.recipients(CHAIR), "bob")
        self.directory.remove(self.bob)
        self.directory.person("kim", mail=CHAIR)
        self.assertEqual(await self.sync(), {})
        self.assertEqual(await self.recipients(CHAIR), "kim")
        del self.ada["nsAccountLock"]
        await self.sync()
        self.directory.entries[self.bob["dn"]] = self.bob
        self.assertIn("also listed for ada", (await self.sync())["left-out"])
        self.assertEqual(await self.recipients(CHAIR), "ada")
        await Aliases(self.cloud.table).put(CHAIR, ["kim"])
        for _ in range(2):
            await self.sync()
            self.assertEqual(await self.recipients(CHAIR), "kim")
