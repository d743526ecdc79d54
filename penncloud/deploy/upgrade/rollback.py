"""The steps of a rollback: find the earlier installation, check it, postpone the finalization, and switch.

The current release may be broken, so a cloud that does not answer is no obstacle. If the upgrade then
turns out to be final, the earlier release refuses the data, and the machine returns to the current one.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from pathlib import Path
from typing import Final

from attrs import frozen
from msgspec.structs import replace

from penncloud.deploy.data_directory.exchange import (
    aside_directory,
    begin_exchange,
    complete_exchange,
    has_begun_exchange,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade import conditions, legacy
from penncloud.deploy.upgrade.advice import command_of
from penncloud.deploy.upgrade.installations import first_installation, is_editable, release_of
from penncloud.deploy.upgrade.journal import Switch
from penncloud.deploy.upgrade.programs import UpgradeFailed
from penncloud.deploy.upgrade.restoring import Backup, Restoration
from penncloud.deploy.upgrade.runners import Runner, Systemd, stopped_runner
from penncloud.deploy.upgrade.sources import Source
from penncloud.deploy.upgrade.switching import Procedure
from penncloud.platform.errors import PennCloudError
from penncloud.rpc.registration import COMPATIBILITY_FLOOR, DATA_VERSION
from penncloud.store.client.directory import ClusterView
from penncloud.store.table import Unavailable

_ACTION: Final = "roll back upgrade"
_NAME_A_SOURCE: Final = "Name its checkout, wheel or git URL: `penncloud upgrade --rollback SOURCE`"
# Other releases run these programs.
_PRINT_DATA_VERSION: Final = (
    "from penncloud.rpc.registration import DATA_VERSION; print(DATA_VERSION)"
)
_CHECK_SETTINGS: Final = """\
import sys
from penncloud.platform.config import read_file
from penncloud.platform.errors import ConfigurationError
try:
    for path in sys.argv[1:]:
        read_file(path)
except ConfigurationError as error:
    sys.exit(str(error))
