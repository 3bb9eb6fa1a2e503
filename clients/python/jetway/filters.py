"""Tells people who know the wildcards of MQTT or NATS what a filter takes instead."""

from __future__ import annotations

from .messages import JetwayError, not_run
from .publications import checked_name

FOREIGN_WILDCARDS = {"#": "**", "+": "*", ">": "**"}


def check_filter(filter: str) -> None:
    """Raises `bad-topic`."""
    try:
        checked_name(filter, is_filter=True)
    except JetwayError as error:
        if filter.partition("/")[0] not in ("*", "**", *FOREIGN_WILDCARDS):
            raise
        message = f"{error.message}. The first part is a name and can't be a wildcard"
        raise not_run(JetwayError(error.code, message)) from None
    meant = "/".join(FOREIGN_WILDCARDS.get(part, part) for part in filter.split("/"))
    if meant != filter:
        raise not_run(JetwayError("bad-topic", f"`{filter}` has a wildcard of MQTT or NATS: write `{meant}`"))
