"""Sends the same commands to Dovecot and to our server, and compares the responses.

A command whose responses differ is a `Differs`, with the reason and with our response. `_comparable` removes
what the standards leave to the server.
"""

from typing import NamedTuple

from twisted.internet.threads import deferToThread

from tests.imap.conversation import Answer, dovecot, literal, penncloud
from tests.imap.untidy_messages import CONVERSATIONS, ENVELOPES, STRUCTURES
from tests.imap.world import HELLO, SessionTestCase
from tests.services.mail.dovecot import MISSING

PHASE = "servers"


class Differs(NamedTuple):
    """A command to which we answer differently. Our answer, as `repr` writes it, contains `ours`."""

    command: object
    ours: str
    reason: str


_NUMBERED = ("APPENDUID", "COPYUID")
# Attributes that a server may add without being asked (RFC 5258, 3; RFC 6154, 2).
_OPTIONAL = {
    "CHILDREN": {"\\HasChildren", "\\HasNoChildren"},
    "SPECIAL-USE": {"\\Archive", "\\Drafts", "\\Junk", "\\Sent", "\\Trash"},
}
# Each server counts these in its own way.
_OWN_NUMBERS = {"UIDVALIDITY", "HIGHESTMODSEQ", "MODSEQ"}


def _comparable(command, answer):
    """Return an answer without the order of lists, the case of names, and the server's own numbers."""
    words = answer.code.split()
    code = [words[0], *words[2:]] if words and words[0] in _NUMBERED else words
    # The codes of refusals are optional (RFC 5530), except those on which clients act.
    if answer.status != "OK" and answer.code not in ("TRYCREATE", "UNKNOWN-CTE", "ALREADYEXISTS"):
        code = []
    # Before it refuses a FETCH, Dovecot ends the response that it has begun.
    responses = answer.data if answer.status == "OK" else []
    data = [_comparable_response(str(command).upper(), each) for each in responses]
    return Answer(answer.status, _without_numbers(code), sorted(filter(None, data), key=repr))


def _comparable_response(command, response):
    match response:
        case ["LIST" | "LSUB" as name, attributes, *rest]:
            ignored = {"\\Marked", "\\UnMarked"}
            for option, optional in _OPTIONAL.items():
                ignored |= optional if name == "LSUB" or option not in command else set()
            # \NonExistent implies \Noselect (RFC 5258, 3).
            kept = {each.replace("NonExistent", "Noselect") for each in attributes} - ignored
            return [name, sorted(kept), *rest]
        case [number, "FETCH", items]:
            found = {
                name.upper(): _comparable_item(name, value)
                for name, value in zip(items[::2], items[1::2], strict=True)
            }
            return [number, "FETCH", sorted(found.items())]
        case ["STATUS", name, items]:
            items = _without_numbers(items)
            return ["STATUS", name, sorted(zip(items[::2], items[1::2], strict=True))]
        case ["ESEARCH", _, *items]:
            return ["ESEARCH", sorted(_without_numbers(items))]
        case ["SEARCH" | "SORT" as name, *numbers, ["MODSEQ", _]]:
            return [name, *numbers, "MODSEQ"]
        case ["OK", "COPYUID", _, *uids]:
            return ["COPYUID", *uids]
        case ["FLAGS", flags] | ["OK", "PERMANENTFLAGS", flags]:
            return [response[-2], sorted(flags)]
        case ["OK", "HIGHESTMODSEQ", _] | ["OK"]:
            return None  # Dovecot sends HIGHESTMODSEQ only after CONDSTORE was enabled.
    return _without_numbers(response)


def _comparable_item(name, value):
    if name == "FLAGS":
        return sorted(value)
    if name in ("BODY", "BODYSTRUCTURE"):
        return repr(value).lower()
    # For a part that does not exist, Dovecot sends "" and we send NIL.
    return "own" if name in _OWN_NUMBERS else value or ""


def _without_numbers(words):
    return [
        "own" if position and words[position - 1] in [*_OWN_NUMBERS] else word
        for position, word in enumerate(words)
    ]


def _append(message, folder="INBOX", options='"20-Dec-2026 12:00:00 +0000" '):
    return f"APPEND {folder} {options}".encode() + literal(message)


