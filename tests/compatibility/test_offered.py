"""Nothing that the manual has offered disappears. See docs/reference/compatibility.md."""

import os
import re
import subprocess
import sys

from twisted.internet import reactor
from twisted.trial.unittest import SynchronousTestCase, TestCase

from penncloud.deploy.data_directory.configuration import read_topology
from penncloud.store.request_receiver import RequestReceiver
from penncloud.store.wire.messages import Malformed
from penncloud.store.wire.replies import ReplyDecoder, encode_reply
from penncloud.store.wire.requests import encode_request
from tests.compatibility import offered
from tests.compatibility.cloud import Cloud
from tests.processes.cluster import ROOT
from tests.web.frontend import start_frontend

PHASE = "servers"

REQUESTS = (
    *("GET;r;c", "PUTV;a%3Bb;%00;1;v", "CPUT;r;c;1;1;a;b", "CPUV;r;c;7;1;v", "DELE;r;c"),
    "MUTA;r;7|IFV;c;0|IFE;c;1;v|PUT;c;1;v|DEL;d|APP;e/;1;v|ADD;n;5;9|APN;f/;n;1;v",
    *("SCAN;r;a;b;100", "SCANR;r;;;1;3", "SCANT;1;;;2;16", "WATCH;r", "UNWATCH;r"),
    *("RQID;client;1", "TRAC;7c9e21f04b5d8a63", "WHERE;r;c", "MAP"),
    *("GETM;chat/board;;1;16;m;;9;closed;last", "STAMPS;chat/board;chat/news"),
)
REPLIES = (
    *("+OK;17", "+OK;24;1;5", "+VAL;17;1;v", "+CELLS;1;0|r;c;23;1;1;v", "!CHANGED;r;26"),
    *("+AT;2;1;127.0.0.1:8701", "+MAP;3;1|1;0;4294967296;1;127.0.0.1:8700"),
    *("-MISSING", "-MISMATCH;0;-1;", "-RANGE;n;5", "-MOVED;127.0.0.1:8701;2", "-BUSY;50"),
    *("-UNKNOWN", "-ERR;COMMAND;unknown command"),
)
ERROR_CODES = (
    *("COMMAND", "DAMAGED", "DISK", "FORBIDDEN", "FORMAT", "FRAMING"),
    *("FULL", "INTEGER", "LIMIT", "LINE", "RQID", "SIZE"),
)


class OfferedTests(TestCase):
    async def test_everything_in_the_manual_of_the_last_release_is_still_offered(self):
        frontend = start_frontend(reactor)
        present = {*offered.of_code(), *offered.public_routes(frontend.site.application)}
        await frontend.stop()
        with Cloud(self.mktemp()) as cloud:
            cloud.start("--single", "--tls=off")
            present.update(offered.of_cloud(cloud))
        self.assertEqual(sorted(offered.recorded() - present), [])
        if os.environ.get("UPDATE_OFFERED"):
            offered.record(present)

    def test_example_of_the_manual_uses_the_store(self):
        page = (ROOT / "docs/reference/compatibility.md").read_text()
        (program,) = re.findall(r"(?s)```python\n(.*?)```", page)
        with Cloud(self.mktemp()) as cloud:
            cloud.start("--single")
            coordinator = read_topology(cloud.cluster.layout).of("coordinator")[0]
            program = program.replace("8600", str(coordinator.port))
            program = program.replace("penncloud-data", str(cloud.data))
            printed = subprocess.check_output([sys.executable, "-c", program], text=True)
        self.assertEqual(printed, "hello\n")


class WireTests(SynchronousTestCase):
    def test_messages_are_read_and_written_as_before(self):
        for samples, decoder, encode in (
            (REQUESTS, RequestReceiver, encode_request),
            (REPLIES, ReplyDecoder, encode_reply),
        ):
            for sample in samples:
                data = f"{sample}|".replace("|", "\r\n").encode()
                (message,) = decoder().feed(data)
                self.assertNotIsInstance(message, Malformed)
                self.assertEqual(encode(message), data)

    def test_error_codes_are_documented_and_used(self):
        page = (ROOT / "docs/reference/wire-protocol.md").read_text()
        source = "".join(path.read_text() for path in (ROOT / "penncloud/store").rglob("*.py"))
        for code in ERROR_CODES:
            self.assertIn(f"`{code}`", page)
            self.assertTrue(f'"{code}"' in source, code)
