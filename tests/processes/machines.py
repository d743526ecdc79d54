"""A cloud that grows with `penncloud join`, and a user who writes to it all the time. All calls block."""

from __future__ import annotations

import ctypes
import itertools
import re
import shutil
import smtplib
import subprocess
import threading
from contextlib import contextmanager
from pathlib import Path

from twisted.trial.unittest import SkipTest

from tests.harness.torture.network import NamespaceNetwork
from tests.long import IS_LONG
from tests.processes.cluster import FEW_HEARTBEATS, NO_WORKERS, RunningCluster
from tests.processes.ports import SMTP_OFFSET, free_base_port, port_options
from tests.processes.user import RequestFailed, User, url_of
from tests.tiers import IS_FIRST_TIER
from tests.waiting import PATIENCE_S, wait_until

PASSWORD = "correct horse battery"
# A request that takes longer counts as not acknowledged.
_TIMEOUT_S = 3
# Between two writes of a kind.
_PAUSE_S = 0.1 if IS_LONG else 0.4
_NETWORK_NAMESPACE = 0x40000000

SURVIVES_ANY_LOSS = "The cloud survives the loss of any one machine."


class Machine(RunningCluster):
    """A data directory. `prefix` runs a command on its host."""

    def __init__(self, directory, host, prefix):
        super().__init__(directory)
        self.host, self.prefix = host, prefix
        if prefix:
            self.namespaces = {"net": f"/run/netns/{prefix[-1]}"}
        first = free_base_port()
        self.port, self.smtp_port = first, first + SMTP_OFFSET
        self.options = [f"--host={host}", *port_options(first)]

    def run(self, *arguments, stdin="", expect=0, prefix=(), before=""):
        """Return the output and the errors of a command."""
        done = self.command(
            [*arguments, f"--data={self.layout.root}"],
            stdin.encode(),
            expect,
            timeout_s=2 * PATIENCE_S,
            prefix=prefix,
            before=before,
        )
        return (done.stdout + done.stderr).decode()

    def penncloud(self, *arguments, stdin=b"", expect=0):
        timeout = f"--timeout={PATIENCE_S // 3}"
        arguments = [*arguments, f"--data={self.layout.root}", timeout]
        return self.command(arguments, stdin, expect)

    def invite(self):
        return re.search(r"penncloud join (\S+)", self.run("node", "invite"))[1]

    def destroy(self):
        self.kill_all()
        shutil.rmtree(self.layout.root)


class Machines:
    """Makes machines for a test case: on loopback, or each in a network namespace."""

    def __init__(self, case, *, namespaces):
        self._case = case
        self._directory = Path(case.mktemp()).absolute()
        self._network = None
        self.all = []
        if namespaces:
            self._network = NamespaceNetwork()
            case.addCleanup(self._network.remove)
            self._network.add("user")
            self.user_prefix = self._network.command_prefix("user")
            own = open("/proc/thread-self/ns/net")  # noqa: SIM115
            case.addCleanup(own.close)
            case.addCleanup(_enter, own)
            with open(f"/run/netns/{self.user_prefix[-1]}") as user:
                _enter(user)

    def new(self):
        name = f"m{len(self.all) + 1}"
        host, prefix = "127.0.0.1", []
        if self._network is not None:
            host, prefix = self._network.add(name), self._network.command_prefix(name)
        machine = Machine(str(self._directory / name), host, prefix)
        self._case.addCleanup(machine.kill_all)
        self.all.append(machine)
        return machine

    def up(self, *options):
        machine = self.new()
        options = (*machine.options, *FEW_HEARTBEATS, *options, "--admin-password-stdin")
        if self._network is not None:
            options = ("--set=http.sign_up=open", *options)
        machine.run("up", "--detach", f"--timeout={PATIENCE_S}", *options, stdin=PASSWORD)
        return machine

    def join(self, member, *options):
        machine = self.new()
        machine.output = machine.run(
            "join",
            member.invite(),
            "--detach",
            f"--timeout={PATIENCE_S}",
            *machine.options,
            *options,
            # Each worker would start an interpreter, and import all code.
            before=NO_WORKERS if IS_FIRST_TIER else "",
        )
        return machine

    def unplug(self, machine):
        """Let packets to a machine vanish, so that nobody is told when its processes end."""
        subprocess.run([*machine.prefix, "ip", "link", "set", "eth0", "down"], check=True)

    @contextmanager
    def closed_port(self, machine, port):
        """Drop what other machines send to a port, as a firewall does."""
        if shutil.which("iptables") is None:
            raise SkipTest("iptables is not installed")
        rule = ["INPUT", "-i", "eth0", "-p", "tcp", "--dport", str(port), "-j", "DROP"]
        subprocess.run([*machine.prefix, "iptables", "-A", *rule], check=True)
        yield
        subprocess.run([*machine.prefix, "iptables", "-D", *rule], check=True)


