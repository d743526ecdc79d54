"""Valid inputs, from which the fuzzer derives others."""

from tests.services.mail import forms

IMAP_COMMANDS = [
    b"a UID FETCH 1:*,3 (UID FLAGS RFC822 BODY.PEEK[1.2.HEADER.FIELDS (To {2}\r\nCc)]<0.10>)",
    b"a FETCH $ (BINARY.SIZE[1] BODY[1.MIME] ENVELOPE)",
    b"a STORE 1 (\\Seen $Junk)",
    b'a SEARCH OR (UNSEEN SINCE 1-Feb-2026) NOT HEADER "To" x UID 1:5 BODY "a\\"b" LARGER 5',
    b'a SEARCH MODSEQ "/flags/\\\\draft" all 5 KEYWORD k SENTON "01-Jan-2026" TEXT {1+}\r\nx',
    b"a SORT (REVERSE DATE SUBJECT)",
    b'a LIST (SUBSCRIBED RECURSIVEMATCH) "" ("%/*" in*x) RETURN (CHILDREN STATUS (UNSEEN))',
    b'a LSUB "&AOQ-/" %',
    b"a SELECT Entw&APw-rfe (QRESYNC (1 2 1:9 (1,2 3,4)))",
    b'a APPEND INBOX (\\Draft) " 1-Jan-2026 10:00:60 +0100" UTF8 (',
]
SMTP_COMMANDS = [
    b"FROM:<ada@other.test> SIZE=10 BODY=8BITMIME SMTPUTF8",
    b'FROM: "Ada L" <@a.test,@[::1]:"a\\ b"@other.test.> (comment) AUTH=<>',
    "TO:jörg@bücher.test NOTIFY=NEVER".encode(),
    b"TO:<bob@[127.0.0.1]>",
]
SMTP_DATA = [b"A: b\r\n\r\n..dot\r\nbare\n..\n.\rx\r\r\n.\r"]
FIELDS = [
    b'"Lee, Kim" <kim@a.test>, Team: a@b.test (A (b)), "x y"@[1.2.3.4];, <@r:c@xn--bcher-kva.test>',
    b"=?utf-8?Q?J=C3=B6rg?= =?iso-2022-jp*ja?B?GyRCJCIbKEI=?=\r\n <j@a.test> \xe4",
    b'text/plain (c); charset="utf-7"; name*0*=utf-8\'de\'%C3%A4; name*1="b\\"" format=flowed',
    b"Mon, 4 May 2026 10:00:00 +0200 (CEST)",
    b"ada.l@other.test",
]
RETURN_ADDRESSES = [
    b"SRS0=hash=AB=x.test=ann@a.test",
    b'"srs1=hash=b.test==h=AB=x.test=a b"@c.test',
]
TYPED = [
    b'bob, Lee, Kim <kim@a.test>; "A; B" [mailto:ann@a.test]\nTeam: x@a.test (X);',
    "Jörg\tj@bücher.test\uff0cmailto:a%40b.test?cc=c@d.test \u2018e at f dot test\u2019".encode(),
]
QUERIES = [
    b'from:(ada OR me) -subject:"a b" {x y} has:attachment is:unread larger:5M in:inbox',
    "after:2026/1/2 older_than:3d before:yesterday date:2025..2026 NOT 東京 AND w*".encode(),
]
HTML = [
    b'<!DOCTYPE html><style>p{color:red;background:url(x)}</style><!-- c --><p style="a:b" dir=rtl>'
    b"a &amp; &#x41;<br><a href='https://a.test'>b</a><img src=cid:1 alt=x><blockquote><ol start=2>"
    b"<li><pre> c\n</pre></ol></blockquote><table><tr><td>d</table><script>e</script>"
]
CALENDARS = [
    b"BEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nSUMMARY:a\\, b\r\n c\r\nDURATION:PT1H\r\n"
    b'DTSTART;TZID="Europe/Berlin":20260504T100000\r\nDTEND;VALUE=DATE:20260505\r\nRRULE:FREQ=DAILY\r\n'
    b"ORGANIZER;CN=Ada:mailto:ada@a.test\r\nLOCATION:x\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n"
]
SCHEDULING = [
    b"BEGIN:VCALENDAR\r\nMETHOD:%s\r\nBEGIN:VEVENT\r\nUID:a\r\nDTSTAMP:20260501T000000Z\r\n%s\r\n"
    b"DTSTART;TZID=Europe/Berlin:20260504T100000\r\nDURATION:PT1H\r\nORGANIZER:mailto:ada@a.test\r\n"
    b"ATTENDEE;PARTSTAT=ACCEPTED:mailto:bob@b.test\r\nEND:VEVENT\r\nEND:VCALENDAR\r\n" % each
    for each in (
        (b"REQUEST", b"RRULE:FREQ=DAILY"),
        (b"REPLY", b"RECURRENCE-ID:20260505T080000Z\r\nCOMMENT:a"),
        (b"CANCEL", b"RECURRENCE-ID;RANGE=THISANDFUTURE:20260505T080000Z\r\nSEQUENCE:1"),
    )
]
RTF = [
    rb"{\rtf1\ansi\ansicpg1252{\fonttbl{\f0\fcharset128 A;}}\uc1\u-10179?\u-8704?\f0\'82\'a0\par\bin1 x}",
    rb"{\rtf1\fromhtml1{\*\htmltag1 <p>}\htmlrtf a\htmlrtf0 b\{\tab}",
]
DOCUMENTS = [
    b"<w:d><w:p><w:t>cen</w:t><w:tab/><w:t>&#252;</w:t></w:p><mc:Fallback><w:t>a</w:t></mc:Fallback></w:d>",
    b'<s><si><t>a_x000D_b</t></si><c t="s"><v>0</v></c><c><v>47</v></c><text:p>b<text:s/>c</text:p></s>',
    b'<meta charset="koi8-r"><script>a</script><p>\xf0<b>&auml;</b><!-- b -->',
]
TNEF = [
    forms.tnef(
        forms.rtf_body(RTF[1]), forms.tnef_file(b"a.txt", b"a", {0x3707: "ä", 0x370E: "a/b"})
    ),
    forms.tnef(
        {0x1013: b"<p>a", 0x3FDE: 65001, 0x37: "b"},
        forms.tnef_file(
            b"m",
            b"",
            {
                0x3701: (
                    13,
                    bytes.fromhex("0703020000000000c000000000000046") + forms.tnef({0x1000: "c"}),
                )
            },
        ),
    ),
]
SIGNED = [
    bytes.fromhex("308006092a864886f70d010702a08030800201013100308006092a864886f70d010701a0802480")
    + b"\x04\x08A: b\r\n\r\n\x04\x81\x01c\0\0"
]
_TEXT = forms.part(
    "text/plain; charset=iso-8859-1; format=flowed; delsp=yes",
    "> a=E4 \r\n> b=\r\nc",
    "Content-Transfer-Encoding: quoted-printable",
)
MESSAGES = [
    forms.message(_TEXT, "Re: [list] =?utf-8?B?w6Q=?= ü", FIELDS[0].decode()),
    forms.multi(
        "mixed",
        forms.multi("alternative", _TEXT, forms.part("text/html", "<meta charset=koi8-r><p>ä")),
        forms.part("message/rfc822", forms.message(forms.multi("digest", b"\r\nTo: a@b\r\n\r\nc"))),
        forms.encoded(
            "image/png", forms.PNG, "Content-Disposition: inline; filename*=utf-8''%C3%A4"
        ),
    ),
    forms.multi(
        "related",
        forms.part("application/ms-tnef", TNEF[0], "Content-ID: <1>", "Content-Language: de, en"),
        forms.part("application/pkcs7-mime", SIGNED[0], "Content-Transfer-Encoding: binary"),
    ),
    forms.multi(
        "signed", forms.encoded("message/global", b"To: a\n\nb"), forms.part("text/enriched", "<b>")
    ),
    forms.part("multipart/mixed; boundary=a", "--b\r\nContent-Type: text/plain\r\n\r\nc\r\n--b--"),
    b"References: <a@b> <c@d>\r\nDKIM-Signature: v=1; a=rsa-sha256; c=relaxed/simple; d=a.test; s=s;"
    b" h=from; t=1; x=2; l=3; bh=YQ==; b=YQ==\r\n\r\nbegin 644 a.txt\r\n#86)C\r\n`\r\nend\r\n",
]
_DAV = b' xmlns="DAV:" xmlns:x="urn:x">'
DAV_XML = [
    b'<?xml version="1.0" encoding="utf-8"?><propfind%b<prop><getetag/><x:a/></prop></propfind>'
    % _DAV,
    b'<propfind%b<allprop/><include><b xmlns=""/></include></propfind>' % _DAV,
    b'<propertyupdate%b<set><prop xml:lang="de"><x:a b="&lt;"><x:c>2026-01-01T10:00:00Z</x:c></x:a></prop>'
    b"</set><remove><prop><x:d/></prop></remove></propertyupdate>" % _DAV,
    b"<searchrequest%b<and><like><prop><displayname/></prop><literal>%%a%%</literal></like><gt><prop>"
    b"<getlastmodified/></prop><literal>2026-01-01T10:00:00+01:00</literal></gt></and>"
    b"</searchrequest>" % _DAV,
]
DAV_HEADERS = [
    b'</dav/a> (<urn:uuid:1> [W/"a"]) (Not <DAV:no-lock>)',
    b"HTTPS://ada@cloud.test:443/dav/%C3%A4/b?c",
    b"bytes=0-5, -3",
    b"Mon, 04 May 2026 10:00:00 GMT",
    b"2026-05-04T10:00:00.5+02:00",
    b"1.7e9",
]
FORMS = [
    b"a=b+c&d=%C3%A4%0D%0A&e",
    b'--b\r\nContent-Disposition: form-data; name="a"; filename="b%22"\r\n'
    b"Content-Type: a/b\r\n\r\nc\r\n--b--",
]
BULK_UPLOADS = [
    b"--b\r\nX-File-Path: /a\r\nContent-Length: 3\r\n\r\n--b\r\n"
    b"--b\r\nX-File-Path: /b\r\nContent-Length: 0\r\n\r\n\r\n--b--\r\n",
]
MBOXES = [
    b"From a@b Mon May  4 10:00:00 2026\nFrom: a@b\nStatus: RO\nX-Status: F\nContent-Length: 8\n\n>From a\n\n"
    b'From 1@xxx Mon May 04 10:00:00 +0000 2026\nX-GM-THRID: 1\nX-Gmail-Labels: Inbox,"a,b"/c\nTo: c\n\nd\n',
    b"From - Mon May 04 10:00:00 2026\r\nX-Mozilla-Status: 0001\r\nX-Mozilla-Keys: a b\r\n"
    b"Subject: c\r\n\r\nd",
]

