"""The processes of one host: topology, launcher and the agent that supervises them.

- `data_directory/`: the files and configuration of a machine
- `agents/`, `machines/`: the agent and its tasks; adding and removing machines
- `dns/`, `floating/`, `upgrade/`: DNS records; the floating address; upgrades
- `local_cluster`, `systemd_units`: running the servers with `penncloud up`, or with systemd
- `interpreter`: checks that services can run a Python
- `floor`: refuses a start beside servers of a release that is too old
- `child`, `fork_server`: the main programs of the agent's children
- `agent_client`, `cloud_access`, `serving`, `loop`: tools for agents and commands
"""
