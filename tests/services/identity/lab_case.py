"""Base class of the tests of a group with managers, a calendar and a team folder."""

from twisted.trial.unittest import SynchronousTestCase

from tests.services.leaving_world import PASSWORD, LeavingWorld


class LabCase(SynchronousTestCase):
    """ada and bob manage `lab`, in which rita reads. ada is also in `club`, with gus."""

    def setUp(self):
        self.world = LeavingWorld()
        self.do, self.cloud, self.groups = self.world.run, self.world.cloud, self.world.cloud.groups
        for name in ("admin", "ada", "bob", "rita", "gus"):
            self.do(self.cloud.accounts.create(name, PASSWORD, reserved_names=True))
        self.do(self.groups.create("club", members=["ada", "gus"]))
        self.do(self.groups.create("lab"))
        self.reset()

    def reset(self):
        self.do(self.cloud.accounts.set_enabled("ada", True))
        self.change(members=["ada", "bob", "rita"], managers=["ada", "bob"], readers=["rita"])
        self.change(has_calendar=True, has_folder=True)

    def change(self, **changes):
        self.do(self.groups.update("lab", **changes))

    def remove(self, user="ada"):
        self.do(self.groups.remove("lab", user))

    def delete(self, owner, new_owner=""):
        for feature in self.cloud.features if new_owner else ():
            self.do(feature.hand_over(owner, new_owner))
        for feature in reversed(self.cloud.features):
            self.do(feature.delete(owner))
