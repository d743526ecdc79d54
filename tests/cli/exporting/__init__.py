"""Tests of the commands that write exports to the local disk."""
