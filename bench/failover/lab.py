"""Three machines that are set up as the manual says, in a network with BIND, unbound and Pebble.

This process and its clients are on a further host of that network, which has no way out.
"""

from __future__ import annotations

import imaplib
import json
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import sysconfig
import tempfile
import venv
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from email import message_from_bytes, policy
from email.message import EmailMessage
from importlib.metadata import version
from pathlib import Path

from attrs import frozen

from penncloud.deploy.upgrade.sources import read_wheel
from penncloud.platform.releases import BUILD_FILE
from tests.deploy.dns.servers import Bind
from tests.deploy.upgrade.wheels import make_wheel
from tests.processes.cluster import ROOT
from tests.processes.machines import PASSWORD, Machines
from tests.services.cluster.pebble import Pebble
from tests.waiting import PATIENCE_S, wait_until

PROGRAMS = ("ip", "iptables", "keepalived", "named", "openssl", "pebble", "unbound")
DOMAIN, NAME = "example.test", "cloud.example.test"
TTL_S = 30  # The default of `penncloud dns connect`.
_UNSHARE = ("unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc")

_OUTSIDE, _FLOATING, _RESOLVER = "10.77.0.1", "10.77.0.50", "10.77.0.53"
# An empty /run hides systemd and the namespaces of others. The shell stays, and reaps orphans.
_ISOLATE = f"""set -e
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/etc /run/work
mount -t overlay overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work /etc
rm -f /etc/resolv.conf /etc/hosts
echo nameserver {_RESOLVER} >/etc/resolv.conf
echo 127.0.0.1 localhost $(uname -n) >/etc/hosts
"$@"
exit
"""
_UNBOUND = f"""server:
    interface: {_RESOLVER}
    access-control: 10.77.0.0/24 allow
    username: ""
    pidfile: ""
    module-config: iterator
    local-zone: . static
    local-zone: test. transparent
    local-zone: 10.in-addr.arpa. transparent
"""
_ZONES = {
    "test": "",  # The search for a DMARC policy goes up to the top-level domain.
    DOMAIN: "",
    "other.test": '@ MX 10 ns\n@ TXT "v=spf1 mx -all"',
    "0.77.10.in-addr.arpa": f"1 PTR ns.other.test.\n* PTR {NAME}.",
}


def isolated(command: Sequence[str]) -> list[str]:
    """Return a command with its own network, /etc and /run. All its processes end with it."""
    # As root, Chromium would raise its priority above that of the servers.
    limits = ("setpriv", "--pdeathsig=KILL", "--bounding-set=-sys_nice", "--inh-caps=-sys_nice")
    return [*limits, *_UNSHARE, "sh", "-c", _ISOLATE, "sh", *command]


def is_isolated() -> bool:
    return os.getppid() == 1 and _ISOLATE in Path("/proc/1/cmdline").read_text()


def run(*command: str | Path, stdin: str = "") -> str:
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


@frozen
class Machine:
    name: str
    address: str
    namespace: str

    def run(self, *command: str | Path, stdin: str = "") -> str:
        return run("ip", "netns", "exec", self.namespace, *command, stdin=stdin)


