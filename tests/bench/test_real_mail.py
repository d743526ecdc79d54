from __future__ import annotations

import mailbox
import os
import shutil
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from bench.corpus import Corpus
from bench.day import history
from bench.revisions import WORKING_TREE
from tests.tiers import second_tier

PHASE = "servers"


@second_tier
class RealMailTests(SynchronousTestCase):
    """The benchmarks that take a corpus, with a small generated one."""

    def setUp(self):
        self.directory = Path(self.mktemp()).absolute()
        (good := self.directory / "easy-ham-1").mkdir(parents=True)
        for number in range(50):
            (good / f"{number}.txt").write_bytes(history.message("ada", number, 0))

    def output_of(self, benchmark, *options):
        return WORKING_TREE.run("-m", benchmark, str(self.directory), *options).decode()

    def test_a_repetition_has_its_own_id_and_rare_words(self):
        path = self.directory / "mail.mbox"
        Corpus(self.directory).write_mbox(path, [3, 53])
        self.addCleanup((file := mailbox.mbox(path)).close)
        first, again = file
        self.assertEqual(first["Subject"], again["Subject"])
        self.assertNotEqual(first["Message-ID"], again["Message-ID"])
        self.assertNotEqual(first.get_payload(), again.get_payload())

    def test_a_cloud_is_built_and_answers_each_request(self):
        sizes = "--scale=0", "--users=2", "--rounds=1"
        output = self.output_of("bench.grown", *sizes, "--alone", "--only=cold,size")
        self.assertRegex(output, r"\| finding a file \| [\d.]*[1-9]")
        self.assertIn("| messages | 600 |", output)

    def test_people_move_from_dovecot(self):
        if os.geteuid() or not (shutil.which("dovecot") and shutil.which("mbsync")):
            raise SkipTest("needs root, Dovecot and mbsync")
        output = self.output_of("bench.moving", "--people=2", "--messages=20")
        self.assertIn("mbsync has copied 20, and PennCloud 20", output)

    def test_mail_is_backed_up_and_restored_beside_restic(self):
        if not shutil.which("restic"):
            raise SkipTest("needs restic")
        output = self.output_of("bench.backups", "--messages=20")
        self.assertRegex(output, r"\| restore, s \| [\d.]*[1-9]")

    def test_photos_are_backed_up_and_restored_beside_restic(self):
        if not shutil.which("restic"):
            raise SkipTest("needs restic")
        output = WORKING_TREE.run("-m", "bench.backups", "--photos-mb=8").decode()
        self.assertRegex(output, r"(?s)\| 2 photos.*\| restore, s \| [\d.]*[1-9]")

    def test_the_disk_space_of_mail_is_measured(self):
        output = self.output_of("bench.mail_disk", "--steps=2", "--messages=20")
        self.assertRegex(output, r"further byte.*\d\.\d")
