"""The `shares` and public `links` of an owner, with their `share_options`, `caches` and `audience_index`."""
