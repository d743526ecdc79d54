"""The references that 0.8 has stored have no bindings, and no deletion has ended them."""

from __future__ import annotations

from contextlib import contextmanager
from unittest.mock import AsyncMock, patch

from twisted.trial.unittest import SynchronousTestCase

from penncloud.services.calendars.scheduling import bindings as meeting_bindings
from penncloud.services.identity import bindings, references
from penncloud.services.mail.addresses.aliases import Aliases
from penncloud.services.mail.dependents import Dependents
from penncloud.services.mail.lists import roster
from tests.rights.table import ADMIN, OWNER
from tests.services.migrations.converting import convert_again
from tests.successors.references import UNBOUND, fill, names, reaching
from tests.successors.scene import Scene, of_alias, of_group, of_user


@contextmanager
def previous_release():
    with (
        patch.object(Dependents, "end", AsyncMock()),
        patch.object(Aliases, "_retire", AsyncMock()),
        patch.object(bindings, "reused_names", AsyncMock(return_value={})),
        patch.object(references, "reused_names", AsyncMock(return_value={})),
        patch.object(roster, "reused_names", AsyncMock(return_value={})),
        patch.object(meeting_bindings, "BINDINGS", "unknown"),
    ):
        yield


class UpgradeTests(SynchronousTestCase):
    def upgrade(self, scene):
        scene.settle()
        scene.wait(convert_again(scene.cloud))

    def test_a_name_that_changes_hands_after_the_upgrade(self):
        scene = of_user()
        with previous_release():
            made = fill(scene)
        self.upgrade(scene)
        self.assertEqual(reaching(scene, made, "kim"), names(made))
        scene.delete("kim")
        scene.sign_up("kim")
        self.assertEqual(reaching(scene, made, "kim"), set())

    def test_a_name_that_has_changed_hands_before(self):
        scene = of_group()
        with previous_release():
            made = fill(scene, is_user=False)
            scene.delete("board")
            scene.sign_up("board")
        self.assertEqual(reaching(scene, made, "board"), set())
        self.upgrade(scene)
        self.assertEqual(reaching(scene, made, "board"), set())
        listed = scene.send(OWNER, "GET /api/v1/notifications").body
        self.assertIn("no longer forwarded to board@penncloud", listed)

    def test_references_to_the_second_owner_keep_working(self):
        scene = of_user()
        with previous_release():
            scene.delete("kim")
            scene.sign_up("kim")
            made = fill(scene)
        self.upgrade(scene)
        # Nothing tells when these were stored.
        undated = {"recovery address", "author of a held post"}
        self.assertEqual(reaching(scene, made, "kim"), names(made) - UNBOUND - undated)

    def test_a_canceled_deletion_ends_nothing(self):
        scene = Scene("lab", "lab")
        with previous_release():
            scene.send(OWNER, 'PUT /api/v1/mail/forwarding {"addresses": ["lab"]}')
            scene.pass_days(1)
            scene.wait(scene.cloud.deletions.start_group("lab", actor=ADMIN))
            scene.wait(scene.cloud.deletions.cancel("lab", actor=ADMIN))
        self.upgrade(scene)
        forwarding = scene.send(OWNER, "GET /api/v1/mail/forwarding").json
        self.assertEqual(forwarding["addresses"], ["lab@penncloud"])

    def test_an_alias_that_was_deleted_before(self):
        scene = of_alias()
        with previous_release():
            made = fill(scene, is_user=False)
            scene.send(ADMIN, "DELETE /api/v1/aliases/sales")
        self.upgrade(scene)
        scene.sign_up("sales")
        self.assertEqual(reaching(scene, made, "sales"), set())

    def test_forwards_to_an_alias_whose_name_was_taken_before(self):
        scene = of_alias()
        with previous_release():
            made = [each for each in fill(scene, is_user=False) if each.told == OWNER]
            scene.send(ADMIN, "DELETE /api/v1/aliases/sales")
            scene.sign_up("sales")
        self.upgrade(scene)
        self.assertEqual(reaching(scene, made, "sales"), set())
