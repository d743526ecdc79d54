"""Hosts with a Docker daemon each, in network namespaces that lead nowhere else.

The images are built once per run, on a Debian from mmdebstrap, so no registry of images is needed. That of
this checkout has the Python of the tests, and those of earlier releases have Debian 12's, as they had.
The variable PENNCLOUD_DOCKER_ROOT can name a directory that keeps them. They are then not built again.
"""

import fcntl
import os
import shutil
import ssl
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from twisted.trial.unittest import SkipTest, SynchronousTestCase

from tests.harness.torture.network import NamespaceNetwork, NamespacesUnavailable
from tests.packaging.builds import ROOT
from tests.packaging.releases import PREVIOUS, RELEASES
from tests.waiting import PATIENCE_S, wait_until

NAME = "cloud.example.org"
PASSWORD = "a first password"
LOGIN = ("-u", f"admin:{PASSWORD}")
IMAGE = "localhost/penncloud"
OLD_IMAGE = f"{IMAGE}-0.6"
PREVIOUS_IMAGE = f"{IMAGE}-{PREVIOUS.version}"
OFFICE_IMAGE = f"{IMAGE}-office"
ADDRESS_IMAGE = f"{IMAGE}-address"
# Nothing listens there, so the cloud keeps its self-signed certificate.
NO_AUTHORITY = "--set=cluster.acme_url=https://127.0.0.1:9/directory"

# They stand in for python:3.14-slim and debian:12-slim.
_BASE = "localhost/python"
_PREVIOUS_BASE = "localhost/debian"
# What the official image has for the modules of the standard library.
_PYTHON_PACKAGES = "ca-certificates,netbase,tzdata,libffi8,libreadline8t64,libsqlite3-0"
_ARGUMENTS = {OFFICE_IMAGE: "OFFICE=yes", ADDRESS_IMAGE: "FLOATING_ADDRESS=yes"}
_PROGRAMS = ("dockerd", "docker", "mmdebstrap", "dnsmasq", "curl", "iptables")
_WITHOUT_NETWORK = ("--iptables=false", "--ip-forward=false", "--ip-masq=false", "--bridge=none")
# The daemon shares no files with another one. $1 becomes its resolv.conf.
_PRIVATE_FILES = """
set -e
for each in /run/containerd /run/docker /etc/docker; do mkdir -p $each; mount -t tmpfs tmpfs $each; done
mount --bind "$1" /etc/resolv.conf
shift
exec "$@"
"""
# Installs the code and entry point of any release over those of an image, without a network.
OFFLINE_CONTAINERFILE = r"""
FROM {base}
USER 0
COPY . /source
RUN cd /opt/penncloud/lib/python3*/site-packages && rm -r penncloud && mv /source/penncloud . \
    && cp -r /source/twisted . && cp -r /source/static /opt/penncloud/share/penncloud \
    && install /source/container/start /source/container/check-health /opt/penncloud/bin \
    && sed -i '1s|/usr/bin/python3|/opt/penncloud/bin/python|' /opt/penncloud/bin/check-health \
    && version=$(sed -n 's/^version = "\(.*\)"/\1/p' /source/pyproject.toml) \
    && sed -i "s/^Version: .*/Version: $version/" penncloud-*/METADATA \
    && mv penncloud-*.dist-info metadata && mv metadata penncloud-$version.dist-info \
    && python -m compileall -q penncloud && rm -r /source
USER 10001:10001
"""


def run(*command, stdin="", check=True, **options):
    """Return the output. With `check=False`, return the finished process, which may have failed."""
    options |= {"capture_output": True, "errors": "replace", "timeout": 10 * PATIENCE_S}
    done = subprocess.run(list(map(str, command)), input=stdin, check=False, **options)
    if not check:
        return done
    assert done.returncode == 0, (command, done.stdout[-3000:], done.stderr[-3000:])
    return done.stdout


def _start(stack, command, log):
    with log.open("w") as output:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
    stack.callback(process.wait)
    stack.callback(process.terminate)
    return process


def _directory(stack, parent=None):
    directory = Path(tempfile.mkdtemp(prefix="docker-", dir=parent))
    stack.callback(run, "rm", "-rf", "--one-file-system", directory)
    return directory


