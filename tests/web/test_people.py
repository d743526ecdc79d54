"""Names, photos and time zones in pages, apps and the API, and the field for choosing people."""

from __future__ import annotations

import base64
import html
import json
import re
from io import BytesIO
from zipfile import ZipFile

from PIL import Image

from penncloud.services.files.tree.entries import ROOT
from penncloud.services.identity.profiles import DIRECTORY_ROW, Photo, ProfileChange
from penncloud.services.mail.settings.mail_settings import read_settings
from penncloud.web.admin import _users
from tests.harness.chat import say
from tests.harness.costs import CostCase
from tests.web.api.case import ApiCase
from tests.web.mail.mail_case import MailCase
from tests.web.multipart_forms import post_profile

JUERGEN = "Jürgen <b>Müller"
ESCAPED = html.escape(JUERGEN)


def picture():
    """Return a JPEG file that is red at the top when it is turned upright, and tells its camera."""
    image = Image.new("RGB", (900, 600), "blue")
    image.paste("red", (0, 0, 450, 600))
    exif = Image.Exif()
    exif.update({0x0112: 6, 0x0110: "Secret camera"})
    output = BytesIO()
    image.save(output, "JPEG", exif=exif)
    return output.getvalue()


class ProfileTests(ApiCase):
    async def browser(self, name):
        browser = self.frontend.browser()
        await browser.log_in(name)
        return browser

    async def test_card_has_the_local_time_and_ways_to_write(self):
        await self.cloud.people.update("ada", full_name=JUERGEN, time_zone="Asia/Kolkata")
        ada, grace = await self.browser("ada"), await self.browser("grace")
        card = (await grace.get("/people/ada/card")).text
        self.assertIn(ESCAPED, card)
        self.assertRegex(card, r"\d\d:\d\d</time> local time \(Kolkata\)")
        self.assertIn('href="/chat/with/ada"', card)
        self.assertNotIn("local time", (await ada.get("/people/grace/card")).text)
        self.assertIn("Edit profile", (await ada.get("/people/ada/card")).text)
        for name in ("nobody", "no%20name"):
            self.assertEqual((await ada.get(f"/people/{name}/card")).status, 404)

    async def test_photo_is_upright_and_without_metadata_and_only_for_users(self):
        ada, grace = await self.browser("ada"), await self.browser("grace")
        self.assertEqual((await post_profile(ada, full_name=JUERGEN, photo=picture())).status, 303)
        home = (await ada.get("/")).text
        self.assertIn(f"Hello, {ESCAPED}", home)
        url = re.search(r'<img class="avatar" src="([^"]+)"', home)[1]
        for address, kind, side in ((url, "PNG", 128), (f"{url}&size=large", "JPEG", 512)):
            answer = await grace.get(address)
            image = Image.open(BytesIO(answer.body))
            self.assertEqual((image.format, image.size), (kind, (side, side)))
            self.assertGreater(image.getpixel((side - 2, 2))[0], 200)
            self.assertGreater(image.getpixel((2, side - 2))[2], 200)
            self.assertNotIn(b"Secret camera", answer.body)
            self.assertIn("immutable", answer.header("cache-control"))
        self.assertEqual((await self.frontend.browser().get(url)).status, 303)
        await post_profile(ada, full_name=JUERGEN, photo=b"", remove_photo="yes")
        self.assertEqual((await grace.get(url)).status, 404)

    async def test_refused_form_keeps_what_was_typed_and_stores_nothing(self):
        ada = await self.browser("ada")
        for fields, message in (
            ({"photo": b"<svg xmlns='http://www.w3.org/2000/svg'/>"}, "is not an image"),
            ({"time_zone": "Atlantis"}, "“Atlantis” is not a time zone"),
        ):
            answer = await post_profile(ada, full_name="Ada L", **fields)
            self.assertEqual(answer.status, 400)
            self.assertIn(message, answer.text)
            self.assertIn('value="Ada L"', answer.text)
        self.assertEqual((await post_profile(ada, full_name="Ada L", csrf="wrong")).status, 403)
        self.assertEqual((await self.ada.call("GET", "/account"))["full_name"], "")

    async def test_only_administrators_change_the_profiles_of_others(self):
        path, change = "/users/grace/profile", {"full_name": "Grace H"}
        answer = await post_profile(await self.browser("ada"), f"/admin{path}", **change)
        self.assertEqual(answer.status, 403)
        self.assertEqual(await self.ada.refusal("PATCH", path, change), (403, "insufficient_scope"))
        admin = await self.browser("admin")
        self.assertEqual((await admin.get("/admin/users/nobody/profile")).status, 404)
        await post_profile(admin, f"/admin{path}", **change)
        self.now += 1
        await self.admin.call("PATCH", path, {"time_zone": "tokyo"})
        self.now += 1
        await post_profile(await self.browser("ada"), "/account/profile", full_name="Ada L")
        self.assertEqual(await self.audited(1), ["admin: change profile: grace"])
        user = await self.admin.call("GET", "/users/grace")
        self.assertEqual((user["full_name"], user["time_zone"]), ("Grace H", "Asia/Tokyo"))

    async def test_administrators_create_and_find_users_by_their_full_names(self):
        admin = await self.browser("admin")
        await admin.get("/admin/add-user")
        form = {"name": "jm", "password": "correct horse"}
        self.assertEqual(
            (await admin.post("/admin/add-user", form | {"full_name": "a@b"})).status, 400
        )
        await admin.post("/admin/add-user", form | {"full_name": JUERGEN})
        await self.admin.call("POST", "/users", form | {"name": "al", "full_name": "Anna Müllner"})
        await self.cloud.groups.create("mull")
        self.patch(_users, "MAX_NATURAL", 2)
        for text, names in (("M%C3%9CLL", ["al", "jm"]), ("mull+jur", ["jm"]), ("gra", ["grace"])):
            page = (await admin.get(f"/admin/users?q={text}")).text
            self.assertEqual(re.findall(r'class="user" href="/admin/users/(\w+)', page), names)
            self.assertNotIn("More users may match", page)
        self.assertIn(ESCAPED, (await admin.get("/admin/users/jm")).text)
        self.patch(_users, "MAX_FOUND", 1)
        self.assertIn("More users may match", (await admin.get("/admin/users?q=mull")).text)

    async def test_page_of_a_user_tells_where_the_invitation_went(self):
        await self.cloud.accounts.create_invited("kim", "kim@uni.example")
        page = (await (await self.browser("admin")).get("/admin/users/kim")).text
        for text in ("<dd>kim ·", ">Invited<", "kim@uni.example"):
            self.assertIn(text, page)

    async def test_api_changes_and_finds_a_profile(self):
        change = {"full_name": JUERGEN, "photo": base64.b64encode(picture()).decode()}
        changed = await self.ada.call("PATCH", "/account/profile", change)
        self.assertEqual((changed["full_name"], changed["has_photo"]), (JUERGEN, True))
        del changed["language"], changed["region"]
        self.assertEqual(await self.admin.call("GET", "/people?q=jur"), {"people": [changed]})
        self.assertEqual(await self.admin.call("GET", "/people/ada@penncloud"), changed)
        photo = await self.admin.call("GET", "/people/ada/photo")
        self.assertEqual(Image.open(BytesIO(base64.b64decode(photo["content"]))).format, "JPEG")
        await self.ada.call("PATCH", "/account/profile", {"photo": None})
        self.assertEqual(await self.ada.refusal("GET", "/people/ada/photo"), (404, "no_such_photo"))
        refusal = await self.ada.refusal("PATCH", "/account/profile", {"full_name": "a@b"})
        self.assertEqual(refusal, (409, "bad_profile"))

    async def test_profile_is_exported_and_deleted(self):
        await self.cloud.people.change("ada", ProfileChange(JUERGEN, "Berlin", Photo(b"s", b"l")))
        pieces = [piece async for piece in self.cloud.exports.zip("ada", actor="admin")]
        archive = ZipFile(BytesIO(b"".join(pieces)))
        account = json.loads(archive.read("identity/account.json"))
        self.assertEqual((account["full_name"], account["time_zone"]), (JUERGEN, "Europe/Berlin"))
        self.assertEqual(archive.read("identity/photo.jpg"), b"l")
        await self.cloud.deletions.start("ada", actor="admin", erase_now=True)
        await self.cloud.deletions.complete("ada")
        cells = (await self.frontend.table.scan(DIRECTORY_ROW.row())).cells
        names = {each.col.rpartition(b"/")[2] for each in cells if each.value}
        self.assertEqual(names, {b"admin", b"grace"})
        self.assertIsNone(await self.cloud.people.photo("ada", is_large=False))

    async def test_chat_shows_authors(self):
        await self.cloud.people.change("ada", ProfileChange(JUERGEN, photo=Photo(b"s", b"l")))
        await say(self.cloud, "ada", "Hello", "12345678")
        grace = await self.browser("grace")
        page = (await grace.get("/chat")).text
        self.assertIn(f'<bdi title="ada">{ESCAPED}</bdi>', page)
        self.assertIn("/people/ada/photo?id=", page)

    async def test_shares_and_links_have_the_name_and_zone_of_their_owner(self):
        await self.cloud.people.update("ada", full_name=JUERGEN, time_zone="Pacific/Auckland")
        await self.cloud.files.home("ada").create_folder(ROOT, "Plans")
        await self.ada.call("POST", "/shares", {"path": "/Plans", "recipient": "grace"})
        grace = await self.browser("grace")
        self.assertIn(f"shared by {ESCAPED}", (await grace.get("/files/")).text)
        self.assertIn(f"{ESCAPED} shared “Plans”", (await grace.get("/mail")).text)
        for zone, hour in (("Pacific/Auckland", 11), ("Pacific/Honolulu", 10), ("", 0)):
            await self.cloud.people.update("ada", time_zone=zone)
            link = await self.ada.call(
                "POST", "/links", {"path": "/Plans", "last_day": "2030-01-05"}
            )
            self.assertEqual(link["last_day"], "2030-01-05")
            stored = await self.cloud.sharing.find_link("ada", link["id"])
            self.assertEqual(stored.access.expires % 86_400, hour * 3600)
        page = await self.frontend.browser().get(f"/s/{link['id']}")
        self.assertIn(f"Shared by {ESCAPED}", page.text)

    async def test_apps_get_the_name_and_photo(self):
        await self.cloud.people.change("ada", ProfileChange(JUERGEN, photo=Photo(b"s", b"l")))
        app, dav = self.ada.browser, "/remote.php/dav"
        app.headers["OCS-APIRequest"] = "true"
        user = json.loads((await app.get("/ocs/v2.php/cloud/user?format=json")).body)["ocs"]["data"]
        self.assertEqual((user["id"], user["display-name"]), ("ada", JUERGEN))
        body = (
            b'<propfind xmlns="DAV:"><prop>'
            b'<owner-display-name xmlns="http://owncloud.org/ns"/></prop></propfind>'
        )
        self.assertIn(
            ESCAPED, (await app.send("PROPFIND", f"{dav}/files/ada", body, {"depth": "1"})).text
        )
        large = await app.get("/index.php/avatar/ada/512")
        self.assertEqual((large.body, large.header("content-type")), (b"l", "image/jpeg"))
        self.assertEqual((await app.get(f"{dav}/avatars/ada/512.png")).body, b"s")
        await self.cloud.people.change("ada", ProfileChange(photo=None))
        drawn = await app.get("/index.php/avatar/ada/512")
        self.assertEqual(Image.open(BytesIO(drawn.body)).size, (512, 512))
        self.assertNotEqual(drawn.header("etag"), large.header("etag"))


