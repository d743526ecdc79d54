"""Each module has a list `ROWS` for the routes of some features, see `tests.edits.table`."""

import pkgutil
from importlib import import_module

ROWS_BY_MODULE = {
    each.name: import_module(f"{__name__}.{each.name}").ROWS
    for each in pkgutil.iter_modules(__path__)
}
