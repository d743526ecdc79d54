"""Tests of the floating address."""
