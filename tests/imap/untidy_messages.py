"""Messages as careless or old programs write them, by name."""

import base64


def _crlf(text):
    return text.replace("\n", "\r\n").encode("utf-8", "surrogateescape")


def _multipart(*parts, kind="mixed", boundary="b", end="--\n"):
    body = "".join(f"--{boundary}\n{part}\n" for part in parts)
    return f'Content-Type: multipart/{kind}; boundary="{boundary}"\n\n{body}--{boundary}{end}'


def _addressed(**fields):
    return (
        "".join(f"{name.replace('_', '-')}: {value}\n" for name, value in fields.items()) + "\nx\n"
    )


_PLAIN = "Content-Type: text/plain; charset=utf-8\n\nfirst\nsecond"
_HTML = "Content-Type: text/html; charset=utf-8\n\n<p>first</p>"
_FILE = (
    "Content-Type: application/pdf; name=a.pdf\nContent-Transfer-Encoding: base64\n"
    "Content-Disposition: attachment; filename=a.pdf\n\n" + base64.b64encode(b"%PDF\0\1\n").decode()
)
_INNER = "From: Inner <inner@example.org>\nSubject: inner\n"

STRUCTURES = {
    name: _crlf(text)
    for name, text in {
        "plain": "From: a@example.org\nSubject: plain\nDate: Mon, 7 Dec 2026 10:00:00 +0100\n\nhello\n",
        "no last line end": "Subject: x\n\none\ntwo",
        "header alone": "Subject: x\nTo: a@example.org\n",
        "empty text": "Subject: x\n\n",
        "no header": "\ntext\n",
        "folded": "Subject: one\n two\n\tthree\nX-Twice: 1\nx-twice: 2\nX-Empty:\n\ntext\n",
        "empty fields": "Subject:\nFrom:\nTo: \nMessage-ID:\nIn-Reply-To: \nDate:\n\ntext\n",
        "space before colon": "Subject : spaced\nTo\t: a@example.org\n\ntext\n",
        "utf-8": "From: Jürgen <j@example.org>\nSubject: Grüße\n\nKöln\n",
        "latin-1": "From: J\udcfcrgen <j@example.org>\nSubject: Gr\udcfc\udcdfe\n\nK\udcf6ln\n",
        "type in capitals": "Content-Type: TEXT/HTML; CHARSET=UTF-8\nContent-Transfer-Encoding: 8BIT\n\nx\n",
        "type without charset": "Content-Type: text/plain; format=flowed\n\nx\n",
        "type with comments": "Content-Type: text/plain (text); charset=us-ascii (Plain)\n\nx\n",
        "all content fields": (
            "Content-Type: image/png\nContent-ID: <i@x>\nContent-Description: a picture\n"
            "Content-MD5: Q2hlY2s=\nContent-Language: de, en-GB\nContent-Location: http://x.test/a\n"
            "Content-Disposition: INLINE; size=3\nContent-Transfer-Encoding: base64\n\neHl6\n"
        ),
        "continued parameter": (
            'Content-Type: application/pdf; name*0="a long "; name*1="name.pdf"\n'
            "Content-Disposition: attachment;\n filename*0*=utf-8''Gr%C3%BC;\n filename*1*=%C3%9Fe;"
            ' filename*2=" 1.pdf"\n\nx\n'
        ),
        "encoded parameter": (
            'Content-Type: application/pdf; name="=?utf-8?Q?K=C3=B6ln.pdf?="\n'
            "Content-Disposition: attachment; filename*=utf-8''K%C3%B6ln.pdf\n\nx\n"
        ),
        "quotes in a parameter": 'Content-Type: application/pdf; name="a \\"b\\"; c.pdf"\n\nx\n',
        "quoted-printable": (
            "MIME-Version: 1.0\nContent-Transfer-Encoding: Quoted-Printable\n\nK=C3=B6ln =\nand=20\nmore\n"
        ),
        "unknown encoding": "MIME-Version: 1.0\nContent-Transfer-Encoding: x-rot13\n\nuryyb\n",
        "alternative": _multipart(_PLAIN, _HTML, kind="alternative"),
        "nested": _multipart(_multipart(_PLAIN, _HTML, kind="alternative", boundary="c"), _FILE),
        "preamble": _multipart(_PLAIN, end="--\nepilogue\n").replace("\n\n", "\n\npreamble\n", 1),
        "no last boundary": _multipart(_PLAIN, _FILE).removesuffix("--b--\n"),
        "empty parts": _multipart("\n", "Content-Type: text/plain\n\n", _PLAIN),
        "spaces after boundaries": _multipart(_PLAIN, _HTML).replace("--b\n", "--b  \n"),
        "similar boundaries": _multipart(_multipart(_PLAIN, boundary="b_1"), _FILE),
        "attached message": _multipart(_PLAIN, f"Content-Type: message/rfc822\n\n{_INNER}\ntext"),
        "attached multipart": _multipart(
            _PLAIN,
            f"Content-Type: message/rfc822\n\n{_INNER}{_multipart(_PLAIN, _FILE, boundary='c')}",
        ),
        "only a message": f"Subject: outer\nContent-Type: message/rfc822\n\n{_INNER}\ntext\n",
        "international message": _multipart(
            _PLAIN, f"Content-Type: message/global\n\n{_INNER}\ntext"
        ),
        "digest": _multipart(f"\n{_INNER}\none", f"\n{_INNER}\ntwo", kind="digest"),
        "report": _multipart(
            _PLAIN,
            "Content-Type: message/delivery-status\n\nReporting-MTA: dns; x.test\n\nAction: failed",
            f"Content-Type: text/rfc822-headers\n\n{_INNER}",
            kind="report",
        ),
        "nul": "Subject: x\n\na\0b\n",
        "no subtype": "Content-Type: text\n\nx\n",
        "no boundary": "Content-Type: multipart/mixed\n\nx\n",
        "boundary never used": "Content-Type: multipart/mixed; boundary=b\n\nx\n",
    }.items()
}
STRUCTURES["bare line feeds"] = ("Subject: x\n" + _multipart(_PLAIN, _FILE)).encode()

