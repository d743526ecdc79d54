"""The cloud in which the rows are tried: a user for each role, the group `lab`, and the things."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from copy import copy, deepcopy
from io import BytesIO
from itertools import count
from string import Template

from attrs import evolve
from PIL import Image
from pyotp import TOTP

from penncloud.services.base.rights import SYSTEM
from penncloud.web.core.request import SESSION_COOKIE
from tests.rights.servers import Servers, Snapshot
from tests.rights.table import (
    ADMIN,
    ADMINS,
    ANONYMOUS,
    APP,
    DEMOTED,
    DISABLED,
    GUEST,
    LINK,
    MANAGER,
    MANAGERS,
    MEMBERS,
    OWNER,
    READER,
    REVOKED,
    SCOPES,
    UNSCOPED,
    USERS,
    Thing,
)
from tests.rights.ways import Answer, Login, base64, begin

PASSWORD = "correct-horse-7"
# Users without a role, on whom others act. Only the colleague is in the group.
COLLEAGUE, NEWCOMER = "colleague", "newcomer"
_HOLDERS = (OWNER, MANAGER, ADMIN)
_JOB_DELAY_S = 310


class World:
    """Built by the `build` functions of `features`. `earlier` has its cells before rights ended."""

    def __init__(self, features, *, is_settled: bool = False) -> None:
        self.servers = Servers(Snapshot({}))
        self._logins: dict[str, Login] = {}
        self._revoked: dict[str, Login] = {}
        self._tokens: dict[tuple[str, frozenset[str]], str] = {}
        self._values = defaultdict(dict)
        self._numbers = count()
        self._endings: list[tuple[Login, str]] = []
        self.define(None, password=PASSWORD, png=_png(), photo=base64(_png()))
        self._add_people()
        for number, feature in enumerate(features, 2):
            self.count_from(1000 * number)
            feature.build(self)
        for _ in range(2):
            self.servers.clock.advance(_JOB_DELAY_S)
            self.servers.run_jobs()
        self._use_credentials()
        self.end_with(ADMIN, 'PATCH /api/v1/users/demoted {"administrator": false}')
        self.end_with(ADMIN, 'PATCH /api/v1/users/disabled {"enabled": false}')
        self.earlier = self.servers.snapshot()
        self.end_rights(self.servers, crashes=True)
        if is_settled:
            self.settle()
        self.take_present()

    def settle(self) -> None:
        """Do the work that earlier requests have left."""
        self.servers.clock.advance(_JOB_DELAY_S)
        self.servers.run_jobs()
        self._use_credentials(ended=(DEMOTED, DISABLED))

    def take_present(self) -> None:
        """Let the rows begin with the cells and the time that the servers have now."""
        self.present = self.servers.snapshot()
        app = TOTP("A" * 32)
        self.define(None, app_secret=app.secret, code=app.at(self.servers.cloud.environment.now()))

    def on(self, servers: Servers) -> World:
        """Return a copy that uses other servers, and whose values can be changed on their own."""
        other = copy(self)
        other.servers, other._logins = servers, deepcopy(self._logins)
        other._values = defaultdict(dict, {key: dict(x) for key, x in self._values.items()})
        return other

    def define(self, thing: Thing | None, user: str = "", /, **values) -> None:
        """Give `$name` a value in the rows of a thing or of all, for one user or for all."""
        self._values[thing, user].update(values)

    def fill(self, text: str, thing: Thing | None, user: str, **more) -> str:
        values = {"me": user, "fresh": next(self._numbers), **self._values[None, ""], **more}
        if user == GUEST:
            values["me"] = self.guest
        if thing:
            values |= {"secret": thing.secret, "word": thing.word, "holder": thing.holder}
            values |= self._values[thing, ""] | self._values[thing, user]
        return Template(text).substitute(values)

    def send(self, user: str, request: str, thing=None, headers=None, servers=None) -> Answer:
        """Send a request that has to succeed."""
        request = self.fill(request, thing, user)
        return _require(servers or self.servers, self._logins[user], request, headers)

    def make(self, thing: Thing, request: str, headers=None) -> Answer:
        return self.send(thing.holder, request, thing, headers)

    def visit(self, request: str, thing: Thing) -> Answer:
        """Send a request that has to succeed without an account."""
        return _require(self.servers, self._visitor, self.fill(request, thing, ANONYMOUS))

    def count_from(self, number: int) -> None:
        """Choose the next value of `$fresh`."""
        self._numbers = count(number)

    def prepare(self, thing: Thing, row) -> tuple[Snapshot, str]:
        """Return the cells for a row, and the value of `$taken`."""
        if not row.given:
            return self.present, ""
        servers = Servers(self.present)
        answer = self.send(thing.holder, row.given, thing, servers=servers)
        return servers.snapshot(), answer.find(row.take) if row.take else ""

    def end_with(self, user: str, request: str, thing: Thing | None = None) -> None:
        """Add a request to those with which rights end."""
        self._endings.append((self._logins[user], self.fill(request, thing, user)))

    def end_rights(self, servers: Servers, *, crashes: bool = False) -> None:
        """End the rights without running jobs, because cleaning up must not be what ends a right.

        crashes: what the removal from the group writes after the group's own row is lost, too.
        """
        for login, request in self._endings:
            _require(servers, login, request)
        before = servers.snapshot()
        self.send(ADMIN, "DELETE /api/v1/groups/lab/members/former", servers=servers)
        if crashes:
            written = list(servers.take_changes())
            servers.forget(written[written.index("groups") + 1 :], before)

    def login(self, role: str, thing: Thing, scope: str) -> Login:
        """Return the credentials of a role. The token of a user has only `scope`."""
        user = thing.user(role)
        if role == ANONYMOUS:
            return self._visitor
        if role == REVOKED:
            return self._revoked[user]
        if role == APP:
            return evolve(self._logins[user], token="")
        if role == LINK:
            link = self._values[thing, LINK].get("my_link", "unknown")
            return evolve(self._visitor, user=link, password=link, token=link)
        if role == UNSCOPED:
            token = self._tokens[user, _scopes(user) - {scope}]
            return evolve(self._visitor, user=user, password=token, token=token)
        login = self._logins[user]
        return evolve(login, token=self._tokens.get((user, frozenset({scope})), login.token))

    def add_lab(self, servers: Servers, members, managers, readers) -> None:
        group = {"name": "lab", "members": members}
        self.send(ADMIN, f"POST /api/v1/groups {json.dumps(group)}", servers=servers)
        settings = dict.fromkeys(("folder", "mailbox", "channel", "calendar"), True)
        settings |= {"readers": readers, "managers": managers}
        self.send(ADMIN, f"PATCH /api/v1/groups/lab {json.dumps(settings)}", servers=servers)

    def add_user(self, user: str) -> None:
        self.send(ADMIN, f"POST /admin/add-user name={user}&password=$password")

    def key(self, user: str) -> str:
        """Return the key of a user's account, for calls of services."""
        return self.servers.cloud.renamed.key(user)

    def _add_people(self) -> None:
        accounts = self.servers.cloud.accounts
        self.servers.wait(accounts.create(ADMIN, PASSWORD, reserved_names=True))
        self._visitor = Login()
        _browse(self.servers, self._visitor, "GET /login")
        self._logins[ADMIN] = log_in(self.servers, ADMIN, SCOPES)
        for user in (*sorted(USERS - {ADMIN}), DEMOTED, COLLEAGUE, NEWCOMER):
            self.add_user(user)
            if user in ADMINS:
                self.send(ADMIN, f"POST /admin/users/{user}/promote")
            self._logins[user] = log_in(self.servers, user, _scopes(user))
        self.send(DEMOTED, "GET /mail")  # The first read creates the mailbox.
        for user in sorted(USERS):
            self._add_tokens(user)
        for user in _HOLDERS:
            self._add_revoked_login(user)
        log_in(self.servers, OWNER, _scopes(OWNER), "other-device")
        self.add_lab(self.servers, [*sorted(MEMBERS), COLLEAGUE], sorted(MANAGERS), [READER])
        self._add_guest()

    def _add_guest(self) -> None:
        """Where a password is needed, the guest tries the token of the session."""
        cloud, wait, address = self.servers.cloud, self.servers.wait, "guest@outside.test"
        self.send(ADMIN, "POST /admin/guests/mode guests=users")
        self.guest = wait(cloud.guests.invite(SYSTEM, address)).name
        session = wait(cloud.sessions.start_guest(self.guest, []))
        cookies = {**self._visitor.cookies, SESSION_COOKIE: session.cookie}
        token = session.cookie.partition(":")[2]
        self._logins[GUEST] = Login(self.guest, token, "", cookies, session.csrf)
        self.define(None, guest=self.guest, guest_address=address)

    def _add_tokens(self, user: str) -> None:
        wanted = [frozenset({each}) for each in sorted(_scopes(user))]
        if user in _HOLDERS:
            wanted += [_scopes(user) - {each} for each in SCOPES]
        for scopes in wanted:
            body = json.dumps({"label": "script", "scopes": sorted(scopes), "expires_in_days": 9})
            self._tokens[user, scopes] = self.send(user, f"POST /api/v1/tokens {body}").json[
                "token"
            ]

    def _add_revoked_login(self, user: str) -> None:
        login = self._revoked[user] = log_in(self.servers, user, _scopes(user), "revoked")
        tokens = self.send(user, "GET /api/v1/tokens").json["tokens"]
        [token] = [each["id"] for each in tokens if each["label"] == "revoked"]
        self.end_with(user, f"DELETE /api/v1/tokens/{token}")
        self._endings += [(login, "DELETE /ocs/v2.php/core/apppassword"), (login, "POST /logout")]

    def _use_credentials(self, ended=()) -> None:
        """Use each credential, so that storing the time of its use is not taken for a row's change."""
        for login in (x for x in self._logins.values() if x.user not in (*ended, self.guest)):
            _browse(self.servers, login, f"POST /account/two-factor/password password={PASSWORD}")
            _require(self.servers, login, "OPTIONS /dav")
        self.use_tokens()

    def use_tokens(self) -> None:
        """A server logs the first use of a token that it sees."""
        for token in (*self._tokens.values(), *(each.token for each in self._logins.values())):
            begin(self.servers, Login(token=token), "GET /api/v1/account").finish()


