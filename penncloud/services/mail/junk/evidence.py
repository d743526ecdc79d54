"""What is known about a message from another server when the spam filter judges it."""

from __future__ import annotations

from typing import Final

from attrs import define, field

from penncloud.platform.environment import Environment
from penncloud.services.mail.junk.model import Slots, slots_of
from penncloud.services.mail.junk.tokens import Tokens, tokens_of

# Smaller messages are split in the reactor's thread, because changing the thread takes longer.
_MAX_DIRECT_BYTES: Final = 16 * 1024


@define(eq=False)
class Evidence:
    """`is_unproven`: the sender was checked, and neither SPF nor DKIM confirms the address in From.

    `failed_check` is "SPF" or "DMARC" if, moreover, the sender's domain disowns the message.
    """

    head: bytes = field(repr=False)
    is_unproven: bool = False
    failed_check: str = ""
    _split: tuple[Tokens, Slots] | None = field(default=None, init=False, repr=False)

    async def split(self, environment: Environment) -> tuple[Tokens, Slots]:
        """Return the tokens and their slots. All recipients share this work."""
        if self._split is None:
            if len(self.head) <= _MAX_DIRECT_BYTES:
                self._split = _split(self.head)
            else:
                self._split = await environment.run_in_thread(_split, self.head)
        return self._split


def _split(head: bytes) -> tuple[Tokens, Slots]:
    tokens = tokens_of(head)
    return tokens, slots_of(tokens)
