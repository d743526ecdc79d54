"""The stored references to a local address that act later: how each is made, and what makes it act."""

from __future__ import annotations

import json
from collections.abc import Callable
from functools import partial
from unittest.mock import patch

from attrs import frozen
from msgspec.structs import replace

from penncloud.services.base.consequences import Action
from penncloud.services.calendars.scheduling.dispatch import SENDING, Dispatch
from penncloud.services.identity.rows import ALIAS_ROW, ALIASES
from penncloud.services.joining.feature import JoiningFeature
from penncloud.services.mail.queue.items import Recipient
from penncloud.services.mail.settings.mail_settings import AutoForward, change_settings
from penncloud.smtp.dsn import StatusNotifier
from penncloud.store.table import Unavailable
from tests.rights.rows.calendars import event
from tests.rights.table import ADMIN, MANAGER, OWNER, STRANGER
from tests.successors.scene import Scene

_MEETINGS = f"/calendars/{OWNER}/default"
_EVENTS = "/api/v1/calendars/default/events"


@frozen
class Reference:
    """`make` stores it for `scene.address`, and `act` then sends something there.

    preview: the kind of the consequence with which a deletion announces its end.
    told: who is notified of that end.
    needs_user: it acts only for the address of a user.
    """

    name: str
    make: Callable[[Scene], None]
    act: Callable[[Scene], None]
    preview: str = ""
    told: str = ""
    needs_user: bool = False


def _forward(scene):
    scene.send(OWNER, f'PUT /api/v1/mail/forwarding {{"addresses": ["{scene.address}"]}}')


def _filter(scene):
    rule = {"conditions": [{"field": "subject", "text": "News"}], "forward_to": [scene.address]}
    scene.send(STRANGER, f"PUT /api/v1/mail/filters {json.dumps({'filters': [rule]})}")


# The next three are outside addresses, which become local when the cloud gets their domain.


def _outside_member(scene):
    scene.wait(scene.cloud.groups.create("friends"))
    scene.wait(scene.cloud.groups.update("friends", outside=[scene.address]))


def _alias_target(scene):
    scene.wait(ALIAS_ROW.open(scene.cloud.table).put(ALIASES["press", ""], (scene.address,)))


def _forward_of_disabled(scene):
    scene.wait(scene.cloud.accounts.create_invited("retired", ""))
    action = Action("disable", "retired", mail="forward", forward_to="pat@outside.test")
    disabled_users = scene.cloud.mail.disabled_users
    scene.wait(disabled_users.disable(ADMIN, action))
    scene.wait(disabled_users.replace_target("pat@outside.test", scene.address))


def _subscribe(scene):
    scene.send(
        MANAGER,
        f'POST /api/v1/account/groups/gazette/list/subscribers {{"text": "{scene.address}"}}',
    )


def _post(scene):
    message = "From: manager@penncloud\r\nTo: gazette@penncloud\r\nSubject: Post\r\n\r\nText\r\n"
    scene.send(MANAGER, f"SMTP manager@penncloud gazette@penncloud {message}")


def _draft(scene, token):
    return f"multipart token={token * 32}&to={scene.address}&subject=Hello&text=Hello"


def _schedule(scene):
    scene.send(MANAGER, f"POST /mail/schedule {_draft(scene, 'a')}&later=tomorrow")


def _prepare_merge(scene):
    draft = scene.send(MANAGER, "IMAP APPEND Drafts {15+}\r\nSubject: a\r\n\r\nb")
    uid = int(draft.find(r"APPENDUID \d+ (\d+)"))
    body = {"table": {"csv": f"Name,Email\nPat,{scene.address}"}, "folder": "drafts", "uid": uid}
    scene.send(MANAGER, f"POST /api/v1/mail/merges {json.dumps(body)}")


def _send_merge(scene):
    newest = scene.send(MANAGER, "GET /api/v1/mail/merges").json["merges"][0]
    scene.send(MANAGER, f"POST /api/v1/mail/merges/{newest['id']}/send {{}}")


