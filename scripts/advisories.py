"""Looks for security advisories about the locked libraries, with pip-audit and npm audit.

The exit code is 0 if there are none, 1 if there are some, and 2 if some libraries could not be checked.
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from penncloud.platform.releases import locked_versions

ROOT = Path(__file__).resolve().parent.parent
# A mirror without advisory data calls every version safe. So each source is first asked about a version
# that is known to have advisories: CVE-2019-10906 and CVE-2024-4367.
VULNERABLE_PYTHON = {"jinja2": "2.10"}
VULNERABLE_NPM = {
    "": {"dependencies": {"pdfjs-dist": "4.1.392"}},
    "node_modules/pdfjs-dist": {"version": "4.1.392"},
}
_TIMEOUT_S = 600


class NotChecked(Exception):
    """It is unknown whether there are advisories."""


def audit_python(osv_url: str | None, versions: Mapping[str, str]) -> list[str]:
    """Return a line for each advisory about these versions of Python libraries."""
    command = [sys.executable, "-P", "-m", "pip_audit", "--requirement=pins.txt", "--no-deps"]
    command += ["--disable-pip", "--strict", "--vulnerability-service=osv", "--cache-dir=cache"]
    command += ["--format=json", *([f"--osv-url={osv_url}"] if osv_url else [])]
    pins = "".join(f"{name}=={version}\n" for name, version in versions.items())
    return [
        f"{library['name']} {library['version']}: {each['id']} {each['description']}"
        for library in _report(command, {"pins.txt": pins}, "dependencies")
        for each in library["vulns"]
    ]


def audit_npm(packages: Mapping[str, Any]) -> list[str]:
    """Return a line for each advisory about the `packages` of a package-lock.json, without the tools."""
    command = ["npm", "audit", "--json", "--package-lock-only", "--omit=dev", "--omit=optional"]
    command += ["--fetch-retries=0", "--no-update-notifier", "--cache=cache"]
    files = {
        "package.json": json.dumps(packages[""]),
        "package-lock.json": json.dumps({"lockfileVersion": 3, "packages": packages}),
    }
    return [
        f"{name} {each['range']}: {each['url']} {each['title']}"
        for name, library in _report(command, files, "vulnerabilities").items()
        for each in library["via"]
        if isinstance(each, dict)  # The others name a library that has its own entry.
    ]


def _report(command: list[str], files: Mapping[str, str], key: str) -> Any:
    """Run a tool in a directory with `files`, and return a part of its JSON. Raises NotChecked."""
    with tempfile.TemporaryDirectory() as directory:
        for name, text in files.items():
            Path(directory, name).write_text(text)
        try:
            # Both tools have the same exit code for advisories and for errors.
            done = subprocess.run(
                command,
                cwd=directory,
                capture_output=True,
                text=True,
                timeout=_TIMEOUT_S,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise NotChecked(str(error)) from error
    try:
        report = json.loads(done.stdout)
    except ValueError:
        report = {}
    if key not in report:
        reason = report.get("message") or done.stderr.strip().rpartition("\n")[2]
        raise NotChecked(f"no usable answer. Is there a network?\n  {reason}")
    return report[key]


def check(subject: str, audit: Callable[[Any], list[str]], vulnerable: Any, locked: Any) -> int:
    """Print the result for one kind of libraries, and return its exit code."""
    try:
        if not audit(vulnerable):
            raise NotChecked("the source has no advisory data: it calls a vulnerable version safe")
        found = audit(locked)
    except NotChecked as error:
        print(f"{subject}: NOT CHECKED: {error}")
        return 2
    print(f"{subject}: {'ADVISORIES' if found else 'no advisories'}", *found, sep="\n  ")
    return 1 if found else 0


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/check-advisories", description=__doc__)
    parser.add_argument(
        "--osv-url",
        metavar="URL",
        help="a mirror of OSV's query API (npm asks its configured registry)",
    )
    python = partial(audit_python, parser.parse_args().osv_url)
    packages = json.loads((ROOT / "package-lock.json").read_text())["packages"]
    return max(
        check("Python libraries", python, VULNERABLE_PYTHON, locked_versions()),
        check("browser libraries", audit_npm, VULNERABLE_NPM, packages),
    )


if __name__ == "__main__":
    sys.exit(main())
