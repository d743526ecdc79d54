"""Administration of the servers, and the public certificate.

- `admin`: the state of the servers, and the actions on them
- `history`, `activity`: the figures for the graphs of the console
- `cell_browser`: the raw view
- `configuration`, `machine_invitations`: what the machines report, and how new ones join
- `certificates`: the certificate in use. `certificate_renewal` replaces it, with the other `certificate_*`
- `acme_session`, `acme_internals`, `dns_challenges`: requests and proofs for the certificate authority
- `agent_calls`, `dns_report`, `floating_address`: calls to agents, and their reports
- `feature`: the declaration of rows and jobs
"""
