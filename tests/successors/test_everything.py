"""Gives the names of a user and a group that have used every feature to newcomers, and lets everything act.

The oracle is a third newcomer with an unused name: the cloud must store nothing for the others that it does
not store for this one.
"""

from __future__ import annotations

import re
from functools import cache

from twisted.trial.unittest import SynchronousTestCase

from tests.rights.attempts import Attempt, world
from tests.rights.rows import SECTIONS
from tests.rights.rows.calendars import event
from tests.rights.table import ADMIN, EDITOR, OWNER, Proof
from tests.successors.references import REFERENCES
from tests.successors.scene import Scene
from tests.tiers import sample

_REUSED = (EDITOR, "lab")
_UNUSED = "unused"
# Such a request means the present owner of the name.
_NAMES_THEM = re.compile(r"\b(?:editor|lab)\b")


def _meeting(title):
    people = "ORGANIZER:mailto:owner@penncloud", "ATTENDEE:mailto:lab@penncloud"
    return f"PUT /calendars/owner/default/lab.ics {event('lab', *people, title=title)}"


@cache
def _scene():
    scene = Scene(EDITOR, EDITOR)
    for each in REFERENCES:
        each.make(scene)
    scene.send(OWNER, _meeting("First"))
    scene.send(ADMIN, 'PUT /api/v1/mail/forwarding {"addresses": ["lab"]}')
    for name in _REUSED:
        scene.delete(name)
    for name in (*_REUSED, _UNUSED):
        scene.sign_up(name)
    return scene


def _requests():
    """Yield each request of the permission table that changes something, by the holder of its thing."""
    for section in SECTIONS:
        rows = [x for x in section.rows if x.proof is Proof.CHANGE and not x.given]
        for thing in section.things:
            for row in rows:
                attempt = Attempt(thing, row, thing.holder)
                request = (
                    world().fill(row.request, thing, thing.holder) if attempt.is_allowed else "lab"
                )
                if not _NAMES_THEM.search(request):
                    yield attempt


class NewcomerTests(SynchronousTestCase):
    def inherited(self, scene):
        scene.settle()
        usual = scene.written_for(_UNUSED)
        return [
            f"{name}: {each}"
            for name in _REUSED
            for each in sorted(scene.written_for(name) - usual)
        ]

    def test_references(self):
        scene = _scene().copy()
        for each in REFERENCES:
            each.act(scene)
        scene.send(OWNER, _meeting("Second"))
        scene.receive(ADMIN)
        self.assertEqual(self.inherited(scene), [])

    def test_jobs(self):
        scene = _scene().copy()
        jobs = scene.cloud.jobs
        owners = [*scene.wait(scene.cloud.accounts.find_names("", 100)), "gazette"]
        for kind in jobs.owner_kinds:
            for owner in owners:
                scene.wait(jobs.schedule(kind, owner))
        for days in (0, 1, 8, 40, 400):
            scene.pass_days(days)
        self.assertEqual(self.inherited(scene), [])

    def test_requests(self):
        faults, succeeded = [], 0
        settled = _scene().copy()
        settled.settle()
        for each in sample(_requests(), every=12):
            scene = settled.copy()
            succeeded += each.begin(scene.servers).finish().is_ok
            faults += [f"{each.row.request[:80]}: {x}" for x in self.inherited(scene)]
        self.assertEqual(faults, [])
        self.assertGreater(succeeded, 10)