def _images_root():
    default = Path(os.environ["PENNCLOUD_TEST_CACHE"], "docker")
    return Path(os.environ.get("PENNCLOUD_DOCKER_ROOT", default)).absolute()


class _Daemon:
    """Runs until `stack` is closed. Raises SkipTest if it cannot start."""

    def __init__(self, stack, root, options=(), prefix=(), resolver="/etc/resolv.conf"):
        place = _directory(stack)
        socket = f"unix://{place}/socket"
        self.variables = {"PATH": os.environ["PATH"], "DOCKER_HOST": socket, "DOCKER_CONFIG": place}
        self.variables["DOCKER_BUILDKIT"] = "0"  # Buildx is not installed.
        compose = Path(sys.prefix, "docker-compose/bin/docker-compose")
        if compose.exists():
            (place / "cli-plugins").mkdir()
            (place / "cli-plugins/docker-compose").symlink_to(compose)
        if self.docker("compose", "version", check=False).returncode:
            raise SkipTest("Docker Compose 2 or newer is not installed")
        command = [*prefix, "unshare", "--mount", "sh", "-c", _PRIVATE_FILES, "sh", resolver]
        command += ["dockerd", f"--data-root={root}", f"--exec-root={place}/exec", *options]
        command += [f"--pidfile={place}/pid", f"--host={socket}"]
        self._command = command
        self._log = place / "log"
        self._running = stack.enter_context(ExitStack())
        self.restart()

    def restart(self):
        self._running.close()
        process = _start(self._running, self._command, self._log)

        def answers():
            if process.poll() is not None:
                raise SkipTest(f"Docker cannot run here: {self._log.read_text()[-300:]}")
            return self.docker("version", check=False).returncode == 0

        wait_until(answers, self._log.read_text, PATIENCE_S)

    def docker(self, *arguments, **options):
        return run("docker", *arguments, env=self.variables, **options)


def _copy_python(target):
    """Copy the Python of the tests as the official image has it: without packages and bytecode."""
    if sys.base_prefix == "/usr":
        raise SkipTest("the image cannot use the system's Python: choose another one with PYTHON")
    ignore = shutil.ignore_patterns("__pycache__", "site-packages", "test")
    for name in ("bin", "lib"):
        shutil.copytree(Path(sys.base_prefix, name), target / name, symlinks=True, ignore=ignore)


def _build_base(daemon, image, place):
    if daemon.docker("images", "--quiet", image):
        return
    options = ["bookworm"]
    if image == _BASE:
        _copy_python(place / "python")
        python = f"--customize-hook=sync-in {place}/python /usr/local"
        options = [f"--include={_PYTHON_PACKAGES}", python, "trixie"]
    # Package mirrors may have certificates that only this machine trusts.
    trust = f"--customize-hook=upload {ssl.get_default_verify_paths().cafile} /trusted.crt"
    debian = place / "debian.tar"
    done = run("mmdebstrap", "--variant=minbase", trust, *options, debian, check=False)
    if done.returncode:
        raise SkipTest(f"cannot install Debian for the image: {done.stderr[-300:]}")
    variables = "PIP_CERT=/trusted.crt NODE_EXTRA_CA_CERTS=/trusted.crt"
    if index := os.environ.get("PIP_INDEX_URL"):
        variables += f" PIP_INDEX_URL={index}"
    daemon.docker("import", f"--change=ENV {variables}", debian, image)
    done = daemon.docker("run", "--rm", "--network=none", image, "true", check=False)
    if done.returncode:
        daemon.docker("rmi", image)
        raise SkipTest(f"Docker cannot run containers here: {done.stderr[-300:]}")


def _copy_checkout(context):
    rules = (ROOT / ".dockerignore").read_text().splitlines()
    names = [line[1:] for line in rules if line.startswith("!")]
    run("cp", "-aL", "--parents", "Containerfile", ".dockerignore", *names, context, cwd=ROOT)


