# Installation and upgrade with pipx.
source "$(dirname "$0")/_container.sh" || exit

export PIP_COMPILE=0
# pipx reports that it cannot upgrade pip without the network, and continues.
pipx install . --pip-args="-c $PWD/penncloud/constraints.txt"
rm -rf build
pipx install --force . --pip-args="-c $PWD/penncloud/constraints.txt"
~/.local/bin/penncloud ca --help
pipx uninstall penncloud
