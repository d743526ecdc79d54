"""Decides what the backup process may do with the backup plan. No I/O.

There are two copies of the plan. Every frontend can change the *stored* plan, which is in the table. Only an
administrator can write the *confirmed* plan, see `confirmations`.

The backup process can do more than a frontend: it reads the configuration, uses the machine's credentials,
and deletes backups. It follows the stored plan, but uses these rights only as far as the confirmed plan
allows. So an attacker who controls a frontend does not gain them by editing the plan.
"""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError
from penncloud.platform.i18n import tr
from penncloud.services.backups.plan.key_folders import key_folder
from penncloud.services.backups.plan.plan import is_bucket, names_to_remove, parse_target
from penncloud.services.backups.plan.recovery_key import RecoveryKey, key_id
from penncloud.services.backups.plan.state import (
    HOW_TO_CONFIRM,
    StoredPlan,
)
from penncloud.store.client.bucket_url import BucketUrl


class NotConfirmed(ConfigurationError):
    def __init__(self, problem: str) -> None:
        super().__init__(f"{problem}: {HOW_TO_CONFIRM}")


def endpoint_of(target: str) -> str:
    """Return the server of a bucket; "" for Amazon's, and for a directory. Raises ConfigurationError."""
    address = parse_target(target)
    return BucketUrl.parse(address).endpoint if is_bucket(address) else ""


@frozen
class Permission:
    """Compares the stored plan with the confirmed plan.

    `confirmed` has the recovery key only if an administrator has supplied or seen it.
    """

    stored: StoredPlan
    confirmed: StoredPlan | None = None

    @property
    def is_key_confirmed(self) -> bool:
        if self.confirmed is None:
            return False
        return self.confirmed.has_key and self.confirmed.fingerprint == self.stored.fingerprint

    @property
    def is_target_confirmed(self) -> bool:
        if self.confirmed is None:
            return False
        target = self.confirmed.plan.target
        folder_of_key = key_folder(target, key_id(self.confirmed.fingerprint))
        return self.stored.plan.target in (target, folder_of_key)

    @property
    def may_save_secrets(self) -> bool:
        """Whether backups may include the secrets of the configuration.

        The target must be confirmed too, because an attacker may have read the key while it was in the table.
        """
        return self.is_key_confirmed and self.is_target_confirmed

    @property
    def with_secrets(self) -> StoredPlan:
        """The stored plan, with the secrets from the confirmed plan. It reverses `without_secrets`."""
        plan, confirmed = self.stored, self.confirmed
        if confirmed is None:
            return plan
        if self.is_key_confirmed:
            plan = replace(plan, secret=confirmed.secret)
        if plan.credentials == _only_id(confirmed.credentials):
            plan = replace(plan, credentials=confirmed.credentials)
        return plan

    @property
    def without_secrets(self) -> StoredPlan:
        """The plan for the table: only the fingerprint and the ID of the keys that are confirmed."""
        plan, confirmed = self.stored, self.confirmed
        if self.is_key_confirmed:
            plan = replace(plan, secret=plan.fingerprint)
        if confirmed and plan.credentials == confirmed.credentials:
            plan = replace(plan, credentials=_only_id(plan.credentials))
        return plan

    @property
    def saved(self) -> StoredPlan:
        """The plan to save in a backup. It has the confirmed access key only if `may_save_secrets`."""
        if self.may_save_secrets:
            return self.with_secrets
        return replace(self.stored, secret=self.with_secrets.secret)

    def key(self) -> RecoveryKey:
        """Return the recovery key that encrypts the backups. Raises NotConfirmed."""
        if not self.with_secrets.has_key:
            raise NotConfirmed(tr("the cloud does not have the recovery key"))
        return self.with_secrets.key

    def credentials(self, blobs: str) -> tuple[str, str] | None:
        """Return the ID and secret of the target's access key, or None to use the machine's credentials.

        A server could reuse the signatures and the session token that it receives. So only a key that is
        whole in the table goes to any server. Other credentials go only to Amazon, to the confirmed target's
        server, and to the server of `blobs` in [store]. Raises NotConfirmed, ConfigurationError.
        """
        if self.stored.credentials and all(self.stored.credentials):
            return self.stored.credentials
        credentials = self.with_secrets.credentials
        if credentials and not all(credentials):
            raise ConfigurationError(
                tr("the cloud does not have the secret access key: save it in the plan again")
            )
        confirmed_target = self.confirmed.plan.target if self.confirmed else ""
        trusted = {"", *(endpoint_of(each) for each in (blobs, confirmed_target) if each)}
        if endpoint_of(self.stored.plan.target) not in trusted:
            raise NotConfirmed(
                tr("this endpoint needs an access key of its own, or a confirmation")
            )
        return credentials

    def names_to_remove(self, names: Sequence[str]) -> list[str]:
        """Return the backups that neither the stored plan nor the confirmed plan retains."""
        removed = set(names_to_remove(self.stored.plan, names))
        if self.confirmed and self.is_key_confirmed:
            removed.intersection_update(names_to_remove(self.confirmed.plan, names))
        return sorted(removed)

    def waiting(self, withheld: Sequence[str]) -> tuple[str, ...]:
        """Describe the backup settings that take effect only after an administrator confirms the plan.

        `withheld` are the configuration keys that need the confirmation.
        """
        texts = []
        if withheld and not self.may_save_secrets:
            texts.append(tr("the backups lack {secrets}", secrets=", ".join(withheld)))
        if self.confirmed and self.is_key_confirmed:
            stored, confirmed = self.stored.plan, self.confirmed.plan
            counts = ("keep_latest", "keep_daily", "keep_weekly", "keep_monthly")
            if any(getattr(stored, each) < getattr(confirmed, each) for each in counts):
                texts.append(tr("as many backups are kept as before"))
        return tuple(texts)


def _only_id(credentials: tuple[str, str] | None) -> tuple[str, str] | None:
    """Return an access key without its secret."""
    return (credentials[0], "") if credentials else None
