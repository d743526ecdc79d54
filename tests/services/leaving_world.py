"""A cloud in memory in which the user `leavy` has data of every kind."""

from __future__ import annotations

import copy
import io
import random
import zipfile

from attrs import define
from twisted.internet.defer import Deferred
from twisted.internet.task import Clock
from twisted.python.failure import Failure
from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.config import Cluster
from penncloud.platform.environment import Environment
from penncloud.platform.errors import PennCloudError
from penncloud.platform.scheduling.long_work import IdleQueue
from penncloud.services.base.declarations import Feature
from penncloud.services.base.records import RowKind
from penncloud.services.base.rights import SYSTEM
from penncloud.services.cloud import Cloud
from penncloud.services.files.sharing import NOTICE_LIMIT
from penncloud.services.files.tree.entries import ROOT
from penncloud.services.formats.addresses import NamedAddress, parse_address
from penncloud.services.identity.logins.app_logins import AppLogins
from penncloud.services.leaving.deletions import DeletionStatus
from penncloud.services.mail.message.compose import OutgoingMessage, compose
from penncloud.services.mail.sending.outbox import Submission
from penncloud.store.table import Unavailable
from tests.harness import documents  # noqa: F401 - for its effect
from tests.harness.chat import say
from tests.harness.jobs import run_due_jobs
from tests.harness.memory_table import MemoryTable
from tests.web.frontend import QUICK, run_here

DAY_S = 24 * 3600
PASSWORD = "correct horse"
LARGE = random.Random(1).randbytes(20_000)


@define
class DyingTable(MemoryTable):
    """After `writes_left` writes, the last of which gets no answer, it is as if the process were killed."""

    writes_left: int | None = None

    async def mutate(self, row, operations, *, deadline_s=None):
        result = await MemoryTable.mutate(self, row, operations)
        if self.writes_left is not None:
            self.writes_left -= 1
            if not self.writes_left:
                self.unavailable = True
                raise Unavailable("killed")
        return result


