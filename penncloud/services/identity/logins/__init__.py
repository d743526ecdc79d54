"""Authentication: login methods, sessions, and revoking credentials.

- Start at `authentication` to check credentials, at `credential_issuer` to add some, and at
  `revocation` to end all.
- `ways` defines the interface of a login method (a "way"). `typed_passwords`, `app_passwords`, `api_tokens`
  and `passkeys` implement it.
- `sessions`, `app_logins` and `login_tokens` result from a login, and `two_factor` completes a login.
- `requesters` and `login_watches` stop requests and connections whose login has ended.
- `known_clients` lists where an account has logged in, and `login_log` records logins.
- `secrets` declares what a stolen disk reveals.
"""
