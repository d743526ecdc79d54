"""Measures pages in Chromium on a phone's network, beside an earlier commit and Debian's Roundcube.

    python -m bench.pages                            # beside the previous release and Roundcube, as root
    python -m bench.pages --against none --no-roundcube --only mail --rounds 1

Roundcube needs `apt install roundcube-core roundcube-sqlite3 php-fpm nginx-light dovecot-imapd`.

Each cloud is one process with HTTPS. All servers have the same 60 mails, and are behind a line with a round
trip of 100 ms and 10 Mbit/s. A step lasts until its content is shown and the scripts have run. It is timed
with a processor slowed fourfold. Slowing keeps a core busy, so a second pass at full speed takes the
CPU time of all of Chromium's processes. Requests and bytes are counted until the line is quiet.
Requests are those of the page and its frames, and bytes also those of workers. Figures are medians.
"""
