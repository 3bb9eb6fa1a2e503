"""`jetway.Client`: the client for asyncio, which turns into the deprecated one for programs that use it so."""

from __future__ import annotations

import functools
import os
import ssl
import warnings
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING, Any, TypeVar, overload

from . import client
from .legacy import LegacyClient, Where
from .messages import JetwayError

LEGACY_ONLY = ("receive", "reply", "attach", "detach", "ping")

_Self = TypeVar("_Self", bound="Client")


class Client(client.Client):
    __doc__ = client.Client.__doc__

    if TYPE_CHECKING:  # type checkers know the deprecated client only by its argument `services`

        @overload
        def __new__(
            cls,
            where: Where,
            services: Iterable[Any],
            token: str | None = None,
            timeout: float = 5.0,
            tls: ssl.SSLContext | None = None,
            tls_name: str | None = None,
        ) -> _Deprecated: ...

        @overload
        def __new__(
            cls: type[_Self],
            router: str | None = None,
            *,
            token: str | None = None,
            tls: ssl.SSLContext | None = None,
            tls_name: str | None = None,
            timeout: float = 5.0,
            on_connect: Callable[[str], Any] | None = None,
            on_error: Callable[[JetwayError], Any] | None = None,
            shutdown_timeout: float | None = None,
        ) -> _Self: ...

        def __new__(cls, *positional: Any, **named: Any) -> Any: ...

    else:

        @functools.wraps(client.Client.__init__)
        def __init__(self, *positional: Any, **named: Any) -> None:
            self.__arguments = (positional, named)
            if _only_legacy_takes(positional, named):
                self.__become_legacy()
            else:
                client.Client.__init__(self, *positional, **named)

        def __enter__(self) -> Any:
            self.__become_legacy()
            return self

        def __exit__(self, *_: object) -> None:
            self.close()

        def __getattr__(self, name: str) -> Any:
            if name not in LEGACY_ONLY:
                raise AttributeError(f"{type(self).__name__!r} object has no attribute {name!r}")

            def method(*positional: Any, **named: Any) -> Any:
                self.__become_legacy()
                return getattr(LegacyClient, name)(self, *positional, **named)

            return method

        def __become_legacy(self) -> None:
            positional, named = self.__arguments
            if isinstance(self, LegacyClient):
                return
            where = positional[0] if positional else named.get("where")
            if where is None or "://" in str(where) or vars(self).get("_engine"):
                raise TypeError("jetway.Client is for asyncio: write `async with`, or use jetway.blocking.Client")
            message = "jetway.Client without asyncio is deprecated: use jetway.blocking.Client"
            warnings.warn(message, DeprecationWarning, stacklevel=3)
            vars(self).update(vars(LegacyClient(*positional, **named)))
            self.__class__ = _legacy_class(type(self))


if TYPE_CHECKING:

    class _Deprecated(LegacyClient, Client):  # type: ignore[misc]
        """What _legacy_class() makes."""


def _only_legacy_takes(positional: tuple[Any, ...], named: dict[str, Any]) -> bool:
    if len(positional) > 1 or "services" in named or "where" in named:
        return True
    return bool(positional) and isinstance(positional[0], (tuple, bytes, os.PathLike))


@functools.cache
def _legacy_class(original: type) -> type:
    """The class with the methods of LegacyClient. Those of a program's own subclass still come first."""
    bases = (LegacyClient, Client) if original is Client else (original, _legacy_class(Client))
    return type(original.__name__, bases, {})
