"""Access to the operating system: disk, clock, threads, network, configuration, logs and metrics.

Other packages receive these as arguments, so that a whole cluster can run in one simulated process.

`json_log` cannot move into a folder, because the systemd units of all releases name it.
"""
