"""Turns a program's values into msgpack. Types that msgpack lacks go as they do in the usual JSON libraries."""

from __future__ import annotations

import dataclasses
import datetime
import decimal
import enum
import uuid
from collections.abc import Callable
from typing import Any

import msgpack


def plain_value(value: Any) -> Any:
    """Raises TypeError for a value that has no usual form."""
    if isinstance(value, enum.Enum):
        return value.value if isinstance(value.value, _PLAIN) else plain_value(value.value)
    if isinstance(value, (uuid.UUID, decimal.Decimal)):
        return str(value)
    if isinstance(value, datetime.datetime) and value.utcoffset() is not None:
        return msgpack.Timestamp.from_datetime(value)
    if isinstance(value, (datetime.date, datetime.time)):
        return value.isoformat()
    if isinstance(value, (set, frozenset)):
        return list(value)
    kind = type(value)
    if dataclasses.is_dataclass(kind):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(kind)}
    if hasattr(kind, "__pydantic_serializer__"):
        return value.model_dump(mode="json")
    if hasattr(kind, "__fields_set__"):  # pydantic 1
        fields = value.dict()
        return fields.get("__root__", fields)
    raise TypeError("an integer of more than 64 bits can't be sent" if isinstance(value, int) else
                    f"a value of type {kind.__name__} can't be sent")


_PLAIN = (type(None), int, float, str, bytes, list, tuple, dict)


def new_packer() -> Callable[[Any], bytes]:
    """For one thread at a time. Pass its ValueError to unsendable()."""
    pack: Callable[[Any], bytes] = msgpack.Packer(datetime=True, default=plain_value).pack
    return pack


def unsendable(error: ValueError) -> TypeError:
    """msgpack raises ValueError for a value that contains itself, and for a text with half of a surrogate pair."""
    return TypeError(f"the value can't be sent: {error}")


def packed(value: Any) -> bytes:
    try:
        return new_packer()(value)
    except ValueError as error:
        raise unsendable(error) from None
