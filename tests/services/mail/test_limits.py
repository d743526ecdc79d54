"""Steps that take long are limited for a whole message, not for each of its parts."""

import regex
from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.text_index.words import parse_phrase
from penncloud.services.mail.message import contents, html
from penncloud.services.mail.message.invitation import parse_invitation
from tests.services.mail.forms import multi, part, tnef, winmail


class WinmailTests(SynchronousTestCase):
    def test_long_text_is_compared_with_few_files_and_the_others_are_shown(self):
        converted, as_text = [], html.as_text
        self.patch(html, "as_text", lambda *given: converted.append(1) or as_text(*given))
        files = [winmail(tnef({0x1000: f"text{number}"})) for number in range(20)]
        found = contents.read(multi("mixed", part("text/html", "a" * 200_000), *files))
        self.assertEqual((len(converted), len(found.plain)), (4, 21))


class PhraseTests(SynchronousTestCase):
    def test_pattern_is_compiled_once_and_only_for_a_text_with_its_first_word(self):
        compiled, compile_ = [], regex.compile
        self.patch(
            regex, "compile", lambda *given, **more: compiled.append(1) or compile_(*given, **more)
        )
        phrase = parse_phrase("one two")
        self.assertEqual((phrase.is_in("three"), len(compiled)), (False, 0))
        self.assertEqual(
            (phrase.is_in("one, two"), phrase.is_in("two one"), len(compiled)), (True, False, 1)
        )


class InvitationTests(SynchronousTestCase):
    def test_event_with_a_very_long_zone_is_shown(self):
        event = (
            f"BEGIN:VEVENT\nSUMMARY:Tea\nDTSTART;TZID={'e/' * 2000}x:20260504T100000\nEND:VEVENT\n"
        )
        self.assertEqual(parse_invitation(f"BEGIN:VCALENDAR\n{event}").start.zone, "e/" * 50)
