"""The first process of a container gets no default action for a signal from the kernel."""

import os
import pathlib
import signal

from tests.system.e2e.agents.test_agent import needs_namespaces
from tests.fixtures.harness import BINARY, TestCase, until


class FirstProcess(TestCase):
    @needs_namespaces
    def test_a_request_that_waits_obeys_sigterm_and_sigint(self):
        (router,) = self.world.routers(self.world.write("one.yml", "machines: {alpha: {}}\n"), ["alpha"])
        silent = router.client("silent")
        for number in signal.SIGTERM, signal.SIGINT:
            outer = self.world.process(number.name, "unshare", "--pid", "--kill-child", "env", "--default-signal",
                                       BINARY, "request", "silent", "x", "--timeout", "1h", "--socket", router.socket)
            outer.wanted = True
            outer.expected = (128 + number,)
            silent.receive(timeout=30)
            children = pathlib.Path(f"/proc/{outer.pid}/task/{outer.pid}/children")
            os.kill(int(until(children.read_text)), number)
            self.assertEqual(outer.wait(30), 128 + number)
