"""Settings that administrators change at run time. Some override keys of the configuration file."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Annotated, Any, ClassVar, Final, Literal, get_args

from msgspec.structs import replace

from penncloud.platform.config import Cluster, Http
from penncloud.platform.environment import Environment
from penncloud.platform.i18n import tr
from penncloud.platform.stored import Stored
from penncloud.platform.text.sizes import parse_quota, quota_message, quota_with_unit
from penncloud.services.base.audit.log import AuditLog
from penncloud.services.base.concurrency import retry_on_conflict
from penncloud.services.base.edits import NO_BASE, Base, values_of
from penncloud.services.base.fields import BadField, Choice, Field, Fields
from penncloud.services.base.follower import Follower
from penncloud.services.base.records import TEXT, RowKind, current_reading, json_of, valid_until
from penncloud.services.base.strictness import ranked
from penncloud.services.identity.appearance import APPEARANCE_FIELDS, STANDARD, Appearance, Logo
from penncloud.services.identity.meeting_address import parse_meeting_service
from penncloud.services.identity.profiles import LocaleTag, check_language
from penncloud.services.identity.renamed_users import AccountNames, RenamedUsers
from penncloud.services.identity.rows import Guest, find_guest
from penncloud.store.table import SubOperation, Table, Unavailable

SETTINGS_ROW: Final = RowKind(
    "cloud-settings", "The settings that administrators change while the cloud runs."
)
# Every upload and delivery needs the default quota, so each process caches the settings this long.
KEPT_S: Final = 10
_DEADLINE_S: Final = 1.0
# A process that has just started has no settings to fall back on, and still has to connect to the store.
_FIRST_DEADLINE_S: Final = 4.0


SignUp = Literal["open", "invitation", "closed"]
GuestMode = Literal["off", "administrators", "users"]
GUEST_MODES: Final[tuple[GuestMode, ...]] = get_args(GuestMode)


class _Override(Choice):
    """A choice in which "default" stands for None, with which the configuration applies."""

    def format(self, value: str | None) -> str:
        return value or "default"

    def check(self, value: str | None) -> Any:
        return None if value in (None, "", "default") else super().check(value)


class _Quota(Field):
    def format(self, value: int | None) -> str:
        return "" if value is None else quota_message(value)

    def check(self, value: str | int | None) -> int | None:
        return parse_quota(value) if isinstance(value, str) else value


class _Url(Field):
    direction: ClassVar[str] = "ltr"


def _check_default_language(text: str) -> str:
    return "" if text.strip().lower() in ("default", "none") else check_language(text)


class Settings(Stored, frozen=True, omit_defaults=True):
    """The cloud's settings. Where a setting is null, the configuration applies. A quota of 0 means unlimited.

    `meeting_service` is the address to which the names of rooms are appended, and missing if there is none.
    `language` is that of mail to outsiders, such as `de`, and missing if none was chosen.
    `guests` tells who may add guests, and is missing while they are `off`.
    """

    sign_up: Annotated[
        SignUp | None,
        _Override(
            tr("Who can sign up?"),
            {
                "open": tr("Anyone who can reach this site"),
                "invitation": tr("People with an invitation link"),
                "closed": tr("Nobody"),
                "default": tr("Use the configured value"),
            },
            help="who can create an account",
        ),
        ranked("open", None, "invitation", "closed"),
    ]
    default_quota_bytes: Annotated[
        int | None,
        _Quota(
            tr("Default quota in GB"),
            help="how much each account can store",
            hint=tr(
                "For all users and groups without a quota of their own. For example 2.5, 500 MB, or “none”"
                " for no limit."
            ),
            metavar="GB",
        ),
    ]
    meeting_service: Annotated[
        str,
        _Url(
            tr("Video meeting service"),
            help='the video meeting service for calls in chat and events, such as a Jitsi server, or "none"',
            hint=tr(
                "Each meeting link is this URL followed by a name that nobody can guess. Leave it empty to"
                " turn off calls."
            ),
            metavar="URL",
            clean=parse_meeting_service,
        ),
    ] = ""
    language: Annotated[
        str,
        LocaleTag(
            tr("Default language"),
            help="the language of emails to external recipients and to users who have no language yet, such"
            ' as de, or "default"',
            metavar="LANGUAGE",
            clean=_check_default_language,
        ),
    ] = ""
    guests: Annotated[
        GuestMode,
        Choice(
            tr("Who can add guests?"),
            {
                "users": tr("All users"),
                "administrators": tr("Only administrators"),
                "off": tr("Nobody, and no guest can log in"),
            },
            help="who can add guests; while guests are off, no guest can log in",
        ),
        ranked("users", "administrators", "off"),
    ] = "off"

    def differences_from(self, other: Settings) -> list[str]:
        return [name for name in CLOUD_FIELDS if getattr(self, name) != getattr(other, name)]


CLOUD_FIELDS: Final = Fields(Settings, BadField)
DEFAULT_SETTINGS: Final = Settings(sign_up=None, default_quota_bytes=None)

_SETTINGS: Final = SETTINGS_ROW.column(
    "settings", json_of(Settings), "the settings that have no column of their own"
)
_GUESTS: Final = SETTINGS_ROW.column("guests", TEXT, "who may add guests; without it, they are off")
_OWN_COLUMNS: Final = {
    "meeting_service": SETTINGS_ROW.column(
        "meeting-service", TEXT, "the address of the service for calls"
    ),
    "language": SETTINGS_ROW.column("language", TEXT, "the language of mail to outsiders"),
    "guests": _GUESTS,
}
_OLD_SERVER: Final = SETTINGS_ROW.column(
    "old-server", TEXT, "the key `old_server` of the mail servers, for the other servers"
)
_APPEARANCE: Final = SETTINGS_ROW.column(
    "appearance", json_of(Appearance), "the organisation's name and colour"
)
_PARTS: Final = SETTINGS_ROW.column(
    "parts",
    json_of(dict[str, bool]),
    "whether parts are on, where the console differs from `disabled_parts`",
)
_KNOWS_CALLS: Final = SETTINGS_ROW.column(
    "knows-calls", json_of(bool), "whether the cloud began with calls, or has turned them off once"
)
HAS_APPLICATIONS: Final = SETTINGS_ROW.column(
    "has-applications", json_of(bool), "whether users can log in to any application"
)
RENAMED_USERS: Final = SETTINGS_ROW.column(
    "renamed-users", json_of(dict[str, AccountNames]), "the names of each renamed account"
)
_LOGO: Final = SETTINGS_ROW.column(
    "logo", json_of(Logo), "the organisation's logo in several sizes"
)


def configured_sign_up(http: Http, *, is_private: bool) -> SignUp:
    """Return who can sign up according to the configuration."""
    if http.sign_up != "auto":
        return http.sign_up
    return "open" if is_private else "invitation"


def _guest_mode(stored: str | None) -> GuestMode:
    return next((each for each in GUEST_MODES if each == stored), "off")


async def find_admitted_guest(table: Table, name: str, now: float) -> Guest | None:
    """Return a guest whose access has not ended, unless guests are off. Raises Unavailable."""
    guest = await find_guest(table, name)
    if guest is None or guest.has_ended(now):
        return None
    return None if _guest_mode(await SETTINGS_ROW.open(table).get(_GUESTS)) == "off" else guest


async def find_renamed(table: Table, name: str) -> str:
    """Return the key of the account that got this name in a rename, or "". Raises Unavailable."""
    accounts = await SETTINGS_ROW.open(table).get(RENAMED_USERS, {})
    return next((key for key, names in accounts.items() if name in names.later), "")


class CloudSettings:
    """Reads, caches and changes the cloud's run-time settings.

    `cluster` and `http` are this server's configuration. Methods raise Unavailable.
    """

    def __init__(
        self,
        table: Table,
        environment: Environment,
        audit: AuditLog,
        *,
        cluster: Cluster,
        http: Http,
        end_guest_logins: Callable[[], Awaitable[None]],
        renamed: RenamedUsers,
    ) -> None:
        self._row = SETTINGS_ROW.open(table)
        self._now = environment.now
        self._audit = audit
        self._end_guest_logins = end_guest_logins
        self._http = http
        self.configured_quota_bytes = cluster.quota_bytes
        self.appearance = STANDARD  # according to the last `refresh`
        self.switched_parts: Mapping[str, bool] = {}  # likewise
        self.seems_to_have_applications = False  # likewise
        self.renamed = renamed  # likewise
        self.switch_listeners: list[Callable[[], None]] = []
        self._follower = Follower(table, environment.reactor, self._read_changed)
        self._is_following = False
        self._logo: tuple[str, Logo] = "", {}  # with its id
        self._kept: Settings | None = None
        self._old_server = ""
        self._read_at = -math.inf
        self._is_available = True

    async def stored(self) -> Settings:
        return (await self._read())[0]

    def configured_sign_up(self, *, is_private: bool) -> SignUp:
        return configured_sign_up(self._http, is_private=is_private)

    async def sign_up(self, *, is_private: bool) -> SignUp:
        """Return who may create an account. `is_private`: the client is local, and the cloud private."""
        return (await self.stored()).sign_up or self.configured_sign_up(is_private=is_private)

    @property
    def are_known(self) -> bool:
        """Whether this process has ever read the settings."""
        return self._kept is not None

    def seems_open(self, *, is_private: bool) -> bool:
        """Return whether `sign_up` is "open", according to the cached settings."""
        chosen = self._kept and self._kept.sign_up
        return (chosen or self.configured_sign_up(is_private=is_private)) == "open"

    @property
    def seems_to_have_meetings(self) -> bool:
        """Whether a video meeting service is set, according to the cached settings."""
        return bool(self._kept and self._kept.meeting_service)

    @property
    def seems_to_have_guests(self) -> bool:
        """Whether guests are enabled, according to the cached settings."""
        return self._kept is not None and self._kept.guests != "off"

    async def set_up_new_cloud(self) -> None:
        """Store the defaults that apply only to a new installation, and not to an upgraded one."""
        await self._row.update(_GUESTS, lambda old: old or "users")
        await self._row.put(_KNOWS_CALLS, True)
        await self._read()

    @retry_on_conflict
    async def hold_back_calls(self) -> None:
        """Turn calls off, once, in a cloud that is older than they are. Their relay opens a new port."""
        found = await self._row.load((_KNOWS_CALLS, _PARTS))
        if not found[_KNOWS_CALLS].value_or(False):
            switched = {**found[_PARTS].value_or({}), "calls": False}
            await self._row.mutate(
                [*found[_PARTS].replace(switched), *found[_KNOWS_CALLS].replace(True)]
            )
            self._note_switches(switched)

    async def calls_switch(self) -> bool | None:
        """Return whether calls are on, or None if the configuration decides.

        Unlike `switched_parts`, this is right also before `hold_back_calls`.
        """
        found = await self._row.load((_KNOWS_CALLS, _PARTS))
        if not found[_KNOWS_CALLS].value_or(False):
            return False
        return found[_PARTS].value_or({}).get("calls")

    async def read_renamed(self) -> RenamedUsers:
        """Return `renamed` after reading it afresh."""
        await self._read()
        return self.renamed

    async def language(self) -> str:
        await self.refresh()
        return self._kept.language if self._kept else ""

    async def old_server(self) -> str:
        if abs(self._now() - self._read_at) >= KEPT_S:
            await self.refresh()
        return self._old_server

    def follow(self) -> None:
        """Watch the settings, and reload them after each change until `stop`.

        Requests then need no read to know which features are enabled.
        """
        self._is_following = True
        self._follower.watch([self._row.name])

    def stop(self) -> None:
        self._follower.stop()

    @property
    def is_first_read_due(self) -> bool:
        return self._is_following and self._is_available and not self.are_known

    async def _read_changed(self) -> None:
        await self._read()

    @retry_on_conflict
    async def switch_parts(
        self, actor: str, wanted: Mapping[str, bool], configured: Mapping[str, bool], base: Base
    ) -> None:
        """Enable or disable optional features. Raises EditConflict.

        Only the differences from `configured` are stored, so the configuration still decides about the other
        features.
        """
        slot = await self._row.read(_PARTS)
        old = {**configured, **slot.value_or({})}
        new = old | base.merge(wanted, old)
        changed = {name: is_on for name, is_on in new.items() if is_on != old[name]}
        if not changed:
            return
        switched = {name: is_on for name, is_on in new.items() if is_on != configured.get(name)}
        await self._row.mutate(slot.replace(switched))
        self._note_switches(switched)
        details = (f"{name}: {'on' if is_on else 'off'}" for name, is_on in changed.items())
        await self._audit.record(actor, "change settings", ", ".join(details))

    def _note_switches(self, switched: Mapping[str, bool]) -> None:
        if switched != self.switched_parts:
            self.switched_parts = switched
            for listener in self.switch_listeners:
                listener()

    async def refresh_switches(self) -> None:
        if abs(self._now() - self._read_at) >= KEPT_S:
            await self.refresh()

    async def set_old_server(self, server: str) -> None:
        await self._read()
        if server != self._old_server:
            await self._row.put(_OLD_SERVER, server)
            self._old_server = server

    async def default_quota_bytes(self) -> int:
        await self.refresh()
        quota = (self._kept or await self.stored()).default_quota_bytes
        return self.configured_quota_bytes if quota is None else quota

    async def refresh(self) -> None:
        """Reload the cached settings if they are stale. Keep them while the store is unavailable."""
        # The result in a `RowCache` can last much longer than `KEPT_S` if it depends on the row itself.
        needs_row = self._is_available and current_reading() is not None
        if not needs_row and abs(self._now() - self._read_at) < KEPT_S:
            valid_until(0)
            return
        if self.are_known:  # Other requests use the cached settings meanwhile, and after a failure.
            self._read_at = self._now()
        is_first = self._is_available and not self.are_known
        try:
            await self._read(_FIRST_DEADLINE_S if is_first else _DEADLINE_S)
        except Unavailable:
            self._is_available = False

    @retry_on_conflict
    async def change(self, actor: str, base: Base = NO_BASE, /, **changes: Any) -> Settings:
        """Change some of `CLOUD_FIELDS`.

        Raises EditConflict and BadField, which is BadMeetingService, or BadProfile for a language.
        """
        old, operations = await self._read()
        new = CLOUD_FIELDS.merge(changes, old, base)
        if changed := new.differences_from(old):
            for name in changed:
                if column := _OWN_COLUMNS.get(name):
                    operations.append(column.put(getattr(new, name)))
            if set(changed) - _OWN_COLUMNS.keys():
                others = replace(new, **values_of(DEFAULT_SETTINGS, _OWN_COLUMNS))
                operations.append(_SETTINGS.put(others))
            await self._row.mutate(operations)
            self._kept = new
            await self._audit.record(actor, "change settings", _describe(new, changed))
        if "guests" in changes and new.guests == "off":
            # The setting alone locks guests out. This makes their open pages notice at once.
            await self._end_guest_logins()
        return new

    async def logo(self) -> Logo:
        """Return the cloud's logo, which is empty if none is set."""
        logo_id = self.appearance.logo_id
        if logo_id != self._logo[0]:
            self._logo = logo_id, (await self._row.read(_LOGO)).value_or({})
        return self._logo[1]

    @retry_on_conflict
    async def change_appearance(
        self, actor: str, values: Mapping[str, Any], logo: Logo | None = None, base: Base = NO_BASE
    ) -> None:
        """Change some of `APPEARANCE_FIELDS`, and the logo.

        Without a `logo`, the current logo stays. An empty one removes it.
        Raises BadAppearance, EditConflict.
        """
        slot = await self._row.read(_APPEARANCE)
        old = slot.value_or(STANDARD)
        typed = APPEARANCE_FIELDS.check(values)
        if logo is not None:
            typed["logo_id"] = hashlib.sha256(logo["logo.png"]).hexdigest()[:16] if logo else ""
        new = replace(old, **base.merge(typed, values_of(old, typed)))
        operations: list[SubOperation] = [slot.if_unchanged()]
        if logo is not None and new.logo_id == typed["logo_id"]:
            operations.append(_LOGO.put(logo))
        await self._row.mutate([*operations, _APPEARANCE.put(new)])
        self.appearance = new
        shown = APPEARANCE_FIELDS.read(new) | {"logo": new.logo_id or "none"}
        details = ", ".join(f"{name}: {value}" for name, value in shown.items())
        await self._audit.record(actor, "change settings", details)

    async def _read(self, deadline_s: float | None = None) -> tuple[Settings, list[SubOperation]]:
        """Read the cloud's settings, with the store conditions that they are unchanged."""
        columns: tuple[Any, ...] = (_SETTINGS, *_OWN_COLUMNS.values())
        found = await self._row.with_deadline(deadline_s).load(
            (*columns, _APPEARANCE, _OLD_SERVER, _PARTS, HAS_APPLICATIONS, RENAMED_USERS)
        )
        self._old_server = found[_OLD_SERVER].value_or("")
        self.appearance = found[_APPEARANCE].value_or(STANDARD)
        self.seems_to_have_applications = found[HAS_APPLICATIONS].value_or(False)
        self.renamed.update(found[RENAMED_USERS].value_or({}))
        self._note_switches(found[_PARTS].value_or({}))
        texts = {name: found[column].value_or("") for name, column in _OWN_COLUMNS.items()}
        texts["guests"] = _guest_mode(texts["guests"])
        self._kept = replace(found[_SETTINGS].value_or(DEFAULT_SETTINGS), **texts)
        self._read_at, self._is_available = self._now(), True
        return self._kept, [found[each].if_unchanged() for each in columns]


def optional_lines(settings: Settings, names: Sequence[str]) -> list[str]:
    """Describe some settings in English. The sign-up and the quota, which are always shown, are left out."""
    lines = []
    for name, value in CLOUD_FIELDS.read(settings).items():
        if name in names and name not in ("sign_up", "default_quota_bytes"):
            empty = "default" if name == "language" else "none"
            lines.append(f"{name.replace('_', ' ')}: {empty if value == '' else value}")
    return lines


def _describe(settings: Settings, changed: Sequence[str]) -> str:
    size = quota_with_unit(settings.default_quota_bytes)
    always = f"sign-up: {settings.sign_up or 'default'}, quota: {size}"
    return ", ".join([always, *optional_lines(settings, changed)])
