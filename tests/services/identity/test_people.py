"""Profiles, and the directory in which users and groups are found."""

from __future__ import annotations

from datetime import UTC, date
from zoneinfo import ZoneInfo

from hypothesis import example, given, settings, strategies
from twisted.internet.task import Clock
from twisted.trial.unittest import TestCase

from penncloud.platform.config import Cluster
from penncloud.services.cloud import Cloud
from penncloud.services.formats.addresses import NamedAddress
from penncloud.services.formats.times import day_ending_at, end_of_day, local_text
from penncloud.services.identity.accounts import AccountLeaving, NoSuchAccount
from penncloud.services.identity.people import FOLLOW_PROFILE
from penncloud.services.identity.profiles import (
    DIRECTORY_ROW,
    BadProfile,
    Photo,
    ProfileChange,
    check_full_name,
    check_time_zone,
)
from penncloud.services.identity.user_names import user_names
from penncloud.services.mail.message.typed_addresses import as_typed, read_typed
from penncloud.store.table import Unavailable
from tests.services.unreliable_table import UnreliableTable
from tests.web.frontend import QUICK, environment_for

NAMES = {
    "jm": "Jürgen Müller-Lüdenscheidt",
    "sob": "Siobhán O’Brien",  # noqa: RUF001
    "yt": "山田太郎",
    "lw": "Łukasz Wójcik",
    "ada.king2": "",
}


class TypedProfileTests(TestCase):
    def test_pasted_names_are_tidied(self):
        for typed, name in (
            ("\ufeff Ada \t\u00a0Lovelace\r\n", "Ada Lovelace"),
            ("Ju\u0308rgen", "Jürgen"),
            ("\u202eAda\u202c", "Ada"),
            ("علی\u200cرضا", "علی\u200cرضا"),  # noqa: RUF001
            ("\u200d ", ""),
            ("a\0b\ud800", "ab"),
        ):
            self.assertEqual(check_full_name(typed), name)

    def test_names_that_are_refused(self):
        for typed in ("ada@example.org", "ada\uff20example.org", "x" * 101):
            self.assertRaises(BadProfile, check_full_name, typed)

    @settings(max_examples=200, derandomize=True, deadline=None, database=None)
    @given(strategies.text("abA山ﬁǅ ,;:\"“”\uff02\uff0c\\<>()[]'-\u200d", max_size=12))
    @example("grace” “b")
    @example("grace\uff02 \uff02b")
    def test_no_full_name_adds_somebody_to_a_field(self, typed):
        entry = NamedAddress(check_full_name(typed), "eve@x.org")
        text = as_typed([NamedAddress("", "ada"), entry, NamedAddress("Kim", "kim@x.org")])
        self.assertEqual(user_names(text, ["x.org"]), ["ada", "eve", "kim"], text)
        found = [each.address for each in read_typed(text).entries]
        self.assertEqual(found, ["ada", "eve@x.org", "kim@x.org"], text)

    def test_zones_are_typed_as_names_or_cities(self):
        for typed, zone in (
            (" europe / berlin ", "Europe/Berlin"),
            ("New York", "America/New_York"),
            ("São Paulo", "America/Sao_Paulo"),
            ("buenos aires", "America/Argentina/Buenos_Aires"),
            ("utc", "UTC"),
            (" ", ""),
        ):
            self.assertEqual(check_time_zone(typed), zone)
        for typed in ("Atlantis", "GMT+1", "../../etc/passwd", "Europe", "localtime", "EST", "mst"):
            self.assertRaises(BadProfile, check_time_zone, typed)

    def test_days_end_in_a_zone(self):
        day, berlin = date(2026, 3, 29), ZoneInfo("Europe/Berlin")
        self.assertEqual(local_text(end_of_day(day, berlin), berlin), "2026-03-30 00:00 CEST")
        for written, read in ((berlin, berlin), (UTC, berlin), (UTC, ZoneInfo("America/Denver"))):
            for each in (day, date.max, date(1, 1, 2)):
                self.assertEqual(day_ending_at(end_of_day(each, written), read), each)


