"""Refuses the configuration keys of earlier releases. `deploy.data_directory.legacy` converts files."""

from __future__ import annotations

from typing import Final

from penncloud.platform.errors import ConfigurationError

# Each old key and its replacement, or "".
OLD_KEYS: Final = {
    "cluster.secret_file": "cluster.tls_dir",
    "http.cookie_domain": "",
    "http.mail_config": "http.smtp_standby",
    "http.trusted_proxies": "lb.trusted_proxies",
    "smtp.max_message_bytes": "cluster.max_message_bytes",
    "smtp.standby": "http.smtp_standby",
    "storage.aside_bytes": "",
    "storage.damaged_files_bytes": "",
}


def refuse_old_key(name: str, where: str) -> None:
    """Raise ConfigurationError if `name`, which is SECTION.KEY, is a key of an earlier release."""
    if name in OLD_KEYS:
        advice = f"use {OLD_KEYS[name]} instead" if OLD_KEYS[name] else "remove it"
        raise ConfigurationError(
            f"{where}: {name} no longer exists: {advice}."
            " See docs/running/upgrade-by-hand.md#old-configuration-files"
        )
