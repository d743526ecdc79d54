"""Sizes in texts for people."""

from __future__ import annotations


def size_text(size_bytes: int) -> str:
    """Return a size in decimal units, for example "1.5 MB"."""
    if size_bytes < 1000:
        return f"{size_bytes} B"
    size = float(size_bytes)
    for unit in ("kB", "MB", "GB", "TB"):
        size /= 1000
        if size < 999.5:
            return f"{size:.1f} {unit}" if size < 9.95 else f"{size:.0f} {unit}"
    return f"{size / 1000:.1f} PB"
