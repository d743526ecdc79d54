"""Configuration of the servers: a TOML file with a section per role, and command line options.

`etc/penncloud.example.toml` documents all keys. A test compares it with the classes in this module.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Final, Literal, get_args, get_origin

import msgspec

from penncloud.platform.addresses import LOOPBACK, Networks, internal_host, parse_ip
from penncloud.platform.errors import ConfigurationError
from penncloud.platform.legacy import refuse_old_key
from penncloud.platform.text.msgspec_texts import explained, in_words
from penncloud.platform.text.sizes import GB, BadSize, parse_quota, parse_size
from penncloud.platform.text.toml_files import check_text, parse_toml, read_text, warn

# Address of the servers for mail clients, such as imaps://cloud.example.org:993.
_MAIL_URL: Final = explained(
    r"^({0}s?://(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9.-]+)(:[0-9]{{1,5}})?/?)?$",
    "an address such as {0}s://HOST or {0}://HOST:PORT",
)
_DOMAIN_KEYS: Final = ("domain", "other_domains", "mta_sts_mx", "mta_sts_ignored")
# In a file, a typographic character in these is only a warning, because others may have chosen it.
_NAME_KEYS: Final = frozenset(
    (
        *("machine", "admin_name", "blobs", "clamd", "smart_host_user"),
        *("oidc_allow", "oidc_client_id", "oidc_client_secret", "oidc_groups", "oidc_groups_claim"),
    )
)
# The values of `disabled_parts`. A test compares them with the declarations of the features.
PART_NAMES: Final = (
    "chat",
    "calls",
    "calendars",
    "contacts",
    "forms",
    "lists",
    "spreadsheets",
    "word",
    "other_accounts",
)
_MAX_PORT: Final = 65535
_TYPES_IN_WORDS: Final[Mapping[Any, str]] = {
    int: "a whole number, without quotes",
    float: "a number, without quotes",
    bool: "true or false, without quotes",
    str: "a text in quotes",
    int | Literal["auto"]: 'a whole number, or "auto"',
    list[str]: 'a list such as ["a", "b"]',
}


class Section(msgspec.Struct, forbid_unknown_fields=True, frozen=True, kw_only=True):
    pass


class Store(Section, frozen=True, kw_only=True):
    url: str = ""
    blobs: str = ""


class Cluster(Section, frozen=True, kw_only=True):
    """The cloud-wide settings in section [cluster] of a configuration file.

    `store` is the section [store] of the same file.
    """

    coordinators: list[str] = msgspec.field(default_factory=list)
    machine: str = ""
    domain: str = "penncloud"
    other_domains: list[str] = msgspec.field(default_factory=list)
    max_message_bytes: int = 35_000_000
    quota_gb: float = 0
    search_file_contents: bool = True
    spam_filter: bool = True
    clamd: str = ""
    disabled_parts: list[str] = msgspec.field(default_factory=list)
    purge_hours: Annotated[float, msgspec.Meta(gt=0, le=100_000)] = 24
    tls_dir: str = ""
    acme_names: list[str] = msgspec.field(default_factory=list)
    acme_url: str = "https://acme-v02.api.letsencrypt.org/directory"
    acme_email: str = ""
    mta_sts: Literal["auto", "enforce", "testing", "none"] = "auto"
    mta_sts_mx: list[str] = msgspec.field(default_factory=list)
    replication_factor: int = 3
    replication: Literal["2pc", "async"] = "2pc"
    log_format: Literal["text", "json"] = "text"
    reactor: Literal["prompt", "twisted"] = "prompt"
    async_max_lag: int = 1024
    min_members: int = 1
    read_mode: Literal["lease", "confirm"] = "lease"
    store: Store = Store()

    @property
    def domains(self) -> list[str]:
        return [self.domain, *self.other_domains]

    @property
    def quota_bytes(self) -> int:
        return round(self.quota_gb * GB)

    @property
    def purge_share_s(self) -> float:
        """The time that each of the two stages of erasing deleted data may take: half of `purge_hours`.

        First the services have this time to delete cells, and then the store.
        """
        return max(1.0, self.purge_hours * 3600 / 2)


class Role(Section, frozen=True, kw_only=True):
    """The configuration keys that all server types share, such as id and listening address."""

    id: str = ""
    host: str = "127.0.0.1"
    advertise: str = ""
    metrics_port: int = 0
    agent: str = ""
    log_slower_ms: float = 1000

    @property
    def public_host(self) -> str:
        """Address for other servers and clients."""
        return self.advertise or self.host

    @property
    def internal_host(self) -> str:
        """Address of the ports for metrics and for connections from load balancers."""
        return internal_host(self.host, self.advertise)

    @property
    def slow_s(self) -> float:
        """The duration above which a request is logged as slow; infinite if that logging is off."""
        return self.log_slower_ms / 1000 if self.log_slower_ms >= 0 else math.inf


class Coordinator(Role, frozen=True, kw_only=True):
    port: int = 8600
    data_dir: str = "penncloud-data/coordinator"
    heartbeat_ms: int = 100
    dead_after_missed: int = 5
    raft_heartbeat_ms: int = 100
    election_timeout_ms: int = 400
    raft_log_bytes: int = 4 * 1024 * 1024
    expect_storage: int = 3
    initial_tablets: int = 1
    repair_after_s: float = 60.0
    moves_at_once: int = 4
    follow_machines: bool = False


class Storage(Role, frozen=True, kw_only=True):
    port: int = 8700
    data_dir: str = "penncloud-data/storage"
    content_dir: str = ""
    split_bytes: int = 0
    memtable_bytes: int = 32 * 1024 * 1024
    large_value_bytes: int = 64 * 1024
    checkpoint_writes: int = 0
    block_cache_bytes: int | Literal["auto"] = "auto"
    transfer_bytes_per_s: int = 64 * 1024 * 1024
    transfers: int = 4
    quarantine_bytes: int = 64 * 1024 * 1024
    scrub_bytes_per_s: int | Literal["auto"] = "auto"
    scrub_rest_s: float = 600.0
    reserve_bytes: int = 0
    pipeline_depth: int = 256


class Http(Role, frozen=True, kw_only=True):
    port: int = 8081
    tls_cert: str = ""
    tls_key: str = ""
    smtp_standby: bool = False
    workers: int | Literal["auto"] = "auto"
    drain_s: float = 300
    lb_url: str = "http://localhost:8080/"
    imap_url: Annotated[str, msgspec.Meta(pattern=_MAIL_URL.format("imap"))] = ""
    submission_url: Annotated[str, msgspec.Meta(pattern=_MAIL_URL.format("submission"))] = ""
    session_hours: float = 24 * 14
    max_upload_bytes: int = 20 * 1024**3
    max_recipients_per_day: int = 500
    host_names: list[str] = msgspec.field(default_factory=list)
    sign_up: Literal["auto", "open", "invitation", "closed"] = "auto"
    private_push_networks: list[str] = msgspec.field(default_factory=list)
    private_calendar_networks: list[str] = msgspec.field(default_factory=list)
    admin_name: str = "admin"
    admin_password: str = ""
    oidc_issuer: str = ""
    oidc_client_id: str = ""
    oidc_client_secret: str = ""
    oidc_name: str = "your organisation"
    oidc_scopes: list[str] = msgspec.field(default_factory=lambda: ["openid", "email", "profile"])
    oidc_allow: list[str] = msgspec.field(default_factory=list)
    oidc_groups: list[str] = msgspec.field(default_factory=list)
    oidc_groups_claim: str = "groups"
    oidc_access_days: Annotated[float, msgspec.Meta(ge=0, le=3650)] = 30


class Smtp(Role, frozen=True, kw_only=True):
    port: int = 2500
    extra_port: int = 0
    submission_port: int = 0
    submissions_port: int = 0
    proxy_port: int = 0
    tls_cert: str = ""
    tls_key: str = ""
    max_recipients: int = 1000
    max_recipients_per_day: int = 500
    max_connections: int = 1000
    max_connections_per_client: int = 50
    idle_timeout_s: float = 300
    data_timeout_s: float = 1800
    resolver: str = ""
    retry_seconds: list[float] = msgspec.field(
        default_factory=lambda: [60, 300, 900, 1800, 3600, 7200, 14400]
    )
    delay_notice_hours: float = 4
    expire_hours: float = 96
    relay_port: int = 25
    probe_domains: list[str] = msgspec.field(default_factory=lambda: ["gmail.com", "outlook.com"])
    smart_host: str = ""
    smart_host_user: str = ""
    smart_host_password: str = ""
    old_server: str = ""
    address_literals: bool = False
    trusted_networks: list[str] = msgspec.field(default_factory=lambda: list(LOOPBACK))
    private_mx_networks: list[str] = msgspec.field(default_factory=list)
    relay_tls: Literal["opportunistic", "off"] = "opportunistic"
    mta_sts_ignored: list[str] = msgspec.field(default_factory=list)
    rspamd: str = ""
    rspamd_controller: str = ""
    hostname: str = ""


class Imap(Role, frozen=True, kw_only=True):
    port: int = 1143
    tls_port: int = 0
    tls_cert: str = ""
    tls_key: str = ""
    proxy_port: int = 0
    max_connections: int = 5000
    max_connections_per_client: int = 200
    idle_timeout_s: float = 1800


class Lb(Role, frozen=True, kw_only=True):
    port: int = 8080
    tls_cert: str = ""
    tls_key: str = ""
    clear_port: int = 0
    plain_port: int = 0
    turn_port: int = 3478
    mode: Literal["proxy", "redirect"] = "proxy"
    trusted_proxies: list[str] = msgspec.field(default_factory=list)
    imap_port: int = 0
    imaps_port: int = 0
    submission_port: int = 0
    submissions_port: int = 0
    max_mail_connections_per_client: int = 0


class Agent(Section, frozen=True, kw_only=True):
    id: str = "agent-1"
    host: str = "127.0.0.1"
    advertise: str = ""
    port: int = 8500
    single: bool = False
    restart_first_s: float = 0.25
    restart_longest_s: float = 10.0
    steady_s: float = 30.0
    stop_wait_s: float = 10.0


SECTIONS: Mapping[str, type[Section]] = {
    "cluster": Cluster,
    "store": Store,
    "coordinator": Coordinator,
    "storage": Storage,
    "http": Http,
    "smtp": Smtp,
    "imap": Imap,
    "lb": Lb,
    "agent": Agent,
}

# These are no command line options, because all users of a machine can read those.
SECRET_KEYS = frozenset({"admin_password", "oidc_client_secret", "smart_host_password"})


def read_file(path: str) -> dict[str, Any]:
    """Return the sections of a file, without defaults. Raises ConfigurationError."""
    document = read_sections(path)
    check_sections(document, f"{path}: ")
    return document


def read_sections(path: str | Path) -> dict[str, Any]:
    """Return the sections of a file with unchecked keys. Raises ConfigurationError."""
    return parse_sections(path, read_text(path))


def parse_sections(path: str | Path, text: str) -> dict[str, Any]:
    """Like `read_sections`, for the text of the file `path`."""
    document = parse_toml(path, text)
    for name, values in document.items():
        if name not in SECTIONS:
            accepted = ", ".join(f"[{known}]" for known in SECTIONS)
            raise ConfigurationError(f"{path}: unknown section [{name}]; known are {accepted}")
        if not isinstance(values, dict):
            raise ConfigurationError(f"{path}: {name} must be a section: write [{name}]")
    return document


def check_sections(document: Mapping[str, Any], where: str) -> None:
    """Validate the keys and values of known sections. Raises like `section`."""
    for name, values in document.items():
        place = f"{where}[{name}]"
        section(SECTIONS[name], values, place)
        for key, value in values.items():
            if problem := wrong_value(key, value):
                raise ConfigurationError(f"{place}: {problem}")
            if key in _NAME_KEYS and (problem := _check_characters(key, value)):
                warn(f"{place}: {problem}")


def section[S: Section](kind: type[S], values: Any, where: str) -> S:
    """Return a validated section. Raises ConfigurationError with a message that begins with `where`."""
    if kind is Cluster and "store" in values:
        raise ConfigurationError(f"{where}: unknown key `store`: use the section [store]")
    if isinstance(values, dict):
        known = kind.__struct_fields__
        for key in values.keys() - known:
            refuse_old_key(f"{kind.__name__.lower()}.{key}", where)
        values = values | {
            key: plain_value(key, values[key], where) for key in values if key in known
        }
    try:
        return msgspec.convert(values, kind)
    except msgspec.ValidationError as error:
        text = in_words(error).replace("Object contains unknown field", "unknown key")
        for field in msgspec.structs.fields(kind):
            if not text.endswith(f"`$.{field.name}`"):
                continue
            if get_origin(field.type) is Literal:
                text = f"{field.name} must be one of: {', '.join(get_args(field.type))}"
            elif field.type in _TYPES_IN_WORDS:
                text = f"{field.name} must be {_TYPES_IN_WORDS[field.type]}"
        raise ConfigurationError(f"{where}: {text}") from error


def plain_value(key: str, value: Any, where: str) -> Any:
    """Return the value of a key, with a size such as "2 GB" as a number. Raises like `section`."""
    try:
        if isinstance(value, str) and key == "quota_gb":
            return 0 if value.strip() == "0" else (parse_quota(value) or 0) / GB
        if isinstance(value, str) and is_size(key) and value != "auto":
            return round(parse_size(value))
    except BadSize as error:
        raise ConfigurationError(f"{where}: {key}: {error}") from error
    if key == "quota_gb" and isinstance(value, int | float) and not math.isfinite(value):
        raise ConfigurationError(f"{where}: quota_gb must be a number of GB, or 0 for no limit")
    if key == "disabled_parts" and isinstance(value, list):
        _check_parts(value, where)
    return value


def _check_parts(names: list[Any], where: str) -> None:
    for name in names:
        if name not in PART_NAMES:
            raise ConfigurationError(
                f"{where}: disabled_parts: “{name}” is not one of: {', '.join(PART_NAMES)}"
            )


def check_value(key: str, value: Any) -> str:
    """Return why a value of the right type is probably a mistake, or ""."""
    return _check_characters(key, value) or _check_meaning(key, value)


def wrong_value(key: str, value: Any) -> str:
    """Return why a value of the right type is certainly a mistake, or ""."""
    return _check_meaning(key, value) if key in _NAME_KEYS else check_value(key, value)


def _check_characters(key: str, value: Any) -> str:
    texts = [] if is_size(key) else value if isinstance(value, list) else [value]
    problems = (check_text(key, text) for text in texts if isinstance(text, str))
    return next(filter(None, problems), "")


def _check_meaning(key: str, value: Any) -> str:
    if key == "quota_gb" and isinstance(value, int | float) and value < 0:
        return "quota_gb must be a number of GB, or 0 for no limit"
    for each in value if isinstance(value, list) else [value]:
        if key in _DOMAIN_KEYS and re.search(r"[\s,;@/]", each):
            return f"{key}: “{each}” is not one domain such as example.org"
        if isinstance(each, int | float) and each < 0 and key != "log_slower_ms":
            return f"{key} must not be negative"
        if isinstance(each, int) and each > _MAX_PORT and key.endswith("port"):
            return f"{key} must be at most {_MAX_PORT}"
    if key == "trusted_networks":
        try:
            Networks.parse(value, key)
        except ConfigurationError as error:
            return str(error)
    is_socket_path = key == "clamd" and str(value).startswith("/")
    if key in ("smart_host", "old_server", "resolver", "clamd") and value and not is_socket_path:
        try:
            host, _ = parse_address(value)
        except ConfigurationError as error:
            return f"{key}: {error}"
        if ":" in host and not parse_ip(host):
            return f"{key}: “{value}” is not an IPv6 address with a port, such as [2001:db8::1]:53"
    return ""


def is_size(key: str) -> bool:
    return key == "quota_gb" or key.endswith(("_bytes", "_bytes_per_s"))


def cluster_section(document: Mapping[str, Any], where: str) -> Cluster:
    """Return the sections [cluster] and [store] of a file. Raises ConfigurationError."""
    cluster = section(Cluster, document.get("cluster", {}), f"{where}[cluster]")
    store = section(Store, document.get("store", {}), f"{where}[store]")
    return msgspec.structs.replace(cluster, store=store)


def parse_address(text: str) -> tuple[str, int]:
    """Parse `host:port`, with IPv6 addresses in brackets. Raises ConfigurationError."""
    host, colon, port = text.rpartition(":")
    is_port = port.isdecimal() and len(port) < 100 and 0 < int(port) <= _MAX_PORT
    if not colon or not is_port or not host or "/" in host:
        raise ConfigurationError(f"{text!r} is not an address: expected host:port")
    return host.strip("[]"), int(port)
