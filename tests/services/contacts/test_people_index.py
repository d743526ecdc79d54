"""The search in the texts of the directory's cards. The oracle compares every value."""

from random import Random

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.contacts.people_index import CardTexts, Substring


class CardTextsTests(SynchronousTestCase):
    def test_finds_every_substring_after_changes_in_many_blocks(self):
        random, texts, names = Random(1), CardTexts(1), {}
        for _ in range(400):
            user, name = f"user{random.randrange(200)}", "".join(random.choices("abcdef", k=6))
            if random.random() < 0.1:
                texts.put(user, {})
                names.pop(user, None)
            else:
                texts.put(user, {"FN": name})
                names[user] = name
        for length in (0, 1, 2, 3, 4, 6):
            for name in random.sample(sorted(names.values()), 10):
                text = name[:length]
                containing = {user for user, each in names.items() if text in each}
                starting = {user for user, each in names.items() if each.startswith(text)}
                self.assertEqual(texts.users_with(Substring("FN", text)), containing)
                self.assertEqual(texts.users_with(Substring("FN", text, True)), starting)
        self.assertEqual(texts.users_with(Substring("FN", "xyz")), set())
