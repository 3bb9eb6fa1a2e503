"""The defaults of `serve`. They give way to the deployment file, unlike equal values that a program passes."""

from __future__ import annotations

from typing import Sequence, Tuple


class _Weight(int):
    pass


class _Capabilities(Tuple[str, ...]):
    pass


WEIGHT: int = _Weight(1)
CAPABILITIES: Sequence[str] = _Capabilities()


def own_values(weight: int, capabilities: Sequence[str] | None) -> list[str]:
    """The names of the values that equal their defaults, but come from the program."""
    names = ["weight"] if weight == 1 and weight is not WEIGHT else []
    if not capabilities and capabilities is not None and capabilities is not CAPABILITIES:
        names.append("capabilities")
    return names
