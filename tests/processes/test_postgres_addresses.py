"""DNS and the floating address follow the survivor of two machines on PostgreSQL."""

import shutil

from twisted.trial.unittest import SkipTest

from tests.deploy.dns.servers import ZONES, Bind
from tests.disasters import disaster
from tests.harness.torture.network import NamespacesUnavailable
from tests.processes.machines import PASSWORD, Machines
from tests.processes.postgres_case import PostgresCase
from tests.processes.upgrade_load import retry
from tests.processes.user import User
from tests.tiers import second_tier
from tests.waiting import PATIENCE_S, wait_until

ADDRESS = "10.77.0.50"


@second_tier
@disaster
class AddressTests(PostgresCase):
    def test_the_survivor_takes_the_dead_machine_out_of_dns(self):
        bind, domain = Bind(self), ZONES[0]
        server = bind.provider.server
        first = self.machines.up(
            *self.options, f"--domain={domain}", f"--set=smtp.resolver={server}"
        )
        connect = ("dns", "connect", "rfc2136", f"--server={server}", "--key-file=-")
        first.run(*connect, stdin=bind.provider.key)
        self.machines.join(first, "--host=127.0.0.2")
        wait_until(lambda: len(bind.lookup(domain, "A")) == 2, "it is not added", PATIENCE_S)
        first.kill_all()
        wait_until(lambda: bind.lookup(domain, "A") == ["127.0.0.2"], "it stays", PATIENCE_S)

    def test_the_survivor_takes_the_floating_address(self):
        if shutil.which("keepalived") is None:
            raise SkipTest("keepalived is not installed")
        # The database's Unix socket is in every network namespace.
        [[sockets]] = self.sql("show unix_socket_directories")
        try:
            machines = Machines(self, namespaces=True)
        except NamespacesUnavailable as error:
            raise SkipTest(str(error)) from error
        first = machines.up("--single", f"--set=store.url={self.url}?host={sockets}")
        self.assertIn("is on machine-1", first.run("address", "set", f"{ADDRESS}/24"))
        second = machines.new()
        second.run("join", first.invite(), "--detach", f"--timeout={PATIENCE_S}")
        user = User(f"https://{ADDRESS}:{first.port}/", "ada", timeout_s=PATIENCE_S)
        user.sign_up(PASSWORD)
        machines.unplug(first)
        first.kill_all()
        wait_until(
            lambda: "is on machine-2" in second.run("address", "show"), "not moved", PATIENCE_S
        )
        retry(lambda: user.upload("a.txt", b"a"))
