"""Only the layer of records and a few named modules work with the bytes of cells.

`python -m tests.structure.test_records [PATH...]` lists the places that break this rule.
"""

import ast
import re
import sys
from pathlib import Path

from twisted.trial.unittest import SynchronousTestCase

from penncloud.store.table import Table

_PACKAGE = Path(__file__).resolve().parents[2] / "penncloud"
_CHECKED = ("services", "web", "smtp", "imap", "lb", "cli")
_RAW = (
    "services/base/records/",
    "services/base/read_ahead.py",  # is a table itself
    "services/base/blobs.py",
    "services/base/references.py",  # finds blobs in the cells of a backup
    "services/backups/storage/",
    "services/cluster/cell_browser.py",  # the raw view
    "services/damage/cells.py",  # rewrites cells of any type
    "services/damage/healing.py",
    "services/damage/recovered_cells.py",  # merges the files of a server with a backup
    "services/damage/recovery.py",
    "services/migrations/mail_settings.py",  # compares the stored bytes with the new format
    "cli/backups/_restore_check.py",  # checks the cells of a backup
    "cli/exporting/stopped_machine.py",  # reads the files of a server
    "cli/diagnosis/kv.py",
    "cli/diagnosis/lsm.py",
)
_IMPORTS = {"Cell", "Page", "Range", "after", "appended_column", "prefix_stop"}
_IMPORTS |= {"scan_all", "delete_all"}
# These can be named as types.
_OPERATIONS = {"AddToCell", "AppendCell", "DeleteCell", "IfValue", "IfVersion", "PutCell", "Column"}
_METHODS = {name for name in vars(Table) if not name.startswith("_")} - {"poll_watches"}


def _raw_use(node):
    match node:
        case ast.ImportFrom(module=module, names=names) if module.startswith("penncloud.store."):
            return ", ".join(each.name for each in names if each.name in _IMPORTS)
        case ast.ImportFrom(module=module) if ".records._" in module:
            return module
        case (
            ast.Call(func=ast.Name(id="map"), args=[ast.Name(id=name), *_])
            | ast.Call(func=ast.Name(id=name))
        ):
            return name if name in _OPERATIONS else ""
        case ast.Attribute(attr="cell" | "col" as name):
            return name
        case ast.Attribute(value=ast.Name(id=owner) | ast.Attribute(attr=owner), attr=name):
            return name if name in _METHODS and re.fullmatch(r"(.*_)?table", owner) else ""
    return ""


def raw_uses(source):
    return sorted((x.lineno, use) for x in ast.walk(ast.parse(source)) if (use := _raw_use(x)))


def _faults(folders):
    for folder in folders:
        for path in sorted((_PACKAGE / folder).rglob("*.py")):
            if not (name := str(path.relative_to(_PACKAGE))).startswith(_RAW):
                yield from (f"{name}:{line}: {use}" for line, use in raw_uses(path.read_text()))


class RawAccessTests(SynchronousTestCase):
    def test_only_the_named_modules_use_the_table_directly(self):
        self.assertEqual(list(_faults(_CHECKED)), [])

    def test_named_modules_exist(self):
        self.assertEqual([each for each in _RAW if not (_PACKAGE / each).exists()], [])

    def test_each_form_is_noticed(self):
        for source in (
            "from penncloud.store.table import scan_all",
            "self._common.table.get(row, column)",
            "row.mutate([PutCell(b'a', b'')])",
            "map(DeleteCell, names)",
            "int(record.cell.value)",
        ):
            self.assertEqual(len(raw_uses(source)), 1, source)


if __name__ == "__main__":
    print(*_faults(sys.argv[1:] or _CHECKED), sep="\n")
