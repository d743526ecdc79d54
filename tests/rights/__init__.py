"""The table of rights: every role by every operation. See docs/developing/rights.md."""
