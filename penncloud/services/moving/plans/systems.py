"""Descriptions of the old systems that a migration can copy from, stored only in the credentials row."""

from __future__ import annotations

from typing import ClassVar, Final
from urllib.parse import urlsplit

import msgspec
from msgspec.structs import replace

from penncloud.platform.addresses import url_host
from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.services.mail.imports.logins import Login
from penncloud.services.mail.imports.server_names import parse_server

MAX_SYSTEM_BYTES: Final = 16_000


class BadMigration(PennCloudError):
    """The migration cannot be created or changed in this way. The message says what to do."""


class BadPlace(BadMigration):
    """The address of the old server or the path of the export is wrong."""


class BadPeople(BadMigration):
    """An account, login or password in the list is wrong."""


class _System(Stored, frozen=True):
    is_strict_input: ClassVar[bool] = True
    # The interval between two fetches of new data. An export does not change, and has none.
    interval_s: ClassVar[float] = 0.0

    @property
    def kind(self) -> str:
        return str(self.__struct_config__.tag)

    def __repr__(self) -> str:
        """Return only the class name, to keep secrets out of logs."""
        return f"{type(self).__name__}(...)"


class ImapServer(_System, frozen=True, tag="imap"):
    """An old IMAP server. `login` serves people without their own password. `labels` keeps Gmail's labels."""

    interval_s: ClassVar[float] = 900.0

    host: str = ""
    port: int = 993
    login: Login | None = None
    tls: bool = True
    labels: bool = False

    @property
    def place(self) -> str:
        return f"{url_host(self.host)}:{self.port}"


class DavServer(_System, frozen=True, tag="dav"):
    """Nextcloud or another server of files, calendars or contacts. Each person needs a password."""

    interval_s: ClassVar[float] = 6 * 3600.0

    url: str

    @property
    def place(self) -> str:
        return self.url


class Export(_System, frozen=True):
    path: str

    @property
    def names(self) -> list[str]:
        return [each for each in self.path.split("/") if each]

    @property
    def place(self) -> str:
        return "/" + "/".join(self.names)


class TakeoutExport(Export, frozen=True, tag="takeout"):
    """A migration source: a Google Takeout export that the migration's creator has uploaded.

    `path` is one archive, or a folder with all parts.
    """

    labels: bool = False


class OutlookFiles(Export, frozen=True, tag="pst"):
    """A migration source: Outlook data files that the migration's creator has uploaded to the cloud.

    `path` is one PST or OST file, or a folder with LOGIN.pst for each person.
    """

    @property
    def is_one_file(self) -> bool:
        return is_outlook_file(self.place)


OldSystem = ImapServer | DavServer | TakeoutExport | OutlookFiles


def is_outlook_file(name: str) -> bool:
    return name.lower().endswith((".pst", ".ost"))


def needs_password(system: OldSystem, *, is_group: bool) -> bool:
    if isinstance(system, DavServer):
        return not is_group
    return isinstance(system, ImapServer) and system.login is None


def normalized(system: OldSystem) -> OldSystem:
    """Validate a typed old system, and return it with a normalized address. Raises BadMigration."""
    if len(msgspec.json.encode(system)) > MAX_SYSTEM_BYTES:
        raise BadMigration(tr("the address or the credentials are too long"))
    if isinstance(system, ImapServer):
        return _normalized_imap(system)
    if isinstance(system, DavServer):
        return DavServer(_normalized_url(system.url.strip()))
    if not system.names:
        raise BadPlace(tr("choose the file or folder that has the export"))
    return system


def _normalized_imap(server: ImapServer) -> ImapServer:
    typed = server.host.strip() or (server.login.default_host if server.login else "")
    found = parse_server(typed, server.port)
    if found is None:
        raise BadPlace(tr("enter the old server like imap.example.com or imap.example.com:993"))
    return replace(server, host=found[0], port=found[1])


def _normalized_url(typed: str) -> str:
    refusal = BadPlace(tr("enter the old server like https://cloud.example.com, without a login"))
    try:
        parts = urlsplit(typed if "://" in typed else f"https://{typed}")
        has_server = bool(parts.hostname) and parts.port != 0
    except ValueError as error:
        raise refusal from error
    if not has_server or parts.scheme not in ("http", "https") or "@" in parts.netloc:
        raise refusal
    return parts.geturl()