CHAT_TEXTS = [
    b"**a** _@ada_ ~~#b~~ `c` \\* :+1::skin-tone-2: [d](<https://e.test>) www.f.test/(g) h@i.test",
    b"## a\n> - b\n>   1. c\nd ```e\nf``` g\n- ```py\n  h\n  ```\ni|j\n--|-:\nk|l",
]
SLACK_PAYLOADS = [
    rb'{"text":"&gt; *a* _b_ `c` <@U1> <http://a.b/_|d>\n- e\\f\n```g```","ts":"1.2","user":"U1",'
    rb'"thread_ts":1.1,"reactions":[{"name":"+1","users":["U2"]}],"files":[{"name":"\ud83d"}]}',
    rb'{"ts":"1","blocks":[{"type":"table","rows":[[{"text":"|"}]]},{"type":"rich_text","elements":['
    rb'{"type":"rich_text_list","indent":1,"elements":[{"elements":[{"text":"a\n","style":{"code":1}},'
    rb'{"type":"emoji","unicode":"1f44d-1f3fb"},{"url":"http://a.b"}]}]}]}],"icon_emoji":":a:"}',
    b"payload={'attachments':[{'title':'a','title_link':'b','fields':[{'value':1}]}],'username':'c'}",
]
SLACK_DAYS = [b"[\n%b,\n%b\n]" % tuple(SLACK_PAYLOADS[:2])]

