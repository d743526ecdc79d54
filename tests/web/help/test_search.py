"""The search of the manual."""

from twisted.trial.unittest import SynchronousTestCase

from bench.help_search import top_pages
from penncloud.platform.resources import manual_dir
from penncloud.web.core.help_links import Reader
from penncloud.web.help._manual import Manual
from penncloud.web.help._pages import parse_page
from penncloud.web.help._search import search
from penncloud.web.help._vocabulary import Vocabulary

PAGE = parse_page(
    "using/a",
    "# Mail\n## Add a signature\nEach signature ends a message.\n## Signing\nMail is signed.\n"
    "## Log out\n\n<!-- keywords: end session -->\n\nClick the button.\n",
)


def anchors(question):
    vocabulary = Vocabulary(each.folded for each in PAGE.sections)
    hits, _ = search([PAGE], Reader("member"), question, vocabulary)
    return [hit.url.partition("#")[2] for hit in hits]


class WordTests(SynchronousTestCase):
    def test_a_word_finds_its_forms_but_no_longer_words(self):
        self.assertEqual(anchors("signs"), ["signing"])

    def test_a_phrase_finds_its_synonyms(self):
        for question in ("Sign out", "sign-out", "logout", "signing out"):
            self.assertEqual(anchors(question), ["log-out"], question)

    def test_an_unknown_word_is_completed_or_corrected(self):
        for question in ("signat", "singature"):
            self.assertEqual(anchors(question), ["add-a-signature"], question)

    def test_keywords_are_found_but_not_shown(self):
        self.assertEqual(anchors("sessions"), ["log-out"])
        self.assertEqual(anchors('"session"'), [])
        self.assertEqual(PAGE.sections[-1].markdown.strip(), "Click the button.")


class ManualTests(SynchronousTestCase):
    def test_everyday_questions_find_their_page(self):
        manual = Manual(manual_dir)
        for role, question, page in (
            ("member", "Sign out", "using/account"),
            ("member", "Rules", "using/organizing-mail"),
            ("member", "do not disturb", "using/notifications"),
            ("member", "closed tab lost my text", "using/word"),
            ("member", "undo changes to a file from yesterday", "using/files"),
            ("member", "no wifi", "using/offline"),
            ("admin", "logs", "running/monitor"),
            ("admin", "downgrade", "running/upgrade"),
            ("admin", "preview upgrade", "running/upgrade"),
            ("admin", "mail never arrived", "running/mail-log"),
            ("admin", "married", "running/renaming"),
            ("admin", "blacklist", "running/spam"),
            ("admin", "move to new server", "running/backup"),
            ("admin", "forgot admin password", "running/accounts"),
            ("admin", "server died", "running/machines"),
            ("admin", "photo won't open", "running/damaged-files"),
        ):
            self.assertIn(page, top_pages(manual, Reader(role), question), question)

    def test_questions_of_a_volunteer_find_their_section_first(self):
        manual = Manual(manual_dir)
        reader = Reader("admin")
        for question, section in (
            ("add another computer", "machines#add-a-machine"),
            ("new disk", "disks#move-the-contents-to-another-disk"),
            ("file is corrupted", "damaged-files"),
            ("new treasurer", "deleting-accounts#when-a-member-leaves"),
        ):
            hits, _ = search(manual.pages_for(reader), reader, question, manual.vocabulary)
            self.assertEqual(hits[0].url, f"/help/running/{section}", question)

    def test_terms_of_the_distributed_system_find_the_tour_first(self):
        manual = Manual(manual_dir)
        for role in ("visitor", "member", "admin"):
            for question in ("two-phase commit", "bloom filter", "Bloom filters", "2PC", "sstable"):
                pages = top_pages(manual, Reader(role), question)
                self.assertEqual(pages[:1], ["running/tour"], (role, question))

    def test_all_keywords_stand_directly_below_a_heading(self):
        pages = Manual(manual_dir).pages_for(Reader("admin"))
        guides = [each for each in pages if not each.name.startswith("developing/")]
        misplaced = [x.name for x in guides for each in x.sections if "<!-- keyw" in each.markdown]
        self.assertEqual(misplaced, [])
