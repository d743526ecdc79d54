"""Tests of imports from DAV servers. `tests.interop.suite_dav_imports` has real ones."""

from attrs import evolve
from twisted.internet.defer import CancelledError, Deferred, execute
from twisted.internet.protocol import Factory, Protocol
from twisted.internet.testing import MemoryReactorClock
from twisted.test import iosim

from penncloud.platform.http.outside_http import OutsideHttp, RequestFailed
from penncloud.platform.tls.contexts import ReplaceableCertificate, over_tls
from penncloud.services.calendars.ical.objects import CalendarObject
from penncloud.services.calendars.view import name_for
from penncloud.services.files.documents.comments.rows import THREADS, Passage, Thread
from penncloud.services.files.documents.rows import LAST
from penncloud.services.files.feature import FilesFeature
from penncloud.services.files.history.versions import restore_version
from penncloud.services.files.home.addresses import Address
from penncloud.services.files.tree.entries import ROOT, Item
from penncloud.services.formats.sources import SourceError, TryLater
from penncloud.services.moving.dav.client import checked_url
from penncloud.services.moving.dav.origin import DavOrigin
from penncloud.services.moving.origin import Amount
from tests.services.moving.dav_case import FILE, NAME, DavCase
from tests.services.moving.destination_case import card, event
from tests.services.moving.old_dav import (
    BOOKS,
    CALENDARS,
    DAV,
    FILES,
    SHARES,
    USER,
    multistatus,
    tag,
)


