"""The rules that all public links share: states, makers, takeovers, lists and pauses."""

from __future__ import annotations

from datetime import UTC, date, datetime, timedelta, timezone

from attrs import asdict, evolve
from msgspec.structs import replace

from penncloud.services.base.secrets import StoredSecret
from penncloud.services.identity.groups import find_owner
from penncloud.services.identity.links.kinds import LinkKind, is_editor, is_manager
from penncloud.services.identity.links.link import expiry_for, last_day_of
from penncloud.services.identity.rows import Group
from tests.harness.memory_table import READS
from tests.services.identity.identity_case import START_S, IdentityCase
from tests.services.identity.link_case import POSTER_LINK, Posters, poster


class LinkCase(IdentityCase):
    """bob and carl edit in `lab`."""

    def setUp(self):
        super().setUp()
        self.services, self.kind, self.groups = self.cloud, POSTER_LINK, self.cloud.groups
        self.posters = Posters(self.services)
        self.do(self.groups.create("lab", members=["bob", "carl"]))
        self.do(self.groups.update("lab", has_folder=True))

    def save(self, change):
        self.posters.items[change.item.item_id] = change.item
        self.do(change.record("ann"))
        return change.item

    def create(self, owner="bob", item_id="a", user="bob", **fields):
        item = poster(owner, item_id, **fields)
        return self.save(self.do(self.kind.create(self.services, user, item)))

    def change(self, user, *, takes_over=False, **fields):
        self.now += 1
        old = self.posters.items["a"]
        link = replace(old.link, **fields)
        change = self.kind.change(self.services, user, old, link, takes_over=takes_over)
        return self.save(self.do(change)).link

    def made_by(self, user):
        return self.do(self.posters.made_by(self.do(self.groups.get("lab")), [user]))

    def info(self, item):
        return self.do(self.posters.find(self.kind.id_of(item)))

    def actions(self):
        return [each.action for each in reversed(self.do(self.cloud.audit.page()).entries)]


class ValueTests(LinkCase):
    def test_state_gives_the_first_reason(self):
        link = poster(expires=5, is_paused=True).link
        self.assertEqual(link.state(5, exists=False, is_suspended=True), "deleted")
        self.assertEqual([link.state(x, is_suspended=True) for x in (5, 4)], ["expired", "paused"])
        states = [poster().link.state(5, is_suspended=each) for each in (True, False)]
        self.assertEqual(states, ["suspended", "active"])

    def test_link_expires_on_time_even_in_a_cache(self):
        async def has_expired():
            await self.accounts.get("bob")
            return link.has_expired(self.now)

        link = poster(expires=self.now + 1).link
        cached = self.cached(has_expired)
        self.assertFalse(cached())
        self.now += 1
        self.assertTrue(cached())
        cached, requests = self.cached(has_expired), self.table.record(READS)
        self.assertEqual((cached(), [each.kind for each in requests]), (True, ["stamps"]))

    def test_transfer_pauses_and_forgets_the_makers(self):
        link = poster(creator="bob", opened_by=(("carl", 1),)).link
        self.assertEqual(link.transferred(), poster(is_paused=True).link)

    def test_last_day_is_the_same_in_every_zone(self):
        day, midnight = date(2030, 1, 1), datetime(2030, 1, 2, tzinfo=UTC).timestamp()
        for offset, hours in (14, -13), (2, -2), (-12, 10):
            expires = expiry_for(day, timezone(timedelta(hours=offset)))
            self.assertEqual((expires, last_day_of(expires)), (midnight + hours * 3600, day))
        self.assertEqual(last_day_of(midnight + 10 * 3600 + 1), date(2030, 1, 2))
        self.assertIsNone(last_day_of(None))

    def test_roles(self):
        group = Group(("ann", "bob", "carl"), readers=("carl",), managers=("ann", "carl"))
        self.assertEqual([x for x in group.members if is_editor(group, x)], ["ann", "bob"])
        self.assertEqual([x for x in group.members if is_manager(group, x)], ["ann"])


