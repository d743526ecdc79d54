"""Limits the backup plan in the table to the rights that an administrator has confirmed. No I/O.

Every frontend can read and write that plan, and the process has greater rights: it reads the configuration,
has the machine's credentials, and deletes backups. It uses them only as far as the confirmed plan allows.
"""

from __future__ import annotations

from collections.abc import Sequence

from attrs import frozen
from msgspec.structs import replace

from penncloud.platform.errors import ConfigurationError
from penncloud.services.backups.plan.key_folders import key_folder
from penncloud.services.backups.plan.plan import is_bucket, names_to_remove, parse_target
from penncloud.services.backups.plan.recovery_key import RecoveryKey, key_id
from penncloud.services.backups.plan.state import (
    HOW_TO_CONFIRM,
    KEPT_AS_BEFORE,
    LACKING,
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
    """Decides what the backup process may do, by comparing the stored plan with the confirmed plan.

    `stored` is the plan in the table. `confirmed` has its key only if an administrator has supplied it.
    """

    stored: StoredPlan
    confirmed: StoredPlan | None = None

    @property
    def is_key_confirmed(self) -> bool:
        confirmed = self.confirmed
        return bool(
            confirmed and confirmed.has_key and confirmed.fingerprint == self.stored.fingerprint
        )

    @property
    def is_target_confirmed(self) -> bool:
        if self.confirmed is None:
            return False
        target = self.confirmed.plan.target
        own_folder = key_folder(target, key_id(self.confirmed.fingerprint))
        return self.stored.plan.target in (target, own_folder)

    @property
    def may_save_secrets(self) -> bool:
        """Whether backups may include the secrets of the configuration.

        A matching key is not enough, because it may have been read while it was in the table.
        """
        return self.is_key_confirmed and self.is_target_confirmed

    @property
    def with_secrets(self) -> StoredPlan:
        """The stored plan, with the confirmed secrets that it refers to filled in."""
        plan, confirmed = self.stored, self.confirmed
        if confirmed and self.is_key_confirmed:
            plan = replace(plan, secret=confirmed.secret)
        if (
            confirmed
            and confirmed.credentials
            and plan.credentials == (confirmed.credentials[0], "")
        ):
            plan = replace(plan, credentials=confirmed.credentials)
        return plan

    @property
    def without_secrets(self) -> StoredPlan:
        """The plan as written to the table, with references in place of the confirmed secrets."""
        plan, confirmed = self.stored, self.confirmed
        if self.is_key_confirmed:
            plan = replace(plan, secret=plan.fingerprint)
        if confirmed and plan.credentials and plan.credentials == confirmed.credentials:
            plan = replace(plan, credentials=(plan.credentials[0], ""))
        return plan

    @property
    def saved(self) -> StoredPlan:
        """The form of the plan that is saved inside backups encrypted with the plan's key."""
        whole = self.with_secrets
        return whole if self.may_save_secrets else replace(self.stored, secret=whole.secret)

    def key(self) -> RecoveryKey:
        """The recovery key that encrypts the backups. Raises NotConfirmed."""
        if not self.with_secrets.has_key:
            raise NotConfirmed("the cloud does not have the recovery key")
        return self.with_secrets.key

    def credentials(self, blobs: str) -> tuple[str, str] | None:
        """Return the access key for the target, or None for that of the machine. Raises NotConfirmed.

        A server gets signatures and the token of a session, which it can use elsewhere. So a key that the
        table lacks goes only to Amazon, to the confirmed server, and to that of `blobs` in [store].
        """
        own, found = self.stored.credentials, self.with_secrets.credentials
        if own and all(own):
            return own
        if found and not all(found):
            raise ConfigurationError(
                "the cloud does not have the secret access key: save it in the plan again"
            )
        known = filter(None, (blobs, self.confirmed.plan.target if self.confirmed else ""))
        if endpoint_of(self.stored.plan.target) not in ("", *map(endpoint_of, known)):
            raise NotConfirmed("this endpoint needs an access key of its own, or a confirmation")
        return found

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
            texts.append(LACKING + ", ".join(withheld))
        if self.confirmed and self.is_key_confirmed:
            plan, confirmed = self.stored.plan, self.confirmed.plan
            counts = ("keep_latest", "keep_daily", "keep_weekly", "keep_monthly")
            if any(getattr(plan, each) < getattr(confirmed, each) for each in counts):
                texts.append(str(KEPT_AS_BEFORE))
        return tuple(texts)
