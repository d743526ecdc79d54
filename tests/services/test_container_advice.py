"""The advice of findings in a container."""

import ast
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n import tr
from penncloud.services import health
from penncloud.services.base.findings import Finding
from penncloud.services.health.container_advice import for_container, or_in_container

IMPOSSIBLE = re.compile(
    r"systemctl|LimitNOFILE|(apt|pip) install|penncloud (up|down|setup|install|upgrade)\b"
)


def calls_in_checks(function):
    for path in sorted(Path(health.__file__).parent.glob("*.py")):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and ast.unparse(node.func) == function:
                yield node


class ContainerAdviceTests(SynchronousTestCase):
    def test_no_check_advises_what_a_container_cannot_do(self):
        texts = [call.args[0].value for call in calls_in_checks("tr")]
        replaced = [call.args[0].args[0].value for call in calls_in_checks("or_in_container")]
        self.assertGreater(len(replaced), 5)
        for text in replaced:
            texts.remove(text)
        self.assertEqual(list(filter(IMPOSSIBLE.search, texts)), [])

    def test_a_container_gets_the_alternative(self):
        usual, alternative = tr("check its log"), tr("run `{command}` on the host", command="up")
        finding = Finding("warn", "jobs", "fail", or_in_container(usual, alternative))
        self.assertEqual(finding.advice, usual)
        self.assertEqual(for_container(finding), Finding("warn", "jobs", "fail", alternative))

    def test_other_advice_stays(self):
        finding = Finding("warn", "jobs", "fail", "run `penncloud job retry`")
        self.assertEqual(for_container(finding), finding)
