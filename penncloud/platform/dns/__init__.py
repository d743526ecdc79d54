"""Lookups in DNS, and the records of a zone."""
