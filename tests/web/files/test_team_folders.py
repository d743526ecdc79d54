"""Team folders from the outside: for editors, readers, former members and strangers."""

from collections import Counter
from io import BytesIO
from zipfile import ZipFile

from penncloud.services.files.tree.entries import ROOT
from penncloud.services.files.writing.space import Space
from penncloud.store.table import Unavailable
from tests.harness.costs import CostCase
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import READS, WRITES
from tests.web.dav.client import LOCK
from tests.web.nextcloud.client import NC
from tests.web.team_case import SHARES, TeamCase


class AccessTests(TeamCase):
    async def test_editors_work_together_in_the_space_of_the_group(self):
        await self.dav("bob", 204, "PUT", "lab/data/run.csv", b"3,4,5")
        self.assertEqual(
            (await (await self.pages("rita")).get("/files/lab/data/run.csv")).body, b"3,4,5"
        )
        self.assertIn("labTeam folder", await self.words("ann", "/files/"))
        self.assertEqual((await self.cloud.quotas.usage("bob")).total, 0)
        [folder] = (await self.api("rita").call("GET", "/team-folders"))["team_folders"]
        self.assertEqual(
            (folder["path"], folder["can_edit"], folder["used_bytes"]), ("/lab", False, 8)
        )
        self.assertIn("Team folder lab 8 B", await self.words("ann", "/file/storage"))

    async def test_reader_changes_nothing(self):
        for method, path, to in (
            ("PUT", "lab/new", None),
            ("PUT", "lab/data/run.csv", None),
            ("MKCOL", "lab/new", None),
            ("DELETE", "lab/data", None),
            ("MOVE", "lab/data", "lab/other"),
            ("MOVE", "lab/data", "mine"),
        ):
            await self.dav("rita", 403, method, path, to=to)
        status, _ = await self.script(
            "rita", "/file/folder", folder=await self.folder_id("rita", "lab"), name="a"
        )
        self.assertEqual(status, 400)
        for path, body in (("/links", {}), ("/shares", {"recipient": "sam"})):
            refusal = await self.api("rita").refusal("POST", path, {"path": "/lab/data", **body})
            self.assertEqual(refusal, (409, "cannot_share"))
        self.assertEqual(await self.names("ann", "lab"), ["data"])

    async def test_access_ends_with_the_membership_even_if_the_mount_stays(self):
        data, number = (
            await self.folder_id("bob", "lab", "data"),
            await self.property("bob", "lab/data/run.csv", "oc:fileid"),
        )
        await self.dav("ann", 201, "PUT", "lab/old", b"")
        await self.dav("ann", 204, "DELETE", "lab/old")
        outage = self.table.refuse(READS, lambda read: read.row == b"memberships")
        writes = self.table.record(WRITES)
        await self.cloud.groups.remove("lab", "bob")
        outage.stop()
        self.assertNotIn(b"files/bob", [each.row for each in writes])
        for name in ("bob", "sam"):
            self.assertEqual(await self.names(name), [])
            await self.dav(name, 404, "GET", "lab/data/run.csv")
            await self.check(404, "PROPFIND", f"/remote.php/dav/versions/{name}/versions/{number}")
            self.assertEqual(
                len(await self.list(f"/remote.php/dav/trashbin/{name}/trash", "oc:id")), 1
            )
            for page in ("list?folder=", "activity?folder=", "zip?folder="):
                self.assertEqual(
                    (await (await self.pages(name)).get(f"/file/{page}{data}")).status, 404
                )
            self.assertEqual(
                (await (await self.pages(name)).get("/file/trash?team=lab")).status, 404
            )
            self.assertNotIn("run.csv", await self.words(name, "/file/search?q=run"))
            for path in ("/team-folders/lab/trash", "/activity?path=/lab"):
                self.assertEqual((await self.api(name).refusal("GET", path))[0], 404)

    async def test_locks_of_a_former_member_end(self):
        await self.dav("bob", 200, "LOCK", "lab/data/run.csv", LOCK.format("exclusive").encode())
        await self.dav("ann", 423, "PUT", "lab/data/run.csv", b"")
        await self.cloud.groups.remove("lab", "bob")
        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"")

    async def test_locks_end_with_the_right_to_edit(self):
        lock, groups = LOCK.format("exclusive").encode(), self.cloud.groups
        for name in "ab":
            await self.dav("sam", 201, "PUT", name, b"")
        edit = {"path": "/a", "recipient": "lab", "can_edit": True}
        await self.api("sam").call("POST", "/shares", edit)
        share = await self.api("sam").call("POST", "/shares", edit | {"path": "/b"})
        for name, path in (
            ("bob", "a"),
            ("bob", "b"),
            ("bob", "lab/data/run.csv"),
            ("ann", "lab/x"),
        ):
            await self.dav(name, 201 if name == "ann" else 200, "LOCK", path, lock)
        await groups.update("lab", readers=["bob"])
        await self.dav("ann", 204, "PUT", "lab/data/run.csv", b"")
        await self.dav("rita", 423, "PUT", "lab/x", b"")
        await self.api("sam").call("DELETE", f"/shares/{share['id']}")
        await self.dav("sam", 204, "PUT", "b", b"")
        await self.dav("sam", 423, "PUT", "a", b"")
        await groups.remove("lab", "bob")
        await self.dav("sam", 204, "PUT", "a", b"")
        await self.dav("ann", 200, "LOCK", "a", lock)
        await self.api("sam").call("POST", "/shares", edit | {"can_edit": False})
        await self.dav("sam", 204, "PUT", "a", b"")

    async def test_member_who_returns_after_an_interrupted_removal_has_the_folder(self):
        async def crash_after_unmounting(write):
            if write.row == b"memberships" and not await self.cloud.files.tree("bob").mounts():
                raise Unavailable("the process has died")

        crash = self.table.before(WRITES, crash_after_unmounting)
        await self.cloud.groups.remove("lab", "bob")
        crash.stop()
        await self.cloud.groups.add("lab", "bob")
        self.assertEqual(await self.names("bob"), ["lab"])

    async def test_etags_follow_membership_roles_and_the_switch(self):
        groups, etags = self.cloud.groups, [await self.property("sam", "", "d:getetag")]
        for change in (
            lambda: groups.add("lab", "sam"),
            lambda: groups.update("lab", readers=["sam"]),
            lambda: groups.update("lab", has_folder=False),
            lambda: groups.update("lab", has_folder=True),
            lambda: groups.remove("lab", "sam"),
        ):
            await change()
            etags.append(await self.property("sam", "", "d:getetag"))
            self.assertNotEqual(etags[-1], etags[-2])
        inner = await self.property("bob", "lab/data", "d:getetag")
        await groups.update("lab", readers=["bob"])
        self.assertNotEqual(await self.property("bob", "lab/data", "d:getetag"), inner)

    async def test_rights_for_sync_clients(self):
        for name, path, letters in (
            ("ann", "lab", "SRGNVCK"),
            ("ann", "lab/data/run.csv", "SRGDNVW"),
            ("rita", "lab", "SGNV"),
            ("rita", "lab/data", "SG"),
        ):
            self.assertEqual(await self.property(name, path, "oc:permissions"), letters)
            self.assertEqual(await self.property(name, path, "nc:mount-type"), "group")

    async def test_taken_name_gets_a_number(self):
        await self.dav("sam", 201, "MKCOL", "lab")
        await self.dav("sam", 201, "MKCOL", "Dept.CS")
        await self.cloud.groups.add("lab", "sam")
        await self.cloud.groups.create("dept.cs", members=["sam"])
        await self.cloud.groups.update("dept.cs", has_folder=True)
        self.assertEqual(set(await self.names("sam")), {"Dept.CS", "dept.cs (2)", "lab", "lab (2)"})
        self.assertEqual(
            (await self.names("sam", "lab"), await self.names("sam", "lab%20(2)")), ([], ["data"])
        )

    async def test_member_renames_the_folder_but_cannot_remove_it(self):
        await self.dav("bob", 201, "MKCOL", "own")
        await self.dav("bob", 403, "DELETE", "lab")
        await self.dav("bob", 403, "MOVE", "lab", to="own/lab")
        await self.dav("bob", 403, "MOVE", "own", to="lab")
        await self.dav("bob", 403, "COPY", "own", to="lab")
        _, result = await self.script(
            "bob", "/file/delete", items=[{"name": "lab"}, {"name": "own"}]
        )
        self.assertEqual(result["done"], 1)
        self.assertIn("is the team folder of lab", result["refused"][0]["error"])
        await self.dav("bob", 201, "MOVE", "lab", to="Work")
        self.assertEqual(
            (await self.names("bob", "Work"), await self.names("ann")), (["data"], ["lab"])
        )

    async def test_full_folder_gives_up_versions_and_then_names_the_group(self):
        await self.cloud.groups.update("lab", quota=100)
        await self.dav("bob", 204, "PUT", "lab/data/run.csv", bytes(50))
        await self.dav("bob", 204, "PUT", "lab/data/run.csv", bytes(5))
        await self.dav("bob", 204, "PUT", "lab/data/run.csv", bytes(40))
        await self.dav("bob", 201, "PUT", "lab/more", bytes(50))
        answer = await self.dav("bob", 507, "PUT", "lab/most", bytes(50))
        self.assertIn("team folder of lab", answer.text)

    async def test_job_mounts_the_folder_after_a_crash(self):
        await self.cloud.groups.create("choir", members=["sam"])
        crash = self.table.refuse(WRITES, lambda write: write.row.startswith(b"files/"))
        await self.cloud.groups.update("choir", has_folder=True)
        crash.stop()
        self.assertEqual(await self.names("sam"), [])
        self.now += 600
        await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)
        self.assertEqual(await self.names("sam"), ["choir"])


