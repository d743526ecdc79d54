#!/bin/bash
# Prepares a Debian 12 machine for PennCloud. EC2 runs it at the first boot, and `deploy` and `upgrade` run it
# again with a wheel to install. It can be repeated.
#     user-data.sh [WHEEL]
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

apt_get() {
    # At the first boot other programs may hold the lock, and mirrors may be slow.
    for attempt in 1 2 3 4 5; do
        apt-get -o DPkg::Lock::Timeout=120 -y -qq "$@" >/dev/null && return 0
        sleep $((attempt * 3))
    done
    echo "apt-get $* failed" >&2
    return 1
}

if ! dpkg-query -W -f '${Status}\n' python3-venv chrony polkitd 2>/dev/null | grep -c '^install ok' | grep -qx 3; then
    apt_get update
    apt_get install --no-install-recommends python3-venv chrony polkitd dbus ca-certificates
fi
[ -x /opt/penncloud/bin/pip ] || python3 -P -m venv /opt/penncloud
install -d -m 755 /etc/penncloud
install -d -m 755 /etc/penncloud/tls

if [ $# -gt 0 ]; then
    unpacked=$(mktemp -d)
    trap 'rm -rf "$unpacked"' EXIT
    python3 -P -m zipfile --extract "$1" "$unpacked"
    constraints=$unpacked/penncloud/constraints.txt
    /opt/penncloud/bin/pip --disable-pip-version-check --quiet install --upgrade -c "$constraints" "$1"
    # pip skips a wheel whose version is installed, even if its code is different.
    /opt/penncloud/bin/pip --disable-pip-version-check --quiet install --force-reinstall --no-deps "$1"
fi
touch /var/lib/penncloud-prepared