class MailTests(MailCase):
    async def setUp(self):
        await super().setUp()
        self.cloud = self.frontend.context.cloud

    async def test_lists_have_the_present_name_and_photo_of_a_colleague(self):
        await self.write(self.alice, to="bob", subject="Before", text="x")
        await self.bob.get("/mail")
        await self.cloud.people.change("alice", ProfileChange(JUERGEN, photo=Photo(b"s", b"l")))
        for path in ("/", "/mail", "/mail/search?q=before", await self.only(self.bob)):
            page = (await self.bob.get(path)).text
            self.assertIn(ESCAPED, page, path)
            self.assertIn("/people/alice/photo", page, path)

    async def test_sent_mail_and_vacation_replies_have_the_full_name(self):
        await self.cloud.people.update("alice", full_name="Alice Liddell")
        await self.bob.post("/mail/settings/name", {"name": "Bob Noyce"})
        self.assertEqual((await self.cloud.people.get("bob")).full_name, "Bob Noyce")
        await self.bob.post("/mail/settings/vacation", {"text": "Away", "last_day": "2099-12-31"})
        await self.write(self.alice, to="bob", subject="Hello", text="x")
        for browser, sender in ((self.bob, "Alice Liddell <alice"), (self.alice, "Bob Noyce <bob")):
            raw = (await browser.get(f"{await self.only(browser)}/raw")).text
            self.assertIn(f"From: {sender}@penncloud>", raw)

    async def test_forged_sender_gets_neither_name_nor_photo(self):
        await self.cloud.people.change("alice", ProfileChange(JUERGEN, photo=Photo(b"s", b"l")))
        path = await self.deliver(b"Received: from x.org\r\nFrom: alice@penncloud\r\n\r\n")
        for each in ("/mail", path):
            page = (await self.bob.get(each)).text
            self.assertIn("alice@penncloud", page)
            self.assertNotIn(ESCAPED, page)
            self.assertNotIn("/people/alice/photo", page)

    async def test_chosen_zone_counts_before_that_of_the_browser(self):
        await self.write(self.alice, to="bob", subject="Hello", text="x")
        self.assertIn(" UTC</time>", (await self.bob.get("/mail")).text)
        self.bob.cookies["penncloud_zone"] = "Asia/Kolkata"
        self.assertIn(" IST</time>", (await self.bob.get("/mail")).text)
        await self.cloud.people.update("bob", time_zone="Asia/Tokyo")
        self.assertIn(" JST</time>", (await self.bob.get("/mail")).text)
        self.assertIn(" JST, ", (await self.bob.get(f"{await self.only(self.bob)}/reply")).text)
        await self.bob.post("/mail/settings/vacation", {"text": "Away", "last_day": "2099-12-31"})
        vacation = (await read_settings(self.cloud.mail.mailbox("bob"))).vacation
        self.assertEqual(vacation.until % 86_400, 15 * 3600)
        self.assertIn('value="2099-12-31"', (await self.bob.get("/mail/settings")).text)