def _build(stack, daemon, image):
    if daemon.docker("images", "--quiet", image):
        return
    context = _directory(stack)
    options = ["--network=host", f"--tag={image}", f"--file={context}/Containerfile"]
    if image == OLD_IMAGE:
        _build(stack, daemon, PREVIOUS_IMAGE)
        RELEASES["0.6"].export(context)
        (context / "Containerfile").write_text(OFFLINE_CONTAINERFILE.format(base=PREVIOUS_IMAGE))
        daemon.docker("build", *options, context)
        return
    if image == PREVIOUS_IMAGE:
        base = _PREVIOUS_BASE
        PREVIOUS.export(context)
        lock = "penncloud/constraints.txt"
        (context / lock).write_text(run("git", "show", f"{PREVIOUS.commit}:{lock}", cwd=ROOT))
    else:
        base = _BASE
        _copy_checkout(context)
    _build_base(daemon, base, _directory(stack))
    # With the browser libraries of the checkout, the build needs no npm.
    rules = context / ".dockerignore"
    rules.write_text(rules.read_text().replace("static/vendor\n", ""))
    if image in _ARGUMENTS:
        options.append(f"--build-arg={_ARGUMENTS[image]}")
    daemon.docker("build", *options, f"--build-arg=BASE={base}", context)


def _lock_images(stack):
    lock = stack.enter_context(Path(f"{_images_root()}.lock").open("w"))  # noqa: SIM115
    fcntl.flock(lock, fcntl.LOCK_EX)


def build_images(*images):
    """Build those that are missing. That needs the machine's network, and leaves its firewall alone."""
    if Path("/sys/class/net/docker0").exists():
        raise SkipTest("another Docker has the bridge docker0, which ours would remove")
    with ExitStack() as stack:
        _lock_images(stack)
        daemon = _Daemon(stack, _images_root(), _WITHOUT_NETWORK)
        for image in images:
            _build(stack, daemon, image)


