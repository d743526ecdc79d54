"""Who the users and groups are, how they log in, and what they may use. `Common` builds these services.

- Stored: `rows`, and `credentials` for the secrets in the row of an account.
- Owners: `accounts`, `passwords`, `groups`; `user_names` reads their names as they are typed.
- For features: `grants`, `quotas`, `people` with their `profiles`, and `presence`.
- For administrators: `administration` (the use cases), `invitations`, `public_links`, `cloud_settings`.
- Getting in: `logins` and `oidc`.
"""
