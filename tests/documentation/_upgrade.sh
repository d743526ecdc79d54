# Functions for the scripts that upgrade a cloud. /root/dist has the wheel of the checkout.
source "$(dirname "$0")/_container.sh" || exit

data=/var/lib/penncloud
url=http://127.0.0.1:8080
unit=/etc/systemd/system/penncloud-single.service
wheel=$(echo ~/dist/penncloud-*.whl)
old_version=$(basename ~/old/*.whl | cut -d- -f2)
mv tests ~/tests

browser() { curl -fsS --cookie ~/cookies --cookie-jar ~/cookies "$@"; }
csrf() { browser "$url$1" | sed -n 's/.*<meta name="csrf" content="\([^"]*\)".*/\1/p'; }
serves() { curl -fsS -o /dev/null $url/login; }
# runs DIRECTORY: checks from which installation the servers were started.
runs() { grep -qa "^$1" "/proc/$(cat $data/LOCK)/cmdline"; }
# says PATTERN COMMAND... and refuses PATTERN COMMAND...: check the exit code and ~/output.
says() { "${@:2}" >~/output 2>&1 || { cat ~/output; false; }; cat ~/output; grep -q -- "$1" ~/output; }
refuses() { if "${@:2}" >~/output 2>&1; then cat ~/output; false; fi; cat ~/output; grep -q -- "$1" ~/output; }

# add_data NAME: stores a file, a mail and a chat message.
names=()
add_data() {
    local token="X-CSRF-Token: $(csrf /account)"
    printf 'file %s' "$1" >~/file
    browser -H "$token" -T ~/file "$url/dav/$1" --user "admin:$password"
    browser -H "$token" $url/chat/c/general/messages --json "{\"id\": \"$(md5sum <~/file | cut -c-32)\", \"text\": \"chat $1\"}"
    printf 'Subject: mail %s\r\n\r\nHello\r\n' "$1" >~/mail
    curl -fsS smtp://127.0.0.1:2500 --mail-from zoe@example.com --mail-rcpt admin@penncloud -T ~/mail
    names+=("$1")
}

# check_data: reads all that was stored, with the session from before the first upgrade.
check_data() {
    local name
    for name in "${names[@]}"; do
        [ "$(browser "$url/files/$name")" = "file $name" ]
        browser $url/chat/c/general/messages | grep -o "chat $name"
        browser $url/mail | grep -o "mail $name"
    done
}

# install_release: installs the earlier release in /root/old.
install_release() {
    python3 -m venv /opt/penncloud
    /opt/penncloud/bin/pip install --no-deps ~/old/*.whl
    ln -s /opt/penncloud/bin/penncloud /usr/local/bin/
}

# start_detached OPTION...: starts a cloud with data and a backup.
start_detached() {
    penncloud up --single --detach --data $data --set http.workers=0 "$@" --admin-password-stdin <<<"$password"
    browser $url/login --data-urlencode "csrf=$(csrf /login)" --data name=admin --data-urlencode "password=$password"
    add_data in-backup
    penncloud backup /backup --data $data
}

# start_release: lets systemd run such a cloud with the earlier release.
start_release() {
    install_release
    start_detached "$@"
    penncloud down --data $data
    penncloud install --data $data --now
    eventually serves
    add_data after-backup
}

# goes_back COMMAND: upgrades to a release that fails only after it has run on the data.
goes_back() {
    python3 - "$wheel" ~/broken.whl <<'END'
import sys, zipfile
with zipfile.ZipFile(sys.argv[1]) as good, zipfile.ZipFile(sys.argv[2], "w") as broken:
    for name in good.namelist():
        fault = b"import os, threading; threading.Timer(4, os._exit, [1]).start()\n"
        broken.writestr(name, good.read(name) + fault * (name == "penncloud/taps/single.py"))
END
    cp $unit ~/unit
    if "$1" upgrade ~/broken.whl --timeout="$PATIENCE_S" >~/output 2>&1; then false; fi
    cat ~/output
    grep 'its servers have ended' ~/output
    grep 'runs .* again' ~/output
    cmp $unit ~/unit
    runs /opt/penncloud/bin/
    check_data
    add_data after-going-back
}

# check_upgrade: checks the machine after an upgrade that has written ~/output.
check_upgrade() {
    grep 'All machines are upgraded' ~/output
    runs /opt/penncloud/releases/
    grep PENNCLOUD_DATA_DISK $unit
    [ "$(echo /opt/penncloud/releases/*+*)" = "$(realpath /opt/penncloud/releases/current)" ]
    diff -r -x __pycache__ penncloud /opt/penncloud/releases/current/lib/python*/site-packages/penncloud
    penncloud audit --data $data | grep 'upgrade .* done'
    add_data upgraded
    check_data
}

# check_rollback NAME: checks that the earlier release runs with all data, and stores more.
check_rollback() {
    runs /opt/penncloud/bin/
    [ "$(command penncloud --version)" = "PennCloud $old_version" ]
    add_data "$1"
    check_data
}
