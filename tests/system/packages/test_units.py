"""Each unit of the package under systemd: it must do what `jetway run` and `jetway ingress` do in a shell."""

import json
import subprocess
import unittest

from tests.fixtures.systems.internet import Internet
from tests.fixtures.systems.system import ROOT, System, jetway_packages, libraries_of, router_package, until

FILE = "/etc/jetway/deployment.yml"
UNITS = "jetway-names jetway-ingress jetway-haproxy jetway.socket jetway"
ADDRESS = "198.51.100.1"
ROUTING = 'routes: [{to: "http://127.0.0.1:3000"}]\n'
# It takes 3 s for /held, from when the router begins to stop.
WEB_SERVER = """\
import http.server, pathlib, subprocess, time
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/held":
            pathlib.Path("/run/held").touch()
            while subprocess.run(["systemctl", "--quiet", "is-active", "jetway"]).returncode == 0:
                pass
            time.sleep(3)
        self.send_response(200)
        self.send_header("Content-Type", "text/plain")
        self.send_header("Content-Length", "4")
        self.end_headers()
        self.wfile.write(b"fine")
http.server.ThreadingHTTPServer(("127.0.0.1", 3000), Handler).serve_forever()
"""


class Units(unittest.TestCase):
    """The tests share one system. Units with names like test-* end with each test."""

    @classmethod
    def setUpClass(cls):
        package = router_package(jetway_packages())
        cls.system = System("systemd", "systemd-resolved", "haproxy", "python3", "curl", "tinyproxy-bin",
                            "dnsmasq-base", *libraries_of(package), name="box")
        cls.addClassCleanup(cls.system.close)
        internet = Internet()
        cls.addClassCleanup(internet.close)
        internet.connect(cls.system.pid, 1, behind_nat=False)
        cls.system.run("dpkg", "--install", *cls.system.copy(package))
        cls.system.write("/root/web.py", WEB_SERVER)
        cls.system.run("systemd-run", "python3", "/root/web.py")

    def setUp(self):
        self.shell = self.system.shell
        self.shell(f"""systemctl stop 'test-*' {UNITS}; hostname box
                       rm -rf /etc/jetway/* /var/lib/jetway/* /run/jetway/* /root/mesh /run/systemd/system/jetway*
                       systemctl daemon-reload; systemctl reset-failed""")
        self.system.write(FILE, (ROOT / "deploy/install/deployment.yml").read_text())

    def wait_for(self, commands):
        try:
            until(lambda: self.system.succeeds(commands), 30, commands, every=0.1)
        except AssertionError as error:
            raise AssertionError(f"{error}\n{self.shell('journalctl --lines 30')}") from None

    def start_with(self, text):
        self.system.write(FILE, text)
        self.shell("systemctl restart jetway")

    def token_of_a_hub(self, host, name):
        """Starts the issuer of a mesh, without the packaged units."""
        self.shell(f"""jetway init --address {host}:9002 --listen {ADDRESS}:9002 --machine hub --file /root/mesh/d.yml
                       echo 'admin: {{listen: []}}' >>/root/mesh/d.yml
                       systemd-run --unit test-hub --service-type notify \\
                           jetway run /root/mesh/d.yml --socket /root/mesh/s""")
        return self.shell(f"jetway invite {name} --file /root/mesh/d.yml").split()[-1]

    def test_a_revocation_outlives_a_restart_without_state(self):
        self.system.write(FILE, "security: {certificates: certs, network: tls}\n"
                                "machines: {box: {listen: '127.0.0.1:9001'}, laptop: {}}\n")
        self.shell(f"""jetway certs {FILE} --out /etc/jetway/certs; cd /etc/jetway/certs
                       chgrp -R jetway .; chmod g+rX . box.key
                       systemctl start jetway; jetway revoke laptop
                       jetway certs {FILE} --out . --force; systemctl restart jetway""")
        self.assertEqual(json.loads(self.shell("jetway status --json"))["revocations"], 1)

    def test_the_router_writes_beside_its_file_if_the_folder_is_its_own(self):
        self.shell("install -d -o jetway /etc/jetway/state")
        self.start_with("state: state\nmachines: {box: {}}\n")
        self.shell("jetway register db tcp://127.0.0.1:1; jetway policy db random; systemctl restart jetway")
        self.assertIn("random", self.shell("jetway decisions"))
        self.assertIn("box.decisions.json", self.shell("ls /etc/jetway/state"))

    def test_the_router_says_which_paths_the_unit_keeps_from_it(self):
        self.shell("install -d -o jetway /srv/jetway")
        self.start_with("""state: /srv/jetway
machines:
  box:
    forwards: [{listen: "unix:///tmp/apps.sock", to: web}]
    services: [{name: web, address: "unix:///home/ada/web.sock"}]
""")
        for words in ("/tmp/apps.sock.*PrivateTmp=no", "/home/ada/web.sock.*ProtectHome=",
                      "can.t write to /srv/jetway"):
            self.wait_for(f"journalctl --unit jetway | grep '{words}'")
        self.wait_for("jetway doctor | grep 'the unit hides a path'")

    def test_a_restart_lets_a_request_through_haproxy_finish(self):
        # `shutdown_grace` counts, even if it is longer than systemd's timeout.
        self.system.write("/run/systemd/system/jetway.service.d/test.conf", "[Service]\nTimeoutStopSec=2s\n")
        self.shell("systemctl daemon-reload")
        self.start_with('shutdown_grace: 1m\n'
                        'machines: {box: {services: [{name: web, address: "http://127.0.0.1:3000", timeout: 30s}]}}\n')
        self.wait_for("jetway request web --header :path=/")
        request = ["jetway", "request", "web", "--header", ":path=/held", "--timeout", "30s"]
        with subprocess.Popen([*self.system.inside, *request], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True) as caller:
            self.wait_for("test -e /run/held")
            self.shell("systemctl restart jetway")
            self.assertEqual(caller.communicate()[0].strip(), "fine")

    def test_no_unit_gives_up_while_its_port_is_taken(self):
        self.system.write("/etc/jetway/routing.yml", ROUTING)
        self.system.write(FILE, 'ingress: {routes: routing.yml, listen: ["http://127.0.0.1:80"]}\n'
                                'machines: {box: {listen: "127.0.0.1:9001"}}\n')
        for unit, port, check in (("jetway", 9001, "jetway status"),
                                  ("jetway-haproxy", 80, "curl --fail http://127.0.0.1/")):
            self.shell(f"systemd-run --unit test-{port} python3 -m http.server --bind 127.0.0.1 {port}")
            self.wait_for(f"curl http://127.0.0.1:{port}/")
            self.shell(f"systemctl start --no-block {unit.replace('haproxy', 'ingress')}")
            self.wait_for(f"test $(systemctl show --value --property NRestarts {unit}) -gt 6")
            self.shell(f"systemctl stop test-{port}")
            self.wait_for(check)
        self.shell("for i in 1 2 3 4 5 6; do systemctl restart jetway-ingress jetway.socket; done")

    def test_the_ingress_is_the_machine_that_the_file_names(self):
        self.system.write("/etc/jetway/routing.yml", ROUTING)
        self.start_with('machine: edge\nstate: /var/lib/jetway\n'
                        'machines: {edge: {ingress: {routes: routing.yml, listen: ["http://127.0.0.1:80"]}}}\n')
        self.shell("systemctl start jetway-ingress")
        self.wait_for("curl --fail http://127.0.0.1/; jetway ingress status | grep '^edge: '")
        self.wait_for("test -e /var/lib/jetway/edge.ingress")

        # Before 0.2.0, the last good rules had the name of the host.
        self.shell("""systemctl stop jetway-ingress jetway-haproxy; rm -r /run/jetway/ingress /etc/jetway/routing.yml
                      mv /var/lib/jetway/edge.ingress /var/lib/jetway/box.ingress; systemctl start jetway-ingress""")
        self.wait_for("curl --fail http://127.0.0.1/")

    def test_programs_find_the_router_after_the_host_is_renamed(self):
        self.shell(f"jetway init --address {ADDRESS}:9001; hostname renamed; systemctl daemon-reload")
        for units in ("jetway", "jetway", "jetway.socket jetway"):
            status = self.shell(f"systemctl restart {units}; runuser --user nobody -- jetway status --json")
            self.assertEqual(json.loads(status)["machineId"], "box")

    def test_join_passes_its_proxy_on_and_hides_the_password(self):
        self.system.write("/root/proxy.conf", "Port 3128\nListen 127.0.0.1\nBasicAuth ada sesame\n")
        self.system.write("/root/hosts", f"{ADDRESS} hub.example\n")  # only the proxy knows the name
        self.shell("systemd-run --unit test-proxy --property BindPaths=/root/hosts:/etc/hosts "
                   "tinyproxy -d -c /root/proxy.conf")
        self.wait_for("curl http://127.0.0.1:3128/")
        token = self.token_of_a_hub("hub.example", "office")
        said = self.shell(f"""umask 077
                              export https_proxy=http://ada:sesame@127.0.0.1:3128 no_proxy='corp.example,a"$b'
                              JETWAY_SOCKET=/root/mesh/s jetway join {token} --listen 127.0.0.1:9001""")
        self.assertIn("is connected", said)
        self.assertIn('no_proxy=corp.example,a"$b\0',
                      self.shell("cat /proc/$(systemctl show --value --property MainPID jetway)/environ"))
        self.assertNotIn("sesame", self.shell("""runuser --user nobody -- grep -rs . /etc/jetway /var/lib/jetway || true
                                                 systemctl show jetway; journalctl --unit jetway"""))
        token = self.shell("""jetway revoke office --file /root/mesh/d.yml --socket /root/mesh/s
                              jetway invite office --file /root/mesh/d.yml""").split()[-1]
        self.assertIn("is connected", self.shell(f"jetway join {token}"))

    def test_init_can_start_again_as_its_errors_say(self):
        init = f"jetway init --address {ADDRESS}:9001"
        self.shell(init)
        pid = "systemctl show --value --property MainPID jetway"
        before = self.shell(pid)
        self.assertIn("Nothing has changed.", self.shell(init))
        self.assertEqual(self.shell(pid), before)
        self.shell(f"mv {FILE} /root/")
        for words, remedy in (("Move it away", "mv /var/lib/jetway/certs /root/mesh"),
                              ("systemctl stop jetway.socket jetway", "systemctl stop jetway.socket jetway")):
            self.assertIn(words, self.shell(f"! {init} 2>&1"))
            self.shell(remedy)
        self.assertIn("The router runs.", self.shell(init))

    def test_an_invalid_file_is_counted_at_a_reload_and_starts_no_storm(self) -> None:
        good = 'admin: {listen: ["127.0.0.1:9900"]}\nmachines: {box: {}}\n'
        self.start_with(good)
        self.system.write(FILE, "machine: {}\n")
        self.shell("! systemctl reload jetway")
        self.wait_for("curl http://127.0.0.1:9900/metrics | grep 'configuration_loads_total.*refused.* 1$'")
        self.shell("systemctl stop jetway; systemd-run --unit test-caller jetway status")
        self.wait_for("systemctl status jetway | grep -E '[0-9] sleep 5'")
        self.system.write(FILE, good)
        self.wait_for("jetway status")

    def start_dns(self, host: str, answer: str) -> None:
        self.shell(f"""systemd-run --unit test-dns-{host} --service-type forking dnsmasq --no-resolv --pid-file= \\
                           --bind-interfaces --listen-address={host} --address=/example.com/{answer}""")

    def test_names_come_back_after_dhcp(self) -> None:
        self.addCleanup(self.shell, "jetway names --undo")
        self.start_dns("127.0.0.11", "192.0.2.1")
        self.start_dns("127.0.0.12", "192.0.2.2")
        self.shell(f"""rm -f /etc/resolv.conf; echo nameserver 127.0.0.11 >/etc/resolv.conf
                       jetway init --address {ADDRESS}:9001 --names; echo nameserver 127.0.0.12 >/etc/resolv.conf""")
        self.wait_for("getent ahostsv4 ns; getent ahostsv4 www.example.com | grep 192.0.2.2")
        self.shell(f"systemctl stop {UNITS}; echo nameserver 127.0.0.11 >/etc/resolv.conf; systemctl start jetway")
        self.wait_for("getent ahostsv4 ns; getent ahostsv4 www.example.com | grep 192.0.2.1")

    def apply(self, text: str) -> None:
        self.system.write("/root/mesh.yml", text)
        self.shell("jetway apply /root/mesh.yml")

    def assert_names_follow_a_new_domain(self) -> None:
        self.addCleanup(self.shell, "jetway names --undo")
        self.shell(f"jetway init --address {ADDRESS}:9001 --names")
        for domain in "corp.internal", "other.internal":
            self.apply(f"names: {{domain: {domain}}}\n")
            self.wait_for(f"getent ahostsv4 ns | grep ns.{domain}")
            self.shell(f"systemctl stop {UNITS}; systemctl start jetway")

    def test_resolv_conf_follows_a_new_domain(self) -> None:
        self.start_dns("127.0.0.11", "192.0.2.1")
        self.shell("rm -f /etc/resolv.conf; echo nameserver 127.0.0.11 >/etc/resolv.conf")
        self.assert_names_follow_a_new_domain()

    def test_resolved_follows_a_new_domain(self) -> None:
        self.start_dns(ADDRESS, "192.0.2.1")
        self.system.write("/etc/systemd/resolved.conf", f"[Resolve]\nDNS={ADDRESS}\n")
        self.shell("ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; systemctl restart systemd-resolved")
        self.assert_names_follow_a_new_domain()

    def test_the_ingress_follows_shared_tracing_and_an_upgrade(self) -> None:
        self.system.write("/etc/jetway/routing.yml", ROUTING)
        self.shell(f"""jetway init --address {ADDRESS}:9001
                       echo 'ingress: {{routes: routing.yml, listen: ["http://127.0.0.1:80"]}}' >>{FILE}
                       systemctl start jetway-ingress""")
        self.wait_for("curl --fail http://127.0.0.1/")
        self.apply('tracing: {endpoint: "http://127.0.0.1:3000", sample: 100%}\n')
        self.wait_for("curl --fail http://127.0.0.1/; journalctl | grep 'POST /v1/traces'")
        pid = "systemctl show --value --property MainPID"
        haproxy = self.shell(f"{pid} jetway-haproxy")
        self.shell("dpkg --install /root/jetway_*.deb; curl --fail http://127.0.0.1/")
        self.wait_for(f"test /proc/$({pid} jetway-ingress)/exe -ef /usr/bin/jetway")
        self.assertEqual(self.shell(f"{pid} jetway-haproxy"), haproxy)

    def test_names_leave_a_resolved_alone_that_lives_on_its_fallback(self) -> None:
        self.start_dns(ADDRESS, "192.0.2.1")
        self.system.write("/etc/systemd/resolved.conf", f"[Resolve]\nFallbackDNS={ADDRESS}\n")
        self.shell("ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf; systemctl restart systemd-resolved")
        self.assertIn("`DNS=`", self.shell(f"! jetway init --address {ADDRESS}:9001 --names 2>&1"))
        self.shell("getent ahostsv4 www.example.com")

    def test_names_resolve_beside_a_global_server_of_resolved(self):
        self.shell(f"""systemd-run --unit test-dns dnsmasq --keep-in-foreground --no-resolv --bind-interfaces \\
                           --listen-address={ADDRESS} --address=/www.example.com/203.0.113.5 --address=/internal/
                       ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf""")
        self.system.write("/etc/systemd/resolved.conf", f"[Resolve]\nDNS={ADDRESS}\nCache=no\n")
        self.shell("systemctl restart systemd-resolved")
        other, mesh = "getent ahostsv4 www.example.com", "getent ahostsv4 ns.mesh.internal"
        self.wait_for(other)
        self.system.write(FILE, 'machines: {box: {names: {listen: ["127.0.0.1:8600"]}}}\n')
        self.assertIn("restart the router", self.shell(f"! jetway names {FILE} --apply 2>&1"))
        self.shell(f"{other}; systemctl start jetway")
        self.assertIn("Names in mesh.internal resolve", self.shell(f"umask 077; jetway names {FILE} --apply"))
        for command in ("true", "systemctl reload jetway", "systemctl restart jetway"):
            self.shell(f"{command}; {other}; {mesh}; {other}; {mesh}")
        self.shell(f"jetway names --undo; systemctl stop jetway.socket jetway; {other}")


if __name__ == "__main__":
    unittest.main()
