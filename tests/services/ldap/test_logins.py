from sansldap import LDAPControl
from sansldap import LDAPResultCode as Code

from penncloud.services.base.rights import SYSTEM
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.identity.accounts import InvalidLink, ManagedByDirectory
from penncloud.services.ldap.logins import PAUSE_S
from penncloud.services.ldap.rows import LDAP_ROW, PEOPLE
from penncloud.services.mail.addresses.aliases import Aliases
from penncloud.store.table import Unavailable
from tests.harness.costs import count_reads
from tests.services.ldap.server import PASSWORD, READER, DirectoryCase


class LoginTests(DirectoryCase):
    def app(self, name, password=PASSWORD):
        return self.cloud.authenticator.log_in_program(name, password, "192.0.2.1")

    async def test_wrong_and_empty_passwords_are_refused_and_limited(self):
        await self.sync()
        for password in ("", "\0", " ", "*", "x" * 2000, *"abcde"):
            self.assertIsNone(await self.log_in("ada", password))
        with self.assertRaises(TooManyAttempts):
            await self.log_in("ada")

    async def test_login_reads_no_more_with_more_people(self):
        reads = count_reads(self.cloud.table, b"")
        costs = []
        for size in (2, 12):
            for number in range(size):
                self.directory.person(f"person{size}-{number}")
            await self.sync()
            await self.log_in("ada")
            reads.clear()
            self.assertEqual(await self.log_in("ada"), "ada")
            costs.append(dict(reads))
        self.assertEqual(costs[0], costs[1])

    async def test_unknown_result_is_no_success_and_keeps_nobody_else_out(self):
        await self.sync()
        self.directory.bind_codes[self.ada["dn"]] = Code(123)
        with self.assertRaises(Unavailable):
            await self.log_in("ada")
        self.assertEqual(await self.log_in("bob"), "bob")

    async def test_outage_is_no_wrong_password(self):
        await self.sync()
        self.directory.bind_codes[READER] = Code.INVALID_CREDENTIALS
        self.directory.binds.clear()
        for _ in range(12):
            with self.assertRaises(Unavailable):
                await self.app("ada")
        self.assertEqual(self.directory.binds, [READER])
        self.assertEqual((await self.frontend.browser().log_in("ada")).status, 503)
        await self.browser("admin")
        self.directory.bind_codes.clear()
        self.clock.advance(PAUSE_S + 1)
        self.assertIsNotNone(await self.app("ada"))

    async def test_new_password_there_ends_logins(self):
        for entry, attribute in ((self.ada, "pwdChangedTime"), (self.bob, "entryCSN")):
            await self.sync()
            name = entry["uid"]
            browser, login = await self.browser(name), await self.app(name)
            entry.update({"password": "a new one", attribute: "20300101000000Z"})
            self.assertIsNotNone(await self.app(name), "apps cause no bind for each request")
            await self.sync()
            self.assertIsNone(await self.app(name))
            self.assertFalse(await self.cloud.authenticator.is_still_valid(login, "192.0.2.1"))
            self.assertEqual((await browser.get("/account")).status, 303)

    async def app_password(self):
        await self.sync()
        await self.log_in("ada")
        return await self.cloud.user_admin.create_app_password("admin", "ada", "thief")

    async def test_recorded_new_password_revokes_all_access(self):
        stolen = await self.app_password()
        self.ada |= {"password": "a new one", "pwdChangedTime": "20300101000000Z", "entryCSN": "2"}
        await self.sync()
        self.assertIsNone(await self.app("ada", stolen))

    async def test_unrecorded_new_password_revokes_all_access_at_its_first_use(self):
        stolen = await self.app_password()
        self.ada["password"] = "a new one"
        login = await self.app("ada", "a new one")
        self.assertIsNone(await self.app("ada", stolen))
        self.assertTrue(await self.cloud.authenticator.is_still_valid(login, "192.0.2.1"))
        own = await self.cloud.user_admin.create_app_password("admin", "ada", "phone")
        await self.log_in("ada", "a new one")
        self.assertIsNotNone(await self.app("ada", own))

    async def test_other_changes_of_the_entry_revoke_nothing(self):
        own = await self.app_password()
        for attribute in ("entryCSN", "pwdChangedTime"):  # The second has only become readable.
            self.ada[attribute] = "20200101000000Z"
            await self.sync()
            await self.log_in("ada")
            self.assertIsNotNone(await self.app("ada", own))
        links = await LDAP_ROW.open(self.cloud.table).values(PEOPLE)
        self.assertEqual({each.password_mark for each in links}, {""})

    async def test_session_with_the_new_password_outlasts_the_next_run(self):
        await self.sync()
        self.ada |= {"password": "a new one", "pwdChangedTime": "20300101000000Z"}
        browser = await self.browser("ada", "a new one")
        await self.sync()
        self.assertEqual((await browser.get("/account")).status, 200)

    async def test_no_local_password_bypasses_the_directory(self):
        await self.accounts.create_invited("ada", "ada@else.test")
        token = await self.accounts.create_reset_token("ada", SYSTEM)
        self.assertIn("was invited at", (await self.sync(links_existing=True))["left-out"])
        self.assertIsNone(await self.log_in("ada"))
        self.ada["mail"] = "Ada@else.test"
        await self.sync(links_existing=True)
        new = "a local password"
        with self.assertRaises(InvalidLink):
            await self.accounts.reset_password("ada", token, new)
        with self.assertRaises(ManagedByDirectory):
            await self.accounts.set_password("ada", new)
        ada, admin = await self.browser("ada"), await self.browser("admin")
        self.assertEqual((await admin.post("/admin/users/ada/reset")).status, 409)
        page = await ada.post("/account/password", {"old": PASSWORD, "new": new, "again": new})
        self.assertIn("can only be changed", page.text)
        self.assertNotIn("/account/recovery", page.text)
        await admin.post("/forgot", {"name": "ada"})
        self.assertFalse(await self.accounts.has_reset_token("ada"))
        await self.cloud.user_admin.revoke("admin", "ada")
        self.assertEqual([await self.log_in("ada", new), await self.log_in("ada")], [None, "ada"])

    async def test_address_from_the_directory_is_a_name_for_logging_in(self):
        self.ada["mail"] = "Ada.Lovelace@Lab.Test"
        await self.sync()
        await self.browser("ADA.Lovelace@lab.test")
        self.assertEqual((await self.app("ada.lovelace")).name, "ada")
        self.assertIsNone(await self.log_in("ada.lovelace", "wrong"))
        del self.ada["mail"]
        await self.sync()
        self.assertIsNone(await self.app("ada.lovelace"))

    async def test_user_principal_name_is_a_name_for_logging_in(self):
        self.ada["userPrincipalName"] = "A.Lovelace@Corp.Test"
        self.bob["userPrincipalName"] = "robert@lab.test"
        await self.sync()
        await self.browser("a.lovelace@CORP.test")
        await self.browser("Robert@lab.test")
        self.assertEqual((await self.app("a.lovelace@corp.test")).name, "ada")
        self.assertIsNone(await self.log_in("a.lovelace"))
        self.bob["userPrincipalName"] = "a.lovelace@corp.test"
        self.assertIn("several people", (await self.sync())["left-out"])
        for name in ("a.lovelace@corp.test", "robert"):
            self.assertIsNone(await self.log_in(name))

    async def test_correct_password_that_cannot_be_used_is_explained(self):
        def windows(data):
            text = f"80090308: LdapErr: DSID-0C09044E, comment: AcceptSecurityContext error, data {data}, v1"
            return {"result_code": Code.INVALID_CREDENTIALS, "diagnostics_message": text}

        def policy(code, value):
            control = LDAPControl("1.3.6.1.4.1.42.2.27.8.5.1", False, bytes.fromhex(value))
            return {"result_code": code, "controls": [control]}

        await self.sync()
        browser = self.frontend.browser()
        for answer, text in (
            (windows(532), "has expired"),
            (windows(773), "must be changed"),
            (windows(775), "Incorrect"),  # A lockout is reported for wrong passwords too.
            (policy(Code.INVALID_CREDENTIALS, "3003810100"), "has expired"),
            # As 389 Directory Server encodes it.
            (policy(Code.INVALID_CREDENTIALS, "308400000003810100"), "has expired"),
            (policy(Code.INVALID_CREDENTIALS, "3003810101"), "Incorrect"),
            (policy(Code.INVALID_CREDENTIALS, "3008a003800105810102"), "must be changed"),
        ):
            self.ada["bind_answer"] = answer
            self.assertIn(text, (await browser.log_in("ada", PASSWORD)).text)
        self.assertIn("Incorrect", (await browser.log_in("ada", "wrong")).text)
        self.assertIsNone(await self.app("ada"))
        # The directory accepts a password that must be changed, and one with two grace logins.
        for value in ("3003810102", "3005a003810102"):
            self.ada["bind_answer"] = policy(Code.SUCCESS, value)
            await self.browser("ada")

    async def test_other_aliases_are_no_names_for_logging_in(self):
        self.ada["mail"] = "office@lab.test"
        await self.sync()
        for targets in (["ada", "bob"], ["bob"], ["admin"], ["ada@else.test"]):
            await Aliases(self.cloud.table).put("office@lab.test", targets)
            self.assertIsNone(await self.log_in("office"))
        for typed in ("", "a\0b", "ü" * 5000, "office@else.test"):
            self.assertIsNone(await self.log_in(typed))

    async def test_outage_keeps_the_login_form_and_its_target(self):
        await self.sync()
        self.directory.bind_codes[READER] = Code.INVALID_CREDENTIALS
        browser = self.frontend.browser()
        await browser.get("/login")
        page = await browser.post("/login", {"name": "ada", "password": PASSWORD, "next": "/chat"})
        self.assertIn("cannot be checked", page.text)
        self.assertIn('name="next" value="/chat"', page.text)
        self.assertNotIn(READER, page.text)

    async def test_outage_is_named_when_a_password_is_confirmed(self):
        await self.sync()
        browser = await self.browser("ada")
        await browser.get("/account")
        self.directory.bind_codes[READER] = Code.INVALID_CREDENTIALS
        for path in ("/account/tokens", "/account/two-factor/password"):
            page = await browser.post(path, {"password": PASSWORD})
            self.assertEqual(page.status, 503, path)
            self.assertIn("cannot be checked", page.text)
            self.assertNotIn(READER, page.text)

    async def test_forgotten_password_leads_to_the_directory_whatever_the_name(self):
        browser = self.frontend.browser()
        await browser.get("/forgot")
        self.assertNotIn(
            "Reset your password there", (await browser.post("/forgot", {"name": "ada"})).text
        )
        await self.sync()
        for name in ("ada", "nobody"):
            self.assertIn(
                "Reset your password there", (await browser.post("/forgot", {"name": name})).text
            )
