"""Tests of the scripts in static/js, which `npm test` runs."""
