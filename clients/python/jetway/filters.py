"""Tells people who know the wildcards of MQTT or NATS what a filter takes instead."""

from __future__ import annotations

from .messages import JetwayError, not_run
from .publications import checked_name

FOREIGN_WILDCARDS = ("#", "+", ">")
ADVICE = "After the name, `*` matches one part, and a final `**` the rest"


def check_filter(filter: str) -> None:
    """Raises `bad-topic`."""
    try:
        checked_name(filter, is_filter=True)
    except JetwayError as error:
        if filter.partition("/")[0] not in ("*", "**", *FOREIGN_WILDCARDS):
            raise
        message = f"{error.message}. The first part is a name and can't be a wildcard"
        raise not_run(JetwayError(error.code, message)) from None


def warning_of(filter: str) -> str | None:
    for part in filter.split("/"):
        if part in FOREIGN_WILDCARDS:
            return f"`{filter}` has the part `{part}`, which is no wildcard and matches only itself. {ADVICE}"
    return None
