"""The files in a machine's data directory: its layout, topology, configuration and certificates."""
