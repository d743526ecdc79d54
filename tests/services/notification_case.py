"""Base class of the tests of notifications, with a fake source and fake devices."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.notifications import Kind, Notification, Source
from penncloud.services.cooperation import PushSender
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.mail.message.compose import OutgoingMessage
from penncloud.services.mail.sending.sending import Recipients
from penncloud.services.notifications.feature import NotificationsFeature
from tests.harness.costs import CountingTable
from tests.harness.extra_feature import add_feature
from tests.harness.jobs import run_due_jobs
from tests.services.leaving_world import PASSWORD, LeavingWorld


async def send_mail(cloud, sender, to, subject):
    sender_address, address = (f"{name}@{cloud.cluster.domain}" for name in (sender, to))
    recipients = Recipients((NamedAddress("", address),), (), (), (parse_address(address),))
    message = OutgoingMessage(
        sender=NamedAddress("", ""),
        to=(),
        subject=subject,
        text="Text",
        date=cloud.environment.now(),
        message_id="",
    )
    await cloud.mail.sending.send(sender, subject, sender_address, recipients, message)


class Devices(PushSender):
    def __init__(self, pushed):
        self.pushed = pushed

    async def send(self, user, notifications, news):
        self.pushed += [(user, each.text) for each in notifications]


class Memos(Source):
    name = "memos"
    kinds = (Kind("memo", "Memos"), Kind("flood", "Floods"))


class NotificationCase(SynchronousTestCase):
    """The users anna, berta and carl. The clock begins at 22:13 UTC. `pushed` has what devices have got."""

    def setUp(self):
        self.use(LeavingWorld(self.new_table()))
        for name in ("anna", "berta", "carl"):
            self.do(self.cloud.accounts.create(name, PASSWORD))

    def new_table(self):
        return CountingTable()

    def use(self, world):
        self.world, self.cloud, self.do, self.table = world, world.cloud, world.run, world.table
        self.notifications, self.pushed = self.cloud.notifications, []
        self.feature = self.cloud.feature(NotificationsFeature)
        add_feature(self.cloud, source=Memos())
        add_feature(self.cloud, offers=[Devices(self.pushed)])

    def add(self, text, kind="memo"):
        notification = Notification(f"memos/{text}"[:100], kind, "Memo", text, "/memos")
        self.do(self.notifications.add("berta", notification))

    def news(self, user="berta"):
        return self.do(self.notifications.news(user))

    def texts(self, user="berta"):
        return [each.text for each in self.news(user).notifications]

    def choose(self, user="berta", **settings):
        return self.do(self.feature.choices.change(user, settings))

    def wait(self, seconds):
        self.world.clock.advance(seconds)
        return self.do(run_due_jobs(self.cloud.jobs, self.table, self.world.environment))

    def inbox(self, user="berta"):
        return [each.entry for each in self.do(self.cloud.mail.mailbox(user).page("inbox"))[0]]
