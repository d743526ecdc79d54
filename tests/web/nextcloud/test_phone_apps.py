"""What the sources of Nextcloud's iOS and Android apps expect of shares and ids."""

import re

from msgspec.structs import replace

from penncloud.services.files.tree.entries import Entry
from penncloud.web.nextcloud._ids import client_id
from tests.web.files.case import TermsCase
from tests.web.team_case import SHARES

_IOS = "Mozilla/5.0 (iOS) Nextcloud-iOS/7.2.0"
_DESKTOP = "Mozilla/5.0 (Linux) mirall/3.17.1 (Nextcloud)"
_RIGHTS = b"""<propfind xmlns="DAV:"><prop>
<share-permissions xmlns="http://open-collaboration-services.org/ns"/></prop></propfind>"""


class PhoneTests(TermsCase):
    async def default_permissions(self, agent):
        url = "/ocs/v1.php/cloud/capabilities"
        answer = await self.browser.send("GET", url, None, {"user-agent": agent})
        return int(re.search(r"<default_permissions>(\d+)", answer.text)[1])

    async def rights(self, path):
        """Return the rights as NextcloudKit reads them: by the prefix, and not by the namespace."""
        answer = await self.dav("ann", 207, "PROPFIND", path, _RIGHTS)
        found = re.search(r"<x1:share-permissions[^>]*>(\d+)", answer.text)
        return int(found[1]) if found else 0

    async def unlocks(self, link, password):
        visitor = self.frontend.browser()
        await visitor.get(f"/s/{link['token']}")
        answer = await visitor.post(f"/s/{link['token']}/unlock", {"password": password})
        return answer.status == 303

    async def test_link_keeps_its_password_when_the_placeholder_is_sent_back(self):
        link = await self.share(shareType=3, password="secret")
        await self.change(link, password=link["password"], note="Hello")
        self.assertFalse(await self.unlocks(link, link["password"]))
        self.assertTrue(await self.unlocks(link, "secret"))

    async def test_placeholder_opens_no_link_that_has_got_it_as_its_password(self):
        link, shares = await self.share(shareType=3), self.cloud.files.shares("ann")
        password_hash = await self.cloud.accounts.passwords.hash("***", client="ann")
        [stored] = await shares.links()
        await shares.change_link(replace(stored, password_hash=password_hash))
        self.assertFalse(await self.unlocks(link, "***"))
        code, _ = await self.ocs_status("POST", SHARES, path="/docs", shareType=3, password="***")
        self.assertEqual(code, 403)

    async def test_app_can_offer_all_rights_and_proposes_only_viewing(self):
        for path, rights in (("docs", 31), ("docs/a.txt", 19)):
            self.assertEqual(await self.rights(path), rights)
            proposed = rights & await self.default_permissions(_IOS)
            link = await self.share(path=path, shareType=3, permissions=proposed)
            self.assertEqual(link["permissions"], 1)

    async def test_desktop_app_takes_the_default_as_the_most_that_it_can_give(self):
        self.assertEqual(await self.default_permissions(_DESKTOP), 15)

    async def test_no_permissions_mean_viewing(self):
        self.assertEqual((await self.share(permissions=0))["permissions"], 1)
        await self.dav("bob", 403, "PUT", "docs/a.txt", b"x")
        for fields in ({"shareWith": "sam"}, {"shareType": 3}):
            share = await self.share(permissions=7, **fields)
            self.assertEqual((await self.change(share, permissions=0))["permissions"], 1)

    async def test_no_permissions_do_not_show_what_others_have_uploaded(self):
        link = await self.share(shareType=3, permissions=4)
        self.assertEqual((await self.change(link, permissions=0))["permissions"], 4)

    async def test_id_of_an_upload_has_its_number_before_oc(self):
        file_id = (await self.dav("ann", 201, "PUT", "a.heic", b"x")).header("oc-fileid")
        number, _ = file_id.split("oc")
        self.assertEqual(int(number), int(await self.property("ann", "a.heic", "oc:fileid")))
        self.assertEqual(await self.property("ann", "a.heic", "oc:id"), file_id)

    def test_older_file_keeps_the_id_that_clients_have_stored(self):
        file = Entry("00000000000000f123456789", "a.heic", "file", 0.0)
        self.assertEqual(client_id(file, "ann"), "00000015penncloud")

    async def test_ids_of_shares_fit_an_int_of_java(self):
        shares = [await self.share(), await self.share(shareType=3)]
        self.act_as("bob")
        shares += await self.ocs("GET", SHARES, shared_with_me="true")
        self.assertEqual([0 < int(each["id"]) < 2**31 for each in shares], [True] * 3)

    async def test_suggestions_have_all_lists_that_android_requires(self):
        found = await self.ocs("GET", SHARES.replace("/shares", "/sharees"), search="bob")
        for lists in (found, found["exact"]):
            self.assertLessEqual(
                {"users", "groups", "remotes", "remote_groups", "emails"}, {*lists}
            )
