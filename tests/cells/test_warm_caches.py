"""After a change through another server, a frontend with warm caches answers exactly as a new one.

The changes are the operations of the table of rights, the endings of rights, and the passing of time.
"""

from difflib import unified_diff
from functools import partial
from itertools import islice

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.base.locks import MAX_TIMEOUT_S
from penncloud.services.cloud import find_row_kind
from tests.cells.scenario import receive, world
from tests.rights.rows import calendars, chat, contacts, files, mail
from tests.rights.rows.dav import LOCK
from tests.rights.servers import Servers
from tests.rights.table import ADMIN, APP, EDITOR, FORMER, OWNER, READER, STRANGER, Proof
from tests.rights.ways import Http, begin
from tests.tiers import sample

_POLL = (
    "PROPFIND /remote.php/dav/files/$me/ <propfind><prop><getetag/><quota-available-bytes/>"
    "<quota-used-bytes/><lockdiscovery/><oc:size/><oc:owner-display-name/></prop></propfind>"
)
_NEWS = "GET /", "GET /api/v1/notifications"
_VIEWS = {
    files: (
        _POLL,
        "PROPFIND /dav/$path <propfind><prop><getetag/></prop></propfind>",
        "GET /files/",
        "GET /files/$path",
    ),
    mail: ("GET $mail", "GET $mail/trash"),
    chat: ("GET /chat/c/$channel", "GET /api/v1/chat/memberships"),
    calendars: ("GET /calendar", "GET /api/v1/search?q=$word&kind=event"),
    contacts: ("GET /contacts", "GET /api/v1/search?q=$word&kind=contact"),
}
# Of each section, the first of these that it has is changed.
_THINGS = {
    files: (files.SHARED, files.TEAM),
    mail: (mail.SHARED, mail.OWN),
    chat: (chat.PRIVATE, chat.GROUP),
    calendars: (calendars.SHARED,),
    contacts: (contacts.BOOK,),
}
_DAY_S = 86400


def _views(users, feature=None, thing=None):
    """Return pairs of a user and a request: about a thing, or else about all features."""
    things = {feature: thing} if feature else {x: _THINGS[x][0] for x in _VIEWS}
    return [(user, each) for user in users for each in _NEWS] + [
        (user, world().fill(request, thing, user))
        for user in users
        for feature, thing in things.items()
        for request in _VIEWS[feature]
    ]


def _answers(servers, views):
    lines = []
    for user, request in views:
        servers.cloud.environment.random.seed(request)
        login = world().login(user, files.OWN, "")
        answer = Http(servers, login, request, {"depth": "0"}).finish()
        assert answer.status < 500, answer.summary
        lines += [f"{user} {request[:40]}: {x}" for x in (answer.status, *answer.body.split("\n"))]
    return lines


def _put_cells(servers, snapshot):
    """Let a server find other cells in its table, without being told."""
    servers.table.originals.clear()
    servers.table.rows().clear()
    servers.table.rows().update(snapshot.rows)
    for row, version in snapshot.versions.items():
        servers.table.versions[row] = max(version, servers.table.versions.get(row, 0))
    servers.clock.advance(max(0, snapshot.time_s - servers.clock.seconds()))


def _differences(warm, views, change):
    """Warm a frontend, call `change` with another one, and compare the first with a third."""
    for _ in range(2):
        _answers(warm, views)
        if any(warm.take_changes()):  # A page has marked something as read, or made an index.
            _answers(warm, views)
    other = Servers(warm.snapshot())
    change(other)
    changed = other.snapshot()
    _put_cells(warm, changed)
    found = unified_diff(_answers(Servers(changed), views), _answers(warm, views), n=0)
    return list(islice(found, 2, 10))


def _operations(feature):
    """Yield request, thing, snapshot and change, once for each set of kinds of cells that is written."""
    seen, trial = set(), Servers(world().present)
    for section in feature.SECTIONS:
        thing = next(x for x in (*_THINGS[feature], *section.things) if x in section.things)
        for row in section.rows:
            roles = sorted(thing.roles(row.may) - {APP}, key=lambda x: (x != thing.holder, x))
            if not roles or row.then or row.proof is Proof.TEXT or row.request.startswith("GET"):
                continue
            snapshot, taken = world().prepare(thing, row)
            change = partial(_operate, row, thing, roles[0], taken)
            _put_cells(trial, snapshot)
            trial.table.written.clear()
            change(trial)
            kinds = frozenset(
                (id(find_row_kind(name).declaration_of(column)), value is None)
                for name, column, value in trial.table.written
            )
            if kinds and kinds not in seen:
                seen.add(kinds)
                yield row.request, thing, snapshot, change


