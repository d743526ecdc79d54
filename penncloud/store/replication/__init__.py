"""Replication of a tablet. Pure: the state machine receives messages and clock readings, and returns work.

A storage server has one `replica.Replica` for each of its tablets. The replica decides which log entries are
committed; its driver (`store.server.replica_driver`) stores them, sends messages and applies entries.
`messages.Ready` is the contract between the two.

docs/developing/replication.md explains the protocol, a variant of PacificA.
"""
