"""A web page lets its own name lead to a router that listens on all addresses, and asks the reader's browser to change
the router. For the browser, the page and the router then have the same origin."""

import http.client
import json
import unittest

from tests.fixtures.harness import SLOW, Netns, TestCase, in_namespace, run_jetway

WHY_NOT = Netns.why_not()
ADDRESS, PORT = "10.0.0.1", 7930
FILE = """\
insecure: true
admin:
  listen:
    - {{address: "0.0.0.0:7930", write: true{more}}}
machines: {{alpha: {{}}}}
"""


class Check(TestCase):
    def test_check_says_what_an_open_listener_needs(self):
        done = run_jetway("check", self.world.write("open.yml", FILE.format(more="")))
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("needs a token, because other machines can reach it: add `token_file: PATH`",
                      done.stdout + done.stderr)


@unittest.skipIf(WHY_NOT, WHY_NOT)
class WebPage(TestCase):
    def setUp(self):
        super().setUp()
        self.net = Netns({"alpha": ADDRESS}, [])
        self.addCleanup(self.net.close)
        token = self.world.write("http.token", "correct horse\n")
        token.chmod(0o600)
        file = self.world.write("open.yml", FILE.format(more=", token_file: http.token, names: [router.example]"))
        self.router, = self.world.routers(file, ["alpha"], net=self.net)

    def ask(self, method, path, **headers):
        connection = http.client.HTTPConnection(ADDRESS, PORT, timeout=5 * SLOW)
        in_namespace(self.net.names["alpha"], connection.connect)
        try:
            connection.request(method, path, headers=headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            connection.close()

    def test_a_page_that_rebinds_its_name_can_neither_change_nor_read(self):
        page = {"Host": f"evil.example:{PORT}", "Origin": f"http://evil.example:{PORT}"}
        for method, path in (("POST", "/api/v1/drain?all=true"), ("GET", "/api/v1/status"), ("GET", "/metrics")):
            status, said = self.ask(method, path, **page)
            self.assertEqual(status, 403, said)
            self.assertIn("evil.example", json.loads(said)["error"]["message"])
        self.assertEqual(self.router.ask("statistics")["state"], "running")
        self.assertEqual(self.router.ask("statistics")["clientsDenied"]["http"], 3)
        self.assertIn("this router doesn't know the name `evil.example`",
                      run_jetway("doctor", socket=self.router.socket).stdout)

    def test_metrics_are_read_by_address_and_changes_need_the_token(self):
        for host in (ADDRESS, f"{ADDRESS}:{PORT}", "router.example", "alpha", "localhost"):
            self.assertEqual(self.ask("GET", "/metrics", Host=host)[0], 200, host)
        change = ("POST", "/api/v1/drain?all=true")
        self.assertEqual(self.ask(*change)[0], 401)
        self.assertEqual(self.ask(*change, Authorization="Bearer wrong")[0], 401)
        self.assertEqual(self.router.ask("statistics")["state"], "running")
        self.assertEqual(self.ask(*change, Authorization="Bearer correct horse")[0], 200)
        self.assertNotEqual(self.router.ask("statistics")["state"], "running")


if __name__ == "__main__":
    unittest.main()
