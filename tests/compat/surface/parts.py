"""The parts of a surface. Each has one file in the record of a release."""

import contextlib
import functools
import pathlib
import re

from tests.fixtures.harness import World

from . import answers, commands, cpp_client, errors, ingress, python_client, settings, svc, typescript_client
from .facts import from_text
from .mesh import Mesh

COMPAT = pathlib.Path(__file__).resolve().parents[1]
# In this order: the later ones change the mesh.
OF_A_MESH = {
    "svc": svc.svc_facts,
    "metrics": answers.metric_facts,
    "json": answers.json_facts,
    "policies": answers.default_facts,
    "errors": errors.error_facts,
    "ingress": ingress.ingress_facts,
}
OTHERS = {
    "commands": commands.take,
    "settings": settings.take,
    "python": python_client.take,
    "typescript": typescript_client.take,
    "cpp": cpp_client.take,
}
PARTS = [*OF_A_MESH, *OTHERS]


def records(part):
    """{release: facts}"""
    return {file.parts[-3]: from_text(file.read_text()) for file in sorted(COMPAT.glob(f"*/surface/{part}.txt"))}


@functools.cache
def take_from_mesh():
    """{part: its facts, or the error that kept them from being taken}"""
    parts = {}
    with contextlib.closing(World(joined=False)) as world:
        mesh = Mesh(world)
        for part, facts_of in OF_A_MESH.items():
            try:
                parts[part] = {
                    (subject, re.sub(r"\s+", " ", mesh.anonymous(name))): value
                    for subject, facts in facts_of(mesh)
                    for name, value in facts.items()
                }
            except Exception as error:  # the other parts can still be compared
                parts[part] = error
    return parts


def take(part, source, release=None):
    """The facts of the program in $JETWAY, and of the client libraries in the folder `source`.

    They are taken for a comparison with `release`, or else for a new record. One declaration can fit two releases that
    have recorded it differently, so each release needs its own facts.
    """
    if part in OTHERS:
        everything = {key: value for facts in records(part).values() for key, value in facts.items()}
        return OTHERS[part](records(part)[release] if release else everything, source, release is None)
    if isinstance(facts := take_from_mesh()[part], Exception):
        raise facts
    return facts


def unasked(release):
    """The control requests and the subcommands with `--json` whose answers the record of this release lacks."""
    subjects = {subject for subject, _ in records("json").get(release, ())}
    requests = {subject.replace("arguments of", "request") for subject in subjects if subject.startswith("arguments")}
    with_json = {subject for subject, name in records("commands").get(release, ()) if name == "--json"}
    return sorted((requests | with_json) - {" ".join(subject.split()[:2]) for subject in subjects})
