"""Compares the responses of two releases to a case. What only the later one has is no difference.

First each response gets a structure, and loses what differs between any two clouds: ids, ports and times.
"""

import json
import re
from datetime import UTC, datetime
from html import unescape
from xml.etree import ElementTree

MISSING = "(missing)"
_HEADERS = (
    *("location", "content-type", "content-disposition", "content-range", "allow", "dav"),
    *("www-authenticate", "cache-control", "accept-ranges", "x-oc-mtime", "tus-version"),
)
# Of these, only the type is compared. Sizes include ids, compressed times and the cloud's own texts.
_OPAQUE_KEYS = re.compile(
    r"(\w+_)?(version|pid|port|cursor)|seen_s|(quota-)?used([_-]bytes)?|used_bytes_by_feature"
)
_DAY_S = 86_400
# Times that are so close to the replay come from the clock. The cases use earlier and later ones.
_NEAR_S = 3 * 366 * _DAY_S
_ISO_TIME = re.compile(r"\b\d{4}-?\d\d-?\d\d([T ]\d\d:?\d\d(:?\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)?)?\b")
_UNIX_TIME = re.compile(r"\b\d{10}(\d{3}|\.\d+)?\b")
# It is a random number, which can look like a Unix time.
_SHARE_ID = re.compile(r'(<id>|"id": ?")\d+')
_CHANCE = {
    r"(localhost|127\.0\.0\.1)(:|%3A)\d+": "<host>",
    r"(\w{3}, )?\d\d?[ -]\w{3}[ -]20(2[5-9]|3\d) \d\d:\d\d:\d\d": "<time>",
    r"\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b": "<id>",
    r"(?<![0-9a-zA-Z])[0-9a-fA-F]{12,}|(?<=scheduled)[0-9a-f]{10}": "<id>",
    # Shorter ones, but no round numbers or days.
    r"\b(?!\d*0000|20\d\d[01]\d[0-3]\d\b)[0-9a-f]{8,11}\b": "<id>",
    r"(?<=/versions/<file>/)\d+": "<version>",
    # The store numbers all changes, so these depend on the work in the background.
    r"(MODSEQ \(?|^\+OK;|^\+VAL;|^-MISMATCH;(?!0)|^zzrow;[^;]*;|(?<=>|m)-(?=\d+\"))\d+": r"\1<version>",
    r"(?<![\w-])(?=[\w-]*[A-Z][\w-]*[A-Z])(?=[\w-]*[a-z])[\w-]{22,}": "<id>",
}


