"""A mailing list with members and subscribers."""

from email import message_from_bytes, policy

from attrs import evolve

from penncloud.services.base.rights import SYSTEM
from penncloud.services.mail.list_feature import ListsFeature
from penncloud.services.mail.lists.rows import DISTRIBUTION
from tests.smtp.forwarding_case import ForwardingCase, letter

ANN, KIM = "ann@x.org", "kim@far.org"


def post(author=ANN, subject="hi", fields="", to="team", **more):
    return letter(author, subject, fields=f"To: {to}@penncloud\r\n{fields}".encode(), **more)


def read(message):
    return message_from_bytes(message, policy=policy.default)


class ListCase(ForwardingCase):
    """The list `team` has the manager alice, the member bob, and the subscribers ANN and KIM."""

    def setUp(self):
        super().setUp()
        self.lists = self.world.cloud.feature(ListsFeature)
        self.list = self.successResultOf(self.create("team"))

    async def create(self, name):
        await self.group(name, members=["alice", "bob"], managers=["alice"], is_list=True)
        managed = await self.lists.manage(SYSTEM, name, "test")
        await managed.add(f"{ANN}\n{KIM}".encode())
        return managed

    async def choose(self, posters=None, **values):
        await self.list.change(values | {"posters": posters} if posters else values)

    async def distribute(self, name="team"):
        run, now = self.lists.jobs()[DISTRIBUTION], self.world.environment.now
        while await run(name) == now():
            pass

    async def copies(self):
        """Run the job and the queue. Return sender and content by recipient."""
        await self.distribute()
        sent = await self.sent()
        found = {to: (sender, message) for sender, [to], message in sent}
        self.assertEqual(len(found), len(sent))
        return found

    async def write(self, user, to="team"):
        submission = self.world.submission(f"{to}@penncloud")
        token = self.world.environment.entropy(8).hex()
        await self.world.outbox.send(token, evolve(submission, user=user, keeps_copy=False))

    async def held(self):
        return [each.reason for each in (await self.list.overview()).held]

    async def state(self, address):
        return {x.address: x.state for x in await self.list.subscribers("", 100)}.get(address)
