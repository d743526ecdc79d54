"""Services are not set up with a Python that they cannot run."""

from pathlib import Path, PurePosixPath
from tempfile import TemporaryDirectory

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy import interpreter
from penncloud.deploy.systemd_units import Paths, service
from penncloud.platform.errors import ConfigurationError


class InterpreterTests(SynchronousTestCase):
    def setUp(self):
        self.root = Path(self.enterContext(TemporaryDirectory(dir="/tmp")))
        self.programs = self.root / "venv/bin"
        self.programs.mkdir(parents=True)
        self.root.chmod(0o755)
        for name, mode in (("public", 0o755), ("private", 0o700), ("home", 0o755)):
            (self.root / name).mkdir()
            (self.root / name).chmod(mode)
            (self.root / name / "python").touch()
            (self.root / name / "python").chmod(0o755)
        # A test cannot write to the places that services see.
        self.patch(interpreter, "TEMPORARY", ())
        self.patch(interpreter, "HOMES", (str(self.root / "home"),))

    def refusal(self, python):
        """Return why there is no unit for an environment that was made by `python`, or ""."""
        (self.programs / "python").symlink_to("python3")
        (self.programs / "python3").symlink_to(self.root / python)
        try:
            service("storage", Paths(PurePosixPath(self.programs)))
        except ConfigurationError as error:
            return str(error)
        return ""

    def test_a_python_for_all_users_is_accepted(self):
        self.assertEqual(self.refusal("public/python"), "")

    def test_a_home_directory_is_refused_with_the_way_forward(self):
        self.assertRegex(self.refusal("home/python"), "no access to .*/home. .*#get-python")

    def test_a_directory_of_one_user_is_refused(self):
        self.assertIn(f"no access to {self.root}/private.", self.refusal("private/python"))

    def test_a_link_that_leads_through_a_home_directory_is_refused(self):
        (self.root / "home/version").symlink_to(self.root / "public")
        self.assertIn(f"no access to {self.root}/home.", self.refusal("home/version/python"))

    def test_a_link_into_a_home_directory_is_refused(self):
        (self.root / "public/version").symlink_to(self.root / "home")
        self.assertIn(f"no access to {self.root}/home.", self.refusal("public/version/python"))
