"""`Identity`: a stored reference to a user or group that does not match a later owner of the name.

The first owner of a name has that name as its identity, so all cells of earlier releases have identities.
Each release of the name makes a random *tag*, and the next owner is `NAME#TAG`. No clock is involved.

A cell that can outlast the owner whom it names has an `Identity`. Get one from `find_identity`, and show it
with `People.identify`. A cell can have a plain name only if the deletion of the owner removes it.

`AccountKey` is the type of a struct's field with such a plain name. A renamed account keeps its first name as
its key, and responses and the output of commands have the current username in each field of this type. In a
message, `i18n.account_name(key)` does the same.
"""

from __future__ import annotations

from typing import Annotated, Final, NewType, TypeAlias

Identity = NewType("Identity", str)
# The default of a field that earlier releases have not stored.
UNKNOWN: Final = Identity("")

IS_ACCOUNT_KEY: Final = object()
# It may also hold the name of a group or guest, or an outside address. Those are shown unchanged.
AccountKey: TypeAlias = Annotated[str, IS_ACCOUNT_KEY]


def identity_of(name: str, tag: str) -> Identity:
    return Identity(f"{name}#{tag}" if tag else name)


def name_of(identity: Identity) -> str:
    """Return the user or group name in an identity. The name may belong to somebody else by now."""
    return identity.partition("#")[0]