ENVELOPES = {
    name: _crlf(text)
    for name, text in {
        "all fields": _addressed(
            Date="Mon, 7 Dec 2026 10:00:00 +0100 (CET)",
            Subject='a "quoted" \\ subject',
            From="Ada <ada@example.org>",
            Sender="list@example.org",
            Reply_To="Replies <r@example.org>",
            To="a@example.org, B <b@example.org>",
            Cc='"Last, First" <c@example.org>',
            Bcc="d@example.org",
            In_Reply_To="<p@x> <q@x>",
            Message_ID="<m@x>",
        ),
        "encoded words": _addressed(
            From="=?utf-8?Q?J=C3=BCrgen?= <j@example.org>", Subject="=?utf-8?B?R3LDvMOfZQ==?="
        ),
        "group": _addressed(
            To="a@example.org, Lab: b@example.org, C <c@example.org>;, d@example.org"
        ),
        "empty group": _addressed(To="undisclosed-recipients:;", Cc="Lab: (nobody) ;"),
        "name in a comment": _addressed(From="root@example.org (Cron Daemon)"),
        "escaped quotes": _addressed(From='"Ada \\"A\\" L." <ada@example.org>'),
        "quoted local part": _addressed(To='"a b"@example.org, <"c@d"@example.org>'),
        "repeated fields": "To: a@example.org\nTo: b@example.org\nCc: c@example.org\n\nx\n",
        "two authors": _addressed(From="a@example.org, b@example.org", Reply_To=""),
        "no domain": _addressed(From="root", To="Ada <ada>"),
        "route": _addressed(To="<@relay.test:a@example.org>"),
    }.items()
}


def _message(number, subject, *, day, references="", **fields):
    fields = {
        "Message-ID": f"<{number}@x>",
        "Date": f"{day} Dec 2026 10:00:00 +0000",
        "Subject": subject,
        "References": " ".join(f"<{each}@x>" for each in references.split()),
        **fields,
    }
    return _crlf(_addressed(**{name: value for name, value in fields.items() if value}))


_MANY = ", ".join(f"Person {number} <person{number}@example.org>" for number in range(80))

# For SEARCH, SORT and THREAD. Replies come before their parents, and some parents are missing.
CONVERSATIONS = [
    _message(2, "Re: Lunch", day=2, references="1", From="Zoe <adam@example.org>"),
    _message(1, "Lunch", day=1, From="Adam <zoe@example.org>", Cc="c@example.org"),
    _message(3, "RE: Re: lunch", day=3, references="1 2", Cc="B@example.org", To=_MANY),
    _message(
        4, "Re: Lunch", day=2, In_Reply_To="Ada's message <1@x> of Monday", To="x@example.org"
    ),
    _message(
        5, "Re: Freezer", day=5, references="lost", From="=?utf-8?Q?=C3=89mile?= <e@example.org>"
    ),
    _message(6, "Re: Freezer", day=4, references="lost", To="Lab: m@example.org;"),
    _message(7, "Re: [lab] Lunch", day=6),
    _message(8, "[Fwd: Budget]", day=7),
    _message(9, "Budget (fwd)", day=8),
    _message(10, "Budget", day=9),
    _message(11, "Report", day=10),
    _message(12, "Report", day=11),
    _message(13, "", day=12),
    _message(14, "", day=12),
    _message(15, "loop", day=13, references="16"),
    _message(16, "circle", day=14, references="15"),
    _message(1, "same id", day=15),
    _message(18, "=?utf-8?Q?=C3=84pfel?=", day=16, Date="yesterday"),
    _message(19, "apple", day=16, Date="Wed, 16 Dec 2026 23:30:00 -0800"),
    _message(20, "_under", day=17, Date=""),
    _message(21, "x" * 400 + "b", day=18, references="1 gone 3"),
    _message(22, "x" * 400 + "a", day=18, references="22"),
    _message(23, "Re[2]: Zebra", day=19, Date="Thu, 17 Dec 26 06:00 EST"),
    _message(24, "[only a list]", day=20, Date="Fri, 18 Dec 2026 01:00:00 -0000"),
    _message(25, "Fw:  \tZebra", day=21, references="lost2 lost3"),
]
