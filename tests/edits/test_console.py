"""Edits of the console and the account that the table cannot show: sets, secrets and deleted items."""

from penncloud.rpc.errors import CallFailed
from penncloud.services.base.edits import Base
from penncloud.services.calendars.view import CalendarView
from penncloud.services.cluster import agent_calls
from penncloud.services.identity.profiles import Photo, ProfileChange
from penncloud.services.moving.plans.rows import CREDENTIALS_ROW, PASSWORDS
from penncloud.services.moving.plans.service import MigrationService
from penncloud.web.core.request import SESSION_COOKIE
from tests.edits.open_form import OpenForm
from tests.edits.races import before_next_call
from tests.harness.guests import ADDRESS, allow_guests
from tests.web.core.case import FrontendCase

PASSWORD = "correct horse"
SECRET = "very-s3cret"
BUCKET = {"target": "s3://first/x", "access_key_id": "one", "secret_access_key": "first"}


class StaleFormTests(FrontendCase):
    async def setUp(self):
        super().setUp()
        self.cloud = self.frontend.context.cloud
        for name in ("admin", "ada", "bob"):
            await self.cloud.accounts.create(name, PASSWORD, reserved_names=True)
        self.browser = self.frontend.browser()
        await self.browser.log_in("admin")

    async def open(self, path, field, selector="form"):
        return await OpenForm.load(self.browser, path, field, selector)

    async def save(self, form):
        answer = await form.submit()
        self.assertEqual(answer.status, 303, answer.text.rpartition("<main")[2])

    async def refused(self, form, field, selector="form"):
        """Return the form of the page that comes back. It has none of the secrets."""
        answer = await form.submit()
        self.assertNotEqual(answer.status, 303)
        self.assertNotRegex(answer.text, f"{SECRET}|{PASSWORD}")
        return OpenForm(self.browser, form.action, answer.text, field, selector)

    async def question(self, form):
        return await self.refused(form, "base", ".conflict")

    async def test_roles_and_switches_of_a_group_stay_removed_also_after_a_refusal(self):
        groups = self.cloud.groups
        await groups.create("board", members=["ada", "admin", "bob"])
        await groups.update("board", managers=["ada"], outside=["X@a.test"], has_folder=True)
        form = await self.open("/admin/groups/board", "managers")
        await groups.update("board", managers=[], readers=["ada"], outside=[], has_folder=False)
        form = await self.refused(form.fill("managers", "ada, bob").fill("quota", "x"), "managers")
        await self.save(form.fill("quota", "1"))
        group = await groups.get("board")
        self.assertEqual((group.managers, group.readers), (("bob",), ("ada",)))
        self.assertEqual((group.outside, group.has_folder), ((), False))

    async def check_removal_of_an_unseen_picture(self, path, button, store, read):
        for choice, is_kept in (("The other version", True), ("Your version", False)):
            await store(b"seen")
            form = await self.open(path, button)
            await store(b"unseen")
            form.fields |= {button: ["1"], "full_name": [choice]}
            await self.save((await self.question(form)).choose(choice))
            self.assertEqual(bool(await read()), is_kept)

    async def test_removing_the_logo_asks_if_it_is_another_by_now(self):
        settings = self.cloud.settings

        def store(data):
            return settings.change_appearance("admin", {"name": "Club"}, {"logo.png": data})

        await self.check_removal_of_an_unseen_picture(
            "/admin/appearance", "remove_logo", store, settings.logo
        )

    async def test_removing_a_photo_asks_if_it_is_another_by_now(self):
        people = self.cloud.people
        await self.check_removal_of_an_unseen_picture(
            "/admin/users/ada/profile",
            "remove_photo",
            lambda data: people.change("ada", ProfileChange(photo=Photo(data, data))),
            lambda: people.photo("ada", is_large=True),
        )

    async def test_groups_of_a_user_change_only_where_the_author_has_clicked(self):
        groups = self.cloud.groups
        for name, members in {"board": ["ada"], "choir": ["ada"], "team": []}.items():
            await groups.create(name, members=members)
        form = await self.open("/admin/users/ada", "group")
        await groups.remove("board", "ada")
        await groups.create("new", members=["ada"])
        form.fields["group"] = ["board", "team"]
        question = await form.submit()
        self.assertIn("Remove ada from choir?", question.text)
        await self.save(OpenForm(self.browser, form.action, question.text, "group"))
        self.assertEqual(await groups.of("ada"), ["new", "team"])

    async def test_removed_target_of_an_alias_stays_removed(self):
        aliases = self.cloud.mail.aliases
        await aliases.put("info", ["ada"])
        form = await self.open("/admin/addresses", "members")
        await aliases.put("info", ["admin"])
        form = await self.refused(form.fill("members", "ada, nobody"), "members")
        await self.save(form.fill("members", "ada, bob"))
        self.assertEqual((await aliases.all())[0].targets, ("bob", "admin"))

        await aliases.delete("info")
        self.assertEqual((await self.refused(form, "members")).value("members"), "ada, bob")
        self.assertEqual(await aliases.all(), [])

    async def test_deleted_room_stays_deleted(self):
        rooms = self.cloud.scheduling.rooms
        await rooms.put("admin", "lab")
        form = await self.open("/admin/rooms", "base")
        await rooms.delete("admin", "lab")
        creation = await self.refused(form.fill("title", "Laser"), "title")
        self.assertEqual((creation.value("title"), await rooms.all()), ("Laser", []))

    async def test_room_that_is_changed_during_the_save(self):
        rooms = self.cloud.scheduling.rooms
        await rooms.put("admin", "lab")
        form = await self.open("/admin/rooms", "base")
        before_next_call(self, CalendarView, "configure", lambda: rooms.put("ada", "lab", "Oven"))
        await self.question(form.fill("title", "Laser"))
        self.assertEqual((await rooms.all())[0].title, "Oven")

    async def test_move_that_is_corrected_during_the_save(self):
        fields = {"place": "a.test", "login": "ada", "old_password": "first"}
        url = (await self.browser.post("/account/moves/new", fields)).header("location")
        for step, field in (("correct", "place"), ("_correction", "login")):
            form, other = [await self.open(f"{url}/change", field) for _ in range(2)]
            other.fill(field, "b.test").fill("old_password", "second")
            before_next_call(self, MigrationService, step, other.submit)
            await self.question(form.fill(field, "c.test").fill("old_password", SECRET))
            self.assertIn("b.test", (await self.open(form.action, field)).value(field))

    async def test_credentials_of_backups_stay_with_their_bucket(self):
        await self.browser.post("/admin/backups", BUCKET)
        form = await self.open("/admin/backups", "target")
        second = {"target": "s3://second/x", "access_key_id": "two", "secret_access_key": "second"}
        await self.browser.post("/admin/backups", second)
        await self.save(form.fill("keep_daily", "9"))
        form.fill("keep_daily", "5").fill("secret_access_key", SECRET)
        about_days = (await self.question(form)).choose("The other")
        question = await self.question(about_days.fill("secret_access_key", SECRET))
        await self.save(question.choose("The other").fill("secret_access_key", SECRET))
        stored, _ = await self.cloud.backup_plans.read()
        self.assertEqual((stored.plan.target, stored.plan.keep_daily), ("s3://second/x", 9))
        self.assertEqual(stored.credentials, ("two", "second"))

    async def test_ended_backups_are_set_up_only_by_a_second_save(self):
        await self.browser.post("/admin/backups", {"target": "s3://first/x"})
        form = await self.open("/admin/backups", "target")
        await self.cloud.backup_plans.remove("ada")
        form = await self.refused(form.fill("keep_daily", "9"), "target")
        self.assertIsNone((await self.cloud.backup_plans.status()).plan)
        await form.submit()
        self.assertEqual((await self.cloud.backup_plans.status()).plan.keep_daily, 9)

    async def test_password_for_an_old_server_goes_to_no_other(self):
        fields = {"place": "a.test", "login": "ada", "old_password": "first"}
        url = (await self.browser.post("/account/moves/new", fields)).header("location")
        form = await self.open(f"{url}/change", "place")
        await self.browser.post(form.action, fields | {"place": "b.test"})
        question = await self.question(form.fill("old_password", SECRET))
        column = PASSWORDS[url.rpartition("/")[2], "admin"]
        kept = {"The other": ("b.test:993", "first"), "Your": ("a.test:993", SECRET)}
        for choice, expected in kept.items():
            await self.save(question.choose(choice).fill("old_password", SECRET))
            stored = await CREDENTIALS_ROW.open(self.cloud.table).get(column)
            self.assertEqual((stored.place, stored.password), expected)

    async def test_addresses_of_a_machine(self):
        sent = []

        async def call_agent(_environment, _agent, call, *_):
            if not Base.parse(call.base).has_seen("m1", "192.0.2.2"):
                raise CallFailed(agent_calls.OTHER_ADDRESSES, "192.0.2.2")
            sent.append(call.addresses)
            return agent_calls.DnsAnswer()

        self.patch(agent_calls, "live_agents", lambda _: ["m1"])
        self.patch(agent_calls, "call_agent", call_agent)
        path = "/admin/dns/addresses"
        fields = {"base": str(Base.of({"m1": "192.0.2.1"})), "machine": "m1", "password": SECRET}
        answer = await self.browser.post(path, fields | {"addresses": "192.0.2.3"})
        self.assertEqual((answer.status, sent), (409, []))
        self.assertNotIn(SECRET, answer.text)
        await self.save(OpenForm(self.browser, path, answer.text, "base").choose("Your"))
        self.assertEqual(sent, [["192.0.2.3"]])

    async def test_recovery_address(self):
        form = await self.open("/account", "address")
        await self.cloud.accounts.set_recovery_address("admin", "a@outside.test")
        await self.save(form.fill("password", PASSWORD))
        question = await self.question(form.fill("address", "b@outside.test"))
        await self.save(question.choose("Your").fill("password", PASSWORD))
        self.assertEqual(
            (await self.open("/account", "address")).value("address"), "b@outside.test"
        )

    async def test_account_of_a_guest(self):
        await allow_guests(self.cloud)
        await self.browser.post("/admin/guests/add", {"address": ADDRESS})
        guest = await self.cloud.guests.find(ADDRESS)
        session = await self.cloud.sessions.start_guest(guest.name, [])
        self.browser.cookies[SESSION_COOKIE] = session.cookie
        phone, computer = [await self.open("/guest/account", "mail") for _ in range(2)]
        await self.save(phone.fill("mail", None).fill("full_name", "Gina G"))
        await self.save(computer.fill("language", "de"))
        saved = await self.open("/guest/account", "mail")
        values = [saved.value(each) for each in ("mail", "full_name", "language")]
        self.assertEqual(values, [None, "Gina G", "de"])
        await self.question(computer.fill("full_name", "Gina H"))
