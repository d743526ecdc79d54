"""Writes ACLs as Linux returns them in extended attributes."""

import struct

_NO_ID = 0xFFFFFFFF


def posix_acl(groups, *, mask=5, others=0):
    """Return an ACL that gives permission bits to groups by their IDs, and none to the file's group."""
    named = [(0x08, bits, group) for group, bits in sorted(groups.items())]
    entries = [
        (0x01, 7, _NO_ID),
        (0x04, 0, _NO_ID),
        *named,
        (0x10, mask, _NO_ID),
        (0x20, others, _NO_ID),
    ]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *each) for each in entries)


def nfs_acl(*entries):
    """Return an ACL of NFSv4. An entry has the type, the flags, the mask and the name."""
    data = struct.pack(">I", len(entries))
    for *numbers, name in entries:
        data += struct.pack(">4I", *numbers, len(name)) + name + bytes(-len(name) % 4)
    return data


def sid(authority, *numbers):
    head = bytes([1, len(numbers)]) + authority.to_bytes(6)
    return head + struct.pack(f"<{len(numbers)}I", *numbers)


def security_descriptor(owner, *entries):
    """Return the permissions of Windows. An entry has the type, the flags, the mask and the SID."""
    data = b"".join(
        struct.pack("<BBHI", kind, flags, 8 + len(who), mask) + who
        for kind, flags, mask, who in entries
    )
    header = struct.pack("<BBH4I", 1, 0, 0x8004, 20, 0, 0, 20 + len(owner))
    return header + owner + struct.pack("<BBHHH", 2, 0, 8 + len(data), len(entries), 0) + data