CARDS = [
    b"BEGIN:VCARD\r\nVERSION:2.1\r\nN;CHARSET=UTF-8;QUOTED-PRINTABLE:=C3=\r\n=84;b\r\nTEL;CELL:1 2\r\n"
    b"PHOTO;JPEG;BASE64:\r\n /9j/\r\n\r\nAGENT:\r\nBEGIN:VCARD\r\nFN:c\r\nEND:VCARD\r\nEND:VCARD\r\n",
    b'BEGIN:VCARD\nVERSION:4.0\nUID:1\nFN:A\\, b\nBDAY:--0229\ni.EMAIL;PREF=1;TYPE="a,b":a@b.test\n'
    b"i.X-ABLabel:c\nADR:;;d\n e;f\nCATEGORIES:g,h\nPHOTO:data:image/png;base64,iVBO\nEND:VCARD\n",
    b"BEGIN:VCARD\r\nVERSION:3.0\r\nFN:G\r\nKIND:group\r\nMEMBER:urn:uuid:1\r\nEND:VCARD\r\n",
]
CONTACT_TABLES = [
    b"First Name,Birthday,Labels,E-mail 1 - Value,Address 1 - City,X\nA,3/4/80,* b ::: c,a@b.test,d,e\n",
    b'Name;Birth Month;Birth Day;Home Street;Mobile Phone\r\n"\xc4";2;29;"a\nb";\'+1\r\n',
]

