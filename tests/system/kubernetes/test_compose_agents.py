"""The small image, and deploy/compose/agents with the commands of deploy/README.md."""

import json
import shlex
import tarfile
import unittest

from tests.fixtures.pages import block_with
from tests.system.kubernetes.images import AGENT, BUNDLE, EXAMPLE, PREFIX, engine_with_images, run, with_test_images
from tests.system.kubernetes.kube import until


class Compose(unittest.TestCase):
    def setUp(self) -> None:
        self.engine = engine_with_images()
        self.folder = self.engine.temporary_folder()

    def paste(self, commands: str, check: bool = True) -> str:
        commands = commands.replace("docker compose", shlex.join(self.engine.compose))
        return run(["env", "-C", self.folder, "bash", "-eo", "pipefail", "-c", commands], check=check,
                   env={**self.engine.environment, "COMPOSE_PROJECT_NAME": f"{PREFIX}agents"}).stdout

    def has_members(self, *kinds: str) -> None:
        def listed() -> list[str]:
            members = json.loads(self.paste("docker compose exec -T hub /jetway members --json", False))["members"]
            return sorted(member["machineId"].split("-")[0] for member in members)
        until(lambda: listed() == list(kinds), 120, f"the members {kinds}", every=0.5)

    def test_the_image_has_three_files_and_an_unprivileged_user(self) -> None:
        config = json.loads(self.engine.docker("image", "inspect", AGENT).stdout)[0]["Config"]
        self.assertEqual((config["User"], config["Entrypoint"], config["Cmd"]), ("10001:10001", ["/jetway"], ["agent"]))
        container = self.engine.docker("create", AGENT).stdout.strip()
        self.addCleanup(self.engine.docker, "rm", container)
        self.engine.docker("export", "--output", self.folder / "files.tar", container)
        with tarfile.open(self.folder / "files.tar") as files:
            self.assertCountEqual([f"/{file.name}" for file in files if file.size],
                                  ["/jetway", "/licences.txt", BUNDLE])

    def test_the_example_serves_calls_and_scales(self) -> None:
        for name in ("docker-compose.yml", "Dockerfile", "mesh.yml"):
            (self.folder / name).write_text(with_test_images((EXAMPLE / name).read_text()))
        start, call, scale = (block_with("deploy/README.md", words)
                              for words in ("hub apply", "request upper", "--scale worker=1"))
        self.addCleanup(lambda: print(self.paste("docker compose logs; docker compose down --volumes --rmi local")))
        self.paste(start)
        self.has_members("hub", "web", "worker", "worker", "worker")
        self.assertEqual(self.paste(call).split()[-2:], ["HELLO", "web-server"])
        self.assertIn("forbidden", self.paste("! docker compose exec -T hub /jetway request upper x 2>&1"))
        self.assertRegex(self.paste("docker compose exec -T hub /jetway pools web"), r"web +web-\S+ .* up +0 +4 +- +1 ")
        self.paste(scale)
        self.has_members("hub", "web", "worker")
        self.assertEqual(self.paste(call).split(), ["HELLO", "web-server"])
        self.assertNotIn("warning:", self.paste("docker compose logs sidecar worker"))
