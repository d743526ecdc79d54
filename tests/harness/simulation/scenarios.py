"""All scenarios by name, for `scripts/simulate --scenario NAME`. See docs/developing/simulation.md."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from tests.harness.checkers.cache_workload import CachedRegisters, StaleCachedRegister
from tests.harness.checkers.workloads import (
    Appends,
    AsyncLogs,
    Bank,
    Counters,
    Deletions,
    Drains,
    Flags,
    HotRegister,
    Logs,
    Registers,
    StaleReadRegister,
    Watched,
)
from tests.harness.simulation import machines, nemeses
from tests.harness.simulation.cluster import Settings
from tests.harness.simulation.raft_simulation import RaftScenario
from tests.harness.simulation.restore_workload import Restores
from tests.harness.simulation.scenario import ClusterScenario, Scenario
from tests.harness.simulation.service_workload import ServiceWorkload

_WORKLOADS: Final = (Registers, Counters, Bank, Appends, Watched, Flags)

_REPLICATION_FAULTS: Final = (
    nemeses.takeover_faults,
    nemeses.rejoin_faults,
    nemeses.power_cuts_in_files,
    nemeses.storage_kills,
    nemeses.storage_pauses,
    nemeses.storage_cuts,
    nemeses.storage_resets,
    nemeses.rolling_kills,
    nemeses.blackouts,
    nemeses.wipes,
    nemeses.power_cuts_in_writes,
    nemeses.power_cuts_while_slow,
    nemeses.restarts,
    nemeses.slow_links,
    nemeses.narrow_links,
    nemeses.packet_loss,
    nemeses.slow_disks,
    nemeses.failing_syncs,
    nemeses.full_disks,
    nemeses.clock_jumps,
)

# A restore consists of many operations, each of which can wait seconds for a stalling disk.
_RESTORE_S: Final = 60.0
_RESTORE_FAULTS: Final = (
    *_REPLICATION_FAULTS,
    *(nemeses.split_faults,) * 4,
    nemeses.coordinator_kills,
    nemeses.client_kills,
)

_SCENARIOS: Final[tuple[Scenario, ...]] = (
    ClusterScenario(
        "storage",
        "one coordinator, three storage servers; all kinds of faults",
        _WORKLOADS,
        (
            nemeses.kills,
            nemeses.client_kills,
            nemeses.blackouts,
            nemeses.power_cuts_in_writes,
            nemeses.power_cuts_while_slow,
            nemeses.restarts,
            nemeses.pauses,
            nemeses.cuts,
            nemeses.slow_links,
            nemeses.narrow_links,
            nemeses.packet_loss,
            nemeses.resets,
            nemeses.slow_disks,
            nemeses.failing_syncs,
            nemeses.full_disks,
            nemeses.clock_jumps,
        ),
    ),
    ClusterScenario(
        "network",
        "the same cluster; only network faults",
        _WORKLOADS,
        (
            nemeses.cuts,
            nemeses.slow_links,
            nemeses.narrow_links,
            nemeses.packet_loss,
            nemeses.resets,
            nemeses.pauses,
        ),
    ),
    ClusterScenario(
        "disks",
        "the same cluster; slow, full and failing disks, power cuts",
        _WORKLOADS,
        (
            nemeses.kills,
            nemeses.blackouts,
            nemeses.power_cuts_in_writes,
            nemeses.power_cuts_while_slow,
            nemeses.slow_disks,
            nemeses.failing_syncs,
            nemeses.full_disks,
        ),
    ),
    ClusterScenario(
        "coordinators",
        "three coordinators, which are the victims of most faults",
        (Flags, Registers, Appends),
        (
            nemeses.coordinator_kills,
            nemeses.coordinator_pauses,
            nemeses.coordinator_cuts,
            nemeses.kills,
            nemeses.power_cuts_in_writes,
            nemeses.power_cuts_while_slow,
            nemeses.restarts,
            nemeses.cuts,
            nemeses.packet_loss,
            nemeses.resets,
            nemeses.slow_disks,
            nemeses.failing_syncs,
            nemeses.full_disks,
            nemeses.clock_jumps,
            nemeses.coordinator_corruption,
        ),
        Settings(coordinators=3, random_log_size=True),
    ),
    ClusterScenario(
        "elections",
        "three coordinators; at each election the winner is paused and its voters are killed",
        (Flags, Registers),
        (
            nemeses.election_faults,
            nemeses.election_faults,
            nemeses.coordinator_kills,
            nemeses.coordinator_pauses,
            nemeses.coordinator_cuts,
        ),
        Settings(coordinators=3),
    ),
    ClusterScenario(
        "hot",
        "one storage cluster, one cell for all users; power cuts during slow syncs",
        (HotRegister,),
        (nemeses.power_cuts_while_slow,),
        Settings(clients=4),
    ),
    ClusterScenario(
        "stale-reads",
        "three coordinators; clients read from an isolated primary while others write to the new one",
        (StaleReadRegister,),
        (nemeses.isolated_primaries,),
        Settings(coordinators=3, clients=4, fast=True),
        (6.0, 10.0),
    ),
    ClusterScenario(
        "retries",
        "one storage cluster, only counters; connections are reset while replies are in flight",
        (Counters,),
        (nemeses.storage_resets, nemeses.storage_resets, nemeses.packet_loss, nemeses.slow_links),
    ),
    ClusterScenario(
        "replicas",
        "one coordinator, three storage servers; faults during takeovers, rejoins and checkpoints",
        (Registers, Counters, Bank, Appends, Watched),
        _REPLICATION_FAULTS,
    ),
    ClusterScenario(
        "joins",
        "one coordinator, three storage servers; replicas with slow disks catch up and join",
        (Registers, Counters),
        (nemeses.storage_pauses, nemeses.slow_learners) * 4,
    ),
    ClusterScenario(
        "moves",
        "three coordinators, five storage servers; the same faults, coordinator failures, drains, splits",
        (Registers, Counters, Bank, Appends, Logs, Watched, Drains),
        (*_REPLICATION_FAULTS, nemeses.coordinator_kills, nemeses.majority_losses, nemeses.cuts),
        Settings(
            coordinators=3,
            storages=5,
            splits="sometimes",
            random_read_mode=True,
            random_log_size=True,
        ),
    ),
    ClusterScenario(
        "async",
        "three coordinators, three storage servers in async mode",
        (Watched,),
        (
            nemeses.takeover_faults,
            nemeses.rejoin_faults,
            nemeses.split_faults,
            nemeses.storage_kills,
            nemeses.storage_pauses,
            nemeses.storage_cuts,
            nemeses.storage_resets,
            nemeses.rolling_kills,
            nemeses.blackouts,
            nemeses.power_cuts_in_writes,
            nemeses.restarts,
            nemeses.slow_links,
            nemeses.slow_disks,
            nemeses.full_disks,
        ),
        Settings(coordinators=3, splits="sometimes", replication="async"),
        always=(AsyncLogs,),
    ),
    ClusterScenario(
        "splits",
        "three coordinators, three storage servers; faults at every stage of tablet splits",
        (Registers, Counters, Watched),
        (
            nemeses.split_faults,
            nemeses.split_faults,
            nemeses.split_faults,
            nemeses.takeover_faults,
            nemeses.power_cuts_in_files,
            nemeses.storage_kills,
            nemeses.storage_cuts,
            nemeses.storage_pauses,
            nemeses.rolling_kills,
            nemeses.majority_losses,
            nemeses.power_cuts_in_writes,
            nemeses.full_disks,
        ),
        Settings(coordinators=3, splits="always"),
        (10.0, 25.0),
        always=(Logs,),
    ),
    ClusterScenario(
        "decay",
        "one coordinator, three storage servers; corruption of one disk, other faults on another server",
        (Registers, Counters, Bank, Appends, Watched),
        (
            nemeses.storage_corruption,
            nemeses.storage_corruption,
            *map(
                nemeses.sparing_one_server,
                (
                    nemeses.power_cuts_in_files,
                    nemeses.storage_kills,
                    nemeses.storage_pauses,
                    nemeses.storage_resets,
                    nemeses.rolling_kills,
                    nemeses.wipes,
                    nemeses.power_cuts_in_writes,
                    nemeses.restarts,
                    nemeses.full_disks,
                ),
            ),
        ),
        Settings(scrub_rest_s=5.0),
    ),
    ClusterScenario(
        "services",
        "two web frontends and a mail server; users sign up, log in, chat and send mail",
        (ServiceWorkload,),
        (
            nemeses.kills,
            nemeses.client_kills,
            nemeses.blackouts,
            nemeses.restarts,
            nemeses.pauses,
            nemeses.cuts,
            nemeses.narrow_links,
            nemeses.packet_loss,
            nemeses.resets,
            nemeses.slow_disks,
            nemeses.clock_jumps,
        ),
        Settings(frontends=2, services=True),
        (5.0, 15.0),
    ),
    ClusterScenario(
        "machines",
        "one machine grows to four; whole machines fail, are cut off and are destroyed",
        (Registers, Counters, Appends, Logs),
        (machines.failures, machines.failures, machines.process_kills, nemeses.packet_loss),
        Settings(
            frontends=0,
            follow_machines=True,
            repair_after_s=10.0,
            splits="sometimes",
            random_log_size=True,
        ),
        (20.0, 40.0),
        cluster=machines.GrowingCluster,
    ),
    RaftScenario(),
    RaftScenario(
        "short-terms", "the Raft core alone; leaders crash after every action", "short-terms"
    ),
    RaftScenario(
        "membership", "the Raft core alone; new leaders change the membership at once", "membership"
    ),
    ClusterScenario("no-faults", "one storage cluster without faults", _WORKLOADS, ()),
    ClusterScenario(
        "caches",
        "clients read through caches, also inside the storage servers' processes; failovers, splits",
        (Counters, Logs, Watched),
        (*_REPLICATION_FAULTS, nemeses.split_faults),
        Settings(clients=1, local_clients=True, splits="sometimes", random_read_mode=True),
        always=(CachedRegisters,),
    ),
    ClusterScenario(
        "stale-caches",
        "like stale-reads, with such clients",
        (StaleCachedRegister,),
        (nemeses.isolated_primaries,),
        Settings(coordinators=3, clients=4, local_clients=True, fast=True),
        (6.0, 10.0),
    ),
    ClusterScenario(
        "purges",
        "four storage servers that purge every two seconds; the faults of replicas, moves, splits",
        (Registers, Appends, Logs),
        (*_REPLICATION_FAULTS, nemeses.split_faults),
        Settings(
            storages=4, splits="sometimes", purge_hours=0.001, repair_after_s=2.0, scrub_rest_s=5.0
        ),
        always=(Deletions,),
    ),
    ClusterScenario(
        "restores",
        "backups are restored into three storage servers; the faults of replicas, splits, killed restores",
        (Restores,),
        _RESTORE_FAULTS,
        Settings(clients=1, splits="sometimes"),
        (4.0, 12.0),
        stop_within_s=_RESTORE_S,
    ),
    ClusterScenario(
        "async-restores",
        "like restores, in async mode",
        (Restores,),
        _RESTORE_FAULTS,
        Settings(clients=1, splits="sometimes", replication="async"),
        (4.0, 12.0),
        stop_within_s=_RESTORE_S,
    ),
)

SCENARIOS: Final[Mapping[str, Scenario]] = {scenario.name: scenario for scenario in _SCENARIOS}
