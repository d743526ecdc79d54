"""The advice of findings in a container."""

import ast
import re
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.platform.i18n import tr
from penncloud.services import health
from penncloud.services.base.findings import Finding
from penncloud.services.health.container_advice import for_container

IMPOSSIBLE = re.compile(
    r"systemctl|LimitNOFILE|(apt|pip) install|penncloud (up|down|setup|install|upgrade)\b"
)


def texts_of_checks():
    for path in Path(health.__file__).parent.glob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "tr":
                yield tr(node.args[0].value, **{each.arg: "value" for each in node.keywords})


class ContainerAdviceTests(SynchronousTestCase):
    def test_no_check_advises_what_a_container_cannot_do(self):
        texts = list(filter(IMPOSSIBLE.search, texts_of_checks()))
        self.assertGreater(len(texts), 5)
        for text in texts:
            field = "text" if "LibreOffice" in text else "advice"
            adapted = for_container(Finding("warn", "subject", **{"text": "", field: text}))
            self.assertNotRegex(adapted.message(field), IMPOSSIBLE)
            self.assertNotRegex(adapted.wordings[field].text, IMPOSSIBLE)

    def test_other_advice_stays(self):
        finding = Finding("warn", "jobs", "fail", "run `penncloud job retry`")
        self.assertEqual(for_container(finding), finding)
