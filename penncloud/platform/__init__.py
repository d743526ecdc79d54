"""Access to the operating system: disk, clock, threads, network, configuration, logs and metrics.

Other packages receive these as arguments, so that a whole cluster can run in one simulated process.

- `disks/`, `children/`, `scheduling/`: files; child processes; the reactor and long work
- `connections/`, `tls/`, `http/`, `dns/`: the network
- `text/`, `i18n/`, `monitoring/`: reading and printing text; translations; metrics and logs
- `environment`, `process`: the clock and random numbers as an argument; the real ones
- `config`, `releases`, `resources`, `legacy`: the configuration and installation; the refusal of old keys
- `addresses`, `allocator`, `cache`, `errors`, `flow_control`: tools
- `capacity`, `shared_cache`, `shared_log`: the usable cores and memory; memory that workers share
- `twisted_internals`: the private names of Twisted

`json_log` cannot move into a folder, because the systemd units of all releases name it.
"""