"""


@frozen
class Plan:
    """The plan for rolling a machine back to the earlier release that is installed in `old`.

    It starts from the installation of `runner`. `old` knows data up to `known_version`.
    `view` is None if the cloud does not answer. Then `needed_version` is the lowest that is possible.
    """

    runner: Runner
    old: Path
    known_version: int
    needed_version: int
    view: ClusterView | None

    @property
    def keeps_data(self) -> bool:
        return self.known_version >= self.needed_version


class Rollback(Procedure):
    """The rollback of a machine. Methods raise UpgradeFailed, ConfigurationError, Unavailable, OSError."""

    async def resume(self, runner: Runner | None) -> Path | None:
        """Continue an interrupted rollback. Return the earlier release's command if it now runs."""
        journal = self._journal.of_rollback()
        pending = journal.read()
        if pending is None:
            return None
        layout = self._observer.layout
        if layout is not None and has_begun_exchange(layout):
            self.is_switching = True
            await pending.runner.stop(self._programs)
            complete_exchange(layout)
            return await self._switch(pending)
        if pending.is_restoring or (pending.aside and self._restoration(pending).is_pending()):
            # The cloud may have run since, so the administrator has to be asked again.
            self._report("Discarding a restore that has not ended")
            await self._abandon_restore(pending)
            return None
        if runner is None or await self._observer.problem({}):
            return await self._switch(pending) if pending.aside else None
        if runner.installation != pending.new:
            journal.remove()
        elif not await self._observer.problem(pending.servers):
            await self._observer.end_turn(pending.machine)
            return await self._finish(pending)
        return None

    async def plan(self, source: Source | None, runner: Runner | None) -> Plan | None:
        """Work out how to roll this machine back, or return None if it already has the earlier release.

        Its only effect is to install `source`.
        """
        runner, old = self._find_installations(runner)
        present = Path(runner.installation)
        with suppress(UpgradeFailed):  # The current release may be broken.
            if await self._known_version(runner, present) < DATA_VERSION:
                old, source = present, None  # The machine is rolled back already.
        if source is not None:
            old = await self._installations.install(source, present, is_rollback=True)
        if old is None:
            raise UpgradeFailed(f"no earlier release is installed here. {_NAME_A_SOURCE}")
        if old.resolve() == present.resolve():
            self._report(f"This machine already has {release_of(old).name}. Nothing was changed.")
            return None
        known = await self._known_version(runner, old)
        conditions.require_previous_release(known)
        if is_editable(old) and known >= DATA_VERSION:
            raise UpgradeFailed(
                f"{old} runs a checkout, which no longer has the earlier release. {_NAME_A_SOURCE}"
            )
        await self._check_settings(runner, old)
        try:
            view = await self._observer.cloud.view()
            begun = (await self._common.migrations.version()).begun
        except PennCloudError as error:
            self._report(f"The cloud cannot tell whether the upgrade is final: {error}")
            return Plan(runner, old, known, COMPATIBILITY_FLOOR, None)
        return Plan(runner, old, known, max(begun, COMPATIBILITY_FLOOR), view)

    def _find_installations(self, runner: Runner | None) -> tuple[Runner, Path | None]:
        """Return the object that controls the current release's servers, and the previous release's path."""
        rollback, upgrade = self._journal.of_rollback().read(), self._journal.read()
        if rollback and (runner is None or runner.installation == rollback.new):
            return rollback.runner, Path(rollback.new)
        if upgrade:
            runner = runner or replace(upgrade.runner, installation=upgrade.new)
            return runner, Path(upgrade.runner.installation)
        if runner is None:
            assert self._observer.layout is not None
            runner = stopped_runner(self._observer.layout, self._installations.current())
        return runner, self._installations.previous(Path(runner.installation))

    async def _known_version(self, runner: Runner, installation: Path) -> int:
        try:
            output = await self._python(runner, installation, _PRINT_DATA_VERSION)
            return int(output.rpartition("\n")[2])
        except (UpgradeFailed, ValueError) as error:
            raise UpgradeFailed(
                f"the release in {installation} does not work: {error}\n{_NAME_A_SOURCE}"
            ) from error

    async def _check_settings(self, runner: Runner, old: Path) -> None:
        if layout := self._observer.layout:
            files = sorted(map(str, layout.etc.glob("*.toml")))
        else:
            files = [str(self._journal.place)]
        try:
            await self._python(runner, old, _CHECK_SETTINGS, *files)
        except UpgradeFailed as error:
            raise UpgradeFailed(
                f"{release_of(old).name} does not accept the settings: {error}\nRemove that setting,"
                " and repeat this command. Nothing was changed"
            ) from error

    async def run(self, plan: Plan) -> Path:
        """Roll back without restoring a backup, and return the earlier release's `penncloud` command."""
        if warning := legacy.rollback_warning(plan.known_version):
            self._report(warning)
        needs_others = self._observer.has_other_coordinators()
        if plan.view is not None:
            try:
                return await self._switch_in_turn(plan)
            except Unavailable as error:  # A release that keeps crashing answers only at times.
                if self.is_switching or needs_others:
                    raise
                self._report(f"The cloud no longer answers: {error}")
        return await self._switch(replace(self._describe(plan), needs_others=needs_others))

    async def _switch_in_turn(self, plan: Plan) -> Path:
        observer = self._observer
        machine = observer.machine(plan.view)
        async with self._turn(machine):
            self._report(conditions.expected_pause(await self._checked_view(), machine))
            if await self._common.finalization.postpone() > plan.known_version:
                raise UpgradeFailed("the upgrade has just been finalized: repeat this command")
            async with observer.handed_over():
                view = await self._checked_view()  # The hand-over can take minutes.
                servers = {x.id: conditions.start_of(x) for x in observer.expected_servers(view)}
                return await self._switch(replace(self._describe(plan), servers=servers))

    async def _checked_view(self) -> ClusterView:
        """Return the cluster's state, after checking that the cloud can do without this machine.

        There is no check if the machine is already down.
        """
        view = await self._observer.cloud.view()
        if self._observer.own_servers(view):
            _, view = await self._check_cloud()
        return view

    def _describe(self, plan: Plan) -> Switch:
        return Switch(
            runner=plan.runner,
            new=str(plan.old),
            source="",
            machine=self._observer.machine(plan.view),
            servers={},
            data_version=plan.needed_version,
            backup="",
            settings={},
            began_at=self._common.environment.now(),
        )

    # -- with a backup ---------------------------------------------------------------------------

    async def restore(self, plan: Plan, backup: Backup) -> None:
        """Stop the machine, and restore a backup into a temporary directory beside its data.

        Then call `resume` with new connections.
        """
        switch = replace(self._describe(plan), backup=backup.name)
        journal = self._journal.of_rollback()
        self.is_switching = True
        journal.write(switch)
        self._report(f"Stopping the cloud and restoring {backup.name}; this can take long")
        try:
            await plan.runner.stop(self._programs)
            await self._restoration(switch).restore(backup, self._choices.timeout_s)
        except (PennCloudError, OSError) as error:
            self._report(f"The restore has failed: {error}")
            await self._abandon_restore(switch)
            raise UpgradeFailed("nothing was restored; the cloud runs as before") from error
        layout = Layout(self._journal.place)
        aside = aside_directory(layout, switch.began_at)
        journal.write(replace(switch, aside=str(aside)))
        begin_exchange(layout, aside)

    def _restoration(self, switch: Switch) -> Restoration:
        assert self._observer.layout is not None
        return Restoration(self._observer.layout, Path(switch.new), switch.runner, self._programs)

    async def _abandon_restore(self, switch: Switch) -> None:
        self.is_switching = True
        await self._restoration(switch).discard()
        problem = await self._start(switch, Path(switch.runner.installation))
        self._journal.of_rollback().remove()
        self.is_switching = False
        if problem:
            raise UpgradeFailed(f"the data is unchanged, but the cloud does not start: {problem}")

    # -- the switch ------------------------------------------------------------------------------

    async def _switch(self, switch: Switch) -> Path:
        self.is_switching = True
        self._journal.of_rollback().write(switch)
        self._journal.remove()
        old, present = Path(switch.new), Path(switch.runner.installation)
        name = release_of(old).name
        if isinstance(switch.runner, Systemd) and old == first_installation(old):
            # The service will run FIRST/bin/penncloud, so the command has to change first.
            command = shlex.join(command_of(present))
            self._report(f"If this command is killed, repeat it as `{command} upgrade --rollback`.")
            self._installations.make_current(old)
        self._report(f"Restarting {switch.machine} with {name}")
        problem = await self._start(switch, old)
        if not problem:
            return await self._finish(switch)
        self._report(f"{name} does not start: {problem}")
        outcome = await self._return(switch)
        await self._audit(_ACTION, switch, f"failed: {outcome}")
        self._report_aside(switch)
        raise UpgradeFailed(f"{name} does not start; see {switch.runner.logs}.\n{outcome}")

    async def _return(self, switch: Switch) -> str:
        """Undo the rollback by starting the current release again. Return a message with the outcome."""
        present = Path(switch.runner.installation)
        name = release_of(present).name
        self._report(f"Returning to {name}")
        self._installations.make_current(present)
        if problem := await self._start(switch, present):
            self._report(f"{name} does not start: {problem}")
            return f"{name} does not start either. See docs/running/upgrade-by-hand.md."
        self._journal.of_rollback().remove()
        if not switch.servers and not switch.aside:
            self._report(
                "The upgrade may be final. Repeat this command to see the backup for that."
            )
        return f"{switch.machine} runs {name} again."

    async def _finish(self, switch: Switch) -> Path:
        old = Path(switch.new)
        await self._audit(_ACTION, switch, f"restored {switch.backup}" if switch.aside else "done")
        command = self._installations.make_current(old)
        self._installations.set_previous(Path(switch.runner.installation), None)
        self._journal.of_rollback().remove()
        self._report(f"{switch.machine} runs {release_of(old).name}.")
        if switch.needs_others:
            self._report(
                "Warning: the cloud was down, so this machine may not serve yet. Roll back or start"
                " the others, and run `penncloud doctor`."
            )
        self._report_aside(switch)
        return command

    def _report_aside(self, switch: Switch) -> None:
        if switch.aside:
            self._report(
                f"The cloud has the data of {switch.backup}. The replaced data directory is"
                f" {switch.aside}: delete it when you no longer need it."
            )
