"""Makes the parts for a path on the command line: a test file, or a folder of tests or of the product."""

from pathlib import Path

import builds
import parts
from jobs import ROOT, Job
from parts import Part

# Their tests need the builds of the part that has the folder's name.
FOLDERS_OF_PARTS = ("faults", "attacks", "compat", "mixed_mesh", "clients", "go", "runner", "cluster", "kubernetes",
                    "packages")


def unit_tests(path: Path, preset: str) -> Part | None:
    """The tests of router/jobs/job_wire.cpp are in tests/unit/router/jobs, or else in the nearest folder above it."""
    mirrored = path if path.parts[0] == "tests" else "tests/unit" / path
    folders = [folder for folder in (mirrored, *mirrored.parents) if len(folder.parts) > 2]
    folder = next((folder for folder in folders if any((ROOT / folder).glob("*_test.cpp"))), None)
    if folder is None:
        return None
    label = "-".join(["units", *folder.parts[2:]])
    sources = f"*{path}" if path.name.endswith("_test.cpp") else f"*{folder}/*"
    return Part(lambda: parts.units(preset, label, f"--source-file={sources}"),
                [builds.configuration(preset), builds.targets(preset, label, label)], setup="--quick")


def script_tests(path: Path, preset: str, known: dict[str, Part]) -> Part | None:
    def found(pattern: str) -> list[Path]:
        files = sorted((ROOT / path).rglob(pattern)) if (ROOT / path).is_dir() else [ROOT / path]
        return [file for file in files if file.match(pattern) and "node_modules" not in file.parts]

    jobs: list[Job] = [parts.node_job(file, preset=preset) for file in found("*.test.js")]
    jobs += [parts.python_job(file.parent.relative_to(ROOT), file.name, preset=preset) for file in found("test_*.py")]
    owner = known[next((name for name in path.parts[1:3] if name in FOLDERS_OF_PARTS), "e2e").replace("_", "-")]
    for job in jobs:
        job.alone = job.alone or owner.tier == parts.Tier.ALL  # they share a container engine
    return Part(lambda: jobs, owner.builds, owner.tier, setup=owner.setup) if jobs else None


def part_of(word: str, preset: str, known: dict[str, Part]) -> Part | None:
    path = (ROOT / word).resolve()
    if not path.exists() or ROOT not in path.parents or path == ROOT / "tests":
        return None
    path = path.relative_to(ROOT)
    return unit_tests(path, preset) or script_tests(path, preset, known)
