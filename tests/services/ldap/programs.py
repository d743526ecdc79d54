"""Takes a cloud through the manual with a real directory. `test_programs` runs it in a network of its own."""

import base64
import imaplib
import json
import os
import re
import socket
import subprocess
import sys
from pathlib import Path
from unittest import TestCase
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, build_opener

from penncloud.services.ldap.client import PAGE_ENTRIES
from tests.processes.cluster import RunningCluster
from tests.processes.user import RequestFailed, User
from tests.services.ldap.server import certify
from tests.waiting import PATIENCE_S, wait_until

BASE = "dc=lab,dc=test"
PASSWORD, NEW_PASSWORD = "Correct-horse-1", "Größeres-Pferd-2"
check = TestCase()


class Program:
    """It has ada, bob and kim. The group Lab Staff has ada, and bob through the group inner."""

    tls_port = 636

    def __init__(self, folder):
        self.folder = folder
        self.ca, self.certificate, self.key = certify(folder / "tls")
        self.process = subprocess.Popen(self.configure(), stdin=subprocess.PIPE)
        wait_until(self._is_ready, "the directory does not start", PATIENCE_S)
        self.fill()

    def _is_ready(self):
        check.assertIsNone(self.process.poll())
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.tls_port)) == 0

    def ldif(self, *records):
        url = f"ldaps://127.0.0.1:{self.tls_port}"
        command = ["ldapmodify", "-axH", url, "-D", self.admin, "-w", PASSWORD]
        environment = os.environ | {"LDAPTLS_CACERT": str(self.ca)}
        data = "\n\n".join(records).encode() + b"\n"
        subprocess.run(command, input=data, env=environment, check=True, stdout=subprocess.DEVNULL)

    def replace(self, name, line):
        self.ldif(
            f"dn: cn={name},{BASE}\nchangetype: modify\nreplace: {line.split(':')[0]}\n{line}"
        )


class OpenLdap(Program):
    url = "ldap://127.0.0.1"
    admin, reader = f"cn=root,{BASE}", f"cn=cloud,{BASE}"
    name_attribute = "uid"
    disabled, expired = "pwdAccountLockedTime: 000001010000Z", "shadowExpire: 1"

    def configure(self):
        lines = [
            *(
                f"include /etc/ldap/schema/{x}.schema"
                for x in ("core", "cosine", "nis", "inetorgperson")
            ),
            "modulepath /usr/lib/ldap\nmoduleload back_mdb\nmoduleload ppolicy\nallow bind_anon_dn",
            f"TLSCertificateFile {self.certificate}\nTLSCertificateKeyFile {self.key}\nsizelimit 2",
            f"database mdb\nsuffix {BASE}\ndirectory {self.folder}\ndbnosync",
            f"rootdn {self.admin}\nrootpw {PASSWORD}",
            f'limits dn.exact="{self.reader}" size=500',
            "access to attrs=userPassword by * auth",
            'access to filter="(description=hidden)" attrs=member by * none',
            "access to * by users read\noverlay ppolicy\n",
        ]
        (path := self.folder / "slapd.conf").write_text("\n".join(lines))
        return ["slapd", "-d0", "-f", path, "-h", self.listeners()]

    def listeners(self):
        return "ldap://127.0.0.1 ldaps://127.0.0.1"

    def password(self, text):
        return f"userPassword:: {base64.b64encode(text.encode()).decode()}"

    def fill(self):
        person = "objectClass: inetOrgPerson\nobjectClass: shadowAccount\nsn: x"
        self.ldif(
            f"dn: {BASE}\nobjectClass: domain",
            *(
                f"dn: cn=p{x},{BASE}\n{person}\nuid: p{x}\n{self.expired}"
                for x in range(PAGE_ENTRIES)
            ),
            *(
                f"dn: cn={x},{BASE}\n{person}\nuid: {x}\n{self.password(PASSWORD)}"
                for x in ("cloud", "ada", "bob", "kim")
            ),
            f"dn: cn=policy,{BASE}\nobjectClass: device\nobjectClass: pwdPolicy\n"
            "pwdAttribute: userPassword\npwdMustChange: TRUE",
            f"dn: cn=inner,{BASE}\nobjectClass: posixGroup\ngidNumber: 7\nmemberUid: bob",
            f"dn: cn=Lab Staff,{BASE}\nobjectClass: groupOfNames\nmember: cn=ada,{BASE}\n"
            f"member: cn=inner,{BASE}\nobjectClass: extensibleObject",
        )

    def add_unrelated_groups(self):
        group = "objectClass: posixGroup\ngidNumber: 9"
        self.ldif(*(f"dn: cn=other{x},{BASE}\n{group}" for x in range(501)))

    def hide_members(self, is_hidden):
        self.replace("Lab Staff", f"description: {'hidden' if is_hidden else 'shown'}")

    def unusable_passwords(self):
        """Make kim's password unusable in each way, and yield the message for it."""
        self.replace("kim", f"pwdPolicySubentry: cn=policy,{BASE}")
        self.replace("policy", "pwdMaxAge: 86400")
        relax_rules = "control: 1.3.6.1.4.1.4203.666.5.12"
        self.ldif(
            f"dn: cn=kim,{BASE}\n{relax_rules}\nchangetype: modify\nreplace: pwdChangedTime\n"
            "pwdChangedTime: 20200101000000Z"
        )
        yield "has expired"
        self.replace("policy", "pwdMaxAge: 0")


