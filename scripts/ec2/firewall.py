"""The cluster's security group.

The script marks its rules with a description, and deletes only marked rules. A rule without a description may
be hand-made or from an earlier release. It gets the mark if the cluster needs it, and stays in any case.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final, NamedTuple

from attrs import frozen

from scripts.ec2.api import CLUSTER_TAG, Api
from scripts.ec2.description import FirewallRule

_MARK: Final = "managed by PennCloud"


class _Rule(NamedTuple):
    """A range of ports that is open to `source`, a network or the id of a security group."""

    first: int
    last: int
    source: str
    protocol: str

    def __str__(self) -> str:
        ports = (
            f"port {self.first}" if self.first == self.last else f"ports {self.first}-{self.last}"
        )
        return f"{'UDP ' if self.protocol == 'udp' else ''}{ports} from {self.source}"


@frozen
class Firewall:
    """The security group of the cluster `name`. Methods raise CloudError."""

    api: Api
    name: str
    report: Callable[[str], None]

    def update(self, vpc: str, rules: Sequence[FirewallRule]) -> str:
        """Create the group if it is missing, and give it these rules. Return its id."""
        existing = [each for each in self._groups() if each["VpcId"] == vpc]
        found = existing[0] if existing else self._create(vpc)
        group = str(found["GroupId"])
        expected = {
            _Rule(rule.first, rule.last, rule.source or group, rule.protocol) for rule in rules
        }
        present = _descriptions(found["IpPermissions"])
        if missing := sorted(expected - present.keys()):
            permissions = _permissions(missing, Description=_MARK)
            self.api.call(
                "authorize_security_group_ingress", GroupId=group, IpPermissions=permissions
            )
            if existing:
                self.report("\n".join(f"firewall: opened {rule}" for rule in missing))
        if unmarked := sorted(rule for rule in expected if present.get(rule) == ""):
            self.api.call_if_allowed(
                "update_security_group_rule_descriptions_ingress",
                GroupId=group,
                IpPermissions=_permissions(unmarked, Description=_MARK),
            )
        for rule in sorted(present.keys() - expected):
            if present[rule] == _MARK:
                self.api.call(
                    "revoke_security_group_ingress",
                    GroupId=group,
                    IpPermissions=_permissions([rule]),
                )
                self.report(f"firewall: closed {rule}, which is no longer in the description")
            else:
                self.report(
                    f"firewall: kept {rule}, which is not in the description. If you do not need it,"
                    f" delete it from {group} in the EC2 console"
                )
        return group

    def delete(self) -> None:
        """Delete the group. There is one for each VPC that the description has named."""
        for group in self._groups():
            self.api.call("delete_security_group", GroupId=group["GroupId"])
            self.report(f"deleted security group {group['GroupId']}")

    def _groups(self) -> list[Any]:
        filters = [{"Name": f"tag:{CLUSTER_TAG}", "Values": [self.name]}]
        return list(self.api.call("describe_security_groups", Filters=filters)["SecurityGroups"])

    def _create(self, vpc: str) -> dict[str, Any]:
        tags = [{"Key": CLUSTER_TAG, "Value": self.name}]
        made = self.api.call(
            "create_security_group",
            GroupName=self.name,
            Description=f"PennCloud cluster {self.name}",
            VpcId=vpc,
            TagSpecifications=[{"ResourceType": "security-group", "Tags": tags}],
        )
        self.api.wait_for("security_group_exists", GroupIds=[made["GroupId"]])
        self.report(f"created security group {self.name} ({made['GroupId']})")
        return {"GroupId": made["GroupId"], "IpPermissions": []}


def _source_keys(source: str) -> tuple[str, str]:
    """Return the name of the list in which EC2 has this kind of source, and its key in an entry."""
    if source.startswith("sg-"):
        return "UserIdGroupPairs", "GroupId"
    return ("Ipv6Ranges", "CidrIpv6") if ":" in source else ("IpRanges", "CidrIp")


def _permissions(rules: Iterable[_Rule], **more: str) -> list[dict[str, Any]]:
    """Return the argument `IpPermissions` for rules. `more` is added to each source."""
    permissions = []
    for rule in rules:
        kind, key = _source_keys(rule.source)
        ports = {"IpProtocol": rule.protocol, "FromPort": rule.first, "ToPort": rule.last}
        permissions.append({**ports, kind: [{key: rule.source, **more}]})
    return permissions


def _descriptions(permissions: Sequence[Any]) -> dict[_Rule, str]:
    """Return the TCP and UDP rules of a security group with their descriptions."""
    rules = {}
    for each in permissions:
        if each["IpProtocol"] not in ("tcp", "udp"):
            continue
        first, last = int(each.get("FromPort", 0)), int(each.get("ToPort", 65535))
        for kind, key in (
            ("UserIdGroupPairs", "GroupId"),
            ("IpRanges", "CidrIp"),
            ("Ipv6Ranges", "CidrIpv6"),
        ):
            for entry in each.get(kind, []):
                rule = _Rule(first, last, entry[key], each["IpProtocol"])
                rules[rule] = entry.get("Description") or ""
    return rules
