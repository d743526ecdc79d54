"""Converts between a migration's source system settings and their form fields. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Final

from msgspec.structs import replace

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import message_of, tr
from penncloud.services.formats.csv_tables import NotATable, write_rows
from penncloud.services.formats.sources import SourceError
from penncloud.services.mail.imports.logins import (
    GoogleServiceAccount,
    Login,
    MasterUser,
    MicrosoftApplication,
    MicrosoftUser,
    read_google_key,
)
from penncloud.services.moving.plans.people_lists import PersonEntry
from penncloud.services.moving.plans.reports import MigrationSummary
from penncloud.services.moving.plans.systems import (
    BadMigration,
    DavServer,
    ImapServer,
    OldSystem,
    OutlookFiles,
    TakeoutExport,
)
from penncloud.web.core.forms import Form

CHOICES: Final = ("google", "microsoft", "imap", "dav", "takeout", "pst")
# Only these are sent back in a refused form. The others can have secrets.
PUBLIC_FIELDS: Final = ("place", "tenant", "client_id", "master", "login", "labels", "encoding")
SECRET_FIELDS: Final = {
    "secret": tr("Password or client secret"),
    "old_password": tr("Password on the source server"),
    "key": tr("Service account key"),
}
_PROVIDERS: Final = {
    ImapServer(GoogleServiceAccount.default_host).place: "google",
    ImapServer(MicrosoftApplication.default_host).place: "microsoft",
}


class BadField(PennCloudError):
    def __init__(self, name: str, problem: str) -> None:
        super().__init__(problem)
        self.name = name


@contextmanager
def refusals_at(name: str) -> Iterator[None]:
    try:
        yield
    except (BadMigration, SourceError, NotATable) as error:
        raise BadField(name, message_of(error)) from error


def required(form: Form, name: str) -> str:
    """Return the value of a required form field. Raises BadField if it is blank.

    Secrets are not trimmed, because spaces can be a part of them.
    """
    text = form.text(name, "")
    if not text.strip():
        raise BadField(name, tr("Fill in this field."))
    return text.strip() if name in PUBLIC_FIELDS else text


def read_common_login(choice: str, form: Form, key: bytes) -> Login | None:
    """Return the shared login that opens everybody's mailbox on the old server, if the form has one."""
    if choice == "google":
        with refusals_at("key"):
            return read_google_key(key)
    if choice == "microsoft":
        return MicrosoftApplication(*(required(form, x) for x in ("tenant", "client_id", "secret")))
    if form.text("master", "").strip() or form.text("secret", ""):
        return MasterUser(required(form, "master"), required(form, "secret"))
    return None


def read_system(choice: str, form: Form, login: Login | None, old: OldSystem | None) -> OldSystem:
    """Read the source system of a migration from its form.

    An edit keeps the options of `old`, since a change of `labels` would copy mail again.
    """
    labels = choice == "imap" or bool(form.text("labels", ""))
    if isinstance(old, ImapServer | TakeoutExport):
        labels = old.labels
    place = "" if choice in ("google", "microsoft") else required(form, "place")
    if choice == "dav":
        return DavServer(place)
    if choice == "takeout":
        return TakeoutExport(place, labels)
    if choice == "pst":
        return OutlookFiles(place)
    if isinstance(old, ImapServer) and place in ("", old.place):
        return replace(old, login=login)
    host = GoogleServiceAccount.default_host if choice == "google" else place
    return ImapServer(host, login=login, labels=labels)


def fields_of(
    migration: MigrationSummary, old: OldSystem | None, *, is_own: bool
) -> tuple[str, dict[str, str]]:
    """Return the selected kind of source system and the field values, to prefill a migration's edit form."""
    login = old.login if isinstance(old, ImapServer) else None
    if isinstance(login, MicrosoftApplication | MicrosoftUser):
        return "microsoft", {"tenant": login.tenant, "client_id": login.client_id}
    if isinstance(login, GoogleServiceAccount):
        return "google", {}
    master = login.name if isinstance(login, MasterUser) else ""
    # A provider can also have been entered as a server with passwords.
    provider = _PROVIDERS.get(migration.place, migration.kind)
    choice = provider if old is None or (is_own and provider == "google") else migration.kind
    return choice, {"place": migration.place, "master": master, "labels": "on"}


def connection_text(system: OldSystem | None, person_login: str) -> str:
    """Describe which server a migration connects to, and as which user. This contains no secret."""
    parts = [system.place] if system else []
    login = system.login if isinstance(system, ImapServer) else None
    if isinstance(login, MicrosoftApplication | MicrosoftUser):
        parts += [login.tenant, login.client_id]
    elif isinstance(login, MasterUser):
        parts.append(login.name)
    return ", ".join(filter(None, [*parts, person_login]))


def list_without_passwords(people: Sequence[PersonEntry]) -> str:
    if not any(each.login or each.password for each in people):
        return "\n".join(each.user for each in people)
    rows = [("account", "login", "password"), *((x.user, x.login, "") for x in people)]
    return write_rows(rows, is_start=False).decode()
