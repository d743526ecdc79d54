"""`penncloud completion`, in a real bash."""

import contextlib
import io
import shlex
import subprocess
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.cli._main import run


def script(shell):
    with contextlib.redirect_stdout(io.StringIO()) as output:
        assert run(["completion", shell]) == 0
    return output.getvalue()


class CompletionTests(SynchronousTestCase):
    def test_bash(self):
        directory = Path(self.mktemp())
        (directory / "cloud").mkdir(parents=True)
        (directory / "cloud.toml").touch()
        (directory / "completion").write_text(script("bash"))

        def complete(line):
            words = ["penncloud", *line.split(" ")]
            commands = (
                f"source completion; COMP_WORDS=({shlex.join(words)}); COMP_CWORD={len(words) - 1};"
                ' $(complete -p penncloud | sed "s/.*-F //; s/ .*//"); echo "${COMPREPLY[@]}"'
            )
            output = subprocess.check_output(["bash", "-c", commands], cwd=directory, text=True)
            return sorted(output.split())

        self.assertEqual(complete("us"), ["user"])
        self.assertEqual(complete("user res"), ["reset", "reset-two-factor"])
        self.assertEqual(complete("status --j"), ["--json"])
        self.assertEqual(complete("completion "), ["bash", "fish", "zsh"])
        self.assertEqual(complete("status --data cl"), ["cloud"])
        self.assertEqual(complete("status --config cl"), ["cloud", "cloud.toml"])

    def test_other_shells(self):
        self.assertIn("#compdef penncloud", script("zsh"))
        self.assertRegex(script("fish"), r"complete -c penncloud .*reset-two-factor")
