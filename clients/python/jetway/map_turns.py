"""Decides when the next large item of a map may begin to cross the line, like cli/map/transfer_turns.h. It does no I/O.

Items that share a line arrive sooner one after another. But the limit may be one worker's line, and not the caller's.
So it sometimes tries twice as many at once, and keeps that if the rate grows.
"""

from __future__ import annotations

LARGE_ITEM = 128 << 10  # smaller ones need no turn
GAIN_MIN = 1.2
TRIAL_INTERVAL_MAX = 32  # periods


class Turns:
    def __init__(self) -> None:
        self.arrived = 0  # bytes, in this period
        self.round_trip = 1.0  # the shortest so far
        self._width, self._width_before = 1, 0  # so many may be active in any case; the same before a trial
        self._rate = self._period_began = 0.0
        self._has_refused = False
        self._trial_interval = self._periods_until_trial = 2

    def admits(self, active: list[int], now: float) -> bool:
        """`active` has the bytes that are left of each transfer that makes progress."""
        if not self.arrived and not active:
            self._period_began = now
        elapsed, lead_time = now - self._period_began, 5 * self.round_trip + 0.1
        rate = self.arrived / max(elapsed, lead_time / 2)
        if elapsed >= max(1.0, 2 * lead_time):
            if self._has_refused:
                self._adapt(rate)
            self._rate, self._period_began, self.arrived, self._has_refused = max(self._rate, rate), now, 0, False
        if len(active) < self._width or sum(active) < max(LARGE_ITEM, max(rate, self._rate) * lead_time):
            return True
        self._has_refused = True
        return False

    def _adapt(self, rate: float) -> None:
        self._periods_until_trial -= 1
        if self._width_before and rate < GAIN_MIN * self._rate:
            self._width, self._width_before = max(1, self._width_before * 7 // 8), 0  # fewer may suffice by now
            self._trial_interval = self._periods_until_trial = min(2 * self._trial_interval, TRIAL_INTERVAL_MAX)
        elif self._width_before or GAIN_MIN * rate < self._rate or self._periods_until_trial <= 0:
            self._width_before, self._width, self._rate = self._width, 2 * self._width, rate
