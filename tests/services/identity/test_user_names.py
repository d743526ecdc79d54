"""Names of users as people type and paste them."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.identity.user_names import AmbiguousNames, user_name, user_names

DOMAINS = ["a.test", "Maße.test"]


class UserNameTests(SynchronousTestCase):
    def test_addresses_from_a_quoted_header_of_outlook(self):
        text = "Ann Lee <a@b.test<mailto:a@b.test>>; Bo <bo@c.test <mailto:bo@c.test> >"
        self.assertEqual(user_names(text, ["c.test"]), ["a@b.test", "bo"])

    def test_spellings_of_a_user(self):
        for text in (
            *("ada", "Ada", " ADA\t", "\xa0ada\u200b", "@ada", "“ada”", "ada,", "\uff41da"),
            *("ada@a.test", "Ada@A.Test.", "ada@maße.test", "ada@xn--mae-6ka.test"),
            *("<ada@a.test>", "mailto:ada@a.test", "Ada Lovelace <ada@a.test>;"),
            *('"Lovelace, Ada" <ada@a.test>', "Ada (ada@a.test)", "Ada [mailto:ada@a.test]"),
        ):
            self.assertEqual(user_name(text, DOMAINS), "ada", text)

    def test_other_domains_never_mean_a_user(self):
        for text in (
            *("ada@b.test", "ada@masse.test", "ada@sub.a.test", "ada@a.test.b.test", "ada@"),
            *("ada <ada@b.test>", "ada@a.test <ada@b.test>", "ada@b.test@a.test", "@ada@b.test"),
        ):
            self.assertFalse(is_valid_name(user_name(text, DOMAINS)), text)


class ListTests(SynchronousTestCase):
    def test_separators_and_pasted_lists(self):
        for text in (
            "ada, grace; linus",
            "Ada Grace\tLinus ada,",
            "ada\r\ngrace@a.test\n\nlinus\n",
            "ada\uff0cgrace、linus",
            "Ada Lovelace <ada@a.test>, Grace Hopper <grace@a.test>, linus",
            "Ada Lovelace <ada@a.test> Grace Hopper (grace@a.test) linus",
            'ada, "Hopper, Grace" <grace@a.test>, linus@a.test <linus@a.test>',
            "Lovelace, Ada <ada@a.test>; Hopper, Grace <grace@a.test>; 'Linus' <linus@a.test>",
        ):
            self.assertEqual(user_names(text, DOMAINS), ["ada", "grace", "linus"], text)

    def test_a_word_that_may_be_a_user_or_part_of_a_name_is_asked_about(self):
        for text in ("Grace, Maria <maria@a.test>", "ada Grace Hopper <grace@a.test>"):
            self.assertRaises(AmbiguousNames, user_names, text, DOMAINS)

    @settings(max_examples=200, derandomize=True, deadline=None, database=None)
    @given(st.lists(st.sampled_from([*' ,;\n<>()"@', "Ada", "kim@b.test", "ada@a.test"])))
    def test_a_foreign_address_never_becomes_a_user(self, pieces):
        try:
            self.assertNotIn("kim", user_names("".join(pieces), DOMAINS))
        except AmbiguousNames as error:
            self.assertIn("one person or several", str(error))
