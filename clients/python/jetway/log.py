"""The library's log."""

from __future__ import annotations

import asyncio
import logging
import time

logger = logging.getLogger("jetway")


class Log:
    """Logs each kind of message at most once a second, and then says how many there were."""

    def __init__(self) -> None:
        self._logged_at: dict[str, float] = {}
        self._missed: dict[str, tuple[int, str, int]] = {}  # the level and the text of the latest one, and a count

    def __call__(self, level: int, kind: str, text: str, error: BaseException | None = None) -> None:
        if kind in self._missed or time.monotonic() < self._logged_at.get(kind, float("-inf")) + 1:
            if not self._missed:
                asyncio.get_running_loop().call_later(1, self.flush)
            self._missed[kind] = level, text, self._missed.get(kind, (0, "", 0))[2] + 1
            return
        if len(self._logged_at) > 1000:
            self._logged_at.clear()
        self._logged_at[kind] = time.monotonic()
        logger.log(level, "%s", text, exc_info=error)

    def flush(self) -> None:
        missed, self._missed = self._missed, {}
        for kind, (level, text, count) in missed.items():
            self._logged_at[kind] = time.monotonic()
            logger.log(level, "%s%s", text, f" ({count - 1} more like this were not logged)" if count > 1 else "")
