"""Pastes docs/jobs.md with a real llama-server and a real Ollama. No route leads out of the machines' network."""

import json
import os
import signal
import subprocess
import unittest
from pathlib import Path

from tests.fixtures import pages
from tests.fixtures.etc import with_etc
from tests.fixtures.harness import BINARY, TestCase, run_program, until
from tests.fixtures.meshes.sites import SiteMesh, why_no_sites
from tests.system.model_servers import alphabet_model, tools

STEPS = [step for _, text in pages.blocks("docs/jobs.md") for step in pages.session(text)]
PATIENCE = 120
TOKENS = 60
SERVER_SETTINGS = ("LLAMA_ARG_THREADS=1", "OLLAMA_NO_CLOUD=1")


def step_with(words):
    ((machine, command),) = ((machine, command) for machine, command, _ in STEPS if words in command)
    return machine, command.removeprefix("sudo ")


@unittest.skipIf(WHY_NOT := why_no_sites(), str(WHY_NOT))
class ModelMesh(TestCase):
    pool = model = server = ""

    def setUp(self):
        self.tools = tools.install()
        super().setUp()
        folder = self.world.folder
        for name in "bin", "etc":
            (folder / name).mkdir()
        (folder / "bin/jetway").symlink_to(BINARY)
        for name in tools.PROGRAMS:
            (folder / "bin" / name).symlink_to(self.tools / name / "bin" / name)
        (folder / "model.gguf").write_bytes(alphabet_model.gguf())
        self.world.write("etc/resolv.conf", "nameserver 127.0.0.1\nsearch mesh.internal\n")
        self.mesh = SiteMesh(self.world)
        for machine in "app", "first", "second", "third":
            self.mesh.network.public(machine)
            (folder / machine).mkdir()
        self.mesh.join("app", settings="names: {listen: ['127.0.0.1:53']}\n")
        self.paste(f"policy {self.pool} pool")
        until(lambda: self.mesh.routers["app"].ask("pools")["pools"], PATIENCE, "the pool")

    def shell(self, machine, command, *variables):
        folder = self.world.folder
        return [*self.mesh.network.inside(machine), *with_etc(folder / "etc"), "env", "-i", f"--chdir={folder}",
                f"PATH={folder}/bin:{os.environ['PATH']}", f"HOME={folder / machine}", f"TMPDIR={folder / machine}",
                f"JETWAY_SOCKET={self.mesh.socket(machine)}", *variables, "sh", "-c", f"exec {command}"]

    def output(self, machine, command):
        done = run_program(self.shell(machine, command), timeout=PATIENCE, capture_output=True, text=True,
                           stdin=subprocess.DEVNULL)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def paste(self, words):
        return self.output(*step_with(words))

    def rent(self, machine, edit=lambda line: line):
        token = self.mesh.invite(f"{machine}-*", "--ephemeral", "--offer", self.pool)
        agent = self.world.process(machine, *self.shell(machine, edit(step_with(self.server)[1]),
                                                        f"JETWAY_JOIN_TOKEN={token}", *SERVER_SETTINGS))
        agent.stop_timeout = PATIENCE
        self.addCleanup(agent.end)  # before the network goes
        return agent

    def count(self, machine, column):
        workers = json.loads(self.mesh.jetway("hub", "pools", "--json").stdout)["workers"]
        return sum(row[column] for row in workers if row["machineId"].startswith(f"{machine}-"))

    def await_work(self, *machines):
        for machine in machines:
            enough = self.count(machine, "finished") + 10
            until(lambda one=machine, enough=enough: self.count(one, "finished") >= enough, PATIENCE,
                  f"answers from {machine}", every=0.3)

    def start_client(self):
        command = f"node {Path(__file__).with_name('client.cjs')} http://{self.pool}/v1 {self.model} {TOKENS}"
        self.client = self.world.process("client", *self.shell("app", command, f"NODE_PATH={self.tools}/node_modules"))
        self.client.stop_timeout = PATIENCE
        self.addCleanup(self.client.end)

    def outcomes(self, kind):
        return [value for name, value in map(json.loads, self.client.text().split("\n")[:-1]) if name == kind]

    def stop_client(self):
        """Each stream that the client has taken for complete must be so."""
        self.assertIsNone(self.client.end())
        self.assertEqual([text for text in self.outcomes("stream") if not alphabet_model.is_recital(text, TOKENS)], [])
        print({kind: len(self.outcomes(kind)) for kind in ("stream", "list", "failed stream", "failed list")})

    def restarts_without_failures(self, agent):
        self.start_client()
        self.await_work("first", "second")
        self.assertIsNone(agent.end())
        self.await_work("second")
        self.rent("first")
        self.await_work("first")
        self.stop_client()
        self.assertEqual(self.outcomes("failed stream") + self.outcomes("failed list"), [])
        self.assertEqual(set(map(tuple, self.outcomes("list"))), {(self.model,)})

    def answers_curl(self):
        answer = json.loads(self.paste(f"curl http://{self.pool}/v1/chat/completions"))
        self.assertIn("choices", answer)
        self.assertTrue(alphabet_model.is_recital(answer["choices"][0]["message"]["content"], TOKENS), answer)