class TrashTests(TeamCase):
    async def setUp(self):
        await super().setUp()
        await self.cloud.people.update("bob", full_name="Bob Noyce")
        await self.dav("bob", 204, "DELETE", "lab/data")
        [self.deleted] = (await self.api("rita").call("GET", "/team-folders/lab/trash"))["trash"]
        self.address = f"/team-folders/lab/trash/{self.deleted['id']}"

    async def test_members_see_who_deleted_and_editors_restore(self):
        self.assertEqual((self.deleted["path"], self.deleted["deleted_by"]), ("/lab/data", "bob"))
        self.assertIn("datadeleted by Bob Noyce", await self.words("rita", "/file/trash?team=lab"))
        self.assertIn("The trash is empty", await self.words("bob", "/file/trash"))
        self.assertEqual(
            (await self.api("rita").refusal("POST", f"{self.address}/restore"))[0], 403
        )
        self.assertEqual((await self.api("sam").refusal("POST", f"{self.address}/restore"))[0], 404)
        self.assertEqual(
            await self.api("ann").call("POST", f"{self.address}/restore"), {"path": "/lab/data"}
        )
        self.assertEqual(await self.names("rita", "lab/data"), ["run.csv"])

    async def test_app_restores_a_file_of_a_deleted_folder(self):
        trash = "/remote.php/dav/trashbin/ann"
        self.act_as("ann")
        await self.check(204, "DELETE", f"{trash}/trash")
        _, (address, found) = (
            await self.list(f"{trash}/trash", "nc:trashbin-deleted-by-id")
        ).items()
        self.assertEqual(found[f"{NC}trashbin-deleted-by-id"].text, "bob")
        self.assertIn(f"{address}run.csv", await self.list(address, "oc:id"))
        self.act_as("rita")
        of_rita = address.replace("/ann/", "/rita/")
        await self.check(403, "MOVE", of_rita, destination=f"{trash}/restore/x")
        await self.check(403, "DELETE", of_rita)
        self.act_as("ann")
        await self.check(201, "MOVE", f"{address}run.csv", destination=f"{trash}/restore/x")
        self.assertEqual(await self.names("bob", "lab/data"), ["run.csv"])

    async def test_only_managers_delete_forever_if_there_are_any(self):
        await self.dav("ann", 201, "PUT", "lab/note", b"1")
        await self.dav("ann", 204, "PUT", "lab/note", b"2")
        await self.cloud.groups.update("lab", managers=["ann"])
        form = {"folder": await self.folder_id("bob", "lab"), "name": "note", "number": "all"}
        for name in ("bob", "rita"):
            self.assertEqual((await self.api(name).refusal("DELETE", self.address))[0], 403)
            self.assertNotIn("Empty trash", await self.words(name, "/file/trash?team=lab"))
            await self.browsers[name].post("/file/trash/empty?team=lab")
            await self.browsers[name].post("/file/delete-version", form)
        self.assertEqual((await self.cloud.quotas.usage("lab")).total, 5)
        await self.cloud.groups.update("lab", managers=[])
        await self.browsers["bob"].post("/file/trash/empty?team=lab")
        await self.browsers["bob"].post("/file/delete-version", form)
        self.assertEqual((await Space(self.cloud.files.as_owner("lab")).use()).usage.total, 1)

    async def test_manager_who_only_reads_leaves_deleting_to_the_editors(self):
        await self.cloud.groups.update("lab", managers=["rita"])
        self.assertEqual((await self.api("rita").refusal("DELETE", self.address))[0], 403)
        self.assertIn("or delete them earlier", await self.words("bob", "/file/trash?team=lab"))
        await self.api("bob").call("DELETE", self.address)


