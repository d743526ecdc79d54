"""Calls between Chromium and Firefox across real routers, in network namespaces."""