class LeavingWorld:
    def __init__(self, table=None, seed=1, directory=None):
        self.table = DyingTable() if table is None else table
        self.clock = Clock()
        self.clock_error_s = 0
        self.environment = Environment(
            reactor=self.clock,
            now=lambda: 1_700_000_000 + self.clock_error_s + self.clock.seconds(),
            random=random.Random(seed),
            entropy=random.Random(seed).randbytes,
            run_in_thread=run_here,
            give_way=IdleQueue(self.clock).wait,
        )
        self.cloud = Cloud(
            self.table, self.environment, Cluster(), hasher=QUICK, directory=directory
        )
        self._seed = seed

    def restarted(self):
        """Return a new process with a copy of the store."""
        rows = {row: copy.copy(cells) for row, cells in self.table.rows().items()}
        world = LeavingWorld(DyingTable(version=self.table.version, rows=rows), self._seed + 1)
        world.clock.advance(self.clock.seconds())
        return world

    def run(self, coroutine):
        """Return or raise the result of a coroutine, for which simulated time passes."""
        results = []
        Deferred.fromCoroutine(coroutine).addBoth(results.append)
        while not results:
            next_s = min(call.getTime() for call in self.clock.getDelayedCalls())
            self.clock.advance(max(0, next_s - self.clock.seconds()))
        if isinstance(results[0], Failure):
            results[0].raiseException()
        return results[0]

    def serve(self, seconds):
        """Run the jobs for a while, as a frontend does."""
        runner = Cloud(self.table, self.environment, Cluster(), hasher=QUICK).job_runner
        runner.start()
        end_s = self.clock.seconds() + seconds
        while (now_s := self.clock.seconds()) < end_s:
            next_s = min(end_s, *(call.getTime() for call in self.clock.getDelayedCalls()))
            self.clock.advance(max(1e-3, next_s - now_s))
        self.run(runner.stop())

    def mentions(self, name):
        """Return row and column of all cells that contain a name anywhere."""
        return [
            (row.decode(), col.decode(errors="replace"))
            for row, cells in self.table.rows().items()
            for col, (_, value) in cells.items()
            if name.encode() in row + b" " + col + b" " + value
        ]

    def rows(self, prefix):
        return sorted(r for r, cells in self.table.rows().items() if cells and r.startswith(prefix))

    async def add_users(self):
        for name in ("admin", "leavy", "heir", "other"):
            await self.cloud.accounts.create(name, PASSWORD, reserved_names=True)

    async def fill(self):
        cloud = self.cloud
        await self.add_users()
        await cloud.groups.create("team", members=["leavy", "other"])
        await cloud.mail.aliases.put("solo", ["leavy"])
        await cloud.mail.aliases.put("both", ["leavy", "other"])
        await cloud.invitations.create("leavy", "a friend")
        self.session = await cloud.sessions.start(await cloud.accounts.get("leavy"))
        logins = AppLogins(
            self.table, self.environment, cloud.authenticator.tokens, cloud.credential_issuer
        )
        login = await logins.start("Phone")
        await logins.grant(login.page_token, "leavy", SYSTEM)
        _, self.app_password = await logins.poll(login.poll_token)
        await cloud.throttle.add(NOTICE_LIMIT, "leavy")
        await say(cloud, "leavy", "Goodbye", "message-1")
        await say(cloud, "other", "Farewell", "message-2")
        home = cloud.files.home("leavy")
        folder = await home.create_folder(ROOT, "Größe")
        await self.upload("leavy", "large.bin", LARGE, folder.id)
        note = await self.upload("leavy", "note.txt", b"a note")
        await cloud.files.shares("leavy").share(folder, "other", can_edit=True)
        self.link = await cloud.files.shares("leavy").create_link(note)
        theirs = await self.upload("other", "theirs.txt", b"not mine")
        await cloud.files.shares("other").share(theirs, "leavy", can_edit=False)
        await self.send("other", "leavy", "For both of us")
        await self.send("leavy", "leavy", "Only mine")

    async def upload(self, user, name, content, folder=ROOT):
        upload = await self.cloud.files.home(user).upload(folder, name)
        await upload.write(content)
        return await upload.finish()

    async def read(self, user, *names):
        home = self.cloud.files.home(user)
        return b"".join([piece async for piece in home.read(await home.lookup(names))])

    async def names(self, user):
        listing = await self.cloud.files.home(user).list(ROOT)
        return sorted(entry.name for entry in listing.entries)

    async def send(self, sender, recipient, subject):
        def write(message_id):
            message = OutgoingMessage(
                sender=NamedAddress("", f"{sender}@penncloud"),
                to=(NamedAddress("", f"{recipient}@penncloud"),),
                subject=subject,
                text="Hello\n",
                date=self.environment.now(),
                message_id=f"<{message_id}@penncloud>",
            )
            return compose(message, "b")

        recipients = (parse_address(f"{recipient}@penncloud"),)
        submission = Submission(sender, f"{sender}@penncloud", recipients, write)
        await self.cloud.mail.outbox.send(self.environment.entropy(16).hex(), submission)

    async def receivers(self, local):
        found = await self.cloud.mail.addresses.find_users(parse_address(f"{local}@penncloud"))
        return sorted(each.user for each in found if not each.is_disabled)

    async def export(self, name):
        return b"".join([piece async for piece in self.cloud.exports.zip(name, actor="admin")])

    async def delete(self, name, new_owner=""):
        await self.cloud.deletions.start(name, new_owner, actor="admin", erase_now=True)
        await self.cloud.deletions.complete(name)

    async def audited(self):
        entries = (await self.cloud.audit.page()).entries
        return {(each.actor, each.action, each.target, each.outcome) for each in entries}


class Notes(Feature):
    """A feature with only a row. Its check waits for `gate`, and fails while there is a `problem`."""

    name = "notes"
    rows = (RowKind("notes/{owner}", "Notes."),)
    problem = ""
    gate = None

    async def check_transfer(self, owner, new_owner):
        if self.gate is not None:
            await self.gate
        if self.problem:
            raise PennCloudError(self.problem)
        return 0


class KeptCase(SynchronousTestCase):
    """Deletes owners in the default way, which keeps their data."""

    def setUp(self):
        self.world = LeavingWorld()
        self.cloud, self.do = self.world.cloud, self.world.run
        self.deletions = self.cloud.deletions
        self.do(self.world.fill())

    def delete(self, name, new_owner="", *, is_group=False):
        start = self.deletions.start_group if is_group else self.deletions.start
        self.do(start(name, new_owner, actor="admin"))
        self.do(self.deletions.complete(name))

    def wait(self, days):
        self.world.clock.advance(days * DAY_S)
        self.do(run_due_jobs(self.cloud.jobs, self.world.table, self.world.environment))

    def status(self, name):
        return DeletionStatus.of(self.do(self.deletions.get(name)))

    def fails(self, kind, coroutine):
        return str(self.assertRaises(kind, self.do, coroutine))

    def exported(self, name):
        with zipfile.ZipFile(io.BytesIO(self.do(self.world.export(name)))) as archive:
            return {path: archive.read(path) for path in archive.namelist()}
