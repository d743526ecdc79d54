"""Benchmark of the replicated store against etcd and Redis, with equal load on one machine.

    python -m bench.kv                          # everything, about half an hour
    python -m bench.kv --quick                  # a few points, about two minutes
    python -m bench.kv --systems penncloud,etcd --sizes 100 --clients 16,64 --loads put
    python -m bench.kv --systems penncloud,etcd --sizes 100 --clients 64 --tablets 1,12,100
    python -m bench.kv --systems penncloud,async,checkpoints,etcd --sizes 100 --loads put

It starts each cluster (three storage servers and three coordinators; three etcd members; a Redis
primary with two replicas). etcd and Redis need the Debian packages etcd-server and redis-server;
missing systems are skipped. All data is on one disk. PennCloud has 100 tablets. With several
numbers in `--tablets`, each gets a cluster and columns of its own, such as `penncloud-12`.

The systems `async` and `checkpoints` are PennCloud with `replication = "async"`, and with
`checkpoint_writes = 10`. The checkpoints that each cluster has really made are printed too.

A *client* is a connection with one request in flight (PennCloud: one connection to each server,
because each is primary of some rows). Clients run in child processes on asyncio, with equally
simple protocols that send prepared bytes and detect the end of a reply: RESP for Redis, the text
protocol for PennCloud, and hand-made gRPC frames for etcd, because grpcio itself would dominate the
measurement. Requests to etcd go to its leader, which saves a hop.

Writes are durable on a majority or more: PennCloud replies when every member has synced (`2pc`),
etcd when a majority has, Redis (`appendfsync always`) after `WAIT 1`. PennCloud's mutations have
request ids, like those of its client. Reads are linearizable in PennCloud and etcd, but not in
Redis.
"""
