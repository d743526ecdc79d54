# Prepares the container of test_commands.py, and enters a copy of the checkout. Sourced by the other scripts.
if ! grep -qsz '^container=unshare$' /proc/1/environ || [ ! -d /opt/checkout ]; then
    echo "this script deletes system files: run it only with scripts/test tests.documentation" >&2
    exit 1
fi
set -eu
exec </dev/null >&2
export HOME=/root LC_ALL=C.UTF-8 PATH=/usr/local/bin:/usr/sbin:/usr/bin
export PENNCLOUD_TEST_CACHE=$(mktemp -d)

for each in /opt/checkout /opt/packages /opt/python /opt/startup; do mount -o remount,bind,ro $each; done
rm -rf /opt/penncloud /etc/penncloud /var/lib/penncloud /etc/systemd/system/penncloud* /usr/local/bin/* \
    /backup /mnt/backup /etc/resolv.conf
ip link set lo up
echo "127.0.0.1 localhost cloud.example.org $(hostname)" >/etc/hosts
echo "nameserver 127.0.0.1" >/etc/resolv.conf

# The Python of the tests comes first, for the scripts and on the PATH.
python=$(readlink /opt/interpreter)
required=python$(</opt/checkout/.python-version)
# With a link, a virtual environment would look for the standard library where Python was installed.
printf '#!/bin/sh\nexec %s "$@"\n' $python >/run/python
for each in /usr/bin/$required /usr/local/bin/{python,python3,$required}; do install /run/python $each; done
find /opt/python/lib -maxdepth 1 -name 'libpython3*.so*' -exec ln -sf -t /usr/local/lib {} +
ldconfig
library=$($python -Ic 'import sysconfig; print(sysconfig.get_path("stdlib"))')
install -D -m 644 /opt/checkout/tests/documentation/_sitecustomize.py /run/site/sitecustomize.py

# pip has no network access. Instead, every Python environment sees the packages that the tests use.
mkdir /opt/dependencies
ln -s /opt/packages/* /opt/dependencies
rm -f /opt/dependencies/{*penncloud*,pip,pip-*}
cp /opt/checkout/tests/documentation/_ensurepip.py /opt/dependencies/ensurepip.py
mount -t overlay overlay -o "lowerdir=/run/site:$library" "$library"
printf '[global]\nno-index = yes\nno-build-isolation = no\n' >/etc/pip.conf # "no" turns the isolation off

mkdir ~/penncloud
cd ~/penncloud
cp -a /opt/checkout/{bench,docs,etc,penncloud,scripts,static,tests,twisted} .
cp -a /opt/checkout/{.python-version,LICENSE,MANIFEST.in,README.md,package.json,package-lock.json,pyproject.toml,setup.py} .

finish() {
    local status=$? command=$BASH_COMMAND
    set +ex
    # Background jobs would keep the output open.
    kill $(jobs -p) 2>/dev/null
    if [ $status != 0 ]; then
        journalctl --quiet --lines 60 --unit 'penncloud*'
        tail -n 15 ~/penncloud/*/logs/*.log /var/lib/penncloud/logs/*.log 2>/dev/null
        echo "exit code $status: $command"
    fi
    exit $status
}
trap finish EXIT

password="correct horse battery"

# eventually COMMAND...: waits until a command that checks a condition succeeds.
eventually() {
    local deadline=$((SECONDS + PATIENCE_S))
    until "$@"; do
        [ $SECONDS -lt $deadline ] || return 1
        sleep 0.1
    done
}

# The default timeouts can be too short on a busy machine.
penncloud() {
    case "$*" in
    ca* | down* | install* | lsm* | raft* | setup* | *--timeout*) command penncloud "$@" ;;
    *) command penncloud "$@" --timeout="$PATIENCE_S" ;;
    esac
}

set -x