class SharingTests(TeamCase):
    async def test_link_stops_when_its_maker_leaves_until_another_takes_it_over(self):
        token, of_ann = await self.link("bob", "/lab/data"), await self.link("ann", "/lab")
        self.assertEqual(await self.link_status(token), 200)
        await self.cloud.groups.remove("lab", "bob")
        self.assertEqual(
            (await self.link_status(token), await self.link_status(of_ann)), (404, 200)
        )
        for name in ("bob", "rita", "sam"):
            self.assertEqual((await self.api(name).call("GET", "/links"))["links"], [])
            for method in ("PATCH", "DELETE"):
                self.assertEqual(
                    (await self.api(name).refusal(method, f"/links/{token}", {}))[0], 404
                )
        self.assertIn(
            "is suspended because bob can no longer edit", await self.words("ann", "/file/shared")
        )
        taken = await self.api("ann").call("PATCH", f"/links/{token}", {})
        self.assertEqual((taken["creator"], taken["path"]), ("ann", "/lab/data"))
        self.assertEqual(await self.link_status(token), 200)
        await self.cloud.accounts.set_enabled("ann", False)
        self.assertEqual(await self.link_status(token), 404)

    async def test_guest_has_the_files_but_not_the_rights_of_a_member(self):
        await self.dav("ann", 201, "PUT", "lab/secret", b"")
        await self.dav("ann", 204, "DELETE", "lab/secret")
        share = await self.api("ann").call(
            "POST", "/shares", {"path": "/lab", "recipient": "sam", "can_edit": True}
        )
        await self.dav("sam", 201, "PUT", "lab/from-sam", b"")
        self.assertEqual((await self.api("sam").refusal("GET", "/team-folders/lab/trash"))[0], 404)
        self.assertEqual(
            (await self.api("sam").refusal("POST", "/links", {"path": "/lab"}))[0], 409
        )
        activity = (await self.api("sam").call("GET", "/activity?path=/lab"))["activity"]
        self.assertEqual([each["path"] for each in activity], ["/lab/from-sam"])
        await self.api("bob").call("DELETE", f"/shares/{share['id']}")
        self.assertEqual(await self.names("sam"), [])

    async def test_guest_can_remove_the_folder_and_gets_it_back_as_a_member(self):
        await self.api("ann").call("POST", "/shares", {"path": "/lab", "recipient": "sam"})
        await self.dav("sam", 204, "DELETE", "lab")
        self.assertEqual((await self.names("sam"), await self.names("ann", "lab")), ([], ["data"]))
        await self.cloud.groups.add("lab", "sam")
        await self.cloud.files.home("sam").trash.empty()
        self.assertEqual(await self.names("sam", "lab"), ["data"])

    async def test_no_share_lets_a_member_keep_the_folder(self):
        for path, recipient in (("/lab/data", "ann"), ("/lab", "bob"), ("/lab", "lab")):
            refusal = await self.api("ann").refusal(
                "POST", "/shares", {"path": path, "recipient": recipient}
            )
            self.assertEqual(refusal, (409, "cannot_share"))

    async def test_own_folder_is_shared_with_a_group_in_every_way(self):
        for name in "abc":
            await self.dav("sam", 201, "MKCOL", name)
        await self.api("sam").call("POST", "/shares", {"path": "/a", "recipient": "Lab"})
        await self.words("sam", "/files/")
        await self.browsers["sam"].post(
            "/file/share", {"folder": ROOT, "name": "b", "do": "share", "user": "lab"}
        )
        found = await self.ocs("GET", "apps/files_sharing/api/v1/sharees", search="la")
        self.assertEqual(
            [each["value"] for each in found["groups"]], [{"shareType": 1, "shareWith": "lab"}]
        )
        self.assertEqual(
            (await self.ocs_status("POST", SHARES, path="/c", shareType=0, shareWith="lab"))[0], 403
        )
        share = await self.ocs(
            "POST", SHARES, path="/c", shareType=1, shareWith="lab", permissions=1
        )
        self.assertEqual(await self.names("rita"), ["a", "b", "c", "lab"])
        await self.dav("bob", 403, "PUT", "c/new", b"")
        self.act_as("sam")
        changed = await self.ocs("PUT", f"{SHARES}/{share['id']}", permissions=15)
        self.assertEqual((changed["share_type"], changed["permissions"]), (1, 15))
        await self.dav("bob", 201, "PUT", "c/new", b"")
        self.assertIn("c The group lab can edit", await self.words("sam", "/file/shared"))
        [first, *_] = (await self.api("sam").call("GET", "/shares"))["shares"]
        await self.browsers["sam"].post("/file/shared", {"share": first["id"]})
        self.assertNotIn(first["path"][1:], await self.names("bob"))
        await self.cloud.groups.remove("lab", "bob")
        self.assertEqual(await self.names("bob"), [])

    async def test_apps_share_from_the_team_folder(self):
        self.act_as("ann")
        link = await self.ocs("POST", SHARES, path="/lab/data/run.csv", shareType=3)
        root = self.act_as("bob")
        for query in ({"path": "/lab/data/run.csv"}, {"path": "/lab/data", "subfiles": "true"}, {}):
            found = await self.ocs("GET", SHARES, **query)
            self.assertEqual(
                [(x["id"], x["path"]) for x in found], [(link["id"], "/lab/data/run.csv")]
            )
        [types] = (
            await self.list(f"{root}/lab/data/run.csv", "oc:share-types", depth="0")
        ).values()
        self.assertEqual([each.text for each in next(iter(types.values()))], ["3"])
        self.act_as("rita")
        self.assertEqual(await self.ocs("GET", SHARES, path="/lab/data/run.csv"), [])
        self.assertEqual((await self.ocs_status("DELETE", f"{SHARES}/{link['id']}"))[0], 404)


