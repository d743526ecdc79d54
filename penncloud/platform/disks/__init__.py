"""Files on the machine's disks: durable writes, locks, owners, and what can be wrong with a disk."""
