# Installation on a server with systemd: first in one process, then as a machine of a cluster.
source "$(dirname "$0")/_container.sh" || exit

# without_dns COMMAND...: runs `penncloud setup`, whose exit code is 1 while DNS records are missing.
without_dns() { "$@" | grep 'The cloud is at https://cloud.example.org/'; }

# This name server knows no names.
python3 -m twisted --log-level=error dns --hosts-file=/dev/null &

# The services could not run a Python in a home directory.
mkdir ~/python
mount --rbind /opt/python ~/python
private=~/python/bin/$(basename $python)
if PYTHON=$private scripts/install 2>~/output; then false; fi
grep 'no access to /root' ~/output
[ ! -e /opt/penncloud ]
$private -m venv /opt/penncloud
/opt/penncloud/bin/pip install -c penncloud/constraints.txt .
/opt/penncloud/bin/penncloud setup example.org 2>&1 | grep 'no access to /root'
[ ! -e /var/lib/penncloud ]
rm -rf build /opt/penncloud

python3.14 -m venv /opt/penncloud
/opt/penncloud/bin/pip install -c penncloud/constraints.txt .
ln -s /opt/penncloud/bin/penncloud /usr/local/bin/
/opt/penncloud/bin/pip install -c penncloud/constraints.txt 'psycopg[binary]'
rm -rf build
ln -s /opt/penncloud/bin/pip /usr/local/bin/
pip wheel --no-deps --wheel-dir dist .
cp penncloud/constraints.txt dist
cd dist

# One small machine
without_dns penncloud setup example.org <<<"$password"
penncloud setup example.org --set http.port=1 2>&1 | grep 'The cloud is stopped'
without_dns penncloud setup example.org --set cluster.other_domains=example.net
penncloud up --detach --data /var/log/../lib/penncloud 2>&1 | grep 'systemd runs the cloud'
eventually penncloud status
penncloud notification clear admin 2>&1 | grep 'Using the cloud example.org in /var/lib/penncloud'

# Two machines. This one is also the spare: rsync's remote shell only drops the host name.
export RSYNC_RSH="sh -c 'exec \"\$@\"'"
penncloud backup /backup --data /var/lib/penncloud
rsync -aH /backup /var/lib/penncloud/etc spare:/srv/penncloud/
penncloud backup /srv/penncloud/backup --verify all
penncloud restore /srv/penncloud/backup --stop-frontends --replace --data /var/lib/penncloud
systemctl disable --now penncloud-single
rm -r /var/lib/penncloud

penncloud up --single --data /var/lib/penncloud --host 0.0.0.0 --advertise cloud.example.org \
    --domain example.org --base-port 443 --smtp-port 25 --detach --admin-password-stdin <<<"$password"
penncloud down --data /var/lib/penncloud
penncloud install --single /var/lib/penncloud --now
eventually systemctl is-active penncloud-single
systemctl reload penncloud-single
systemctl disable --now penncloud-single
penncloud up --no-single --storage 3 --coordinators 3 --data /var/lib/penncloud --detach --set http.workers=0
penncloud down --data /var/lib/penncloud
rm -r /var/lib/penncloud

# The first machine of a cluster
for number in 1 2 3; do ip address add 10.0.0.$number dev lo; done
penncloud ca init --dir CA
penncloud ca issue --dir CA --role storage --id storage-1 --host 10.0.0.1
for role in coordinator http smtp lb agent; do penncloud ca issue --dir CA --role $role --id $role-1 --host 10.0.0.1; done
penncloud ca issue --dir CA --role admin --id admin
penncloud ca issue --dir CA --role monitor --id prometheus
mkdir /etc/penncloud
cp -r CA/issued /etc/penncloud/tls
cp -r CA/issued ~/admin
# The documented configuration, without the other two machines, and with a log line for every request.
sed -n '/^   ```toml/,/^   ```$/s/^   \([^`]\)/\1/p' ../docs/running/cluster.md | sed \
    -e 's/, "10.0.0.[23]:8600"//g' \
    -e '/^\[coordinator\]/a expect_storage = 1' \
    -e '/^\[http\]/a workers = 0\nlog_slower_ms = 0' >/etc/penncloud/penncloud.toml
/opt/penncloud/bin/pip uninstall --yes penncloud
/opt/penncloud/bin/pip install -c constraints.txt penncloud-*.whl
/opt/penncloud/bin/penncloud install --config /etc/penncloud/penncloud.toml --now
for role in coordinator storage http smtp lb agent; do eventually systemctl is-active penncloud-$role; done
penncloud status --config /etc/penncloud/penncloud.toml --tls-dir ~/admin
penncloud status --coordinators 10.0.0.1:8600,10.0.0.2:8600,10.0.0.3:8600 --tls-dir ~/admin
systemctl start penncloud-storage
systemctl reload 'penncloud-*'

eventually curl -fsSk -o /dev/null -D headers https://cloud.example.org/login
request=$(grep -oiP 'x-request-id: \K\w+' headers)
eventually journalctl --quiet --grep "$request"
journalctl -u 'penncloud-*' -p warning
journalctl -u 'penncloud-*' -o cat | grep "$request"

penncloud ca show --dir CA
penncloud ca rotate --dir CA begin
penncloud ca rotate --dir CA switch
penncloud ca rotate --dir CA finish

# Removal
systemctl stop 'penncloud-*'
systemctl disable penncloud.target
rm -rf /etc/systemd/system/penncloud* /etc/sysusers.d/penncloud.conf /etc/polkit-1/rules.d/50-penncloud.rules
systemctl daemon-reload
rm -rf /opt/penncloud /usr/local/bin/penncloud
rm -rf /var/lib/penncloud /etc/penncloud
userdel penncloud
