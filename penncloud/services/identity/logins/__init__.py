"""The ways into an account, and how they end.

Enter at `authentication` to check a secret, at `ways_in` to add one, and at `revocation` to end all.
`ways` has their interface, which `typed_passwords`, `app_passwords`, `api_tokens` and `passkeys` implement.
`sessions`, `app_logins` and `login_tokens` follow from a login, and `two_factor` completes one.
`requesters` and `login_watches` stop requests and connections whose login has ended.
`known_clients` lists where an account has logged in, `login_log` records logins, and `secrets`
declares what a stolen disk reveals.
"""