class DiscoveryTests(DavCase):
    def test_a_bad_certificate_is_named_and_not_waited_for(self):
        for name, cause in (("localhost", "known authority"), ("other.test", "another name")):
            reactor = MemoryReactorClock()
            http = OutsideHttp(reactor, ["127.0.0.1"], "")
            origin = DavOrigin(self.cloud.environment, http, "localhost", "ada", "pw")
            counting = Deferred.fromCoroutine(origin.survey())
            certificate = ReplaceableCertificate([name], 1.7e9)
            factory = over_tls(reactor, certificate, Factory.forProtocol(Protocol))
            server, client = (x.buildProtocol(None) for x in (factory, reactor.tcpClients[0][2]))
            ends = server, iosim.makeFakeServer(server), client, iosim.makeFakeClient(client)
            iosim.connect(*ends, clock=reactor)
            error = self.failureResultOf(counting, SourceError).value
            self.assertNotIsInstance(error, TryLater)
            self.assertIn(cause, str(error))

    def test_every_address_of_an_account_leads_to_the_same(self):
        self.old.answers["/.well-known/caldav"] = [(301, {"location": f"http://old.test{DAV}/"})]
        for url in (
            " OLD.test ",
            "https://old.test:443/nc/index.php/apps/files/?dir=/Docs#x",
            "https://old.test/nc/login",
            "davs://ada@old.test/nc/remote.php/webdav/",
            f"old.test{DAV}",
            f"old.test{FILES}",
        ):
            self.copy(url)
            counts = self.record.added + self.record.present
            self.assertEqual(counts, {"files": 1, "events": 1, "contacts": 1}, url)
            self.assertEqual(self.record.failures + self.record.notes, [])
        self.assertEqual(self.files(), {NAME: b"hello"})
        self.assertEqual(self.do(self.home.lookup(NAME.split("/"))).modified, 1e9)
        self.assertEqual(self.events() + self.contacts(), ["Work/R&D", "Contacts/Kim"])
        self.assertTrue(all(url.startswith("https:") for _, url, _ in self.old.requests))

    def test_a_root_that_leads_to_the_calendars_does_not_hide_the_files(self):
        self.old.properties[""] = self.old.properties[DAV]
        self.old.answers["/remote.php/dav"] = [(301, {"location": f"{DAV}/"})]
        self.copy("old.test")
        self.assertEqual(list(self.files()), [NAME])

    def test_one_calendar_or_folder_stands_for_itself(self):
        for path, kind in (
            (f"{CALENDARS}/work", "events"),
            (f"{FILES}/Docs", "files"),
            ("/nc", "contacts"),
        ):
            self.copy(f"old.test{path}")
            self.assertEqual(self.record.added, {kind: 1})

    def test_a_former_address_has_to_be_known_and_is_remembered(self):
        def copy_from_new(former):
            origin = DavOrigin(
                self.cloud.environment,
                self.old,
                "new.test/nc",
                "a",
                "pw",
                former_urls=[former],
                requires_former=True,
            )
            return origin.copy_to(self.destination())

        self.copy()
        self.do(self.home.delete([Item(ROOT, "Docs")]))
        self.assertIn(
            "odl.test", str(self.failureResultOf(copy_from_new("odl.test"), SourceError).value)
        )
        self.do(copy_from_new("OLD.test:443"))
        self.copy("new.test/nc")
        self.assertEqual(self.files(), {})

    def test_mistakes_in_the_address_are_named(self):
        for text in ("", "ftp://a", "a b", "https://[", "a:x", "https://a:secret@b"):
            self.assertRaises(SourceError, checked_url, text)
        self.assertIn(
            "does not have it", str(self.copy(f"old.test{FILES}/Dcos", error=SourceError))
        )

    def test_a_wrong_password_is_tried_once(self):
        self.old.answers["/nc"] = [(401, {}), (401, {"www-authenticate": "Digest realm=x"})]
        for remedy in ("app password", "Basic"):
            self.assertIn(remedy, str(self.copy(error=SourceError)))
        self.assertEqual(len(self.old.requests), 2)

    def test_no_other_host_or_port_gets_the_password(self):
        self.old.answers[DAV] = [(301, {"location": f"https://old.test:444{DAV}"})]
        self.assertIn("old.test:444", str(self.copy(error=SourceError)))
        self.old.answers[FILE] = [(302, {"location": "https://store.test/x?key=a%2F"})]
        self.old.file("/x", b"hello")
        self.copy()
        others = [x for x in self.old.requests if not x[1].startswith("https://old.test/")]
        self.assertEqual(others, [("GET", "https://store.test/x?key=a%2F", False)])
        self.assertEqual(self.files(), {NAME: b"hello"})

    def test_what_belongs_to_others_is_named_and_not_copied(self):
        for name, letters in ("Theirs", "SRGD"), ("Team", "RMG"):
            properties = tag("oc:permissions", letters) + tag("oc:size", 1)
            self.old.folder(f"{FILES}/{name}", properties)
            self.old.file(f"{FILES}/{name}/x", b"1")
            self.old.properties[f"{FILES}/{name}/x"] += properties
        self.old.calendar("theirs", "Theirs", tag("oc:owner-principal", "principals/users/u2"))
        self.old.calendar("contact_birthdays", "Birthdays")
        self.old.folder(f"{CALENDARS}/feed", kind="<subscribed/>")
        self.old.folder(f"{BOOKS}/z-server-generated--system", kind="<card:addressbook/>")
        found = self.do(self.origin().survey())
        self.assertEqual((found["files"], found["events"].items), (Amount(None, 5), 1))
        self.copy()
        self.assertEqual((list(self.files()), len(self.record.notes)), ([NAME], 6))
        self.do(self.cloud.groups.update("lab", has_folder=True))
        self.copy(f"old.test{FILES}/Team", "lab")
        self.assertEqual(self.files("lab"), {"lab/x": b"1"})

    def test_a_group_gets_a_folder_with_advanced_permissions_only_on_request(self):
        self.old.folder(f"{FILES}/Team")
        self.old.file(f"{FILES}/Team/x", b"1")
        self.old.properties[f"{FILES}/Team/x"] += tag("nc:acl-enabled", 1)
        self.do(self.cloud.groups.update("lab", has_folder=True))
        url = f"old.test{FILES}/Team"
        self.assertIn("--ignore-permissions", str(self.copy(url, "lab", error=SourceError)))
        self.assertEqual(self.files("lab"), {})
        origin = DavOrigin(
            self.cloud.environment, self.old, url, "a@old.test", "pw", ignores_permissions=True
        )
        self.do(origin.copy_to(self.destination("lab")))
        self.assertEqual(self.files("lab"), {"lab/x": b"1"})


