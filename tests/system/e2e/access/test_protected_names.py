"""No member can lead a name of a protected service to itself: docs/security.md, "DNS names"."""

import http.server
import shutil
import socket
import unittest

from tests.system.e2e.names.test_names import TXT, question
from tests.fixtures.harness import SLOW, free_addresses, run_jetway, until
from tests.fixtures.meshes.joined_mesh import JoinedMesh

RULE = "access: {db: {offer: [store]}, mine: {offer: [guest]}}\n"


class ProtectedNames(JoinedMesh):
    def setUp(self):
        super().setUp()
        self.init()
        self.add("store", "guest")
        ((self.host, (self.dns, self.forward)),) = free_addresses(1, ports=2)
        self.change("hub", f'    forwards: [{{listen: "{self.host}:{self.forward}", to: db}}]\n', before="admin:")
        self.change("hub", f'names: {{listen: ["{self.host}:{self.dns}"], doors: 10.99.1.0/24, '
                           'domains: [books.internal]}\ninsecure: true\n')
        self.servers = {machine: self.web_server(machine) for machine in ("store", "guest")}

    def change(self, machine, lines, before=None):
        text = self.file(machine).read_text()
        self.file(machine).write_text(text.replace(before, lines + before) if before else text + lines)
        self.reload(machine)

    def protect(self):
        for machine in self.routers:
            self.change(machine, RULE)

    def web_server(self, word):
        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                self.send_response(200, word)
                self.end_headers()

            def log_message(self, *_):
                pass

        server = self.world.stack.enter_context(http.server.ThreadingHTTPServer((self.host, 0), Handler))
        self.world.in_background(server.serve_forever, 0.01)
        self.world.stack.callback(server.shutdown)
        return f"http://{self.host}:{server.server_port}"

    def command(self, machine, *words):
        return self.succeeds(run_jetway(*words, socket=self.routers[machine].socket))

    def policy_at_hub(self, service):
        return {row["name"]: row["policy"] for row in self.routers["hub"].ask("policy")["services"]}.get(service)

    def offer(self, machine, service, policy=None):
        self.command(machine, "register", service, self.servers[machine])
        until(lambda: self.routers["hub"].ask("lookup", service=service)["instances"], what=f"{service} at the hub")
        if policy:
            self.command(machine, "policy", service, policy)
            until(lambda: policy in self.policy_at_hub(service), what=f"{policy} at the hub")

    def machines_of(self, name):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(10 * SLOW)
            udp.sendto(question(name, TXT), (self.host, self.dns))
            answer = udp.recv(4096)
        return [machine for machine in self.servers if f"machine={machine}".encode() in answer]

    def status_line(self):
        with socket.create_connection((self.host, self.forward), 10 * SLOW) as connection:
            connection.sendall(b"GET / HTTP/1.1\r\nHost: db\r\n\r\n")
            return connection.makefile().readline()

    def test_names_stay_with_the_protected_service_and_the_doctor_reports_each_clash(self):
        self.protect()
        self.offer("store", "db", "domain=books.internal")
        self.offer("guest", "a-copy", "domain=db.mesh.internal")
        self.offer("guest", "b-copy", "domain=books.internal")
        self.offer("guest", "store.db")
        self.offer("guest", "books.internal")
        for name in "db.mesh.internal", "store.db.mesh.internal", "books.internal":
            self.assertEqual(self.machines_of(name), ["store"], name)
        self.assertEqual(self.machines_of("books.internal.mesh.internal"), [])
        self.assertEqual(self.machines_of("a-copy.mesh.internal"), ["guest"])
        doctor = run_jetway("doctor", socket=self.routers["guest"].socket).stdout
        for service in "a-copy", "b-copy", "store.db", "books.internal":
            self.assertIn(f"doesn't lead to service {service},", doctor)

        self.offer("guest", "mine", "domain=books.internal")  # nothing tells which of two protected ones is meant
        self.assertEqual(self.machines_of("books.internal"), [])
        self.command("guest", "decisions", "mine", "--clear")
        until(lambda: self.machines_of("books.internal") == ["store"], what="the domain to be back")

    def test_a_domain_of_the_file_is_kept_while_its_machine_is_down_and_the_caller_restarts(self):
        self.protect()
        entry = f'    services: [{{name: db, address: "{self.servers["store"]}", domain: books.internal}}]\n'
        self.change("store", entry, before="admin:")
        until(lambda: self.machines_of("books.internal") == ["store"])
        self.offer("guest", "a-copy", "domain=books.internal")
        self.stop("store", "hub")
        self.start("hub")
        until(lambda: self.machines_of("a-copy.mesh.internal") == ["guest"], 20)
        self.assertEqual(self.machines_of("books.internal"), [])

        self.file("store").write_text(self.file("store").read_text().replace(", domain: books.internal", ""))
        self.start("store")
        until(lambda: self.machines_of("books.internal") == ["guest"], 20, "the domain to be free")

    def test_a_domain_outlasts_a_shared_policy_and_an_offer_list_without_its_machine(self):
        def apply(text):
            self.command("hub", "apply", self.world.write("mesh.yml", text), "--yes", "--file", self.file("hub"))

        apply(RULE)
        entry = f'    services: [{{name: db, address: "{self.servers["store"]}", domain: books.internal}}]\n'
        self.change("store", entry, before="admin:")
        until(lambda: self.machines_of("books.internal") == ["store"])
        self.offer("guest", "a-copy", "domain=books.internal")
        apply("access: {db: {offer: [hub]}}")
        self.assertEqual(self.machines_of("books.internal"), [])
        apply(RULE + "services: [{name: db, policy: least-conn}]")
        until(lambda: self.machines_of("books.internal") == ["store"])
        self.assertEqual(self.policy_at_hub("db"), "least-conn domain=books.internal")
        self.stop("store", "hub")
        self.start("hub")
        until(lambda: self.machines_of("a-copy.mesh.internal") == ["guest"], 20)
        self.assertEqual(self.machines_of("books.internal"), [])

    def test_a_policy_from_before_the_access_rule_has_no_effect(self):
        self.offer("store", "db")
        self.offer("guest", "a-copy")
        until(lambda: self.routers["guest"].ask("lookup", service="db")["instances"])
        self.command("guest", "policy", "db", "rules=path=/:service=a-copy")
        until(lambda: "a-copy" in self.policy_at_hub("db"))
        self.protect()
        self.assertEqual(self.policy_at_hub("db"), "nearest")
        self.assertIn("200 store", self.status_line())

    @unittest.skipUnless(shutil.which("haproxy"), "missing: haproxy")
    def test_an_http_rule_leads_only_to_machines_that_may_offer_the_protected_service(self):
        self.protect()
        self.offer("guest", "api")
        self.offer("store", "db", "rules=path=/:service=api")
        self.assertRegex(self.status_line(), r"^HTTP/1.1 50[23] ")
        self.command("guest", "deregister", "api", self.servers["guest"])
        self.offer("store", "api")
        until(lambda: "200 store" in self.status_line(), what="an answer from api at store")


if __name__ == "__main__":
    unittest.main()
