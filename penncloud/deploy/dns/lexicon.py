"""DNS providers with an HTTP API, accessed through the dns-lexicon library.

The library blocks without time limits and is large, so each call is a process: `lexicon_child`.
"""

from __future__ import annotations

import base64
import os
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from penncloud.deploy.dns.lexicon_child import Answer, Request
from penncloud.deploy.dns.zones import Change, Listing, ProviderFailed
from penncloud.platform.children.child import Child
from penncloud.platform.children.commands import python_command
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import prefixed, tr
from penncloud.platform.i18n.encoding import decode_worded
from penncloud.services.cluster.dns_report import PROVIDERS, Provider

TIMEOUT_S: Final = 30.0
TIMEOUT_PER_CHANGE_S: Final = 10.0
# Without a password, because reports show it.
_URL: Final = re.compile(r"https?://[^\s/@]+(/\S*)?")
_AWS_LINE: Final = re.compile(r"(aws_[a-z_]+)[ \t]*=[ \t\"']*([^\s\"']+)", re.I)
# dns-lexicon would send a token of this length to an API that no longer exists.
_CLOSED_HETZNER_TOKEN_CHARS: Final = 32


class LexiconZones:
    """Implements `Zones` by running `lexicon_child`. Raises ConfigurationError."""

    def __init__(self, reactor: Any, provider: Provider) -> None:
        if provider.server and not _URL.fullmatch(provider.server):
            raise ConfigurationError(
                tr("the server must be a URL, such as https://ns.example.org:8081")
            )
        self._reactor = reactor
        self._provider = provider
        self._options = _options(provider)

    async def find_zone(self, name: str) -> str:
        return (await self._call(find=name)).zone

    async def read(self, zone: str, names: Sequence[str]) -> Listing:
        return dict((await self._call(zone=zone, names=list(names))).records)

    async def apply(self, zone: str, changes: Sequence[Change]) -> dict[str, str]:
        return (await self._call(zone=zone, changes=list(changes))).refused

    async def _call(self, **fields: Any) -> Answer:
        provider = self._provider
        if provider.name == "hetzner" and len(provider.key.strip()) == _CLOSED_HETZNER_TOKEN_CHARS:
            raise ProviderFailed(
                "the token is for dns.hetzner.com, which is shut down: create one in Hetzner Console"
            )
        request = Request(self._provider.name, self._options, **fields)
        child = Child(self._reactor, request=msgspec.json.encode(request))
        command = python_command("penncloud.deploy.dns.lexicon_child")
        title = PROVIDERS[self._provider.name].title
        timeout_s = TIMEOUT_S + TIMEOUT_PER_CHANGE_S * len(request.changes)
        try:
            await child.run(command, self._variables(), timeout_s)
            if child.has_timed_out:
                raise ProviderFailed(
                    tr(
                        "{provider} does not answer within {seconds} s",
                        provider=title,
                        seconds=f"{timeout_s:g}",
                    )
                )
            answer = decode_worded(bytes(child.output), Answer)
        except (OSError, msgspec.DecodeError) as error:
            raise ProviderFailed(
                tr("the process that asks {provider} has failed", provider=title)
            ) from error
        if answer.error:
            raise ProviderFailed(prefixed(title, answer.error), answer.retry_after_s)
        return answer

    def _variables(self) -> dict[str, str]:
        """Return the child's environment, without the local AWS settings: all machines must behave alike."""
        variables = {name: each for name, each in os.environ.items() if not name.startswith("AWS_")}
        variables |= {
            "AWS_EC2_METADATA_DISABLED": "true",
            "AWS_CONFIG_FILE": os.devnull,
            "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
            "AWS_DEFAULT_REGION": "us-east-1",
            "AWS_RETRY_MODE": "standard",
        }
        if self._provider.server:
            variables["AWS_ENDPOINT_URL"] = self._provider.server
        return variables


def _options(provider: Provider) -> dict[str, str]:
    """Return the options of the library. The names of secrets begin with `auth_`."""
    key = provider.key.strip()
    if provider.name == "route53":
        lines = {name.lower(): value for name, value in reversed(_AWS_LINE.findall(key))}
        with suppress(KeyError):
            return {
                "auth_access_key": lines["aws_access_key_id"],
                "auth_access_secret": lines["aws_secret_access_key"],
                "private_zone": "false",
            }
    elif provider.name == "google":
        with suppress(msgspec.DecodeError):
            msgspec.json.decode(key, type=dict)
            return {
                "auth_service_account_info": f"base64::{base64.b64encode(key.encode()).decode()}"
            }
    elif key.isascii() and key.isprintable():
        return {"auth_token": key, "pdns_server": provider.server, "api_protocol": "rest"}
    raise ConfigurationError(
        tr("the key must be {problem}", problem=PROVIDERS[provider.name].key_help)
    )
