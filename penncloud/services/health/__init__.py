"""Health monitoring: the checks of `penncloud doctor` and of the console's overview, and alerts.

reports           reads the metrics of the servers
cluster_findings  judges the coordinators' view of servers, tablets and machines
server_findings   judges the reports: clocks, versions, disks and certificates
load_findings     judges the reports: saturated cores, limits on connections and dying workers
data_findings     judges jobs, migrations, the public certificate and the provider of logins
mail_findings     checks the queue, the DNS records and rspamd
scanner_findings  checks clamd, and judges the scans of the servers
network_findings  checks a machine's address, and whether its mail gets out
proxy_findings    judges the public address, with the requests of `proxy_probe`
thefts            reports and replaces the secrets of a stolen disk
checks            runs all these, each at its own interval
latest            caches the result of a slow call
status            the dismissed warnings, and the one-line status of the cloud
machines          notices a machine that has failed, and knows which one is being upgraded
alerts            decides when a problem is new or over
announcements     sends alerts by mail and as notifications
watch             the job, which checks, records the history and announces
recent_trace      keeps the latest events of the replication trace for the console
feature           declares the checks and alerts
"""
