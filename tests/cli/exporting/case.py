"""A cloud in memory whose user `leavy` has photos and mail, and the means to run commands on its data."""

import contextlib
import io
import random
import subprocess
from pathlib import Path

from attrs import evolve
from twisted.internet.defer import succeed
from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._connector import Connector
from penncloud.cli._main import run
from penncloud.services.backups.storage.create import create_backup
from penncloud.services.backups.storage.files import Directory
from penncloud.services.backups.storage.repository import Repository
from penncloud.services.base.declarations import convert_old_data
from penncloud.services.cloud import DECLARATIONS
from penncloud.services.mail.mailbox.additions import NewEntry
from penncloud.services.mail.mailbox.references import mailbox_reference
from penncloud.services.mail.message.summary import summarize
from tests.cli.backups.offline import DiskClock
from tests.processes.ports import free_base_port, port_options
from tests.services.backups.case import MemorySnapshot
from tests.services.leaving_world import LeavingWorld

MB = 1024 * 1024


def tree_of(root):
    """Return the contents of the files below a directory, without those of the journal."""
    files = (each for each in root.rglob("*") if each.is_file())
    return {str(x.relative_to(root)): x.read_bytes() for x in files if ".penncloud" not in str(x)}


class ExportCase(SynchronousTestCase):
    def setUp(self):
        self.world = world = LeavingWorld()
        world.run(convert_old_data(world.cloud.features))
        world.run(world.fill())
        self.connector = Connector()
        self.connector.run = lambda command: world.run(command(world.environment))
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()
        self.backups, self.output = self.directory / "backups", self.directory / "output"
        self.data, self.ports = self.directory / "data", port_options(free_base_port())

    def upload(self, name, size):
        content = random.Random(name).randbytes(size)
        self.world.run(self.world.upload("leavy", name, content))
        return content

    def add_mail(self, count, size):
        """Add messages to the inbox, and return their subjects."""
        mail = self.world.cloud.mail

        async def add(subject):
            text = random.Random(subject).randbytes(size // 2).hex()
            content = f"Subject: {subject}\r\n\r\nFrom me\r\n{text}\r\n".encode()
            writer = await mail.bodies.open()
            await writer.write(content)
            await writer.finish([mailbox_reference("", "leavy")])
            summary = summarize(content, len(content))
            entry = NewEntry(token=subject, id=writer.message_id, summary=summary, return_path="")
            await mail.mailbox("leavy").additions.add_imported("inbox", [entry])

        subjects = [f"number {each}" for each in range(count)]
        for subject in subjects:
            self.world.run(add(subject))
        return subjects

    def back_up(self):
        self.world.clock.advance(60)
        with contextlib.closing(Repository(self.backups)) as repository:
            repository.open_to_write()
            snapshot, environment = MemorySnapshot(self.world.table, 3), self.world.environment
            return self.world.run(
                create_backup(
                    snapshot, repository, environment, "c", lambda _: None, features=DECLARATIONS
                )
            )

    def command(self, code, *words):
        """Run a command that has to end with this exit code, and return all that it prints."""
        output = io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            actual = run(list(map(str, words)), self.connector)
        self.assertEqual(actual, code, output.getvalue())
        return output.getvalue()

    def extract(self, code=0, *options, source=None):
        return self.command(code, "extract", source or self.backups, self.output, *options)

    def count_reads(self, limit=None):
        """Return the sizes of the reads from packs. After `limit` bytes, the target is unplugged."""
        sizes, read = [], Directory.read

        def counted(files, name, offset, size):
            if limit is not None and sum(sizes) >= limit:
                raise FileNotFoundError(2, "No such file or directory")
            data = read(files, name, offset, size)
            sizes.append(len(data) if name.startswith("packs/") else 0)
            return data

        self.patched = self.patch(Directory, "read", counted)
        return sizes

    def restore_offline(self, code, *options):
        """Restore the backup into `data`, in which no server is started, and return the output."""
        clock = DiskClock()
        environment = evolve(self.world.environment, reactor=clock, give_way=lambda: succeed(None))
        self.connector.run = lambda command: clock.complete(command(environment))
        self.patch(subprocess, "run", lambda words, **_: subprocess.CompletedProcess(words, 0, ""))
        options += (*self.ports, "--set=storage.memtable_bytes=65536", "--domain=example.org")
        return self.command(code, "restore", self.backups, f"--data={self.data}", *options)

    def damage(self, root, content):
        """Change one byte in the first file below `root` that has this content."""
        path = next(x for x in sorted(root.rglob("*")) if x.is_file() and content in x.read_bytes())
        data = bytearray(path.read_bytes())
        data[data.index(content)] ^= 1
        path.write_bytes(data)
