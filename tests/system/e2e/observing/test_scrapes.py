"""A router scrapes an instance as Prometheus would: docs/admin.md."""

import gzip
import http.client
import http.server
import threading
import unittest

from tests.fixtures.harness import SLOW, free_addresses, until
from tests.fixtures.programs.collector import ObservedLine

PAGE = b"jobs_total 1\n# EOF\n"
OPEN_METRICS = "application/openmetrics-text; version=1.0.0"
LARGE = 20 << 20


class Instance(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append(self)
        own_host = "{}:{}".format(*self.server.server_address)
        if self.path == "/silent":
            self.rfile.read()
            return
        status, fields, body = {
            "/moved": (307, {"Location": "moved/"}, b"see there"),
            "/moved/": (301, {"Location": f"http://{own_host}/metrics"}, b""),
            "/away": (302, {"Location": "http://other.test/metrics"}, b""),
            "/strict": (200 if self.headers["Host"] == own_host else 400, {}, PAGE),
            "/large": (200, {}, b"#" * LARGE),
        }.get(self.path, (200, {"Content-Type": OPEN_METRICS}, PAGE))
        if self.headers["Accept-Encoding"] == "gzip":
            fields, body = {**fields, "Content-Encoding": "gzip"}, gzip.compress(body)
        self.send_response(status)
        for name, value in {**fields, "Content-Length": len(body)}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


class Scrapes(ObservedLine):
    def setUp(self):
        super().setUp()
        ((host, (port,)),) = free_addresses(1)
        self.server = http.server.ThreadingHTTPServer((host, port), Instance)
        self.server.requests, self.server.handle_error = [], lambda *_: None
        threading.Thread(target=self.server.serve_forever, args=(0.02,), daemon=True).start()
        self.addCleanup(self.server.server_close)
        self.addCleanup(self.server.shutdown)
        self.start()

    def get(self, target, fields):
        admin = http.client.HTTPConnection(self.places["a"][1], timeout=20 * SLOW)
        self.addCleanup(admin.close)
        admin.request("GET", target, headers=fields)
        return admin.getresponse()

    def scrape(self, name, parameters="", fields=None):
        a, _, c = self.routers
        c.ask("register", service=name, address="http://{}:{}".format(*self.server.server_address),
              capabilities=f"metrics=/{name}")
        (row,) = until(lambda: [row for row in a.ask("services")["services"] if row["name"] == name])
        return self.get(f"/metrics/{name}?at=c&instance={row['instance']}{parameters}", fields or {})

    def test_the_instance_sees_what_prometheus_asks_for_but_no_credentials(self):
        asked = {"Accept": OPEN_METRICS, "Accept-Encoding": "gzip", "X-Prometheus-Scrape-Timeout-Seconds": "25"}
        answer = self.scrape("metrics", "&collect%5B%5D=cpu", {**asked, "Authorization": "Bearer secret"})
        self.assertEqual((answer.headers["Content-Type"], answer.headers["Content-Encoding"]), (OPEN_METRICS, "gzip"))
        self.assertEqual(gzip.decompress(answer.read()), PAGE)
        (request,) = self.server.requests
        self.assertEqual(request.path, "/metrics?collect%5B%5D=cpu")
        self.assertEqual({name: request.headers[name] for name in asked}, asked)
        self.assertNotIn("Authorization", request.headers)
        self.assertEqual(self.get("/metrics?at=c&collect%5B%5D=cpu", asked).status, 200)

    def test_redirects_stay_within_the_instance(self):
        self.assertEqual(self.scrape("moved").read(), PAGE)
        refused = self.scrape("away")
        self.assertEqual(refused.status, 502)
        self.assertIn(b"only redirects within the instance", refused.read())

    def test_an_instance_may_serve_only_its_own_host_name(self):
        answer = self.scrape("strict")
        self.assertEqual((answer.status, answer.read()), (200, PAGE))

    def test_a_page_may_be_large(self):
        self.assertEqual(len(self.scrape("large").read()), LARGE)

    def test_a_silent_instance_ends_at_the_timeout_of_prometheus(self):
        answer = self.scrape("silent", fields={"X-Prometheus-Scrape-Timeout-Seconds": "0.2"})
        self.assertEqual(answer.status, 504)
        self.assertIn(b"the instance did not answer", answer.read())


if __name__ == "__main__":
    unittest.main()
