"""Public links: one mechanism for files, calendars, forms and booking pages.

A link is stored in the record of its feature, so that one mutation revokes it.

- `link`: the value, `PublicLink`
- `kinds`: the rules, for which a feature declares a `LinkKind`
- `sources`: listing, revoking and pausing, for which a feature implements `PublicLinks`
- `limits`: the expiry and the password
- `access_rules`: restores
- `administration`: the links of all kinds, for administrators

See docs/developing/sharing-and-groups.md.
"""
