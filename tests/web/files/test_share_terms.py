"""Expiry, hidden downloads, partial rights and notes of shares and links."""

import io
import json
import re
import zipfile

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.files.home.searches import search_names
from penncloud.services.files.tree.cells import FEW_MOUNTS
from penncloud.services.files.tree.entries import ROOT, Denied, Entry, NoSuchEntry
from penncloud.web.core.forms import Form
from penncloud.web.nextcloud._share_fields import ShareFields
from tests.harness.jobs import run_due_jobs
from tests.web.api.case import PASSWORD
from tests.web.files.case import MIDNIGHT, TODAY, TermsCase
from tests.web.team_case import SHARES


def attributes(**value):
    return json.dumps([{"scope": "permissions", "key": "download", **value}])


class ExpiryTests(TermsCase):
    async def test_shares_with_users_and_groups_end_after_their_last_day(self):
        share = await self.share(shareWith="sam", expireDate=TODAY)
        self.assertEqual(share["expiration"], f"{TODAY} 00:00:00")
        await self.change(await self.share(shareType=1, shareWith="lab"), expireDate=TODAY)
        self.assertIn("shared a folder", await self.words("bob", "/notifications"))
        self.now = MIDNIGHT - 3
        for name in ("sam", "bob"):
            await self.dav(name, 200, "GET", "docs/a.txt")
        for name in ("sam", "bob"):
            await self.dav(name, 404, "GET", "docs/a.txt")
            self.assertNotIn("docs", await self.names(name))
            self.assertEqual(await search_names(self.cloud.files.home(name), "a.txt", 5), [])
            self.assertNotIn("shared a folder", await self.words(name, "/notifications"))

    async def test_running_transfers_and_streams_notice_the_expiry(self):
        await self.share(expireDate=TODAY)
        home, entry_id = self.cloud.files.home("bob"), await self.folder_id("ann", "docs")
        upload = await home.upload(await self.folder_id("bob", "docs"), "late")
        state = await self.cloud.files.shares("ann").state(entry_id)
        self.now = MIDNIGHT
        self.assertNotEqual(await self.cloud.files.shares("ann").state(entry_id), state)
        with self.assertRaises(NoSuchEntry):
            await upload.finish()
        with self.assertRaises(NoSuchEntry):
            await home.places.confirm_share(entry_id)

    async def test_remembered_etag_of_the_root_changes_at_the_expiry(self):
        for number in range(FEW_MOUNTS):
            await self.cloud.accounts.create(name := f"owner{number}", PASSWORD)
            folder = await self.cloud.files.home(name).create_folder(ROOT, name)
            await self.cloud.files.shares(name).share(folder, "bob", can_edit=False)
        await self.share(expireDate=TODAY)
        etag = await self.property("bob", "", "d:getetag")
        self.assertEqual(await self.property("bob", "", "d:getetag"), etag)
        self.now = MIDNIGHT
        self.assertNotEqual(await self.property("bob", "", "d:getetag"), etag)

    async def test_another_share_outlasts_the_expired_one(self):
        await self.share(expireDate=TODAY)
        await self.share(shareType=1, shareWith="lab", permissions=1)
        self.now = MIDNIGHT
        await self.dav("bob", 403, "PUT", "docs/a.txt", b"x")
        await self.cloud.files.clean_up("ann")
        await self.dav("bob", 200, "GET", "docs/a.txt")

    async def test_job_deletes_the_grant_that_older_servers_would_follow(self):
        await self.share(expireDate=TODAY)
        for self.now, count in ((MIDNIGHT - 3000, 1), (MIDNIGHT + 1, 0)):
            await run_due_jobs(self.cloud.jobs, self.table, self.cloud.environment)
            self.assertEqual(len(await self.cloud.files.shares("ann").grants()), count)

    async def test_past_day_ends_a_share_until_the_day_is_removed(self):
        share = await self.share()
        for day in ("0001-01-01", "1969-12-31", "2020-01-01"):
            await self.change(share, expireDate=day)
            await self.change(share, permissions=1, note="still over")
            await self.dav("bob", 404, "GET", "docs/a.txt")
        for day in ("9999-12-31", ""):
            await self.change(share, expireDate=day)
            await self.dav("bob", 200, "GET", "docs/a.txt")

    async def test_past_day_ends_a_link(self):
        link = await self.change(await self.share(shareType=3), expireDate="2020-01-01")
        self.assertEqual(await self.link_status(link["token"]), 404)

    async def test_api_keeps_the_settings_that_a_request_leaves_out(self):
        body = {"path": "/docs", "recipient": "bob"}
        terms = {"last_day": TODAY, "hide_download": True, "note": "For Monday"}
        await self.api("ann").call("POST", "/shares", body | terms)
        share = await self.api("ann").call("POST", "/shares", body | {"can_edit": True})
        self.assertEqual({key: share[key] for key in terms}, terms)
        self.act_as("bob")
        [got] = await self.ocs("GET", SHARES, shared_with_me="true")
        self.assertEqual(
            (got["expiration"][:10], got["hide_download"], got["note"]), tuple(terms.values())
        )
        self.assertEqual(await self.property("bob", "docs", "nc:note"), "For Monday")
        self.assertEqual(await self.property("bob", "docs/a.txt", "oc:permissions"), "SDNVW")
        words = await self.words("bob", "/file/share?folder=root&name=docs")
        self.assertIn(f"Until {TODAY}. Cannot download files. For Monday", words)


