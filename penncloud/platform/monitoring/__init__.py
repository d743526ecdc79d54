"""What a process tells about itself: metrics, logs, and its state for systemd."""
