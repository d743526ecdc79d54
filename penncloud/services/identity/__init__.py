"""Users, groups, logins and permissions. `services` and `Common` build these services.

- Storage: `rows`, and `credentials` for the secrets in an account's row.
- Users and groups: `accounts`, `passwords`, `groups`; `user_names` parses their names as typed.
- For open connections: `group_changes` tells whom a change of a group affects, and `group_watches` when.
- Renames: `renaming` performs them, and `renamed_users` translates between usernames and keys.
- For features: `grants`, `audiences`, `quotas`, `people` with their `profiles`, `presence`, and `meetings`.
- Public links: `links`.
- For administrators: `administration` (the use cases), `invitations`, `cloud_settings`.
- Authentication: `logins` and `oidc`.
- Helpers: `meeting_address` for the settings, `regions` for profiles, `zxcvbn_internals` for passwords.
- `feature` declares the feature.
"""
