"""The floating address, which keepalived moves to a machine that can serve.

duty         in the agent: probes the machine, reports, and gives orders to the keeper
choice       whether the machine may have the address; without I/O
keeper       the only process with rights to the network; it runs keepalived
keeper_link  how an agent or a command reaches a keeper
admin        setting and removing the address
"""