class TransferTests(DavCase):
    def test_folders_keep_their_times_after_a_break_until_they_change_here(self):
        def times():
            return [self.do(self.home.lookup(x)).modified for x in (["Docs"], ["Docs", "sub"])]

        for name, second in ("Docs", 41), ("Docs/sub", 42):
            modified = tag("d:getlastmodified", f"Sun, 09 Sep 2001 01:46:{second} GMT")
            self.old.folder(f"{FILES}/{name}", modified)
        self.old.file(f"{FILES}/Docs/sub/a", b"1")
        self.old.answers[f"{FILES}/Docs/sub/a"] = [(503, {"retry-after": "3600"})]
        self.copy(error=TryLater)
        self.copy()
        self.assertEqual(times(), [1e9 + 1, 1e9 + 2])
        new = self.do(self.home.create_file(self.do(self.home.lookup(["Docs"])).id, "new", b""))
        self.copy()
        self.assertEqual(times(), [new.modified, 1e9 + 2])

    def test_a_short_pause_is_kept_and_a_long_one_passed_on(self):
        self.old.answers[FILE] = [(429, {"retry-after": "60"}), (503, {"retry-after": "3600"})]
        copying = self.start()
        self.clock.advance(59)
        self.assertNoResult(copying)
        self.clock.advance(1)
        self.assertEqual(self.failureResultOf(copying, TryLater).value.wait_s, 3600)

    def test_a_broken_or_silent_download_starts_over(self):
        self.old.answers[FILE] = [(200, {}, b"he", x) for x in (RequestFailed("cut"), Deferred())]
        self.copy()
        self.assertEqual((self.files(), self.record.failures), ({NAME: b"hello"}, []))

    def test_bytes_count_as_they_arrive_and_only_once(self):
        self.old.answers[FILE] = [(200, {}, b"he", Deferred())]
        copying = self.start()
        self.assertEqual(self.record.bytes["files"], 2)
        self.clock.pump([301] * 2)
        self.successResultOf(copying)
        self.assertEqual(self.record.bytes["files"], 5)

    def test_a_download_can_be_cancelled(self):
        self.old.answers[FILE] = [(200, {}, b"he", Deferred())]
        (copying := self.start()).cancel()
        self.failureResultOf(copying, CancelledError)

    def test_one_bad_file_does_not_stop_the_others(self):
        self.old.file(f"{FILES}/Docs/z", b"")
        for answer in (503, {}), (403, {}), (200, {}, b"<html>Log in"), (200, {}, b"he"), (302, {}):
            self.old.answers[FILE] = [answer] * 10
            self.copy()
            self.assertEqual((list(self.files()), len(self.record.failures)), (["Docs/z"], 1))

    def test_listings_with_odd_addresses(self):
        own, file = self.old.properties[f"{FILES}/Docs"], self.old.properties[FILE]
        for listing in (
            {"http://inner:81/Docs/": own, f"http://inner:81/{NAME}": file},
            {NAME.removeprefix("Docs/"): file},
        ):
            self.old.answers[f"{FILES}/Docs"] = [(207, {}, multistatus(listing))]
            self.copy()
            self.assertEqual((self.record.added + self.record.present)["files"], 1)
        self.assertEqual(self.files(), {NAME: b"hello"})

    def page(self, *names, link=""):
        """Return a page of the listing of the folder Docs."""
        paths = [f"{FILES}/Docs/{name}".rstrip("/") for name in names]
        listing = multistatus({each: self.old.properties[each] for each in paths})
        return 207, {"link": link} if link else {}, listing

    def test_a_listing_continues_on_further_pages(self):
        for name in "abc":
            self.old.file(f"{FILES}/Docs/{name}", b"x")
        self.old.answers[f"{FILES}/Docs"] = [
            self.page("", "a", link=f'<https://old.test{FILES}/Docs/?mk=%2Fa>; rel="next"'),
            self.page("a", "b", link="<?mk=0>; rel=prev, <?mk=b,1>; title=x; REL=Next"),
            self.page("", "c", link='<?mk=0>; rel="first"'),
        ]
        self.copy()
        self.assertEqual(list(self.files()), ["Docs/a", "Docs/b", "Docs/c"])
        self.assertEqual((self.record.added + self.record.present)["files"], 3)
        queries = [url.partition("?")[2] for _, url, _ in self.old.requests if "?mk" in url]
        self.assertEqual(queries, ["mk=%2Fa", "mk=b,1"])

    def test_the_link_to_the_next_page_can_be_encoded_twice(self):
        self.old.folder(folder := f"{FILES}/My Docs")
        self.old.file(f"{folder}/a", b"x")
        link = f'<https://old.test{FILES}/My%2520Docs?mk=1>; rel="next"'
        self.old.answers[folder] = [(207, {"link": link}, multistatus({}))]
        self.copy()
        self.assertIn("My Docs/a", self.files())

    def test_a_listing_whose_next_page_cannot_be_read_is_named(self):
        for target, cause in (("?again", "damaged"), ("https://other.test/2", "redirects to")):
            self.old.answers[f"{FILES}/Docs"] = [self.page("", link=f"<{target}>; rel=next")] * 9
            self.copy()
            self.assertRegex(self.record.failures[0], f"Docs: .*{cause}")
        self.assertEqual([url for _, url, _ in self.old.requests if "other.test" in url], [])

    def test_a_damaged_listing_is_not_taken_for_an_empty_folder(self):
        for body in (b"", b"<html/>", multistatus({})[:-5], b'<!DOCTYPE a [<!ENTITY b "c">]><a/>'):
            self.old.answers[f"{FILES}/Docs"] = [(207, {}, body)]
            self.copy()
            self.assertIn("Docs: the server's response is damaged", self.record.failures[0])

    def test_two_contacts_with_one_uid_stay_two_however_far_apart(self):
        for number in range(100):
            self.old.file(f"{BOOKS}/contacts/m{number}.vcf", card(f"m{number}", f"Member {number}"))
        self.old.file(f"{BOOKS}/contacts/z.vcf", card("k", "Zoe"))
        for _ in range(2):
            self.copy()
            names = [each.rpartition("/")[2] for each in self.contacts()]
            self.assertEqual((names.count("Kim"), names.count("Zoe"), len(names)), (1, 1, 102))

    def test_an_object_that_spoils_the_report_costs_only_itself(self):
        self.old.file(f"{CALENDARS}/work/bad.ics", b"\x0b")
        self.copy()
        self.assertEqual(self.events(), ["Work/R&D"])
        self.assertEqual(self.record.failures, ["Work/bad.ics: it has no event, task or contact"])


