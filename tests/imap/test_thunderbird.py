"""Commands that Thunderbird 140 sent to the server, recorded and sent again."""

from __future__ import annotations

from twisted.internet import reactor
from twisted.trial.unittest import TestCase

from tests.imap.world import ImapWorld

_OPEN_INBOX = [
    ("namespace", '* NAMESPACE (("" "/")) NIL NIL'),
    ('ID ("name" "Thunderbird" "version" "140.12.0")', '* ID ("name" "PennCloud")'),
    ("ENABLE UTF8=ACCEPT", "* ENABLED UTF8=ACCEPT"),
    (
        'list (subscribed) "" "*" return (special-use)',
        '* LIST (\\Trash \\Subscribed \\HasNoChildren) "/" "Trash"',
    ),
    ('list "" "INBOX"', '* LIST (\\HasNoChildren) "/" "INBOX"'),
    ('select "INBOX"', "* 8 EXISTS"),
    ('getquotaroot "INBOX"', '* QUOTAROOT "INBOX" ""'),
    ("UID fetch 1:* (FLAGS)", "* 8 FETCH (UID 8 FLAGS (\\Recent))"),
    (
        "UID fetch 1:8 (UID RFC822.SIZE FLAGS BODY.PEEK[HEADER.FIELDS (From To Cc Bcc Subject Date"
        " Message-ID Priority X-Priority References Newsgroups In-Reply-To Content-Type Reply-To)])",
        "Subject: m7",
    ),
    ("UID fetch 1:8 (UID RFC822.SIZE BODY.PEEK[])", "text 7"),
    (
        "UID fetch 1 (UID BODY.PEEK[HEADER.FIELDS (Content-Type Content-Transfer-Encoding)]"
        " BODY.PEEK[TEXT]<0.2048>)",
        " BODY[TEXT]<0> {8}",
    ),
    ("noop", "OK Done"),
    ("UID fetch 9:* (FLAGS)", "* 8 FETCH (UID 8 FLAGS (\\Recent))"),
]
_READ = [("uid store 1 +Flags (\\Seen)", "* 1 FETCH (UID 1 FLAGS (\\Seen \\Recent))")]
_STAR = [("uid store 2 +Flags (\\Flagged)", "* 2 FETCH (UID 2 FLAGS (\\Flagged \\Recent))")]
_DELETE = [('uid move 3 "Trash"', "* 3 EXPUNGE"), ("noop", "OK Done")]
_ARCHIVE = [
    ('create "Archive/2026"', "OK Done"),
    ('subscribe "Archive/2026"', "OK Done"),
    ('list "" "Archive/2026"', '* LIST (\\HasNoChildren) "/" "Archive/2026"'),
    ('uid move 5 "Archive/2026"', "* 4 EXPUNGE"),
]
_MARK_AS_JUNK = [
    ("uid store 7 +FLAGS (Junk)", "* 5 FETCH (UID 7 FLAGS (Junk \\Recent))"),
    ("check", "OK Done"),
    ("uid store 7 -FLAGS (NonJunk)", "* 5 FETCH (UID 7 FLAGS (Junk \\Recent))"),
]
_OPEN_JUNK = [('select "Junk"', "* 0 EXISTS"), ('getquotaroot "Junk"', "OK Done")]


class ThunderbirdTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = await ImapWorld.start(reactor)
        for number in range(8):
            await self.world.deliver(b"Subject: m%d\r\n\r\ntext %d\r\n" % (number, number))

    async def tearDown(self) -> None:  # type: ignore[override]
        await self.world.stop()

    async def test_recorded_conversation(self) -> None:
        client = await self.world.client("")
        await client.command("authenticate PLAIN AGJvYgBjb3JyZWN0IGhvcnNl")
        actions = [_OPEN_INBOX, _READ, _STAR, _DELETE, _ARCHIVE, _MARK_AS_JUNK, _OPEN_JUNK]
        for command, expected in [command for action in actions for command in action]:
            response = await client.command(command)
            self.assertEqual(response[-1][:3], "OK ", command)
            self.assertIn(expected, response, command)
            # Thunderbird waits for new mail whenever it has nothing else to do.
            if command.startswith(("uid", "noop")):
                client.sendLine(b"idle IDLE")
                self.assertEqual(await client.line(), "+ Waiting for changes")
                client.sendLine(b"DONE")
                self.assertEqual(await client.line(), "idle OK Done")

        mailbox = self.world.mailbox()
        sizes = {status.folder.name: status.messages for status in await mailbox.folders()}
        self.assertEqual((sizes["Trash"], sizes["Archive/2026"]), (1, 1))
        flags = [each.flags async for each in mailbox.flags("inbox")]
        self.assertEqual(flags[:2], [{"\\Seen"}, {"\\Flagged"}])
