"""Each server that checks passwords can tell from its own file whether the cloud is private."""

from twisted.trial.unittest import SynchronousTestCase

from penncloud.deploy.data_directory.configuration import parse_setting, write_configuration
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.data_directory.topology import Options, plan_topology
from penncloud.taps._options import role_options
from tests.processes.ports import all_free


class ServerFileTests(SynchronousTestCase):
    def setUp(self):
        self.layout = Layout.at(self.mktemp())
        self.layout.etc.mkdir(parents=True)

    def private_servers(self, *settings, **options):
        topology = plan_topology(Options(**options), None, all_free)
        write_configuration(self.layout, topology, [parse_setting(each) for each in settings])
        found = []
        for role in ("http", "smtp", "imap"):
            server = role_options(role)()
            server["config"] = str(self.layout.first_configuration(role))
            server.load()
            if server.is_private():
                found.append(role)
        return found

    def test_a_public_name_counts_for_as_long_as_it_is_set(self):
        for key in ("http.lb_url", "http.host_names", "cluster.acme_names"):
            self.assertEqual(self.private_servers(f"{key}=cloud.example.org"), [], key)
            self.assertEqual(self.private_servers(), [], key)
            self.assertEqual(self.private_servers(f"{key}="), ["http", "smtp", "imap"], key)

    def test_a_trusted_proxy_counts_for_as_long_as_it_is_set(self):
        self.assertEqual(self.private_servers("lb.trusted_proxies=127.0.0.1"), [])
        self.assertEqual(self.private_servers(), [])
        self.assertEqual(self.private_servers("lb.trusted_proxies="), ["http", "smtp", "imap"])

    def test_a_public_address(self):
        self.assertEqual(self.private_servers(host="0.0.0.0", advertise="192.0.2.1"), [])
