"""The compose file in several tools, and the rarer uses of the image in Docker.

tests.processes.test_container has the usual ones.
"""

import json
import os
import re
import shutil

import yaml
from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.processes.cluster import ROOT
from tests.processes.docker_hosts import (
    ADDRESS_IMAGE,
    IMAGE,
    LOGIN,
    NAME,
    OFFICE_IMAGE,
    PASSWORD,
    DockerTestCase,
    run,
)
from tests.waiting import PATIENCE_S, wait_until

VARIABLES = {"PENNCLOUD_DOMAIN": "example.org", "PENNCLOUD_HOST": NAME}


def compose_tools():
    # podman-compose asks podman for its version, except in a dry run.
    tools = (["docker-compose"], ["podman-compose", "--dry-run"])
    found = [each for each in tools if shutil.which(each[0])]
    if not found:
        raise SkipTest("neither docker-compose nor podman-compose is installed")
    return found


def compose_config(tool, variables=VARIABLES, check=True):
    environment = {"PATH": os.environ["PATH"], **variables}
    return run(*tool, "-f", "compose.yaml", "config", cwd=ROOT, env=environment, check=check)


def service_of(tool):
    return yaml.safe_load(compose_config(tool))["services"]["cloud"]


class ComposeTests(SynchronousTestCase):
    def test_file_is_valid_and_has_the_domain(self):
        for tool in compose_tools():
            service = service_of(tool)
            self.assertIn("--domain=example.org", service["command"])
            self.assertEqual(service["environment"]["PENNCLOUD_HOST"], NAME)

    def test_removing_the_volumes_spares_the_backups(self):
        for tool in compose_tools():
            backups = yaml.safe_load(compose_config(tool))["volumes"]["backups"]
            self.assertEqual(backups, {"external": True, "name": "penncloud_backups"})

    def test_missing_domain_is_named(self):
        for tool in compose_tools():
            done = compose_config(tool, {"PENNCLOUD_HOST": NAME}, check=False)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("set it in .env", done.stderr)


class WithoutComposeTests(DockerTestCase):
    def test_default_options(self):
        host = self.host()
        host.secret.write_text(PASSWORD)
        secret = f"--volume={host.secret}:/run/secrets/admin_password"
        limits = "--cap-drop=ALL", "--security-opt=no-new-privileges"
        name = host.run(
            "docker", "run", "--detach", "--network=host", *limits, secret, IMAGE
        ).strip()
        wait_until(lambda: "is ready" in host.run("docker", "logs", name), "the start", PATIENCE_S)
        self.assertIn("<form", self.curl(host.address, "http://localhost:8080/login"))
        image = json.loads(host.run("docker", "inspect", IMAGE))[0]["Config"]
        service = yaml.safe_load(host.compose("config"))["services"]["cloud"]
        self.assertEqual(image["Healthcheck"]["Test"], service["healthcheck"]["test"])
        # The relay starts with the first health check or call.
        host.run("docker", "exec", name, "penncloud", "doctor", check=False)
        for exposed in image["ExposedPorts"]:
            port, protocol = exposed.split("/")
            listening = host.run("ss", "-Hln", f"--{protocol}", f"sport = {port}")
            self.assertIn(f"*:{port}", listening.split())


class OfficeTests(DockerTestCase):
    images = (OFFICE_IMAGE,)

    def test_pages_of_a_document(self):
        host = self.host()
        host.configure(PENNCLOUD_IMAGE=OFFICE_IMAGE)
        host.create_cloud()
        jar = host.clone / "cookies"

        def browse(path, *options):
            return self.curl(host.address, f"https://{NAME}{path}", "-b", jar, "-c", jar, *options)

        browse("/dav/report.docx", *LOGIN, "-T", ROOT / "tests/services/documents/report.docx")
        csrf = re.search(r'name="csrf" value="(.*?)"', browse("/login"))[1]
        browse("/login", "-d", f"csrf={csrf}&name=admin&password={PASSWORD}")
        self.assertEqual(browse("/files/report.docx?preview=pdf")[:5], "%PDF-")


class TwoHostsTests(DockerTestCase):
    images = (IMAGE, ADDRESS_IMAGE)

    def test_floating_address_follows_a_take_over(self):
        first, second = map(self.host, ("first", "second"))
        for host in (first, second):
            host.configure(f"--advertise={host.address}", COMPOSE_PROFILES="address")
        first.create_cloud()
        floating = f"{first.address.rpartition('.')[0]}.50"
        first.penncloud(f"address set {floating}/24")
        self.put(floating, "note.txt", "kept")
        second.join(first)
        first.wait_for_status("survives the loss of machine-2")

        first.lose_power()
        second.compose("stop")
        second.penncloud("node take-over machine-1 --yes")
        second.up()
        self.assertEqual(self.get(floating, "note.txt"), "kept")
