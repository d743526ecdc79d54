# Release 0.4 lacks `penncloud upgrade`, so the command of this checkout goes back, and then upgrades it.
source "$(dirname "$0")/_upgrade.sh" || exit

mkdir ~/old
cp -a twisted pyproject.toml README.md LICENSE ~/old
tar -xf ~/tests/processes/penncloud-0.4.0.tar.xz -C ~/old penncloud static
sed -i 's/^version = .*/version = "0.4.0"/' ~/old/pyproject.toml
(
    cd ~/old
    echo '[tool.setuptools.data-files]'
    find static -type d -printf '"share/penncloud/%p" = ["%p/*.*"]\n'
) >>~/old/pyproject.toml
start_release ~/old

python3 -m venv ~/upgrader
~/upgrader/bin/pip install -c penncloud/constraints.txt .
chown penncloud setup.py
~/upgrader/bin/penncloud upgrade . 2>&1 | grep 'root must not run'
chown root setup.py
goes_back ~/upgrader/bin/penncloud

git init -q
git add -f docs penncloud static twisted ./*.* LICENSE ':!*.pyc'
git -c user.name=a -c user.email=a@example.org commit -qm release
git tag new

# The terminal is lost during the switch. The loop must not see the output of the previous upgrade.
: >~/output
~/upgrader/bin/penncloud upgrade "file://$PWD@new" --timeout="$PATIENCE_S" >~/output &
until grep -q Restarting ~/output; do kill -0 $! || exit; sleep 0.2; done
kill -HUP $!
wait $!
rm -r ~/upgrader
check_upgrade

# All kinds of sources give the same release.
penncloud upgrade "$wheel" | grep 'already runs'
penncloud upgrade . | grep 'already runs'