class ShareTests(DavCase):
    def environment(self):
        return evolve(super().environment(), run_in_thread=execute)

    def share(self, recipient, permissions=31, share_type=0, **fields):
        usual = {"uid_file_owner": "u1", "item_type": "folder", "path": "/Docs"}
        own = {"share_with": recipient, "permissions": permissions, "share_type": share_type}
        self.old.shares.append(usual | own | fields)

    def grants(self, feature="files"):
        self.copy()
        return {x.grantee: x for x in self.do(self.cloud.grants.given(feature, "ada"))}

    def test_rights_keep_their_limits(self):
        self.share("u2", 5, expiration="2030-01-01 00:00:00")
        hidden = '[{"scope":"permissions","key":"download","value":false}]'
        self.share("The Lab", 17, 1, attributes=hidden, hide_download=0)
        found = {x: (y.can_edit, y.terms.denied, y.terms.expires) for x, y in self.grants().items()}
        self.assertEqual(found["bob"], (True, ("change", "delete"), 1893456000))
        self.assertEqual(found["lab"], (False, ("download",), None))
        self.assertEqual(self.do(self.cloud.files.home("bob").lookup(["Docs"])).owner, "ada")

    def test_share_expires_at_midnight_in_the_zone_of_its_owner(self):
        self.share("u2", expiration="2030-01-01 00:00:00")
        self.do(self.cloud.people.update("ada", time_zone="America/New_York"))
        self.assertEqual(self.grants()["bob"].terms.expires, 1893456000 + 5 * 3600)
        self.old.answers[USER] = [(200, {}, b'{"ocs": {"data": {"timezone": "Asia/Tokyo"}}}')]
        self.assertEqual(self.grants()["bob"].terms.expires, 1893456000 - 9 * 3600)

    def test_nobody_else_gets_a_right(self):
        self.names["office"] = "lab"
        self.share("eve")
        self.share("office")
        self.share("U2", share_type=1)
        self.share("u2", share_type=6)
        self.share("u2", uid_file_owner="u3")
        self.share("u2", expiration="2020-01-01 00:00:00")
        self.share("hash", share_type=3)
        self.assertEqual(self.grants(), {})
        self.assertEqual(len(self.record.notes + self.record.failures), 5)
        self.assertNotIn("hash", str(self.record.notes))

    def test_files_that_were_here_before_are_not_shared(self):
        folder = self.do(self.home.create_folder(ROOT, "Docs"))
        self.do(self.home.create_file(folder.id, "diary", b"private"))
        self.share("u2")
        self.assertEqual(self.grants(), {})

    def test_a_later_share_does_not_show_what_was_done_here(self):
        folders = "added", "changed", "moved", "nested", "same"
        for name in folders:
            self.old.folder(f"{FILES}/{name}")
            self.old.folder(f"{FILES}/{name}/sub")
            self.old.file(f"{FILES}/{name}/sub/a", b"old")
        self.old.file(f"{FILES}/diary", b"private")
        self.copy()
        added, changed, moved, nested, same = (
            self.do(self.home.lookup([each, "sub"])) for each in folders
        )
        version = self.do(self.home.lookup(["changed", "sub", "a"])).version
        self.do(self.home.create_file(added.id, "b", b"private"))
        self.do(self.home.create_file(changed.id, "a", b"private", replace=version))
        self.do(self.home.move([Item(ROOT, "diary")], moved.id))
        self.do(self.home.create_folder(nested.id, "private"))
        self.old.file(f"{FILES}/same/sub/a", b"changed there")
        for name in folders:
            self.share("u2", path=f"/{name}")
        self.share("u2", path="/changed/sub/a", item_type="file")
        self.copy()
        given = self.do(self.cloud.grants.given("files", "ada"))
        self.assertEqual([each.item for each in given], [same.folder])
        self.assertEqual(["other contents" in each for each in self.record.notes], [True] * 5)

    def test_a_later_share_shows_no_versions_comments_or_edits_from_here(self):
        names = "restored", "updated", "commented", "typed", "opened"
        for name in names:
            self.old.file(f"{FILES}/{name}.md", b"old")
        self.copy()
        files = {each: self.do(self.home.lookup([f"{each}.md"])) for each in names}
        tree = self.cloud.files.as_owner("ada")
        for name in ("restored.md", "updated.md"):
            changed = self.do(self.home.create_file(ROOT, name, b"private", overwrite=True))
            [version] = self.do(tree.versions(changed))
            self.clock.advance(86400)
            self.do(restore_version(tree, Item(ROOT, name), version.number))
        documents = self.cloud.feature(FilesFeature).documents
        commented, typed, _ = (
            documents.row(self.do(documents.ensure(Address("ada", files[each].id))))
            for each in names[2:]
        )
        self.do(commented.put(THREADS["1"], Thread("old", Passage("old", 3), ())))
        self.do(typed.mutate([LAST.add(1)]))
        for content in (b"newer", b"newest"):
            for name in ("updated", "opened"):
                self.old.file(f"{FILES}/{name}.md", content)
            self.copy()
        for name in names:
            self.share("u2", path=f"/{name}.md", item_type="file")
        self.copy()
        given = {each.item for each in self.do(self.cloud.grants.given("files", "ada"))}
        self.assertEqual([each for each in names if files[each].id in given], ["opened"])

    def test_a_later_recipient_does_not_see_events_from_here(self):
        user = tag("d:href", "principal:principals/users/u3") + tag("oc:access", "<oc:read/>")
        for name in ("added", "changed", "same"):
            self.old.calendar(name, name, tag("oc:invite", tag("oc:user", user)))
            self.old.file(f"{CALENDARS}/{name}/a.ics", event("a", "meeting"))
        self.copy()
        views = {x.title: x for x in self.do(self.cloud.calendars.owned_by("ada"))}
        for name, uid in (("added", "b"), ("changed", "a")):
            self.do(views[name].put(name_for(uid), CalendarObject(event(uid, "doctor"))))
        self.names["u3"] = "eve"
        self.copy()
        given = self.do(self.cloud.grants.given("calendars", "ada"))
        self.assertEqual([each.item for each in given], [views["same"].collection.id])

    def test_other_contents_do_not_keep_a_right_from_shrinking(self):
        self.share("u2")
        self.do(self.home.create_file(self.grants()["bob"].item, "new", b"for Bob"))
        self.old.shares[0]["permissions"] = 1
        self.assertFalse(self.grants()["bob"].can_edit)
        self.names["U2"] = "eve"
        self.assertEqual(self.grants(), {})

    def test_a_share_follows_the_old_server_and_the_mapping(self):
        self.share("u2")
        self.assertTrue(self.grants()["bob"].can_edit)
        self.old.shares[0]["permissions"] = 1
        self.assertFalse(self.grants()["bob"].can_edit)
        self.names["U2"] = "eve"
        self.assertEqual(list(self.grants()), ["eve"])
        self.old.shares, self.old.answers[SHARES] = [], [(200, {}, b"<html>")]
        self.assertEqual(list(self.grants()), ["eve"])
        self.assertEqual(self.grants(), {})

    def test_a_share_that_was_ended_here_stays_away(self):
        self.share("u2", 1)
        self.do(self.cloud.files.shares("ada").unshare(self.grants()["bob"].item, "bob"))
        self.old.shares[0]["permissions"] = 31
        self.assertEqual(self.grants(), {})

    def test_of_two_calendars_with_one_title_only_the_shared_one_is_shared(self):
        user = tag("d:href", "principal:principals/groups/The+Lab") + tag("oc:access", "<oc:read/>")
        for title in ("Work", "Renamed"):
            self.old.calendar("other", title, tag("oc:invite", tag("oc:user", user)))
            grant = self.grants("calendars")["lab"]
        titles = {x.collection.id: x.title for x in self.do(self.cloud.calendars.owned_by("ada"))}
        self.assertEqual((len(titles), titles[grant.item], grant.can_edit), (3, "Work (2)", False))

    def test_what_another_import_has_added_is_not_shared(self):
        self.copy()
        self.do(self.destination().add_folder(["Docs", "private"], None))
        self.do(self.destination().add_calendar("Work", event("b", "doctor"), "x"))
        self.share("u2")
        user = tag("d:href", "principal:principals/users/u2") + tag("oc:access", "<oc:read/>")
        self.old.calendar("work", "Work", tag("oc:invite", tag("oc:user", user)))
        self.assertEqual((self.grants(), self.grants("calendars")), ({}, {}))

    def test_own_files_keep_their_names_if_a_share_has_arrived_first(self):
        self.old.file(f"{FILES}/Readme.md", b"hi")
        self.share("u2")
        self.share("u2", path="/Readme.md", item_type="file")
        self.copy()
        self.old.shares = []
        self.copy("old.test/nc", "bob")
        found = {x.name: x.owner for x in self.do(self.cloud.files.home("bob").list(ROOT)).entries}
        self.assertEqual(
            found, {"Docs": "", "Docs (2)": "ada", "Readme.md": "", "Readme (2).md": "ada"}
        )

    def test_a_calendar_with_the_same_path_on_another_server_does_not_get_its_shares(self):
        user = tag("d:href", "principal:principals/users/u2") + tag("oc:access", "<oc:read/>")
        self.old.calendar("work", "Work", tag("oc:invite", tag("oc:user", user)))
        self.copy()
        self.old.calendar("work", "Work")
        self.old.file(f"{CALENDARS}/work/b.ics", event("b", "doctor"))
        self.copy("home.test/nc")
        self.assertEqual(self.events(), ["Work (2)/doctor", "Work/R&D"])
