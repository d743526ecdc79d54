"""Names and emoji as input methods type them."""

# ruff: noqa: RUF001

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.chat.text.emojis import named_emoji
from penncloud.services.chat.text.markup import channel_names, mentioned_names, plain_text


class WideSignTests(SynchronousTestCase):
    def test_mentions(self):
        for text in ("＠ada", "请@ada看一下", "请＠Ada，谢谢", "＠ａｄａ"):
            self.assertEqual(mentioned_names(text), ["ada"], text)

    def test_addresses_and_code_mention_nobody(self):
        for text in ("grace＠ada", "ｇｒａｃｅ＠ａｄａ", "`＠ada`"):
            self.assertEqual(mentioned_names(text), [], text)

    def test_channels(self):
        self.assertEqual(channel_names("见＃实验室，＃ｌａｂ C＃x"), ["实验室", "lab"])

    def test_emoji(self):
        self.assertEqual(plain_text("好：tada： ：wave：：skin-tone-3："), "好🎉 👋🏼")
        self.assertEqual(named_emoji("好：tada："), ["🎉"])

    def test_colons_in_sentences_stay(self):
        for text in ("注意：时间：10：30", "比例：100：1", "状态：OK：完成"):
            self.assertEqual(plain_text(text), text)
