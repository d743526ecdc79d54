"""Debian's Roundcube with its default skin, behind nginx with HTTP/2, compression and cached static files."""

from __future__ import annotations

import imaplib
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from bench.clouds import Certificate
from bench.mail_peer import USER, Peer
from bench.spam import PASSWORD
from tests.processes.ports import free_ports
from tests.waiting import wait_until

_PAGES: Final = Path("/var/lib/roundcube/public_html")
_FILES: Final = {
    "config.inc.php": """<?php
$config['db_dsnw'] = 'sqlite:///{path}/roundcube.db';
$config['imap_host'] = '127.0.0.1:{imap_port}';
$config['log_dir'] = $config['temp_dir'] = '{path}';
$config['htmleditor'] = 1;
""",
    "fpm.conf": """
[global]
error_log = {path}/fpm.log
[roundcube]
user = www-data
listen = {path}/fpm.socket
listen.owner = www-data
pm = static
pm.max_children = 4
env[ROUNDCUBE_CONFIG_DIR] = {path}
""",
    "nginx.conf": """
daemon off;
user www-data;
pid {path}/nginx.pid;
error_log {path}/nginx.log;
events {{}}
http {{
  include /etc/nginx/mime.types;
  access_log off;
  gzip on;
  gzip_comp_level 6;
  gzip_types text/css text/javascript application/javascript application/json image/svg+xml;
  server {{
    listen 127.0.0.1:{port} ssl http2;
    ssl_protocols TLSv1.3;
    ssl_certificate {certificate.cert};
    ssl_certificate_key {certificate.key};
    root {pages};
    location / {{ expires 30d; }}
    location = / {{
      include /etc/nginx/fastcgi_params;
      fastcgi_param SCRIPT_FILENAME {pages}/index.php;
      fastcgi_pass unix:{path}/fpm.socket;
    }}
  }}
}}
""",
}


@contextmanager
def roundcube(path: Path, certificate: Certificate, mails: Sequence[bytes]) -> Iterator[int]:
    """Yield the port of a Roundcube in which `USER` has these mails. Like ours, its editor formats text."""
    fpm = max(Path("/usr/sbin").glob("php-fpm*"), default=None)
    if fpm is None or not _PAGES.exists():
        raise SystemExit("Roundcube or php-fpm is not installed: see --help")
    path.mkdir()
    shutil.chown(path, "www-data")
    for name in ("defaults.inc.php", "mimetypes.php"):
        shutil.copy(f"/etc/roundcube/{name}", path)
    with Peer(path / "imap", is_plain=True).dovecot() as imap_port, ExitStack() as stack:
        with imaplib.IMAP4("127.0.0.1", imap_port) as imap:
            imap.login(USER, PASSWORD)
            for mail in mails:
                imap.append("INBOX", "", "", mail)
        port = free_ports(1)
        for name, template in _FILES.items():
            text = template.format(
                path=path, port=port, imap_port=imap_port, certificate=certificate, pages=_PAGES
            )
            (path / name).write_text(text)
        for command in (
            [str(fpm), "--nodaemonize", "--fpm-config", f"{path}/fpm.conf"],
            ["nginx", "-c", f"{path}/nginx.conf"],
        ):
            stack.callback(stack.enter_context(subprocess.Popen(command)).terminate)
        for name in ("fpm.socket", "nginx.pid"):
            wait_until((path / name).exists, "Roundcube does not start", 60)
        yield port
