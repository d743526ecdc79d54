"""The cloud of the permission table, in which a name changes hands."""

from __future__ import annotations

from contextlib import suppress

from attrs import define, evolve, field

from penncloud.services.backups.plan.agent_calls import BackupFailed
from penncloud.services.cloud import find_row_kind
from penncloud.services.formats.addresses import parse_address
from penncloud.services.mail.sending.outbox import Submission
from tests.rights.attempts import world
from tests.rights.servers import Connection, Servers
from tests.rights.table import ADMIN, ANONYMOUS, Thing
from tests.rights.ways import begin
from tests.rights.world import PASSWORD

DAY_S = 86_400
_JOB_DELAY_S = 310


@define
class Scene:
    """`holder` is the user who gets the mail to `name`. `notes` is for the references' own use."""

    name: str
    holder: str
    servers: Servers = field(factory=lambda: Servers(world().present))
    notes: dict = field(factory=dict)

    @property
    def address(self) -> str:
        return f"{self.name}@penncloud"

    @property
    def cloud(self):
        return self.servers.cloud

    def copy(self) -> Scene:
        servers = Servers(self.servers.snapshot())
        servers.wait(servers.cloud.settings.refresh())
        return evolve(self, servers=servers)

    def wait(self, coroutine):
        return self.servers.wait(coroutine)

    def send(self, user, request):
        return world().send(user, request, servers=self.servers)

    def visit(self, request):
        answer = begin(
            self.servers, world().login(ANONYMOUS, Thing("nothing", ADMIN, {}), ""), request
        ).finish()
        assert answer.is_ok, answer.summary

    def receive(self, recipient):
        """Offer a message as another mail server does. It may be refused."""
        connection = Connection(self.servers, self.servers.smtp)
        connection.exchange(b"", bool)
        address = f"<{recipient}@penncloud>"
        message = f"From: zoe@example.org\r\nTo: {address}\r\nSubject: News\r\n\r\nText\r\n."
        for line in (
            "EHLO example.org",
            "MAIL FROM:<zoe@example.org>",
            f"RCPT TO:{address}",
            "DATA",
            message,
        ):
            if not connection.exchange(f"{line}\r\n".encode(), bool).startswith((b"2", b"3")):
                break
        connection.close()

    def submit(self, user, recipient, delay_s=0.0):
        sender = self.cloud.renamed.address(user)

        async def write(_):
            yield f"From: {sender}\r\nTo: {recipient}\r\nSubject: Mine\r\n\r\nText\r\n".encode()

        submission = Submission(user, sender, (parse_address(recipient),), write, delay_s)
        self.wait(self.cloud.mail.outbox.send(recipient, submission))

    def queued(self):
        async def read():
            return [each async for each in self.cloud.mail.queue.all()]

        return self.wait(read())

    def settle(self, seconds=_JOB_DELAY_S):
        """Let time pass, and run the jobs and those that they request."""
        for step_s in (seconds, _JOB_DELAY_S):
            self.servers.clock.advance(step_s)
            with suppress(BackupFailed):  # There is no agent.
                self.servers.run_jobs()

    def pass_days(self, days):
        self.settle(days * DAY_S)

    def delete(self, name, new_owner=""):
        """Delete a user or group, and release the name."""
        deletions = self.cloud.deletions
        is_user = self.wait(self.cloud.accounts.exists(name))
        start = deletions.start if is_user else deletions.start_group
        self.wait(start(name, new_owner, actor=ADMIN, erase_now=True))
        self.wait(deletions.complete(name))
        if self.wait(deletions.get(name)):
            self.wait(deletions.release(name, actor=ADMIN))

    def sign_up(self, name):
        self.servers.clock.advance(1)
        self.wait(self.cloud.accounts.create(name, PASSWORD))
        self.wait(self.cloud.people.follow(name))
        self.servers.clock.advance(1)

    def watch(self):
        self.servers.table.written.clear()

    def written_for(self, owner) -> set[str]:
        """Return the kinds of the cells that were written in an owner's rows since `watch`."""
        found = set()
        for row, column, value in self.servers.table.written:
            kind = find_row_kind(row)
            if value is not None and kind.is_owned and owner in kind.values_of(row):
                found.add(f"{kind.pattern} {kind.declaration_of(column).pattern}")
        return found


def of_user(name="kim"):
    scene = Scene(name, "kim")
    scene.sign_up("kim")
    return scene


def of_group():
    scene = of_user("board")
    scene.wait(scene.cloud.groups.create("board", members=["kim"]))
    return scene


def of_alias():
    scene = of_user("sales")
    scene.wait(scene.cloud.mail.aliases.put("sales", ["kim"]))
    return scene


def of_renamed_user():
    scene = of_user("king")
    scene.wait(scene.cloud.renaming.rename(ADMIN, "kim", "king"))
    return scene
