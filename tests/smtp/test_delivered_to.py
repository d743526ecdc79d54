"""The address at which a message has reached a mailbox: in its entry, in filters and in searches."""

from penncloud.services.base.rights import SYSTEM
from penncloud.services.mail.delivery.local_delivery import LocalDelivery
from penncloud.services.mail.search.query import Circumstances, parse_query
from penncloud.services.mail.settings.filters import FilterCondition, MailFilter
from penncloud.store.table import Unavailable
from tests.smtp.forwarding_case import ForwardingCase, letter


class DeliveredToTests(ForwardingCase):
    async def setUp(self):
        super().setUp(other_domains=("bücher.test",))
        await self.world.mail.aliases.put("sales", ["bob"])
        await self.group(members=["bob", "carol"])
        self.bob = self.world.mail.mailbox("bob")

    def newest(self, owner):
        return self.inbox(owner)[0].entry.delivered_to.removesuffix("@penncloud")

    async def test_mail_from_servers_and_users_has_it(self):
        for names, expected in (
            ("BOB carol+x", ["", "carol+x"]),
            ("team", ["team", "team"]),
            ("team sales", ["sales", "team"]),
            ("team sales bob", ["", "team"]),
            ("bob@xn--bcher-kva.test carol", ["bob@bücher.test", ""]),
        ):
            to = [x if "@" in x else f"{x}@penncloud" for x in names.split()]
            await self.receive(*to, message=letter(subject=names))
            self.assertEqual([self.newest("bob"), self.newest("carol")], expected)
            await self.send(*to, token=names)
            self.assertEqual([self.newest("bob"), self.newest("carol")], expected)

    async def test_forwarded_mail_has_its_target(self):
        await self.forward("carol", "sales", keep_copy=True)
        await self.receive("carol+x")
        self.assertEqual([self.newest("bob"), self.newest("carol")], ["sales", "carol+x"])

    async def test_repeated_delivery_does_not_reveal_a_hidden_recipient(self):
        await self.forward("carol", "admin", keep_copy=True)
        to_mailboxes = LocalDelivery.to_mailboxes

        async def fail_for_target(delivery, owners, *arguments, **options):
            if list(owners) == ["admin"]:
                raise Unavailable("down")
            return await to_mailboxes(delivery, owners, *arguments, **options)

        patch = self.patch(LocalDelivery, "to_mailboxes", fail_for_target)
        with self.assertRaises(Unavailable):
            await self.send("carol@penncloud", "sales@penncloud")
        self.assertEqual(await self.counts("admin"), [0])
        patch.restore()
        self.runner()
        self.pass_time(600, 60)
        self.assertEqual([self.newest("bob"), self.newest("admin")], ["sales", ""])

    async def test_filters_compare_it_instead_of_the_header(self):
        alias, main = (
            FilterCondition("delivered_to", f"{x}@penncloud", "is") for x in ("Sales", "bob")
        )
        filters = [
            MailFilter([alias], move_to="Archive"),
            MailFilter([FilterCondition("from", "ann"), main], move_to="Trash"),
        ]
        await self.world.mail.rules.set_filters("bob", self.bob, filters, SYSTEM)
        self.assertEqual(await self.world.mail.rules.filters(self.bob), filters)
        for to, folder in (("sales", "archive"), ("bob", "trash"), ("team", "inbox")):
            await self.receive(to, message=letter(subject=to, fields=b"To: sales@penncloud\r\n"))
            self.assertEqual(await self.counts("bob", folder=folder), [1])

    async def test_search_finds_it(self):
        for to in ("sales", "team", "bob"):
            fields = b"Delivered-To: old@far.org\r\n" * (to == "team")
            await self.receive(to, "alice", message=letter(subject=to[0], fields=fields))
        for text, expected in (
            ("deliveredto:Sales@penncloud", "s"),
            ("-deliveredto:sales", "bt"),
            ("deliveredto:bob@penncloud", "b"),
            ("-deliveredto:bob@penncloud", "st"),
            ("deliveredto:old@far.org", "t"),
        ):
            query = parse_query(text, Circumstances(addresses=("bob@penncloud",)))
            found = (await self.world.mail.searcher(self.bob).search(query)).messages
            self.assertEqual(sorted(x.entry.subject for x in found), list(expected), text)

    async def test_search_finds_it_beside_the_copy_in_sent(self):
        await self.world.mail.aliases.put("notes", ["alice"])
        await self.send("notes@penncloud")
        alice = self.world.mail.mailbox("alice")
        await alice.editor.move("inbox", [self.inbox("alice")[0].uid], "archive")
        found = await self.world.mail.searcher(alice).search(parse_query("deliveredto:notes"))
        self.assertEqual([x.folder for x in found.messages], ["archive"])