class Samba(Program):
    url = "ldaps://127.0.0.1"
    admin, reader = "Administrator@lab.test", "cloud@lab.test"
    name_attribute = "sAMAccountName"
    disabled, expired = "userAccountControl: 514", "accountExpires: 132000000000000000"

    def configure(self):
        self.config = self.folder / "etc/smb.conf"
        folders = ("pid directory", "ncalrpc dir", "winbindd socket directory")
        options = [
            *(f"{name}={self.folder / name.split()[0]}" for name in folders),
            *("interfaces=127.0.0.1", "bind interfaces only=yes", f"log file={self.folder}/log"),
            *(
                f"tls cafile={self.ca}",
                f"tls certfile={self.certificate}",
                f"tls keyfile={self.key}",
            ),
            *("vfs objects=dfs_samba4 acl_xattr xattr_tdb", f"xattr_tdb:file={self.folder}/xattr"),
        ]
        self.tool(
            *("domain", "provision", "--realm=LAB.TEST", "--domain=LAB", "--host-name=dc"),
            *("--dns-backend=NONE", f"--adminpass={PASSWORD}", f"--targetdir={self.folder}"),
            *(f"--option={each}" for each in options),
        )
        options += ["server services=ldap", "old password allowed period=0"]
        return [
            "samba",
            "-i",
            "-M",
            "single",
            "-s",
            self.config,
            *(f"--option={x}" for x in options),
        ]

    def tool(self, *words):
        done = subprocess.run(["samba-tool", *words], capture_output=True, text=True, check=False)
        check.assertEqual(done.returncode, 0, done.stderr[-3000:])

    def password(self, text):
        return "unicodePwd:: " + base64.b64encode(f'"{text}"'.encode("utf-16-le")).decode()

    def fill(self):
        person = f"objectClass: user\nuserAccountControl: 512\n{self.password(PASSWORD)}"
        self.ldif(
            *(f"dn: cn=g{x},{BASE}\nobjectClass: group" for x in range(PAGE_ENTRIES)),
            *(
                f"dn: cn={x},{BASE}\n{person}\nsAMAccountName: {x}"
                for x in ("cloud", "ada", "bob", "kim")
            ),
            f"dn: cn=inner,{BASE}\nobjectClass: group\nsAMAccountName: inner\nmember: cn=bob,{BASE}",
            f"dn: cn=Lab Staff,{BASE}\nobjectClass: group\nmember: cn=ada,{BASE}\nmember: cn=inner,{BASE}",
        )
        self.tool("user", "setprimarygroup", "bob", "inner", "-s", self.config)

    def add_unrelated_groups(self):
        """It has more than a page of them already."""

    def hide_members(self, is_hidden):
        members = "" if is_hidden else f"\nmember: cn=ada,{BASE}\nmember: cn=inner,{BASE}"
        self.ldif(f"dn: cn=Lab Staff,{BASE}\nchangetype: modify\nreplace: member{members}")

    def unusable_passwords(self):
        """Expiry is left out, because Samba ignores a `maxPwdAge` that is short enough for a test."""
        self.replace("kim", "pwdLastSet: 0")
        yield "must be changed"
        self.replace("kim", "pwdLastSet: -1")