PEOPLE_LISTS = [
    b'sep=;\r\nTitle\r\n\r\nUsername;Name;E-Mail;Groups\r\nada;"Lovelace, \xc4da";a@b.test;"x,\ny"\r\n',
    b'First Name,Last Name,E-mail 1 - Value\n="A",\'-B,a@b.test ::: c@cloud.test\n',
    "A B <a@b.test>; c@d.test\nE\tF\tg@h.test\n".encode("utf-16"),
]

TEXT_FILES = (
    'Name;Preis\r\n"Käse;\nalt";3,50\rBrot\n'.encode("cp1252"),
    "# Grüße\r\n\r\n- a\tb\n".encode("utf-16"),
    "sep=,\n€,1\n".encode("utf-8-sig"),
)

PUSH_KEY = "BNu6WRzjY8x5Xfrc34Iw5Ci0hSN0aXZ1T3PojoZl8hHN5YX9nMBx_5d0omM37zsyfmHXhxZOgfLRX3AbPod1z7E"
# And values of Retry-After.
PUSH_ENDPOINTS = (
    b"https://push.example.org/send/dX-_:APA91b?token=BQ%2b%3d",
    b"http://[::1]:8080/a",
    b"120",
    b"Tue, 14 Nov 2023 22:15:00 GMT",
)

NOTEBOOKS = [
    b'{"cells": [{"cell_type": "markdown", "source": ["# a\\n", "- [x] $b$ ![](attachment:c)"],'
    b' "attachments": {"c": {"image/png": "AAAA"}}}, {"cell_type": "code", "source": "import os",'
    b' "outputs": [{"output_type": "stream", "text": "a\\rb"}, {"data": {"text/html": "<p>a"}}]}]}',
    b'{"worksheets": [{"cells": [{"cell_type": "code", "input": ["a"], "outputs": [{"svg": "<svg/>"}]}]}]}',
]

UNSUBSCRIBE_FIELDS = [
    b"<mailto:a%2Bb@c.test?Subject=d%20e&body=f>, (g)\r\n <https://h.test:8443/i?j>, <http://[::1]/>"
]
ARC_CHAINS = [
    b"ARC-Seal: i=1; a=rsa-sha256; cv=none; d=a.test; s=s; t=1; b=YQ==\r\n"
    b"ARC-Message-Signature: i=1; a=rsa-sha256; c=relaxed; d=a.test; s=s; h=from;\r\n bh=YQ==; b=YQ==\r\n"
    b"ARC-Authentication-Results: i=1; a.test; spf=pass\r\n"
]
