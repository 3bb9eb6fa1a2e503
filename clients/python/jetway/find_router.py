"""Finds the router: the one that the program names, or the one that the command-line tools would use."""

from __future__ import annotations

import contextlib
import os
import pathlib
import socket
import ssl
import stat
from typing import List, NamedTuple, Optional

SYSTEM_FOLDER = pathlib.Path("/run/jetway")


class Address(NamedTuple):
    """A Unix socket's path, or a host and port."""
    path: str = ""
    host: str = ""
    port: int = 0
    tls: bool = False

    def __str__(self) -> str:
        host = f"[{self.host}]" if ":" in self.host else self.host
        return self.path or f"{'tls' if self.tls else 'tcp'}://{host}:{self.port}"


class _OfEnvironment(Address):
    pass


test_routers: List[Address] = []  # the last one stands in for the router of every client that has named none


def in_tests(named: Optional[Address]) -> Optional[Address]:
    """Keep the result: between two tests, the client must not return to the real router."""
    is_usual = named is None or isinstance(named, _OfEnvironment)
    return _OfEnvironment(*test_routers[-1]) if test_routers and is_usual else named


def parse_address(text: str) -> Address:
    """Raises ValueError if the text is no address of a router."""
    scheme, separator, rest = text.partition("://")
    scheme = scheme.lower()
    if not separator:
        scheme, rest = ("unix" if "/" in text or text.endswith(".sock") else "tcp"), text
    if scheme == "unix" and rest:
        return Address(path=rest)
    host, _, port = rest.rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    if scheme not in ("tcp", "tls") or not host or not port.isdecimal() or not 0 < int(port) < 65536:
        raise ValueError(f"{text!r} is no address of a router: write unix:///path, /path, tcp://host:port or "
                         "tls://host:port")
    return Address(host=host, port=int(port), tls=scheme == "tls")


def named_router(router: Optional[str]) -> Optional[Address]:
    """The router that is named here, or in $JETWAY_SOCKET. Raises ValueError for a wrong address."""
    if not (router is None or isinstance(router, str)):
        raise TypeError(f"the router's address must be a string, not {type(router).__name__}")
    name = router or os.environ.get("JETWAY_SOCKET")
    return None if not name else parse_address(name) if router else _OfEnvironment(*parse_address(name))


def tls_of_environment() -> ssl.SSLContext:
    """The variables are those of the `jetway` command. Raises ValueError if one of their files can't be used."""
    names = "JETWAY_CA"
    try:
        context = ssl.create_default_context(cafile=os.environ.get("JETWAY_CA") or None)
        names = "JETWAY_CERT and JETWAY_KEY"
        if os.environ.get("JETWAY_CERT"):
            context.load_cert_chain(os.environ["JETWAY_CERT"], os.environ.get("JETWAY_KEY") or None)
    except OSError as error:
        raise ValueError(f"can't load {names}: {error}") from None
    return context


def local_router() -> Address:
    """This user's router, or else the system's, as the command-line tools find it.

    Raises OSError if there are several to choose from, or if their folder is missing or isn't safe.
    """
    if not hasattr(os, "geteuid"):
        raise OSError("this system has no router of its own. Name one in JETWAY_SOCKET, such as tcp://127.0.0.1:7001")
    folder = _default_folder()
    if not _sockets(folder) and _sockets(SYSTEM_FOLDER):
        folder = SYSTEM_FOLDER
    ours = folder / f"{socket.gethostname()}.sock"
    _check_folder(folder)  # if it is missing, don't try to connect: somebody could make it meanwhile
    sockets = _sockets(folder)
    if len(sockets) == 1:
        return Address(path=str(sockets[0]))
    if not sockets or ours in sockets:
        return Address(path=str(ours))
    raise OSError("there are several routers here. Choose one with JETWAY_SOCKET: " + ", ".join(map(str, sockets)))


def why_no_router(router: Optional[Address]) -> str:
    """For a refused connection. A socket that has no name any more, but is found, is a mount of that one file."""
    with contextlib.suppress(OSError):
        if router is not None and router.path and os.stat(router.path).st_nlink == 0:
            return "this is a mount of a socket that a restart of the router has replaced. Mount its folder instead"
    return "no router listens there. Start one with `jetway run`, or name another in JETWAY_SOCKET"


def _sockets(folder: pathlib.Path) -> List[pathlib.Path]:
    """A missing or unsafe folder counts as empty."""
    try:
        _check_folder(folder)
        return sorted(path for path in folder.iterdir() if path.suffix == ".sock" and path.is_socket())
    except OSError:
        return []


def _default_folder() -> pathlib.Path:
    if os.geteuid() == 0:
        return SYSTEM_FOLDER
    runtime = os.environ.get("XDG_RUNTIME_DIR")
    return pathlib.Path(runtime, "jetway") if runtime else pathlib.Path(f"/tmp/jetway-{os.geteuid()}")


def _check_folder(folder: pathlib.Path) -> None:
    """Raises OSError if somebody else could have put a false router there."""
    others = stat.S_IWGRP | stat.S_IWOTH
    ours = (0, os.geteuid())
    above, found = folder.parent.stat(), folder.lstat()
    if above.st_uid in ours and not above.st_mode & others:
        return
    sticky = above.st_uid in ours and above.st_mode & stat.S_ISVTX
    if not (sticky and stat.S_ISDIR(found.st_mode) and found.st_uid in ours and not found.st_mode & others):
        raise PermissionError(f"the folder {folder} is not safe: other users can change it. Name the router's socket "
                              "in JETWAY_SOCKET, or choose another folder with XDG_RUNTIME_DIR")
