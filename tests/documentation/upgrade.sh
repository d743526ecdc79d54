# Under systemd, the previous release upgrades itself to this checkout, which rolls back in both ways.
source "$(dirname "$0")/_upgrade.sh" || exit

start_release --imap-port 143
goes_back penncloud
penncloud upgrade . | tee ~/output
check_upgrade
penncloud upgrade --dry-run | grep 'keeps all data'

# The rest runs with workers, which the previous release has to ignore.
has_workers() { penncloud status | grep 'live, 3 workers'; }
sed -i 's/^workers = .*/workers = 3/' $data/etc/http-1.toml
systemctl restart penncloud-single
eventually has_workers

penncloud upgrade --rollback
check_rollback rolled-back
says 'already has' /opt/penncloud/releases/*+*/bin/penncloud upgrade --rollback

penncloud upgrade "$wheel" | tee ~/output
runs /opt/penncloud/releases/
eventually has_workers
install -d -o penncloud $data/backups
penncloud backup-plan set $data/backups --key-file ~/key
back_up() { penncloud backup-plan run --now; }
eventually back_up
penncloud upgrade --finalize
penncloud user add lost <<<"$password"
eventually back_up

refuses 'add --yes' penncloud upgrade --rollback
grep "newest backup .* in $data/backups" ~/output
says 'replaced data directory' penncloud upgrade --rollback --yes
check_rollback restored
if penncloud user list | grep lost; then false; fi
ls $data/before-rollback-*/storage-1
if penncloud backup-plan show | grep -i paused; then false; fi
eventually back_up
penncloud backup $data/backups --key-file ~/key --verify all

# The steps by hand also work after the command has been used.
penncloud upgrade "$wheel"
/opt/penncloud/bin/pip install --force-reinstall --no-deps ~/old/*.whl
penncloud install --data /var/lib/penncloud --now
eventually runs /opt/penncloud/bin/
eventually serves
check_rollback by-hand
