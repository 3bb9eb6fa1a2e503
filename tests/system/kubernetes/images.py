"""Builds the images of deploy/ from the tested static file. Their bases come from this host."""

import functools
import re
import shutil
import unittest
from pathlib import Path

from tests.fixtures.systems.engine import BASE, BINARY, PREFIX, ROOT, Engine, Unusable, run, shared

EXAMPLE = ROOT / "deploy/compose/agents"
BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
# A host's own engine may have images with the plain names.
AGENT, BUSYBOX, WORKER, PSQL = (PREFIX + name for name in ("agent", "busybox", "worker", "psql"))
RENDERER, BROKEN = PREFIX + "renderer", PREFIX + "broken"


def with_test_images(text: str) -> str:
    return text.replace("jetway-agent", AGENT).replace("jetway-worker", WORKER).replace("busybox", BUSYBOX)


def postgres_program(name: str) -> Path:
    return max(Path("/usr/lib/postgresql").glob(f"*/bin/{name}"))


def build(tag: str, dockerfile: str, files: dict[str, Path | str], *options: str) -> None:
    """`files` has the sources of the build context, by their paths in it."""
    engine = shared()
    context = engine.temporary_folder()
    for name, source in files.items():
        (context / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, context / name)
    (context / "Dockerfile").write_text(dockerfile)
    engine.docker("build", "--quiet", "--network=none", "--tag", tag, *options, context)
    engine.on_close(lambda: engine.docker("image", "rm", "--force", tag, check=False))


@functools.cache
def engine_with_images() -> Engine:
    try:
        engine = shared()
    except Unusable as reason:
        raise unittest.SkipTest(str(reason)) from None
    base, release = f"{PREFIX}base", engine.temporary_folder()
    run(["env", f"JETWAY_BUILD={BINARY.parents[1]}", ROOT / "scripts/package", "--static", release])
    build(base, f"FROM {BASE}\nCOPY bundle {BUNDLE}", {"bundle": BUNDLE})
    build(AGENT, (ROOT / "deploy/docker/agent.Dockerfile").read_text(),
          {file.name: file for file in release.iterdir()}, f"--build-arg=BASE={base}")
    build(BUSYBOX, 'FROM scratch\nCOPY busybox /bin/\nRUN ["/bin/busybox", "--install", "-s", "/bin"]\n'
                   'CMD ["sleep", "86400"]', {"busybox": "/bin/busybox"})
    build(WORKER, with_test_images((EXAMPLE / "Dockerfile").read_text()), {})
    for tag, script in ((RENDERER, "jetway serve upper --raw --exec 'sleep 2; head -c 15000000 /dev/zero'; exit\n"),
                        (BROKEN, "sleep 86400\n")):
        (release / "start.sh").write_text(script)
        build(tag, f"FROM {WORKER}\nCOPY start.sh /", {"start.sh": release / "start.sh"})
    psql = postgres_program("psql")
    libraries = {f"root{path}": path for path in re.findall(r"/\S+", run(["ldd", psql]).stdout)}
    build(PSQL, f"FROM {BUSYBOX}\nCOPY root /", {"root/bin/psql": psql, **libraries})
    return engine
