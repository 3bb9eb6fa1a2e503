"""Keeps the names that earlier releases had here importable. `Lending` is part of `jetway.engine`."""

from .engine import BACKOFF_MAX, CHECK_INTERVAL, USES_MIN, Lending
from .lease import Lease
from .records import Service

__all__ = ["BACKOFF_MAX", "CHECK_INTERVAL", "USES_MIN", "Lease", "Lending", "Service"]
