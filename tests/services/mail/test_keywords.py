"""The keywords of labels, and the names for those that apps have set."""

from hypothesis import given, settings
from hypothesis import strategies as st
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.mail.mailbox.keywords import keyword_for, label_keywords, name_for


class KeywordTests(SynchronousTestCase):
    def test_keywords_for_programs_are_no_labels(self):
        hidden = "\\Seen \\Inbox $Forwarded NonJunk Junk $NotJunk $MDNSent $MailFlagBit0 Old $sent-by-ada"
        flags = [*hidden.split(), "$Label1", "Taxes", "TAXES", "$Work", "junkyard"]
        self.assertEqual(label_keywords(flags), {"$label1", "taxes", "$work", "junkyard"})

    def test_names_return_although_their_encoding_has_lost_its_case(self):
        for name in ("Büro", "Größe", "Sécurité", "Año 2026", "Работа", "Važné", "Tom & co"):
            self.assertEqual(name_for(keyword_for(name)), name)

    def test_names_of_later_thunderbirds_are_decoded(self):
        self.assertEqual(name_for("b=c3=bcro=20=e5=b7=a5"), "Büro 工")

    def test_a_keyword_that_cannot_be_decoded_is_its_own_name(self):
        for keyword in (keyword_for("工作"), "=ff", "=00", "_", "&a-"):
            self.assertEqual(name_for(keyword), keyword)

    @settings(derandomize=True, database=None, deadline=None)
    @given(st.text(min_size=1, max_size=20))
    def test_any_name_gives_an_atom_with_a_printable_name(self, name):
        (keyword,) = label_keywords([keyword_for("x" + name)])
        self.assertTrue(name_for(keyword).isprintable())
