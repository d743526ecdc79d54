"""Configuration keys and numbers of earlier releases. See docs/reference/compatibility.md."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Network, ip_network
from typing import Any, Final
from urllib.parse import urlsplit

import msgspec

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.text.toml_files import warn

Document = dict[str, dict[str, Any]]

# The types of the keys, by section.
OLD_KEYS: Final[Mapping[str, Mapping[str, Any]]] = {
    "cluster": {"secret_file": str},
    "http": {"cookie_domain": str, "mail_config": str, "trusted_proxies": list[str]},
    "smtp": {"max_message_bytes": int | str, "standby": bool},
    "storage": {"aside_bytes": int, "damaged_files_bytes": int},
}
# The section and key that replace an old key.
_SUCCESSORS: Final = {
    "mail_config": ("http", "smtp_standby"),
    "standby": ("http", "smtp_standby"),
    "trusted_proxies": ("lb", "trusted_proxies"),
    "max_message_bytes": ("cluster", "max_message_bytes"),
}
# Why the other keys are ignored.
_REASONS: Final = {
    "secret_file": "tls_dir protects the connections between servers",
    "cookie_domain": "browsers need only the load balancer's address",
    "aside_bytes": "damaged tablets are deleted when another server has sent a copy",
    "damaged_files_bytes": "damaged tablets are deleted when another server has sent a copy",
}


def without_old_keys(document: Mapping[str, Mapping[str, Any]]) -> Document:
    return {
        name: {key: value for key, value in values.items() if key not in OLD_KEYS.get(name, {})}
        for name, values in document.items()
    }


def successor_keys(document: Mapping[str, Mapping[str, Any]]) -> list[tuple[str, str]]:
    """Return (section, key) of each current setting that replaces an obsolete key in a configuration."""
    old = (key for name, keys in OLD_KEYS.items() for key in keys if key in document.get(name, {}))
    return [_SUCCESSORS[key] for key in old if key in _SUCCESSORS]


def successors(document: Mapping[str, Mapping[str, Any]], where: str) -> Document:
    """Translate a configuration's obsolete keys, and return the current keys and values that they imply.

    Warns of old keys without effect.
    A key that the document has itself is not returned. Raises ConfigurationError for a wrong type.
    """
    found: Document = {}
    for name, types in OLD_KEYS.items():
        for key, kind in types.items():
            if key not in document.get(name, {}):
                continue
            place = f"{where}[{name}]: {key}"
            try:
                value = msgspec.convert(document[name][key], kind)
            except msgspec.ValidationError as error:
                raise ConfigurationError(f"{place}: {error}") from error
            if key in _REASONS:
                warn(f"{place} is ignored, because {_REASONS[key]}")
                continue
            new_name, new_key = _SUCCESSORS[key]
            if new_key in document.get(new_name, {}):
                if value:
                    warn(f"{place} is ignored, because {new_key} in [{new_name}] is set")
                continue
            if new_key == "smtp_standby":
                value = bool(value or found.get(new_name, {}).get(new_key))
            if key == "trusted_proxies" and value:
                value = _without(value, _balancer_hosts(document), place)
                warn(
                    f"{place} now belongs in [lb]: load balancers with this configuration believe the"
                    f" client addresses that {', '.join(value) or 'no proxies'} report."
                    " List only proxies in front of the load balancers there"
                )
            found.setdefault(new_name, {})[new_key] = value
    return found


def replace_old_keys(document: Mapping[str, Mapping[str, Any]], where: str) -> Document:
    """Return a configuration with its obsolete keys replaced by current ones. Raises like `successors`."""
    current = without_old_keys(document)
    for name, values in successors(document, where).items():
        current[name] = current.get(name, {}) | values
    return current


def check_secret_file(secret_file: object, has_tls: bool, place: str) -> None:
    """Raise ConfigurationError if only a secret file would protect the connections between servers."""
    if secret_file and not has_tls:
        raise ConfigurationError(
            f"{place}: secret_file no longer protects the connections between servers: set tls_dir"
            " (see `penncloud ca`)"
        )


def _balancer_hosts(document: Mapping[str, Mapping[str, Any]]) -> list[object]:
    """Return the hosts from which our load balancers connect, as far as a configuration file tells."""
    balancer = document.get("lb", {})
    hosts: list[object] = ["127.0.0.1", "::1", balancer.get("host"), balancer.get("advertise")]
    with suppress(ValueError):
        hosts.append(urlsplit(str(document["http"].get("lb_url", ""))).hostname)
    return hosts


def _without(proxies: list[str], hosts: Iterable[object], place: str) -> list[str]:
    """Remove the IP addresses among `hosts` from a list of trusted proxy addresses and networks.

    Frontends had to trust our load balancers. If a load balancer trusted its own address, every user of its
    machine could choose a client address.
    """
    own = []
    for host in hosts:
        with suppress(ValueError):
            own.append(ip_network(str(host)))
    kept = []
    for text in proxies:
        try:
            whole = ip_network(text, strict=False)
        except ValueError as error:
            raise ConfigurationError(f"{place}: {text!r} is not an address or network") from error
        parts = [whole]
        for address in own:
            parts = [rest for part in parts for rest in _exclude(part, address)]
        kept += [text] if parts == [whole] else [str(part) for part in sorted(parts, key=str)]
    return kept


def _exclude(network: Any, address: IPv4Network | IPv6Network) -> Iterable[Any]:
    is_inside = address.version == network.version and address.subnet_of(network)
    return network.address_exclude(address) if is_inside else [network]


def include_mail_config(document: Document, read: Callable[[str], Document]) -> None:
    """Add [smtp] from the file that `http.mail_config` of 0.1 names. Raises ConfigurationError."""
    path = document["http"].get("mail_config")
    if path and isinstance(path, str) and "smtp_standby" not in document["http"]:
        smtp = read(path).get("smtp")
        if smtp is None:
            raise ConfigurationError(f"mail_config: {path} has no section [smtp]")
        document["smtp"] = smtp