class FieldTests(MailCase):
    async def setUp(self):
        await super().setUp()
        cloud = self.frontend.context.cloud
        await cloud.people.update("bob", full_name="Jürgen Müller")
        await cloud.groups.create("jury", members=["bob"])

    async def suggestions(self, url, text):
        page = (await self.alice.get(f"{url}?q={text}")).text
        return [html.unescape(each) for each in re.findall(r'data-value="([^"]*)"', page)]

    async def chips(self, url, text):
        """Return the values of the chips, wrong ones after "!", or the message for an unclear text."""
        page = (await self.alice.post(f"{url}/chips", {"text": text})).text
        found = re.findall(r'data-text="([^"]*)"[^>]*?( data-problem="[^"]*")?>', page)
        return [html.unescape("!" * bool(wrong) + value) for value, wrong in found] or page.strip()

    async def test_each_kind_suggests_what_it_takes(self):
        await self.write(self.alice, to="Ann Jürs <ann@x.org>", subject="s", text="x")
        for text in ("jur", "J%C3%BCr"):
            self.assertEqual(await self.suggestions("/people/users", text), ["bob"])
            self.assertEqual(await self.suggestions("/people/owners", text), ["bob", "jury"])
            self.assertEqual(
                await self.suggestions("/mail/recipients", text),
                ["Ann Jürs <ann@x.org>", "Jürgen Müller <bob@penncloud>", "jury@penncloud"],
            )

    async def test_pasted_list_has_its_wrong_entries_marked(self):
        text = "Alice <ALICE@penncloud>; jury; nobody; kim@x.org"
        self.assertEqual(
            await self.chips("/people/users", text), ["alice", "!jury", "!nobody", "!kim@x.org"]
        )
        self.assertEqual(
            await self.chips("/people/owners", text), ["alice", "jury", "!nobody", "!kim@x.org"]
        )
        self.assertEqual(
            await self.chips("/mail/recipients", "bob, jury, nobody, kim@x.org, x@"),
            ["Jürgen Müller <bob@penncloud>", "jury@penncloud", "!nobody", "kim@x.org", "!x@"],
        )

    async def test_full_name_stands_for_its_only_user(self):
        self.assertEqual(
            await self.chips("/people/users", "alice; Muller Jurgen"), ["alice", "bob"]
        )
        await self.frontend.context.cloud.people.update("alice", full_name="Bob Jury")
        self.assertEqual(await self.chips("/people/owners", "bob jury"), ["bob", "jury"])
        await self.frontend.context.cloud.people.update("alice", full_name="Jurgen Muller")
        for url in ("/people/users", "/mail/recipients"):
            self.assertIn("write alice or bob", await self.chips(url, "Jürgen Müller"))

    async def test_family_name_can_come_first_with_a_comma(self):
        text = "Müller, Jürgen; Alice, Jury"
        self.assertEqual(await self.chips("/people/owners", text), ["bob", "alice", "jury"])
        await self.frontend.context.cloud.people.update("alice", full_name="Jury Bob")
        self.assertEqual(await self.chips("/people/owners", "bob, jury"), ["bob", "jury"])
        self.assertIn("write alice or bob, jury", await self.chips("/people/owners", "Bob, Jury"))

    async def test_full_names_can_be_listed_with_addresses(self):
        text = "Jürgen Müller; jury\nalice@penncloud"
        self.assertEqual(await self.chips("/people/owners", text), ["bob", "jury", "alice"])
        for text in ("Jürgen Müller <kim@x.org>", "Jürgen Müller\n <kim@x.org>"):
            self.assertNotIn("bob", str(await self.chips("/mail/recipients", text)))

    async def test_full_name_does_not_catch_pasted_usernames(self):
        for full_name, pasted in (
            ("Bob", "“bob”"),
            ("Bob", "bob\xa0"),
            ("Bob Jury", "bob\xa0jury"),
        ):
            await self.frontend.context.cloud.people.update("alice", full_name=full_name)
            self.assertEqual((await self.chips("/people/owners", pasted))[0], "bob", pasted)
        self.assertIn("write alice or bob, jury", await self.chips("/people/owners", "Bob Jury"))

    async def test_unclear_text_gets_a_question(self):
        self.assertIn("or two?", await self.chips("/mail/recipients", "Bob, Kim <kim@x.org>"))
        self.assertIn("or several?", await self.chips("/people/users", "bob Kim <alice@penncloud>"))

    async def test_visitors_learn_no_names(self):
        for url in ("/people/users", "/people/owners", "/mail/recipients"):
            self.assertEqual((await self.frontend.browser().get(f"{url}?q=j")).status, 303)


class DirectoryCostTests(CostCase):
    user = "admin"

    async def add(self, number):
        name = f"user{number:03}"
        await self.cloud.accounts.create_without_password(name)
        await self.cloud.people.update(name, full_name=f"Anna {'Other' if number else 'Müller'}")
        await say(self.cloud, name, "Hello", "12345678")

    async def requests(self):
        return {
            "suggestions": ("Anna", "GET", "/people/owners?q=ann"),
            "recipients": ("Müller", "GET", "/mail/recipients?q=anna+mu"),
            "chat": ("Anna Other", "GET", "/chat"),
            "search": ("Müller", "GET", "/admin/users?q=mull"),
        }

    async def test_names_and_searches_cost_the_same_with_more_users(self):
        self.patch(_users, "MAX_NATURAL", 20)
        await self.check_costs(55, 110)