class PermissionTests(TermsCase):
    async def test_each_bit_allows_only_its_own_changes(self):
        await self.dav("bob", 201, "PUT", "mine", b"x")
        for bit in (2, 4, 8):
            top = f"bit{bit}"
            await self.dav("ann", 201, "COPY", "docs", to=top)
            for name in "bcd":
                await self.dav("ann", 201, "PUT", f"{top}/{name}", b"x")
            share = await self.share(path=top, permissions=1 + bit)
            self.assertEqual(share["permissions"], 1 + bit)
            for needed, status, method, path, to in (
                (2, 204, "PUT", f"{top}/a.txt", None),
                (2, 204, "COPY", "mine", f"{top}/a.txt"),
                (2, 201, "MOVE", f"{top}/b", f"{top}/renamed"),
                (4, 201, "PUT", f"{top}/new", None),
                (4, 201, "MKCOL", f"{top}/folder", None),
                (4, 201, "COPY", "mine", f"{top}/copy"),
                (8, 204, "DELETE", f"{top}/c", None),
                (8, 201, "MOVE", f"{top}/d", "taken"),
                (10, 204, "MOVE", f"{top}/a.txt", f"{top}/sub"),
            ):
                body = b"x" if method == "PUT" else None
                await self.dav("bob", status if needed == bit else 403, method, path, body, to=to)

    async def test_upload_cannot_replace_a_file_that_has_appeared_meanwhile(self):
        await self.share(permissions=5)
        folder = await self.folder_id("bob", "docs")
        upload = await self.cloud.files.home("bob").upload(folder, "new", overwrite=True)
        await self.dav("ann", 201, "PUT", "docs/new", b"x")
        with self.assertRaises(Denied):
            await upload.finish()

    async def test_rights_of_several_shares_add_up(self):
        await self.share(permissions=5, hideDownload="true")
        await self.share(shareType=1, shareWith="lab", permissions=1)
        await self.dav("bob", 200, "GET", "docs/a.txt")
        await self.dav("bob", 403, "DELETE", "docs/a.txt")

    async def test_suggested_recipients_come_in_pages(self):
        address = SHARES.replace("/shares", "/sharees")
        pages = [await self.ocs("GET", address, page=page, perPage=2) for page in (1, 2, 3)]
        names = [[each["label"] for each in page["users"]] for page in pages]
        self.assertEqual(names, [["bob", "rita"], ["sam"], []])

    async def test_fields_without_effect_are_named_but_not_refused(self):
        share = await self.share(expireDate="soon", password="x", attributes="{", note="n" * 2000)
        self.assertEqual((share["expiration"], len(share["warnings"])), (None, 4))
        link = await self.share(path="/docs/a.txt", shareType=3, permissions=9, publicUpload="true")
        self.assertEqual((link["permissions"], len(link["warnings"])), (1, 2))