_INNER_SECTIONS = {
    "alternative": ["1.1"],
    "nested": ["1.1", "1.1.MIME"],
    "attached message": ["2.1", "2.1.MIME"],
    "attached multipart": ["2.1", "2.1.MIME"],
    "only a message": ["1.1"],
    "digest": ["1.1", "2.1"],
}
_AS_TEXT = (
    "Dovecot shows nothing of a multipart without parts. We show its content as text",
    {
        "BODY": "'7bit', '3'",
        "BODYSTRUCTURE": "'7bit', '3'",
        "BODY.PEEK[1]": "x",
        "BODY.PEEK[1.MIME]": "multipart/mixed",
        "BINARY.PEEK[1]": "x",
        "BINARY.SIZE[1]": "'3'",
    },
)
_WRONG_SIZE = "Dovecot's size of a multipart is not that of the content that it sends"
# For each message the reason, and our values of the items that differ.
_STRUCTURE_DIFFERENCES = {
    "header alone": (
        "selected fields always end with an empty line, as with Dovecot's HEADER.FIELDS",
        {"BODY.PEEK[HEADER.FIELDS.NOT (Subject)]": r"org\r\n\r\n"},
    ),
    "folded": ("unfolding keeps tabs (RFC 5322, 2.2.3)", {"ENVELOPE": r"two\tthree"}),
    "alternative": ("a text has no parts; Dovecot repeats it", {"BODY.PEEK[1.1]": "]', '')"}),
    "attached multipart": (
        "an attached message is one part, and stays as it is; Dovecot decodes the parts in it",
        {
            "BINARY.PEEK[]": "base64",
            "BINARY.PEEK[2]": "base64",
            "BINARY.SIZE[]": "470",
            "BINARY.SIZE[2]": "314",
        },
    ),
    "continued parameter": (
        "in an encoded parameter, spaces are encoded (RFC 2231, 7)",
        {"BODYSTRUCTURE": "%201.pdf"},
    ),
    "nested": (_WRONG_SIZE, {"BINARY.SIZE[1]": "131"}),
    "similar boundaries": (_WRONG_SIZE, {"BINARY.SIZE[1]": "74"}),
    "no subtype": (
        "an invalid type means text/plain (RFC 2045, 5.2); Dovecot sends an empty subtype",
        {"BODY": "'plain'", "BODYSTRUCTURE": "'plain'"},
    ),
    "no boundary": _AS_TEXT,
    "boundary never used": _AS_TEXT,
}


