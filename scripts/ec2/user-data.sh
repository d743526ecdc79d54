#!/bin/bash
# Prepares a machine with Ubuntu or Debian for PennCloud. EC2 runs it at the first boot, and `deploy` and `upgrade`
# run it again with a wheel to install, and the Python for it. It can be repeated.
#     user-data.sh [WHEEL PYTHON]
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

if ! dpkg-query -W -f '${Status}\n' python3-venv chrony polkitd coturn 2>/dev/null | grep -c '^install ok' | grep -qx 4; then
    # The agent runs coturn. The package's own service would take its port.
    systemctl mask --quiet coturn.service
    apt_get update
    apt_get install --no-install-recommends python3-venv chrony polkitd coturn dbus ca-certificates
fi
install -d -m 755 /etc/penncloud
install -d -m 755 /etc/penncloud/tls

# install_wheel WHEEL ENVIRONMENT
install_wheel() {
    unpacked=$(mktemp -d)
    trap 'rm -rf "$unpacked"' EXIT
    "$2/bin/python" -P -m zipfile --extract "$1" "$unpacked"
    constraints=$unpacked/penncloud/constraints.txt
    "$2"/bin/pip --disable-pip-version-check --quiet install --upgrade -c "$constraints" "$1"
    # pip skips a wheel whose version is installed, even if its code is different.
    "$2"/bin/pip --disable-pip-version-check --quiet install --force-reinstall --no-deps "$1"
}

# replace_environment WHEEL PYTHON: the servers keep their environment until the new one is complete.
# An environment cannot be moved, so /opt/penncloud becomes a link to it.
replace_environment() {
    environment=/opt/penncloud-python$("$2" -Ic 'import sysconfig; print(sysconfig.get_python_version())')
    "$2" -P -m venv --clear "$environment"
    install_wheel "$1" "$environment"
    sync --file-system "$environment"
    rm -rf /opt/penncloud
    ln -s "$environment" /opt/penncloud
}

if [ "${2:-}" = /opt/penncloud/bin/python ]; then
    install_wheel "$1" /opt/penncloud
elif [ $# -gt 0 ]; then
    replace_environment "$1" "$2"
fi
touch /var/lib/penncloud-prepared
