"""Finds what a save has lost, although the user has not deleted it.

The editor is the program that is being checked. So, where that is possible, the edits are inferred from a
diff of the `contents`:

1. An item is missing if the new file has fewer of its kind and key. A moved item is not missing.
2. The user has deleted a missing item if text that touches it is gone too. Typing beside an item does not
   excuse its loss, and neither does a deletion elsewhere in its paragraph.
3. The user has deleted a visible item, such as a picture, if nothing else has changed: only edits are saved.
4. No edit changes a style, or deletes one, a list definition, or a part that belongs to no item.
5. No edit changes the text of a content control that is linked to data.
6. No edit adds to somebody's tracked changes, see `authorship`.

In the files, lost text looks exactly like deleted text. So the tab counts the letters and digits that edits
have taken off its pages, and the new file must not lack more. Lost formatting is not found;
`bench.word_survival` looks for it with known edits. A false alarm costs a confirmation, and a missed loss can
cost the content, so doubtful cases are reported.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from itertools import chain
from typing import Final

from rapidfuzz.distance import Levenshtein, Postfix, Prefix

from penncloud.services.word.authorship import count_misattributed
from penncloud.services.word.contents import Contents, Item, Token, text_of
from penncloud.services.word.package import Package, is_xml
from penncloud.services.word.protocol import LossKind

# The editor shows these, so users can delete them without any text.
_VISIBLE: Final = frozenset(
    {"picture", "shape", "equation", "footnote", "endnote", "field", "link", "control", "header"}
)
# A shorter text can be deleted in one place and typed in another by chance.
_MIN_MOVED_CHARS: Final = 30


def check_changed_parts(old: Package, new: Package) -> None:
    """Raise an error if the editor has written malformed XML. Word would not open the file."""
    for part, entry in new.parts.items():
        if is_xml(part) and (part not in old.parts or old.parts[part].CRC != entry.CRC):
            new.tree(part)


def compare(
    old: Contents, new: Contents, deleted_letters: int | None = None, restored_characters: int = 0
) -> dict[LossKind, int]:
    """Return how much content of each kind the new file has lost. Text needs `deleted_letters`."""
    missing = Counter(old.items()) - Counter(new.items())
    deleted = _deleted_items(old, new, missing) if missing else Counter()
    lost_items = missing - deleted
    losses: Counter[LossKind] = Counter()
    losses["comment"] = _count_lost_comments(old, new, missing, lost_items)
    losses.update(each.kind for each in lost_items.elements() if each.kind != "comment")
    losses["control"] += _count_replaced_bound_texts(old, new)
    if deleted_letters is not None:
        losses["text"] = max(_count_missing_letters(old, new) - deleted_letters, 0)
    losses["authorship"] = max(count_misattributed(old, new) - restored_characters, 0)
    losses["part"] = _count_lost_parts(old, new)
    losses["style"] = len(old.definitions - new.definitions)
    return {kind: count for kind, count in losses.items() if count}


def _deleted_items(old: Contents, new: Contents, missing: Counter[Item]) -> Counter[Item]:
    """Return the missing items that the user has deleted."""
    changes = list(_changed_tokens(old, new))
    if _is_deletion_of_one_item(changes) and _formatting(old) == _formatting(new):
        return missing
    inserted = "".join(_text(after) for _, after in changes)
    deleted: Counter[Item] = Counter()
    for before, after in changes:
        items = [each for each in before if isinstance(each, Item) and each in missing]
        removed = _removed_text(_text(before), _text(after)) if items else ""
        words = removed.strip()
        if len(words) >= _MIN_MOVED_CHARS and words in inserted:
            continue
        # A paragraph with only a chart looks empty, so its deletion says nothing about the chart.
        deleted.update(each for each in items if words or (removed and each.kind in _VISIBLE))
    return deleted


def _changed_tokens(old: Contents, new: Contents) -> Iterator[tuple[list[Token], list[Token]]]:
    """Yield the old and the new tokens of each change. Paragraphs are aligned first, which is faster."""
    for old_paragraphs, new_paragraphs in _changes(old.paragraphs, new.paragraphs):
        yield from _changes(list(chain(*old_paragraphs)), list(chain(*new_paragraphs)))


def _changes[Element: Hashable](
    old: list[Element], new: list[Element]
) -> Iterator[tuple[list[Element], list[Element]]]:
    """Yield the old and the new elements of each changed range."""
    # rapidfuzz compares hashes, which could collide. So each distinct element gets a number.
    numbers: dict[Element, int] = {}
    old_numbers = [numbers.setdefault(each, len(numbers)) for each in old]
    new_numbers = [numbers.setdefault(each, len(numbers)) for each in new]
    spans: list[tuple[int, int, int, int]] = []
    opcodes = Levenshtein.opcodes(old_numbers, new_numbers).as_list()
    for tag, start, end, new_start, new_end in opcodes:
        if tag == "equal":
            continue
        if spans and _can_be_one_edit(old_numbers, spans[-1][:2], (start, end)):
            spans[-1] = (spans[-1][0], end, spans[-1][2], new_end)
        else:
            spans.append((start, end, new_start, new_end))
    for start, end, new_start, new_end in spans:
        yield old[start:end], new[new_start:new_end]


def _can_be_one_edit(old: list[int], first: tuple[int, int], second: tuple[int, int]) -> bool:
    """Return whether two changed ranges can be one edit.

    If "b¶c¶" becomes "¶", the diff may keep either paragraph end, and keeping the first makes two changes.
    """
    gap = old[first[1] : second[0]]
    if len(gap) <= first[1] - first[0] and old[first[0] : first[0] + len(gap)] == gap:
        return True
    return len(gap) <= second[1] - second[0] and old[second[1] - len(gap) : second[1]] == gap


def _is_deletion_of_one_item(changes: Sequence[tuple[list[Token], list[Token]]]) -> bool:
    if len(changes) != 1:
        return False
    before, after = changes[0]
    items = [each for each in before if isinstance(each, Item)]
    return len(items) == 1 and items[0].kind in _VISIBLE and _text(before) == _text(after)


def _formatting(contents: Contents) -> set[tuple[str, str, str]]:
    """Return the properties of the paragraphs and runs that have text, each with that text."""
    return {
        (text, each.tag, str(sorted(each.items())))
        for part in contents.stories
        for parent in contents.package.tree(part).iter()
        if parent.tag in ("p", "r") and (text := text_of(parent))
        for each in parent.iterfind(f"{parent.tag}Pr//*")
    }


def _text(tokens: Sequence[Token]) -> str:
    return "".join(each for each in tokens if isinstance(each, str))


def _removed_text(before: str, after: str) -> str:
    """Return `before` without the prefix and the suffix that it shares with `after`."""
    start = Prefix.similarity(before, after)
    before, after = before[start:], after[start:]
    end = Postfix.similarity(before, after)
    return before[: len(before) - end]


def _count_missing_letters(old: Contents, new: Contents) -> int:
    """Count the letters and digits of which the new file has fewer. Moved text is not missing."""
    before, after = Counter(old.paragraphs), Counter(new.paragraphs)
    missing: Counter[str] = Counter()
    for paragraph in (before - after).elements():
        # The editor updates page numbers by itself.
        counts = str.isalpha if Item("field") in paragraph else str.isalnum
        missing.update(filter(counts, _text(paragraph)))
    for paragraph in (after - before).elements():
        missing.subtract(_text(paragraph))
    return (+missing).total()


def _count_lost_comments(
    old: Contents, new: Contents, missing: Counter[Item], lost_items: Counter[Item]
) -> int:
    """Count the comments that have lost their text, or the mark without which Word discards them."""
    count = 0
    for comment_id, comment in old.comments.items():
        mark = Item("comment", comment_id)
        is_changed = new.comments.get(comment_id) != comment
        if mark in lost_items or (is_changed and mark not in missing):
            count += 1
    return count


def _count_replaced_bound_texts(old: Contents, new: Contents) -> int:
    """Count the texts that the editor has replaced with the data to which they are linked."""
    return sum(
        len(texts - new.bound_texts[key] - {""})
        for key, texts in old.bound_texts.items()
        if key in new.bound_texts and new.bound_texts[key] - texts
    )


def _count_lost_parts(old: Contents, new: Contents) -> int:
    """Count the parts that are gone, unlinked or, unless they are XML, changed."""

    def is_lost(part: str) -> bool:
        if part not in new.linked_parts:
            return True
        return not is_xml(part) and new.package.parts[part].CRC != old.package.parts[part].CRC

    # An item takes its parts along, but a relationship to a missing part is damage.
    deletable = old.item_parts - new.package.missing_targets
    # The editor has added a relationship, but not its part.
    unwritten = new.package.missing_targets - old.package.missing_targets - old.linked_parts
    return sum(map(is_lost, old.linked_parts - deletable)) + len(unwritten)
