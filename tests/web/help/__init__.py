"""Tests of `penncloud.web.help`."""
