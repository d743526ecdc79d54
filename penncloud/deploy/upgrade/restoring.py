"""Restores a single-machine cloud from a backup, using an earlier release.

That release runs a temporary cloud on the loopback address, with a copy of the machine's settings. Only
when it has all data are the servers' directories exchanged. Everything stays inside the data directory,
which may be a disk of its own. Functions raise UpgradeFailed, ConfigurationError and OSError.
"""

from __future__ import annotations

import math
import os
import secrets
import shutil
from pathlib import Path

from attrs import field, frozen

from penncloud.deploy.data_directory.exchange import (
    complete_exchange,
    copy_settings,
    temporary_layout,
)
from penncloud.deploy.data_directory.layout import Layout
from penncloud.deploy.upgrade.advice import command_of
from penncloud.deploy.upgrade.programs import Programs, without_python_path
from penncloud.deploy.upgrade.runners import Runner
from penncloud.platform.disks.plain_files import as_owner_of


@frozen
class Backup:
    """A backup to restore.

    `at` is Unix time. `key` is the recovery key or "", and `credentials` are for a bucket.

    `resumes_plan`: the backup has the plan of automatic backups, which is not paused.
    `reopens_access`: the earlier release would close all access, because it restores into an empty cloud.
    """

    target: str
    name: str
    at: float
    missing: int = 0
    resumes_plan: bool = False
    reopens_access: bool = False
    key: str = field(default="", repr=False)
    credentials: tuple[str, str] | None = field(default=None, repr=False)

    @property
    def arguments(self) -> list[str]:
        """The arguments of `penncloud restore`."""
        words = [self.target, "--name", self.name]
        if self.key:
            words += ["--key-file", "-"]
        if self.missing:
            words.append("--allow-missing")
        if self.reopens_access:
            words += ["--reopen", "all"]
        return words


@frozen
class Restoration:
    """Restores a backup with the earlier release into a temporary cloud, for a rollback.

    `old` is that release's installation, and `layout` the stopped machine's data directory.
    """

    _layout: Layout
    _old: Path
    _runner: Runner
    _programs: Programs

    @property
    def _temporary(self) -> Layout:
        return temporary_layout(self._layout)

    async def restore(self, backup: Backup, timeout_s: float) -> None:
        """Restore the backup into the temporary cloud, then stop that cloud."""
        await self.discard()
        with as_owner_of(self._layout.root):
            copy_settings(self._layout, self._temporary.root)
            # Otherwise the defaults of the empty cloud would replace the machine's settings.
            (self._temporary.etc / "cloud.json").unlink(missing_ok=True)
        timeout = f"--timeout={timeout_s:g}"
        private = ("--host=127.0.0.1", "--advertise=", "--admin-password-stdin")
        await self._as_user("up", "--detach", *private, timeout, secret=secrets.token_urlsafe())
        variables = without_python_path(os.environ)
        if backup.credentials:
            variables["AWS_ACCESS_KEY_ID"], variables["AWS_SECRET_ACCESS_KEY"] = backup.credentials
            variables.pop("AWS_SESSION_TOKEN", None)
        options = ("--replace", "--stop-frontends", "--keep-settings", timeout)
        # Not as the servers' user, who cannot read a backup that root has made.
        restore = self._command("restore", *backup.arguments, *options)
        await self._programs.run(
            *restore, secret=backup.key, env=variables, timeout_s=math.inf, start_new_session=True
        )
        if backup.resumes_plan:
            await self._as_user("backup-plan", "resume", timeout)
        await self._as_user("down")

    async def discard(self) -> None:
        """Stop and delete the temporary cloud, if there is one."""
        complete_exchange(self._layout)  # Otherwise the machine would lack a part of its data.
        if self._temporary.etc.exists():
            await self._as_user("down")
        if self._temporary.root.exists():
            shutil.rmtree(self._temporary.root)

    def is_pending(self) -> bool:
        return self._temporary.root.exists()

    def _command(self, *words: str) -> list[str]:
        return [*command_of(self._old), *words, "--data", str(self._temporary.root)]

    async def _as_user(self, *words: str, secret: str = "") -> None:
        await self._runner.run_as_user(self._programs, *self._command(*words), secret=secret)
