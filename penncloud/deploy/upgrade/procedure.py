"""The steps of an upgrade: check, install, drain the users, switch, verify, and roll back on failure.

Nothing that runs is changed before the journal is written. From then on, the upgrade must not be cancelled.
If it is killed, the next one finds the journal and goes on.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from penncloud.deploy.upgrade import conditions
from penncloud.deploy.upgrade.advice import command_of
from penncloud.deploy.upgrade.installations import release_of
from penncloud.deploy.upgrade.journal import Switch, read_settings, restore_settings
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.runners import Runner
from penncloud.deploy.upgrade.sources import Source
from penncloud.deploy.upgrade.switching import TURN_S, Procedure
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.registration import DATA_VERSION
from penncloud.services.backups.plan.plans import BackupPlans
from penncloud.services.base.migrations import UpgradePending
from penncloud.store.client.directory import ClusterView

# The new release runs this program.
_PRINT_FLOOR: Final = (
    "from penncloud.rpc.registration import COMPATIBILITY_FLOOR; print(COMPATIBILITY_FLOOR)"
)


class Upgrade(Procedure):
    """The upgrade of a machine."""

    async def run(self, source: Source, runner: Runner | None) -> Path:
        """Upgrade the machine, and return the new release's command.

        `runner` is None if an earlier upgrade has left the machine stopped.

        Raises UpgradeFailed, ConfigurationError, Unavailable, OSError.
        """
        if (rollback := self._journal.of_rollback().read()) is not None:
            if runner is None or rollback.is_restoring or await self._observer.problem({}):
                raise UpgradeFailed("a rollback has not ended: run `penncloud upgrade --rollback`")
            self._journal.of_rollback().remove()
        if (pending := self._journal.read()) is not None:
            self._report("Continuing an upgrade that has not ended")
            pending = await self._with_later_changes(pending)
            if runner is None or await self._observer.problem(dict.fromkeys(pending.servers, "")):
                return await self._revive(source, pending)
            if runner.installation != pending.new:
                self._journal.remove()
            elif await self._observer.problem(pending.servers):
                runner = pending.runner  # The units are changed, but the old processes still run.
            else:
                await self._finish(pending)
            await self._observer.end_turn(pending.machine)
        assert runner is not None
        return await self._upgrade(source, runner)

    async def _with_later_changes(self, pending: Switch) -> Switch:
        """Return an interrupted upgrade's journal entry, refreshed if it is old.

        Long after a killed upgrade, the machine may have other settings and fewer servers.
        """
        observer = self._observer
        if self._common.environment.now() - pending.began_at < TURN_S or pending.has_failed:
            return pending
        running = set()
        with suppress(PennCloudError):
            running = {node.id for node in observer.own_servers(await observer.cloud.view())}
        left = {name: start for name, start in pending.servers.items() if name in running}
        return replace(
            pending, servers=left or pending.servers, settings=read_settings(observer.layout)
        )

    async def _upgrade(self, source: Source, runner: Runner) -> Path:
        observer, old = self._observer, Path(runner.installation)
        await observer.require_upgradable(await observer.cloud.view())
        machine, view = await self._check_cloud()
        backup = await self._check_backup()
        await self._check_machine(view)
        self._report(conditions.expected_pause(view, machine))
        new = await self._installations.install(source, old)
        if new.resolve() == old.resolve():
            self._report(f"{machine} already runs {new.name}.")
            return self._installations.make_current(new)
        # This command can also upgrade a machine that runs the previous release.
        if any(node.data_version == DATA_VERSION for node in observer.own_servers(view)):
            await self._prepare_rollback(runner, new)
        self._remove_others(old, new)
        async with self._turn(machine):
            await self._check_cloud()
            async with observer.handed_over():
                _, view = await self._check_cloud()  # The hand-over can take minutes.
                switch = Switch(
                    runner=runner,
                    new=str(new),
                    source=source.location,
                    machine=machine,
                    servers={x.id: conditions.start_of(x) for x in observer.own_servers(view)},
                    data_version=(await self._common.migrations.version()).begun,
                    backup=backup,
                    settings=read_settings(observer.layout),
                    began_at=self._common.environment.now(),
                )
                return await self._switch(switch)

    async def _prepare_rollback(self, runner: Runner, new: Path) -> None:
        """Finalize the previous upgrade if otherwise the upgrade to `new` could not be rolled back."""
        migrations = self._common.migrations
        begun = (await migrations.version()).begun
        if not 0 < begun < migrations.latest:
            return
        output = await self._python(runner, new, _PRINT_FLOOR)
        if begun < int(output.rpartition("\n")[2]) <= migrations.latest:
            self._report("Finalizing the last upgrade, so that this one can be rolled back")
            try:
                await self._common.finalization.finalize(self._choices.actor)
            except UpgradePending as error:
                raise UpgradeFailed(f"the last upgrade is not complete. {error}") from error

    async def _revive(self, source: Source, pending: Switch) -> Path:
        """Resume an unfinished upgrade on a machine that is down, skipping the usual health checks.

        It needs no checks, and the cloud may not answer.
        """
        if pending.has_failed or source.location != pending.source:
            old = Path(pending.runner.installation)
            new = await self._installations.install(source, old)
            pending = replace(pending, new=str(new), source=source.location, has_failed=False)
            self._remove_others(old, new)
        try:
            return await self._switch(pending)
        finally:
            await self._observer.end_turn(pending.machine)

    def _remove_others(self, old: Path, new: Path) -> None:
        """Delete unneeded installations.

        Keep the one before `old`, so that `old` can still be rolled back.
        """
        kept = [old, new, *self._journal.needed_installations()]
        if previous := self._installations.previous(old):
            kept.append(previous)
        self._installations.remove_others(kept)

    async def _check_machine(self, view: ClusterView) -> None:
        """Raise UpgradeFailed if the machine is already unhealthy: the new release would be blamed."""
        servers = {node.id: "" for node in self._observer.own_servers(view)}
        if not self._choices.force and (problem := await self._observer.problem(servers)):
            raise UpgradeFailed(
                f"this machine does not serve: {problem}. See `penncloud doctor`. If a restart with"
                " the new release will solve that, use --force"
            )

    async def _check_backup(self) -> str:
        """Return the name and place of the latest backup, or ""."""
        plan, state = await BackupPlans(self._common).read()
        problem = conditions.backup_problem(state, self._common.environment.now())
        if problem and not self._choices.without_backup:
            command = "backup-plan run --now" if plan else "backup DIRECTORY"
            raise UpgradeFailed(
                f"{problem}. Make one with `penncloud {command}` of the running release, or go on"
                " with --without-backup"
            )
        backup = f"{state.latest.name} in {state.latest.target}" if state.latest else ""
        self._report(f"Warning: {problem}." if problem else f"The latest backup is {backup}.")
        return backup

    # -- the switch ------------------------------------------------------------------------------

    async def _switch(self, switch: Switch) -> Path:
        self.is_switching = True
        self._journal.write(switch)
        new = Path(switch.new)
        self._report(f"Restarting {switch.machine} with {new.name}")
        problem = await self._start(switch, new)
        if not problem:
            return await self._finish(switch)
        self._report(f"{new.name} does not start: {problem}")
        with suppress(PennCloudError):  # A full disk must not bar the way back.
            self._journal.write(replace(switch, has_failed=True))
        outcome = await self._go_back(switch)
        await self._audit("upgrade", switch, f"failed: {outcome.partition('. ')[0]}")
        raise UpgradeFailed(f"{new.name} does not start; see {switch.runner.logs}.\n{outcome}")

    async def _go_back(self, switch: Switch) -> str:
        """Roll back a failed upgrade if possible. Return a message with the outcome and what to do."""
        old = Path(switch.runner.installation)
        name = release_of(old).name
        latest = f" Before this command, the latest was {switch.backup}." if switch.backup else ""
        remedy = (
            "Repeat this command when the cause is removed, or with a corrected release. Or stop all"
            f" machines, and restore a backup that {name} has made into a new directory:"
            f" `{shlex.join(command_of(old))} restore BACKUP --name NAME --data NEW-DIRECTORY`."
            f"{latest}"
        )
        if await self._observer.data_version() > switch.data_version:
            return f"Data is converted, so {name} cannot run again. {remedy}"
        # If a conversion has begun unseen, the old release refuses the data, and changes nothing.
        self._report(f"Going back to {name}")
        try:
            await switch.runner.stop(self._programs)
            restore_settings(self._observer.layout, switch.settings)
        except (PennCloudError, OSError) as error:
            self._report(f"Warning: {error}")
        if problem := await self._start(switch, old):
            self._report(f"{name} does not start: {problem}")
            return f"{name} does not start either, perhaps because data is converted. {remedy}"
        self._journal.remove()
        return f"{switch.machine} runs {name} again. No data was converted."

    async def _finish(self, switch: Switch) -> Path:
        new = Path(switch.new)
        old = Path(switch.runner.installation)
        self._installations.set_previous(new, old)
        command = self._installations.make_current(new)
        await self._audit("upgrade", switch, "done")
        self._journal.remove()
        self._installations.remove_others([old, new, *self._journal.needed_installations()])
        self._report(f"{switch.machine} runs {new.name}.")
        return command