def _enter(namespace):
    """Move this thread, and those that it starts, into a network namespace."""
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.setns(namespace.fileno(), _NETWORK_NAMESPACE) == 0, ctypes.get_errno()


class Load:
    """Sends mail, files and chat messages to one machine after the other, and notes the acknowledged ones."""

    def __init__(self, case, machines, domain="penncloud"):
        self._case = case
        self._machines = machines
        self._address = f"ada@{domain}"
        self._user = self._user_at(machines[0], {}, "", PATIENCE_S)
        self._user.sign_up(PASSWORD)
        self._stopping = threading.Event()
        self.acknowledged = {"mail": [], "files": [], "chat": []}
        self._threads = [
            threading.Thread(target=self._write, args=(kind,)) for kind in self.acknowledged
        ]
        for thread in self._threads:
            thread.start()
        case.addCleanup(self._stop)

    def _user_at(self, machine, cookies, csrf, timeout_s=_TIMEOUT_S):
        return User(url_of(machine.host, machine.port), "ada", dict(cookies), csrf, timeout_s)

    def _write(self, kind):
        for number in itertools.count():
            if self._stopping.wait(_PAUSE_S):
                return
            machine, name = self._machines[number % len(self._machines)], f"{kind}-{number}"
            user = self._user_at(machine, self._user.cookies, self._user.csrf)
            try:
                if kind == "files":
                    user.upload(name, _content(name))
                elif kind == "chat":
                    user.post_chat(name, f"{number:032x}")
                else:
                    with smtplib.SMTP(
                        machine.host, machine.smtp_port, "user.test", _TIMEOUT_S
                    ) as smtp:
                        smtp.sendmail("", self._address, f"Subject: {name}\r\n\r\n{name}\r\n")
            except RequestFailed, OSError:
                continue
            self.acknowledged[kind].append(name)

    def goes_on(self):
        """Wait until more writes of each kind are acknowledged."""
        before = {kind: len(names) for kind, names in self.acknowledged.items()}
        wait_until(
            lambda: all(len(self.acknowledged[kind]) >= before[kind] + 3 for kind in before),
            "no writes are acknowledged",
            PATIENCE_S,
        )

    def _stop(self):
        self._stopping.set()
        for thread in self._threads:
            thread.join()

    def check(self, machine):
        """Stop writing, and read everything that was acknowledged from a machine."""
        self._stop()
        self.check_so_far(machine)

    def check_so_far(self, machine):
        case = self._case
        written = {kind: set(names) for kind, names in self.acknowledged.items()}
        user = self._user_at(machine, self._user.cookies, self._user.csrf, PATIENCE_S)
        case.assertEqual(written["mail"] - user.inbox().keys(), set())
        case.assertEqual(written["chat"] - set(user.chat_messages()), set())
        for name in written["files"]:
            case.assertEqual(user.download(name), _content(name), name)


def _content(name):
    return name.encode() * 1000


def until_status(machine, *sentences):
    def output():
        return machine.run("status", expect=None)

    wait_until(lambda: all(map(output().__contains__, sentences)), output, PATIENCE_S, 0.5)
