"""Accounts and groups, after docs/running/accounts.md and groups.md."""

import re
from urllib.parse import parse_qsl

from tests.rights.world import PASSWORD
from tests.visibility.client import Mismatch
from tests.visibility.model import Calendar, Message
from tests.visibility.world import ARCHIVED_LIST, LIST, MANAGER, TEAM, USERS, require

_NEWCOMER = "alex"
_FIRST_ADDRESS, _SECOND_ADDRESS = "treasurer@mail.test", "intern@other.test"
_GROUPS = (TEAM, TEAM, ARCHIVED_LIST, LIST)


def join_group(world):
    group = world.pick(_GROUPS)
    members = world.model.people.groups[group]
    user = world.pick(world.active_users - members)
    world.admin.do(f"PUT /api/v1/groups/{group}/members/{user}")
    members.add(user)


def leave_group(world):
    group = world.pick(_GROUPS)
    members = world.model.people.groups[group]
    user = world.pick(members - {MANAGER})
    world.admin.do(f"DELETE /api/v1/groups/{group}/members/{user}")
    members.remove(user)


def disable(world):
    """One user at a time is disabled. The manager stays, so that every group has an active member."""
    disabled = world.model.people.disabled
    require(not disabled)
    user = world.pick(set(USERS) - {MANAGER})
    world.admin.do(f"PATCH /api/v1/users/{user}", {"enabled": False})
    disabled.add(user)


def enable(world):
    user = world.pick(world.model.people.disabled)
    world.admin.do(f"PATCH /api/v1/users/{user}", {"enabled": True})
    world.model.people.disabled.remove(user)
    world.log_in(user, user)


def import_person(world):
    """The new account gets mail before its owner has chosen a password."""
    require(not world.imported)
    sender, group, marker = world.user(), world.pick(_GROUPS), world.mark()
    _import(world, _FIRST_ADDRESS, group)
    model = world.model
    model.people.users.add(_NEWCOMER)
    model.people.groups[group].add(_NEWCOMER)
    model.add(Calendar, _NEWCOMER)
    sender.do("POST /api/v1/mail/send", {"to": [_NEWCOMER], "subject": marker})
    model.mail.send(Message(marker, {marker}, sender.actor, {_NEWCOMER}))


def import_namesake(world):
    """Another person's row has the same username. It must change nothing."""
    require(world.imported == {_FIRST_ADDRESS})
    _import(world, _SECOND_ADDRESS, world.pick(_GROUPS))
    world.settle()
    if link := _invitation_link(world, _SECOND_ADDRESS):
        _choose_password(world, _SECOND_ADDRESS, link)


def accept_invitation(world):
    require(world.imported and _NEWCOMER not in world.clients)
    link = _invitation_link(world, _FIRST_ADDRESS)
    if not link:
        raise Mismatch(f"outgoing mail: {_FIRST_ADDRESS} has no invitation")
    _choose_password(world, _NEWCOMER, link)


def _import(world, address, group):
    text = f"username,email,groups\n{_NEWCOMER},{address},{group}"
    world.admin.do("POST /api/v1/user-imports", {"text": text})
    world.imported.add(address)


def _invitation_link(world, address):
    queries = re.findall(r"/reset\?(name=\w+&token=[\w-]+)", "\n".join(world.outgoing[address]))
    return queries[-1] if queries else ""


def _choose_password(world, actor, query):
    fields = dict(parse_qsl(query))
    world.new_browser(actor).do("POST /reset", **fields, new=PASSWORD, again=PASSWORD)
    world.log_in(actor, fields["name"])


def observe(world, client):
    return ()


ACTIONS = (
    join_group,
    leave_group,
    disable,
    enable,
    import_person,
    import_namesake,
    accept_invitation,
)
