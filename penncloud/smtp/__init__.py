"""The mail server. `node` starts it.

- `server`, `reception`, `commands`, `data`: the protocol
- `inbound_delivery`, `admission`, `client_trust`, `sender_check`: mail from other servers
- `submission`: mail from the programs of users
- `queue_runner`, `relay`, `mx`, `mta_sts`, `client`: sending to other servers, and trying again
- `outgoing`, `conversion`, `signer`: the form in which a message leaves
- `dsn`, `forward_failures`, `explanations`: reports of failures and delays
- `rspamd`: the outside spam filter, and the training of both filters
"""
