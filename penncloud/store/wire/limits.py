"""Limits of the protocol, as documented in docs/reference/wire-protocol.md."""

from typing import Final

# Names, before percent-encoding.
MAX_ROW_BYTES: Final = 1024
MAX_COL_BYTES: Final = 1024
# The column of an appended cell is the prefix and 16 hexadecimal digits.
MAX_PREFIX_BYTES: Final = MAX_COL_BYTES - 16
MAX_VALUE_BYTES: Final = 1024 * 1024
# A line without its values. Encoded names can have three times their size.
MAX_HEADER_BYTES: Final = 8 * 1024
# A value that is too large is skipped up to this size. Beyond it, the connection is closed.
MAX_DISCARD_BYTES: Final = 64 * 1024 * 1024
# Operations of a MUTA, and the total size of their values.
MAX_MUTATIONS: Final = 256
MAX_MUTATION_BYTES: Final = 4 * 1024 * 1024
# Columns and ranges of a GETM.
MAX_GET_CELLS: Final = 256
MAX_GET_RANGES: Final = 8
# Cells in the reply to a scan, and the total size of their values (also for GETM). One cell may exceed it.
MAX_SCAN_CELLS: Final = 1000
MAX_SCAN_BYTES: Final = 2 * 1024 * 1024
# Rows of a STAMPS.
MAX_STAMP_ROWS: Final = 256
# Rows watched on a connection.
MAX_WATCHES: Final = 40_000
# Text of an -ERR.
MAX_TEXT_BYTES: Final = 1024
# Id of TRAC.
MAX_TRACE_BYTES: Final = 64
# Client of RQID.
MAX_CLIENT_BYTES: Final = 64
# Numbers, such as versions and `seq` of RQID. Counters go from -MAX_COUNTER to MAX_COUNTER.
MAX_COUNTER: Final = 2**63 - 1
