"""Rules for the Compose files and the units that hold for each version of Compose and systemd.

tests/system/cluster/test_first_up.py and tests/system/packages/test_agent_unit.py run those programs.
"""

import collections
import unittest

import yaml

from tests.fixtures.harness import ROOT


def compose_files():
    """Returns the services of each Compose file."""
    files = [*ROOT.glob("deploy/compose/*.yml"), *ROOT.glob("deploy/**/docker-compose.yml")]
    return {str(file.relative_to(ROOT)): yaml.safe_load(file.read_text())["services"] for file in files}


def needed_by(services, name):
    return {name}.union(*(needed_by(services, other) for other in services[name].get("depends_on", ())))


class ComposeFiles(unittest.TestCase):
    def test_one_service_builds_each_tag_before_the_others_use_it(self):
        for file, services in compose_files().items():
            builders = collections.defaultdict(list)
            for name, service in services.items():
                if "build" in service and "image" in service:
                    builders[service["image"]].append(name)
            for name, service in services.items():
                if names := builders.get(service.get("image")):
                    self.assertEqual(len(names), 1, f"{file}: {names}")
                    self.assertIn(names[0], needed_by(services, name), f"{file}: {name}")

    def test_no_service_pulls_an_image_of_jetway(self):
        policies = {f"{file}: {name}": service.get("pull_policy") for file, services in compose_files().items()
                    for name, service in services.items() if "jetway" in service.get("image", "")}
        self.assertEqual(set(policies.values()), {"never"}, policies)


class Units(unittest.TestCase):
    def test_a_dynamic_user_has_temporary_files_on_disk_and_can_run_programs_from_its_home(self):
        units = [file.read_text().splitlines() for file in ROOT.glob("deploy/install/*.service.in")]
        (lines,) = (lines for lines in units if "DynamicUser=yes" in lines)
        for line in "PrivateTmp=yes", "Environment=TMPDIR=/var/tmp", "ExecPaths=/var/lib/jetway-agent":
            self.assertIn(line, lines)
