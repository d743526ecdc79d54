"""The audit log. Use cases call `log`; `entries` has the rows, and stores entries in batches."""