class MakerTests(LinkCase):
    def state(self):
        item = self.posters.items["a"]
        return self.do(self.posters.state(self.do(find_owner(self.table, item.owner)), item))

    def test_creation(self):
        link = self.create().link
        self.assertRegex(link.token, "^(?!0+$)[0-9a-f]{32}$")
        self.assertEqual((link.creator, link.created), ("bob", self.now))
        [entry] = self.do(self.cloud.audit.page()).entries
        self.assertEqual(entry.target, f"bob: file link {link.token[:4]}…")

    def test_link_of_a_user_needs_an_active_account(self):
        self.create()
        self.assertEqual(self.state(), "active")
        self.do(self.accounts.set_enabled("bob", False))
        self.assertEqual(self.state(), "suspended")
        self.do(self.accounts.delete("bob"))
        self.assertEqual(self.state(), "suspended")

    def test_link_of_a_group_needs_the_feature(self):
        self.create("lab")
        self.assertEqual(self.state(), "active")
        self.do(self.groups.update("lab", has_folder=False))
        self.assertEqual(self.state(), "suspended")

    def test_link_of_a_group_needs_each_maker(self):
        def is_orphaned(kind=self.kind, **fields):
            return self.do(kind.is_orphaned(self.table, group, poster(**fields).link, self.now))

        group = self.do(self.groups.get("lab"))
        self.assertEqual(
            [x for x in ("", "lab", "bob", "dora") if is_orphaned(creator=x)], ["dora"]
        )
        self.assertTrue(is_orphaned(creator="bob", opened_by=(("dora", self.now),)))
        self.assertTrue(is_orphaned(creator="bob", created=START_S - 1))
        self.assertTrue(is_orphaned(evolve(self.kind, may_share=is_manager), creator="bob"))

    def test_only_a_member_who_widens_becomes_a_maker(self):
        self.create("lab", can_edit=True)
        link = self.change("carl", can_edit=False)
        self.assertEqual((link.widened, link.opened_by), (0, ()))
        for user in ("bob", "lab"):
            self.change(user, can_edit=False)
            link = self.change(user, can_edit=True)
            self.assertEqual((link.widened, link.opened_by), (self.now, ()))
        self.change("carl", is_paused=True)
        self.assertEqual(self.change("carl", is_paused=False).opened_by, (("carl", self.now),))
        self.assertEqual([len(self.made_by(each)) for each in ("bob", "carl", "ann")], [1, 1, 0])
        self.do(self.groups.remove("lab", "carl"))
        self.assertEqual(self.state(), "suspended")

    def test_link_of_a_user_gets_no_further_makers(self):
        self.create()
        link = self.change("carl", can_edit=True, takes_over=True)
        self.assertEqual((link.creator, link.opened_by), ("bob", ()))

    def test_new_password_widens_a_link(self):
        self.create(password_hash="old")
        self.assertEqual(self.change("bob", password_hash="new").widened, self.now)
        self.assertEqual(self.change("bob", password_hash="").widened, self.now)
        self.assertEqual(self.change("bob", password_hash="new").widened, self.now - 1)

    def test_only_an_orphaned_link_is_taken_over_and_only_on_request(self):
        token = self.create("lab").link.token
        self.assertEqual(self.change("carl", takes_over=True).creator, "bob")
        self.do(self.groups.remove("lab", "bob"))
        self.assertEqual(self.change("carl", can_edit=True).creator, "bob")
        link = self.change("carl", takes_over=True)
        self.assertEqual(
            (link.token, link.creator, link.created, link.opened_by), (token, "carl", self.now, ())
        )
        self.assertEqual(self.state(), "active")
        self.assertEqual(self.actions(), ["create link", "change link", "take over link"])

    def test_link_without_a_creator_is_taken_over_only_if_its_kind_needs_one(self):
        self.create("lab", user="")
        self.assertEqual(self.change("bob", takes_over=True).creator, "")
        self.kind = evolve(self.kind, needs_creator=True)
        self.assertEqual(
            [self.change(x, takes_over=True).creator for x in ("bob", "carl")], ["bob"] * 2
        )