class DownloadTests(TermsCase):
    async def test_recipient_can_view_but_take_no_copy(self):
        await self.dav("ann", 201, "PUT", "docs/b.png", b"png")
        share = await self.share()
        etag = await self.property("bob", "docs/sub", "d:getetag")
        await self.change(share, attributes=attributes(enabled=False))
        self.assertNotEqual(await self.property("bob", "docs/sub", "d:getetag"), etag)
        for method in ("GET", "COPY", "MOVE"):
            await self.dav("bob", 403, method, "docs/a.txt", to="mine")
        pages, folder = await self.pages("bob"), await self.folder_id("bob", "docs")
        for address in (
            "/files/docs/b.png",
            "/files/docs/a.txt?view=1",
            f"/file/zip?folder={folder}",
        ):
            self.assertEqual((await pages.get(address)).status, 403)
        self.assertEqual((await pages.get("/files/docs/b.png?view=1")).body, b"png")
        everything = zipfile.ZipFile(io.BytesIO((await pages.get("/file/zip?folder=root")).body))
        self.assertNotIn("a.txt", str(everything.namelist()))

    async def test_recipient_cannot_attach_or_stream_a_file(self):
        share = await self.share(path="/docs/a.txt", hideDownload="true")
        status, answer = await self.script(
            "bob", "/chat/c/general/attachments/copy", path="root/a.txt"
        )
        self.assertEqual(status, 403, answer)
        self.act_as("bob")
        direct = await self.ocs_status(
            "POST", "apps/dav/api/v1/direct", fileId=share["file_source"]
        )
        self.assertEqual(direct[0], 403)
        pages = await self.pages("bob")
        fields = {"csrf": pages.csrf, "token": "a" * 32, "cloud": "root/a.txt"}
        body = "".join(
            f'--b\r\nContent-Disposition: form-data; name="{name}"\r\n\r\n{value}\r\n'
            for name, value in fields.items()
        )
        headers = {"content-type": "multipart/form-data; boundary=b"}
        saved = await pages.send("POST", "/mail/save", f"{body}--b--\r\n".encode(), headers)
        self.assertIn("without downloads", saved.text)

    async def test_field_that_a_phone_repeats_does_not_undo_its_switch(self):
        share = await self.share(attributes=attributes(value=False))
        share = await self.change(share, hideDownload="false", note="x")
        self.assertEqual(share["hide_download"], 1)
        share = await self.change(share, hideDownload="true", attributes=attributes(value=True))
        self.assertEqual(share["hide_download"], 0)
        link = await self.share(shareType=3)
        for text, number in (("true", 1), ("false", 0)):
            link = await self.change(link, hideDownload=text, attributes=link["attributes"])
            self.assertEqual(link["hide_download"], number)

    async def test_link_shows_its_note_and_no_downloads(self):
        await self.dav("ann", 201, "PUT", "docs/b.png", b"png")
        link = await self.share(shareType=3, hideDownload="true", note="<b>Hi", label="Press")
        self.assertEqual((link["note"], link["label"]), ("<b>Hi", "Press"))
        visitor, url = self.frontend.browser(), f"/s/{link['token']}"
        for path in ("", "/b.png"):
            page = (await visitor.get(url + path)).text
            self.assertIn("&lt;b&gt;Hi", page)
            self.assertNotRegex(page, "Press|Download")
            self.assertEqual((await visitor.get(f"{url}{path}?download=1")).status, 403)
        self.assertNotIn("Download", (await visitor.get(f"{url}/b.png?preview=1")).text)


class SharingAgainTests(TermsCase):
    async def test_share_comes_back_from_the_trash_with_a_notification(self):
        await self.share(shareWith="sam")
        await self.dav("sam", 204, "DELETE", "docs")
        await self.share(shareWith="sam")
        await self.dav("sam", 200, "GET", "docs/a.txt")
        self.assertEqual((await self.cloud.files.home("sam").trashed()).entries, ())
        self.assertEqual((await self.words("sam", "/mail")).count("ann shared “docs”"), 2)

    async def test_new_share_brings_back_what_was_shared_with_a_group(self):
        await self.share(shareType=1, shareWith="lab")
        await self.dav("bob", 204, "DELETE", "docs")
        await self.share()
        await self.dav("bob", 200, "GET", "docs/a.txt")

    async def test_of_a_group_only_those_are_told_who_had_removed_it(self):
        await self.share(shareType=1, shareWith="lab")
        await self.dav("bob", 204, "DELETE", "docs")
        await self.share(shareType=1, shareWith="lab")
        for name, count in (("bob", 2), ("rita", 1)):
            self.assertEqual((await self.words(name, "/mail")).count("ann shared “docs”"), count)

    async def test_change_of_settings_leaves_it_in_the_trash(self):
        share = await self.share(shareWith="sam")
        await self.dav("sam", 204, "DELETE", "docs")
        await self.change(share, note="For Monday")
        self.assertEqual(await self.names("sam"), [])


