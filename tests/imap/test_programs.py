"""The IMAP server with mail programs that people use."""

from __future__ import annotations

import os
import shutil
import subprocess
from pathlib import Path

from twisted.internet import reactor
from twisted.internet.threads import deferToThread
from twisted.trial.unittest import TestCase

from tests.imap.world import PASSWORD, ImapWorld
from tests.tiers import second_tier

PHASE = "servers"

_MBSYNC = """
IMAPAccount cloud
Host 127.0.0.1
Port {port}
User bob
Pass "{password}"
SSLType None
AuthMechs LOGIN

IMAPStore cloud
Account cloud

MaildirStore local
Path {path}/
Inbox {path}/INBOX
SubFolders Verbatim

Channel mail
Far :cloud:
Near :local:
Patterns *
Create Both
Expunge Both
SyncState *
"""
_OFFLINEIMAP = """
[general]
accounts = mail
metadata = {path}/state

[Account mail]
localrepository = local
remoterepository = cloud

[Repository local]
type = Maildir
localfolders = {path}/mail

[Repository cloud]
type = IMAP
remotehost = 127.0.0.1
remoteport = {port}
remoteuser = bob
remotepass = {password}
ssl = no
starttls = no
auth_mechanisms = PLAIN
"""


_MUTT = """
set folder = "imap://bob@127.0.0.1:{port}"
set spoolfile = "+INBOX"
set imap_pass = "{password}"
set ssl_starttls = no
set ssl_force_tls = no
set header_cache = ""
set confirmappend = no
set quit = yes
set delete = yes
set wait_key = no
push "<search>~s m7<enter><save-message>+Archive<enter><search>~s m8<enter><flag-message><quit>"
"""


class ProgramTests(TestCase):
    async def setUp(self) -> None:  # type: ignore[override]
        self.world = await ImapWorld.start(reactor)
        self.directory = Path(self.mktemp()).absolute()
        self.directory.mkdir()
        for number in range(60):
            await self.world.deliver(b"Subject: m%d\r\n\r\ntext %d\r\n" % (number, number))
        await self.world.mailbox().editor.mark("inbox", range(1, 31), unread=False)

    async def tearDown(self) -> None:  # type: ignore[override]
        await self.world.stop()

    async def run_program(self, *command: str) -> str:
        """Return the output of a program. It must succeed."""
        if shutil.which(command[0]) is None:
            self.skipTest(f"{command[0]} is not installed")

        def run() -> subprocess.CompletedProcess[str]:
            # trial's workers set PYTHONPATH for themselves.
            environment = {key: os.environ[key] for key in os.environ.keys() - {"PYTHONPATH"}}
            return subprocess.run(
                command, capture_output=True, text=True, check=False, env=environment
            )

        done = await deferToThread(run)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def write(self, name: str, text: str) -> str:
        file = self.directory / name
        file.write_text(text.format(port=self.world.port, password=PASSWORD, path=self.directory))
        return str(file)

    async def test_isync(self) -> None:
        """Changes on both sides are exchanged."""
        await self.world.mailbox().folder_list.create("Wörk/2026")
        file = self.write("mbsyncrc", _MBSYNC)
        await self.run_program("mbsync", "--config", file, "mail")
        inbox = self.directory / "INBOX"
        self.assertEqual(len(list((inbox / "cur").iterdir())), 30)
        self.assertEqual(len(list((inbox / "new").iterdir())), 30)
        # This program does not decode the names of folders.
        self.assertEqual(len(list(self.directory.glob("W*rk/2026"))), 1)

        read = min((inbox / "cur").iterdir())
        read.rename(read.with_name(read.name.partition(":")[0] + ":2,FS"))
        (inbox / "new" / "1.1.here").write_text("Subject: local\n\nnew\n")
        await self.world.mailbox().editor.delete("inbox", [60])
        await self.run_program("mbsync", "--config", file, "mail")
        flags = [each.flags async for each in self.world.mailbox().flags("inbox")]
        self.assertEqual(len(flags), 60)
        self.assertEqual(len([each for each in flags if "\\Flagged" in each]), 1)
        local = [path for path in inbox.glob("*/*") if path.parent.name in ("cur", "new")]
        self.assertEqual(len(local), 60)

    @second_tier
    async def test_offlineimap(self) -> None:
        file = self.write("offlineimaprc", _OFFLINEIMAP)
        await self.run_program("offlineimap", "-o", "-c", file)
        inbox = self.directory / "mail" / "INBOX"
        self.assertEqual(len(list(inbox.glob("*/*"))), 60)

    @second_tier
    async def test_mutt(self) -> None:
        """Mutt moves one message to another folder, and flags the next one."""
        file = self.write("muttrc", _MUTT)
        await self.run_program("script", "-qec", f"TERM=xterm mutt -n -F {file}", "/dev/null")
        mailbox = self.world.mailbox()
        flagged = [each.uid async for each in mailbox.flags("inbox") if "\\Flagged" in each.flags]
        self.assertEqual(flagged, [9])
        archived, _ = await mailbox.page("archive")
        self.assertEqual([each.entry.subject for each in archived], ["m7"])

    async def test_curl(self) -> None:
        url = f"imap://127.0.0.1:{self.world.port}/INBOX"
        login = ("--silent", "--user", f"bob:{PASSWORD}")
        found = await self.run_program("curl", *login, f"{url}?SUBJECT%20m7")
        self.assertEqual(found.strip(), "* SEARCH 8")
        message = await self.run_program("curl", *login, f"{url};UID=8")
        self.assertIn("Subject: m7", message)
