"""`penncloud agent`: start and stop the servers that systemd runs on this host."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from pathlib import Path
from typing import Any

from twisted.internet.defer import Deferred
from twisted.logger import globalLogBeginner

from penncloud.cli._command import DONE, add_command
from penncloud.cli._connector import connector_of
from penncloud.deploy.agents.backup_host import BackupHost, PlanProtection
from penncloud.deploy.agents.backup_process import BackupProcess
from penncloud.deploy.agents.systemd_agent import SYSTEMCTL, SystemdAgent, real_systemctl
from penncloud.deploy.relay.keeper import RelayKeeper
from penncloud.platform import json_log
from penncloud.platform.config import Agent, cluster_section, read_file, section
from penncloud.platform.environment import Environment
from penncloud.platform.monitoring.service_manager import ServiceManager
from penncloud.platform.tls import Credentials
from penncloud.services.backups.plan.agent_calls import RunBackupPlan, RunRepair
from penncloud.store.client.floor import require_floor


def add_to(commands: Any) -> None:
    parser = add_command(
        commands,
        "agent",
        "run the agent of a host with systemd",
        run,
        details="It starts and stops the host's servers for the admin console and `penncloud node`."
        " penncloud-agent.service runs it.",
    )
    parser.add_argument("--config", required=True, metavar="FILE", help="configuration file")
    parser.add_argument("--systemctl", default=SYSTEMCTL, metavar="FILE", help=argparse.SUPPRESS)


def run(arguments: argparse.Namespace) -> int:
    document = read_file(arguments.config)
    cluster = cluster_section(document, f"{arguments.config}: ")
    config = section(Agent, document.get("agent", {}), f"{arguments.config}: [agent]")

    async def serve(environment: Environment) -> int:
        await require_floor(environment, cluster, {config.id})
        reactor = environment.reactor
        systemctl = real_systemctl(reactor, arguments.systemctl)
        agent = SystemdAgent(environment, document, cluster, config, systemctl)
        for call in (RunBackupPlan, RunRepair):
            BackupProcess(environment, [f"--config={arguments.config}"], call).serve(agent.calls)
        protection = PlanProtection(environment, BackupHost(cluster, config=arguments.config))
        relay = RelayKeeper(reactor, agent.calls, Path(arguments.config))
        # Errors are still printed to stderr.
        log = json_log.observer(sys.stdout, os.environ)
        globalLogBeginner.beginLoggingTo([log], redirectStandardIO=False)
        manager = ServiceManager(reactor, config.id)
        stop = _stop_signal(reactor)
        manager.starting()
        try:
            await agent.start()
            protection.start()
            relay.start()
            manager.ready()
            await stop
        finally:
            manager.stopping()
            await relay.stop()
            await protection.stop()
            await agent.stop()
            manager.stopped()
        return DONE

    credentials = Credentials.at(cluster.tls_dir, config.id) if cluster.tls_dir else None
    return connector_of(arguments).run(serve, credentials)


def _stop_signal(reactor: Any) -> Deferred[None]:
    """Return a Deferred that fires at the first SIGTERM or SIGINT."""
    stop: Deferred[None] = Deferred()

    def on_signal(*_: object) -> None:
        reactor.callFromThread(lambda: None if stop.called else stop.callback(None))

    for number in (signal.SIGTERM, signal.SIGINT):
        signal.signal(number, on_signal)
    return stop
