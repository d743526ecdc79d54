"""Typed access to the table. A kind of row declares its columns once, and only it knows their bytes.

    MEMO_ROWS = RowKind("memos/{owner}", "The memos of an owner.")
    COUNT = MEMO_ROWS.column("count", COUNTER, "the memos")
    MEMOS = MEMO_ROWS.columns("memo/BOOK/ID", json_of(Memo), "a memo", key=(TEXT, TEXT))

    row = MEMO_ROWS.open(table, owner)
    await row.mutate([MEMOS[book, memo.id].put(memo), COUNT.add(1)])
    memo = await row.get(MEMOS[book, memo_id])
    await row.update(MEMOS[book, memo_id], rename)
    async for each in row.scan(MEMOS.under(book).after(last_id)):
        print(each.key, each.value)

`Row` has the guarantees and errors of `Table`: one row in a mutation, and no query language.
"""

from penncloud.services.base.records._cache import (
    CachedReads,
    RowCache,
    current_reading,
    valid_until,
)
from penncloud.services.base.records._codecs import (
    BYTES,
    COUNTER,
    HEX,
    INTEGER,
    MARK,
    TEXT,
    Codec,
    digest,
    digits,
    hex_digits,
    json_of,
    msgpack_of,
    worded_json_of,
)
from penncloud.services.base.records._columns import Column, Columns, Record, Slot, Span
from penncloud.services.base.records._identities import (
    IS_ACCOUNT_KEY,
    UNKNOWN,
    AccountKey,
    Identity,
    identity_of,
    name_of,
)
from penncloud.services.base.records._kinds import USED, Declaration, Layout, RowKind
from penncloud.services.base.records._large_values import LargeValues, lacks_digest, with_digest
from penncloud.services.base.records._logs import ChangeLog, LogExpired
from penncloud.services.base.records._rows import WHOLE_ROW, Loaded, ReadOnlyRow, Records, Row
from penncloud.store.table import Range

__all__ = [
    "BYTES",
    "COUNTER",
    "HEX",
    "INTEGER",
    "IS_ACCOUNT_KEY",
    "MARK",
    "TEXT",
    "UNKNOWN",
    "USED",
    "WHOLE_ROW",
    "AccountKey",
    "CachedReads",
    "ChangeLog",
    "Codec",
    "Column",
    "Columns",
    "Declaration",
    "Identity",
    "LargeValues",
    "Layout",
    "Loaded",
    "LogExpired",
    "Range",
    "ReadOnlyRow",
    "Record",
    "Records",
    "Row",
    "RowCache",
    "RowKind",
    "Slot",
    "Span",
    "current_reading",
    "digest",
    "digits",
    "hex_digits",
    "identity_of",
    "json_of",
    "lacks_digest",
    "msgpack_of",
    "name_of",
    "valid_until",
    "with_digest",
    "worded_json_of",
]
