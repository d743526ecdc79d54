# Functions for tests in a clean Debian 12. Source _venv.sh first.
#
# clean_debian [PACKAGE...] installs Debian with debootstrap in $place/root, which is deleted at exit.
# add_python copies the Python of the scripts to its /usr/local, because Debian 12's is too old.
# inside COMMAND... runs a command with that as its root directory.

clean_debian() {
    [ "$(id -u)" = 0 ] || { say "debootstrap needs root"; exit 1; }
    command -v debootstrap >/dev/null || apt_install debootstrap || { say "debootstrap is missing"; exit 1; }
    place=$(mktemp -d /var/tmp/penncloud-debian.XXXXXX)
    trap 'umount -q "$place/root/dev/pts" || true; umount -q "$place/root/proc" || true; rm -rf --one-file-system "$place"' EXIT
    say "installing a clean Debian 12"
    local include
    include=$(IFS=,; printf '%s' "$*")
    debootstrap --variant=minbase ${include:+"--include=$include"} bookworm "$place/root" >/dev/null
    mount -t proc proc "$place/root/proc"
    mount -t devpts -o newinstance,ptmxmode=666 devpts "$place/root/dev/pts"
    chmod 1777 "$place/root/dev/shm"
    # Do not start services in the chroot.
    printf '#!/bin/sh\nexit 101\n' >"$place/root/usr/sbin/policy-rc.d"
    chmod 755 "$place/root/usr/sbin/policy-rc.d"
    cp /etc/resolv.conf "$place/root/etc/resolv.conf"
    local each
    for each in /etc/pip.conf /etc/apt/apt.conf.d; do
        # Use the same package mirrors.
        [ ! -e "$each" ] || cp -r "$each" "$place/root$(dirname "$each")/"
    done
    # The mirrors may have certificates that only this machine trusts.
    _pip=()
    if [ -e /etc/ssl/certs/ca-certificates.crt ]; then
        cp -L /etc/ssl/certs/ca-certificates.crt "$place/root/trusted-here.crt"
        _pip=(PIP_CERT=/trusted-here.crt NODE_EXTRA_CA_CERTS=/trusted-here.crt)
    fi
    [ -z "${PIP_INDEX_URL:-}" ] || _pip+=("PIP_INDEX_URL=$PIP_INDEX_URL")
}

add_python() {
    local python prefix
    python=$(find_python)
    prefix=$("$python" -Ic 'import sys; print(sys.base_prefix)')
    [ "$prefix" != /usr ] || { say "the system's Python cannot be copied: choose another one with PYTHON"; exit 1; }
    tar -C "$prefix" --exclude=site-packages -c bin lib | tar -C "$place/root/usr/local" -x
    # A Python that was built from its source needs them for the standard library.
    inside apt-get install -y -qq libffi8 libreadline8 libsqlite3-0 libssl3 >/dev/null
}

# With chroot, programs could not create the namespaces that tests of several hosts and of systemd need.
inside() {
    unshare --mount sh -ec '
        mount --rbind "$1" "$1"
        cd "$1"
        shift
        mount --rbind /sys sys
        pivot_root . mnt
        umount --lazy /mnt
        exec "$@"' - "$place/root" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C "${_pip[@]}" "$@"
}
