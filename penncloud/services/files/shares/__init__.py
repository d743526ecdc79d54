"""The `shares` and public `links` of an owner, with their `share_options` and `caches`."""