class Simplifier:
    """Simplifies the responses of one cloud. `variables` has the texts that are known to differ."""

    def __init__(self, variables, now):
        # The number of a port can also be a quota or part of a time, so it is masked only after its host.
        named = {
            text: name
            for name, text in variables.items()
            if len(text) > 3 and not name.endswith("_port")
        }
        self._variables = sorted(named.items(), key=lambda each: -len(each[0]))
        self._now = now

    def response(self, raw):
        if "reply" in raw:
            return {"reply": self._lines(raw["reply"])}
        if "output" in raw:  # The wording on stderr is no interface.
            return {"status": raw["status"], "output": self._content(raw["output"])}
        headers = {x: self._text(raw[f"header {x}"]) for x in _HEADERS if f"header {x}" in raw}
        return {"status": raw["status"], **headers, "body": self._body(raw)}

    def _body(self, raw):
        kind, body = raw.get("header content-type", ""), raw["body"]
        if kind.startswith("text/html"):
            return _shown_data(body)
        if "\0" in body or re.search("image/|javascript|css", kind):
            return "(binary, or part of a page)"
        return self._content(body)

    def _content(self, text):
        if "share_type" in text:
            text = _SHARE_ID.sub(r"\g<1>0123456789abcdef", text)
        try:
            if text.startswith(("{", "[")):
                return self._json(json.loads(text))
            if text.startswith("<"):
                return self._xml(ElementTree.fromstring(text))
        except ValueError, ElementTree.ParseError:
            pass
        return self._lines(text)

    def _json(self, value):
        if isinstance(value, dict):
            value = _merged_schema(value) if "anyOf" in value else value
            return {
                self._text(key): self._field(key, self._json(each)) for key, each in value.items()
            }
        if isinstance(value, list):
            return list(map(self._json, value))
        if isinstance(value, str):
            return _shown_data(value) if re.search(r"<\w+ class=", value) else self._text(value)
        simple = self._text(str(value))
        return value if simple == str(value) else simple

    def _field(self, key, value):
        return type(value).__name__ if _OPAQUE_KEYS.fullmatch(key) else value

    def _xml(self, element):
        """Return the children by their names. In WebDAV, their path or status is part of the name."""
        if not len(element):
            text = element.text or ""
            content = self._lines(text) if "\n" in text.strip() else self._text(text)
            return {"text": content, **element.attrib} if element.attrib else content
        children = {}
        for child in element:
            label = child.findtext("{DAV:}href") or child.findtext("{DAV:}status") or ""
            name = f"{child.tag.rpartition('}')[2]} {self._text(label)}".strip()
            children.setdefault(name, []).append(self._field(name, self._xml(child)))
        return {name: found[0] if len(found) == 1 else found for name, found in children.items()}

    def _lines(self, text):
        unfolded = text.replace("\r\n ", "")
        return Lines(re.sub(" +", " ", x).strip() for x in self._text(unfolded).splitlines())

    def _text(self, text):
        for value, name in self._variables:
            text = text.replace(value, f"<{name}>")
        text = _ISO_TIME.sub(self._iso_time, text)
        text = _UNIX_TIME.sub(self._unix_time, text)
        for pattern, replacement in _CHANCE.items():
            text = re.sub(pattern, replacement, text, flags=re.MULTILINE)
        return text

    def _iso_time(self, found):
        try:
            time = datetime.fromisoformat(found[0])
        except ValueError:
            return found[0]
        return self._relative(time.replace(tzinfo=time.tzinfo or UTC).timestamp()) or found[0]

    def _unix_time(self, found):
        return self._relative(int(found[0][:10])) or found[0]

    def _relative(self, seconds):
        """Steps of ten days show a changed default, and do not depend on the time of day."""
        offset_s = seconds - self._now
        return f"<in {round(offset_s / _DAY_S / 10) * 10} days>" if abs(offset_s) < _NEAR_S else ""


class Lines(list):
    """The lines of a text. A later release can add others between them."""


def _merged_schema(schema):
    """Merge the alternatives of a JSON schema, so that an additional one hides nothing of the others."""
    merged = {key: value for key, value in schema.items() if key != "anyOf"}
    for alternative in schema["anyOf"]:
        each = _merged_schema(alternative) if "anyOf" in alternative else alternative
        values = sorted(merged.get("enum", []) + each.get("enum", []), key=str)
        merged |= {"nullable": True} if each == {"type": "null"} else each
        if values:
            merged["enum"] = values
    return merged


def _shown_data(html):
    return dict.fromkeys(re.findall(r"\bzz[a-z]+\b", unescape(html)), "shown")


def differences(old, new, path=""):
    """Yield the path and both values wherever `new` lacks something of `old`."""
    if isinstance(old, dict) and isinstance(new, dict):
        if "status" in old and not path and old["status"] != new["status"]:
            yield ".status", old["status"], new["status"]
            return
        for key, value in old.items():
            yield from differences(value, new.get(key, MISSING), f"{path}.{key}")
    elif isinstance(old, Lines) and isinstance(new, Lines):
        rest = iter(new)
        if not all(line in rest for line in old):
            lost = [line for line in old if line not in new]
            yield path, lost or "(another order)", [line for line in new if line not in old]
    elif isinstance(old, list) and isinstance(new, list):
        yield from _list_differences(old, new, path)
    elif old != new:
        yield path, old, new


def _list_differences(old, new, path):
    if len(old) == len(new):
        pairs = zip(old, new, strict=True)
        found = [each for a, b in pairs for each in differences(a, b, f"{path}[]")]
        if not found:
            return
    lost, added = [], list(new)
    for item in old:
        same = [each for each in added if not any(differences(item, each, "[]"))]
        if same:
            added.remove(same[0])
        else:
            lost.append(item)
    if len(lost) != len(added):
        yield path, lost, added
    elif not lost:
        yield path, "(an order)", "(another order)"
    else:
        for item in lost:
            counts = [len(list(differences(item, each, "[]"))) for each in added]
            most_similar = added.pop(counts.index(min(counts)))
            yield from differences(item, most_similar, f"{path}[]")
