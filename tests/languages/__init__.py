"""Tests of the translations, and the tool that collects the texts."""
