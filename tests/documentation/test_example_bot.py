"""The bot in docs/using/bots.md works."""

import os
import re
from pathlib import Path
from unittest import mock

from twisted.internet.threads import deferToThread

from penncloud.services.base.rights import SYSTEM
from tests.harness.chat import say
from tests.web.api.case import ApiCase

_PAGE = Path(__file__).parents[2] / "docs/using/bots.md"


class BotTests(ApiCase):
    async def test_the_bot_answers_once(self):
        token, _ = await self.cloud.api_tokens.create(
            "ada", "bot", ["chat"], None, actor="ada", requester=SYSTEM
        )
        self.enterContext(mock.patch.dict(os.environ, CLOUD=self.frontend.url, TOKEN=token))
        bot = {"__name__": "bot"}
        exec(re.search(r"```python\n(.*?)```", _PAGE.read_text(), re.DOTALL)[1], bot)
        cursor = await deferToThread(bot["answer"], "")
        ping = await say(self.cloud, "grace", "ping")
        for _ in range(2):
            await deferToThread(bot["answer"], cursor)
        general = await self.cloud.chat.channels.open("ada", "general")
        replies = await general.history.following(thread=ping.id)
        self.assertEqual([(each.author, each.text) for each in replies.messages], [("ada", "pong")])
