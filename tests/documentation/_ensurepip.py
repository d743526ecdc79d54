"""Replaces Python's `ensurepip` in the container of `_container.sh`, where `python3 -m venv` runs it.

The original unpacks and compiles pip for each environment. This one links the pip of the tests. It also
adds `twistd`, which pip would install with Twisted.
"""

import sys
import sysconfig
from pathlib import Path

_PROGRAMS = {
    "pip": "from pip._internal.cli.main import main\nraise SystemExit(main())\n",
    "twistd": "from twisted.scripts.twistd import run\nrun()\n",
}

if __name__ == "__main__":
    for pattern in ("pip", "pip-*.dist-info"):
        for each in Path("/opt/packages").glob(pattern):
            Path(sysconfig.get_path("purelib"), each.name).symlink_to(each)
    for name, code in _PROGRAMS.items():
        program = Path(sysconfig.get_path("scripts"), name)
        program.write_text(f"#!{sys.executable}\n{code}")
        program.chmod(0o755)