def log_in(servers: Servers, user: str, scopes, label: str = "main") -> Login:
    login = Login(user)
    _browse(servers, login, "GET /login")
    _browse(servers, login, f"POST /login name={user}&password={PASSWORD}")
    _browse(servers, login, "GET /account")
    shown = r'class="secret[^>]*>([^<]+)<'
    page = _browse(servers, login, f"POST /account/app-passwords label={label}")
    login.password = page.find(shown)
    fields = "".join(f"&scope={each}" for each in sorted(scopes))
    request = f"POST /account/tokens label={label}&days=30&password={PASSWORD}{fields}"
    login.token = _browse(servers, login, request).find(shown)
    return login


def _browse(servers: Servers, login: Login, request: str) -> Answer:
    answer = _require(servers, login, request)
    login.cookies.update(re.findall(r"(?i)set-cookie: ([^=]+)=([^;]*)", answer.head))
    if 'name="csrf" content' in answer.body:
        login.csrf = answer.find('name="csrf" content="([^"]*)"')
    return answer


def _require(servers: Servers, login: Login, request: str, headers=None) -> Answer:
    answer = begin(servers, login, request, headers).finish()
    assert answer.is_ok, f"{login.user}: {request[:200]}: {answer.summary}"
    return answer


def _scopes(user: str) -> frozenset[str]:
    return frozenset(each for each in SCOPES if each != "admin" or user in ADMINS)


def _png() -> str:
    file = BytesIO()
    Image.new("RGB", (8, 8)).save(file, "PNG")
    return file.getvalue().decode("latin-1")
