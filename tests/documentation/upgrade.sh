# `penncloud upgrade` with systemd: from 0.4, first to a release that does not start.
source "$(dirname "$0")/_container.sh" || exit

data=/var/lib/penncloud
serves() { curl -fsS -o /dev/null http://127.0.0.1:8080/login; }
runs() { grep -qa "^$1" "/proc/$(systemctl show --value -p MainPID penncloud-single)/cmdline"; }

# pip would install this program with Twisted.
sed -i '/^\[project.scripts\]/a twistd = "twisted.scripts.twistd:run"' pyproject.toml
mv tests ~/tests
cp -a . ~/old
rm -r ~/old/penncloud
tar -xf ~/tests/processes/penncloud-0.4.0.tar.xz -C ~/old penncloud
sed -i 's/^version = .*/version = "0.4.0"/' ~/old/pyproject.toml
cp -a . ~/broken
# It fails only after it has run on the data.
echo 'import os, threading; threading.Timer(4, os._exit, [1]).start()' >>~/broken/penncloud/taps/single.py

python3 -m venv /opt/penncloud
/opt/penncloud/bin/pip install ~/old
ln -s /opt/penncloud/bin/penncloud /usr/local/bin/
penncloud up --single --detach --data $data
penncloud backup /backup --data $data
penncloud down --data $data
penncloud install --data $data --now
eventually serves
cp /etc/systemd/system/penncloud-single.service ~/unit

python3 -m venv ~/upgrader
~/upgrader/bin/pip install -c penncloud/constraints.txt .
chown penncloud ~/broken/setup.py
~/upgrader/bin/penncloud upgrade ~/broken 2>&1 | grep 'root must not run'
chown root ~/broken/setup.py
~/upgrader/bin/penncloud upgrade ~/broken --timeout="$PATIENCE_S" 2>&1 | tee /dev/stderr | grep 'runs .* again'
cmp /etc/systemd/system/penncloud-single.service ~/unit
runs /opt/penncloud/bin/
serves

git init -q
git add -f penncloud static twisted ./*.* LICENSE
git -c user.name=a -c user.email=a@example.org commit -qm release
git tag new

# The terminal is lost during the switch.
~/upgrader/bin/penncloud upgrade "file://$PWD@new" --timeout="$PATIENCE_S" >~/output &
until grep -q Restarting ~/output; do kill -0 $! || exit; sleep 1; done
kill -HUP $!
wait $!
grep 'All machines are upgraded' ~/output
runs /opt/penncloud/releases/
serves
rm -r ~/upgrader
[ "$(echo /opt/penncloud/releases/*+*)" = "$(realpath /opt/penncloud/releases/current)" ]
penncloud audit --data $data | grep 'upgrade .* done'

penncloud upgrade "file://$PWD@new" | grep 'already runs'
penncloud upgrade . | grep 'already runs'
