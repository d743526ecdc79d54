"""Sign-ups, invitations and forgotten passwords. `feature` builds the services.

- `sign_ups`: visitors create their own accounts.
- `imports`: administrators invite a list. `people_lists` reads it, with `people_columns`;
  `plans` compares it with the accounts and earlier invitations.
- `recovery`: links for a first or a forgotten password.
- `first_steps`: the checklists of new users and administrators.
"""