class LlamaServer(ModelMesh):
    pool, model, server = "llm", "model.gguf", "-- llama-server"

    def test_no_request_fails_while_a_server_restarts(self):
        self.world.write("question.json", json.dumps({"messages": [{"role": "user", "content": "Hello"}],
                                                      "max_tokens": TOKENS}))
        agent = self.rent("first")
        self.answers_curl()
        self.assertIn(self.model, self.paste("curl http://llm/v1/models"))
        self.rent("second")
        self.restarts_without_failures(agent)

    def test_a_crash_costs_only_the_requests_in_the_two_slots(self):
        self.rent("first", lambda line: line.replace("-- ", """--restart -- sh -c 'echo $$ >pid; exec "$@"' sh """))
        self.rent("second")
        self.start_client()
        self.await_work("first", "second")
        os.kill(int((self.world.folder / "pid").read_text()), signal.SIGKILL)
        self.await_work("second", "first")
        self.stop_client()
        self.assertLessEqual(len(self.outcomes("failed stream")), 2, self.outcomes("failed stream"))
        self.assertLessEqual(len(self.outcomes("failed list")), 1, self.outcomes("failed list"))


class Ollama(ModelMesh):
    pool, model, server = "qwen", "qwen3:latest", "-- ollama serve"

    def await_server(self, machine):
        until(lambda: ":11434 " in self.mesh.network.run(machine, "ss", "-ltn"), PATIENCE, "Ollama", every=0.2)

    def give_model(self, machine, name=model):
        """It stands for `ollama pull`."""
        self.await_server(machine)
        self.world.write("Modelfile", f"FROM ./model.gguf\nPARAMETER num_predict {TOKENS}\nPARAMETER num_thread 1\n")
        self.output(machine, f"ollama create {name}")

    def test_no_request_fails_while_one_server_restarts_and_one_lacks_the_model(self):
        agent, *_ = map(self.rent, ("first", "second", "third"))
        self.give_model("first")
        self.give_model("second")
        self.await_server("third")
        self.answers_curl()
        self.restarts_without_failures(agent)
        self.assertRegex(self.mesh.jetway("hub", "doctor").stdout, "third-.*404")
        self.give_model("third")
        self.start_client()
        self.await_work("third")

    def test_a_model_with_a_slash_passes_the_check_under_its_second_name(self):
        copy = step_with("ollama cp")[1]
        name = copy.split()[2]
        self.rent("first")
        self.give_model("first", name)
        asked = self.output("first", f"curl --silent http://127.0.0.1:11434/v1/models/{name}")
        self.assertEqual(asked, "404 page not found")
        self.output("first", copy)
        self.answers_curl()
        question = step_with("curl http://qwen/v1/chat")[1].replace('"qwen3"', f'"{name}"')
        self.assertEqual(json.loads(self.output("app", question))["model"], name)

    def test_without_the_check_a_server_that_lacks_the_model_gets_only_trials(self):
        self.rent("first")
        self.give_model("first")
        self.answers_curl()
        self.rent("third", lambda line: line.replace("--check http=/v1/models/qwen3", ""))
        until(lambda: self.count("third", "slots"), PATIENCE, "the slot of third", every=0.3)
        self.start_client()
        until(lambda: len(self.outcomes("stream")) >= 100, PATIENCE, "100 answers", every=0.3)
        self.stop_client()
        failures = self.outcomes("failed stream")
        self.assertEqual({message[:3] for message in failures}, {"404"})
        self.assertLessEqual(len(failures), 25)  # trials go by time, so a slow machine has more
        self.assertEqual(self.count("third", "failed"), len(failures))
