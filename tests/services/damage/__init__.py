"""Tests of naming, reporting and healing damaged data."""