class PasswordTests(TermsCase):
    async def test_password_leads_to_the_page_that_asked_for_it(self):
        root = f"/s/{(await self.share(shareType=3, password='secret'))['token']}"
        for url in (f"{root}/sub", f"{root}/a.txt?preview=1"):
            visitor = self.frontend.browser()
            page = await visitor.get(url)
            for password in ("wrong", "secret"):
                target = re.search(r'name="next" value="([^"]*)"', page.text)[1]
                page = await visitor.post(f"{root}/unlock", {"password": password, "next": target})
            self.assertEqual(page.header("location"), url)

    async def test_password_leads_to_no_page_outside_the_link(self):
        root = f"/s/{(await self.share(shareType=3, password='secret'))['token']}"
        visitor = self.frontend.browser()
        await visitor.get(root)
        for target in ("//example.org", "/logout"):
            page = await visitor.post(f"{root}/unlock", {"password": "secret", "next": target})
            self.assertEqual(page.header("location"), root)


class MoveTests(TermsCase):
    async def setUp(self):
        await super().setUp()
        await self.share(shareWith="sam")
        self.token = await self.link("ann", "/docs/a.txt")
        await self.dav("ann", 201, "MKCOL", "other")
        await self.link("ann", "/other")
        self.ended = ["The share of “docs” with sam", "The link to “docs/a.txt”"]

    async def move(self, target, address="/file/move"):
        target, items = await self.folder_id("ann", target), [{"name": "docs", "version": ""}]
        return (await self.script("ann", address, folder=ROOT, target=target, items=items))[1]

    async def test_page_learns_before_and_after_a_move_what_ends(self):
        self.assertEqual(await self.move("other", "/file/endings"), {"would_end": []})
        preview = {"would_end": self.ended, "would_apply": ["The team folder of lab"]}
        self.assertEqual(await self.move("lab", "/file/endings"), preview)
        self.assertEqual(await self.link_status(self.token), 200)
        self.assertEqual((await self.move("lab"))["ended"], self.ended)
        self.assertEqual(await self.link_status(self.token), 404)

    async def test_preview_says_who_has_access_in_the_new_folder(self):
        await self.share()
        await self.link("ann", "/lab")
        preview = await self.move("lab", "/file/endings")
        kept = "The share of “docs” with bob, who still has access in the new folder"
        self.assertEqual(preview["would_end"], [kept, *self.ended])
        self.assertEqual(preview["would_apply"], ["The team folder of lab", "The link to “lab”"])

    async def test_form_without_scripts_is_answered_with_what_has_ended(self):
        pages = await self.pages("ann")
        await pages.get("/files/")
        form = f"csrf={pages.csrf}&folder=root&item=:docs&target_path=/lab".encode()
        headers = {"content-type": "application/x-www-form-urlencoded", "accept": "text/html"}
        self.assertIn(self.ended[0], (await pages.send("POST", "/file/move", form, headers)).text)

    async def test_refused_move_ends_nothing(self):
        await self.dav("ann", 201, "MKCOL", "lab/docs")
        self.assertNotIn("ended", await self.move("lab"))

    async def test_move_by_a_program_causes_a_mail(self):
        await self.dav("ann", 201, "MOVE", "docs", to="lab/docs")
        self.assertIn("Shares and links for “docs” were removed", await self.words("ann", "/mail"))


class FieldTests(SynchronousTestCase):
    @settings(derandomize=True, deadline=None, database=None, max_examples=50)
    @given(
        st.sampled_from(["expireDate", "attributes", "hideDownload", "note", "publicUpload"]),
        st.text() | st.text('[]{}":,1') | st.builds(attributes, value=st.lists(st.none())),
    )
    def test_no_value_makes_a_share_fail(self, name, text):
        sent = ShareFields(Form({name: [text]}), Entry("1", "docs", "folder", 0.0))
        self.assertTrue(sent.of_share(None)["can_edit"])
