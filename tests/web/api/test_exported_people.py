"""Imports act on what the lists of other services say about people."""

from tests.web.api.joining_case import JoiningCase

SLACK = """username,email,status,billing-active,fullname
kim,kim@x.example,Primary Owner,1,Kim Lee
lee,lee@x.example,Deactivated,0,Lee Roy
beep,beep@slack-bots.example,Bot,0,Beep
gus,gus@x.example,Single-Channel Guest,0,Gus Ray
ina,ina@x.example,Inactive,0,Ina May
"""


class ExportedPeopleTests(JoiningCase):
    async def report(self, text, **options):
        report = await self.admin.call("POST", "/user-imports", {"text": text, **options})
        return report["people"], "\n".join(report["notes"])

    async def test_only_active_people_are_invited_and_nobody_administers(self):
        people, notes = await self.report(SLACK, skip_guests=True)
        self.assertEqual(
            [x["action"] for x in people], ["create", "create", "skip", "skip", "create"]
        )
        self.assertRegex(
            notes, "2: an administrator.*\n.*3: suspended.*\n.*4: .*bot.*\n.*5: .*guest"
        )
        self.assertEqual(set(await self.mails()), {"kim@x.example", "ina@x.example"})
        self.assertFalse((await self.admin.call("GET", "/users/kim"))["administrator"])
        self.assertFalse((await self.admin.call("GET", "/users/lee"))["enabled"])
        self.assertFalse(await self.cloud.accounts.has_reset_token("lee"))
        self.assertFalse(await self.cloud.accounts.exists("beep"))
        writes = self.count_writes()
        await self.report(SLACK, skip_guests=True)
        self.assertEqual(writes, [])

    async def test_programs_invite_guests_only_if_they_ask(self):
        people, _ = await self.report(SLACK, dry_run=True)
        self.assertEqual(people[3]["action"], "skip")
        people, notes = await self.report(SLACK, dry_run=True, skip_guests=False)
        self.assertTrue(people[3]["mailed"])
        self.assertIn("Line 5: a guest in the list, who gets a full account", notes)

    async def test_suspension_in_the_words_of_each_service(self):
        for headings, active, suspended in (
            ("Email Address [Required],Status [READ ONLY]", "Active", "Suspended"),
            ("primaryEmail,archived", "False", "True"),
            ("User principal name,Block credential", "FALSCH", "WAHR"),
            ("User principal name,Soft deletion time stamp", "", "3/2/2026 4:11:07 PM"),
            ("mail,accountEnabled", "True", "False"),
            ("Email,Deleted At", "0001-01-01T00:00:00Z", "2026-03-02T16:11:07Z"),
            ("Email,Deleted At", "1970-01-01 00:00:00", "2001-01-01 00:00:00"),
            ("mail,Block sign in (Yes/No) [accountEnabled] Required", "No", "Yes"),
            ("user.email,user.status", "LOCKED_OUT", "DEPROVISIONED"),
            ("email,enabled", "1", "0"),
            ("email,state", "invited", "disabled"),
        ):
            text = f"{headings}\nkim@x.example,{active}\nlee@x.example,{suspended}"
            people, _ = await self.report(text, dry_run=True)
            found = [(each["mailed"], each["disabled"]) for each in people]
            self.assertEqual(found, [(True, False), (False, True)], headings)

    async def test_enabled_account_is_invited_by_the_next_list(self):
        await self.report("email,status\nlee@x.example,suspended")
        self.assertEqual(await self.actions("lee@x.example"), [("unchanged", "lee")])
        await self.cloud.user_admin.set_enabled("admin", "lee", True)
        [lee] = await self.run_import("lee@x.example")
        self.assertEqual(await self.accept(lee["link"]), 303)

    async def test_list_does_not_disable_an_existing_account(self):
        _, notes = await self.report("username,status\nada,suspended")
        self.assertIn("Line 2: suspended in the list, but stays enabled", notes)
        self.assertTrue((await self.admin.call("GET", "/users/ada"))["enabled"])

    async def test_unsubscribed_people_get_no_mail(self):
        [kim], notes = await self.report("Email Address,UNSUB_TIME\nkim@x.example,2026-04-05 06:07")
        self.assertEqual((bool(kim["link"]), await self.mails()), (True, {}))
        self.assertIn("Line 2: unsubscribed", notes)

    async def test_aliases_and_guests_of_microsoft(self):
        people, notes = await self.report(
            "User principal name,Proxy addresses,State\n"
            "kim@x.example,SMTP:kim@x.example,PA\n"
            "lee@x.example,smtp:sales@x.example+SMTP:lee@x.example,NY\n"
            "gus_y.example#EXT#@x.example,,",
            skip_guests=True,
        )
        self.assertEqual(people[1]["email"], "lee@x.example")
        self.assertRegex(notes, "^Line 3: aliases are not created.*\nLine 4: skipped as a guest.$")

    async def test_nextclouds_group_of_administrators_is_only_named(self):
        [kim], notes = await self.report('email,groups\nkim@x.example,"admin, lab"')
        self.assertEqual((kim["action"], kim["groups"]), ("create", ["lab"]))
        self.assertIn("Line 2: an administrator in the list, but not here", notes)

    async def test_second_person_at_an_address_is_not_taken_for_the_first(self):
        head, bob = "Name,Email,Groups\n", "Bob Lovelace,family@x.example,"
        text = f"{head}Ada Lovelace,family@x.example,\n{bob}board\nA. Lovelace,family@x.example,lab"
        for _ in range(2):
            people, notes = await self.report(text)
            self.assertEqual(people[1]["action"], "skip")
            self.assertIn("Line 3: skipped, because it has the address of line 2", notes)
        self.assertEqual((await self.admin.call("GET", "/users/family"))["groups"], ["lab"])
        self.assertIn("Line 2: the account has another name", (await self.report(head + bob))[1])
        self.assertEqual(
            await self.actions("username,email\nbob,family@x.example"), [("create", "bob")]
        )
