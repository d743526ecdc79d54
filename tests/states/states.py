"""The states of each feature. Each begins with the cloud of the permission table, which uses all features."""

from __future__ import annotations

from functools import cache

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.i18n import tr
from penncloud.services.applications.rows import LAST_USES, LOGIN_ROWS
from penncloud.services.base.damaged_items import DamagedItem
from penncloud.services.base.notifications import Notification
from penncloud.services.damage.notifications import tell_removed
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.ldap import rows as ldap
from penncloud.services.mail.imports.logins import Password
from penncloud.services.mail.other_accounts.feature import OtherAccountsFeature
from penncloud.services.mail.other_accounts.known_mail import Place
from penncloud.services.mail.other_accounts.rows import (
    ACCOUNT_ROWS,
    ACCOUNTS,
    OtherAccount,
    SendingProblem,
)
from penncloud.services.mail.other_accounts.skipped import SKIPPED, SkippedMessage
from penncloud.services.moving.plans.rows import PersonState
from penncloud.services.push.devices import Device
from tests.rights.attempts import world
from tests.rights.rows import (
    applications,
    booking,
    calendars,
    chat,
    contacts,
    files,
    forms,
    mail,
    mail_merge,
)
from tests.rights.servers import Servers, Snapshot
from tests.rights.table import ADMIN, GUEST, MANAGER, OWNER
from tests.states.records import change_records

PROBLEM = tr("the session has ended")
# These features store nothing that belongs to one owner.
WITHOUT_STATES = (
    "base",
    "calls",
    "cluster",
    "backup_plan",
    "health",
    "migrations",
    "mail_providers",
)


@frozen
class State:
    """A state of `owner`'s data. Each step is a function of the `Servers`.

    shows: a text that the export contains in this state.
    removes: the beginnings of the paths that the export may lose, because of a deletion or an ended access.
    """

    name: str
    steps: tuple
    owner: str = OWNER
    shows: str = ""
    removes: str | tuple[str, ...] = ()

    @property
    def key(self) -> str:
        return world().guest if self.owner == GUEST else world().key(self.owner)


def state(name, *steps, **options) -> State:
    return State(name, steps, **options)


@cache
def cells_in(state: State) -> Snapshot:
    servers = Servers(world().present)
    for step in state.steps:
        step(servers)
    assert not state.steps or servers.take_changes(), f"{state.name} changes nothing"
    return servers.snapshot()


def by(user, request, thing=None):
    """Return a step that sends a request, which is written as in the permission table."""
    return lambda servers: world().send(user, request, thing, servers=servers)


def on(thing, request):
    """Return a step in which the holder of a thing of the permission table sends a request."""
    return by(thing.holder, request, thing)


def stored(kind, **fields):
    """Give all records of a class the fields that only a job or another server would set."""
    return lambda servers: change_records(servers, kind, lambda each: replace(each, **fields))


def _run_jobs(servers):
    servers.run_jobs()


def _connect(servers):
    store = servers.cloud.feature(OtherAccountsFeature).store
    [account] = servers.wait(store.all(world().key(OWNER)))
    login = servers.wait(store.credentials.seal(account.servers, Password("other-password")))
    stored(OtherAccount, login=login)(servers)


def _sending(state):
    def with_problem(account):
        problem = SendingProblem(account.login.key_id, state, PROBLEM.wording, 0.0)
        return replace(account, sending=problem)

    return lambda servers: change_records(servers, OtherAccount, with_problem)


def _skip_message(servers):
    message = SkippedMessage(
        id="a", place=Place("a", 1), subject="Skipped", earliest=0, listed=0, reason=PROBLEM.wording
    )
    row = ACCOUNT_ROWS.open(servers.table, world().key(OWNER))
    [account] = servers.wait(row.values(ACCOUNTS))
    servers.wait(row.put(SKIPPED[account.id, message.id], message))


def _link_to_ldap(servers):
    link = ldap.PersonLink(world().key(OWNER), "from-ldap")
    servers.wait(ldap.LDAP_ROW.open(servers.table).put(ldap.PEOPLE["a"], link))
    accounts = servers.cloud.accounts
    account = servers.wait(accounts.get(link.name))
    servers.wait(accounts.link_to_ldap(account, "a", "stamp", end_sessions=False))


