"""A delegated mailbox with the client library `imapclient`, and in a session that waits."""

from imapclient import IMAPClient
from twisted.internet.threads import deferToThread

from tests.imap.world import HELLO, PASSWORD, SessionTestCase

_INBOX = "Shared/alice/INBOX"
_RESET = b"Message-ID: <1.private-link@penncloud>\r\nSubject: Reset\r\n\r\ntext\r\n"


class DelegationTests(SessionTestCase):
    async def setUp(self):
        await super().setUp()
        cloud = self.world.mail.cloud
        self.delegation = cloud.mail.delegation
        for each in (_RESET, HELLO):
            await self.world.deliver(each, "alice")
        account = await cloud.accounts.get("alice")
        await self.delegation.grant("alice", "bob", cloud.environment.now() + 3600, account)

    async def test_a_client_reads_and_files_all_but_private_mail(self):
        await self.world.deliver(_RESET.replace(b"<1", b"<2"), "alice")

        def use():
            with IMAPClient("127.0.0.1", self.world.port, ssl=False, timeout=30) as client:
                client.login("bob", PASSWORD)
                self.assertIn(_INBOX, [name for _, _, name in client.list_sub_folders()])
                self.assertEqual(client.select_folder(_INBOX)[b"EXISTS"], 1)
                self.assertEqual(client.search(["TEXT", "text"]), [2])
                self.assertIn(HELLO, client.fetch([2], ["BODY[]"])[2][b"BODY[]"])
                client.move([2], "Shared/alice/Archive")

        await deferToThread(use)
        actions, _ = await self.delegation.actions("alice", None, 10)
        self.assertEqual([each.kind for each in actions], ["moved", "read"])

    async def test_a_waiting_session_ends_with_the_delegation(self):
        client = await self.world.client("bob")
        await client.command(f"SELECT {_INBOX}")
        client.sendLine(b"i IDLE")
        await client.line()
        await self.delegation.remove("alice", "bob")
        self.assertEqual(
            await client.line(), "* BYE You no longer have access to the selected mailbox"
        )
