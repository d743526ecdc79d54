"""People and groups from an LDAP directory, such as OpenLDAP or Active Directory.

`client` speaks the protocol, `reading` asks the questions, and `entries` interprets the answers. `plans`
compares them with the cloud, and the job in `following` makes the changes. `logins` checks passwords.
Pages and commands use `administration`. The cloud never writes to the directory.
"""
