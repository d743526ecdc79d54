# A local cluster: start, administration, clients and repair.
source "$(dirname "$0")/_container.sh" || exit

# address ID: prints HOST:PORT of a server.
address() { echo "127.0.0.1:$(sed -n 's/^port = //p' "penncloud-data/etc/$1.toml")"; }
# status_has EXPRESSION: evaluates a Python expression with the fields of the cluster's status.
status_has() { penncloud status --json | python -c "import json, sys; sys.exit(not eval(sys.argv[1], json.load(sys.stdin)))" "$1"; }

scripts/simulate --scenario raft --seeds 1 --jobs 1 --until 1
scripts/torture --help
source .venv/bin/activate
pip install -c penncloud/constraints.txt -e '.[ec2]'

scripts/up --single --detach --data=single
penncloud down --data=single
penncloud up --set http.sign_up=closed --detach --data=single
penncloud down --data=single

scripts/up --demo --detach --domain=example.org --set=http.workers=0 --set=coordinator.initial_tablets=8 $FEW_HEARTBEATS
eventually penncloud doctor
penncloud doctor --accept machines
penncloud doctor --reopen machines
penncloud status

# Accounts and mail
penncloud user invite
penncloud user profile ada --full-name "Ada Lovelace" --time-zone Europe/London
penncloud user quota ada --set 1
penncloud user reset ada
penncloud user reset-two-factor ada
penncloud user unlock ada
penncloud group create sales
penncloud group add sales grace
penncloud alias set info@example.org ada sales
penncloud alias set '*' ada
penncloud settings --guests users
penncloud guest add gina@example.net --full-name "Gina Gast"
penncloud guest limit gina@example.net 2030-12-31
penncloud guest list
penncloud group create board
penncloud group add board chair@example.net
penncloud group remove board chair@example.net
penncloud guest remove gina@example.net
penncloud guest add gina@example.net
penncloud guest promote gina@example.net gina
penncloud mail queue
penncloud mail reindex ada
penncloud search ada "freezer in:#general"
penncloud folder reindex ada
mkdir -p /home/ada/Maildir/{cur,new,tmp}
printf 'Subject: One\n\nHello\n' >/home/ada/Maildir/new/1
printf 'From grace Sat Jan 31 02:00:00 2026\nSubject: Two\n\nHello\n' >Archive.mbox
imap=$(address imap-1)
penncloud import imap ada --host 127.0.0.1 --login ada --port="${imap#*:}" --no-tls <<<sample-cloud
penncloud import maildir ada /home/ada/Maildir
penncloud import mbox ada Archive.mbox --folder "Work/2025"

TOKEN=$(penncloud token create admin --scope admin --scope mail --days 90)
curl -H "Authorization: Bearer $TOKEN" http://localhost:8080/api/v1/users --fail-with-body
curl -H "Authorization: Bearer $TOKEN" http://localhost:8080/api/v1/mail/send --json '{"to": ["ada"], "subject": "Hi", "text": "It works."}' --fail-with-body
HOOK=$(penncloud webhook create general Freezer --user ada)
curl "$HOOK" --data '{"text": "<@grace> The freezer is at *-12 °C*"}' --fail-with-body

# Clients
mkdir ~/Documents
echo Hello >~/Documents/hello.txt
rclone config create cloud webdav url=http://localhost:8080/remote.php/dav/files/ada/ vendor=nextcloud user=ada pass=sample-cloud
rclone sync ~/Documents cloud:Documents
rclone check ~/Documents cloud:Documents
nextcloudcmd --non-interactive -u ada -p sample-cloud ~/Documents http://localhost:8080 2>nextcloud.log
grep Hello ~/Documents/Documents/hello.txt

coordinator=$(address coordinator-1)
pushd penncloud-data/tls
openssl s_client -quiet -CAfile ca.pem -cert admin.pem -key admin.key -connect "$coordinator" <<<$'HELLO\r' >~/reply &
eventually grep 'unknown command' ~/reply
kill $!
popd

version=$(curl -fsS http://localhost:8080/login | grep -oPm1 '(?<="static-version" content=")\w+')
slowhttptest -c 2000 -H -i 10 -r 400 -l 25 -t GET -u http://localhost:8080/login -x 24 -p 3 -c 5 -l 1 &
scans=($!)
slowhttptest -c 2000 -B -i 10 -r 400 -l 25 -s 8192 -t POST -u http://localhost:8080/login -x 24 -p 3 -c 5 -l 1 &
scans+=($!)
slowhttptest -c 1000 -X -r 50 -w 512 -y 1024 -n 5 -z 32 -k 1 -l 28 -u http://localhost:8080/static/$version/css/penncloud.css -p 3 -c 5 -l 1 &
scans+=($!)

# Backups
penncloud backup /mnt/backup
penncloud backup /mnt/backup --list
penncloud backup /mnt/backup --verify all
rsync -H -a /mnt/backup/ ~/copy
for scan in "${scans[@]}"; do wait "$scan"; done
penncloud restore /mnt/backup --stop-frontends --replace
name=$(ls /mnt/backup/backups)
penncloud backup /mnt/backup --remove "$name"
rm -r /mnt/backup/*
penncloud backup /mnt/backup --key-file recovery-key.txt
penncloud backup /mnt/backup --key-file recovery-key.txt --list
penncloud backup /mnt/backup --key-file recovery-key.txt --verify all
penncloud restore /mnt/backup --key-file recovery-key.txt --user ada
penncloud restore /mnt/backup --key-file recovery-key.txt --stop-frontends --replace
penncloud backup /mnt/backup --key-file recovery-key.txt --remove "$(basename /mnt/backup/backups/*)"

# Coordinators
penncloud down
penncloud raft inspect penncloud-data/coordinator-1
penncloud up --coordinators 5 --detach
penncloud coordinator add coordinator-5 "$(address coordinator-5)"
coordinator=$(address coordinator-4)
penncloud coordinator add coordinator-4 "$coordinator"
penncloud coordinator remove coordinator-1
penncloud coordinator remove coordinator-2
# Another coordinator can win the election. The command then asks the administrator to try again.
eventually penncloud coordinator transfer coordinator-3 --timeout=15

# Repair
penncloud lb disable http-1
penncloud lb enable http-1
eventually status_has 'balanced and all(len(each["members"]) == 3 for each in tablets)'
penncloud tablet force-primary 7 storage-2 --accept-data-loss
penncloud node remove storage-1 --accept-data-loss