def _queue(scene):
    """Send mail that waits for a mail server, as it does in the time for undoing it."""
    scene.submit(ADMIN, scene.address, delay_s=10.0)


def _process_queue(scene):
    mail = scene.cloud.mail
    for item in scene.queued():
        if item.delay_s:
            claimed = scene.wait(mail.queue.claim_unsent(item.id))
            scene.wait(mail.delayed.process(mail.outbox, claimed))


def _send_out(scene):
    scene.submit(scene.holder, "pat@outside.test")


def _forward_out(scene):
    forwarding = AutoForward(("pat@outside.test",))
    mailbox = scene.cloud.mail.mailbox(scene.holder)
    scene.wait(change_settings(mailbox, lambda old: replace(old, forwarding=forwarding)))
    scene.receive(scene.holder)
    scene.wait(change_settings(mailbox, lambda old: replace(old, forwarding=AutoForward())))


def _bounce(scene, *, is_forwarded=False):
    mail = scene.cloud.mail
    notifier = StatusNotifier(scene.cloud.environment, mail.delivery, mail.outbox, "mx.test")
    for item in scene.queued():
        if (
            item.recipients == [Recipient("pat@outside.test")]
            and bool(item.forward) == is_forwarded
        ):
            failed = [replace(item.recipients[0], status="5.1.1", reply="550 unknown")]
            scene.wait(notifier.notify(item, failed, "failed"))


def _hold_post(scene):
    scene.wait(scene.cloud.groups.create("bulletin", members=[MANAGER]))
    scene.wait(scene.cloud.groups.update("bulletin", is_list=True, managers=[MANAGER]))
    scene.submit(scene.holder, "bulletin@penncloud")


def _discard_post(scene):
    [post] = scene.send(MANAGER, "GET /api/v1/account/groups/bulletin/list").json["held"]
    scene.send(MANAGER, f"DELETE /api/v1/account/groups/bulletin/list/held/{post['id']}")


def _recovery_address(scene):
    scene.wait(scene.cloud.accounts.set_recovery_address("reader", scene.address))


def _forget_password(scene):
    scene.wait(
        scene.cloud.feature(JoiningFeature).recovery.request_link(
            "reader", "127.0.0.1", "http://localhost"
        )
    )


def _meeting(scene, uid, title="New"):
    people = "ORGANIZER:mailto:owner@penncloud", f"ATTENDEE:mailto:{scene.address}"
    return event(uid, *people, "RRULE:FREQ=WEEKLY", title=title)


def _invite(uid):
    return lambda scene: scene.send(OWNER, f"PUT {_MEETINGS}/{uid}.ics {_meeting(scene, uid)}")


def _invite_later(scene):
    """Store an invitation whose delivery is left to the job, as after a crash."""

    async def fail(*_):
        raise Unavailable("the server has failed")

    with patch.object(Dispatch, "begin", fail):
        _invite("waiting")(scene)
    scene.wait(scene.cloud.jobs.cancel(SENDING, OWNER))


def _deliver_invitations(scene):
    scene.wait(scene.cloud.scheduling.dispatch.run(OWNER))


def _change_in_app(scene):
    scene.send(OWNER, f"PUT {_MEETINGS}/changed.ics {_meeting(scene, 'changed', 'Other')}")


def _split(scene):
    query = "occurrence=20231122T100000Z&scope=following"
    scene.send(OWNER, f'PATCH {_EVENTS}/split.ics?{query} {{"title": "Other"}}')


def _delete_and_store_again(scene):
    """Do what "Undo" does after a deletion."""
    stored = scene.send(OWNER, f"GET {_MEETINGS}/undone.ics").body
    scene.send(OWNER, f"DELETE {_MEETINGS}/undone.ics")
    scene.send(OWNER, f"PUT {_MEETINGS}/undone.ics {stored.replace('UID:undone', 'UID:again')}")


