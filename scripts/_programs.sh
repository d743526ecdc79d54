# The outside programs of each tier of the tests, and their Debian packages. Sourced by scripts/test.

# need PROGRAM PACKAGES CONSEQUENCE: notes the packages of a missing program, and what its absence means.
missing=() consequences=()
need() {
    command -v "$1" >/dev/null && return
    missing+=("$2")
    consequences+=("no $(basename "$1"): $3")
}

need_for_first_tier() {
    need chromium chromium "skipping browser tests"
    need chromium-headless-shell chromium-headless-shell "browser tests are slower"
    # Playwright's copy of Node.js needs this library.
    grep -qs libatomic.so.1 /etc/ld.so.cache || need libatomic.so.1 libatomic1 "browser tests fail"
    need swaks swaks "skipping a test of incoming mail"
    need /usr/lib/dovecot/imap dovecot-imapd "skipping tests of mail imports with IMAP"
    need mbsync isync "skipping a test of the IMAP server"
    need pebble pebble "skipping tests of public certificates"
    need nextcloudcmd nextcloud-desktop-cmd "skipping tests of a sync client"
    need oathtool oathtool "skipping a test of verification codes"
    need ip iproute2 "skipping tests with several hosts"
    need pg_ctlcluster postgresql "skipping tests with PostgreSQL"
    need xz xz-utils "skipping tests of upgrades"
    need unzip unzip "skipping a test of exports"
    need curl curl "skipping a test of the IMAP server, and those of documented commands"
}

need_for_second_tier() {
    need sieve-test dovecot-sieve "skipping a test of vacation replies"
    need offlineimap offlineimap3 "skipping a test of the IMAP server"
    need thunderbird thunderbird "skipping a test of the IMAP server"
    need mutt mutt "skipping a test of the IMAP server"
    need litmus litmus "skipping a test of the WebDAV server"
    need cadaver cadaver "skipping a test of the WebDAV server"
    need rclone rclone "skipping a test of the WebDAV server"
    need mount.davfs davfs2 "skipping a test of the WebDAV server"
    need rspamd rspamd "skipping tests of the spam filter"
    need promtool prometheus "not validating the format of metrics"
    need systemd-analyze systemd "skipping tests of systemd units"
    need /usr/lib/polkit-1/polkitd "polkitd dbus" "skipping a test of the agent with systemd"
    need pdftotext poppler-utils "skipping a test of filled-in PDF files"
    need pgbouncer pgbouncer "skipping tests with PgBouncer"
    for each in writer calc impress draw; do
        [ -e /usr/lib/libreoffice/share/registry/$each.xcd ] ||
            need libreoffice-$each libreoffice-$each-nogui "skipping tests that convert office files"
    done
    for each in openssl rsync slowhttptest; do
        need $each $each "skipping a test of documented commands"
    done
    [ -e /usr/lib/apache2/modules/mod_auth_openidc.so ] ||
        need mod_auth_openidc "apache2-bin libapache2-mod-auth-openidc" "skipping the login to Apache"
    need keepalived keepalived "skipping tests of the floating address"
    need iptables iptables "skipping a test with a firewall"
    need nft nftables "skipping the tests of calls across routers"
    need firefox-esr firefox-esr "skipping the tests of calls across routers"
    need patroni patroni "skipping a test of PostgreSQL's failover"
    need etcd etcd-server "skipping a test of PostgreSQL's failover"
    need mmdebstrap mmdebstrap "skipping the tests of the container"
    need dnsmasq dnsmasq-base "skipping the tests of the container"
    need pipx pipx "skipping a test of documented commands"
    # These servers would listen on the ports 80, 53, 25 and 3478, and Postfix would replace another mail server.
    # So they are only installed where packages may not start services, as in containers.
    if grep -qsx 'exit 101' /usr/sbin/policy-rc.d && [ ! -d /run/systemd/system ]; then
        # ClamAV brings freshclam, which would download signatures.
        need clamd clamav-daemon "skipping tests of the scanner for viruses"
        # Docker would change the firewall.
        need dockerd docker.io "skipping the tests of the container"
        need turnserver coturn "skipping the tests of the relay for calls"
        need nginx nginx-light "skipping the tests of the benchmarks and of proxies"
        need caddy caddy "skipping the test of proxies"
        need slapd slapd "skipping the test with OpenLDAP"
        need ldapmodify ldap-utils "skipping the tests with directories"
        need samba "samba samba-ad-provision samba-dsdb-modules samba-vfs-modules winbind" \
            "skipping the test with Active Directory"
        need named bind9 "skipping tests with BIND"
        need unbound unbound "skipping the test of failing machines with real clients"
        need pdns_server "pdns-server pdns-backend-sqlite3" "skipping tests with PowerDNS"
        need sendmail postfix "skipping the comparisons with Postfix"
    fi
}
