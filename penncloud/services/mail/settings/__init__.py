"""The settings of a mailbox: filters, forwarding, the vacation reply, name and signature.

`mail_settings` stores them. `filters` applies filters to a message, and `rules` checks and changes filters
and forwarding. `legacy` translates the filters that the previous release stores.
"""
