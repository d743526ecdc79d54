# Two machines below the compatibility floor are refused, upgraded together, and restored by hand.
source "$(dirname "$0")/_upgrade.sh" || exit

ip address add 10.0.0.1/32 dev lo
ip address add 10.0.0.2/32 dev lo
# join_second FIRST-DIRECTORY DIRECTORY
join_second() {
    penncloud node invite --data "$1" | grep -o 'penncloud join .*' | cut -d' ' -f3 >~/token
    penncloud join "$(head -1 ~/token)" --data "$2" --detach --no-systemd --host 10.0.0.2 \
        --base-port 18080 --smtp-port 12500 --imap-port 11143 --submission-port 11587
}
is_final() { penncloud upgrade --dry-run | grep 'All machines run' && penncloud upgrade --finalize --dry-run | grep 'already final'; }

start_release --host 0.0.0.0 --advertise 10.0.0.1
join_second $data /srv/second
refuses 'nothing was changed' penncloud upgrade "$wheel" --force
grep 'stop all machines' ~/output
runs /opt/penncloud/bin/

systemctl stop penncloud-single
penncloud down --data /srv/second
python3.14 -m venv --clear /opt/penncloud
rm -rf build
/opt/penncloud/bin/pip install -c penncloud/constraints.txt .
penncloud install --data /var/lib/penncloud --now
penncloud up --detach --data /srv/second
eventually serves
eventually is_final
add_data upgraded
check_data

# The tests lack a library that pip would install for the first release.
old_version=$(basename ~/previous/*.whl | cut -d- -f2)
refuses 'needs the steps above' penncloud upgrade --rollback ~/previous/*.whl --yes
restore=$(grep -o 'restore /backup --name \w*' ~/output)
systemctl disable --now penncloud-single
penncloud down --data /srv/second
/opt/penncloud/bin/pip install --no-deps ~/previous/*.whl
data=/srv/restored
penncloud $restore --data $data --single --host 0.0.0.0 --advertise 10.0.0.1
penncloud down --data $data
penncloud install --data $data --now
eventually serves
join_second $data /srv/second-restored
names=(in-backup)
check_rollback restored
