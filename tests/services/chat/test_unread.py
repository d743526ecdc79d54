"""Unread counts, compared with a model that lists the messages and counts them."""

import random

from tests.services.chat.case import ChatCase

USERS = ("anna", "berta", "carl")


class UnreadTests(ChatCase):
    def count(self, user):
        return self.unread(user)["general"]

    def delete(self, message):
        self.do(self.messages.delete(self.open(message.author), message.id))

    def test_own_message_is_not_unread_and_leaves_earlier_ones_unread(self):
        self.say("one")
        self.assertEqual(self.count("anna"), 0)
        self.say("two", "berta")
        self.say("three")
        self.assertEqual((self.count("anna"), self.count("berta"), self.count("carl")), (1, 2, 3))

    def test_deleted_message_is_not_unread_and_hides_no_later_one(self):
        self.delete(self.say("one"))
        self.assertEqual(self.count("berta"), 0)
        self.do(self.lists.mark_read(self.open("berta")))
        self.say("two")
        self.assertEqual((self.count("berta"), self.count("carl")), (1, 1))

    def test_own_message_shows_a_hidden_conversation(self):
        direct = self.do(self.channels.direct("anna", ["berta"]))
        self.do(self.lists.set_closed(direct, True))
        self.say("one", channel=direct.channel.id)
        self.assertEqual(self.unread("anna")["anna", "berta"], 0)

    def test_random_actions(self):
        choices = random.Random(115)
        messages, unread = [], {user: set() for user in USERS}
        for step in range(250):
            self.clock.advance(2)
            user = choices.choice(USERS)
            action = choices.choice(
                ("post", "post", "reply", "delete", "read", "read all", "unread")
            )
            chosen = choices.choice(messages[-6:]) if messages else None
            if action == "post" or chosen is None:
                messages.append(self.say("text", user))
                for other in set(USERS) - {user}:
                    unread[other].add(messages[-1].id)
            elif action == "reply":
                self.say("text", user, thread=chosen.id)
            elif action == "delete":
                self.delete(chosen)
                messages.remove(chosen)
                unread = {name: ids - {chosen.id} for name, ids in unread.items()}
            elif action == "read":
                self.do(self.lists.mark_read(self.open(user), chosen.id))
                unread[user] = {each for each in unread[user] if each > chosen.id}
            elif action == "read all":
                self.do(self.lists.mark_read(self.open(user)))
                unread[user] = set()
            else:
                self.do(self.lists.mark_unread(self.open(user), chosen.id))
                unread[user] = {each.id for each in messages if each.id >= chosen.id}
            for name in USERS:
                self.assertEqual(self.count(name), len(unread[name]), (step, action, name))
