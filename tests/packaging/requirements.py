"""The requirements that pyproject.toml declares, and their locked versions."""

import tomllib

from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from penncloud.platform.releases import LOCK
from tests.packaging.builds import ROOT

_PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
_EXTRAS = _PROJECT["optional-dependencies"]
REQUIREMENTS = {
    canonicalize_name(each.name): each
    for each in map(Requirement, _PROJECT["dependencies"] + _EXTRAS["ec2"] + _EXTRAS["postgres"])
}
PINS = [Requirement(line) for line in LOCK.read_text().splitlines() if not line.startswith("#")]


def applying(requirements, extras=()):
    """Return the requirements that apply to this Python."""
    return [
        each
        for each in requirements
        if not each.marker or any(each.marker.evaluate({"extra": x}) for x in ("", *extras))
    ]