def _operate(row, thing, role, taken, servers):
    fill = partial(world().fill, thing=thing, user=thing.user(role), taken=taken)
    headers = {name: fill(value) for name, value in row.headers.items()}
    begin(servers, world().login(role, thing, row.scope), fill(row.request), headers).finish()


def _sending(user, request):
    return lambda servers: world().send(user, request, servers=servers)


def _waiting(seconds):
    return lambda servers: servers.clock.advance(seconds)


class WarmCacheTests(SynchronousTestCase):
    def check(self, warm, views, change, name=""):
        if lines := _differences(warm, views, change):
            self.fail("\n".join([f"{name[:80]} (-: new frontend, +: warm one)", *lines]))

    def check_operations(self, feature):
        operations = list(_operations(feature))
        self.assertGreater(len(operations), 5)
        for name, thing, snapshot, change in sample(operations, every=5):
            users = thing.holder, READER
            shown = thing if thing in _THINGS[feature] else _THINGS[feature][0]
            self.check(Servers(snapshot), _views(users, feature, shown), change, name)

    def test_changes_of_files(self):
        self.check_operations(files)

    def test_changes_of_mail(self):
        self.check_operations(mail)

    def test_changes_in_chat(self):
        self.check_operations(chat)

    def test_changes_of_calendars(self):
        self.check_operations(calendars)

    def test_changes_of_contacts(self):
        self.check_operations(contacts)

    def test_changes_of_accounts_groups_and_settings(self):
        warm, views = Servers(world().present), _views((OWNER, READER))
        for user, request in (
            (OWNER, 'PATCH /api/v1/account/profile {"full_name": "Olga"}'),
            ("colleague", 'PATCH /api/v1/account/profile {"full_name": "Carl"}'),
            ("newcomer", 'PATCH /api/v1/account/profile {"full_name": "Nina"}'),
            (READER, 'PATCH /api/v1/account/profile {"time_zone": "Asia/Tokyo"}'),
            (READER, 'PATCH /api/v1/notifications/settings {"levels": {"mention": "off"}}'),
            (ADMIN, "POST /admin/settings sign_up=open&quota=1GB"),
            (ADMIN, 'PATCH /api/v1/users/owner {"quota_bytes": 50000000}'),
            (ADMIN, 'PATCH /api/v1/users/reader {"administrator": true}'),
            (ADMIN, 'PATCH /api/v1/groups/lab {"readers": []}'),
            (OWNER, 'PUT /api/v1/calendars/shared/shares/lab {"right": "busy"}'),
            (ADMIN, 'PATCH /api/v1/groups/lab {"folder": false, "mailbox": false}'),
            (ADMIN, 'PATCH /api/v1/users/owner {"enabled": false}'),
        ):
            self.check(warm, views, _sending(user, request), request)

    def test_delivery_from_outside(self):
        views = _views((OWNER,), mail, mail.OWN)
        self.check(Servers(world().present), views, partial(receive, recipient=OWNER))

    def test_passing_of_time(self):
        """A lock runs out, the day changes, and a share and a link expire. No job runs."""
        warm, views = Servers(world().present), _views((OWNER, STRANGER))
        for request in (
            'POST /api/v1/shares {"path": "/Project", "recipient": "stranger", "last_day": "2023-11-14"}',
            'POST /api/v1/links {"path": "/mine.txt", "last_day": "2023-11-15"}',
            f"LOCK /dav/ {LOCK}",
        ):
            _sending(OWNER, request)(warm)
        now = warm.cloud.environment.now
        midnight = now() - now() % _DAY_S + _DAY_S
        ends = {"lock": now() + MAX_TIMEOUT_S, "share": midnight, "link": midnight + _DAY_S}
        for name, end in ends.items():
            # The step is short. After a long one, logins change the users' rows, so nothing is reused.
            warm.clock.advance(end - 1 - now())
            self.check(warm, views, _waiting(2), f"end of the {name}")

    def test_endings_of_rights(self):
        end = partial(world().end_rights, crashes=True)
        self.check(Servers(world().earlier), _views((OWNER, EDITOR, FORMER)), end)
