"""Causes that arrive as plain English are recognized for their reader."""

from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n import Locale, speaking
from penncloud.platform.i18n.catalogues import VALUE, catalogue_of
from penncloud.services.base.causes import translate_cause


def german(text):
    with speaking(Locale("de")):
        return translate_cause(text)


class CauseTests(SynchronousTestCase):
    def test_each_listed_cause_gets_its_own_translation(self):
        lines = Path(__file__).with_name("causes.txt").read_text().partition("\n\n")[2].splitlines()
        for text in (each for each in lines if " " in each):
            english, translated = (
                VALUE.sub(r"<\1>", x) for x in (text, catalogue_of("de").find("", text))
            )
            self.assertEqual(german(english), translated)
            self.assertEqual(translate_cause(english), english)

    def test_known_parts_are_translated_and_paths_stay(self):
        self.assertEqual(
            german("/mnt/my {disk}: not writable: Permission denied"),
            "/mnt/my {disk}: nicht beschreibbar: Permission denied",
        )
        self.assertEqual(
            german("Settings: too many requests; slow down"),
            "Settings: zu viele Anfragen; slow down",
        )

    def test_other_texts_stay(self):
        for text in (
            "",
            "No space left on device",
            "the new driver is not installed",
            "a: " * 5000,
        ):
            self.assertEqual(german(text), text)
