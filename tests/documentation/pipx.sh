# Installation and upgrade with pipx.
source "$(dirname "$0")/_container.sh" || exit

# pipx reports that it cannot upgrade pip without the network, and continues.
pipx install . --pip-args=--no-compile
rm -rf build
pipx install --force . --pip-args=--no-compile
~/.local/bin/penncloud ca --help
pipx uninstall penncloud