class Lab(ExitStack):
    """The methods for faults are context managers, which repair the machine at their end."""

    def __init__(self, directory: Path, *, is_floating: bool) -> None:
        assert is_isolated(), "the lab changes /etc, and its clients call home"
        super().__init__()
        self.directory, self.is_floating = directory, is_floating
        network = Machines(self, namespaces=True)
        places = {f"machine-{number}": network.new() for number in (1, 2, 3)}
        self.machines = [Machine(name, x.host, x.prefix[-1]) for name, x in places.items()]
        self.victim: Machine | None = None
        self._installation = directory / "installation"
        self._bind = Bind(self, host=_OUTSIDE, zones=_ZONES)
        self._start_resolver()
        self._pebble = Pebble(self.mktemp(), 80, _OUTSIDE, self._bind.provider.server)
        self.authority = self._pebble.root()
        self._tls = ssl.create_default_context(cadata=self.authority)
        self._tls.check_hostname = False  # The lab itself uses addresses.

    # The helpers of the tests take the lab for a test case.

    def mktemp(self) -> str:
        return f"{tempfile.mkdtemp(dir=self.directory)}/temp"

    def addCleanup(self, function: Callable[..., object], *arguments: object) -> None:
        self.callback(function, *arguments)

    def _start_resolver(self) -> None:
        run("ip", "address", "add", f"{_RESOLVER}/24", "dev", "eth0")
        stubs = (f"stub-zone:\n name: {zone}\n stub-addr: {_OUTSIDE}\n" for zone in _ZONES)
        (file := self.directory / "unbound.conf").write_text(_UNBOUND + "".join(stubs))
        run("unbound", "-c", file)

    def set_up(self, settings: Sequence[str]) -> None:
        """Follow docs/running/machines.md and floating-address.md."""
        _install(self._installation)
        (key := self.directory / "dns.key").write_text(self._bind.provider.key)
        first, *others = self.machines
        output = self.penncloud(
            first,
            *("setup", DOMAIN, f"--advertise={first.address}", "--invite=2", "--dns=rfc2136"),
            *(f"--dns-server={self._bind.provider.server}", f"--dns-key-file={key}"),
            f"--set=cluster.acme_url={self._pebble.url}",
            "--no-backup",
            "--set=smtp.max_recipients_per_day=100000",
            *(f"--set={each}" for each in settings),
        )
        for machine, token in zip(others, re.findall(r"penncloud join (\S+)", output), strict=True):
            self.penncloud(machine, "join", token, "--detach", f"--timeout={PATIENCE_S}")
        if self.is_floating:
            self.penncloud(first, "address", "set", f"{_FLOATING}/24")

    def penncloud(self, machine: Machine, *arguments: str) -> str:
        """Run a command, and add its output to the file commands.log."""
        command = (self._installation / "bin/penncloud", *arguments)
        variable, data = f"REQUESTS_CA_BUNDLE={self._pebble.ca}", self.directory / machine.name
        output = machine.run("env", variable, *command, f"--data={data}", stdin=PASSWORD)
        with (self.directory / "commands.log").open("a") as log:
            print(f"{machine.name}# penncloud", *arguments, f"\n{output}", file=log)
        return output

    def add_user(self, name: str) -> None:
        self.penncloud(self.survivor, "user", "add", name, f"--timeout={PATIENCE_S}")

    def wait_until_whole(self) -> None:
        """Wait until all machines serve and have the data, and the resolver knows the way to them."""
        wanted = [_FLOATING] if self.is_floating else [each.address for each in self.machines]

        def is_reachable() -> bool:
            with suppress(OSError):
                for machine in self.machines:
                    for port in (443, 465, 993):
                        with socket.create_connection((machine.address, port), PATIENCE_S) as plain:
                            self._tls.wrap_socket(plain, server_hostname=NAME).close()
                return sorted(socket.gethostbyname_ex(NAME)[2]) == wanted
            return False

        def until_shown(pattern: str, *command: str) -> None:
            def is_shown() -> bool:
                return bool(re.search(pattern, self.penncloud(self.survivor, *command)))

            wait_until(is_shown, f"{command} does not show {pattern}", PATIENCE_S, look_s=2)

        wait_until(is_reachable, f"{NAME} does not serve at {wanted}", 2 * PATIENCE_S, look_s=1)
        until_shown("survives the loss of any one", "status", f"--timeout={PATIENCE_S}")
        if self.is_floating:
            until_shown("(?s)standby.*standby", "address", "show")

    @property
    def survivor(self) -> Machine:
        return next(each for each in self.machines if each != self.victim)

    def programs_on(self, machine: Machine) -> set[str]:
        """Return the clients that have a connection to a machine."""
        [interface] = json.loads(machine.run("ip", "-4", "-json", "address", "show", "eth0"))
        lists = (
            run("ss", "-Htnp", "state", "established", "dst", each["local"])
            for each in interface["addr_info"]
        )
        return set(re.findall(r'"(chromium|thunderbird|nextcloudcmd|smtp)', "".join(lists)))

    def machine_in_use(self) -> Machine:
        return max(
            self.machines,
            key=lambda each: (_FLOATING in each.run("ip", "address"), len(self.programs_on(each))),
        )

    @contextmanager
    def mailbox(self, user: str) -> Iterator[imaplib.IMAP4]:
        address = self.survivor.address
        with imaplib.IMAP4_SSL(address, ssl_context=self._tls, timeout=PATIENCE_S) as imap:
            imap.login(user, PASSWORD)
            yield imap

    def messages(self, user: str, folder: str = "INBOX") -> list[EmailMessage]:
        with self.mailbox(user) as imap:
            if imap.select(folder, readonly=True)[1] == [b"0"]:
                return []
            _, parts = imap.fetch("1:*", "(BODY.PEEK[])")
        return [message_from_bytes(x[1], policy=policy.SMTP) for x in parts if isinstance(x, tuple)]

    @contextmanager
    def without_power(self, machine: Machine) -> Iterator[None]:
        # As across the internet, the clients get no error from a failed ARP request.
        neighbour = (machine.address, "dev", "eth0")
        machine.run("ip", "link", "set", "eth0", "down")
        run("ip", "neigh", "replace", *neighbour, "lladdr", "02:00:00:00:00:00", "nud", "permanent")
        while pids := run("ip", "netns", "pids", machine.namespace).split():
            for pid in pids:
                with suppress(ProcessLookupError):
                    os.kill(int(pid), signal.SIGKILL)
        machine.run("ip", "address", "flush", "to", _FLOATING)
        yield
        run("ip", "neigh", "del", *neighbour)
        machine.run("ip", "link", "set", "eth0", "up")
        self.penncloud(machine, "up", "--detach", f"--timeout={PATIENCE_S}")

    @contextmanager
    def cut_off(self, machine: Machine) -> Iterator[None]:
        """The clients and the name server still reach the machine."""
        for other in set(self.machines) - {machine}:
            machine.run("iptables", "-A", "INPUT", "-s", other.address, "-j", "DROP")
            other.run("iptables", "-A", "INPUT", "-s", machine.address, "-j", "DROP")
        yield
        for each in self.machines:
            each.run("iptables", "-F")

    @contextmanager
    def upgraded(self, machine: Machine) -> Iterator[None]:
        """The new release has the same code. It is installed beforehand, because pip has no network."""
        wheel = make_wheel(self.directory / "penncloud.whl", version("penncloud"))
        release = read_wheel(wheel).release
        if not (target := self._installation / "releases" / release.name).exists():
            _install(target)
            (target / BUILD_FILE).write_text(release.build)
        self.penncloud(machine, "upgrade", str(wheel), "--without-backup")
        yield


def _install(directory: Path) -> None:
    """Make a virtual environment that runs this checkout with the libraries of this process."""
    venv.create(directory, symlinks=True)
    libraries = Path(sysconfig.get_path("purelib"))
    own = directory / "lib/python{}.{}/site-packages".format(*sys.version_info)
    (own / "lab.pth").write_text(f"{ROOT}\n{libraries}\n")
    for each in libraries.glob("penncloud-*.dist-info"):
        (own / each.name).symlink_to(each)
    command = directory / "bin/penncloud"
    command.write_text(f'#!/bin/sh\nexec "{directory}/bin/python" -Pm penncloud.cli "$@"\n')
    command.chmod(0o755)
