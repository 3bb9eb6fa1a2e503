"""The first `up` of each Compose file that builds Jetway's image, with the system's Compose and with a current one.

A Dockerfile that only copies the tested program stands in for the one that compiles it.
"""

import shutil
import subprocess
import unittest

from tests.system.cluster.cluster import COMPOSE, TestCase
from tests.fixtures.systems.engine import CACHE, PREFIX, run

COMPOSE_VERSION, BUILDX_VERSION = "5.5.1", "0.34.1"
# conda-forge's buildx reports the version 0.0.0, which Compose refuses. This plugin reports that of its package.
BUILDX_PLUGIN = """#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec '{program}' "$@"
'{program}' "$1" | sed 's/v0.0.0+unknown/v{version}/'
"""


def install_current_compose():
    """Returns a folder with `docker-compose` and `docker-buildx`. Only the first call on a machine downloads."""
    folder = CACHE / f"compose-{COMPOSE_VERSION}-{BUILDX_VERSION}"
    if not (folder / "finished").exists():
        if not shutil.which("micromamba"):
            raise unittest.SkipTest("missing: micromamba, which installs a current Compose from conda-forge")
        subprocess.run(["micromamba", "create", "--quiet", "--yes", "--prefix", folder, "--override-channels",
                        "-c", "conda-forge", f"docker-compose={COMPOSE_VERSION}", f"docker-buildx={BUILDX_VERSION}"],
                       check=True, timeout=600)
        (folder / "finished").touch()
    return folder / "bin"


class FirstUp(TestCase):
    def setUp(self):
        self.root, self.tag = self.engine.temporary_folder(), f"{PREFIX}first"
        self.root.chmod(0o755)
        shutil.copytree(COMPOSE, self.root / "deploy/compose")
        (self.root / "deploy/docker").mkdir()
        (self.root / "deploy/docker/Dockerfile").write_text(f"FROM {self.engine.image()}\nLABEL first=up\n")
        self.program, self.environment = self.engine.compose, {**self.engine.environment, "JETWAY_IMAGE": self.tag}

    def first_up(self, file, *services):
        """Returns the number of running containers."""
        def compose(*arguments):
            return run([*self.program, "--project-name", f"{PREFIX}first", "--file",
                        self.root / "deploy/compose" / file, *arguments], env=self.environment)

        self.addCleanup(self.engine.docker, "image", "rm", self.tag, check=False)
        self.addCleanup(compose, "down", "--volumes", "--timeout", "0")
        done = compose("up", "--detach", *services)
        said = done.stdout + done.stderr
        self.assertNotRegex(said, "Pulling")
        builds = said.count(f"tagged {self.tag}") + said.count(f"naming to docker.io/library/{self.tag}")
        self.assertEqual(builds, 1, said)
        return len(self.engine.docker("ps", "--quiet", "--filter", f"ancestor={self.tag}").stdout.split())

    def test_three_machines(self):
        self.assertEqual(self.first_up("three-machines.yml"), 9)

    def test_five_machines(self):
        self.assertEqual(self.first_up("five-machines.yml"), 12)

    def test_a_part_of_the_line(self):
        self.assertEqual(self.first_up("line.yml", "gpu-server"), 3)

    def test_the_ingress_of_the_cells(self):
        self.assertEqual(self.first_up("cells/docker-compose.yml", "ingress"), 1)


class FirstUpWithCurrentCompose(FirstUp):
    def setUp(self):
        programs = install_current_compose()
        super().setUp()
        plugin = self.root / "docker/cli-plugins/docker-buildx"
        plugin.parent.mkdir(parents=True)
        plugin.write_text(BUILDX_PLUGIN.format(program=programs / "docker-buildx", version=BUILDX_VERSION))
        plugin.chmod(0o755)
        self.program = [programs / "docker-compose"]
        self.environment["DOCKER_CONFIG"] = str(self.root / "docker")
