"""Text that people type into configuration files and commands, or read on a terminal."""
