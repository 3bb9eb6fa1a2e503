"""HAProxy takes the instances of a service from DNS, with their weights, and shares out requests accordingly."""

import collections
import shutil
import subprocess
import unittest

from tests.fixtures.meshes.square import WHY_NOT, Netns, TestCase, until

DEPLOYMENT = """\
insecure: true
machines:
  a:
    names: {listen: ["127.0.0.1:8600"], answer: endpoints}
    terminals: [{name: to-b, type: network, address: "10.0.0.2:9001"}]
    services: [{name: web, weight: 1, address: "http://10.0.0.1:8080"}]
  b:
    services: [{name: web, weight: 3, address: "http://10.0.0.2:8080"}]
"""

HAPROXY = """\
resolvers mesh
  nameserver router 127.0.0.1:8600
  accepted_payload_size 8192
  hold valid 1s
defaults
  mode http
  timeout connect 5s
  timeout client 10s
  timeout server 10s
frontend all
  bind 127.0.0.1:8081
  default_backend web
backend web
  balance roundrobin
  server-template web 5 _web._tcp.mesh.internal resolvers mesh init-addr none
"""


class HAProxy(TestCase):
    def test_it_sends_three_times_as_much_to_an_instance_with_three_times_the_weight(self):
        if WHY_NOT:
            self.skipTest(WHY_NOT)
        net = Netns({"a": "10.0.0.1", "b": "10.0.0.2"}, [("a", "b")])
        self.addCleanup(net.close)
        for machine in "ab":
            root = self.world.folder / machine
            root.mkdir()
            (root / "index.html").write_text(machine)
            server = self.world.process(f"web-{machine}", *net.inside(machine), shutil.which("python3"), "-m", "http.server",
                                        "8080", "--directory", root)
            server.expected = (0, -15)
        self.world.routers(self.world.write("mesh.yml", DEPLOYMENT), "ab", net=net)
        config = self.world.write("haproxy.cfg", HAPROXY)
        proxy = self.world.process("haproxy", *net.inside("a"), "haproxy", "-f", config)
        proxy.expected = (0, 143, -15)

        def get():
            return subprocess.run([*net.inside("a"), "curl", "--silent", "http://127.0.0.1:8081/"], capture_output=True,
                                  text=True, check=False).stdout
        until(lambda: {get() for _ in range(8)} == {"a", "b"}, 30, "both instances behind HAProxy", every=0.2)
        counts = collections.Counter(get() for _ in range(80))
        self.assertAlmostEqual(counts["b"], 60, delta=2)  # the row may have begun in the middle of a round


if __name__ == "__main__":
    unittest.main()
