"""The metrics and logs of a process, and its status reports to systemd."""