class ListTests(LinkCase):
    def is_listed(self, item):
        return self.do(self.kind.is_listed(self.table, item))

    def trash(self, item):
        self.posters.items[item.item_id] = item = evolve(item, is_trashed=True)
        return item

    def test_pages_skip_entries_without_a_link(self):
        def following(position, limit, owner=""):
            return [each.id for each in self.do(self.posters.following(position, limit, owner))]

        items = [self.create(owner, str(n)) for n, owner in enumerate(["bob"] * 4 + ["lab"])]
        items.sort(key=self.kind.id_of)
        del self.posters.items[items.pop(0).item_id]
        ids = list(map(self.kind.id_of, items))
        self.assertEqual((following("", 2), following("", 9, "lab")), (ids[:2], ids[3:]))
        self.assertEqual(following(self.info(items[1]).position, 9), ids[2:])
        self.assertEqual([each.value for each in self.collect(self.posters.stolen())], ids)
        self.do(self.kind.unlist_all(self.table, "bob"))
        self.assertEqual(following("", 9), ids[3:])

    def test_link_is_found_by_its_id_or_url(self):
        item, _ = self.create(), self.create(item_id="b")
        url = f"https://cloud.example{self.kind.url_of(item)}"
        self.assertEqual(self.do(self.posters.find(url)).id, f"bob/{item.link.token}")
        for text in (url.replace("poster", "other"), f"bob/{'0' * 32}"):
            self.assertIsNone(self.do(self.posters.find(text)))

    def test_description(self):
        day, own, by_member = (
            date(2030, 1, 1),
            self.create(),
            self.create("lab", "b", expires=1.9e9),
        )
        self.posters.items["a"] = evolve(
            own, link=replace(own.link, created=0), last_day=day, title=None
        )
        own, by_member = self.info(own), self.info(by_member)
        self.assertEqual((own.creator, own.last_day, own.state), (None, day, "deleted"))
        self.assertEqual((by_member.creator, by_member.last_day), ("bob", last_day_of(1.9e9)))
        self.assertEqual([each.created.timestamp() for each in (own, by_member)], [self.now] * 2)

    def test_time_comes_from_the_index_only_if_the_link_has_none(self):
        item = self.create()
        self.posters.items["a"] = evolve(item, link=replace(item.link, created=5))
        self.assertEqual(self.info(item).created.timestamp(), 5)

    def test_entry_has_the_date_only_if_the_kind_asks_for_it(self):
        for is_dated, value in (True, b"1000000"), (False, b"true"):
            self.do(
                evolve(self.kind, is_dated=is_dated).enlist(self.table, poster(created=self.now))
            )
            self.assertEqual([x for _, x in self.table.rows()[b"poster-links"].values()], [value])

    def test_deletion_by_an_administrator(self):
        item = self.create()
        info = self.info(item)
        for _ in range(2):
            self.do(self.posters.delete(info))
        self.assertEqual((self.posters.items, self.is_listed(item)), ({}, False))
        self.assertEqual((self.made_by("bob"), self.actions()), ([], ["create link"]))

    def test_link_in_a_trash_is_revoked_by_unlisting_it(self):
        item = self.trash(self.create())
        self.assertEqual(self.info(item).state, "deleted")
        self.do(self.posters.delete(self.info(item)))
        self.assertEqual((self.info(item), self.posters.items), (None, {"a": item}))

    def test_working_link_is_found_without_its_entry(self):
        item = self.create()
        self.do(self.kind.unlist(self.table, item))
        self.assertIsNotNone(self.info(item))

    def test_entry_that_the_next_link_shares_stays(self):
        self.kind = evolve(self.kind, key="{item}")
        item = self.create()
        for each, is_listed in (item, True), (self.trash(item), False):
            self.do(self.kind.revoked(self.services, "ann", each))
            self.assertEqual(self.is_listed(item), is_listed)
        self.assertEqual(self.actions(), ["create link", "revoke link", "revoke link"])

    def test_theft_ends_all_links_but_names_only_those_that_work(self):
        self.create("bob", "a", is_paused=True)
        self.create("ann", "b", "ann")
        self.create("lab", "c", "carl")
        self.create("lab", "d", "lab")
        for held in [*self.collect(self.posters.stolen()), StoredSecret("gone", "bob")]:
            self.do(self.posters.end_stolen(held))
        told = [x for x in ("ann", "bob", "carl", "lab") if self.has_notification(x)]
        self.assertEqual((self.posters.items, told), ({}, ["ann", "carl"]))

    def has_notification(self, user):
        cells = (x for row, x in self.table.rows().items() if row.endswith(f"/{user}".encode()))
        return any(b"Public link deleted" in value for each in cells for _, value in each.values())


class PauseTests(LinkCase):
    def test_kind_gets_the_group_to_tell_the_makers(self):
        class OfMembers(LinkKind):
            def makers(self, group, link):
                return group and group.members

        self.assertEqual(self.kind.makers(None, poster().link), set())
        self.create("lab")
        self.posters.kind = OfMembers(**asdict(self.kind, recurse=False))
        self.assertEqual([x.makers for x in self.do(self.posters.given("lab"))], [("bob", "carl")])

    def test_expired_link_is_not_listed(self):
        self.create(expires=self.now)
        self.assertEqual(self.do(self.posters.given("bob")), [])

    def test_member_who_resumes_becomes_a_maker(self):
        self.create("lab")
        [given] = self.do(self.posters.given("lab"))
        self.do(given.pause())
        self.assertTrue(self.posters.items["a"].link.is_paused)
        self.now += 5
        self.do(given.resume("carl"))
        [given] = self.do(self.posters.given("lab"))
        self.assertEqual(
            (given.is_paused, given.makers, given.opened_s), (False, {"bob", "carl"}, self.now)
        )
        self.assertEqual(self.actions(), ["create link", "change link"])

    def test_link_that_is_gone_or_in_a_trash_stays_as_it_is(self):
        item = evolve(self.create(), is_trashed=True)
        [given] = self.do(self.posters.given("bob"))
        paused = evolve(item, link=replace(item.link, is_paused=True))
        for items in {"a": item}, {}:
            self.posters.items = dict(items)
            self.do(given.pause())
            self.assertEqual(self.posters.items, items)
        for items in {"a": paused}, {}:
            self.posters.items = dict(items)
            self.do(given.resume("bob"))
            self.assertEqual(self.posters.items, items)
