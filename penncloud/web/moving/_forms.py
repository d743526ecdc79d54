"""The forms that plan a migration and edit an existing one."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from attrs import define, field

from penncloud.platform.errors import PennCloudError
from penncloud.platform.i18n import tr
from penncloud.services.base.edits import NO_BASE, Base
from penncloud.services.base.throttle import TooManyAttempts
from penncloud.services.formats.csv_tables import decode_table
from penncloud.services.formats.readings import CODECS, Reading, readings_of
from penncloud.services.formats.sources import SourceError, TryLater
from penncloud.services.mail.imports.logins import Login, PendingConsent
from penncloud.services.moving.plans.people_lists import (
    PersonEntry,
    people_readings,
    read_people,
    unused_columns,
)
from penncloud.services.moving.plans.systems import (
    BadMigration,
    BadPeople,
    BadPlace,
    OldSystem,
    is_outlook_file,
    normalized,
)
from penncloud.web.core.application import see_other
from penncloud.web.core.edits import ask_on_conflict, read_base
from penncloud.web.core.errors import WebError
from penncloud.web.core.forms import Form
from penncloud.web.core.request import WebRequest
from penncloud.web.moving import _fields
from penncloud.web.moving._fields import BadField, refusals_at, required
from penncloud.web.moving._frame import MigrationPages

_ENCODINGS: Final = [Reading(each, "") for each in CODECS]


@define
class _Shown:
    """The sections and values to show in the form that sets up a migration from another server.

    With `user`, the form has that person's login.
    """

    choice: str
    values: dict[str, str] = field(factory=dict)
    migration_id: str = ""
    old: OldSystem | None = None
    has_system: bool = True
    has_list: bool = False
    user: str = ""
    consent: PendingConsent | None = None
    unused_columns: list[str] = field(factory=list)
    base: Base = NO_BASE

    def connection(self, system: OldSystem | None, login: str) -> str:
        return _fields.connection_text(system if self.has_system else None, login)


class FormPages(MigrationPages):
    async def show(self, request: WebRequest, migration_id: str = "") -> bytes:
        return self._form(request, await self._shown(request, migration_id))

    async def submit(self, request: WebRequest, migration_id: str = "") -> bytes:
        form, file = request.form_with_file("file")
        service, shown = self._service(request), await self._shown(request, migration_id)
        shown.values = {name: form.text(name, "") for name in _fields.PUBLIC_FIELDS}
        shown.base = read_base(form)
        try:
            people = await self._read_people(shown, form, file)
            shown.values["people"] = _fields.list_without_passwords(people)
            system = None
            if shown.has_system:
                login = await self._read_login(request, shown.choice, form)
                if isinstance(login, PendingConsent):
                    shown.consent = login
                    if form.text("code", "") == login.user_code:
                        raise BadMigration(tr("Microsoft does not have your consent yet."))
                    return self._form(request, shown)
                system = _fields.read_system(shown.choice, form, login, shown.old)
            if migration_id or system is None:
                decide = None if shown.has_list else _decision(shown, form, system, people)
                await service.correct(
                    migration_id, system, people, shown.unused_columns, decide=decide
                )
            else:
                migration_id = await service.create(
                    system, people, unused_columns=shown.unused_columns
                )
        except (BadField, BadMigration, SourceError, TryLater, TooManyAttempts) as error:
            return self._form(request, shown, error)
        return see_other(request, f"{self.root}/{migration_id}")

    def _form(
        self, request: WebRequest, shown: _Shown, error: PennCloudError | None = None
    ) -> bytes:
        name = error.name if isinstance(error, BadField) else ""
        if isinstance(error, BadPlace):
            name = "place"
        elif isinstance(error, BadPeople) and shown.has_list:
            name = "people"
        return self._page(request, "form", error, shown=shown, refused=name, encodings=_ENCODINGS)

    async def _shown(self, request: WebRequest, migration_id: str) -> _Shown:
        user = request.login.name if self._is_own else ""
        if not migration_id:
            if (choice := request.query.text("from", "imap")) not in _fields.CHOICES:
                raise WebError(400, tr("Invalid form data."))
            return _Shown(choice, {"labels": "on"}, has_list=not user, user=user)
        service = self._service(request)
        migration = await service.status(migration_id)
        old = await service.system(migration_id)
        shown = _Shown(*_fields.fields_of(migration, old, is_own=self._is_own), migration_id, old)
        shown.user = user or self._context.cloud.renamed.key(request.query.text("user", ""))
        shown.has_list = not shown.user and request.query.text("part", "") == "people"
        shown.has_system = self._is_own or not (shown.user or shown.has_list)
        if shown.user:
            logins = {each.user: each.login for each in migration.people}
            if shown.user not in logins:
                raise BadMigration(
                    tr("this migration does not include {names}", names=shown.user[:100])
                )
            shown.values["login"] = logins[shown.user]
        if not shown.has_list:
            connection = shown.connection(old, shown.values.get("login", ""))
            shown.base = Base.of({"connection": connection})
        return shown

    async def _read_people(self, shown: _Shown, form: Form, file: bytes) -> list[PersonEntry]:
        if shown.has_list:
            return await self._read_list(shown, form, file)
        if not shown.user:
            return []
        if self._is_own and shown.choice in ("takeout", "pst"):
            if shown.choice == "pst" and not is_outlook_file(required(form, "place")):
                raise BadField("place", tr("Choose a file that ends in .pst or .ost."))
            return [PersonEntry(shown.user)]
        login, password = required(form, "login"), form.text("old_password", "")
        if self._is_own and shown.choice != "microsoft":
            password = required(form, "old_password")
        return [PersonEntry(shown.user, login, password)]

    async def _read_list(self, shown: _Shown, form: Form, file: bytes) -> list[PersonEntry]:
        pasted = form.text("people", "")
        in_thread = self._context.environment.run_in_thread
        with refusals_at("people"):
            people: list[PersonEntry] = await in_thread(read_people, pasted)
            shown.unused_columns = await in_thread(unused_columns, pasted)
        if file:
            with refusals_at("file"):
                text = await in_thread(_decode_list, file, form.text("encoding", ""))
                uploaded = await in_thread(read_people, text)
                shown.unused_columns += await in_thread(unused_columns, text)
            # Without scripts, a refused form lists the people of its file, which is then chosen again.
            names = {each.user for each in uploaded}
            people = [each for each in people if each.user not in names] + uploaded
        if not people:
            raise BadField("people", tr("list at least one person"))
        return people

    async def _read_login(
        self, request: WebRequest, choice: str, form: Form
    ) -> Login | PendingConsent | None:
        if not self._is_own:
            key = request.form_with_file("key")[1] if choice == "google" else b""
            return _fields.read_common_login(choice, form, key)
        if choice != "microsoft":
            return None
        application = required(form, "tenant"), required(form, "client_id")
        return await self._service(request).consent(*application, form.text("code", ""))


def _decision(
    shown: _Shown, form: Form, system: OldSystem | None, people: list[PersonEntry]
) -> Callable[[OldSystem | None, str], bool]:
    """Return a callback that decides whether the old server's edited settings replace the stored ones.

    It is the `decide` argument of `MigrationService.correct`.

    Its fields are merged as one value, because a password belongs to one server.
    """
    login = people[0].login if people else ""
    has_secret = any(form.text(each, "") for each in (*_fields.SECRET_FIELDS, "code"))

    def is_taken(old: OldSystem | None, old_login: str) -> bool:
        typed = shown.connection(system and normalized(system), login or old_login)
        stored = shown.connection(old, old_login)
        with ask_on_conflict({"connection": tr("Connection")}, form, secrets=_fields.SECRET_FIELDS):
            return shown.base.takes_typed("connection", typed, stored, has_secret=has_secret)

    return is_taken


def _decode_list(file: bytes, codec: str) -> str:
    """Return the text of a file of people. Raises BadMigration, NotATable.

    The form itself has the choice of the encoding, because another page would have to repeat its secrets.
    """
    if codec in CODECS and readings_of(file):
        return decode_table(file, codec)
    if readings := people_readings(file):
        raise BadMigration(
            tr(
                "the file is not in Unicode; choose its encoding. {charset} gives “{words}”",
                charset=readings[0].charset,
                words=readings[0].example,
            )
        )
    return decode_table(file)
