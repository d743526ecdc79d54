"""The address book of a group. tests/rights/rows/group_contacts.py has who may do what."""

from tests.rights.rows.contacts import CARD
from tests.rights.rows.dav import make
from tests.visibility.world import TEAM
from tests.web.group_case import MEMBER, GroupCase

KEY = f"{TEAM}~default"
API = f"/api/v1/contacts/books/{KEY}/contacts"


class GroupContactsTests(GroupCase):
    def setUp(self):
        super().setUp()
        self.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"address_book": True})
        fields = {"full_name": "Dora Donor", "groups": ["Donors"]}
        name = self.ann.do(f"POST {API}", fields).json["name"]
        self.card = f"/contacts/books/{KEY}/cards/{name}"

    def test_apps_find_it_under_the_name_of_the_group(self):
        listing = self.bob.do("PROPFIND /addressbooks/bob/").body
        self.assertIn(f"/addressbooks/bob/{KEY}/", listing)
        self.assertIn(f"displayname>{TEAM}<", listing)

    def test_it_counts_for_the_group(self):
        usages = [self.wait(self.cloud.quotas.usage(x)).parts for x in (TEAM, "ann")]
        self.assertEqual([bool(each.get("contacts")) for each in usages], [True, False])

    def test_moving_a_contact_out_leaves_it_in_the_trash_for_the_others(self):
        contact = self.wait(self.cloud.contacts.get("bob", KEY, self.card.rpartition("/")[2]))
        self.wait(self.cloud.contacts.move("bob", contact, "default"))
        [item] = self.ann.items("/trash", "items")
        self.assertEqual(self.bob.ask(f"DELETE /api/v1/trash/{item['id']}").status, 403)
        self.assertEqual(self.ken.items("/trash", "items"), [])
        restored = self.ann.do(f"POST /api/v1/trash/{item['id']}/restore", {})
        self.assertIn(self.card, restored.body)

    def test_deleting_a_private_contact_group_leaves_the_shared_one(self):
        fields = {"full_name": "Old Copy", "groups": ["Donors"]}
        self.bob.do("POST /api/v1/contacts/books/default/contacts", fields)
        for expected in ([{"title": "Donors"}], []):
            self.bob.do("POST /contacts/groups", group="Donors", delete="yes")
            self.assertEqual(self.ann.items("/contacts/groups", "groups"), expected)

    def test_reader_gets_no_buttons_that_change_it(self):
        self.assertIn(f"{self.card}/edit", self.bob.get(self.card))
        self.admin.do(f"PATCH /api/v1/groups/{TEAM}", {"readers": ["bob"]})
        page = self.bob.get(self.card)
        self.assertIn("Dora Donor", page)
        self.assertNotIn(f"{self.card}/edit", page)

    def test_app_of_a_former_member_cannot_take_its_key(self):
        self.admin.do(f"DELETE {MEMBER}/bob")
        self.assertFalse(
            self.bob.ask(f"MKCOL /addressbooks/bob/{KEY} {make('a:addressbook')}").is_ok
        )
        self.bob.do(f"MKCOL /addressbooks/bob/own~book {make('a:addressbook')}")
        self.bob.do(f"PUT /addressbooks/bob/own~book/new.vcf {CARD}")

    def test_it_goes_to_the_group_that_gets_the_data(self):
        self.admin.do("POST /api/v1/groups", {"name": "office", "members": ["ken"]})
        self.admin.do("PATCH /api/v1/groups/office", {"address_book": True, "folder": True})
        self.admin.do(f"POST /api/v1/groups/{TEAM}/deletion", {"transfer_to": "office"})
        self.world.settle()
        self.assertIn("Dora Donor", self.ken.get("/contacts"))
        self.assertNotIn("Dora Donor", self.bob.get("/contacts"))
