"""Of a fetched and a forwarded message, one is left out only if both have the same content."""

from base64 import encodebytes
from contextlib import closing

from twisted.trial.unittest import TestCase

from penncloud.services.mail.imports.source import Content, SourceMessage
from penncloud.services.mail.mailbox.additions import Evidence, NewEntry
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.summary import HEAD_BYTES, parse_head, summarize
from penncloud.services.mail.other_accounts.arrivals import Arrivals
from penncloud.services.mail.other_accounts.rows import (
    AccountServers,
    FetchPosition,
    MailServer,
    OtherAccount,
)
from penncloud.services.mail.other_accounts.store import AccountStore
from tests.services.mail.world import MailWorld

SERVER = MailServer("mail.uni.test", 993)
ACCOUNT = OtherAccount(
    address="alice@uni.test",
    servers=AccountServers("alice", SERVER, SERVER),
    login=None,
    label="uni",
    position=FetchPosition(1, 0, 0.0),
    checked=0.0,
)


def report(ending="Room 1", file=b"first", last=b"a"):
    """Return a script's mail, which always has the same headers and the same beginning."""
    return (
        b"From: ann@x.test\r\nTo: alice@uni.test\r\nSubject: Report\r\nMessage-ID: <1@x.test>\r\n"
        b"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\n%b%b\r\n--b\r\n"
        b"Content-Disposition: attachment; filename=data.bin\r\n"
        b"Content-Type: application/octet-stream\r\nContent-Transfer-Encoding: base64\r\n\r\n%b--b--\r\n"
    ) % (
        b"This is the usual greeting.\r\n" * 10,
        ending.encode(),
        encodebytes(file + bytes(HEAD_BYTES) + last).replace(b"\n", b"\r\n"),
    )


class FetchedCopyTests(TestCase):
    def setUp(self):
        self.world = MailWorld()

    async def fetch(self, raw):
        common = self.world.cloud
        arrivals = Arrivals(common, self.world.local_delivery, AccountStore(common))
        with closing(Content(len(raw))) as content:
            content.write(raw)
            await arrivals.take(
                "alice", ACCOUNT, SourceMessage(position="1", progress=0, content=content)
            )

    async def forward(self, raw):
        raw = b"Received: by mx.penncloud\r\nReceived: by mx.uni.test\r\n" + raw
        head, writer = raw[:HEAD_BYTES], await self.world.bodies.open()
        await writer.write(raw)
        await writer.finish([mailbox_reference("inbox", "alice")])
        entry = NewEntry(
            token=writer.message_id,
            id=writer.message_id,
            summary=summarize(head, len(raw)),
            evidence=Evidence(head, parse_head(head)),
        )
        await self.world.local_delivery.to_mailboxes(["alice"], entry, may_forward=True)

    async def check(self, first, second):
        await first(report())
        counts = []
        for raw in (report(), report(ending="Room 2"), report(file=b"second"), report(last=b"b")):
            await second(raw)
            counts.append(len((await self.world.mail.mailbox("alice").page("inbox"))[0]))
        self.assertEqual(counts, [1, 2, 3, 4])

    async def test_forwarded_after_fetched(self):
        await self.check(self.fetch, self.forward)

    async def test_fetched_after_forwarded(self):
        await self.check(self.forward, self.fetch)

    async def test_both_fetched(self):
        await self.check(self.fetch, self.fetch)

    async def test_a_copy_in_junk_does_not_count(self):
        async def why_junk(judge, owner, settings, entry):
            return "looks like spam" if entry.summary.headers.text("x-copy") else ""

        self.patch(type(self.world.local_delivery.judge), "why_junk", why_junk)
        for first, second in (
            (self.fetch, self.forward),
            (self.forward, self.fetch),
            (self.fetch, self.fetch),
        ):
            self.world = MailWorld()
            await first(b"X-Copy: 1\r\n" + report())
            await second(report())
            mailbox = self.world.mail.mailbox("alice")
            self.assertEqual([len((await mailbox.page(x))[0]) for x in ("junk", "inbox")], [1, 1])

    async def test_an_entry_has_the_whole_snippet_and_shows_the_own_text(self):
        await self.fetch(b"From: ann@x.test\r\n\r\nYes.\r\n\r\nBob wrote:\r\n> Old\r\n")
        [found] = (await self.world.mail.mailbox("alice").page("inbox"))[0]
        self.assertEqual(found.entry.snippet, "Yes. Bob wrote:")
        self.assertEqual(found.entry.own_text, "Yes.")

    async def test_mail_without_a_return_path_is_no_bounce(self):
        """Providers may omit the header for mail between their own users."""
        fields = (
            b"",
            b"Return-Path: <b@x.test>\r\n",
            b"Return-Path: <>\r\n",
            b"Auto-Submitted: auto-replied\r\n",
        )
        for number, each in enumerate(fields):
            await self.fetch(each + report(ending=str(number)))
        inbox = (await self.world.mail.mailbox("alice").page("inbox"))[0]
        found = [each.entry.return_path for each in sorted(inbox, key=lambda each: each.uid)]
        self.assertEqual(found, ["ann@x.test", "b@x.test", "", ""])

    async def test_a_damaged_copy_does_not_replace_the_fetched_message(self):
        await self.forward(report())
        [row] = [each for each in self.world.table.rows() if each.startswith(b"blob/")]
        self.world.table.damage(row, b"data")
        await self.fetch(report())
        self.assertEqual(len([x async for x in self.world.mail.mailbox("alice").all("inbox")]), 2)
