"""The target for the values in an LDAP directory."""

from penncloud.services.identity.accounts import is_valid_name
from penncloud.services.joining.plans import name_for
from penncloud.services.ldap import entries

VALUES = [b"CN=King\\, Ada,ou=\\C3\\A4#'01'B", b"132000000000000000", b"SMTP:a@b.test"]


def ldap_entry(given):
    attributes = (*entries.PERSON_ATTRIBUTES, *entries.GROUP_ATTRIBUTES)
    entry = entries.Entry(given.decode(errors="replace"), {x.lower(): [given] for x in attributes})
    name = name_for(entries.person_of(entry, "uid", 1_700_000_000).login)
    assert not name or is_valid_name(name)
    memberships = entries.Memberships()
    memberships.add_person(entry)
    memberships.add_group(entry)
    assert memberships.group(entry).members == {entry.id}
