# The command of this checkout upgrades a machine with the previous release, from each kind of source.
source "$(dirname "$0")/_upgrade.sh" || exit

start_release

python3 -m venv ~/upgrader
~/upgrader/bin/pip install -c penncloud/constraints.txt .
says 'keeps all data' ~/upgrader/bin/penncloud upgrade --dry-run
grep trusted_networks ~/output
chown penncloud setup.py
~/upgrader/bin/penncloud upgrade . 2>&1 | grep 'root must not run'
chown root setup.py
goes_back ~/upgrader/bin/penncloud

git init -q
git add -f docs penncloud scripts static twisted ./*.* LICENSE ':!*.pyc'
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