def logins(cloud, name, password):
    """Return the answers of the login page, IMAP and DAV."""
    user = User(cloud.url, name, timeout_s=PATIENCE_S)
    basic = base64.b64encode(f"{name}:{password}".encode()).decode()
    dav = user.request(
        "PROPFIND", "/dav/", headers={"Authorization": f"Basic {basic}", "Depth": "1"}
    )
    with imaplib.IMAP4("127.0.0.1", 1143) as imap:
        try:
            imap.authenticate("PLAIN", lambda _: f"\0{name}\0{password}".encode())
            mail = imap.select()[0]
        except imap.error as error:
            mail = str(error).split()[0]
    try:
        user.log_in(password)
    except RequestFailed:
        return False, mail, dav.status
    return True, mail, dav.status


def login_page(cloud, name, password):
    opener = build_opener(ProxyHandler({}), HTTPCookieProcessor())
    token = re.search(
        r'name="csrf" value="(.*?)"', opener.open(f"{cloud.url}/login").read().decode()
    )[1]
    form = urlencode({"csrf": token, "name": name, "password": password}).encode()
    try:
        return opener.open(f"{cloud.url}/login", form).read().decode()
    except HTTPError as error:
        return error.read().decode()


def survive_a_fault(directory, cloud):
    def staff():
        groups = json.loads(cloud.penncloud("group", "list", "--json").stdout)["groups"]
        return next((x["members"], x["managers"]) for x in groups if x["name"] == "lab-staff")

    cloud.penncloud("group", "set", "lab-staff", "--managers=ada")
    before = staff()
    directory.hide_members(True)
    waiting = cloud.penncloud("ldap", "sync", "--json", expect=1)
    check.assertIn(b"ada no longer manages the group lab-staff", waiting.stderr)
    check.assertIn(b"lost many members", cloud.penncloud("doctor", expect=None).stdout)
    cloud.penncloud("ldap", "sync", "--previewed=0123", expect=1)
    check.assertEqual(staff(), before)
    cloud.penncloud("ldap", "sync", "--previewed", json.loads(waiting.stdout)["code"])
    check.assertEqual(staff(), ([], []))
    directory.hide_members(False)
    cloud.penncloud("ldap", "sync")
    check.assertEqual(staff(), before)
    cloud.penncloud("ldap", "set", "--group-filter", "(cn=inner)", expect=1)
    check.assertEqual(staff(), before)
    cloud.penncloud("ldap", "sync", "--accept-losses")
    check.assertEqual(staff(), ([], []))
    cloud.penncloud("ldap", "set", "--group-filter=(|(cn=Lab*)(cn=inner))")
    check.assertEqual(staff(), before)