def _notify(servers):
    notification = Notification("leaving/2", "transfer", PROBLEM, PROBLEM, "/files/")
    servers.wait(servers.cloud.notifications.add(world().key(OWNER), notification))


def _lose_item(servers):
    item = DamagedItem(name=PROBLEM, cells=[(b"a", b"b")], owner=world().key(OWNER), url="/files/")
    servers.wait(tell_removed(servers.cloud, item))


def _invite(servers):
    addresses = servers.cloud.feature(JoiningFeature).addresses
    servers.wait(addresses.set(world().key(OWNER), "invited@outside.test"))


def _use_application(servers):
    row = LOGIN_ROWS.open(servers.table, world().key(MANAGER))
    client = world().fill("$client", applications.APPLICATION, MANAGER)
    servers.wait(row.put(LAST_USES[client], servers.cloud.environment.now()))


_USER = "/api/v1/users/owner"
_DISABLE = by(ADMIN, f'PATCH {_USER} {{"enabled": false}}')
_DELETE = by(ADMIN, f"DELETE {_USER}")
_DELETE_LAB = by(ADMIN, 'POST /api/v1/groups/lab/deletion {"transfer_to": null}')
_ALL_OFF = by(ADMIN, "POST /admin/settings/parts")
_LAB_OFF = '{"folder": false, "mailbox": false, "channel": false, "calendar": false}'
_MOVE = by(OWNER, "POST /account/moves/new place=new.test&login=a&old_password=b")
_FAILING = stored(OtherAccount, problem=PROBLEM.wording, failures=3)

