"""The mail service. Start reading at `feature`, which builds all its parts.

- `message`: reading, showing and writing the text of a message
- `addresses`: who gets the mail for an address; aliases
- `authentication`: SPF, DKIM, DMARC and the other checks of senders
- `domain_reports`: the DMARC and TLS reports of other servers
- `delivery`: the steps that a received message goes through; forwarding
- `junk`: the spam filter
- `settings`: filters, forwarding addresses, signature and other choices of the owner
- `filter_runs`: applying a filter to existing mail
- `mailbox`, `bulk_changes`, `label_deletion`: folders, messages, flags and labels
- `sharing`: who may use a mailbox; the mailboxes of groups
- `delegation`, `assignments`: access to a colleague's mailbox; the assignees of conversations
- `conversations`, `search`, `notifications`: grouping, finding and announcing messages
- `sending`, `sending_limits`, `queue`: drafts, templates, outgoing mail and vacation replies
- `merge`: a personal message for each row of a table
- `later`: snoozed and scheduled messages
- `lists`, `list_feature`: groups that are mailing lists
- `unsubscribing`: leaving mailing lists elsewhere
- `other_accounts`: fetching and sending through accounts at other providers
- `trace`, `remote_text`: the mail log; removing credentials from the responses of other servers
- `storage`: the bodies of messages
- `maintenance`: background jobs and expiry
- `imports`, `export`, `backups`, `leaving`: all mail of an owner at once
- `administration`: changes of aliases and the queue by administrators
- `dependents`: the settings of others that end with a deleted address
"""