class LifetimeTests(TeamCase):
    async def setUp(self):
        await super().setUp()
        self.client = await self.admin()

    async def delete_lab(self, new_owner=None):
        await self.client.call(
            "POST", "/groups/lab/deletion", {"transfer_to": new_owner, "erase_now": True}
        )
        await self.cloud.deletions.complete("lab")

    async def test_link_of_a_deleted_member_does_not_return_with_the_name(self):
        token = await self.link("bob", "/lab/data")
        await self.client.call("DELETE", "/users/bob?erase_now=true")
        await self.cloud.deletions.complete("bob")
        await self.cloud.deletions.release("bob", actor="admin")
        self.now += 1
        await self.cloud.accounts.create("bob", "correct horse")
        await self.cloud.groups.add("lab", "bob")
        self.assertEqual(await self.link_status(token), 404)
        await self.api("bob").call("PATCH", f"/links/{token}", {})
        self.assertEqual(await self.link_status(token), 200)

    async def test_page_gives_the_files_of_a_leaver_to_a_team_folder(self):
        await self.dav("sam", 201, "PUT", "cv", b"1")
        console = await self.pages("admin")
        await console.post("/admin/deletions/sam", {"new_owner": "Lab", "confirm": "sam"})
        await self.cloud.deletions.complete("sam")
        self.assertEqual(await self.names("rita", "lab/sam"), ["cv"])

    async def test_folder_of_a_leaver_differs_from_the_others_in_more_than_case(self):
        await self.dav("ann", 201, "MKCOL", "lab/Sam")
        await self.dav("sam", 201, "PUT", "cv", b"1")
        await self.client.call("DELETE", "/users/sam?transfer_to=lab")
        await self.cloud.deletions.complete("sam")
        self.assertCountEqual(await self.names("rita", "lab"), ["data", "Sam", "sam (2)"])

    async def test_switching_off_suspends_all_access_and_keeps_everything(self):
        token = await self.link("ann", "/lab/data")
        await self.api("ann").call("POST", "/shares", {"path": "/lab/data", "recipient": "sam"})
        await self.cloud.groups.update("lab", has_folder=False)
        self.assertEqual((await self.names("ann"), await self.names("sam")), ([], []))
        await self.dav("sam", 404, "GET", "data/run.csv")
        await self.dav("ann", 404, "GET", "lab/data/run.csv")
        self.assertEqual(await self.link_status(token), 404)
        await self.dav("bob", 201, "MKCOL", "lab")
        await self.cloud.groups.update("lab", has_folder=True)
        self.assertEqual((await self.dav("sam", 200, "GET", "data/run.csv")).body, b"1,2")
        self.assertCountEqual(await self.names("bob"), ["lab", "lab (2)"])
        self.assertEqual(await self.link_status(token), 200)

    async def test_folder_outlives_a_member_and_gets_the_files(self):
        await self.dav("ann", 201, "PUT", "thesis", b"old")
        await self.dav("ann", 204, "PUT", "thesis", b"new")
        await self.api("ann").call("POST", "/shares", {"path": "/thesis", "recipient": "sam"})
        token = await self.link("ann", "/thesis")
        await self.client.call("DELETE", "/users/ann?transfer_to=lab&erase_now=true")
        await self.cloud.deletions.complete("ann")
        self.assertEqual(await self.names("rita", "lab"), ["ann", "data"])
        self.assertEqual(await self.property("rita", "lab", "oc:size"), "6")
        self.assertEqual((await self.dav("sam", 200, "GET", "thesis")).body, b"new")
        [paused] = await self.cloud.given_access.paused("bob")
        await paused.resume("bob")
        self.assertEqual(await self.link_status(token), 200)
        await self.cloud.deletions.release("ann", actor="admin")
        self.assertEqual((await self.dav("bob", 200, "GET", "lab/ann/thesis")).body, b"new")

    async def test_group_with_files_is_deleted_only_after_a_confirmation(self):
        await self.cloud.groups.create("choir", members=["sam"])
        await self.cloud.groups.update("choir", has_folder=True)
        await self.dav("sam", 201, "PUT", "choir/empty", b"")
        for name in ("lab", "choir"):
            refusal = await self.client.refusal("DELETE", f"/groups/{name}")
            self.assertEqual(refusal, (409, "group_has_data"))
        for body in ({}, {"transfer_to": " "}):
            await self.client.refusal("POST", "/groups/lab/deletion", body)
        export = (await self.client.send("GET", "/groups/lab/export")).body
        self.assertEqual(ZipFile(BytesIO(export)).read("files/home/lab/data/run.csv"), b"1,2")
        await self.link("ann", "/lab")
        await self.delete_lab()
        self.assertEqual(await self.cloud.files.tree("ann").mounts(), {})
        for row in (b"files/lab", b"link-index"):
            self.assertFalse((await self.table.scan(row)).cells)

    async def test_share_with_an_empty_group_waits_for_members_after_a_transfer(self):
        await self.cloud.groups.create("choir")
        await self.api("ann").call("POST", "/shares", {"path": "/lab", "recipient": "choir"})
        await self.delete_lab("ann")
        self.assertEqual(await self.cloud.files.tree("choir").mounts(), {})
        await self.cloud.groups.add("choir", "sam")
        self.assertEqual(await self.names("sam", "lab"), ["data"])

    async def test_files_of_a_deleted_group_go_to_a_member(self):
        await self.api("ann").call("POST", "/shares", {"path": "/lab", "recipient": "sam"})
        token, orphaned = await self.link("ann", "/lab"), await self.link("bob", "/lab")
        await self.cloud.groups.remove("lab", "bob")
        await self.delete_lab("ann")
        for name in ("ann", "sam"):
            self.assertEqual((await self.dav(name, 200, "GET", "lab/data/run.csv")).body, b"1,2")
        self.assertEqual(await self.names("rita"), [])
        [paused] = await self.cloud.given_access.paused("ann")
        await paused.resume("ann")
        self.assertEqual(
            (await self.link_status(token), await self.link_status(orphaned)), (200, 404)
        )

        await self.cloud.deletions.release("lab", actor="admin")
        await self.cloud.mail.aliases.replace_target("ann", [])
        await self.cloud.groups.create("lab", members=["ann"])
        await self.cloud.groups.update("lab", has_folder=True)
        self.assertEqual(await self.names("ann", "lab%20(2)"), [])
        await self.dav("ann", 204, "DELETE", "lab")


class CostTests(CostCase):
    async def setUp(self):
        await super().setUp()
        await self.cloud.groups.create("lab", members=["ann"])
        await self.cloud.groups.update("lab", has_folder=True)
        self.home = self.cloud.files.home("ann")
        self.folder = await self.home.resolve(["lab"])

    async def test_adding_and_removing_a_member_costs_the_same_for_any_number_of_files(self):
        costs = []
        for name, files in (("amy", 0), ("bob", 10), ("cyd", 300)):
            for number in range(files):
                await self.home.create_file(self.folder.id, f"{name}{number}", b"")
            await self.cloud.accounts.create(name, "correct horse")
            self.table.cost.clear()
            before = await self.table.put(b"probe", b"probe", b"")
            await self.cloud.groups.add("lab", name)
            await self.cloud.groups.remove("lab", name)
            writes = await self.table.put(b"probe", b"probe", b"") - before
            costs.append(Counter(self.table.cost, writes=writes, bytes=0))
        self.assertGreater(costs[1]["writes"], 4)
        self.assertEqual(*({**each, "bytes": 0} for each in costs[1:]))