class LikeDovecotTests(SessionTestCase):
    skip = MISSING or None

    async def compare(self, *commands):
        differences = await deferToThread(self._differences, commands)
        self.assertFalse(differences, "\n".join(["", *differences]))

    def _differences(self, commands):
        """Return the differences that are not explained, and the explanations without a difference."""
        found = []
        with dovecot() as theirs, penncloud(self.world.port) as ours:
            for each in commands:
                command = each.command if isinstance(each, Differs) else each
                their, our = (
                    _comparable(command, server.send(command)) for server in (theirs, ours)
                )
                if isinstance(each, Differs):
                    is_expected = our != their and each.ours in repr(our)
                else:
                    is_expected = our == their
                if not is_expected:
                    common = [each for each in our.data if each in their.data]
                    their, our = (
                        each._replace(data=[one for one in each.data if one not in common])
                        for each in (their, our)
                    )
                    found.append(f"{command!r}\n  Dovecot: {their}\n  ours:    {our}")
        return found

    async def test_folder_names(self):
        names = [
            "R&-D",
            '"Bills &- Taxes"',
            "Entw&APw-rfe",
            "&ZeVnLIqe-/&2D3eAA-",
            '"a \\"b\\" \\\\ c"',
            "1+1",
            "v1.2",
            '"50% off"',
            '"a*b"',
            "[Gmail]/Starred",
            '"NIL"',
            '"(x) {3}"',
            "work",
            "Work",
            "INBOX/Sub",
        ]
        await self.compare(
            *(
                command
                for name in names
                for command in (
                    f"CREATE {name}",
                    f"CREATE {name}",
                    f"STATUS {name} (MESSAGES UIDNEXT UNSEEN)",
                )
            ),
            "CREATE inbox/Other",
            "EXAMINE Inbox/Sub",
            b"CREATE " + literal(b"a literal"),
            'LIST "" * RETURN (CHILDREN)',
            'LIST "" inbox/%',
            "CREATE inbox",
            'CREATE ""',
            "CREATE a//b",
            "CREATE /a",
            'CREATE "a\tb"',
            'CREATE "R&D"',
            'CREATE "&AOQ"',
            "SELECT &!-",
            'LIST "" &!*',
            "CREATE Trailing/",
            Differs("STATUS Trailing (MESSAGES)", "OK", "any folder can hold messages and folders"),
            "SELECT nothing",
            "SELECT [Gmail]",
            "STATUS nothing (MESSAGES)",
            "STATUS INBOX (NOTHING)",
            "STATUS inbox (MESSAGES)",
        )

    async def test_lists(self):
        patterns = ["*", "%", "%/%", "a/%", "a*", "a/", "*c", "%/b/%", "a/b", "inbox", "IN%", "**%"]
        await self.compare(
            *(f"CREATE {name}" for name in ("a/b/c", "a/x", "ab", "p", "p/q", "s", "s/t")),
            *(f"SUBSCRIBE {name}" for name in ("a/b/c", "p/q", "s", "s/t")),
            *(f'LIST "" "{each}"' for each in patterns),
            *(f'LSUB "" "{each}"' for each in patterns),
            *(f'LIST (SUBSCRIBED) "" "{each}"' for each in patterns),
            *(f'LIST (SUBSCRIBED RECURSIVEMATCH) "" "{each}"' for each in patterns),
            'LIST "a/" %',
            'LSUB "a/" %',
            'LIST "" ""',
            'LSUB "" ""',
            'LIST () "" ""',
            'LIST "" ("a/*" "p" "a/x")',
            'LIST "" * RETURN (SUBSCRIBED CHILDREN SPECIAL-USE)',
            'LIST (SPECIAL-USE) "" *',
            'LIST (REMOTE) "" % RETURN ()',
            'LIST "" % RETURN (STATUS (MESSAGES UNSEEN))',
            'LIST (SUBSCRIBED RECURSIVEMATCH) "" p RETURN (STATUS (MESSAGES))',
            'LIST (RECURSIVEMATCH) "" *',
            'LIST (NOTHING) "" *',
            'LIST "" * RETURN (NOTHING)',
            "NAMESPACE",
        )

    async def test_changes_of_folders(self):
        await self.compare(
            *(f"CREATE {name}" for name in ("a", "a/b", "old/x", "gone", "taken")),
            "SUBSCRIBE gone",
            "DELETE gone",
            'LSUB "" g*',
            'LIST (SUBSCRIBED) "" g*',
            'LIST "" g*',
            "CREATE gone",
            'LIST "" g* RETURN (SUBSCRIBED)',
            "UNSUBSCRIBE gone",
            'LSUB "" g*',
            "UNSUBSCRIBE nothing",
            "SUBSCRIBE nothing",
            "DELETE a",
            "DELETE a",
            "SELECT a",
            "CREATE a",
            "RENAME a new/a",
            "RENAME old taken",
            "RENAME nothing other",
            "RENAME old older",
            "DELETE INBOX",
            'LIST "" * RETURN (CHILDREN)',
            "DELETE older/x",
            'LIST "" old*',
            "SUBSCRIBE taken",
            "RENAME taken renamed",
            Differs(
                'LIST (SUBSCRIBED) "" (taken renamed)',
                "renamed",
                "the subscription follows the folder, or a folder renamed on the pages would disappear",
            ),
            _append(HELLO),
            "RENAME INBOX 2026",
            "STATUS INBOX (MESSAGES)",
            "STATUS 2026 (MESSAGES)",
            "RENAME Sent Outbox",
            Differs("DELETE Junk", "NO", "the pages and the delivery need the special folders"),
        )

    async def test_structures(self):
        sections = ["", "HEADER", "TEXT", "1", "2", "1.MIME", "2.MIME", "1.2", "2.2"]
        sections += ["1.HEADER", "1.TEXT", "2.HEADER", "2.TEXT", "2.HEADER.FIELDS (FROM)"]
        sections += ["HEADER.FIELDS (subject X-Twice X-Empty To)", "HEADER.FIELDS.NOT (Subject)"]
        items = ["RFC822.SIZE", "ENVELOPE", "BODY", "BODYSTRUCTURE"]
        items += [f"BODY.PEEK[{each}]" for each in sections]
        items += [f"BINARY.{kind}[{each}]" for kind in ("PEEK", "SIZE") for each in ("", "1", "2")]
        commands = [*map(_append, STRUCTURES.values()), "EXAMINE INBOX"]
        for number, name in enumerate(STRUCTURES, 1):
            reason, ours = _STRUCTURE_DIFFERENCES.get(name, ("", {}))
            inner = [f"BODY.PEEK[{each}]" for each in _INNER_SECTIONS.get(name, [])]
            for item in items + inner:
                command = f"FETCH {number} {item}"
                commands.append(Differs(command, ours[item], reason) if item in ours else command)
        await self.compare(*commands)

    async def test_envelopes(self):
        differences = {
            "no domain": ("'root', ''", "Dovecot invents the domain MISSING_DOMAIN"),
            "route": ("None, None, 'a'", "routes are to be ignored (RFC 5322, 4.4)"),
        }
        await self.compare(
            *map(_append, ENVELOPES.values()),
            "EXAMINE INBOX",
            *(
                Differs(f"FETCH {number} ENVELOPE", *differences[name])
                if name in differences
                else f"FETCH {number} ENVELOPE"
                for number, name in enumerate(ENVELOPES, 1)
            ),
        )

    async def test_forms_of_fetch(self):
        await self.compare(
            *[_append(HELLO)] * 5,
            "SELECT INBOX",
            *(f"FETCH 1 {macro}" for macro in ("ALL", "FAST", "FULL", "(ALL)", "()")),
            *(f"FETCH {each} UID" for each in ("*", "4:2", "1,1,2", "*:4", "0")),
            Differs(
                "FETCH 4:9 UID", "'5'", "Dovecot refuses numbers beyond the last, we skip them"
            ),
            *(f"UID FETCH {each} FLAGS" for each in ("9:*", "9", "1:4294967295")),
            "fetch  1  (flags  uid UID ) ",
            *(f"FETCH 1 BODY.PEEK[]<{each}>" for each in ("0.5", "40.100", "999.1")),
            "FETCH 1 (BODY.PEEK[TEXT]<0.2> BODY.PEEK[TEXT]<2.2> BINARY.PEEK[1]<1.2>)",
            "FETCH 1 BODY.PEEK[HEADER.FIELDS (Subject Nothing)]<3.4>",
            "FETCH 1 BODY.PEEK[HEADER.FIELDS ()]",
            "FETCH 1 RFC822.HEADER",
            "FETCH 1 RFC822.TEXT",
            "FETCH 2 RFC822",
            "UID FETCH 3 (FLAGS BODY[1])",
            "FETCH 4 BINARY[1]",
            "FETCH 1:* FLAGS",
            "EXAMINE INBOX",
            "FETCH 5 (BODY[] FLAGS)",
        )

    async def test_append(self):
        binary = b"Content-Type: application/x\r\nContent-Transfer-Encoding: binary\r\n\r\na\0\nb"
        await self.compare(
            _append(HELLO, options='(\\Seen $Own) " 1-Jan-2020 23:30:00 +0000" '),
            _append(HELLO, options='() "1-jan-1999 00:00:00 +0000" '),
            _append(HELLO, options='"01-Jan-2020 23:30:00 -0800" '),
            b'APPEND INBOX "20-Dec-2026 12:00:00 +0000" ' + literal(binary, b"~"),
            _append(HELLO, "nothing"),
            _append(HELLO, options="(\\Nothing) "),
            _append(b""),
            "SELECT INBOX",
            "FETCH 1:2 (FLAGS INTERNALDATE)",
            "FETCH 3 INTERNALDATE",
            "FETCH 4 (BODY.PEEK[] BINARY.PEEK[1] BINARY.PEEK[])",
            _append(HELLO),
        )

    async def test_changes_of_messages(self):
        await self.compare(
            *[_append(HELLO)] * 8,
            "SELECT INBOX",
            "STORE 1:2 +FLAGS (\\Seen $Forwarded)",
            "STORE 1 -FLAGS \\seen $forwarded",
            "STORE 8 +FLAGS ($Forwarded)",  # Dovecot also lists keywords that are no longer used.
            "UID STORE 2 FLAGS ()",
            "STORE 3,5,7 FLAGS.SILENT (\\Deleted)",
            "STORE 1 +FLAGS (\\Nothing)",
            "UID EXPUNGE 4:5",
            "COPY 1:3,6 Archive",
            "UID COPY 99 Archive",
            "COPY 1 nothing",
            "MOVE 1 nothing",
            "UID MOVE 2 Trash",
            "COPY 1 INBOX",
            "UNSELECT",
            "EXAMINE INBOX",
            "CLOSE",
            "SELECT INBOX",
            "CHECK",
            "CLOSE",
            "FETCH 1 FLAGS",
            "SELECT INBOX",
            "UID SEARCH ALL",
            "STATUS Archive (MESSAGES UNSEEN SIZE)",
            "SELECT Archive",
            "FETCH 1:* (FLAGS INTERNALDATE)",
        )

    async def test_modification_sequences(self):
        await self.compare(
            *[_append(HELLO)] * 5,
            "SELECT INBOX (QRESYNC (1 1))",
            "SELECT INBOX (CONDSTORE)",
            "UID STORE 1 +FLAGS (\\Flagged)",
            "UID STORE 1 +FLAGS.SILENT (\\Draft)",
            Differs("STORE 1 +FLAGS (\\Answered)", "UID", "RFC 7162, 3.1 asks for the UID"),
            "STORE 1:2 (UNCHANGEDSINCE 0) +FLAGS (\\Deleted)",
            "UID STORE 2 (UNCHANGEDSINCE 999999) +FLAGS.SILENT (\\Deleted)",
            Differs("FETCH 3 BODY[TEXT]", "UID", "the same"),
            "FETCH 1:* UID (CHANGEDSINCE 1)",
            "FETCH 1:* (BODY[TEXT]) (CHANGEDSINCE 999999)",
            "SEARCH UNSEEN",
            "SEARCH MODSEQ 1",
            'SEARCH MODSEQ "/flags/\\\\draft" all 999999',
            "SEARCH RETURN (MIN) MODSEQ 1",
            "SORT (SIZE) UTF-8 MODSEQ 1",
            "UID FETCH 1:* FLAGS (CHANGEDSINCE 1 VANISHED)",
            "ENABLE QRESYNC NOTHING",
            "EXPUNGE",
            "UID MOVE 4 Trash",
            "UID FETCH 1:5 FLAGS (VANISHED CHANGEDSINCE 1)",
            "UID FETCH 1:* FLAGS (VANISHED)",
            "SELECT INBOX (CONDSTORE QRESYNC (1 1 1:5 (1,2 1,3)))",
        )

    async def test_searches_sorting_and_threads(self):
        keys = [
            "ALL",
            "2:4,20:*",
            "UID 3:5 NOT 4",
            "OR SUBJECT lunch (FROM e@ UNSEEN)",
            "LARGER 400",
        ]
        keys += ["SUBJECT ZEBRA", "TO person79", "TO Lab", "CC b@", 'HEADER In-Reply-To ""']
        keys += ["SENTON 16-Dec-2026", 'SENTSINCE "17-Dec-2026"', "ON 20-Dec-2026"]
        orders = ["ARRIVAL", "CC", "DATE", "FROM", "SIZE", "SUBJECT", "TO", "SUBJECT REVERSE DATE"]
        await self.compare(
            *map(_append, CONVERSATIONS),
            "SELECT INBOX",
            *(f"SEARCH {each}" for each in keys),
            *(f"UID SEARCH RETURN (MIN MAX COUNT ALL) {each}" for each in keys),
            b"SEARCH CHARSET UTF-8 SUBJECT " + literal("äpfel".encode()),
            b"SEARCH CHARSET ISO-8859-1 FROM " + literal("Émile".encode("latin-1")),
            "SEARCH CHARSET nothing ALL",
            "SEARCH RETURN () SUBJECT nothing",
            "SEARCH RETURN (SAVE MIN MAX) SUBJECT lunch",
            "FETCH $ UID",
            "UID SEARCH OR $ 3",
            *(f"SORT ({each}) UTF-8 ALL" for each in orders),
            *(f"UID SORT (REVERSE {each}) US-ASCII 2:*" for each in orders),
            "SORT (DATE) UTF-8 SUBJECT nothing",
            "SORT (REVERSE) UTF-8 ALL",
            *(f"THREAD REFERENCES UTF-8 {each}" for each in keys),
            "UID THREAD REFERENCES UTF-8 NOT 2",
        )