def _invitation_by_mail(scene):
    people = f"ORGANIZER:mailto:{scene.address}", "ATTENDEE:mailto:stranger@penncloud"
    content = event("mailed", *people, method="REQUEST")
    reception = scene.cloud.scheduling.reception
    scene.wait(reception.receive_mail(STRANGER, content, scene.address, scene.address, True))


def _accept(scene):
    view = scene.wait(scene.cloud.calendars.open(STRANGER))
    item = scene.wait(view.find("mailed"))
    scene.wait(scene.cloud.scheduling.answer(view, item.name, "ACCEPTED"))


def _wait_for_place(scene):
    design = {"title": "Trip", "is_public": True, "has_waiting_list": True, "places": 0}
    form = scene.send(OWNER, f"POST /api/v1/forms {json.dumps({'design': design})}").json
    scene.notes["form"] = form["id"], design
    scene.visit(
        f"POST {form['path']} multipart receipt={'r' * 32}&name=Kim&address={scene.address}"
    )


def _add_place(scene):
    form_id, design = scene.notes["form"]
    scene.send(
        OWNER, f"PATCH /api/v1/forms/{form_id} {json.dumps({'design': design | {'places': 1}})}"
    )


REFERENCES = (
    Reference("forward", _forward, lambda x: x.receive(OWNER), "forwarding", OWNER),
    Reference("filter", _filter, lambda x: x.receive(STRANGER), "forwarding", STRANGER),
    Reference(
        "outside member", _outside_member, lambda x: x.receive("friends"), "forwarding", ADMIN
    ),
    Reference("alias target", _alias_target, lambda x: x.receive("press"), "forwarding", ADMIN),
    Reference(
        "forward of a disabled user",
        _forward_of_disabled,
        lambda x: x.receive("retired"),
        "forwarding",
        ADMIN,
    ),
    Reference("subscriber", _subscribe, _post, needs_user=True),
    Reference("scheduled mail", _schedule, lambda x: x.pass_days(2), "scheduled_mail"),
    Reference("row of a mail merge", _prepare_merge, _send_merge),
    Reference("queued mail", _queue, _process_queue),
    Reference("sender of queued mail", _send_out, _bounce, needs_user=True),
    Reference(
        "sender of forwarded mail",
        _forward_out,
        partial(_bounce, is_forwarded=True),
        needs_user=True,
    ),
    Reference("author of a held post", _hold_post, _discard_post, needs_user=True),
    Reference(
        "recovery address", _recovery_address, _forget_password, "recovery_address", "reader"
    ),
    Reference("attendee", _invite("changed"), _change_in_app),
    Reference("attendee of a split series", _invite("split"), _split),
    Reference("attendee after an undo", _invite("undone"), _delete_and_store_again),
    Reference("waiting invitation", _invite_later, _deliver_invitations),
    Reference("organizer", _invitation_by_mail, _accept),
    Reference("respondent", _wait_for_place, _add_place, needs_user=True),
)


# These cannot be entered with a local address, so they have no bindings, and mean the first owner.
UNBOUND = {"outside member", "alias target", "forward of a disabled user"}
RECEIVED = ("mail/{owner} message/", "calendars/{owner} object/", "notifications/{owner} new")


def fill(scene, *, is_user=True):
    references = [each for each in REFERENCES if is_user or not each.needs_user]
    for each in references:
        each.make(scene)
    scene.settle()
    return references


def reaching(scene, references, user):
    """Return the names of the references that make the cloud store something for a user."""
    scene.settle()
    found = set()
    for each in references:
        copy = scene.copy()
        copy.watch()
        each.act(copy)
        copy.settle()
        if any(x.startswith(RECEIVED) for x in copy.written_for(user)):
            found.add(each.name)
    return found


def names(references):
    return {each.name for each in references}
