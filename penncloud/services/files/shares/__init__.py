"""The `shares` and public `links` of an owner, with their `share_options`.

`shared_entries` remembers where the entries are that recipients ask for, and `summaries` what is shared.
"""