class DockerHost:
    """A host with the images, a name server, and the files of a clone that Compose needs."""

    def __init__(self, stack, lan, name):
        self.address = lan.add(name)
        # Unused since RFC 3701. SPF needs a public address, and those for examples do not count.
        self.ipv6 = f"3ffe::{self.address.rpartition('.')[2]}"
        self._stack = stack
        # `ip netns exec` would hide the control groups.
        self._prefix = ("nsenter", f"--net=/run/netns/{lan.command_prefix(name)[-1]}")
        run(*self._prefix, "ip", "address", "add", f"{self.ipv6}/64", "dev", "eth0", "nodad")
        self.clone = _directory(stack, _images_root().parent)
        shutil.copy(ROOT / "compose.yaml", self.clone)
        shutil.copytree(ROOT / "container", self.clone / "container")
        self.secret = self.clone / "secrets/admin_password"
        self.secret.parent.mkdir(mode=0o700)
        self.secret.touch()
        self.secret.chmod(0o644)
        self.configure()
        resolver = self._start_name_server()
        self._daemon = _Daemon(stack, self._link_images(), (), self._prefix, resolver)
        self.run("docker", "volume", "create", "penncloud_backups")
        stack.callback(self.compose, "kill", check=False)

    def _start_name_server(self):
        options = "--no-daemon --conf-file=/dev/null --no-resolv --no-hosts --local=/#/"
        self.start_program(
            "dnsmasq",
            *options.split(),
            *("--bind-interfaces", "--listen-address=127.0.0.1"),
            f"--host-record={NAME},{self.address}",
            "--txt-record=example.net,v=spf1 ip6:3ffe::/64 -all",
        )
        (self.clone / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        return self.clone / "resolv.conf"

    def _link_images(self):
        """Return a directory for the daemon. Links to the layers are much cheaper than `docker load`."""
        root = self.clone / "docker"
        with ExitStack() as stack:
            _lock_images(stack)
            shutil.copytree(_images_root() / "image", root / "image")
            for driver in (root / "image").iterdir():
                layers = _images_root() / driver.name
                if driver.name != "overlay2":
                    run("cp", "-al", layers, root)
                    continue
                ignore = shutil.ignore_patterns("diff", "work")
                shutil.copytree(layers, root / driver.name, symlinks=True, ignore=ignore)
                for files in layers.glob("*/diff"):
                    (root / files.relative_to(_images_root())).symlink_to(files)
        return root

    def start_program(self, *command):
        at_home = "env", "-i", "-C", self.clone, f"HOME={self.clone}", f"PATH={os.environ['PATH']}"
        _start(self._stack, [*self._prefix, *at_home, *command], self.clone / f"{command[0]}.log")

    def configure(self, *options, **variables):
        """Write .env as the manual has it, with further options and variables."""
        usual = {
            "PENNCLOUD_DOMAIN": "example.org",
            "PENNCLOUD_HOST": NAME,
            "PENNCLOUD_NETWORK": "host",
            "PENNCLOUD_OPTIONS": " ".join([NO_AUTHORITY, *options]),
        }
        lines = [f"{name}={value}\n" for name, value in (usual | variables).items()]
        (self.clone / ".env").write_text("".join(lines))

    def run(self, *command, **options):
        return run(*self._prefix, *command, cwd=self.clone, env=self._daemon.variables, **options)

    def compose(self, *arguments, **options):
        return self.run("docker", "compose", *arguments, **options)

    def inside(self, *command, **options):
        return self.compose("exec", "-T", "cloud", *command, **options)

    def penncloud(self, line, **options):
        return self.run("container/penncloud", *line.split(), **options)

    def up(self):
        """Start a new container, and wait until it is healthy."""
        self.compose("up", "--detach", "--pull=never", "--no-build", "--force-recreate")
        logs = ["docker", "logs", "--follow", "penncloud-cloud-1"]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        with subprocess.Popen(logs, env=self._daemon.variables, **pipes) as follower:
            has_started = any(" at http" in line for line in follower.stdout)
            follower.terminate()
        assert has_started, self.compose("logs")
        wait_until(lambda: not self.health().returncode, lambda: self.health().stderr, PATIENCE_S)

    def create_cloud(self):
        self.secret.write_text(f"{PASSWORD}\n")
        self.up()
        self.secret.write_text("")

    def join(self, member):
        token = member.penncloud("node invite").split()[-1]
        self.penncloud(f"join {token}")
        self.up()

    def wait_for_status(self, text):
        def status():
            return self.penncloud("status", check=False).stdout

        wait_until(lambda: text in status(), status, PATIENCE_S)

    def reboot(self):
        self._daemon.restart()

    def lose_power(self):
        self.run("ip", "link", "set", "eth0", "down")
        self.compose("kill")

    def health(self):
        return self.inside("check-health", check=False)


class DockerTestCase(SynchronousTestCase):
    """Has a network with a client. `images` are those that its hosts need."""

    images = (IMAGE,)

    def setUp(self):
        if missing := [each for each in _PROGRAMS if not shutil.which(each)]:
            raise SkipTest(f"Docker cannot run here; not installed: {', '.join(missing)}")
        try:
            self.lan = NamespaceNetwork()
        except NamespacesUnavailable as error:
            raise SkipTest(f"Docker cannot run here: {error}") from error
        self.stack = ExitStack()
        self.addCleanup(self.stack.close)
        self.stack.callback(self.lan.remove)
        build_images(*self.images)
        self.client_address = self.lan.add("client")
        self.client_ipv6 = "3ffe::1"
        self._client = self.lan.command_prefix("client")
        run(*self._client, "ip", "address", "add", f"{self.client_ipv6}/64", "dev", "eth0", "nodad")

    def host(self, name="first"):
        return DockerHost(self.stack, self.lan, name)

    def curl(self, address, url, *arguments, **options):
        """Send a request from the client to an address, whatever the URL names."""
        command = "curl", "-fsSk", "--noproxy", "*", "--connect-to", f"::{address}:", url
        return run(*self._client, *command, *arguments, **options)

    def put(self, address, name, text):
        self.curl(address, f"https://{NAME}/dav/{name}", *LOGIN, "-T", "-", stdin=text)

    def get(self, address, name):
        """Read a file, and wait for a cloud that is recovering."""
        patience = "--retry", int(PATIENCE_S), "--retry-delay", 1, "--retry-all-errors"
        return self.curl(address, f"https://{NAME}/dav/{name}", *LOGIN, *patience)
