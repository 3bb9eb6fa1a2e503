"""A mesh of sites.py with agents, which run as the user `nobody`."""

import shutil

from harness import BINARY, World
from sites import SiteMesh


class AgentSites(SiteMesh):
    def __init__(self, world: World, rules: str) -> None:
        super().__init__(world)
        world.folder.chmod(0o755)
        self._program = shutil.copy(BINARY, world.folder / "jetway")  # the build folder may be private
        self._place = world.folder / "tmp"
        self._place.mkdir()
        self._place.chmod(0o1777)
        self.jetway("hub", "apply", world.write("mesh.yml", rules), "--file", self.file("hub"))

    def behind_nat(self, host: str, delay: float = 0) -> None:
        self.network.site(f"{host}-nat", "drop", delay)
        self.network.behind(host, f"{host}-nat")

    def agent(self, host: str, role: str) -> list[str]:
        """Returns the command for an agent there, with a new ephemeral token."""
        token = self.jetway("hub", "invite", f"{role}-*", "--role", role, "--ephemeral", "--file", self.file("hub"))
        return [*self.network.inside(host), "setpriv", "--reuid=65534", "--regid=65534", "--clear-groups",
                "env", "-i", "--chdir=/", "PATH=/usr/bin:/bin", f"TMPDIR={self._place}",
                f"JETWAY_JOIN_TOKEN={token.split()[-1]}", str(self._program), "agent"]
