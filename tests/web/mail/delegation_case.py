"""Base class of the tests in which ann delegates her mail to bob."""

from datetime import UTC, datetime

from twisted.trial.unittest import SynchronousTestCase

from tests.rights.ways import begin
from tests.visibility.world import World

BOX = "/api/v1/mail/mailboxes/ann"
INBOX = "Shared/ann/INBOX"
OUTSIDER = "olga@outside.test"


class DelegationCase(SynchronousTestCase):
    def setUp(self):
        self.world = World(0)
        self.servers = self.world.servers
        self.cloud, self.wait = self.servers.cloud, self.servers.wait
        self.ann, self.bob, self.ken = (self.world.clients[x] for x in ("ann", "bob", "ken"))
        self.ken.do("POST /api/v1/mail/send", {"to": ["ann"], "subject": "Budget", "text": "When?"})

    def time(self, ahead_s):
        return datetime.fromtimestamp(self.cloud.environment.now() + ahead_s, UTC).isoformat()

    def grant(self, for_s=7200):
        return self.ann.do("PUT /api/v1/mail/delegates/bob", {"until": self.time(for_s)}).json

    def revoke(self):
        self.ann.do("DELETE /api/v1/mail/delegates/bob")

    def begin(self, client, request):
        return begin(self.servers, client.login, request)

    def subjects(self, client, folder="inbox", owner="ann"):
        path = f"/mail/mailboxes/{owner}/folders/{folder}/messages"
        return [each["subject"] for each in client.items(path, "messages")]

    def notifications(self, client):
        return [each["title"] for each in client.items("/notifications", "notifications")]

    def sent_outside(self):
        self.world.settle()
        return "\n".join(self.world.outgoing[OUTSIDER])