STATES = {
    "identity": [
        state("active"),
        state("group", owner="lab"),
        state("guest", owner=GUEST, shows="guest@outside.test"),
        state("disabled", _DISABLE, _run_jobs),
        state("revoked", by(ADMIN, f"POST {_USER}/revoke"), removes="other_accounts/"),
        state("over_quota", by(ADMIN, f'PATCH {_USER} {{"quota_bytes": 1}}')),
        state("renamed", by(ADMIN, f'POST {_USER}/rename {{"name": "new"}}'), _run_jobs),
        state("features_off", _ALL_OFF),
        state("features_off_for_group", _ALL_OFF, owner="lab"),
        state("group_off", by(ADMIN, f"PATCH /api/v1/groups/lab {_LAB_OFF}"), owner="lab"),
        state("guests_off", by(ADMIN, "POST /admin/guests/mode guests=off"), owner=GUEST),
    ],
    "leaving": [
        state("deletion_begun", _DELETE),
        state("deleted_and_restorable", _connect, _DELETE, _run_jobs),
        state("group_deleted_and_restorable", _DELETE_LAB, _run_jobs, owner="lab"),
        state(
            "deletion_cancelled",
            _DELETE,
            _run_jobs,
            by(ADMIN, "POST /api/v1/deletions/owner/cancel"),
        ),
        # The group's channel has a poll.
        state("shared_by_deleted_group", _DELETE_LAB, _run_jobs, owner=MANAGER, removes="forms/"),
        state("shared_by_deleted_user", _DELETE, _run_jobs, owner=MANAGER),
    ],
    "files": [
        state(
            "starred_in_trash",
            on(files.OWN, f"POST /file/star {files.ITEM}"),
            on(files.OWN, f"POST /file/delete {files.ITEM}"),
            removes="files/",
        ),
        state(
            "copying", on(files.TEAM, f"POST /file/copy {files.ITEM}&target_path=/"), owner=MANAGER
        ),
        state("upload_begun", by(OWNER, f"MKCOL {files.NC}/uploads/owner/new")),
    ],
    "mail": [
        state(
            "scheduled",
            by(OWNER, f"POST /mail/schedule {mail.DRAFT}&later=tomorrow"),
            shows="Subject: Hello",
        ),
        state(
            "snoozed",
            by(OWNER, 'POST /mail/snooze {"messages": [["inbox", 1]], "later": "tomorrow"}'),
        ),
        state("being_sent", by(OWNER, f"POST /mail/send {mail.DRAFT}")),
        state(
            "away",
            by(OWNER, "POST /mail/settings/vacation text=Away&last_day=2023-12-01"),
            shows="Away",
        ),
        state("filter", by(OWNER, f"PUT /api/v1/mail/filters {mail.FILTERS}"), _DISABLE),
        state(
            "template",
            by(OWNER, f"POST /mail/save-as-template?owner=owner {mail.DRAFT}"),
            shows="Templates.mbox",
        ),
        state(
            "importing",
            by(
                OWNER,
                "POST /account/old-mail multipart file=Subject:+Old%0AFrom:+a@b.test%0A%0AOld",
            ),
        ),
    ],
    "lists": [
        state("held_post", owner="gazette", shows="Subject: Held"),
        state(
            "list_off",
            by(ADMIN, 'PATCH /api/v1/groups/gazette {"mailing_list": false}'),
            owner="gazette",
            shows="kim@example.org",
        ),
    ],
    "mail_merges": [
        state(
            "sent_merge",
            on(mail_merge.MERGE, f"POST {mail_merge.PAGE} action=send"),
            Servers.run_jobs,
            shows=",Email sent,",
        ),
    ],
    "other_accounts": [
        state("connected", _connect, shows='"connected"'),
        state("connected_and_disabled", _connect, _DISABLE, shows='"needs_login"'),
        state("paused", _connect, stored(OtherAccount, is_paused=True), shows='"paused"'),
        state("failing", _connect, _FAILING, shows=PROBLEM),
        state("refused", _connect, _FAILING, stored(OtherAccount, is_refused=True), shows=PROBLEM),
        state("receive_only", _connect, stored(OtherAccount, receive_only=True), shows='"off"'),
        state("sending_failing", _connect, _sending("failing"), shows=PROBLEM),
        state("sending_refused", _connect, _sending("needs_login"), shows=PROBLEM),
        state("sending_off", _connect, _sending("off"), shows=PROBLEM),
        state("skipped_message", _connect, _skip_message, shows=PROBLEM),
    ],
    "chat": [
        state("archived_channel", on(chat.PRIVATE, f"POST {chat.PAGE}/archive"), owner=MANAGER),
        state(
            "deleted_channel",
            by(ADMIN, "DELETE /api/v1/channels/$channel", chat.PRIVATE),
            owner=MANAGER,
            removes=("chat/", "forms/"),
        ),
        state("status", by(OWNER, "POST /chat/status text=Away"), shows="Away"),
    ],
    "calendars": [
        state(
            "deleted_calendar", on(calendars.OWN, f"DELETE {calendars.API}"), removes="calendars/"
        ),
        state(
            "working_hours",
            by(OWNER, "POST /calendar/preferences work_start=08:00&work_end=16:00&work_days=0"),
            shows="preferences.json",
        ),
    ],
    "booking": [state("page_without_link", on(booking.OWN, f"DELETE {booking.API}/$linked/link"))],
    "contacts": [
        state("deleted_book", on(contacts.BOOK, f"DELETE {contacts.API}"), removes="contacts/"),
        state("empty_book", by(OWNER, "POST /contacts/books title=New"), shows="BEGIN:VCARD"),
    ],
    "forms": [
        state("closed_form", on(forms.OWN, f"POST {forms.PAGE}/closed closed=1")),
        state("deleted_form", on(forms.OWN, f"DELETE {forms.API}"), removes="forms/"),
    ],
    "notifications": [state("notified", _notify, shows=PROBLEM)],
    "damage": [state("lost_item", _lose_item, shows=PROBLEM[1:])],
    "push": [
        state(
            "rejected",
            stored(Device, problem=str(PROBLEM), problem_wording=PROBLEM.wording),
            shows=PROBLEM,
        )
    ],
    "applications": [state("application_used", _use_application, owner=MANAGER, shows="Wiki")],
    "joining": [state("invited", _invite, shows="invited@outside.test")],
    "ldap": [
        state("linked", _link_to_ldap, shows="from-ldap"),
        state(
            "linked_and_disabled",
            _link_to_ldap,
            _DISABLE,
        ),
    ],
    "moving": [
        state("moving", _MOVE, shows="new.test"),
        state("move_paused", _MOVE, stored(PersonState, problem=PROBLEM.wording, is_paused=True)),
    ],
}
ALL_STATES = [each for states in STATES.values() for each in states]