def follow_manual(directory, cloud):
    works, refused = (True, "OK", 207), (False, "[AUTHENTICATIONFAILED]", 401)

    def changes(*words):
        output = cloud.penncloud("ldap", *words, "--json", stdin=PASSWORD.encode()).stdout
        return {(x["action"], x["name"]): x["detail"] for x in json.loads(output)["changes"]}

    connect = ("set", directory.url, f"--bind-dn={directory.reader}", f"--ca-file={directory.ca}")
    untrusted = cloud.penncloud("ldap", *connect[:-1], stdin=PASSWORD.encode(), expect=3)
    check.assertIn(b"known authority", untrusted.stderr)
    if isinstance(directory, OpenLdap):
        limited = cloud.penncloud(
            "ldap", *connect, f"--bind-dn=cn=kim,{BASE}", stdin=PASSWORD.encode(), expect=3
        )
        check.assertIn(b"limits the results", limited.stderr)
    preview = changes(*connect, "--dry-run")
    check.assertEqual({name for _, name in preview}, {"ada", "bob", "kim", "inner", "lab-staff"})
    check.assertEqual(preview["add-members", "lab-staff"], "ada, bob")
    check.assertEqual(changes(*connect), preview)
    check.assertEqual(logins(cloud, "ada", PASSWORD), works)
    check.assertEqual(logins(cloud, "bob", PASSWORD), works)
    check.assertEqual(logins(cloud, "kim", ""), refused)
    directory.add_unrelated_groups()
    narrow = changes("set", "--group-filter=(cn=Lab*)", f"--group-base-dn={BASE}", "--dry-run")
    check.assertEqual(narrow, {("remove-members", "inner"): "bob"})
    check.assertEqual(changes("set", "--group-filter=(|(cn=Lab*)(cn=inner))"), {})
    directory.replace("Lab Staff", "mail: team@penncloud")
    check.assertEqual(changes("sync"), {("add-address", "lab-staff"): "team@penncloud"})
    survive_a_fault(directory, cloud)
    for text in directory.unusable_passwords():
        check.assertIn(text, login_page(cloud, "kim", PASSWORD))
        check.assertIn("Incorrect", login_page(cloud, "kim", "wrong"))
    if isinstance(directory, Samba):
        directory.replace("bob", "userPrincipalName: Robert@corp.test")
        changes("sync")
        check.assertEqual(logins(cloud, "robert@corp.test", PASSWORD), works)
    ada = User(cloud.url, "ada", timeout_s=PATIENCE_S)
    ada.log_in(PASSWORD)
    ada.upload("notes.txt", b"mine")

    directory.replace("ada", f"{directory.name_attribute}: AKing")
    directory.replace("ada", directory.password(NEW_PASSWORD))
    directory.ldif(
        f"dn: cn=ada,{BASE}\nchangetype: modrdn\nnewrdn: cn=King\\, Ada\ndeleteoldrdn: 1"
    )
    directory.replace("bob", directory.disabled)
    directory.replace("kim", directory.expired)
    check.assertLessEqual({("disable", "bob"), ("disable", "kim")}, set(changes("sync")))
    check.assertEqual(logins(cloud, "bob", PASSWORD), refused)
    check.assertEqual(logins(cloud, "ada", PASSWORD), refused)
    check.assertEqual(logins(cloud, "AKing", NEW_PASSWORD), works)
    cloud.penncloud("ldap", "unlink", "ada")
    cloud.penncloud("ldap", "link", "ada", "aking")
    ada = User(cloud.url, "aking", timeout_s=PATIENCE_S)
    ada.log_in(NEW_PASSWORD)
    check.assertEqual(ada.download("notes.txt"), b"mine")
    check.assertRegex(cloud.penncloud("ldap", "status").stdout, rb"people +3")
    check.assertIn(b"accounts: 3, groups: 2", cloud.penncloud("doctor", expect=None).stdout)

    directory.process.kill()
    directory.process.wait()
    cloud.penncloud("ldap", "sync", expect=3)
    check.assertEqual(logins(cloud, "ada", NEW_PASSWORD), (False, "[UNAVAILABLE]", 503))
    check.assertEqual(ada.download("notes.txt"), b"mine")
    cloud.penncloud("ldap", "disconnect", "--yes")
    check.assertEqual(logins(cloud, "ada", NEW_PASSWORD), refused)


if __name__ == "__main__":
    check.assertEqual(os.getpid(), 1, "this needs namespaces of its own")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    root = Path(sys.argv[2])
    program = {"slapd": OpenLdap, "samba": Samba}[sys.argv[1]](root)
    cluster = RunningCluster(str(root / "cloud"), ["--single", "--imap-port=1143"])
    cluster.start()
    follow_manual(program, cluster)
