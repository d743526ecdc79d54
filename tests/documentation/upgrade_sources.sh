# The command of this checkout upgrades a machine with the previous release, from each kind of source.
source "$(dirname "$0")/_upgrade.sh" || exit

start_release
sed -i '/^\[lb\]/a trusted_proxies = ["“192.0.2.1”"]' $data/etc/lb-1.toml
sed -i '/^\[smtp\]/a max_message_bytes = 1000000' $data/etc/smtp-1.toml

# The new release gets another Python than the previous one has.
mkdir /opt/newer
mount --rbind /opt/python /opt/newer
export PYTHON=/opt/newer/bin/$(basename $python)
upgrader=$PWD/.venv-upgrade/bin/penncloud

scripts/upgrade --dry-run >~/output
grep 'keeps all data' ~/output
grep trusted_networks ~/output
grep 'replace smtp.max_message_bytes' ~/output
chown penncloud setup.py
refuses 'root must not run' scripts/upgrade
chown root setup.py
goes_back $upgrader

git init -q
git add -f docs penncloud scripts static twisted ./*.* LICENSE ':!*.pyc'
git -c user.name=a -c user.email=a@example.org commit -qm release
git tag new

# The terminal is lost during the switch. The loop must not see the output of the previous upgrade.
: >~/output
$upgrader upgrade "file://$PWD@new" --timeout="$PATIENCE_S" >~/output &
until grep -q Restarting ~/output; do kill -0 $! || exit; sleep 0.2; done
kill -HUP $!
wait $!
rm -r .venv-upgrade
check_upgrade
[ "$(realpath /opt/penncloud/releases/current/bin/python)" = $PYTHON ]

# All kinds of sources give the same release.
penncloud upgrade "$wheel" | grep 'already runs'
penncloud upgrade . | grep 'already runs'
scripts/upgrade | grep 'already runs'

scripts/upgrade --rollback --timeout="$PATIENCE_S"
check_rollback rolled-back
