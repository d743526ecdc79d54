"""Follows docs/running/tour.md in a container: runs each command, and waits for the output that it shows."""

import re
import shlex
import shutil

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.disasters import disaster
from tests.documentation.generated import DOCS
from tests.processes.cluster import FEW_HEARTBEATS
from tests.processes.systemd_machine import SystemdMachine, missing_requirement
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S

PHASE = "servers"

_STEP = re.compile(r"^```sh\n(.*?)\n```\n(?:```text\n(.*?)\n```\n)?", re.DOTALL | re.MULTILINE)
_NUMBER = r"[0-9a-f]*[0-9][0-9a-f]*"
# A reader would run these again if their output did not show the change yet.
_REPEATABLE = re.compile(r"penncloud node stop smtp|curl -sI|printf 'Subject")
_START = """source /opt/checkout/tests/documentation/_container.sh
set +x
trap 'status=$?; cat ~/output; (exit $status); finish' EXIT
: >~/output
shows() { for line; do tail -c +$start ~/output | grep -qP -- "$line" || return; done; }
"""
_BEFORE_THE_END = """eventually curl -fs http://localhost:8080/login -o /dev/null
eventually curl -s smtp://localhost:2500 -X NOOP
eventually curl -s imap://localhost:1143 -u admin:password
"""


def pattern_of(line):
    """Return a regular expression for a line of output, with any numbers and widths of columns."""
    words = [re.split(_NUMBER, word) for word in line.split()]
    pattern = " +".join("[0-9a-f]+".join(map(re.escape, parts)) for parts in words)
    # One in a hundred is a false positive.
    return pattern.replace("skipped: +the +Bloom +filter +says +no", ".*says (no|maybe; not found)")


def script_of(command, output):
    if command.startswith("scripts/up"):
        command = command.replace("--detach", f"--detach --timeout={PATIENCE_S} $FEW_HEARTBEATS")
    if "kv trace" in command:
        command += f" --timeout={PATIENCE_S} & trace=$!"
    if command == "penncloud down":
        command = f"kill $trace; {command}"
    before = _BEFORE_THE_END if "*.pid" in command else ""
    shows = shlex.join(["shows", *map(pattern_of, output.splitlines())])
    if _REPEATABLE.match(command):
        run = f"attempt() {{ step && {shows}; }}; eventually attempt"
    else:
        run = f"step; eventually {shows}"
    return f"""{before}echo {shlex.quote(f"$ {command}")} >>~/output
start=$(($(stat -c %s ~/output) + 1))
step() {{ {{ {command}
}} >>~/output 2>&1; }}
{run}
"""


@second_tier
@disaster
class TourTests(SynchronousTestCase):
    def test_each_command_prints_what_the_page_shows(self):
        if missing := missing_requirement():
            raise SkipTest(missing)
        if not (shutil.which("curl") and shutil.which("ip")):
            raise SkipTest("requires curl and ip")
        page = (DOCS / "running/tour.md").read_text()
        steps = _STEP.findall(page)
        self.assertEqual(len(steps), page.count("```sh"))
        self.assertEqual(sum(bool(output) for _, output in steps), page.count("```text"))
        machine = SystemdMachine(private_network=True)
        self.addCleanup(machine.destroy)
        machine.write("/root/tour.sh", _START + "".join(script_of(*each) for each in steps))
        variables = f"PATIENCE_S={PATIENCE_S}", f"FEW_HEARTBEATS={' '.join(FEW_HEARTBEATS)}"
        machine.run("env", *variables, "bash", "/root/tour.sh", timeout_s=10 * PATIENCE_S)
