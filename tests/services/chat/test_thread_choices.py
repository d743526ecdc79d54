"""Following and leaving threads."""

from tests.services.chat.case import NotifyingChatCase


class ThreadChoiceTests(NotifyingChatCase):
    def choose(self, user, root, follows, channel="general"):
        access = self.open(user, channel)
        self.do(self.chat.thread_choices.choose(access, user, root.id, follows=follows))

    def test_a_follower_gets_later_replies(self):
        root = self.say("Plan")
        self.say("Before", thread=root.id)
        self.choose("berta", root, follows=True)
        self.say("After", thread=root.id)
        self.assertEqual((self.texts(), self.threads("berta")), (["After"], [("Plan", ["After"])]))

    def test_who_has_left_hears_nothing_until_named_or_replying(self):
        for author, text in (("anna", "@berta?"), ("berta", "Back")):
            root = self.say("Plan", "berta")
            self.say("First", thread=root.id)
            self.choose("berta", root, follows=False)
            self.say("Second", thread=root.id)
            self.assertEqual((self.texts(), self.threads("berta")), ([], []))
            self.say(text, author, thread=root.id)
            self.say("Third", thread=root.id)
            self.assertIn("Third", self.texts())
            self.choose("berta", root, follows=False)

    def test_a_loaded_root_is_not_read_again(self):
        root, access = self.say("Plan", "berta"), self.open("berta", "general")
        is_following = self.chat.thread_choices.is_following
        self.assertTrue(self.do(is_following(access, "berta", root.id)))
        self.patch(type(access.history), "get_many", None)
        self.assertTrue(self.do(is_following(access, "berta", root.id, [root])))

    def test_who_is_not_a_member_can_leave_a_thread_and_a_namesake_has_not_left_it(self):
        lab = self.do(self.chat.channels.create("anna", "lab"))
        root = self.say("Plan", channel="lab")
        self.say("@berta?", channel="lab", thread=root.id)
        self.assertEqual(self.threads("berta"), [("Plan", ["@berta?"])])
        self.choose("berta", root, follows=False, channel="lab")
        self.assertEqual((self.texts(), self.threads("berta")), ([], []))
        self.do(self.world.delete("berta"))
        self.assertEqual(self.do(self.chat.thread_choices.of(lab.channel.id, root.id)), {})

    def test_who_leaves_a_public_channel_hears_only_mentions_from_its_threads(self):
        self.do(self.chat.channels.create("anna", "lab", members=["berta"]))
        own, followed = self.say("Own", "berta", channel="lab"), self.say("Plan", channel="lab")
        self.say("Note", "berta", channel="lab", thread=own.id)
        self.choose("berta", followed, follows=True, channel="lab")
        self.do(self.chat.channels.remove(self.open("berta", "lab"), "berta"))
        for root in (own, followed):
            self.say("Reply", channel="lab", thread=root.id)
        self.assertEqual((self.texts(), self.threads("berta")), ([], []))
        self.say("@berta?", channel="lab", thread=own.id)
        self.say("Later", channel="lab", thread=own.id)
        self.assertEqual(len(self.texts()), 1)
        self.do(self.chat.channels.add(self.open("anna", "lab"), ["berta"]))
        self.say("Welcome back", channel="lab", thread=followed.id)
        self.assertIn("Welcome back", self.texts())

    def test_following_ends_with_the_access(self):
        self.private_channel()
        root = self.say("Secret", channel="lab")
        self.choose("berta", root, follows=True, channel="lab")
        self.remove_berta()
        self.say("Reply", channel="lab", thread=root.id)
        self.assertEqual((self.texts(), self.threads("berta")), ([], []))
