# Installation with pipx.
source "$(dirname "$0")/_container.sh" || exit

export PIP_COMPILE=0
# pipx's own environment with pip would otherwise be made by Debian's Python, whose pip can be too old.
export PIPX_DEFAULT_PYTHON=$python
# pipx reports that it cannot upgrade pip without the network, and continues.
rm -rf build
pipx install --python python3.14 . --pip-args="-c $PWD/penncloud/constraints.txt"
~/.local/bin/penncloud ca --help
pipx uninstall penncloud
