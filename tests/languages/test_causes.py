"""The cause of a failure stays translatable on its way through calls, cells and processes."""

import msgspec
from twisted.internet.defer import Deferred

from penncloud.deploy.dns.addresses import Rotation, Standing
from penncloud.deploy.dns.state import DnsState
from penncloud.deploy.floating.orders import Status
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import (
    Locale,
    prefixed,
    shortened_cause,
    speaking,
    split_advice,
    tr,
    translate,
    with_advice,
)
from penncloud.platform.i18n.encoding import decode_worded, encode_worded
from penncloud.platform.stored import decode_json
from penncloud.services.backups.plan.state import STATE, Check, State
from penncloud.services.base.jobs.queue import Job
from penncloud.services.base.restoration import BACKUPS_ROW
from penncloud.services.cluster.certificates import CERTIFICATE_ROW, RENEWAL, RenewalState
from penncloud.services.cluster.configuration import ConfigurationReport, decode_report
from penncloud.services.cluster.dns_report import DnsReport, Entry, decode_dns_report
from tests.harness.memory_table import MemoryTable
from tests.services.base.jobs_case import KIND, JobsCase

CAUSE = tr("{path}: not writable: {reason}", path="/mnt/my {disk}", reason="Permission denied")
GERMAN = "/mnt/my {disk}: nicht beschreibbar: Permission denied"


def german(text):
    with speaking(Locale("de")):
        return translate(text)


def stored(kind, column, value):
    table = MemoryTable()
    row = kind.open(table)
    Deferred.fromCoroutine(row.put(column, value))
    return Deferred.fromCoroutine(row.get(column)).result


class CauseTests(JobsCase):
    def test_stored_causes_are_translated(self):
        backups = stored(BACKUPS_ROW, STATE, State(check=Check("b", 0, CAUSE), advice=(CAUSE,)))
        dns = DnsReport("p", 60, entries=[Entry("A:a", "a", "failed", reason=CAUSE)], notes=[CAUSE])
        dns = decode_dns_report(encode_worded(dns))
        rotation = DnsState(rotation=Rotation({"m": Standing(False, CAUSE)}))
        for cause in (
            backups.check.problem,
            *backups.advice,
            stored(CERTIFICATE_ROW, RENEWAL, RenewalState(0, error=CAUSE)).error,
            dns.entries[0].lines()[0][1],
            *dns.notes,
            decode_worded(encode_worded(rotation), DnsState).rotation.machines["m"].problem,
            decode_report(encode_worded(ConfigurationReport(errors={"m": CAUSE}))).errors["m"],
        ):
            self.assertEqual((cause, german(cause)), (CAUSE, GERMAN))

    def test_the_failure_of_a_job_is_translated(self):
        self.outcomes["ann"] = [PennCloudError(CAUSE)]
        self.serve()
        self.do(self.jobs.schedule(KIND, "ann"))
        self.advance(1)
        self.assertEqual(german(self.job("ann").error), GERMAN)

    def test_english_that_looks_like_a_message_is_not_translated(self):
        job = decode_worded(encode_worded(Job(error=str(CAUSE))), Job)
        self.assertEqual(german(job.error), CAUSE)

    def test_a_struct_without_messages_is_plain_json(self):
        job = Job(again=1.5, error="_wordings")
        self.assertEqual(encode_worded(job), msgspec.json.encode(job))
        self.assertEqual(decode_worded(encode_worded(job), Job), job)

    def test_an_older_release_reads_the_english_text_and_can_replace_it(self):
        old = decode_json(encode_worded(Job(error=CAUSE)), Job)
        self.assertEqual(old.error, CAUSE)
        rewritten = msgspec.json.encode(msgspec.structs.replace(old, error="disk full"))
        job = decode_worded(rewritten, Job)
        self.assertEqual(german(job.error), "disk full")
        self.assertNotIn(b"writable", encode_worded(job))

    def test_wordings_of_a_later_release_are_ignored(self):
        data = b'{"error": "a", "_wordings": {"a": {"type": "Picture"}}}'
        self.assertEqual(decode_worded(data, Job), Job(error="a"))

    def test_advice_is_found_by_structure_and_not_by_punctuation(self):
        advice = tr("choose a free address")
        status = decode_worded(encode_worded(Status(with_advice(CAUSE, advice))), Status)
        self.assertEqual(list(map(german, split_advice(status.defect))), [GERMAN, german(advice)])
        self.assertEqual(split_advice("/mnt/a; b is full"), ("/mnt/a; b is full", ""))

    def test_a_long_cause_is_shortened_in_its_values(self):
        short = shortened_cause(prefixed(CAUSE, "x" * 1000), 200)
        self.assertEqual(german(short), f"{GERMAN}: {'x' * 100}")
        self.assertEqual(shortened_cause(prefixed("x" * 1000, "y" * 1000), 8), "xxxx: yy")
        self.assertEqual(shortened_cause(prefixed("\udcff", "full"), 200), "?: full")
