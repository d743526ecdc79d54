"""Estimates the remaining time of long work from its recent speed."""

from __future__ import annotations

from collections import deque
from typing import Final

_SAMPLES: Final = 120
# A shorter time tells too little about the speed.
_MIN_MEASURED_S: Final = 5.0


class Estimate:
    """Measures the speed over about the last `window_s` seconds, so that it follows a change."""

    def __init__(self, window_s: float) -> None:
        self._spacing_s = window_s / _SAMPLES
        self._samples: deque[tuple[float, float]] = deque(maxlen=_SAMPLES)

    def reset(self) -> None:
        self._samples.clear()

    def update(self, now: float, part: float) -> float | None:
        """Record the fraction that is done. Return the remaining seconds, or None if they are unknown."""
        samples = self._samples
        # Another step has begun, or resumed work stays at its fraction until it has caught up.
        if samples and (part < samples[-1][1] or part == samples[0][1]):
            samples.clear()
        if not samples or now >= samples[-1][0] + self._spacing_s:
            samples.append((now, part))
        since, earlier = samples[0]
        if now - since < _MIN_MEASURED_S or not earlier < part < 1:
            return None
        return (1 - part) * (now - since) / (part - earlier)
