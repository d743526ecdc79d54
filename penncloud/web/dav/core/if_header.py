"""The header If, with conditions on locks and ETags (RFC 4918, 10.4)."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Final

from attrs import frozen

from penncloud.web.core.errors import WebError

# Addresses, tokens, ETags and parentheses. A lock in a folder that is moved or deleted takes four.
MAX_IF_PARTS: Final = 400
_PART: Final = re.compile(
    r'\s*(?:(?P<open>\()|(?P<close>\))|(?P<not>(?i:not)\b)|<(?P<url>[^<>]*)>|\[(?P<etag>(?:W/)?"[^"]*")\])\s*'
)
# Some libraries send a lock token without the angle brackets, or without the parentheses.
_ONLY_TOKEN: Final = re.compile(r"\(?<?(urn:uuid:[0-9a-f-]{36})>?\)?")


@frozen
class Condition:
    """The resource has a lock with the token, or the ETag. `negated`: it does not."""

    token: str
    etag: str
    negated: bool


@frozen
class ConditionList:
    """Conditions that have to be true together. `url` is that of their resource, "" for the request's."""

    url: str
    conditions: Sequence[Condition]


def _parts(header: str) -> Iterator[re.Match[str]]:
    """Yield the parts of the header If. Raises WebError."""
    if only_token := _ONLY_TOKEN.fullmatch(header):
        header = f"(<{only_token[1]}>)"
    position = count = 0
    while position < len(header):
        count += 1
        if count > MAX_IF_PARTS:
            raise WebError(400, f"The header If has more than {MAX_IF_PARTS} parts.")
        part = _PART.match(header, position)
        if part is None:
            raise WebError(400, "The header If is invalid.")
        position = part.end()
        yield part


@frozen
class IfHeader:
    """Value of the header If. The condition is true if one of the lists is true."""

    lists: Sequence[ConditionList]

    @staticmethod
    def parse(header: str | None) -> IfHeader:
        """Raises WebError."""
        lists: list[ConditionList] = []
        url = ""
        conditions: list[Condition] | None = None
        negated = False
        for part in _parts(header or ""):
            if conditions is None:
                if part["open"]:
                    conditions = []
                elif part["url"]:
                    url = part["url"]
                else:
                    raise WebError(400, "The header If is invalid.")
            elif part["not"] and not negated:
                negated = True
            elif part["url"] or part["etag"]:
                conditions.append(Condition(part["url"] or "", part["etag"] or "", negated))
                negated = False
            elif part["close"] and conditions and not negated:
                lists.append(ConditionList(url, conditions))
                conditions = None
            else:
                raise WebError(400, "The header If is invalid.")
        if conditions is not None or (header and not lists):
            raise WebError(400, "The header If is invalid.")
        return IfHeader(lists)

    @property
    def tokens(self) -> frozenset[str]:
        """The lock tokens that the client has submitted."""
        return frozenset(
            each.token for list_ in self.lists for each in list_.conditions if each.token
        )
