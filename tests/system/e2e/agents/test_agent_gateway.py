"""The options of `jetway agent` for containers and pods: docs/agent.md."""

import http.client
import re
import signal
import socket
from pathlib import Path

from tests.system.e2e.agents.test_agent import AgentMesh
from tests.fixtures.harness import Process, until


class Gateway(AgentMesh):
    def setUp(self) -> None:
        super().setUp()
        self.hub = self.init()
        self.monitor, self.forward = self.free_address(), self.free_address()
        self.server = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        self.server.settimeout(20)
        self.address = f"tcp://127.0.0.1:{self.server.getsockname()[1]}"
        self.token = self.ephemeral()

    def get(self, path: str, method: str = "GET") -> tuple[int, str]:
        connection = http.client.HTTPConnection(self.monitor, timeout=20)
        self.addCleanup(connection.close)
        connection.request(method, path, headers={"Connection": "close"})
        response = connection.getresponse()
        return response.status, response.read().decode().strip()

    def becomes(self, status: int, words: str) -> None:
        until(lambda: self.get("/readyz") == (status, words), 30, words, every=0.05)

    def gateway(self, *arguments: object) -> Process:
        self.succeeds(self.at("hub", "register", "db", self.address, "--check", "off"))
        agent = self.agent(self.token, "--monitor", self.monitor, "--forward", f"{self.forward}=db",
                           "--register", f"web={self.address}", "--check", "off", *arguments)
        self.becomes(200, "ready")
        status = Path(f"/proc/{agent.pid}/status")  # a SIGTERM would overtake the router's notice
        until(lambda: re.search(r"ShdPnd:\s0+\n", status.read_text()), 20, "no pending signal")
        return agent

    def connect(self) -> tuple[socket.socket, socket.socket]:
        host, port = self.forward.split(":")
        caller = self.enterContext(socket.create_connection((host, int(port)), 20))
        return caller, self.enterContext(self.server.accept()[0])

    def web_is(self, health: str) -> None:
        until(lambda: [row["health"] for row in self.hub.ask("services")["services"] if row["name"] == "web"]
              == [health], 20, health)

    def drain(self, agent: Process) -> None:
        agent.signal(signal.SIGTERM)
        self.becomes(503, "shutting down")
        self.web_is("draining")

    def test_the_monitor_serves_three_paths_and_an_outage_affects_only_readiness(self) -> None:
        self.gateway()
        self.assertIn("\njetway_", self.get("/metrics")[1])
        for path in ("/", "/ui", "/api/v1/status", "/sd/prometheus", "/metrics?at=hub", "/metrics/web"):
            self.assertEqual(self.get(path)[0], 404, path)
        self.assertEqual(self.get("/api/v1/drain?all=true", "POST")[0], 404)
        self.hub.kill()
        self.becomes(503, "no route to the mesh")
        self.assertEqual(self.get("/healthz"), (200, "ok"))
        self.start("hub")
        self.becomes(200, "ready")

    def test_a_server_that_is_down_does_not_affect_readiness(self) -> None:
        self.agent(self.token, "--monitor", self.monitor, "--register", f"web=tcp://{self.forward}")
        self.becomes(200, "ready")

    def test_a_drain_accepts_connections_awaits_them_and_does_not_outlast_a_restart(self) -> None:
        self.place.chmod(0o2777)  # as an emptyDir
        options = ("--drain-timeout", "10m", "--state", self.place, "--socket", self.place / "agent.sock")
        agent = self.gateway(*options)
        first = self.connect()
        self.drain(agent)
        for caller, server in (first, self.connect()):
            with caller, server:
                server.sendall(b"x")
                self.assertEqual(caller.recv(1), b"x")
        self.ends_with(agent, 0)
        for path in self.place.rglob("*"):  # as `fsGroup` does
            path.chmod(path.stat().st_mode | 0o060)
        again = self.gateway(*options)
        self.web_is("up")
        self.assertEqual(self.name_of(again), self.name_of(agent))
        self.assertNotIn("warning:", agent.text() + again.text())

    def test_the_timeout_ends_a_drain(self) -> None:
        agent = self.gateway("--drain-timeout", "100ms")
        self.connect()
        agent.signal(signal.SIGTERM)
        self.ends_with(agent, 0)

    def test_the_command_runs_during_the_delay_until_a_second_signal(self) -> None:
        agent = self.gateway("--drain-delay", "10m", "--", "sleep", "600")
        self.drain(agent)
        self.connect()
        agent.signal(signal.SIGTERM)
        self.ends_with(agent, 128 + signal.SIGTERM)

    def test_a_drain_does_not_await_the_connections_of_the_command(self) -> None:
        agent = self.gateway("--drain-timeout", "10m", "--", "sleep", "600")
        self.connect()
        agent.signal(signal.SIGTERM)
        self.ends_with(agent, 128 + signal.SIGTERM)

    def test_the_proxy_leads_to_a_service_and_sets_no_variable(self) -> None:
        self.succeeds(self.at("hub", "register", "web", self.address.replace("tcp:", "http:"), "--check", "off"))
        script = f"curl -sS --noproxy '' -x {self.forward} http://web/ && ! env | grep -F {self.forward}"
        agent = self.agent(self.token, "--proxy", self.forward, "--", "sh", "-c", script)
        with self.server.accept()[0] as connection:
            connection.recv(1000)
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nthe page")
            self.ends_with(agent, 0, "the page")

    def test_mistakes_leave_the_token_unused(self) -> None:
        for arguments, code, words in (
            (["--monitor", "tls://127.0.0.1:1"], 2, "HOST:PORT"),
            (["--monitor", self.hub_address], 1, "in use"),
            (["--proxy", self.hub_address], 1, "in use"),
            (["--proxy", "0.0.0.0:1080"], 2, "--trusted-network"),
            (["--trusted-network", "10.0.0"], 2, "10.0.0"),
        ):
            with self.subTest(arguments):
                self.fails(self.run_agent(self.token, *arguments), code, words)
        self.has_no_files()
        self.succeeds(self.run_agent(self.token, "--", "true"))
