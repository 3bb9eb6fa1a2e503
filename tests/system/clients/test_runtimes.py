"""A Python client in a module, which was used at import, under real servers that fork and real test runners."""

import concurrent.futures
import contextlib
import importlib.util
import os
import queue
import re
import shutil
import sys
import urllib.request

from tests.fixtures.harness import BINARY, ROOT, SLOW, TestCase, free_addresses, run_program, until

SHOP = """
from jetway.blocking import Client
client = Client(timeout=60)
client.request("echo", "settings")
def application(environ, start):
    text = client.request("echo", environ["PATH_INFO"]).data
    start("200 OK", [])
    return [text.encode()]
"""
TASKS = """
import celery
from shop import client
app = celery.Celery(broker="filesystem://")
app.conf.broker_transport_options = {"data_folder_in": "jobs", "data_folder_out": "jobs", "polling_interval": 0.05}
@app.task
def report(number):
    client.request("reports", number)
"""
LOOPS = """
import jetway, pydantic, pytest
client = jetway.Client(timeout=60)
class Order(pydantic.BaseModel):
    number: int
@pytest.mark.asyncio
@pytest.mark.parametrize("number", range(3))
async def test_echo(number):
    assert (await client.request("echo", Order(number=number))).data == {"number": number}
"""


class Runtimes(TestCase):
    def setUp(self):
        super().setUp()
        (self.router,) = self.world.routers(self.world.write("one.yml", "machines: {alpha: {}}\n"), ["alpha"])
        self.world.write("shop.py", SHOP)
        self.environment = {"PYTHONPATH": f"{ROOT}/clients/python:{self.world.folder}", "JETWAY": str(BINARY),
                            "JETWAY_SOCKET": str(self.router.socket), "PYTHONDONTWRITEBYTECODE": "1"}
        ((host, (port,)),) = free_addresses(1)
        self.address = f"{host}:{port}"

    def needs(self, *modules):
        for module in modules:
            if importlib.util.find_spec(module) is None:
                self.skipTest(f"missing: the Python module {module}")

    def start(self, *command):
        server = self.world.process("server", "env", "-C", self.world.folder, *command, env=self.environment)
        self.addCleanup(server.wait, 60)
        self.addCleanup(server.signal, 15)
        server.expected = (0, -15)

    def python(self, *words):
        done = run_program([sys.executable, *words], timeout=60 * SLOW, cwd=self.world.folder, text=True,
                           capture_output=True, env={**os.environ, **self.environment})
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def check_that_each_visitor_gets_its_own_answer(self):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def visit(path):
            with contextlib.suppress(OSError), opener.open(f"http://{self.address}{path}", timeout=60) as answer:
                return answer.read().decode()
        until(lambda: visit("/"), 60, "the server")
        paths = [f"/{number}" for number in range(100)]
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            self.assertEqual(list(pool.map(visit, paths)), paths)

    def test_gunicorn_with_preload(self):
        self.needs("gunicorn")
        self.start(sys.executable, "-m", "gunicorn", "--preload", "--workers", "3", "--bind", self.address, "shop")
        self.check_that_each_visitor_gets_its_own_answer()

    def test_uwsgi_which_runs_no_hooks_at_a_fork(self):
        if not shutil.which("uwsgi_python3"):
            self.skipTest("missing: uwsgi-plugin-python3")
        self.start("uwsgi_python3", "--master", "--processes", "3", "--enable-threads", "--die-on-term",
                   "--http-socket", self.address, "--module", "shop")
        self.check_that_each_visitor_gets_its_own_answer()

    def test_celery(self):
        self.needs("celery")
        self.world.write("tasks.py", TASKS)
        (self.world.folder / "jobs").mkdir()
        reports = queue.Queue()
        self.world.serve(self.router, "reports", handler=lambda envelope: reports.put(envelope.data) or 1)
        self.python("-c", "import tasks; [tasks.report.delay(number) for number in range(4)]")
        self.start(sys.executable, "-m", "celery", "--app", "tasks", "worker", "--concurrency", "2")
        self.assertCountEqual([reports.get(timeout=60 * SLOW) for _ in range(4)], range(4))

    def test_pytest_with_a_loop_for_each_test_and_with_the_guide(self):
        self.needs("pytest_asyncio", "pydantic")
        self.world.write("test_loops.py", LOOPS)
        guide = (ROOT / "clients/python/README.md").read_text()
        self.world.write("test_guide.py", re.search(r"## Test a service.*?```python\n(.*?)```", guide, re.S)[1])
        self.assertIn("4 passed", self.python("-m", "pytest", "-p", "no:cacheprovider"))
