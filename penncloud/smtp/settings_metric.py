"""The metric from which other servers learn the settings that the checks of mail need."""

from __future__ import annotations

import re

from prometheus_client import CollectorRegistry, Info

from penncloud.platform.config import Smtp


class SettingsMetric:
    def __init__(self, registry: CollectorRegistry, config: Smtp) -> None:
        self._info = Info("penncloud_smtp_settings", "Keys of [smtp].", registry=registry)
        self.configure(config)

    def configure(self, config: Smtp) -> None:
        self._info.info(
            {
                "hostname": config.hostname,
                "resolver": config.resolver,
                "smart_host": config.smart_host,
                "relay_tls": config.relay_tls,
                "rspamd": re.sub(r"//.*@|\?.*", _without_secret, config.rspamd),
            }
        )


def _without_secret(match: re.Match[str]) -> str:
    """A URL can have a password before its host, or in its query."""
    return "//" if match[0].startswith("/") else ""