class DirectoryTests(TestCase):
    async def setUp(self):
        self.table = UnreliableTable()
        self.cloud = Cloud(
            self.table, environment_for(Clock(), lambda: 1e9), Cluster(), hasher=QUICK
        )
        self.people = self.cloud.people
        for name, full_name in NAMES.items():
            await self.cloud.user_admin.create_user("admin", name, "correct horse", full_name)

    async def found(self, text, **options):
        return [each.name for each in await self.people.suggest(text, **options)]

    async def test_any_word_finds_a_person_without_case_and_accents(self):
        for name, texts in {
            "jm": ("jür", "jur", "JUERGEN", "mull", "lüden", "müller, jü", "ju\u0308r", "jm"),
            "sob": ("o'b", "obrien", "brien", "siobhan o"),
            "yt": ("山田", "太郎"),
            "lw": ("lukasz", "wojc"),
            "ada.king2": ("ada", "ada.k", "king", "2"),
        }.items():
            for text in texts:
                self.assertEqual(await self.found(text), [name], text)
        for text in ("", " ", "/", "\0", "rgen", "jürgen brien", "ﷺ" * 500):
            self.assertEqual(await self.found(text), [], text)

    async def test_whole_name_is_found_among_many_namesakes(self):
        for number in range(45):
            await self.cloud.accounts.create_without_password(f"a{number}")
            await self.people.update(f"a{number}", full_name=("Anna Z", "Z Meier")[number % 2])
            await self.cloud.accounts.create_without_password(f"b{number}")
            await self.people.update(f"b{number}", full_name=("Z Meier", "Anna Z")[number % 2])
        await self.people.update("yt", full_name="Anna Meier")
        self.assertEqual(await self.found("anna mei"), ["yt"])
        self.assertEqual(len(await self.found("anna")), 8)

    async def test_old_name_is_forgotten(self):
        await self.people.update("jm", full_name="Jürgen Schmidt")
        self.assertEqual((await self.found("müller"), await self.found("schm")), ([], ["jm"]))
        self.assertEqual((await self.people.get_many(["jm"]))["jm"].label, "Jürgen Schmidt")

    async def test_disabled_users_are_searched_but_not_suggested(self):
        await self.cloud.user_admin.set_enabled("admin", "jm", False)
        self.assertEqual(await self.found("jur"), [])
        self.assertEqual([x.name for x in (await self.people.search("jur", 10)).people], ["jm"])
        await self.cloud.user_admin.set_enabled("admin", "jm", True)
        self.assertEqual(await self.found("jur"), ["jm"])

    async def test_groups_are_suggested_on_request_while_they_exist(self):
        await self.cloud.groups.create("physics-lab")
        self.assertEqual(await self.found("lab"), [])
        self.assertEqual(await self.found("lab", with_groups=True), ["physics-lab"])
        await self.cloud.groups.delete("physics-lab")
        self.assertEqual(await self.found("lab", with_groups=True), [])

    async def test_job_completes_a_change_while_the_directory_was_unavailable(self):
        self.table.is_row_unavailable = lambda row: row == DIRECTORY_ROW.row()
        await self.people.update("lw", full_name="Luke")
        self.assertEqual((await self.people.get_many(["lw"]))["lw"].label, "lw")
        with self.assertRaises(Unavailable):
            await self.cloud.user_admin.users(["lw"])
        self.table.is_row_unavailable = lambda row: False
        self.assertEqual(await self.found("luke"), [])
        self.assertIsNotNone(await self.cloud.jobs.find(FOLLOW_PROFILE, "lw"))
        await self.people.follow("lw")
        self.assertEqual(await self.found("luke"), ["lw"])

    async def test_refused_change_stores_nothing(self):
        with self.assertRaises(BadProfile):
            await self.people.change("jm", ProfileChange("Other", "Atlantis", Photo(b"s", b"l")))
        self.assertEqual((await self.people.get("jm")).full_name, NAMES["jm"])
        self.assertIsNone(await self.people.photo("jm", is_large=True))
        with self.assertRaises(BadProfile):
            await self.cloud.user_admin.create_user("admin", "new", "correct horse", "a@b")
        with self.assertRaises(NoSuchAccount):
            await self.people.update("new", full_name="New")
        await self.cloud.accounts.lock("jm", "")
        with self.assertRaises(AccountLeaving):
            await self.people.update("jm", full_name="Other")
